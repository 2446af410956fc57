#include "crdt/types/registers/register.h"

#include <algorithm>
#include <charconv>

#include "crdt/base/canary.h"

namespace atolldb::crdt {

namespace {

// A total contributes its sum minus its baseline, unless the baseline has observed an earlier total.
Int128 contribution(const Live& total, const std::optional<Baseline>& baseline) {
  const bool before = baseline && baseline->counter < total.started;
  if (before && canary(Canary::baseline_of_another_start)) return total.sum - baseline->sum;
  return !baseline || before ? total.sum : total.sum - baseline->sum;
}

template <typename Value>
bool wins_over(const Value& a, const Value& b) {
  return a.hlc != b.hlc ? a.hlc > b.hlc : a.dot > b.dot;
}

}  // namespace

void Register::count(const Live& l, const std::optional<Baseline>& baseline) {
  if (l.is_total()) {
    ++totals;
    sum += contribution(l, baseline);
    return;
  }
  ++siblings;
  if (winner != nullptr && wins_over(*winner, l)) return;
  if (winner != nullptr && l.hlc == winner->hlc && canary(Canary::stamps_alone)) return;
  winner = &l;
  number = parse_integer(l.value);
}

Result<Bytes> Register::value() const {
  ensure(!empty(), "a register is read where there is one");
  if (!is_sum()) return winner->value;
  const Int128 total = number.value_or(0) + sum;
  if (!fits_64_bits(total)) return overflow();
  return to_decimal(total);
}

Register register_of(const Row& row) {
  Register out;
  for (const Live& l : row.live) out.count(l, baseline_of(row.baselines, l.dot.actor));
  return out;
}

Register register_of(const KeyState& key) {
  Register out;
  for (const Live& l : key.string().live) out.count(l, std::nullopt);
  for (const HeldRow& total : key.totals())
    for (const Live& l : total.row.live) out.count(l, total.row.baseline);
  return out;
}

// -- Numbers

std::optional<int64_t> parse_integer(BytesView text) {
  int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (text.empty() || error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  const BytesView digits = text.front() == '-' ? text.substr(1) : text;
  if (digits.front() == '0' && text.size() > 1) return std::nullopt;  // each number has one spelling
  return value;
}

std::string to_decimal(Int128 value) {
  if (value == 0) return "0";
  auto left = static_cast<Uint128>(value);
  if (value < 0) left = -left;
  std::string out;
  for (; left > 0; left /= 10) out.push_back(static_cast<char>('0' + static_cast<int>(left % 10)));
  if (value < 0) out.push_back('-');
  return {out.rbegin(), out.rend()};
}

Error overflow() { return {Errc::overflow, "increment or decrement would overflow"}; }

// -- Writing

Status check_value(BytesView value) {
  if (value.size() <= kValueBytesMax) return ok();
  return {Errc::too_large, "a value of " + std::to_string(value.size()) + " bytes, at most " +
                               std::to_string(kValueBytesMax) + " are allowed"};
}

Live sibling(const Dot& dot, Hlc hlc, BytesView value) {
  return {.dot = dot, .hlc = hlc, .value = Bytes(value)};
}

Live next_total(const Live* previous, const Dot& dot, int64_t amount) {
  if (previous == nullptr) return {.dot = dot, .started = dot.counter, .sum = amount};
  return {.dot = dot, .started = previous->started, .sum = previous->sum + amount};
}

bool fold_total(const DraftWrites& writes, std::vector<Live>& values, std::vector<Live>& totals,
                bool may_share) {
  const auto value =
      std::ranges::find_if(values, [&](const Live& l) { return writes.contains(l.dot) && !l.is_total(); });
  const auto total = std::ranges::find_if(totals, &Live::is_total);
  if (value == values.end() || total == totals.end()) return false;
  const std::optional<int64_t> number = parse_integer(value->value);
  ensure(number.has_value(), "increments go to numbers");
  const bool faulty = canary(Canary::script_sum_in_value);
  if (may_share && !faulty) return false;
  if (number == 0 && !faulty) {  // a total counts from 0 without a value, too
    values.erase(value);
    return false;
  }
  value->value = to_decimal(number.value_or(0) + total->sum);
  totals.erase(total);
  return true;
}

// -- Reading all siblings, and writing with the context of such a read

std::optional<Bytes> added_to(const Register& shown) {
  return shown.totals > 0 ? std::optional<Bytes>(to_decimal(shown.sum)) : std::nullopt;
}

Siblings siblings_of(std::vector<Live>&& live, std::optional<Bytes> added) {
  Siblings out;
  out.added = std::move(added);
  std::sort(live.begin(), live.end(), wins_over<Live>);
  for (Live& l : live) {
    if (l.is_total()) {
      out.context.dots.push_back({l.dot, l.started, l.sum});
      continue;
    }
    out.context.dots.push_back({l.dot, std::nullopt, 0});
    out.values.push_back(std::move(l.value));
  }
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
  RunningTotal out{total.dot, total.started, to_decimal(total.sum), 0, {}};
  if (baseline && baseline->counter >= total.started) {
    out.baseline_counter = baseline->counter;
    out.baseline = to_decimal(baseline->sum);
  }
  return out;
}

void sort_winner_first(std::vector<Sibling>& siblings) {
  std::sort(siblings.begin(), siblings.end(), wins_over<Sibling>);
}

}  // namespace atolldb::crdt
