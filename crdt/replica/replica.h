#pragma once
// One replica's data of one partition: a clock and the rows it speaks of. The data model of
// docs/internals/data-model.md (its executable form is tests/model/data_model.py, class Replica); every rule
// named there is kept here and nowhere else.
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
#include "crdt/replica/item_counts.h"
#include "crdt/rows/lifetimes.h"
#include "crdt/rows/rows.h"
#include "crdt/rows/sweeps.h"
#include "crdt/rows/waiting_rows.h"

namespace atolldb::crdt {

// In the order in which a plain read looks for them, where concurrent creation gave a key several.
enum class Type : uint8_t { none = 0, string = 1, set = 2, map = 3 };

// What a plain read shows.
struct Shown {
  Type type = Type::none;
  Bytes value;  // of a string; a sum is its decimal digits
  uint32_t hidden =
      0;  // siblings and values of other types behind what is shown; of a collection, types alone
  uint64_t until_ms = kNever;  // of a string
};

// All that one replica holds of a key: for `inspect` and the multi-value view.
struct Sibling {
  Dot dot;
  Hlc hlc;
  Bytes value;
  uint64_t until_ms = kNever;  // the deadline that it was written under
};
struct RunningTotal {
  Dot dot;               // of its last add
  uint64_t started = 0;  // the counter it started at
  std::string sum;       // decimal, up to 128 bits
  uint64_t baseline_counter = 0;
  std::string baseline;  // decimal; empty = none
};
struct InspectedField {
  Bytes name;
  std::vector<Sibling> siblings;  // winner first
  std::vector<RunningTotal> totals;
};
struct Overwritten : Sibling {
  std::optional<Bytes> field;  // of a map: which one held it
};
struct Inspection {
  Type type = Type::none;
  std::vector<Sibling> siblings;  // winner first
  std::vector<RunningTotal> totals;
  std::vector<std::pair<Bytes, std::vector<Dot>>> elements;  // at most `elements_max`
  uint64_t element_count = 0;
  std::vector<InspectedField> fields;  // at most `elements_max`
  uint64_t field_count = 0;
  std::vector<Overwritten> journal;              // values that were overwritten unseen
  std::vector<std::pair<Dot, uint64_t>> timers;  // what gives deadlines to the key, and which
  DotSet context;                                // kept contexts of the key's rows together
};

// What a mutator found. No delta: there is nothing to do (DEL of an absent key), and the answer is a read.
struct Mutation {
  std::optional<Delta> delta;
  int64_t count = 0;   // elements or fields added or removed, keys deleted
  Bytes value;         // of an add: the new sum in decimal
  bool found = false;  // where the update was asked for what was there: there was something
  std::vector<Bytes> values;
  // The deadline that the written value brings along. Nothing: it has none of its own.
  std::optional<uint64_t> until_ms;
};

struct Units;  // of an exchange's chunk, decoded

class Replica {
 public:
  // `rows` outlives the replica. A new replica is empty; restore() brings one back. A collection of more rows
  // than `cleared_at_once_max` is cleared in steps (sweep()).
  Replica(PartitionId partition, const Placement& placement, Rows& rows,
          size_t cleared_at_once_max = kClearedAtOnceMax);
  Replica(Replica&&) noexcept;
  ~Replica();

  PartitionId partition() const;
  const DotSet& clock() const;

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
  Result<Shown> read(KeyView key);  // Errc::overflow: the sum leaves 64 bits
  // Members in row order, at most `limit`, from `after` (a row id that an earlier call returned; empty = from
  // the start).
  struct Members {
    std::vector<Bytes> elements;
    Bytes next;  // empty: that was all
  };
  // Errc::wrong_type. No more than `limit`, nor once they have `bytes_max` together.
  Result<Members> members(KeyView key, BytesView after, size_t limit, size_t bytes_max = 8u << 20);
  Result<bool> contains(KeyView key, BytesView element);
  // Fields of a map with what a read of each shows, in row order; at most `limit`, and no more once their
  // names and values have `bytes_max` together. Errc::wrong_type; Errc::overflow: a field's sum leaves 64
  // bits.
  struct Fields {
    std::vector<std::pair<Bytes, Bytes>> fields;
    Bytes next;  // empty: that was all
  };
  Result<Fields> fields(KeyView key, BytesView after, size_t limit, size_t bytes_max);
  // Both take constant time, unless some items have expired (item_counts.h). Errc::wrong_type.
  Result<uint64_t> count_fields(KeyView key);
  Result<uint64_t> count_members(KeyView key);
  // Nothing: there is no such field.
  Result<std::optional<Bytes>> field(KeyView key, BytesView field);
  // The multi-value view of a string: every sibling, what was added on top, and the context that names them.
  struct Siblings {
    std::vector<Bytes> values;      // winner first, as they were set
    std::optional<Bytes> added;     // decimal: what counts of the adds; nothing: there are none
    bool set = false, map = false;  // values of other types that stand behind
    NamedContext context;
  };
  Result<Siblings> siblings(KeyView key);  // Errc::wrong_type
  Result<Siblings> siblings_of_field(KeyView key, BytesView field);
  Inspection inspect(KeyView key, size_t elements_max);

