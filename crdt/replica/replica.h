#pragma once
// One replica's data of one partition: a version vector and its rows. It implements what all data types have
// in common in docs/internals/data-model.md (whose executable form is tests/model/data_model.py, class
// Replica). The operations of each type are in crdt/types, and the replica reaches the types through DataType
// alone.
//
// Writes come in two steps: a mutator looks at the rows and returns a Delta (delta mutators, Almeida et al.,
// 2018), which changes nothing; apply() merges a delta, own or foreign. Deltas may be applied in any order,
// with duplicates and gaps.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/placement.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/deltas/conflict.h"
#include "crdt/deltas/delta.h"
#include "crdt/deltas/difference.h"
#include "crdt/encoding/digest.h"
#include "crdt/encoding/leaf_check.h"
#include "crdt/encoding/sizes.h"
#include "crdt/replica/inspection.h"
#include "crdt/replica/item_counts.h"
#include "crdt/replica/mutation.h"
#include "crdt/replica/named_items.h"
#include "crdt/rows/lifetimes.h"
#include "crdt/rows/rows.h"
#include "crdt/rows/sort_indexes.h"
#include "crdt/rows/sweeps.h"
#include "crdt/rows/waiting_rows.h"

namespace atolldb::crdt {

class KeyState;
struct HeldRow;
struct Units;  // of an exchange's chunk, decoded

class Replica {
 public:
  // `rows` outlives the replica. A new replica is empty; restore() brings one back. A collection of more rows
  // than `cleared_at_once_max` is cleared in steps (sweep()).
  Replica(PartitionId partition, const Placement& placement, Rows& rows,
          size_t cleared_at_once_max = kClearedAtOnceMax);
  Replica(Replica&&) noexcept;
  ~Replica();

  PartitionId partition() const { return partition_; }
  const DotSet& clock() const { return clock_; }
  const Placement& placement() const { return placement_; }
  // Requires: the key is of this partition.
  KeyPlace place_of(KeyView key) const {
    const KeyPlace place = placement_.place(key);
    ensure(place.partition == partition_, "a key is handed to its own partition");
    return place;
  }

  // State that is kept beside the rows at a checkpoint (clock and tree leaves), and back. Errc::corrupt,
  // Errc::version.
  Bytes encode_state() const;
  Status restore(BytesView state);
  // Sums over baselines that bear on no total; older versions do not know them in the state.
  // Empty: they are not known yet, and check() counts them.
  Bytes encode_idle_sums() const;
  Status restore_idle_sums(BytesView bytes);
  // Forgets everything: empty clock, empty tree. The caller has erased the rows.
  void reset();

  // -- reading
  Type type(KeyView key);  // what a plain read shows, without its value
  // The same, while somebody walks over the rows of all keys: what one of the key's rows shows of it. The
  // first row that shows something decides; Type::none: this one shows nothing. Nothing: only type() can
  // tell. Requires: the key's rows before this one have been asked about.
  std::optional<Type> type_by(const RowKeyParts& row, BytesView bytes);
  // Lists at most `items_max` items of each collection.
  Inspection inspect(KeyView key, size_t items_max, const InspectionBudget& budget = {});

  // -- conflicts (conflict.h). They are named by their place: string_row() for all behind the value of the
  // key, an item's row, or journal_place().
  bool in_conflict(KeyView key, const RowName& place) const;
  std::vector<Conflict> conflicts(KeyView key, const RowName& place) const;
  // The places where there are some, between two row keys (empty: the partition's beginning and end), as far
  // as about `rows_max` rows tell.
  struct ConflictPlaces {
    std::vector<std::pair<Key, RowName>> places;  // with their keys
    Bytes next;                                   // empty: that was all
    size_t looked_at = 0;                         // rows
  };
  ConflictPlaces find_conflicts(BytesView from, BytesView to, size_t rows_max) const;

