// G4 for sets, hashes and counters with TTLs. An acknowledged write must stay in two situations in which
// another coordinator acts on an outdated TTL:
//
// - An EXPIRE has extended the write's TTL in time. No write elsewhere may remove the value at the old time.
// - The write followed a delete of everything that an earlier EXPIRE had seen. That EXPIRE must not apply.
//
// The checker judges a read only if no other operation of the history, finished or not, may have removed the
// value by then.

#include <algorithm>
#include <charconv>
#include <map>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/dated_key.h"

namespace atolldb::sim {

namespace {

using region::Op;

class WritesWithTtl {
 public:
  WritesWithTtl(const std::vector<const Operation*>& operations, Duration clock_error, Verdict& verdict)
      : operations_(operations), error_(clock_error + clock_error + Duration::millis(2)), verdict_(verdict) {}

  void judge() {
    for (const Operation* read : operations_) {
      if (!is_certain(*read) || (read->op != Op::get && read->op != Op::hget && read->op != Op::sismember))
        continue;
      std::vector<const Operation*> kept;
      for (const Operation* write : operations_)
        if (adds(*write) && precedes(*write, *read) && is_of_item(*write, *read) && must_stay(*write, *read))
          kept.push_back(write);
      if (kept.empty()) continue;
      ++verdict_.judged;
      if (!read->found || (read->op == Op::get && sum_of(*read) < static_cast<int64_t>(kept.size())))
        verdict_.fail("lost to an outdated TTL: " + describe(*kept.front()) + ", then " + describe(*read),
                      {read->key});
    }
  }

 private:
  static bool is_certain(const Operation& o) { return o.done() && !o.stale && !o.local && !o.is_weak(); }
  static bool adds(const Operation& o) { return o.op == Op::add || o.op == Op::sadd || o.op == Op::hset; }
  static bool removes(const Operation& o) { return o.op == Op::del || o.op == Op::srem || o.op == Op::hdel; }
  static bool precedes(const Operation& a, const Operation& b) {
    return is_certain(a) && a.region == b.region && a.returned < b.invoked;
  }
  static bool is_of_item(const Operation& write, const Operation& read) {
    return read.elements.empty() || write.elements.front() == read.elements.front();
  }
  static int64_t sum_of(const Operation& read) {
    int64_t sum = 0;
    std::from_chars(read.shown.data(), read.shown.data() + read.shown.size(), sum);
    return sum;
  }

  // Whether the operation is an EXPIRE whose time may have passed when `by` was answered.
  bool may_have_passed(const Operation& o, const Operation& by) const {
    return o.op == Op::expire && !o.rejected() && o.lives_ms > 0 &&
           o.invoked + Duration::millis(static_cast<int64_t>(o.lives_ms)) < by.returned + error_;
  }

  bool must_stay(const Operation& write, const Operation& read) const {
    return std::ranges::any_of(operations_, [&](const Operation* o) {
      if (o->number == 0) return false;
      if (o->op == Op::expire) return precedes(write, *o) && precedes(*o, read) && extends(*o, read);
      return removes(*o) && precedes(*o, write) && empties(*o, read);
    });
  }

  // Whether the EXPIRE has come in time, and has outdated every TTL that may have passed before the read.
  bool extends(const Operation& expire, const Operation& read) const {
    return std::ranges::all_of(operations_, [&](const Operation* o) {
      if (removes(*o)) return o->rejected() || o->invoked >= read.returned;
      return !may_have_passed(*o, read) ||
             (o->done() && o->returned < expire.invoked && !may_have_passed(*o, expire));
    });
  }

  // Whether the delete has removed all that was ever written before it, and follows every TTL that may have
  // passed before the read.
  bool empties(const Operation& removal, const Operation& read) const {
    const auto is_removed = [&](const Operation& write) {
      return precedes(write, removal) && is_of_item(write, removal);
    };
    return std::ranges::all_of(operations_, [&](const Operation* o) {
      if (o == &removal || o->rejected() || o->invoked >= read.returned) return true;
      // Another region may not have received the delete. Its write then survives, and passes the old TTL on.
      if (adds(*o)) return (o->region == removal.region && o->invoked > removal.returned) || is_removed(*o);
      if (removes(*o)) return false;
      return o->op != Op::expire || !may_have_passed(*o, read) ||
             (o->done() && o->returned < removal.invoked);
    });
  }

  const std::vector<const Operation*>& operations_;
  const Duration error_;
  Verdict& verdict_;
};

}  // namespace

Verdict check_expiry_loses_nothing(const Evidence& e) {
  Verdict verdict{"G4"};
  if (!e.clock_error || !e.lost_regions.empty()) return verdict;
  std::map<Bytes, std::vector<const Operation*>> keys;
  for (const Operation& o : e.expiring)
    if (is_dated(o.key) && type_of_dated(o.key) != DatedType::string) keys[o.key].push_back(&o);
  for (const auto& [key, operations] : keys) WritesWithTtl(operations, *e.clock_error, verdict).judge();
  return verdict;
}

}  // namespace atolldb::sim