  // -- conflicts (conflict.h). They are named by their place: string_row() for all behind the value of the
  // key, a field's row, or journal_place().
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

  // -- writing: each returns the delta that the update is. `dot` is fresh, `hlc` its stamp. Sizes are checked
  // here (Errc::too_large), types as ATOLL's section 3 (Errc::wrong_type), numbers (Errc::invalid,
  // Errc::overflow).
  Result<Mutation> set(KeyView key, BytesView value, const Dot& dot, Hlc hlc);
  Result<Mutation> del(KeyView key, const Dot& dot, Hlc hlc);
  Result<Mutation> add(KeyView key, int64_t amount, const Dot& dot, Hlc hlc);
  Result<Mutation> sadd(KeyView key, const std::vector<BytesView>& elements, const Dot& dot, Hlc hlc);
  // The key is this set and nothing else, whatever it was: a clear and the adds in one update.
  Result<Mutation> sreplace(KeyView key, const std::vector<BytesView>& elements, const Dot& dot, Hlc hlc);
  Result<Mutation> srem(KeyView key, const std::vector<BytesView>& elements, const Dot& dot, Hlc hlc);
  // A set over the siblings that `named` lists (live dots; of a total its start and sum); the rest is left
  // standing.
  Result<Mutation> set_with_context(KeyView key, BytesView value, const NamedContext& named, const Dot& dot,
                                    Hlc hlc);

  // Fields of a map, each like a string: a later value for the same field in one call stands.
  using FieldValue = std::pair<BytesView, BytesView>;
  Result<Mutation> hset(KeyView key, const std::vector<FieldValue>& fields, const Dot& dot, Hlc hlc);
  // Over the values of the field that `named` lists.
  Result<Mutation> hset_with_context(KeyView key, const FieldValue& field, const NamedContext& named,
                                     const Dot& dot, Hlc hlc);
  Result<Mutation> hdel(KeyView key, const std::vector<BytesView>& fields, const Dot& dot, Hlc hlc);
  Result<Mutation> hadd(KeyView key, BytesView field, int64_t amount, const Dot& dot, Hlc hlc);

  // Every element of a set, or field of a map, that this replica holds, in one update.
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
  // Completes what another mutator has made of the key: what it writes has this deadline, or that of what is
  // there, and what has expired goes. `with_context`: a set over some siblings alone.
  void date(Delta& delta, std::optional<uint64_t> until_ms, bool with_context);
  struct Expired {
    std::optional<Delta> delta;  // that removes it; nothing: there is nothing to remove now
    uint64_t latest_ms = 0;      // of the deadlines that have passed
    uint64_t next_ms = kNever;   // when to look at the key again
  };
  Expired remove_expired(KeyView key, const Dot& dot);

  // Takes the baselines that bear on no total from a row, if they are still those that Rows was told of.
  // Requires: nobody can need them any more (rule 13).
  void drop_baselines(BytesView row_key, uint64_t which);

  // -- merging
  // False: every dot of it was known and nothing changed. The caller has checked ready().
  bool apply(const Delta& delta);
  // -- a SET over a key that is one plain string, or nothing: the same as set() and apply(), and quicker

