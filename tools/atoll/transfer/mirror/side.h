#pragma once
// The questions that a mirror asks of both its source and its target. Each side is a Redis or a cluster.

#include <cstdint>
#include <string>
#include <vector>

#include "tools/atoll/transfer/mirror/key_content.h"

namespace atolldb::tools::migration {

class Side {
 public:
  virtual ~Side() = default;

  virtual std::string name() const = 0;
  // Returns the end of each key (presence.h).
  virtual Result<std::vector<uint64_t>> ends(Keys keys) = 0;
  // Returns whether the key lies in a database that a cluster has declared a cache.
  virtual bool is_cached(KeyView) const { return false; }
  // Returns whether that cache may have evicted keys, too.
  virtual bool ask_if_evicting(KeyView) { return false; }
  // Says how exactly the side tells expiry times.
  virtual Slack slack() const { return Slack::of_clocks; }
  // Checks at the end of a cut-over that the right servers were used. Returns warnings.
  virtual Result<std::vector<std::string>> confirm() = 0;
};

}  // namespace atolldb::tools::migration
