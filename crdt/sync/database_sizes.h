#pragma once
// Counts the bytes, or the keys, of each database in one replica. LeafDigests owns one object for each.
//
// The bytes are those that the digests cover, and the names of long keys (rule 106 of
// docs/internals/replication/caches.md). Reply records do not count, because they cannot be evicted.
//
// The scrub keeps a second count of the rows that it has passed, which replaces the first count at its end.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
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
    is_known_ = !std::exchange(is_scrub_wrong_, false);
  }
  // Rows have changed uncounted. A scrub that has begun may have passed them.
  void forget(bool has_scrub_begun) {
    is_known_ = false;
    is_scrub_wrong_ = has_scrub_begun;
  }

  // A checkpoint keeps the sizes by database. An empty list means that they are unknown.
  std::vector<uint64_t> image() const {
    std::vector<uint64_t> out(is_known_ ? counts_.size() : 0);
    for (size_t i = 0; i < out.size(); ++i) out[i] = of(static_cast<uint8_t>(i)).value_or(0);
    return out;
  }
  void restore(const std::vector<uint64_t>& image, bool is_replica_empty) {
    counts_.assign(std::min<size_t>(image.size(), kCountsMax), Count{0, 0});
    for (size_t i = 0; i < counts_.size(); ++i) counts_[i].all = static_cast<int64_t>(image[i]);
    is_known_ = is_replica_empty || !image.empty();
  }
  // These two do the same for the second count. An empty list means that the count is wrong.
  std::vector<uint64_t> scrubbed_image() const {
    std::vector<uint64_t> out(is_scrub_wrong_ ? 0 : std::max<size_t>(counts_.size(), 1));
    for (size_t i = 0; i < std::min(out.size(), counts_.size()); ++i)
      out[i] = static_cast<uint64_t>(counts_[i].scrubbed);
    return out;
  }
  void restore_scrubbed(const std::vector<uint64_t>& image) {
    is_scrub_wrong_ = image.empty();
    for (size_t i = 0; i < std::min(image.size(), kCountsMax); ++i)
      open(static_cast<uint8_t>(i)).scrubbed = static_cast<int64_t>(image[i]);
  }

 private:
  static constexpr size_t kCountsMax = kDatabases + 1;  // See kUnmarkedRecords.

  struct Count {
    int64_t all = 0, scrubbed = 0;
  };
  Count& open(uint8_t database) {
    if (counts_.size() <= database) counts_.resize(size_t{database} + 1);
    return counts_[database];
  }

  std::vector<Count> counts_;
  bool is_known_ = true, is_scrub_wrong_ = false;
};

}  // namespace atolldb::crdt