  struct PlainPlace {
    KeyPlace key;
    Bytes prefix;                  // of the key's rows
    std::optional<Digest> before;  // of the row that is there; nothing: there is none
  };
  // Nothing: the key is something else, or this is no time for it.
  std::optional<PlainPlace> plain_place(KeyView key) const;
  // The row that is left, which the caller writes with the update.
  struct PlainRow {
    Bytes key, row;
  };
  // Makes the update, and merges it but for its row. Returns it encoded. Requires: nothing has changed since
  // plain_place().
  Bytes set_plain(PlainPlace&& at, KeyView key, BytesView value, const Dot& dot, Hlc hlc, DotForm form,
                  PlainRow& row);

  // The update of a plain SET, as another replica has made it. The views borrow from its bytes.
  struct PlainDelta {
    KeyView key;
    Dot dot;
    BytesView context, live;
  };
  static std::optional<PlainDelta> read_plain(BytesView delta);
  // Its place here, mostly without a look at the row. `before`: as the other replica has found it. Nothing:
  // that one had not seen exactly what this one has, and the delta is to be merged.
  std::optional<PlainPlace> plain_place(const PlainDelta& delta, const std::optional<Digest>& before) const;
  // Merges it but for its row. Requires: nothing has changed since plain_place().
  PlainRow enter_plain(PlainPlace&& at, BytesView live, const Dot& dot);

  // Rule 13: an add joins only behind the same actor's add before it.
  bool ready(const Delta& delta) const;

  // -- clears in steps: whether rows lie here that a clear has excluded already, and the next so many of
  // them. Nothing shows the difference, but digests: they still count such rows.
  bool sweeping() const;
  void sweep(size_t rows_max);

  // -- counts of large collections, which are made in the background and kept at checkpoints (item_counts.h)
  bool counting() const { return counts_.has_work(); }
  size_t count_on(size_t rows_max, const std::function<bool()>& met_damage) {
    return counts_.step(*this, rows_max, met_damage);
  }
  Bytes encode_counts() const { return counts_.encode(); }
  Status restore_counts(BytesView bytes) { return counts_.restore(*this, bytes); }

  // -- digests over live rows, kept with every change
  Digest digest() const;
  Digest leaf(uint32_t leaf) const;
  // Whether they are those of all replicas with the same clock: no clear, exchange or repair is under way.
  bool comparable() const { return sweeps_.empty() && !pull_ && !any_ahead(); }
  // Compares them with the rows that are there, the next so many in a step, or fewer with so many bytes;
  // after the last row it begins again. A row that is gone without a trace would count as removed.
  struct Checked {
    std::vector<uint32_t> differing;  // leaves: rows are missing there, or older than what was written
    size_t rows = 0;
    bool all = false;  // that was the last row
  };
  Checked check(size_t rows_max, size_t bytes_max);
  // A leaf's rows as they are stored, for a replica that misses some. Nothing: they have more bytes.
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

  struct At;    // a key, placed
  struct Held;  // a row, read to be changed
  struct View;
  class AnyTime;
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
  std::optional<Row> get(const Bytes& row_key, const RowName& name) const;
  static Held held_row(const RowKeyParts& parts, BytesView row_key, BytesView bytes, bool to_write);
  View view(const At& at, bool to_write) const;
  void remember(At&& at, View&& view);
  bool any_live(const At& at, RowTag tag) const;
  std::vector<Conflict> hidden_of_key(const At& at) const;
  Dot any_item(const At& at, RowTag tag) const;
  void tell_shown(const At& at, std::vector<Conflict>& lost) const;
  void walk_records(const At& at, const std::function<bool(JournalRecord&&, const Row&)>& visit) const;
  Part over_field(const RowName& name, const Row& row, const View& view) const;
  Part over_field_siblings(const RowName& name, const Row& row, const View& view) const;

  // -- mutators (replica_string.cc, replica_set.cc, replica_map.cc)
  DotSet uncovered(const DotSet& context, const std::vector<Live>& live) const;
  Part seen_part(const RowName& name, const Row& row, const DotSet& excluded) const;
  Delta begin_delta(const At& at, const Dot& dot) const;
  void clear_parts(const At& at, const View& view, const Dot& dot, Delta& delta) const;
  void walk_waiting(const Bytes& begin, const Bytes& end,
                    const std::function<bool(BytesView key, BytesView bytes)>& visit) const;
  Delta over_siblings(const At& at, const View& view, const Dot& dot, std::vector<Live> live) const;
  Delta over_string(const At& at, const View& view, const Dot& dot, std::vector<Live> live) const;
  Delta plain(const At& at, const View& view, const Dot& dot, std::vector<Live> live) const;

