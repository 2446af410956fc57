#pragma once
// What the files of Replica share and nobody else includes.

#include "crdt/replica/replica.h"

namespace atolldb::crdt {

struct Replica::At {
  KeyView key;
  Bytes prefix;
  uint32_t leaf = 0;
};

struct Replica::Held {
  RowName name;
  Bytes row_key;
  Row row;
  bool present = false;          // in the store
  bool changed = false;          // live dots or baseline
  std::optional<Digest> digest;  // as stored
  DotSet context_before;
  uint64_t first_deadline = kNever;  // as stored
  uint64_t old_baselines = 0;        // as stored
  bool expired = false;              // of a view: a value of it is left out
  bool left_timers = false;          // what they are about is gone, or under way
};

// What a read shows of siblings and totals, those of a string or of a field's row.
struct Register {
  const Live* winner = nullptr;      // the sibling with the highest (HLC, dot)
  std::optional<int64_t> number{0};  // the winner's, 0 without a winner; nothing: it is no number
  Int128 sum = 0;                    // of the adds that count
  uint32_t siblings = 0, totals = 0;

  bool empty() const { return siblings == 0 && totals == 0; }
  // Else the winner alone is shown: there are no adds, or they are behind a winner that is no number.
  bool is_sum() const { return totals > 0 && number.has_value(); }
  bool shows(const Live& l) const { return l.is_total() ? number.has_value() : &l == winner; }
  uint32_t hidden() const;      // siblings and totals behind what is shown
  Result<Bytes> value() const;  // Errc::overflow. Requires: not empty
  void count(const Live& l, const std::optional<Baseline>& baseline);
};
Register register_of(const Row& field);

// The header, string and total rows, and whether there are elements or fields.
struct Replica::View {
  Held header;
  Held string;
  std::vector<Held> totals;
  bool item_rows = false;  // elements or fields, with or without a live dot
  bool elements = false;   // with one
  bool fields = false;     // with one; not looked for where there are elements
  bool altered = false;    // the rows are not as they are stored: it has timers, or something has expired
  bool expired = false;    // a sibling or total has

  bool has_string() const;
  Register string_register() const;
  // The dot by which conflicts and the journal know a sibling or total of the string, and its record there.
  Dot loser(const Live& l) const;
  JournalRecord record(const Live& l) const;
  Type type() const;  // that a plain read shows: the first of string, set, map that is there
};

// What a mutator read of a key, for the merge of what it found.
struct Replica::Remembered {
  Bytes prefix;
  std::vector<Held> rows;  // header, string and totals that are there, in order
  bool item_rows = false;
};

// While there is one, nothing has expired.
class Replica::AnyTime {
 public:
  explicit AnyTime(const Replica& replica) : time_(replica.time_), now_ms_(time_.now_ms) { set(0); }
  ~AnyTime() { set(now_ms_); }
  AnyTime(const AnyTime&) = delete;
  AnyTime& operator=(const AnyTime&) = delete;

 private:
  void set(uint64_t now_ms) {
    time_.now_ms = now_ms;
    time_.prefix.clear();
  }
  Time& time_;
  const uint64_t now_ms_;
};

// The hash in a row key, a key's prefix or another place. A peer may name any place.
uint64_t hash_in(BytesView place);

// The part of a leaf's sum that is due to a row with such baselines, which bear on no total. `which`: see
// old_baselines().
uint64_t idle_sum(BytesView row_key, uint64_t which);

// Redis' notion of an integer: canonical decimal, 64 bits.
std::optional<int64_t> parse_integer(BytesView text);
std::string to_decimal(Int128 value);
bool fits_64_bits(Int128 value);

// Where the rows of a collection end.
Bytes item_end(BytesView prefix, RowTag tag);

// Decodes a row that the store handed out; its checksum has been checked, so that it must be readable.
Row decode_stored(const RowName& name, BytesView bytes);

Error overflow();
Error no_number();
Status check_value(BytesView value);
// `what` begins the message: "an element".
Status check_items(const char* what, const std::vector<BytesView>& items);
Live sibling(const Dot& dot, Hlc hlc, BytesView value);
// A sibling's or total's; `field` where it is a map's.
JournalRecord record_of(const Live& l, const std::optional<Bytes>& field);
// The dot by which conflicts and the journal know a sibling or total. `totals` has the totals beside it.
Dot loser_among(const std::vector<Live>& totals, const Live& l);
// The record of `l`, which is one of the field's live dots `live`.
JournalRecord field_record(const Live& l, const std::vector<Live>& live, const Bytes& field);
// The values of a string or a field, the shown one first, and the context that names all of them.
void add_siblings(std::vector<Live>&& live, Replica::Siblings& out);
// Returns the part of a total that a client's context has seen, if it has seen any.
std::optional<Baseline> named_baseline(const Live& total, const NamedContext& named);
bool is_named(const Live& live, const NamedContext& named);
// Keeps the values that a set with context has not been shown. Requires: the part has the new value and no
// other.
// Errc::too_large.
Status leave_standing(const std::vector<Live>& held, const NamedContext& named, Part& part);
void journal_hidden(const Row& field, const Dot& dot, std::vector<Part>& parts);
JournalRecord element_record(const Live& l, BytesView element);
Part journal_part(const Dot& dot, const JournalRecord& record);
// Whether it is no record, but says how much of a total has been brought back (replica_restore.cc).
bool is_mark(const JournalRecord& record);
// Whether it is no record of a loss, because its increments were superseded and never counted. `row` holds
// it.
bool never_counted(const JournalRecord& record, const std::vector<Live>& row);
void sort_parts(std::vector<Part>& parts);

constexpr bool is_other(Type shown, Type wanted) { return shown != Type::none && shown != wanted; }

Error wrong_type();
Status check_key(KeyView key);

// What an add to this total left counts: total less the baseline, unless that observed an earlier total.
Int128 counting(const Live& total, const std::optional<Baseline>& baseline);

}  // namespace atolldb::crdt
