#pragma once
// A register is a multi-value register and a counter in one: sibling values, and for each actor a running
// total of increments with its baseline. The siblings follow dvvset (Gonçalves and Almeida). The totals
// follow the PN-counter, with resets that name what they have seen.
//
// It is a building block of data types. A key's string and counter together are one register, which spans
// several rows. Each field of a map is a register in one row.
//
// Totals of integers count on top of an integer. As soon as one total is decimal (crdt/rows/totals.h), all
// totals count on top of any decimal number, and the register's value is their exact sum.

#include <optional>
#include <string>
#include <vector>

#include "crdt/replica/data_type.h"
#include "crdt/rows/totals.h"

namespace atolldb::crdt {

// What a read shows of a register. It points into the rows that it was made from.
struct Register {
  const Live* winner = nullptr;      // the sibling with the highest (HLC, dot)
  std::optional<int64_t> number{0};  // the winner's integer; 0 without a winner; nothing if it is no integer
  Int128 sum = 0;                    // of the integer totals' increments that count
  std::optional<Decimal> decimals;   // the same of the decimal totals, if there are any
  uint32_t siblings = 0, totals = 0;

  bool empty() const { return siblings == 0 && totals == 0; }
  // If false, a read shows the winner alone: there are no increments, or the winner is no number.
  bool is_sum() const { return totals > 0 && takes_increments(); }
  bool takes_increments() const { return number.has_value() || (decimals && base().has_value()); }
  bool shows(const Live& l) const { return l.is_total() ? takes_increments() : &l == winner; }
  // The number of siblings and totals that a read does not show.
  uint32_t hidden() const {
    return siblings - (winner == nullptr ? 0 : 1) + (takes_increments() ? 0 : totals);
  }
  // The winner as a decimal number; 0 without a winner; nothing if it is no number.
  std::optional<Decimal> base() const;
  // The sum of all increments that count, and the same on top of the base.
  Decimal added() const { return Decimal(sum) + decimals.value_or(Decimal()); }
  Decimal exact_sum() const { return base().value_or(Decimal()) + added(); }
  // Errc::overflow. Requires: not empty.
  Result<Bytes> value() const;
  void count(const Live& l, const std::optional<Baseline>& baseline);
};
// The register in one row.
Register register_of(const Row& row);
// The register that is the key's value.
Register register_of(const KeyState& key);
// Returns the key's totals and their baselines in one row, as a field holds them.
Row totals_of(const KeyState& key);

// -- Numbers

// Accepts what Redis accepts as an integer: 64 bits in canonical decimal.
std::optional<int64_t> parse_integer(BytesView text);
std::string to_decimal(Int128 value);
// The text of a total's sum. That of a decimal sum always has a point, which tells readers what it counts
// for.
std::string sum_text(Int128 sum);
constexpr bool fits_64_bits(Int128 value) { return value >= INT64_MIN && value <= INT64_MAX; }
Error overflow();

// -- Writing

// Errc::too_large.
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
  Bytes value;  // what a read shows afterwards
};
// Returns an actor's total after the increment `dot`. `previous` is the actor's live total, or nullptr.
// Without one, the total starts again at this increment (rule 5). Errc::invalid if the register shows no
// number. Errc::overflow if the value gets too large, or if a decimal total has too few digits for the
// amount.
Result<Incremented> increment(const Register& shown, const Live* previous, const Dot& dot,
                              const Amount& amount, bool in_field);
// Looks for a value and a total that a draft has written, and folds them into one unless they `may_share` a
// dot. Both vectors may be the same.
void fold_total(const DraftWrites& writes, std::vector<Live>& values, std::vector<Live>& totals,
                bool may_share);

// -- Reading all siblings, and writing with the context of such a read (rule 3)

struct Siblings {
  std::vector<Bytes> values;       // as they were written; the winner comes first
  std::optional<Bytes> added;      // the sum of the increments that count, in decimal, if there are any
  std::vector<Type> hidden_types;  // the collections that stand behind a key's value
  NamedContext context;            // names all values and increments
};
// `live` are all live dots of the register, and `added` is Siblings::added.
Siblings siblings_of(std::vector<Live>&& live, std::optional<Bytes> added);
std::optional<Bytes> added_to(const Register& shown);
// Returns the part of a total that a client's context has seen, if it has seen any.
std::optional<Baseline> named_baseline(const Live& total, const NamedContext& named);
// Whether the context replaces the sibling or total, and asks for a journal record of it.
bool goes_to_journal(const Live& l, const NamedContext& named);
// Makes the part keep those siblings in `held` that the context does not name. Errc::too_large.
// Requires: the part has the new value and no other.
Status leave_standing(const std::vector<Live>& held, const NamedContext& named, Part& part);

// -- Inspecting

// Leaves out a baseline that does not apply to the total, because replicas may differ in those.
RunningTotal inspected(const Live& total, const std::optional<Baseline>& baseline);
void sort_winner_first(std::vector<Sibling>& siblings);

}  // namespace atolldb::crdt