  // -- writing: each returns the delta that the update is. `dot` is fresh, `hlc` its stamp. Errc::too_large.
  // Removes everything that this replica holds of the key.
  Result<Mutation> del(KeyView key, const Dot& dot, Hlc hlc);
  // Removes every item of the key that this replica holds. Errc::wrong_type if the key has a value.
  Result<Mutation> clear(KeyView key, const Dot& dot, Hlc hlc);
  // Removes these records of the key's journal, on every replica that this update reaches.
  Result<Mutation> expire(KeyView key, const std::vector<RowName>& records, const Dot& dot, Hlc hlc);
  // Writes anew what a conflict holds, as what it was, and removes its record. It goes over what a plain read
  // shows; where that is not of the update `shown` any more (0: whatever it is), the journal gets it. Sums,
  // sets and maps that stand are not written: what stands before them goes. Of a sum that was lost counts
  // what no earlier call has brought back: only the region that counted it may ask. Errc::wrong_type: a value
  // of another type stands there.
  Result<Mutation> write_back(KeyView key, const Conflict& conflict, const Dot& shown, const Dot& dot,
                              Hlc hlc);
  // A mutator passes what it has read of its key, so that the merge of its delta need not read that again.
  void remember(KeyState&& key);
  // Of a delta that a mutator has just returned: where it writes something down, and the key then has more
  // than kJournalRecordsMax records or kJournalBytesMax, it removes the oldest ones, too. How many. Records
  // are counted now and then: there may be some dozens more.
  size_t bound_journal(Delta& delta) const;
  // The most bytes of values that such a delta leaves in a string or field that it sets: its own value, and
  // the siblings that it leaves standing.
  size_t largest_register(const Delta& delta) const;

  // -- deadlines (lifetimes.h): reads and writes find what has not expired by this time
  void set_time(uint64_t now_ms) {
    if (now_ms != time_.now_ms) time_.prefix.clear();
    time_.now_ms = now_ms;
    time_.passed = 0;
  }
  uint64_t time() const { return time_.now_ms; }
  // The latest deadline that has made a difference since set_time(); 0: none has.
  uint64_t passed() const { return time_.passed; }
  void note_passed(uint64_t until_ms) { time_.passed = std::max(time_.passed, until_ms); }
  // Whether rows of this partition may have deadlines. A partition that is restored is told so.
  bool dated() const { return dated_; }
  void note_dated() { dated_ = true; }
  struct Life {
    bool present = false;
    uint64_t until_ms = kNever;  // of what a plain read shows
  };
  Life life(KeyView key);
  // EXPIRE, and PERSIST: kNever. No delta: there is no such key, or nothing to persist. Requires: the
  // deadline has not passed.
  Result<Mutation> set_deadline(KeyView key, uint64_t until_ms, const Dot& dot, Hlc hlc);
  // Completes the update of another mutator. The values that it writes get this expiry time, or else the
  // key's. Expired values stay, unless the update deletes or replaces them. `with_context` marks a SET that
  // replaces only some siblings.
  void date(Delta& delta, std::optional<uint64_t> until_ms, bool with_context);
  // Call this before date() if the write depends on what it has found, like SET NX and APPEND. The write
  // would have been another one without the expiry, so it keeps even the expired values that it replaces.
  void spare_expired(Delta& delta) const;
  // Adds a timer to an update that creates a collection. Call this after date().
  void add_timer(Delta& delta, uint64_t until_ms, Hlc hlc) const;
  // While `allowed` returns false, writes use the format of version 0.4, and remove expired values.
  void keep_expired_if(std::function<bool()> allowed) { keeps_expired_ = std::move(allowed); }
  struct Expired {
    std::optional<Delta> delta;  // the removal, or nothing if there is nothing to remove now
    uint64_t next_ms = kNever;   // when to look at the key again
  };
  // Removes what has expired by the replica's time. Requires: no coordinator can still extend such a TTL.
  Expired remove_expired(KeyView key, const Dot& dot);
  // The period in which another region may have changed TTLs without this replica's knowledge. It lasts from
  // the region's watermark until the region has last received updates.
  struct Unheard {
    uint64_t from_ms = 0, until_ms = 0;
  };
  // Bounds the number of expired lives that a key keeps while removals have to wait (kExpiredLivesKept).
  std::optional<Delta> remove_surplus_lives(KeyView key, const Dot& dot, const std::vector<Unheard>& regions);

