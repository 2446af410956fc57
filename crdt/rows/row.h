#pragma once
// One row: the live dots that it holds with what they say, the baseline of a total, and the part of contexts
// that its replica's clock does not cover yet (DottedDB's fill and strip). A delta's parts and an exchange's
// units are made of the same pieces.
//
// Every data type builds its rows from these pieces, and encodes those that it uses (row_type.h).

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/int128.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/encoding/digest.h"
#include "crdt/rows/key_fences.h"
#include "crdt/rows/row_key.h"

namespace atolldb::crdt {

class Reader;
class Writer;

// A key keeps the first life that has expired, and at least so many lives altogether, until it is certain
// that no region has extended their TTL.
inline constexpr size_t kExpiredLivesKept = 8;

// The state of a total when an earlier life of its key expired, as far as the total's actor knew.
struct EarlierSum {
  uint64_t counter = 0;
  Int128 sum = 0;
  uint64_t until_ms = 0;
  bool by_field_ttl = false;  // The TTL of the field has ended the sum, and not that of the key.
  friend bool operator==(const EarlierSum&, const EarlierSum&) = default;
};

// A score of ZADD GT or LT is a bound for concurrent scores. On disk and on the wire: never renumber.
enum class ScoreBound : uint8_t { none = 0, at_least = 1, at_most = 2 };

// Says what the value of a string's sibling holds.
enum class ValueForm : uint8_t {
  whole,
  head,      // The value names the rows that hold the bytes (extent_ids.h).
  expanded,  // A read has replaced a head's value by these bytes. This form is never stored.
};

// An earlier write on which a sibling builds.
struct BasisWrite {
  Dot dot;
  // If the write is an increment of a score, this is its total's sum at that point. If the write has created
  // a string or field without giving or clearing a TTL, this is the time of the write.
  Int128 sum = 0;
  friend bool operator==(const BasisWrite&, const BasisWrite&) = default;
};

// One live dot and what it says. Of an element and a journal record that is the row's subject alone.
struct Live {
  Dot dot;
  bool standing = false;  // only in a delta's part: the dot is left standing, and its value is not repeated
  // True if an EXPIRE or PERSIST in a string sibling's own update gave it `until_ms`. That expiry time
  // counts as a timer that names the sibling, until a later timer names it.
  bool timed = false;
  // True for an expired member or sibling that a write has replaced, and that stays only as a timer's anchor.
  // No timer extends it. A delta carries such a value under the value's own dot.
  // On a field timer, the flag means that the timer is closed (see TimerScope). On a head, it marks a stub
  // (extent_ids.h).
  bool superseded = false;
  ScoreBound bound = ScoreBound::none;
  // A field stores each HEXPIRE or HPERSIST like a sibling, which no reader sees (field_ttls.h).
  bool is_field_timer = false;
  ValueForm form = ValueForm::whole;
  // The value is a copy of a counter's sum, or a copied number in a field or score, which may be such a sum.
  // An equal concurrent copy may stand for other increments.
  bool is_copied_sum = false;
  Hlc hlc;                     // of a sibling
  Bytes value;                 // of a sibling
  uint64_t started = 0;        // of a total: the counter it started at
  Int128 sum = 0;              // of a total: of the adds started .. dot.counter
  uint64_t until_ms = kNever;  // the deadline that it was written under
  // The time of the write, if the writer had found expired values or timers in the key; otherwise 0. Timers
  // that end by this time do not apply to the value.
  uint64_t renewed_ms = 0;
  std::vector<EarlierSum> earlier = {};  // of a total that continues expired totals; the oldest comes first
  uint64_t field_until_ms = kNever;  // the expiry time of its field, whereas `until_ms` is that of its key
  // This time is 0 before format 12, and on most values (rules 10 and 11 of tests/model/EXPIRY.md).
  // - A sibling has kept the TTL of the values that it replaced, and that TTL has been in force since then.
  // - A field's total was written after the field timers that had passed by then.
  // - A field timer was written then, and also ends concurrent increments that have no TTL.
  // - A journal record was written then, because an EXPIRE had removed its value.
  uint64_t since_ms = 0;
  // This list is empty before format 15, in a cluster of one region, and on most values.
  // - A score already includes each listed total up to the listed increment (rule 54 of replication.md).
  // - A string or field without a TTL lists its *root*, the write since which it has had no TTL. One with a
  //   TTL lists the roots that have got this TTL (rule 12 of tests/model/EXPIRY.md).
  std::vector<BasisWrite> basis = {};
  bool builds_on(const Dot& write) const { return std::ranges::count(basis, write, &BasisWrite::dot) > 0; }
  bool shares_root_with(const Live& other) const {
    return std::ranges::any_of(basis, [&](const BasisWrite& root) { return other.builds_on(root.dot); });
  }
  // Whether a string or field goes back to such a creation, and that creation lies before the expiry time.
  bool was_created_before(uint64_t end_ms) const {
    return !basis.empty() && basis.front().sum > 0 && basis.front().sum < end_ms;
  }
  bool is_head() const { return form == ValueForm::head; }
  bool is_total() const { return started > 0; }
  bool is_closed_timer() const { return is_field_timer && superseded; }
  bool keeps_ttl() const { return since_ms != 0 && !is_total() && !is_field_timer && !superseded; }
  // Whether a delta's part adds the value, as opposed to keeping an older one.
  bool is_added() const { return !standing && !superseded; }
  // Whether a merge prefers this state of a value to the state `held`.
  bool overrides(const Live& held) const {
    return superseded && dot == held.dot && !held.is_total() &&
           (!held.superseded || until_ms < held.until_ms);
  }
  friend bool operator==(const Live&, const Live&) = default;
};

// Says which totals and items a timer reaches (rule 1 of tests/model/EXPIRY.md).
struct TimerScope {
  DotSet seen = {};  // covers the totals or items that the timer's writer had
  // The anchor is one of those values. While the anchor exists, no concurrent update has deleted the key.
  RowName anchor_row = {};
  Dot anchor = {};      // counter 0: there is no anchor
  bool renews = false;  // true if the timer belongs to a life that began after the key had expired
  // If this is set, every concurrent delete leaves a mark, and the timer needs its anchor only beside such a
  // mark.
  bool trusts_marks = false;
  // A closed timer has outlived a delete or overwrite, and reaches only the values that it has seen (rule
  // 14). It has no anchor. A delta carries it under the timer's own dot, and merges prefer the closed state.
  bool is_closed = false;
  friend bool operator==(const TimerScope&, const TimerScope&) = default;
};

// The deadline that an EXPIRE or PERSIST gave a key (rule 15 of docs/internals/data-model.md). The string row
// stores it under its own dot, and merges it by the rules for live values.
struct Timer {
  Dot dot;
  Hlc since;                             // the key has lived on from here
  uint64_t until_ms = kNever;            // PERSIST: never
  bool of_items = false;                 // about a set or map, not a string or counter
  std::vector<Dot> names;                // the siblings that it is about; a counter, set or map has none
  std::optional<TimerScope> scope = {};  // Timers from before format 8 have none, and reach every value.
  bool is_closed() const { return scope && scope->is_closed; }
  friend bool operator==(const Timer&, const Timer&) = default;
};
const Timer* find(const std::vector<Timer>& timers, const Dot& dot);
// Requires: there is none with that dot.
void insert_sorted(std::vector<Timer>& timers, Timer timer);

// Before format 17, a delete that wins leaves a fence in the string row (fences.h). The fence
// has the dot of its update, which a sibling or timer of the same transaction may share.
struct Fence {
  Dot dot;
  uint32_t at_s = 0;  // The time of the delete only orders the removal of fences. It is never 0.
  DotSet followers;   // the siblings of this row or part whose writers had the fence
  friend bool operator==(const Fence&, const Fence&) = default;
};

// What deletes and overwrites had observed of a total: its adds up to `counter`, with their sum.
//
// A *folded* baseline makes a total stand for the totals of its node's earlier starts, too
// (crdt/types/registers/folded_totals.h). It has the total's last counter, but does not void the total.
struct Baseline {
  uint64_t counter = 0;
  Int128 sum = 0;
  Dot since = {};  // of a folded baseline: the first increment that the total stands for
  // The counters of removed increments that still serve as anchors (TimerScope), in ascending order.
  std::vector<uint64_t> anchors = {};
  // A delete mark (expiry_anchors.cc) is stored as the baseline of an actor that does not exist.
  bool is_delete_mark() const { return counter == kDotCounterMax; }
  bool is_folded() const { return since.counter != 0; }
  bool voids(const Dot& total) const {
    return total.counter < counter || (total.counter == counter && !is_folded());
  }
  friend bool operator==(const Baseline&, const Baseline&) = default;
};

// Baselines join by the larger observed counter. A delete wins over a folded baseline. An anchor stays only
// if each baseline that removes its increment keeps it.
std::optional<Baseline> later(const std::optional<Baseline>& a, const std::optional<Baseline>& b);

// An item's row may hold the totals of all actors, and their baselines; sorted by actor.
struct ActorBaseline {
  Actor actor;
  Baseline baseline;
  friend bool operator==(const ActorBaseline&, const ActorBaseline&) = default;
};
using Baselines = std::vector<ActorBaseline>;
std::optional<Baseline> baseline_of(const Baselines& baselines, const Actor& actor);
// Actor by actor. True: something changed.
bool join_baseline(Baselines& into, const Actor& actor, const Baseline& baseline);
bool join_baselines(Baselines& into, const Baselines& from);

struct Row;
// Names the row's baselines that bear on no total; 0: there are none. Others have another number. The fences
// of a key count as such baselines, because they also wait for a horizon.
uint64_t old_baselines(const Row& row);
void drop_old_baselines(Row& row);

// A value that was overwritten unseen, as its journal row's subject holds it.
struct JournalRecord {
  RowTag row{};   // the tag of the row that held the value, whose RowType encodes the record
  RowTag type{};  // the same, unless such rows hold several kinds of values
  Dot loser;
  Hlc hlc;                     // of a string
  Bytes value;                 // of a string or an element
  uint64_t started = 0;        // of a total
  Int128 sum = 0;              // of a total
  std::optional<Bytes> field;  // the name of the item that held the value, if items have values
  uint64_t until_ms = kNever;  // the deadline of the value, kept beside the record and not in it
  friend bool operator==(const JournalRecord&, const JournalRecord&) = default;
};
Bytes encode(const JournalRecord& record);
Result<JournalRecord> decode_journal_record(BytesView bytes);
RowName name_of(const JournalRecord& record);

struct Row {
  std::vector<Live> live;  // sorted by dot
  Bytes subject;           // the name of an item, or an encoded journal record; empty where no dot is live
  std::optional<Baseline> baseline;  // of a row of a total
  Baselines baselines;               // of an item
  DotSet context;  // dots that are void in this row and that the replica's clock does not cover yet
  std::vector<Timer> timers;       // of a string row; sorted by dot
  std::vector<Fence> fences = {};  // of a string row; sorted by dot
  std::vector<Live> hidden = {};   // the siblings that a fence hides; sorted by dot
  KeyFences key_fences = {};       // of the fence row, which holds no fence of a range

