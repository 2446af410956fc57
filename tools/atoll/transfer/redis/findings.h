#pragma once
// Counts what a source has and Atoll cannot hold, and keeps the first few names of each kind.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "region/rdb/entry.h"
#include "tools/atoll/transfer/cluster/arguments.h"

namespace atolldb::tools::migration {

class Findings {
 public:
  // `entry` is nullptr for content that is no key. A key that has expired is not counted.
  void add(const rdb::Entry* entry, const rdb::Unfit& unfit);

  // Returns the number of keys that Atoll cannot hold.
  uint64_t keys() const;
  // Fails with the list of findings. With `skips`, prints the list as a warning instead.
  Status judge(const backup::Arguments& arguments, const std::string& source, bool skips) const;

 private:
  struct Group {
    uint64_t count = 0;
    std::vector<std::string> examples;
  };

  std::map<rdb::Obstacle, Group> groups_;
};

// Describes one key that Atoll cannot hold, in a sentence.
std::string unfit_text(const rdb::Entry& entry, const rdb::Unfit& unfit);
// Returns the error for such a key if it has appeared after the check.
Error appeared_unfit(const rdb::Entry& entry, const rdb::Unfit& unfit);

}  // namespace atolldb::tools::migration
