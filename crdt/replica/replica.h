#pragma once
// One replica's data of one partition: a version vector and its rows. This class merges updates and syncs
// with other replicas by the rules of docs/internals/data-model.md, whose executable form is
// tests/model/data_model.py. It reaches the data types of crdt/types through DataType alone.
//
// A write has two steps (delta mutators, Almeida et al., 2018). A *mutator* reads the rows and returns a
// Delta, which changes nothing. Then apply() merges the delta, on this replica as on all others. Deltas may
// be applied in any order, with duplicates and gaps. Most mutators and reads are free functions: see
// crdt/types, expiry.h, conflicts.h, journal.h and inspection.h.
//
// Invariants:
// - A dot that the version vector covers and no row holds was removed, except in a half-merged key.
// - Each row that retains a context is listed in `waiting_`.
// - The digests, counts and indexes are derived from the rows. store() reports each change to them. Only
//   apply_row() and repair_leaf() go around it.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/placement.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/deltas/conflict.h"
#include "crdt/deltas/delta.h"
#include "crdt/encoding/sizes.h"
#include "crdt/replica/held_row.h"
#include "crdt/replica/inspection.h"
#include "crdt/replica/item_counts.h"
#include "crdt/replica/mutation.h"
#include "crdt/replica/named_items.h"
#include "crdt/replica/read_time.h"
#include "crdt/rows/rows.h"
#include "crdt/rows/sort_indexes.h"
#include "crdt/rows/sweeps.h"
#include "crdt/rows/waiting_rows.h"
#include "crdt/sync/ahead_dots.h"
#include "crdt/sync/leaf_digests.h"
#include "crdt/sync/scans.h"

namespace atolldb::crdt {

class KeyState;
struct Units;

class Replica {
 public:
  // `rows` outlives the replica, which is empty until restore(). A collection of more rows than
  // `cleared_at_once_max` is cleared in steps.
  Replica(PartitionId partition, const Placement& placement, Rows& rows,
          size_t cleared_at_once_max = kClearedAtOnceMax);
  Replica(Replica&&) noexcept;
  ~Replica();

  PartitionId partition() const { return partition_; }
  // Returns the version vector.
  const DotSet& clock() const { return clock_; }
  const Placement& placement() const { return placement_; }
  // Requires: the key is of this partition.
  KeyPlace place_of(KeyView key) const {
    const KeyPlace place = placement_.place(key);
    ensure(place.partition == partition_, "a key is handed to its own partition");
    return place;
  }

  // -- The parts. Reads fill the caches in the time and in the counts, so those two are never const.
  Rows& rows() const { return rows_; }
  const LeafDigests& digests() const { return digests_; }
  LeafDigests& digests() { return digests_; }
  const Sweeps& sweeps() const { return sweeps_; }
  const NamedItems& named_items() const { return named_; }
  ReadTime& read_time() const { return time_; }
  ItemCounts& counts() const { return counts_; }

  // -- Checkpoints keep this state beside the rows. Restoring may fail with Errc::corrupt or Errc::version.
  Bytes encode_state() const;
  Status restore(BytesView state);
  Status restore_counts(BytesView bytes);
  // Makes the replica empty. The caller has erased the rows.
  void reset();

  // -- Keys, whatever their type
  // Returns the type that a plain read shows.
  Type type(KeyView key) const;
  // Returns the type that one row shows, during a walk over all rows. A key's first row that shows a type
  // other than Type::none decides. Returns nothing if only type() can tell. Requires: the key's earlier rows
  // have been passed to this function.
  std::optional<Type> type_by(const RowKeyParts& row, BytesView bytes);
  // This mutator removes everything that this replica holds of the key. `dot` is fresh.
  Result<Mutation> del(KeyView key, const Dot& dot, Hlc hlc);
  // This mutator removes the key's items. It returns Errc::wrong_type if the key has a value.
  Result<Mutation> clear(KeyView key, const Dot& dot, Hlc hlc);
  // A mutator passes what it has read of its key, so that the merge of its delta need not read that again.
  void remember(KeyState&& key);

  // -- Every request uses these members of read_time().
  void set_time(uint64_t now_ms) { time_.set(now_ms); }
  uint64_t time() const { return time_.now_ms(); }
  uint64_t passed() const { return time_.passed(); }
  void note_passed(uint64_t until_ms) { time_.note_passed(until_ms); }
  bool dated() const { return time_.dated(); }

  // -- Merging (replica_merge.cc)
  // Whether the updates have arrived that the delta must follow, such as its actor's last increment (rule
  // 13).
  bool ready(const Delta& delta) const;
  // Returns false if the version vector had the update already. Requires: ready(delta).
  bool apply(const Delta& delta);
  // Removes the baselines that bear on no total from a row, if they are still those that Rows was told of.
  // Requires: no replica can need them any more (rule 13).
  void drop_baselines(BytesView row_key, uint64_t which);

