#include "crdt/types/registers/register.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "crdt/base/canary.h"
#include "crdt/base/score.h"
#include "crdt/base/size_limits.h"

namespace atolldb::crdt {

namespace {

// A total contributes its sum minus its baseline. A baseline from before the total started is ignored.
Int128 contribution(const Live& total, const std::optional<Baseline>& baseline) {
  const bool before = baseline && baseline->counter < total.started;
  if (before && canary("baseline_of_another_start")) return total.sum - baseline->sum;
  return !baseline || before ? total.sum : total.sum - baseline->sum;
}

Decimal decimal_contribution(const Live& total, const std::optional<Baseline>& baseline) {
  const bool applies = baseline && baseline->counter >= total.started;
  if (!applies || canary("decimal_baseline_ignored")) return unpack_sum(total.sum);
  return unpack_sum(total.sum) - unpack_sum(baseline->sum);
}

std::string text_with_point(const Decimal& number) {
  return number.text() + (number.exponent() < 0 ? "" : ".0");
}

Error no_number(bool is_decimal, bool in_field) {
  if (in_field)
    return {Errc::invalid, is_decimal ? "hash value is not a float" : "hash value is not an integer"};
  return {Errc::invalid,
          is_decimal ? "value is not a valid float" : "value is not an integer or out of range"};
}

// Rounds a sum with too many digits. Fails if rounding cuts an operand to fewer than kDigitsKept digits, and
// leaves the new value less precise than in Redis. `shown` is the register's value before the increment.
Result<Int128> add_to_decimal_sum(Int128 before, const Decimal& amount, const Decimal& shown) {
  constexpr int kDigitsKept = 9, kDigitsOfRedis = 20;
  const Decimal earlier = unpack_sum(before), exact = earlier + amount;
  const int last_digit = exact.magnitude() - static_cast<int>(kDecimalSumDigits);
  const auto is_kept = [&](const Decimal& term) {
    return term.is_zero() || term.exponent() >= last_digit || term.magnitude() - last_digit >= kDigitsKept;
  };
  const auto is_precise = [&](const Decimal& value) {
    return !value.is_zero() && value.magnitude() - last_digit >= kDigitsOfRedis;
  };
  if (exact.exponent() < last_digit && !(is_kept(earlier) && is_kept(amount)) && !is_precise(shown + amount))
    return {
        Errc::too_large,
        "the increment and the sum of the earlier increments differ too much in size, so one of them would "
        "be rounded away; set the value instead"};
  const Decimal sum = exact.rounded(kDecimalSumDigits);
  if (sum.exponent() <= -kExponentBias || sum.exponent() >= kExponentBias) return overflow();
  return pack_decimal_sum(sum);
}

// The numbers of Redis end at 1.19e4932. Only a smaller sum is a refusal, which discards its transaction.
Error beyond_decimal_range(const Decimal& sum) {
  const Decimal leading = sum.rounded(3);
  if (std::fabs(Decimal(leading.coefficient(), leading.exponent() - Decimal::kMagnitudeMax).to_double()) >
      1.19)
    return {Errc::invalid, "increment would produce NaN or Infinity"};
  return {Errc::too_large, "the sum would reach 1e4932, which is the limit of decimal counters"};
}

Result<Incremented> increment_decimal(const Register& shown, Live&& total, const Amount& amount,
                                      bool in_field) {
  if (!shown.base()) return no_number(amount.decimal.has_value(), in_field);
  const Decimal before = shown.exact_sum();
  if (!amount.decimal) {
    const std::optional<int64_t> integer = parse_integer(before.text());
    if (!integer) return no_number(false, in_field);
    if (!fits_64_bits(Int128{*integer} + amount.whole)) return overflow();
  }
  const Result<Int128> sum =
      add_to_decimal_sum(total.sum, amount.decimal.value_or(Decimal(amount.whole)), before);
  if (!sum) return sum.error();
  const Decimal after = before + (unpack_sum(*sum) - unpack_sum(total.sum));
  if (after.magnitude() > Decimal::kMagnitudeMax) return beyond_decimal_range(after);
  total.sum = *sum;
  return Incremented{std::move(total), after.text()};
}

template <typename Value>
bool wins_over(const Value& a, const Value& b) {
  return a.hlc != b.hlc ? a.hlc > b.hlc : a.dot > b.dot;
}

// Returns the sum of the increments that count on top of a score. An update that has increments on both sides
// of its score gives the basis the total's own dot, with a different sum.
Decimal added_to_score(const Row& row, const Live& score) {
  Decimal sum;
  for (const Live& total : row.live) {
    if (!total.is_total()) continue;
    Baseline from = row.baseline_of(total.dot.actor).value_or(Baseline{});
    for (const BasisWrite& included : score.basis)
      if (included.dot.actor == total.dot.actor && included.dot.counter > from.counter)
        from = {included.dot.counter, included.sum};
    if (from.counter <= total.dot.counter) sum = sum + decimal_contribution(total, from);
  }
  return sum;
}

// Whether the score `bounded` would replace the score `other`, each with the increments that it lacks.
bool exceeds(const Row& row, const Live& bounded, const Live& other) {
  const auto score = [&](const Live& l) -> std::optional<double> {
    const std::optional<Decimal> finite =
        bounded.basis == other.basis ? std::nullopt : Decimal::parse(l.value);
    return finite ? (*finite + added_to_score(row, l)).to_double() : parse_score(l.value);
  };
  return bounded.bound == ScoreBound::at_least ? score(bounded) > score(other)
                                               : score(bounded) < score(other);
}

// The latest plain score is lowered by all LT scores, and then raised by all GT scores (rule 54 of
// docs/internals/replication.md).
void apply_bounds(const Row& row, Register& shown) {
  const Live* best = nullptr;
  for (const ScoreBound bound : {ScoreBound::none, ScoreBound::at_most, ScoreBound::at_least})
    for (const Live& l : row.live) {
      if (l.is_total() || l.bound != bound) continue;
      if (best == nullptr || (bound == ScoreBound::none ? wins_over(l, *best) : exceeds(row, l, *best)))
        best = &l;
    }
  if (best == nullptr || canary("latest_bound_wins")) return;
  shown.winner = best;
  shown.number = parse_integer(best->value);
  for (const Live& l : row.live) {
    if (&l == best || l.bound == ScoreBound::none) continue;
    if (exceeds(row, l, *best))
      shown.unmet.push_back(l.dot);
    else
      --shown.siblings;
  }
}

}  // namespace

bool Register::meets(const Live& l) const {
  return l.bound != ScoreBound::none && std::ranges::count(unmet, l.dot) == 0;
}

void Register::count(const Live& l, const std::optional<Baseline>& baseline) {
  if (l.is_total()) {
    ++totals;
    if (is_decimal_sum(l.sum))
      decimals = decimals.value_or(Decimal()) + decimal_contribution(l, baseline);
    else
      sum += contribution(l, baseline);
    return;
  }
  if (l.is_field_timer) return;
  ++siblings;
  if (winner != nullptr && wins_over(*winner, l)) return;
  if (winner != nullptr && l.hlc == winner->hlc && canary("stamps_alone")) return;
  winner = &l;
  number = l.form == ValueForm::whole ? parse_integer(l.value) : std::nullopt;
}

std::optional<Decimal> Register::base() const {
  if (winner == nullptr) return Decimal();
  return winner->form == ValueForm::whole ? Decimal::parse(winner->value) : std::nullopt;
}

Result<Bytes> Register::value() const {
  ensure(!empty(), "a register is read where there is one");
  if (!is_sum()) return winner->value;
  if (decimals) return exact_sum().text();
  const Int128 total = number.value_or(0) + sum;
  if (!fits_64_bits(total)) return overflow();
  return to_decimal(total);
}

Register register_of(const Row& row) {
  Register out;
  for (const Live& l : row.live) out.count(l, baseline_of(row.baselines, l.dot.actor));
  const auto has_bound = [](const Live& l) { return l.bound != ScoreBound::none; };
  if (out.siblings > 1 && std::ranges::any_of(row.live, has_bound)) apply_bounds(row, out);
  // The sums tell the basis of a score from that of a field, because the totals of scores are always decimal.
  if (out.decimals && out.winner != nullptr &&
      std::ranges::any_of(out.winner->basis, is_decimal_sum, &BasisWrite::sum))
    out.decimals = added_to_score(row, *out.winner);
  return out;
}

Register register_of(const KeyState& key) {
  Register out;
  for (const Live& l : key.string().live) out.count(l, std::nullopt);
  for (const HeldRow& total : key.totals())
    for (const Live& l : total.row.live) out.count(l, total.row.baseline);
  return out;
}

Row totals_of(const KeyState& key) {
  Row out;
  for (const HeldRow& total : key.totals()) {
    out.live.insert(out.live.end(), total.row.live.begin(), total.row.live.end());
    if (total.row.baseline && !total.row.baseline->is_delete_mark())
      join_baseline(out.baselines, actor_of(total.name), *total.row.baseline);
  }
  return out;
}

// -- Numbers

std::optional<int64_t> parse_integer(BytesView text) {
  int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (text.empty() || error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  const BytesView digits = text.front() == '-' ? text.substr(1) : text;
  if (digits.front() == '0' && text.size() > 1) return std::nullopt;  // Reject leading zeros and "-0".
  return value;
}

std::string to_decimal(Int128 value) {
  return fits_64_bits(value) ? std::to_string(static_cast<int64_t>(value)) : Decimal(value).text();
}

std::string sum_text(Int128 sum) {
  return is_decimal_sum(sum) ? text_with_point(unpack_sum(sum)) : to_decimal(sum);
}

Error overflow() { return {Errc::overflow, "increment or decrement would overflow"}; }

// -- Writing

Status check_value(BytesView value) {
  if (value.size() <= limit_of(SizeLimit::value_bytes, kValueBytesMax)) return ok();
  return {Errc::too_large, "a value of " + std::to_string(value.size()) + " bytes, at most " +
                               std::to_string(kValueBytesMax) + " are allowed"};
}

Live sibling(const Dot& dot, Hlc hlc, BytesView value) {
  return {.dot = dot, .hlc = hlc, .value = Bytes(value)};
}

Result<Incremented> increment(const Register& shown, const Live* previous, const Dot& dot,
                              const Amount& amount, bool in_field) {
  Live total{.dot = dot, .started = dot.counter};
  if (previous != nullptr) {
    total.started = previous->started;
    total.sum = previous->sum;
    total.earlier = previous->earlier;
  }
  if (amount.decimal || shown.decimals) return increment_decimal(shown, std::move(total), amount, in_field);
  if (!shown.number) return no_number(false, in_field);
  const Int128 after = *shown.number + shown.sum + amount.whole;
  if (!fits_64_bits(after)) return overflow();
  total.sum += amount.whole;
  return Incremented{std::move(total), to_decimal(after)};
}

void fold_total(const DraftWrites& writes, std::vector<Live>& values, std::vector<Live>& totals,
                bool may_share) {
  const auto value =
      std::ranges::find_if(values, [&](const Live& l) { return writes.contains(l.dot) && !l.is_total(); });
  const auto total = std::ranges::find_if(totals, &Live::is_total);
  if (value == values.end() || total == totals.end()) return;
  if (is_decimal_sum(total->sum)) return;  // Nodes that can read decimal totals can also read a shared dot.
  const std::optional<int64_t> number = parse_integer(value->value);
  ensure(number.has_value(), "increments go to numbers");
  const bool faulty = canary("script_sum_in_value");
  if (may_share && !faulty) return;
  if (number == 0 && !faulty) {  // Without a value, the total is added to 0 anyway.
    values.erase(value);
    return;
  }
  value->value = to_decimal(number.value_or(0) + total->sum);
  totals.erase(total);
}

// -- Reading all siblings, and writing with the context of such a read

std::optional<Bytes> added_to(const Register& shown) {
  if (shown.totals == 0) return std::nullopt;
  return shown.decimals ? text_with_point(shown.added()) : to_decimal(shown.sum);
}

std::vector<Dot> order_siblings(Row& row) {
  const Register shown = register_of(row);
  const Dot winner = shown.winner != nullptr ? shown.winner->dot : Dot();
  std::vector<Dot> met;
  for (const Live& l : row.live)
    if (&l != shown.winner && shown.meets(l)) met.push_back(l.dot);
  std::erase_if(row.live,
                [&](const Live& l) { return !l.is_total() && std::ranges::binary_search(met, l.dot); });
  std::sort(row.live.begin(), row.live.end(), wins_over<Live>);
  const auto first =
      std::ranges::find_if(row.live, [&](const Live& l) { return !l.is_total() && l.dot == winner; });
  if (first != row.live.end()) std::rotate(row.live.begin(), first, first + 1);
  return met;
}

Siblings siblings_of(std::vector<Live>&& live, std::optional<Bytes> added, Baselines baselines) {
  Siblings out;
  out.added = std::move(added);
  Row row{.live = std::move(live), .baselines = std::move(baselines)};
  const std::vector<Dot> met = order_siblings(row);
  for (Live& l : row.live) {
    if (l.is_total()) {
      out.context.dots.push_back({l.dot, l.started, l.sum});
      continue;
    }
    out.context.dots.push_back({l.dot, std::nullopt, 0});
    out.values.push_back(std::move(l.value));
  }
  // Resolutions pair the context's siblings with `values`, so the bounds that have no value there come last.
  for (const Dot& bound : met) out.context.dots.push_back({bound, std::nullopt, 0});
  return out;
}

// A client's context is trusted only up to the counter that this replica holds (rule 5).
std::optional<Baseline> named_baseline(const Live& total, const NamedContext& named) {
  std::optional<Baseline> out;
  for (const NamedContext::Named& name : named.dots) {
    if (!name.total_started || name.dot.actor != total.dot.actor) continue;
    if (name.dot.counter >= total.dot.counter)
      out = later(out, Baseline{total.dot.counter, total.sum});
    else if (*name.total_started == total.started && name.dot.counter >= total.started)
      out = later(out, Baseline{name.dot.counter, name.total_sum});
  }
  return out;
}

bool goes_to_journal(const Live& l, const NamedContext& named) {
  return std::ranges::any_of(named.dots, [&](const NamedContext::Named& name) {
    return name.to_journal && name.dot == l.dot && name.total_started.has_value() == l.is_total();
  });
}

Status leave_standing(const std::vector<Live>& held, const NamedContext& named, Part& part) {
  size_t bytes = part.live.front().value.size();
  for (const Live& l : held) {
    const auto names_it = [&](const NamedContext::Named& name) { return name.dot == l.dot; };
    if (l.is_total() || std::ranges::any_of(named.dots, names_it)) continue;
    insert_sorted(part.live, {.dot = l.dot, .standing = true});
    bytes += l.value.size();
  }
  const size_t standing = part.live.size() - 1;
  if (standing <= kSiblingsMax && (standing == 0 || bytes <= kSiblingsBytesMax)) return ok();
  return {Errc::too_large, "the context keeps " + std::to_string(standing) + " other values, and " +
                               std::to_string(bytes) +
                               " bytes including the new value, which is too much: read the key again, and "
                               "write with the new context"};
}

// -- Inspecting

RunningTotal inspected(const Live& total, const std::optional<Baseline>& baseline) {
  RunningTotal out{total.dot, total.started, sum_text(total.sum), 0, {}};
  if (baseline && baseline->counter >= total.started) {
    out.baseline_counter = baseline->counter;
    out.baseline = sum_text(baseline->sum);
  }
  return out;
}

void sort_winner_first(std::vector<Sibling>& siblings) {
  std::sort(siblings.begin(), siblings.end(), wins_over<Sibling>);
}

}  // namespace atolldb::crdt
