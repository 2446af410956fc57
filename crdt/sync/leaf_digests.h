#pragma once
// The Merkle tree of one replica, and the scrub that compares the tree with the stored rows. A leaf is a
// range of rows (docs/internals/storage.md, Missing rows).
//
// Invariants:
// - A leaf's digest is the sum of the digests of the rows that were written there. It differs from the sum
//   over the stored rows only if the disk has lost rows. The root is the sum of all leaves.
// - Digests omit *idle* baselines, which apply to no live total. Each leaf has a separate checksum over those
//   baselines, its *idle sum*.
// - A checkpoint of an older version lacks the idle sums. The scrub then recomputes them. Until the scrub
//   ends, the sums cover only the rows that it has read.
// - The scrub's second key count covers the keys whose prefixes lie at or before the scrub's position.

#include <optional>
#include <vector>

#include "crdt/base/placement.h"
#include "crdt/base/reply_records.h"
#include "crdt/base/result.h"
#include "crdt/deltas/difference.h"
#include "crdt/encoding/leaf_check.h"
#include "crdt/encoding/wire.h"
#include "crdt/rows/rows.h"
#include "crdt/sync/database_sizes.h"
#include "crdt/sync/key_sizes.h"
#include "crdt/sync/scrubbed_bytes.h"
#include "crdt/sync/shared_vector.h"

namespace atolldb::crdt {

class LeafDigests {
 public:
  LeafDigests(PartitionId partition, const Placement& placement);

  // Frees the digests of a draft, which nobody compares. Afterwards, all changes of rows are ignored.
  void turn_off() {
    leaves_ = {};
    idle_ = {};
  }
  bool is_off() const { return !leaves_.has_elements(); }

  const Digest& root() const { return root_; }
  const Digest& leaf(uint32_t leaf) const { return leaves().at(leaf); }
  const std::vector<Digest>& leaves() const { return leaves_.all(); }
  // Returns the hash by which a sync compares the leaf. Unlike the digest, the hash covers all baselines.
  uint64_t sum_of(uint32_t leaf) const { return leaves_[leaf].low + idle_[leaf]; }
  bool knows_idle_sums() const { return idle_known_; }

  // Returns the leaf that contains a position. Any bytes are accepted, because a peer may send any position.
  uint32_t leaf_at(BytesView position) const;
  // These return the bounds of the leaf's row keys. The leaf kTreeLeaves begins at the partition's end.
  Bytes begin_of(uint32_t leaf) const;
  Bytes end_of(uint32_t leaf) const { return begin_of(leaf + 1); }
  void walk_leaf(Rows& rows, uint32_t leaf, const Rows::Visitor& visit) const {
    rows.walk(begin_of(leaf), end_of(leaf), visit);
  }

  // Records that a row's digest changes from `before` to `after`.
  void account(uint32_t leaf, BytesView row_key, const std::optional<RowDigest>& before,
               const std::optional<RowDigest>& after) {
    if (before) leaves_.change(leaf) -= *before, root_ -= *before;
    if (after) leaves_.change(leaf) += *after, root_ += *after;
    scrub_.change(leaf, row_key, before, after);
    resize(row_key, bytes_of(after) - bytes_of(before));
  }
  // Like account(), but keeps the leaf's digest, to which a repair is fitting the rows.
  void note_repaired(uint32_t leaf, BytesView row_key, const std::optional<RowDigest>& before,
                     const std::optional<RowDigest>& after) {
    scrub_.change(leaf, row_key, before, after);
    resize(row_key, bytes_of(after) - bytes_of(before));
  }
  // Records that a long key has gained its first row with a digest (1), or lost its last (-1).
  void account_name(BytesView prefix, int sign) { resize(prefix, sign * name_bytes(prefix)); }
  const DatabaseSizes& sizes() const { return sizes_; }
  KeySizes& key_sizes() { return key_sizes_; }
  void restore_sizes(const std::vector<uint64_t>& image) { sizes_.restore(image, root_ == Digest()); }
  // Records that a key gains its first value (1), or loses its last (-1). See value_rows.h for the `counter`.
  void account_key(BytesView prefix, uint8_t counter, int sign) {
    keys_.change(counter, sign, prefix <= scrub_.at());
  }
  // Returns the number of keys that hold a value, or nothing until the scrub has counted them.
  std::optional<uint64_t> keys(uint8_t counter) const { return keys_.of(counter); }
  void forget_key_counts() { keys_.forget(has_begun_check()); }
  void set_leaf(uint32_t leaf, const Digest& digest);
  // Updates the leaf's idle sum when old_baselines() of a row changes from `before` to `after`.
  void account_idle(uint32_t leaf, BytesView row_key, uint64_t before, uint64_t after);
  // Recomputes the leaf's checksum of the baselines that apply to no live total.
  void count_idle(Rows& rows, uint32_t leaf);