  // -- Short paths, on which a data type replaces one row without building a delta
  // Whether short paths may be taken. Syncs, clears in steps and repairs must be told what changes, and a
  // row's retained context may void the update.
  bool is_quiet() const { return scans_.empty() && waiting_.empty() && comparable(); }
  // Merges the update `dot`, which changes one row's digest from `before` to `after`. The caller stores the
  // row. Requires: is_quiet(), and the row is no item, and has neither expiry times nor baselines.
  void apply_row(const KeyPlace& key, BytesView row_key, const std::optional<Digest>& before,
                 const Digest& after, const Dot& dot);

  // -- Retired nodes (docs/internals/replication.md, rule 30). Their missing dots never arrive, so no context
  // or timer waits for those dots. A restored replica has to be told again.
  // Does nothing unless the replica has all of `issued`. Requires: no replica anywhere holds, or will ever
  // hold, an update of `nodes` that `issued` lacks.
  void retire(const std::vector<NodeNumber>& nodes, const DotSet& issued);
  bool is_retired(NodeNumber node) const { return std::ranges::binary_search(retired_, node); }
  // Whether stored contexts still name retired nodes. Each call of strip_retired() strips some of those rows.
  bool waits_for_retired() const;
  void strip_retired(size_t rows_max);

  // -- Floors (docs/internals/replication.md, rule 40). The totals beneath a *stable* floor may be folded,
  // because every update that has not seen the floor is here. A restored replica has to be told again.
  const DotSet& stable_floors() const { return stable_floors_; }
  void note_stable_floors(const DotSet& floors) { stable_floors_.join(floors); }

  // -- Merging a large update in steps (replica_steps.cc). From begin_steps() to the last step, the version
  // vector has the update, and its key is *half merged*: nobody may read or change that key, scan or repair
  // the replica, remove baselines, or keep its state in a checkpoint.
  using Merged = std::function<void(const Delta&)>;  // is called with the parts that a step has merged
  // Whether the version vector covers all that the key's rows hold and name, and no sync is under way.
  bool has_only_covered_rows(KeyView key) const;
  bool may_merge_in_steps(KeyView key) const { return !steps_ && has_only_covered_rows(key); }
  // `delta` may be an outline. Requires: the version vector lacks the update, and ready(delta).
  void begin_steps(const Delta& delta, BytesView encoded, const Merged& merged);
  void take_step(size_t rows_max, const Merged& merged);
  void abandon_steps() { steps_.reset(); }  // The caller will reset the replica.
  bool is_half_merged() const { return steps_ != nullptr; }
  bool is_half_merged(KeyView key) const { return steps_ && KeyView(steps_->delta.key) == key; }

  // -- Background work (replica_steps.cc)
  // Whether a clear has left rows to sweep. Only the digests show such rows.
  bool sweeping() const { return !sweeps_.empty(); }
  void sweep(size_t rows_max);
  // Whether large collections remain to be counted or listed (item_counts.h, named_items.h).
  bool counting() const { return counts_.has_work() || named_.has_work(); }
  size_t count_on(size_t rows_max, const std::function<bool()>& met_damage);

  // -- Finding and repairing lost rows (replica_leaves.cc)
  Digest digest() const { return digests_.root(); }
  // Whether the digests must equal those of every replica with the same version vector.
  bool comparable() const { return sweeps_.empty() && !pull_ && !ahead_.any(clock_) && !steps_; }
  // Takes a step of the scrub. Without the scrub, a row that the disk has lost would count as removed.
  LeafDigests::Checked check(size_t rows_max, size_t bytes_max);
  struct LeafRows {
    DotSet clock;
    bool whole = false;  // The rows are exactly those that the version vector and the digest stand for.
    std::vector<std::pair<Bytes, Bytes>> rows;
  };
  // Returns the stored rows of a leaf, or nothing if they are too large or a key is half merged.
  std::optional<LeafRows> leaf_rows(uint32_t leaf, size_t bytes_max) const;
  // Takes the missing rows of a leaf from any other replica, if the digest confirms them. Returns whether the
  // leaf is intact afterwards. The leaf is `outvoted` if most replicas hold other rows under the same version
  // vector. It is then wrong even if it matches its digest, and `rows` replace it, provided that they are
  // whole and the version vectors are equal.
  bool repair_leaf(uint32_t leaf, const DotSet& clock, bool whole,
                   const std::vector<std::pair<BytesView, BytesView>>& rows, bool outvoted = false);
  // Whether the rows of a replica with the version vector `clock` hold a value that this one may have lost.
  bool may_lack(const DotSet& clock, const std::vector<std::pair<BytesView, BytesView>>& rows) const;
  // Computes the leaf's digest again from its rows. Requires: no replica has rows that this one may lack.
  void recount(uint32_t leaf);