  // Takes the baselines that bear on no total from a row, if they are still those that Rows was told of.
  // Requires: nobody can need them any more (rule 13).
  void drop_baselines(BytesView row_key, uint64_t which);

  // -- retired nodes (docs/internals/replication.md, rule 30). Their dots that the clock lacks never arrive,
  // so no context or timer waits for those dots. A restored replica has to be told again.
  // Does nothing unless the replica has all of `issued`. Requires: no replica anywhere holds, or will ever
  // hold, an update of `nodes` that `issued` lacks.
  void retire(const std::vector<NodeNumber>& nodes, const DotSet& issued);
  bool is_retired(NodeNumber node) const { return std::ranges::binary_search(retired_, node); }
  // Whether stored contexts still name retired nodes, and the step that strips the next such rows.
  bool waits_for_retired() const;
  void strip_retired(size_t rows_max);

  // -- floors (docs/internals/replication.md, rule 40). The totals beneath a *stable* floor may be folded,
  // because every update that has not seen the floor is here. A restored replica has to be told again.
  const DotSet& stable_floors() const { return stable_floors_; }
  void note_stable_floors(const DotSet& floors) { stable_floors_.join(floors); }

  // -- merging
  // False: every dot of it was known and nothing changed. The caller has checked ready().
  bool apply(const Delta& delta);
  // Rule 13: an add joins only behind the same actor's add before it.
  bool ready(const Delta& delta) const;

  // -- merging a large update in steps (replica_steps.cc). From begin_steps() to the last step, the clock has
  // the update, and its key is *half merged*: nobody may read or change that key, scan or repair the
  // replica, remove baselines, or keep its state in a checkpoint.
  using Merged = std::function<void(const Delta&)>;  // is called with the parts that a step has merged
  // Whether the clock covers all that the key's rows hold and name, and no exchange is under way.
  bool has_only_covered_rows(KeyView key) const;
  bool may_merge_in_steps(KeyView key) const { return !steps_ && has_only_covered_rows(key); }
  // `delta` may be an outline. Requires: the clock lacks the update, and the caller has checked ready().
  void begin_steps(const Delta& delta, BytesView encoded, const Merged& merged);
  void take_step(size_t rows_max, const Merged& merged);
  void abandon_steps() { steps_.reset(); }  // The caller will reset the replica.
  bool is_half_merged() const { return steps_ != nullptr; }
  bool is_half_merged(KeyView key) const { return steps_ && KeyView(steps_->delta.key) == key; }

  // -- short paths, on which a data type replaces one row without building a delta
  // Whether they may be taken. Exchanges, clears in steps and repairs must be told what changes, and a row's
  // retained context may void the update.
  bool is_quiet() const {
    return scans_.empty() && !pull_ && sweeps_.empty() && waiting_.empty() && !any_ahead() && !steps_;
  }
  void walk_stored(BytesView from, BytesView to, const Rows::Visitor& visit) const {
    rows_.walk(from, to, visit);
  }
  bool get_stored(BytesView row_key, Bytes& row) const { return rows_.get(row_key, row); }
  // Merges the update `dot`, which changes one row's digest from `before` to `after`. The caller stores the
  // row. Requires: is_quiet(), and the row is no item, and has neither deadlines nor baselines.
  void apply_row(const KeyPlace& key, BytesView row_key, const std::optional<Digest>& before,
                 const Digest& after, const Dot& dot);

  // -- clears in steps: whether rows lie here that a clear has excluded already, and the next so many of
  // them. Nothing shows the difference, but digests: they still count such rows.
  bool sweeping() const;
  void sweep(size_t rows_max);

