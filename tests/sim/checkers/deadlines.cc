// A key exists until its deadline, and no longer. Before the deadline, a region or session that has seen the
// key finds it, in reads and in writes such as SET NX and INCR. After the deadline no read shows it.
//
// One coordinator's clock gives the deadline, and another's judges it: the checker allows twice the error of
// these clocks, and no other slack. It does not judge an answer if any operation of the history, finished or
// not, may have removed the key or brought its deadline forward by then.
//
// A SET without a TTL ends the TTLs that were given before it. Increments that follow it must stay (G4, G5).

#include <algorithm>
#include <charconv>
#include <map>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/script_key.h"

namespace atolldb::sim {

namespace {

using region::Condition;
using region::Op;

constexpr Duration kRounding = Duration::millis(2);  // deadlines are in milliseconds
constexpr int64_t kRenewedNumber = 100;              // what the load `renewed` sets its counters to
constexpr BytesView kRenewedValue = "100";

enum class Found : uint8_t { unknown, nothing, something };

// What the answer says about the key, or about its member or field, as it was before the operation.
Found found_by(const Operation& o) {
  const auto when = [](bool something) { return something ? Found::something : Found::nothing; };
  switch (o.op) {
    case Op::get:
    case Op::type:
    case Op::sismember:
    case Op::hget:
      return when(o.found);
    case Op::set:
      if (o.condition == Condition::none) return Found::unknown;
      return when((o.condition == Condition::absent) == (o.number == 0));
    case Op::sadd:
    case Op::hset:
      return when(o.number == 0);
    case Op::del:
    case Op::srem:
    case Op::hdel:
    case Op::expire:
      return when(o.number != 0);
    default:
      return Found::unknown;
  }
}

bool takes_away(const Operation& o) { return o.op == Op::del || o.op == Op::srem || o.op == Op::hdel; }

// Whether the answer proves that the key, member or field existed after the operation.
bool leaves_something(const Operation& o) {
  if (takes_away(o)) return false;
  const bool writes = o.op == Op::add || o.op == Op::sadd || o.op == Op::hset || o.op == Op::set;
  return writes ? !o.condition_failed() || found_by(o) == Found::something : found_by(o) == Found::something;
}

// The member or field that the operation names, or nullptr.
const Bytes* item_of(const Operation& o) { return o.elements.empty() ? nullptr : &o.elements.front(); }

Duration life_of(const Operation& o) { return Duration::millis(static_cast<int64_t>(o.lives_ms)); }

class DeadlinesOfKey {
 public:
  DeadlinesOfKey(const std::vector<const Operation*>& operations, const Evidence& e, Verdict& verdict)
      : operations_(operations),
        error_(*e.clock_error + *e.clock_error + kRounding),
        sessions_move_(e.clocks_in_bounds),
        safe_until_(e.safe_until),
        verdict_(verdict) {}

  void judge() {
    for (const Operation* o : operations_) {
      if (!tells(*o)) continue;
      if (found_by(*o) != Found::unknown) judge_found(*o);
      if (o->op == Op::add || o->op == Op::get) judge_sum(*o);
      if (o->op == Op::get && o->found) judge_shown(*o);
    }
  }

 private:
  static bool tells(const Operation& o) { return o.done() && !o.stale && !o.local; }

  void judge_found(const Operation& answer) {
    const Bytes* const item = item_of(answer);
    const auto must_be_there = [&](const Operation* o) {
      if (!tells(*o) || !leaves_something(*o) || !is_heard_by(*o, answer)) return false;
      if (item != nullptr && (item_of(*o) == nullptr || *item_of(*o) != *item)) return false;
      return !may_have_ended(*o, answer);
    };
    const auto shown = std::ranges::find_if(operations_, must_be_there);
    if (shown == operations_.end()) return;
    ++verdict_.judged;
    if (found_by(answer) == Found::nothing) fail("taken for absent before its deadline", **shown, answer);
  }

  // A counter that was taken for expired begins at zero, and lacks the increments before.
  void judge_sum(const Operation& sum) {
    int64_t value = 0;
    const auto [end, error] = std::from_chars(sum.shown.data(), sum.shown.data() + sum.shown.size(), value);
    if (sum.shown.empty() || error != std::errc() || end != sum.shown.data() + sum.shown.size()) return;
    int64_t least = sum.op == Op::add ? sum.amount : 0;
    const Operation* last = nullptr;
    for (const Operation* o : operations_)
      if (o->op == Op::add && tells(*o) && is_heard_by(*o, sum)) least += o->amount, last = o;
    judge_sum_after_set(sum, value);
    if (last == nullptr || may_have_ended(*last, sum)) return;
    ++verdict_.judged;
    if (value < least) fail("begun anew before its deadline", *last, sum);
  }

