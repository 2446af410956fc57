#pragma once
// One replica's data of one partition: a version vector and its rows. This class merges updates and syncs
// with other replicas by the rules of docs/internals/data-model.md, whose executable form is
// tests/model/data_model.py. It accesses the data types of crdt/types only through DataType.
//
// A write has two steps (delta mutators, Almeida et al., 2018). A *mutator* reads the rows and returns a
// Delta, without changing any row. Then apply() merges the delta, on this replica as on all others. Deltas
// may be applied in any order, with duplicates and gaps. Most mutators and reads are free functions: see
// crdt/types, expiry.h, conflicts.h, journal.h and inspection.h.
//
// Invariants:
// - A dot that the version vector covers and no row holds was removed, except during a merge in steps.
// - Each row that retains a context is listed in `waiting_`.
// - The digests, counts and indexes are derived from the rows, and store() updates them on every change. Only
//   apply_row(), repair_leaf() and PlainItems bypass store().
// - The key counts are updated before a key's rows are stored, and once for all rows that change together.
// - keep_name() follows the calls of store() for a key (long_keys.h).

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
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
#include "crdt/rows/long_keys.h"
#include "crdt/rows/partition_fences.h"
#include "crdt/rows/rows.h"
#include "crdt/rows/sort_indexes.h"
#include "crdt/rows/sweeps.h"
#include "crdt/rows/value_rows.h"
#include "crdt/rows/waiting_rows.h"
#include "crdt/sync/ahead_dots.h"
#include "crdt/sync/leaf_digests.h"
#include "crdt/sync/scans.h"

namespace atolldb::crdt {

class KeyState;
struct Units;

// The region for which mutators write, and the number of region ids that the cluster has given out.
struct Origin {
  RegionId region{};
  size_t regions = 1;
  bool records_activity = false;  // All nodes read streams::Consumer::active_ms.
  bool versions_lists = false;    // All nodes show only one version of a list.
  bool records_basis = false;  // There are several regions, and all nodes read Live::basis and delete marks.
  size_t packed_from = SIZE_MAX;    // A draft of more rows packs its items, which all nodes can read.
  bool has_extents = false;         // All nodes read strings in extents.
  uint16_t fenced_databases = 0;    // Bit d says that the deletes of database d leave fences.
  uint16_t cache_databases = 0;     // Bit d says that database d is a cache.
  bool marks_sums = false;          // There are several regions, and all nodes read Live::is_copied_sum.
  bool marks_item_sums = false;     // The same holds, and all nodes read that flag in fields and scores.
  bool has_patches = false;         // There are several regions, and all nodes read the patches of strings.
  bool has_key_fences = false;      // All nodes merge the fences of whole keys.
  uint16_t volatile_databases = 0;  // Bit d says that the cache in database d spares keys without a TTL.

  // Returns whether evicting or overwriting a divisible value of this key leaves a fence.
  bool fences_replacements(KeyView key) const {
    return has_key_fences && (((fenced_databases & cache_databases) >> key.database()) & 1) != 0;
  }
};

class Replica {
 public:
  // `rows` must outlive the replica. The replica is empty until restore(). A collection of more than
  // `cleared_at_once_max` rows is cleared in the background (sweeps.h).
  Replica(PartitionId partition, const Placement& placement, Rows& rows,
          size_t cleared_at_once_max = kClearedAtOnceMax);
  Replica(Replica&&) noexcept;
  ~Replica();

  PartitionId partition() const { return partition_; }
  // Returns the version vector.
  const DotSet& clock() const { return clock_; }
  const Placement& placement() const { return placement_; }
  // Requires: the key belongs to this partition.
  KeyPlace place_of(KeyView key) const {
    const KeyPlace place = placement_.place_stored(partition_, key);
    ensure(place.partition == partition_, "a key is handed to its own partition");
    return place;
  }