  // -- The sender's side of a sync (replica_sync.cc)
  // Returns the leaves that equal, to the last baseline, those of the replica whose sums() these are.
  Leaves equal_leaves(const LeafSums& sums) const;
  struct Scan {
    uint64_t number = 0;
    DotSet clock;  // the version vector from before the scan began
  };
  // A scan with a `difference` skips the equal leaves, and abbreviates what the receiver has seen.
  Scan begin_scan(const Difference& difference = {});
  struct Chunk {
    Bytes units;
    Bytes next;                            // the cursor of the next chunk, or empty in the last chunk
    std::vector<uint32_t> differing = {};  // leaves in which the scan has found what check() would find
  };
  // Returns about `bytes_max` of the rows behind `cursor`, which is empty at first. The chunk also tells the
  // receiver which rows of its range the sender does not have.
  Chunk scan(uint64_t number, BytesView cursor, size_t bytes_max);
  void end_scan(uint64_t number);

  // -- The receiver's side, which *pulls* from one sender at a time. The sender's version vector applies to
  // each range that has arrived, and is joined at the end.
  // Returns the sums for the sender's equal_leaves(), or none if the leaves cannot be compared now.
  LeafSums sums() const;
  // Abandons any earlier pull.
  void begin_pull(const DotSet& sender_clock, const Difference& difference = {});
  // Gives a restored pull its difference, which the checkpoint does not keep.
  void go_on_by(const Difference& difference);
  // Merges the chunk at pull_cursor(), and returns whether it was the last. Errc::corrupt changes nothing.
  Result<bool> receive(BytesView cursor, const Chunk& chunk);
  void abandon_pull() { pull_.reset(); }
  bool pulling() const { return pull_.has_value(); }
  BytesView pull_cursor() const { return pull_ ? BytesView(pull_->cursor) : BytesView(); }
  // Merges the units of one chunk without joining their sender's version vector.
  Status repair(BytesView units);

 private:
  friend class Draft;  // These two classes copy what the replica knows of one key.
  friend class KeySnapshot;
  friend class KeyRows;  // Data types read a replica through these two classes.
  friend class KeyState;

  // A key with its position.
  struct At {
    KeyView key;
    Bytes prefix;
    uint32_t leaf = 0;
  };
  // What a mutator has read of its key.
  struct Remembered {
    Bytes prefix;
    std::vector<HeldRow> rows;  // the stored rows before the items, in order
    bool item_rows = false;
  };
  struct Pull {
    DotSet clock;  // the sender's version vector from before its scan
    Bytes cursor;  // Every position up to here has arrived.
    Difference difference = {};
  };
  struct Steps {
    Delta delta;  // Its parts are those of the latest step.
    EncodedItems rest;
  };

  void copy_for_key(const Replica& base, const Bytes& prefix);
  At locate(KeyView key) const;
  const DotSet& retained() const;
  HeldRow hold(const At& at, const RowName& name) const;
  std::vector<HeldRow> hold_rows(const At& at, const std::vector<Part>& parts,
                                 const std::vector<DotSet>& contexts, const std::vector<DotSet>& rests,
                                 bool whole);
  void merge(const At& at, HeldRow& held, const Part& part, const std::vector<DotSet>& contexts,
             const std::vector<DotSet>& rests, const DotSet* excluded) const;
  void merge_key(KeyView key, const std::vector<DotSet>& contexts, const std::vector<Part>& parts,
                 const DotSet* joins);
  void store(const At& at, HeldRow& held);
  void account(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
               const std::optional<Digest>& after);
  void strip_covered(const DotSet& covered);
  void strip_rows(const std::vector<Bytes>& row_keys);
  void merge_range(Units&& units, const std::vector<Bytes>& own);
  void drop_late(BytesView cursor, BytesView next);

  const PartitionId partition_;
  const Placement placement_;
  Rows& rows_;
  const size_t cleared_at_once_max_;

  DotSet clock_;
  WaitingRows waiting_;
  std::vector<NodeNumber> retired_;  // sorted
  DotSet stable_floors_;
  Sweeps sweeps_;
  mutable ReadTime time_;
  std::unique_ptr<Remembered> remembered_;  // is valid until any row changes
  std::unique_ptr<Steps> steps_;
  bool in_step_ = false;

  LeafDigests digests_;
  mutable ItemCounts counts_;
  NamedItems named_;
  mutable SortIndexes sort_indexes_;

  Scans scans_;
  std::optional<Pull> pull_;
  AheadDots ahead_;
};

}  // namespace atolldb::crdt