  bool empty() const {
    return live.empty() && !baseline && baselines.empty() && context.empty() && timers.empty() &&
           fences.empty() && key_fences.empty();
  }
  // Returns the earliest expiry time that the row has from its key, or kNever.
  uint64_t first_deadline() const;
  const Live* find(const Dot& dot) const;
  // Returns the baseline of the actor's total, in a row of either kind.
  std::optional<Baseline> baseline_of(const Actor& actor) const {
    return baseline ? baseline : crdt::baseline_of(baselines, actor);
  }
  friend bool operator==(const Row&, const Row&) = default;
};

const Live* find(const std::vector<Live>& live, const Dot& dot);
// A field's sibling and total may have the same dot (draft.h). Finds the one that is of the kind of `like`.
const Live* find_like(const std::vector<Live>& live, const Live& like);
// Keeps `live` sorted by dot, a sibling before a total. Requires: find_like() finds nothing.
void insert_sorted(std::vector<Live>& live, Live item);

// Where an encoded row's parts begin: live dots, baselines, context. Digests cover what lies before the
// context, or before the baselines.
struct RowLayout {
  size_t live = 0, baseline = 0, context = 0;
};

// Canonical, versioned MessagePack (docs/internals/formats/row.md). decode validates the row against its
// name. Errc::version, Errc::corrupt.
Bytes encode(const Row& row, const RowName& name, RowLayout* layout = nullptr);
Result<Row> decode_row(const RowName& name, BytesView bytes);
// Decodes a row that the store has handed out. Its checksum has been checked, so it must be readable.
Row decode_stored(const RowName& name, BytesView bytes);

// Whether an encoded row has a deadline or timer, without decoding it. Requires: `bytes` is a row.
constexpr bool is_dated(BytesView bytes) { return bytes[1] != 1; }

// Whether an encoded row has a live dot, without decoding it. Requires: `bytes` is a row.
bool holds_live(BytesView bytes);

// The latest deadline of its values (kNever: one has none). 0: the row must be decoded to tell. Requires:
// `bytes` is a row with a deadline or timer.
uint64_t latest_deadline(BytesView bytes);

// What digests cover of an encoded row: its live dots, without context, and without a baseline that bears on
// no live total (rule 12). Nothing: neither a live dot nor a timer. Requires: `bytes` is a row of that name.
std::optional<RowDigest> digest_of_row(BytesView row_key, RowTag tag, BytesView bytes);
// The same for who has just encoded it.
std::optional<RowDigest> digest_of_row(BytesView row_key, RowTag tag, BytesView bytes, const RowLayout& at);

}  // namespace atolldb::crdt