  // -- Components. Reads fill caches in read_time() and counts(), so these two are never const.
  Rows& rows() const { return rows_; }
  const LeafDigests& digests() const { return digests_; }
  LeafDigests& digests() { return digests_; }
  // Returns the size of the database's values and timers, or nothing while the scrub is still measuring it.
  std::optional<uint64_t> database_bytes(uint8_t database) const { return digests_.sizes().of(database); }
  const Sweeps& sweeps() const { return sweeps_; }
  const NamedItems& named_items() const { return named_; }
  ReadTime& read_time() const { return time_; }
  ItemCounts& counts() const { return counts_; }

  // -- The state that a checkpoint stores with the rows. Restoring may return Errc::corrupt or Errc::version.
  struct Snapshot {
    Bytes before_digests;
    LeafDigests::Snapshot digests;
    Bytes after_digests = {};
    Bytes encode() const;  // Any thread may call this while the replica changes.
  };
  Snapshot snapshot() const;
  Bytes encode_state() const { return snapshot().encode(); }
  Status restore(BytesView state);
  Status restore_counts(BytesView bytes);
  // Makes the replica empty. Requires: the caller has erased the rows.
  void reset();
  // Gives a new replica the state that it needs to read a snapshot of the rows of `base`.
  void copy_for_reading(const Replica& base);

  // -- Operations on keys of any type
  // Returns the type that an ordinary read sees.
  Type type(KeyView key) const;
  // Derives a key's type from one of its rows, during a walk over all rows. The first result other than
  // Type::none is the key's type. Returns nothing if the caller must ask type() instead. Requires: the key's
  // earlier rows have been passed to this function.
  std::optional<Type> type_by(const RowKeyParts& row, BytesView bytes);
  // This mutator implements DEL: it removes all that this replica holds of the key. `dot` must be unused.
  Result<Mutation> del(KeyView key, const Dot& dot, Hlc hlc);
  // Caches the rows that a mutator has read, so that the merge of its delta need not read them again.
  using PlainFields = std::vector<std::pair<RowName, RowDigest>>;  // These rows have one value and no TTL.
  void remember(KeyState&& key, PlainFields&& fields = {});
  const Origin& origin() const { return origin_; }
  bool is_copy() const { return is_copy_; }  // Drafts and snapshots are copies.
  // Returns whether the dot belongs to a write of this draft.
  bool is_provisional(const Dot& dot) const {
    return first_provisional_.counter != 0 && dot.actor == first_provisional_.actor &&
           dot.counter >= first_provisional_.counter;
  }
  void set_origin(const Origin& origin) { origin_ = origin; }
  // A mutator that would pass more rows to remove them returns needs_portions() instead (rule 90 of
  // docs/internals/replication.md). A caller that can make portions sets the limit for one mutator.
  size_t removal_limit() const { return removal_limit_; }
  void set_removal_limit(size_t rows = SIZE_MAX) { removal_limit_ = rows; }

  // -- Shortcuts for the members of read_time() that every request uses
  void set_time(uint64_t now_ms) { time_.set(now_ms); }
  uint64_t time() const { return time_.now_ms(); }
  const Lead& lead() const { return time_.lead(); }
  int64_t ttl_ms(uint64_t until_ms) const { return static_cast<int64_t>(lead().between(time(), until_ms)); }
  uint64_t real_time() const { return lead().to_real(time()); }
  uint64_t passed() const { return time_.passed(); }
  void note_passed(uint64_t until_ms) { time_.note_passed(until_ms); }
  bool dated() const { return time_.dated(); }

  // -- Merging (replica_merge.cc)
  // Whether all updates that must precede `delta` have arrived, such as its actor's previous increment (rule
  // 13 of docs/internals/replication.md).
  bool ready(const Delta& delta) const;
  // Merges the delta. Returns false if it was merged before. Requires: ready(delta).
  // `short_path` is offered each section in turn, and returns true if it has merged the section itself.
  using ShortPath = std::function<bool(const SectionView&)>;
  bool apply(const Delta& delta, const ShortPath& short_path = {});
  // Removes from a row the baselines that apply to no live total, if old_baselines() of the row still equals
  // `which`. Requires: no replica can need these baselines any more (rule 13).
  void drop_baselines(BytesView row_key, uint64_t which);

