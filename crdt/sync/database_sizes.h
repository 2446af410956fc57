#pragma once
// Counts the bytes of each database in one replica (rule 106 of docs/internals/replication/caches.md). The
// count covers what the digests cover, and the names of long keys. Reply records do not count, because they
// cannot be evicted. LeafDigests owns this object.
//
// The scrub keeps a second count of the rows that it has passed, which replaces the first count at its end.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/base/key.h"

namespace atolldb::crdt {

class DatabaseSizes {
 public:
  std::optional<uint64_t> of(uint8_t database) const {
    if (!is_known_) return std::nullopt;
    return database < counts_.size() ? static_cast<uint64_t>(std::max<int64_t>(counts_[database].all, 0)) : 0;
  }
  void change(uint8_t database, int64_t bytes, bool is_scrubbed) {
    Count& count = open(database);
    count.all += bytes;
    if (is_scrubbed) count.scrubbed += bytes;
  }
  void note_scrubbed(uint8_t database, int64_t bytes) { open(database).scrubbed += bytes; }
  void end_scrub() {
    for (Count& count : counts_) count = {count.scrubbed, 0};
    is_known_ = true;
  }

  // A checkpoint keeps the sizes by database. An empty list means that they are unknown.
  std::vector<uint64_t> image() const {
    std::vector<uint64_t> out(is_known_ ? counts_.size() : 0);
    for (size_t i = 0; i < out.size(); ++i) out[i] = of(static_cast<uint8_t>(i)).value_or(0);
    return out;
  }
  void restore(const std::vector<uint64_t>& image, bool is_replica_empty) {
    counts_.assign(std::min<size_t>(image.size(), kDatabases), Count{0, 0});
    for (size_t i = 0; i < counts_.size(); ++i) counts_[i].all = static_cast<int64_t>(image[i]);
    is_known_ = is_replica_empty || !image.empty();
  }

 private:
  struct Count {
    int64_t all = 0, scrubbed = 0;
  };
  Count& open(uint8_t database) {
    if (counts_.size() <= database) counts_.resize(size_t{database} + 1);
    return counts_[database];
  }

  std::vector<Count> counts_;
  bool is_known_ = true;
};

}  // namespace atolldb::crdt