  // -- counts of large collections, which are made in the background and kept at checkpoints (item_counts.h)
  bool counting() const { return counts_.has_work() || named_.has_work(); }
  size_t count_on(size_t rows_max, const std::function<bool()>& met_damage) {
    if (!counts_.has_work()) return named_.step(rows_, rows_max, met_damage);
    return counts_.step(*this, rows_max, met_damage);
  }
  Bytes encode_counts() const { return counts_.encode(); }
  Status restore_counts(BytesView bytes);

  // -- digests over live rows, kept with every change
  Digest digest() const;
  Digest leaf(uint32_t leaf) const;
  // Whether they are those of all replicas with the same clock: no clear, exchange or repair is under way.
  bool comparable() const { return sweeps_.empty() && !pull_ && !any_ahead() && !steps_; }
  // Compares them with the rows that are there, the next so many in a step, or fewer with so many bytes;
  // after the last row it begins again. A row that is gone without a trace would count as removed.
  struct Checked {
    std::vector<uint32_t> differing;  // leaves: rows are missing there, or older than what was written
    size_t rows = 0;
    bool all = false;  // that was the last row
  };
  Checked check(size_t rows_max, size_t bytes_max);
  // A leaf's rows as they are stored, for a replica that misses some. Nothing: they have more bytes, or a key
  // is half merged.
  struct LeafRows {
    DotSet clock;
    bool whole = false;  // they are all that the clock and the leaf's digest speak of
    std::vector<std::pair<Bytes, Bytes>> rows;
  };
  std::optional<LeafRows> leaf_rows(uint32_t leaf, size_t bytes_max) const;
  // Takes what is missing here from another replica's rows of the leaf, if the digest says that they are
  // right. True: the leaf is as it was written. They may come from anybody.
  // `outvoted`: most replicas hold other rows under the same clock, so the leaf is wrong even if it matches
  // its digest. The other replica's rows replace it, provided that they are whole and the clocks are equal.
  bool mend(uint32_t leaf, const DotSet& clock, bool whole,
            const std::vector<std::pair<BytesView, BytesView>>& rows, bool outvoted = false);
  // Whether another replica's rows hold a value that this replica may have lost. `clock` is the other one's.
  bool may_lack(const DotSet& clock, const std::vector<std::pair<BytesView, BytesView>>& rows) const;
  // Computes the leaf's digest again from its rows. Requires: no replica has rows that this one may lack.
  void recount(uint32_t leaf);

  // -- complete exchange, sender's side: while a scan runs, rows keep what the clock from before it does not
  // cover. Scans may overlap; each is named by its number.
  struct Scan {
    uint64_t number = 0;
    DotSet clock;  // as it was before the scan began
  };
  // By a difference it says nothing of the leaves that are equal, and little of what its receiver has seen.
  Scan begin_scan(const Difference& difference = {});
  // The sums that another replica compares its leaves with; empty: nothing can be said now.
  LeafSums sums() const;
  // The leaves that are the same here, to the last baseline, as where these sums are from.
  Leaves equal_leaves(const LeafSums& sums) const;
  // The next units behind `cursor` (empty = from the start), about `bytes_max` of them, encoded for
  // receive(). A range that is empty on the sender's side is spoken for too. A last chunk has an empty
  // `next`. What was scanned is checked as check() does.
  struct Chunk {
    Bytes units;
    Bytes next;
    std::vector<uint32_t> differing = {};
  };
  Chunk scan(uint64_t number, BytesView cursor, size_t bytes_max);
  void end_scan(uint64_t number);