  // -- deadlines (replica_expiry.cc)
  Lifetimes& lifetimes(BytesView prefix) const;
  bool strip(BytesView prefix, const RowName& name, Row& row) const;
  void enter_time(const At& at, View& view) const;
  bool holds_items(BytesView prefix, RowTag tag) const;
  Row stored_string(const At& at) const;
  uint64_t deadline_shown(const At& at, const View& view) const;
  void leave_timers(const At& at, Part& string) const;
  void clear_expired(const At& at, const View& view, Delta& delta) const;
  void leave_timers_of_rest(const At& at, const View& view, Delta& delta) const;
  void keep_timers(const Row& string, const std::vector<Dot>& replaced, bool ends, Delta& delta) const;
  void remove_rows(const At& at, RowTag tag, size_t rows_max, Expired& out, Delta& delta) const;
  void remove_items(const At& at, const View& view, size_t rows_max, Expired& out, Delta& delta) const;
  void note_deadline(const At& at, const Held& held);

  // -- conflicts that are put right (replica_restore.cc)
  void forget(const At& at, const std::vector<RowName>& records, Delta& delta) const;
  std::vector<Part> unseen(const At& at, const Conflict& conflict, const Dot& shown, const Dot& dot) const;
  Result<Mutation> write_back_value(KeyView key, const Conflict& conflict, const Dot& shown, const Dot& dot,
                                    Hlc hlc);
  Result<Mutation> write_back_sum(KeyView key, const Conflict& lost, const Dot& dot, Hlc hlc);
  Result<Mutation> uncover_sum(KeyView key, const Conflict& conflict, const Dot& shown, const Dot& dot);
  Result<Mutation> uncover(KeyView key, const Conflict& conflict, const Dot& shown, const Dot& dot);

  // -- merging (replica_merge.cc)
  using Test = std::function<bool(const Dot&)>;
  static void merge_timers(Held& held, const Part& part, const Test& has_seen, const Test& is_gone);
  const DotSet& retained() const;
  bool has_arrived(const At& at, const RowName& name) const;
  Held hold(const At& at, const RowName& name) const;
  std::vector<Held> hold_rows(const At& at, const std::vector<Part>& parts,
                              const std::vector<DotSet>& contexts, const std::vector<DotSet>& rests,
                              bool whole);
  enum class ItemsHeld : uint8_t { all, live, none };
  ItemsHeld walk_to_clear(const At& at, std::vector<Held>& out);
  void merge(const At& at, Held& held, const Part& part, const std::vector<DotSet>& contexts,
             const std::vector<DotSet>& rests, const DotSet* excluded) const;
  void merge_key(KeyView key, const std::vector<DotSet>& contexts, const std::vector<Part>& parts,
                 const DotSet* joins);
  uint64_t count_live(BytesView prefix, RowTag tag) const;
  void store(const At& at, Held& held);
  void account(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
               const std::optional<Digest>& after);
  void note_item(BytesView prefix, const RowName& name, bool was_stored, const Row& row);
  void settle(const DotSet& covered);

  // -- plain strings (replica_plain.cc)
  bool is_plain_time() const;
  bool is_clock(BytesView encoded) const;

  // -- rows and digests (replica_leaves.cc)
  void tell_checks(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
                   const std::optional<Digest>& after);
  void walk_leaf(uint32_t leaf, const std::function<bool(BytesView, BytesView)>& visit) const;

  // -- clears in steps (replica_sweep.cc)
  const Sweep* sweep_of(BytesView prefix) const;
  bool strip_cleared(BytesView prefix, const RowName& name, Row& row) const;
  void walk_items(BytesView prefix, RowTag tag, BytesView from,
                  const std::function<bool(BytesView key, BytesView bytes)>& visit) const;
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

  const size_t cleared_at_once_max_;
  Sweeps sweeps_;
  size_t live_names_ = 0;       // in all of them
  DotSet ahead_;                // dots that exchanges and repairs brought ahead of the clock
  bool ahead_unknown_ = false;  // the state that was restored does not say
  Leaves ahead_leaves_;         // where they are

  std::unique_ptr<Remembered> remembered_;  // until anything changes
  bool dated_ = false;
  mutable Time time_;
  mutable ItemCounts counts_;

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