  // -- Fences (replica_fences.cc)
  const PartitionFences& fences() const { return fences_; }
  // `databases` returns the mask of the databases whose deletes leave fences.
  void follow_settings(std::function<uint16_t()> databases) { fenced_databases_ = std::move(databases); }
  bool may_have_fences(uint8_t database) const;
  // Returns whether the key has a fence row, or may lie in a fenced range.
  bool is_fenced(KeyView key) const;
  // Counts the fences that have erased a range. Updates do not name the keys of such a range.
  uint64_t ranges_merged() const { return ranges_merged_; }
  // Lets drop_baselines() forget the fences with these dots. Requires: every replica anywhere has those dots,
  // and all updates that were made without them are here.
  void note_passed_fences(const DotSet& passed);

  // -- Short paths: fast paths on which a data type replaces one row without building a delta
  // Whether short paths are safe. They are unsafe during syncs, background clears and repairs, which track
  // all changes, and while any row retains a causal context, which may already supersede the update.
  bool is_quiet() const { return scans_.empty() && waiting_.empty() && comparable(); }
  // A short path that writes would also miss the fence of a range of its key's database.
  bool is_quiet(KeyView key) const { return is_quiet() && !fences_.has_ranges(key.database()); }
  // Records the update `dot`, which changes one row's digest from `before` to `after`. The caller stores the
  // row. Requires: is_quiet(); the row is not a collection item, and has no expiry times or baselines.
  void apply_row(const KeyPlace& key, BytesView row_key, const std::optional<RowDigest>& before,
                 const RowDigest& after, const Dot& dot);
  // Records that the key with this prefix gains its first value (1), or loses its last (-1).
  void count_key(BytesView prefix, int sign, KeyView key = {});

  // -- Retired nodes (docs/internals/replication.md, rule 30). Their missing dots never arrive, so no context
  // or timer waits for those dots. Checkpoints omit this state, so call retire() again after restore().
  // Retires `nodes`, but only if this replica has all updates in `issued`. Requires: no replica anywhere
  // holds, or will ever hold, an update of `nodes` that `issued` lacks.
  void retire(const std::vector<NodeNumber>& nodes, const DotSet& issued);
  bool is_retired(NodeNumber node) const { return std::ranges::binary_search(retired_, node); }
  // Whether rows still retain contexts with dots of retired nodes. strip_retired() removes such dots.
  bool waits_for_retired() const;
  void strip_retired(size_t rows_max);

  // -- Floors (docs/internals/replication.md, rule 40). A floor is one version vector entry for a node's
  // finished incarnations. It is *stable* once all updates that had not seen it are here; the counter totals
  // of those incarnations may then be combined. Note the stable floors again after restore().
  const DotSet& stable_floors() const { return stable_floors_; }
  void note_stable_floors(const DotSet& floors) { stable_floors_.join(floors); }

  // -- Merging a large update in steps (replica_steps.cc). From begin_steps() to the last step, the version
  // vector contains the update, and all its keys are *half merged*. Meanwhile, callers must not read or
  // change those keys, scan or repair the replica, or remove baselines. A checkpoint has to keep
  // unfinished_merge().
  // This gets what a step has merged of one key, and whether more of that key follows.
  using Merged = std::function<void(const SectionView&, bool goes_on)>;
  // Whether the version vector covers all dots in the key's rows and contexts, and no sync is under way.
  bool has_only_covered_rows(KeyView key) const;
  bool may_merge_in_steps(const Delta& delta) const;
  // `delta` may omit items, which are read from `encoded`. Requires: the update is new, and ready(delta).
  void begin_steps(const Delta& delta, SharedBytes encoded, const Merged& merged);
  // Returns false at the end of an update that had malformed packed items, and true otherwise.
  bool take_step(size_t rows_max, const Merged& merged);
  struct UnfinishedMerge {
    SharedBytes update;              // This is empty if no key is half merged.
    uint64_t section = 0, left = 0;  // The steps go on with so many remaining parts of this section.
  };
  UnfinishedMerge unfinished_merge() const;
  // Continues the steps after restore(). Fails with Errc::corrupt.
  Status resume_steps(Bytes&& update, size_t section, size_t left);
  // Works like apply(), and needs no may_merge_in_steps(), but decodes only `rows_max` items at a time.
  // Returns false if the update had malformed packed items.
  bool apply_in_portions(const Delta& delta, BytesView encoded, size_t rows_max, const Merged& merged);
  void abandon_steps() { steps_.reset(); }  // The caller will reset the replica.
  bool is_half_merged() const { return steps_ != nullptr; }
  bool is_half_merged(KeyView key) const { return steps_ && steps_->delta.has_key(key); }
  bool has_half_merged_key(const Delta& delta) const {
    return steps_ && delta.any_key([this](KeyView key) { return is_half_merged(key); });
  }