  // Judges a counter whose SETs all write the same number without a TTL, and follow all of its EXPIREs.
  void judge_sum_after_set(const Operation& sum, int64_t value) {
    const Operation* set = nullptr;  // one that the reader's region has
    Instant last_expire{INT64_MIN}, first_set = Instant::never(), last_set{INT64_MIN};
    for (const Operation* o : operations_) {
      if (o->rejected() || o->invoked >= sum.returned) continue;
      const Instant ended = o->done() ? o->returned : Instant::never();
      if (takes_away(*o) || (o->op == Op::set && (o->lives_ms > 0 || o->value != kRenewedValue))) return;
      if (o->op == Op::expire) last_expire = std::max(last_expire, ended);
      if (o->op != Op::set) continue;
      first_set = std::min(first_set, o->invoked);
      last_set = std::max(last_set, ended);
      if (o->region == sum.region) set = o;
    }
    if (set == nullptr || last_expire >= first_set || last_set >= sum.invoked) return;
    int64_t least = kRenewedNumber + (sum.op == Op::add ? sum.amount : 0);
    for (const Operation* o : operations_)
      if (o->op == Op::add && tells(*o) && o->region == sum.region && o->invoked > last_set &&
          is_heard_by(*o, sum))
        least += o->amount;
    ++verdict_.judged;
    if (value < least) fail("increments after a SET are lost to an earlier TTL", *set, sum);
  }

  void judge_shown(const Operation& read) {
    const Operation* const set = setter(read);
    if (set == nullptr || !set->done() || set->lives_ms == 0) return;
    const bool is_prolonged = std::ranges::any_of(operations_, [&](const Operation* o) {
      return o->op == Op::expire && !o->rejected() && o->invoked < read.returned;
    });
    if (is_prolonged) return;
    ++verdict_.judged;
    if (read.invoked > set->returned + life_of(*set) + error_) fail("shown behind its deadline", *set, read);
  }

  // Whether some operation may have removed or expired what `shown` proves, before `by` was answered.
  bool may_have_ended(const Operation& shown, const Operation& by) const {
    const Operation* const set = shown.op == Op::get ? setter(shown) : &shown;
    return std::ranges::any_of(operations_, [&](const Operation* o) {
      if (o == &by || o->rejected() || o->invoked >= by.returned) return false;
      // A write with an unknown outcome may take effect at any later time.
      if (set != nullptr && o->done() && o->returned < set->invoked && cannot_end(*o, *set)) return false;
      if (takes_away(*o)) return true;
      const bool gives = o->lives_ms > 0 && o->op != Op::get && !o->condition_failed();
      return gives && o->invoked + life_of(*o) < by.returned + error_;
    });
  }

  // Whether `before`, which was answered first, has no power over what `after` left. SET gives the key a new
  // value with its own deadline. EXPIRE replaces the deadlines that its region knows. Members, fields and
  // increments share the deadline of their key, whenever it was given.
  static bool cannot_end(const Operation& before, const Operation& after) {
    if (after.op == Op::set) return !after.condition_failed();
    return after.op == Op::expire && before.region == after.region;
  }

  const Operation* setter(const Operation& read) const {
    const auto at = std::ranges::find_if(operations_, [&](const Operation* o) {
      return o->op == Op::set && !o->value.empty() && o->value == read.shown;
    });
    return at == operations_.end() ? nullptr : *at;
  }

  bool is_heard_by(const Operation& before, const Operation& after) const {
    if (&before == &after || before.returned >= after.invoked) return false;
    if (before.region == after.region) return true;
    // A session's writes do not wait for what was lost with a given-up region. Its reads say `stale` (G8).
    const auto safe = safe_until_.find(before.region);
    if (safe != safe_until_.end() && before.returned >= safe->second && !region::reads_key(after.op))
      return false;
    const auto carries = [](const Operation& o) { return o.session && o.op != Op::expire; };
    return sessions_move_ && carries(before) && carries(after) && before.client == after.client &&
           before.session_number == after.session_number && after.on_behind != region::OnBehind::stale;
  }

  void fail(const std::string& what, const Operation& before, const Operation& after) {
    verdict_.fail(what + ": " + describe(before) + ", then " + describe(after), {after.key});
  }

  const std::vector<const Operation*>& operations_;
  const Duration error_;
  const bool sessions_move_;
  const std::map<uint32_t, Instant>& safe_until_;
  Verdict& verdict_;
};

}  // namespace

Verdict check_deadlines(const Evidence& e) {
  Verdict verdict{"deadlines"};
  if (!e.clock_error) return verdict;
  std::map<Bytes, std::vector<const Operation*>> keys;
  for (const Operation& o : e.expiring)
    if (!is_scripted(o.key)) keys[o.key].push_back(&o);
  for (const auto& [key, operations] : keys) DeadlinesOfKey(operations, e, verdict).judge();
  return verdict;
}

}  // namespace atolldb::sim
