#pragma once
// A register is a multi-value register and a counter in one. It has sibling values, and for each actor a
// running *total* of increments with a *baseline*, the part that was deleted. The siblings follow dvvset
// (Gonçalves and Almeida). The totals follow the PN-counter, with resets that remove what they have observed.
//
// Data types are built from registers. A key's string and counter together are one register, which spans
// several rows. Each field of a map is a register in one row.
//
// Integer totals are added to the winning sibling only if it is an integer. Once any total is decimal
// (crdt/rows/totals.h), all totals are added, exactly, to a winner that is any decimal number.
// The increments that a winning score already includes (Live::basis) are left out.

#include <optional>
#include <string>
#include <vector>

#include "crdt/replica/data_type.h"
#include "crdt/rows/totals.h"

namespace atolldb::crdt {

// A register as a read sees it. The struct points into the rows that it was made from.
struct Register {
  const Live* winner = nullptr;       // the sibling with the highest (HLC, dot), unless bounds apply
  std::optional<int64_t> number{0};   // the winner's integer; 0 without a winner; nothing if it is no integer
  Int128 sum = 0;                     // the sum of the integer totals, minus their baselines
  std::optional<Decimal> decimals;    // the same sum for the decimal totals, if there are any
  uint32_t siblings = 0, totals = 0;  // Bounds that the winner meets do not count as siblings.
  std::vector<Dot> unmet;             // the scores of ZADD LT that lie below the winner

  bool empty() const { return siblings == 0 && totals == 0; }
  // If false, a read returns only the winner, because there are no increments or the winner is not a number.
  bool is_sum() const { return totals > 0 && takes_increments(); }
  bool takes_increments() const { return number.has_value() || (decimals && base().has_value()); }
  // Whether `l` is a score of ZADD GT or LT, and the winner is at least as high or low.
  bool meets(const Live& l) const;
  bool shows(const Live& l) const { return l.is_total() ? takes_increments() : &l == winner || meets(l); }
  // Returns the number of siblings and totals that do not contribute to the value that a read returns.
  uint32_t hidden() const {
    return siblings - (winner == nullptr ? 0 : 1) + (takes_increments() ? 0 : totals);
  }
  // Returns the winner as a decimal number, 0 without a winner, or nothing if the winner is not a number.
  std::optional<Decimal> base() const;
  // added() returns the sum of all increments that were not deleted. exact_sum() adds base() to that sum.
  Decimal added() const { return Decimal(sum) + decimals.value_or(Decimal()); }
  Decimal exact_sum() const { return base().value_or(Decimal()) + added(); }
  // Returns the value that a read returns, or Errc::overflow. Requires: the register is not empty.
  Result<Bytes> value() const;
  void count(const Live& l, const std::optional<Baseline>& baseline);
};
// Returns the register that one row holds.
Register register_of(const Row& row);
// Returns the register that the key's string and counter form.
Register register_of(const KeyState& key);
// Returns the key's totals and their baselines in one row, as a field holds them.
Row totals_of(const KeyState& key);

// -- Numbers

// Accepts what Redis accepts as an integer: 64 bits in canonical decimal.
std::optional<int64_t> parse_integer(BytesView text);
std::string to_decimal(Int128 value);
// Formats a total's sum. A decimal sum always gets a point, so that readers can tell it from an integer sum.
std::string sum_text(Int128 sum);
constexpr bool fits_64_bits(Int128 value) { return value >= INT64_MIN && value <= INT64_MAX; }
Error overflow();

// -- Writing

// Returns Errc::too_large if the value exceeds kValueBytesMax.
Status check_value(BytesView value);
Live sibling(const Dot& dot, Hlc hlc, BytesView value);

// The amount of an increment. An integer increment requires a value that is an integer of 64 bits.
struct Amount {
  Amount(int64_t integer) : whole(integer) {}
  Amount(Decimal number) : decimal(std::move(number)) {}
  int64_t whole = 0;
  std::optional<Decimal> decimal;
};
struct Incremented {
  Live total;
  Bytes value;  // the register's value after the increment
};
// Returns an actor's total after the increment `dot`. `previous` is the actor's live total, or nullptr, in
// which case a new total starts (rule 5). Returns Errc::invalid if the register's value is not a number, and
// Errc::overflow if an integer exceeds 64 bits. A decimal total with too few digits gives Errc::too_large.
Result<Incremented> increment(const Register& shown, const Live* previous, const Dot& dot,
                              const Amount& amount, bool in_field);
// If a script or transaction has written both a value and a total, combines them into one, unless they
// `may_share` a dot. `values` and `totals` may be the same vector.
void fold_total(const DraftWrites& writes, std::vector<Live>& values, std::vector<Live>& totals,
                bool may_share);

// -- Reading all siblings, and writing with the context of such a read (rule 3)

struct Siblings {
  std::vector<Bytes> values;       // the values without increments; the winner comes first
  std::optional<Bytes> added;      // the sum of the undeleted increments, in decimal, if there are any
  std::vector<Type> hidden_types;  // the collections that the key's string or counter hides
  NamedContext context;            // identifies all these values and increments
};
// Sorts the winner first, and the other siblings by descending timestamp. Takes out the bounds that the
// winner meets, and returns their dots.
std::vector<Dot> order_siblings(Row& row);
// `live` are all live dots of the register, and `added` is Siblings::added.
Siblings siblings_of(std::vector<Live>&& live, std::optional<Bytes> added, Baselines baselines = {});
std::optional<Bytes> added_to(const Register& shown);
// Returns a baseline for the increments of `total` that a client's context has seen, if there are any.
std::optional<Baseline> named_baseline(const Live& total, const NamedContext& named);
// Whether the client's context names the sibling or total `l`, and asks for a journal record of it.
bool goes_to_journal(const Live& l, const NamedContext& named);
// Makes the part keep the siblings in `held` that the context does not name. Returns Errc::too_large if they
// are too many or too large. Requires: the part holds only the new value.
Status leave_standing(const std::vector<Live>& held, const NamedContext& named, Part& part);

// -- Inspecting

// Describes a total. A baseline that does not apply to it is omitted, because replicas may differ there.
RunningTotal inspected(const Live& total, const std::optional<Baseline>& baseline);
void sort_winner_first(std::vector<Sibling>& siblings);

}  // namespace atolldb::crdt