  // -- Background work (replica_steps.cc)
  // Whether rows of a cleared collection remain to be erased. Reads skip them, but digests include them.
  // A long sync also leaves retained contexts to be trimmed.
  bool sweeping() const { return !sweeps_.empty() || (!waiting_.empty() && waiting_.any_of(retained())); }
  void sweep(size_t rows_max);
  // These two return the rows that sweep() and count_on() read next, if those rows may be many.
  std::optional<RowRange> next_to_sweep() const;
  std::optional<RowRange> next_to_count() const;
  // Whether large collections still need their item count (item_counts.h) or field list (named_items.h).
  bool counting() const { return counts_.has_work() || named_.has_work(); }
  size_t count_on(size_t rows_max, const std::function<bool()>& met_damage);

  // -- Finding and repairing lost rows (replica_leaves.cc)
  Digest digest() const { return digests_.root(); }
  // Whether the digests must equal those of every replica with the same version vector.
  bool comparable() const { return sweeps_.empty() && !pull_ && !ahead_.any(clock_) && !steps_; }
  // Runs one step of the scrub, which finds rows that the disk has lost. Such rows would pass for deleted.
  LeafDigests::Checked check(size_t rows_max, size_t bytes_max);
  struct LeafRows {
    DotSet clock;
    // True if `rows` match the leaf's digest, and reflect exactly the updates in `clock`.
    bool whole = false;
    std::vector<std::pair<Bytes, Bytes>> rows;  // The name entries of long keys follow the rows.
  };
  // Returns the rows of a Merkle leaf, or nothing if they exceed `bytes_max` or a key is half merged.
  std::optional<LeafRows> leaf_rows(uint32_t leaf, size_t bytes_max) const;
  // Restores a leaf's missing rows from another replica's `rows`, if the leaf's digest confirms the result.
  // Returns whether the leaf is intact afterwards. `outvoted` means that most replicas hold different rows
  // under the same version vector, so the leaf is wrong even if it matches its digest. `rows` then replace
  // the leaf, provided that they are `whole` (see LeafRows) and the version vectors are equal.
  bool repair_leaf(uint32_t leaf, const DotSet& clock, bool whole,
                   const std::vector<std::pair<BytesView, BytesView>>& rows, bool outvoted = false);
  // Whether `rows`, from a replica with the version vector `clock`, hold a value that may be lost here.
  bool may_lack(const DotSet& clock, const std::vector<std::pair<BytesView, BytesView>>& rows) const;
  // Recomputes the leaf's digest from its rows. Requires: may_lack() is false for every other replica.
  void recount(uint32_t leaf);

