#pragma once
// What a replica knows about fences apart from its rows: the fences of whole ranges of keys, and the latest
// timestamp of any fence in each database (key_fences.h). Checkpoints store this state, and each chunk of a
// sync brings the part that concerns its range.
//
// Invariant: a database without a timestamp has never had a fence here, so its writes need no look-up.

#include <compare>
#include <map>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/rows/key_fences.h"

namespace atolldb::crdt {

// The keys of one database whose hashes differ only in the last `shift` bits.
struct HashRange {
  uint64_t first = 0;
  uint8_t shift = 0, database = 0;

  static HashRange around(uint64_t hash, uint8_t shift, uint8_t database) {
    return {hash >> shift << shift, shift, database};
  }
  uint64_t last() const { return first + ((uint64_t{1} << shift) - 1); }
  friend auto operator<=>(const HashRange&, const HashRange&) = default;  // NOLINT(modernize-use-nullptr)
};

// Returns false for the cluster's own keys, which belong to no range.
bool is_in_ranges(KeyView key);

class PartitionFences {
 public:
  using Ranges = std::map<HashRange, KeyFence>;

  bool empty() const { return latest_.empty(); }
  // Returns 0 if the database has never had a fence.
  uint64_t latest_stamp(uint8_t database) const { return database < latest_.size() ? latest_[database] : 0; }
  void note_stamp(uint8_t database, uint64_t stamp);

  const Ranges& ranges() const { return ranges_; }
  bool has_ranges(uint8_t database) const { return databases_ != 0 && ((databases_ >> database) & 1) != 0; }
  // Returns the latest fence among the ranges that contain the hash, or null.
  const KeyFence* find_range(uint8_t database, uint64_t hash) const;
  // Returns false if the range has this fence or a later fence already.
  bool add_range(const HashRange& range, const KeyFence& fence);
  void forget_ranges(const DotSet& passed);
  // Returns a copy with only those ranges that may contain a hash from `first` to `last`.
  PartitionFences between(uint64_t first, uint64_t last) const;

  void write(Writer& writer) const;
  static PartitionFences read(Reader& reader);

 private:
  std::vector<uint64_t> latest_;  // by database
  Ranges ranges_;
  uint64_t shifts_ = 0;     // Bit s is set if a range may have the shift s.
  uint32_t databases_ = 0;  // Bit d is set if database d has a range.
};

}  // namespace atolldb::crdt
