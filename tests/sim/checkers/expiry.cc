// A value that has expired stays so, unless somebody prolongs it. Each is set once, with a deadline.

#include <algorithm>
#include <map>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/script_key.h"

namespace atolldb::sim {

namespace {

struct OfKey {
  std::vector<const Operation*> sets, others, reads;  // others: deletes, EXPIRE and PERSIST
};

bool has_answered(const Operation& o) { return o.done() && !o.stale && !o.local; }

class OfKeyJudge {
 public:
  OfKeyJudge(const Bytes& key, const OfKey& ops, const Evidence& e, Verdict& verdict)
      : key_(key), ops_(ops), sessions_move_(e.clocks_in_bounds), verdict_(verdict) {}

  void judge() {
    for (const Operation* read : ops_.reads)
      if (!read->found) judge_gone(*read);
  }

 private:
  bool prolonged() const {
    return std::ranges::any_of(ops_.others, [](const Operation* o) { return o->op == region::Op::expire; });
  }

  // In every region and session that was told so.
  void judge_gone(const Operation& gone) {
    if (prolonged()) return;
    for (const Operation* set : ops_.sets) {
      if (!was_there(*set, gone)) continue;
      for (const Operation* later : ops_.reads) {
        if (later->invoked < gone.returned || !hears(gone, *later)) continue;
        ++verdict_.judged;
        if (later->found && later->shown == set->value)
          verdict_.fail("gone, and there again: " + describe(gone) + ", then " + describe(*later), {key_});
      }
    }
  }

  // The region had the value, or the session had seen it.
  bool was_there(const Operation& set, const Operation& gone) const {
    if (set.done() && set.returned < gone.invoked && hears(set, gone)) return true;
    return std::ranges::any_of(ops_.reads, [&](const Operation* o) {
      return o->found && o->shown == set.value && o->returned < gone.invoked && hears(*o, gone);
    });
  }

  bool hears(const Operation& before, const Operation& after) const {
    const bool same_session = sessions_move_ && before.session && after.session &&
                              before.client == after.client && before.session_number == after.session_number;
    return before.region == after.region || same_session;
  }

  const Bytes& key_;
  const OfKey& ops_;
  const bool sessions_move_;
  Verdict& verdict_;
};

}  // namespace

Verdict check_expiry(const Evidence& e) {
  Verdict verdict{"expiry"};
  std::map<Bytes, OfKey> keys;
  for (const Operation& o : e.expiring) {
    if (is_scripted(o.key)) continue;
    OfKey& of_key = keys[o.key];
    if (o.op == region::Op::set)
      of_key.sets.push_back(&o);
    else if (o.op != region::Op::get)
      of_key.others.push_back(&o);
    else if (has_answered(o))
      of_key.reads.push_back(&o);
  }
  for (const auto& [key, of_key] : keys) OfKeyJudge(key, of_key, e, verdict).judge();
  for (const std::string& left : e.left_behind) verdict.fail("expired, and something is left of it: " + left);
  verdict.judged += keys.empty() ? 0 : 1;
  return verdict;
}

}  // namespace atolldb::sim