  // -- The sender's side of a sync (replica_sync.cc)
  // Returns the leaves that are equal here and on the receiver, baselines included, given its sums().
  Leaves equal_leaves(const LeafSums& sums) const;
  struct Scan {
    uint64_t number = 0;
    DotSet clock;  // the version vector from before the scan began
  };
  // With a `difference`, the scan skips equal leaves, and omits values that the receiver has already seen.
  Scan begin_scan(const Difference& difference = {});
  struct Chunk {
    Bytes units;
    Bytes next;                            // the cursor of the next chunk, or empty in the last chunk
    std::vector<uint32_t> differing = {};  // leaves whose rows did not match their digest
    size_t bytes_read = 0;
  };
  // Returns about `bytes_max` bytes of the rows after `cursor`, which is empty for the first chunk. The chunk
  // also implies that the sender has no other rows in the chunk's range.
  Chunk scan(uint64_t number, BytesView cursor, size_t bytes_max);
  void end_scan(uint64_t number);
  // Verifies the rows of the cursor's leaf that precede the cursor, for a scan that begins inside that leaf.
  // Reads about `bytes_max` bytes, and returns the position that it has reached, which finally is the cursor.
  Bytes verify_before(uint64_t number, BytesView cursor, size_t bytes_max);
  // Returns the first few ranges of row keys that a sync reads for the places in (cursor, next].
  std::vector<std::pair<Bytes, Bytes>> ranges_to_sync(const Leaves& equal, BytesView cursor,
                                                      BytesView next) const;
  // Returns whether rows show updates that the version vector lacks.
  bool has_rows_ahead() const { return pull_ || ahead_.any(clock_); }
  // Returns the dots that rows have seen, but the version vector lacks, or nothing if there are many such
  // rows.
  std::optional<DotSet> awaited_dots() const;

  // -- The receiver's side of a sync, called a *pull*, with one sender at a time. The sender's version vector
  // applies to each range that has arrived, and is merged into the replica's own at the end.
  // Returns the leaf hashes for the sender's equal_leaves(), or none if the leaves cannot be compared now.
  LeafSums sums() const;
  // Starts a pull, and abandons any earlier pull.
  void begin_pull(const DotSet& sender_clock, const Difference& difference = {});
  // Sets the `difference` of a pull again after restore(), because checkpoints do not store it.
  void go_on_by(const Difference& difference);
  // Merges the chunk at pull_cursor(), and returns whether it was the last. On Errc::corrupt nothing changes.
  // `is_staged` promises that the remaining chunks, and the updates that the sender has merged during its
  // scan, follow before this replica makes an update. Rows then need not retain the sender's version vector.
  Result<bool> receive(BytesView cursor, const Chunk& chunk, bool is_staged = false);
  // Counts the rows that syncs have changed, apart from erasing what a background clear had already hidden.
  uint64_t synced_changes() const { return synced_changes_; }
  void abandon_pull() { pull_.reset(); }
  bool pulling() const { return pull_.has_value(); }
  BytesView pull_cursor() const { return pull_ ? BytesView(pull_->cursor) : BytesView(); }
  // Merges the rows of one chunk (Chunk::units), and leaves the version vector unchanged.
  Status repair(BytesView units);
  // Removes a key of which the updates in `seen` leave nothing, before those updates arrive. No context is
  // retained, so the updates must follow before this replica makes an update. Returns false, and changes
  // nothing, during a sync, and if the removal needs baselines, fences or journal records.
  bool remove_ahead(KeyView key, const DotSet& seen);

 private:
  friend class Draft;  // Draft and KeySnapshot copy the replica's state of one key.
  friend class KeySnapshot;
  friend class KeyRows;  // Data types read a replica through KeyRows and KeyState.
  friend class KeyState;
  friend class PlainItems;  // This is the short path of collections.

  // A key, with the common prefix of its row keys and its leaf in the Merkle tree.
  struct At {
    KeyView key;  // A long key is known only to merges that may add rows.
    Bytes prefix;
    uint32_t leaf = 0;
  };
  // The rows that a mutator has read, cached by remember().
  struct Remembered {
    Bytes prefix;
    std::vector<HeldRow> rows;  // the key's stored header, string and total rows, in order
    bool item_rows = false;
    PlainFields fields;
  };
  struct Pull {
    DotSet clock;  // the sender's version vector from before its scan
    Bytes cursor;  // All rows up to this position have arrived.
    Difference difference = {};
  };
  struct Steps {
    Delta delta;  // the update, with only those unmerged parts that are no items
    EncodedItems rest;
    size_t section = 0;                       // All earlier sections are merged.
    std::vector<size_t> adding = {};          // These sections add items.
    std::map<size_t, Part> fence_parts = {};  // Each step of a section has to know the section's fences.
  };