  struct Checked {
    std::vector<uint32_t> differing;  // leaves whose rows are missing, or older than what was written
    size_t rows = 0, bytes = 0;
    ScrubbedBytes so_far;  // This includes the partition's earlier steps.
    bool all = false;      // The step has reached the last row, and the next step begins with the first.
  };
  // Takes one step of the scrub, which ends at whichever limit it reaches first.
  Checked check(Rows& rows, size_t rows_max, size_t bytes_max);
  // Returns the row key at which the next step begins.
  Bytes next_to_check() const;
  bool has_begun_check() const { return !scrub_.at().empty(); }
  // The wall time at which the scrub has last reached the partition's end, or 0.
  uint64_t checked_ms() const { return checked_ms_; }
  void note_checked(uint64_t now_ms) { checked_ms_ = now_ms; }

  // -- Checkpoints. The idle sums (see above) are stored separately, because older versions cannot read them.
  // A snapshot copies no digests, and any thread may encode it.
  struct Snapshot {
    SharedVector<Digest> leaves;
    SharedVector<uint64_t> idle;  // This has no elements if the idle sums are unknown.
    // Writes the leaves that are not empty.
    void write(Writer& writer) const;
    // Empty bytes mean that the idle sums are unknown.
    Bytes encode_idle_sums() const;
  };
  Snapshot snapshot() const { return {leaves_, idle_known_ ? idle_ : SharedVector<uint64_t>()}; }
  // Requires: this object is new. The idle sums and the sizes are unknown afterwards.
  void read(Reader& reader);
  Status restore_idle_sums(BytesView bytes);
  // The key counts and the state of the scrub. They are valid only with the rows of the same checkpoint.
  struct ScrubImage {
    uint64_t checked_ms = 0;
    std::vector<uint64_t> keys;  // This is empty if the counts are unknown.
    LeafCheck check;
    std::vector<uint64_t> scrubbed_sizes, scrubbed_keys;
    ScrubbedBytes bytes;
    void fields(auto& io) { io(checked_ms, keys, check, scrubbed_sizes, scrubbed_keys, bytes); }
  };
  ScrubImage scrub_image() const;
  // Requires: the idle sums and the sizes have been restored.
  void restore_scrub(ScrubImage&& image);

 private:
  static int64_t bytes_of(const std::optional<RowDigest>& row) { return row ? row->bytes : 0; }
  static int64_t name_bytes(BytesView prefix) {
    return static_cast<int64_t>(size_in_fingerprint(key_in(prefix).bytes()));
  }
  void resize(BytesView row_key, int64_t bytes) {
    if (bytes == 0) return;
    key_sizes_.change(row_key, bytes);
    if (const KeyView key = key_in(row_key); !is_reply_record(key))
      sizes_.change(key.database(), bytes, !scrub_.at().empty() && row_key <= scrub_.at());
  }

  PartitionId partition_;
  Placement placement_;
  SharedVector<Digest> leaves_;
  Digest root_;
  SharedVector<uint64_t> idle_;
  bool idle_known_ = true;
  LeafCheck scrub_;
  ScrubbedBytes scrubbed_bytes_;
  uint64_t checked_ms_ = 0;
  DatabaseSizes sizes_, keys_;
  KeySizes key_sizes_;
};

}  // namespace atolldb::crdt