  // -- receiver's side. One exchange at a time; begin_pull abandons an earlier one. The sender's clock counts
  // for a range once the range has arrived, and is joined at the end.
  void begin_pull(const DotSet& sender_clock, const Difference& difference = {});
  // After restore(), which does not know by which difference the exchange goes that was running.
  void go_on_by(const Difference& difference);
  // Merges one chunk in order. Errc::corrupt changes nothing. True: that was the last one and the clock has
  // been joined.
  Result<bool> receive(BytesView cursor, const Chunk& chunk);
  void abandon_pull();
  bool pulling() const;
  // What receive() expects next.
  BytesView pull_cursor() const;
  // Partial repair: the units of one chunk without their sender's clock.
  Status repair(BytesView units);

 private:
  friend class Draft;  // copies what this knows of one key
  friend class ItemCounts;
  friend class KeySnapshot;
  friend class KeyRows;  // these two are how data types read a replica
  friend class KeyState;

  struct At;  // a key, placed
  class AnyTime;
  class Removal;
  struct Remembered;  // what a plain operation needs to know of a key
  struct Pull {
    DotSet clock;  // the sender's, from before its scan
    Bytes cursor;  // what has arrived: every position up to here
    Difference difference = {};
  };

  static std::optional<Pull> read_pull(Reader& reader);
  Sweeps read_sweeps(Reader& reader) const;
  struct Time {
    uint64_t now_ms = 0, passed = 0;
    Bytes prefix;  // of the key that was looked at last; empty: none, or its string row has changed
    Lifetimes of_key;
  };

  At locate(KeyView key) const;
  Row stored(BytesView prefix, const RowName& name) const;
  void walk_waiting(const Bytes& begin, const Bytes& end, const Rows::Visitor& visit) const;

  // -- deadlines (replica_expiry.cc and replica_removal.cc)
  void enter_key(BytesView prefix, const Row& string) const;
  Lifetimes& lifetimes(BytesView prefix) const;
  bool strip(BytesView prefix, const RowName& name, Row& row) const;
  bool is_awaited(const Row& string, const Dot& named) const;
  void keep_timers(const Row& string, const std::vector<Dot>& replaced, bool ends, Delta& delta) const;
  static void leave_expired_item(const KeyState& key, Part& part);
  TimerScope scope_of_timer(const KeyState& key, const std::vector<const Timer*>& replaced,
                            const Actor& own) const;
  bool keeps_expired() const;
  void renew(const KeyState& key, const Row& string, bool begins, Delta& delta) const;
  void continue_total(const KeyState& key, RowName name, Delta& delta) const;
  size_t record_expiry(const RowName& name, const Row& stored, const Live& l, Delta& delta) const;
  void remove_expired_with(const KeyState& key, Delta& delta) const;

  // -- the anchors of timers (replica_anchors.cc)
  bool holds_anchor(BytesView prefix, const TimerScope& scope) const;
  static void choose_anchor(const KeyState& key, const Actor& own, TimerScope& scope);
  bool may_have_dependents(const KeyState& key, const Timer& timer, const Delta& delta) const;
  void keep_anchors(const KeyState& key, const Row& string, Delta& delta) const;
  void note_deadline(const At& at, const HeldRow& held);

  // -- merging (replica_merge.cc)
  using Test = std::function<bool(const Dot&)>;
  static void merge_timers(HeldRow& held, const Part& part, const Test& has_seen, const Test& is_gone);
  const DotSet& retained() const;
  bool has_arrived(const At& at, const RowName& name) const;
  HeldRow hold(const At& at, const RowName& name) const;
  std::vector<HeldRow> hold_rows(const At& at, const std::vector<Part>& parts,
                                 const std::vector<DotSet>& contexts, const std::vector<DotSet>& rests,
                                 bool whole);
  enum class ItemsHeld : uint8_t { all, live, none };
  ItemsHeld walk_to_clear(const At& at, std::vector<HeldRow>& out);
  void merge(const At& at, HeldRow& held, const Part& part, const std::vector<DotSet>& contexts,
             const std::vector<DotSet>& rests, const DotSet* excluded) const;
  void merge_key(KeyView key, const std::vector<DotSet>& contexts, const std::vector<Part>& parts,
                 const DotSet* joins);
  void store(const At& at, HeldRow& held);
  void account(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
               const std::optional<Digest>& after);
  void note_item(BytesView prefix, const RowName& name, bool was_stored, const Row& row);
  void apply_fold(const Delta& delta);
  void settle(const DotSet& covered);
  void strip_rows(const std::vector<Bytes>& row_keys);