  void copy_for_key(const Replica& base, const Bytes& prefix);
  At locate(KeyView key) const;
  const DotSet& retained() const;
  HeldRow hold(const At& at, const RowName& name) const;
  std::vector<HeldRow> hold_rows(const At& at, const std::vector<Part>& parts,
                                 const std::vector<DotSet>& contexts, const std::vector<DotSet>& rests,
                                 bool whole, bool& holds_all_values);
  void merge(const At& at, HeldRow& held, const Part& part, const std::vector<DotSet>& contexts,
             const std::vector<DotSet>& rests, const DotSet* excluded) const;
  void merge_key(const At& at, const std::vector<DotSet>& contexts, const std::vector<Part>& parts,
                 const DotSet* joins, const Part* fences = nullptr);
  void merge_rows(const At& at, const std::vector<DotSet>& contexts, const std::vector<Part>& parts,
                  const DotSet* joins);
  bool lies_in_ranges(const At& at) const;
  KeyFences fences_of(const At& at, const Row& stored) const;
  bool has_fence(const At& at, const Row& stored, const KeyFence& fence) const;
  bool merge_fences(const At& at, const std::vector<DotSet>& contexts, const Part* carried, bool is_sync);
  void merge_range_fence(const HashRange& range, const KeyFence& fence);
  DotSet merge_partition_fences(const PartitionFences& theirs);
  void erase_key(const At& at);
  void forget_fences(const At& at, HeldRow& held);
  void merge_section(const Delta& delta, const SectionView& section);
  void store(const At& at, std::span<HeldRow> rows, bool holds_all_values = false);
  void store(const At& at, HeldRow& held) { store(at, {&held, 1}); }
  void store_row(const At& at, HeldRow& held, bool caller_indexes_members);
  void count_change(const At& at, std::span<const HeldRow> rows, bool are_all);
  bool has_other_value(const At& at, const RowFilter& is_changed, size_t changed, BytesView last,
                       bool is_loss) const;
  void keep_name(BytesView prefix, KeyView key = {}) {
    if (is_of_long_key(prefix) && !is_copy_) update_name(rows_, prefix, key);
  }
  bool repair_rows(uint32_t leaf, const DotSet& clock, bool whole,
                   const std::vector<std::pair<BytesView, BytesView>>& rows, bool outvoted);
  void account(uint32_t leaf, BytesView row_key, const std::optional<RowDigest>& before,
               const std::optional<RowDigest>& after);
  void sweep_key(const Bytes& prefix, size_t rows_max);
  void strip_covered(const DotSet& covered);
  void strip_rows(const std::vector<Bytes>& row_keys);
  void merge_range(Units&& units, const std::vector<Bytes>& own);
  void drop_late(BytesView cursor, BytesView next);

  const PartitionId partition_;
  const Placement placement_;
  Rows& rows_;
  const size_t cleared_at_once_max_;

  Origin origin_;
  size_t removal_limit_ = SIZE_MAX;
  // After Draft::prepare_clear(), the next clear has to visit only these items of these collections.
  std::map<RowTag, std::set<RowId>> left_to_clear_;
  DotSet clock_;
  WaitingRows waiting_;
  std::vector<NodeNumber> retired_;  // sorted
  DotSet stable_floors_;
  Dot first_provisional_;
  Sweeps sweeps_;
  PartitionFences fences_;
  DotSet passed_fences_;
  uint64_t ranges_merged_ = 0;
  std::function<uint16_t()> fenced_databases_;
  mutable ReadTime time_;
  std::unique_ptr<Remembered> remembered_;  // This cache is dropped when any row changes.
  std::unique_ptr<Steps> steps_;
  bool in_step_ = false;
  bool in_staged_chunk_ = false;
  bool is_copy_ = false;  // The replica belongs to a draft or snapshot of one key.

  LeafDigests digests_;
  mutable ItemCounts counts_;
  NamedItems named_;
  mutable SortIndexes sort_indexes_;

  Scans scans_;
  std::optional<Pull> pull_;
  AheadDots ahead_;
  uint64_t synced_changes_ = 0;
};

}  // namespace atolldb::crdt
