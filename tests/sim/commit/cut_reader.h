#pragma once
// Follows the change feed of all partitions of one region, as `atoll backup --follow` does, and reports each
// state of its copy that holds only whole transactions (rule 118 of docs/internals/replication.md).

#include <functional>
#include <map>
#include <vector>

#include "region/services/feed/cut_rounds.h"
#include "region/services/feed/partition_reader.h"
#include "tests/sim/feed_copy.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

class CutReader {
 public:
  using Keys = std::map<Key, CopiedKey>;

  // The reader stops at `until`, and must outlive the world's events. A reader that makes barriers reports
  // only the states that show one moment.
  CutReader(World& world, uint32_t region, const Bytes& prefix, Instant until,
            std::function<void(const Keys&)> on_whole, bool makes_barriers = false);

  // If this is set, it returns how long the next request of this partition is on its way.
  std::function<Duration(size_t partition)> delay;

 private:
  struct Followed {
    region::PartitionReader feed;
    Keys copy = {}, complete = {};  // `complete` is the copy as of the latest complete page.
    bool is_asking = false;
  };

  void poll();
  void ask(size_t index);
  void take(size_t index, crdt::Hlc cut, const region::Response& page);

  World& world_;
  const uint32_t region_;
  const Instant until_;
  const bool makes_barriers_;
  const std::function<void(const Keys&)> on_whole_;
  Prng dice_;
  std::vector<Followed> followed_;
  region::CutRounds rounds_;
  bool has_news_ = false;
};

// Returns the values of the key's items, and the members of a set.
std::vector<Bytes> words_of(const CutReader::Keys& keys, const Key& key);

}  // namespace atolldb::sim