  // -- rows and digests (replica_leaves.cc)
  void tell_checks(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
                   const std::optional<Digest>& after);
  Bytes leaf_end(uint32_t leaf) const;
  void derive_again(uint32_t leaf);
  void walk_leaf(uint32_t leaf, const std::function<bool(BytesView, BytesView)>& visit) const;

  // -- clears in steps (replica_sweep.cc)
  const Sweep* sweep_of(BytesView prefix) const;
  bool strip_cleared(BytesView prefix, const RowName& name, Row& row) const;
  bool any_ahead() const;
  void note_ahead(uint32_t leaf, const std::vector<Part>& parts);
  void begin_sweep(const At& at, const Part& header, const std::vector<DotSet>& contexts, bool whole);
  void note_live(const At& at, const RowName& name);
  void forget_live(Sweep& sweep);

  // -- exchanges (replica_exchange.cc)
  LeafCheck& check_of(uint64_t scan, BytesView cursor);
  std::vector<Bytes> own_rows(BytesView cursor, BytesView next);
  Status check_units(const Units& units, BytesView cursor, BytesView next) const;
  void merge_range(Units&& units, const std::vector<Bytes>& own);

  // -- exchanges by difference (replica_difference.cc)
  struct Span {  // of row keys, in leaves that an exchange speaks of
    uint32_t first = 0, end = 0;
    Bytes from, to;
  };
  std::vector<Span> spoken_of(BytesView from, BytesView to, const Leaves& equal) const;
  void account_idle(uint32_t leaf, BytesView row_key, uint64_t before, uint64_t after);
  void count_idle(uint32_t leaf);
  uint64_t sum_of(uint32_t leaf) const;
  Leaves unsettled_leaves() const;
  void drop_late(BytesView cursor, BytesView next);
  void drop_late(uint32_t leaf, const DotSet& late);

  const PartitionId partition_;
  const Placement placement_;
  Rows& rows_;

  DotSet clock_;
  std::vector<Digest> leaves_;
  Digest root_;
  // Sums over baselines that bear on no total: digests leave them out. If they are not known, check() counts
  // them, and they speak of the rows that it has seen.
  LeafSums idle_;
  bool idle_known_ = true;
  WaitingRows waiting_;
  std::vector<NodeNumber> retired_;  // sorted
  DotSet stable_floors_;

  const size_t cleared_at_once_max_;
  Sweeps sweeps_;
  size_t live_names_ = 0;       // in all of them
  DotSet ahead_;                // dots that exchanges and repairs brought ahead of the clock
  bool ahead_unknown_ = false;  // the state that was restored does not say
  Leaves ahead_leaves_;         // where they are

  std::unique_ptr<Remembered> remembered_;  // until anything changes
  bool dated_ = false;
  std::function<bool()> keeps_expired_;  // empty: always
  mutable Time time_;
  mutable ItemCounts counts_;
  NamedItems named_;
  mutable SortIndexes sort_indexes_;

  struct Steps {
    Delta delta;  // Its parts are those of the latest step.
    EncodedItems rest;
  };
  std::unique_ptr<Steps> steps_;
  bool in_step_ = false;

  struct Scanned {
    DotSet clock;  // from before
    Difference difference;
    LeafCheck check, before;  // as it is, and as it was before the chunk that was read last
  };
  uint64_t last_scan_ = 0;
  std::map<uint64_t, Scanned> scans_;  // the clock of the oldest is part of all others
  LeafCheck check_;
  std::optional<Pull> pull_;
};

}  // namespace atolldb::crdt
