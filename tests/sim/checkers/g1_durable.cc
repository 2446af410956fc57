// G1: an acknowledged write is in the synced log of W replicas of its region when it is answered, and every
// replica has it in the end. A weak write is on as many disks as it has asked for, and is lost only with
// them.

#include <algorithm>

#include "tests/sim/checkers/checker.h"

namespace atolldb::sim {

Verdict check_durable(const Evidence& e) {
  Verdict verdict{"G1"};
  for (const Operation& o : e.history) {
    if (!o.done() || !o.writes()) continue;
    const bool wrote =
        o.op == region::Op::set || o.op == region::Op::add || o.op == region::Op::sadd || o.number > 0;
    if (!wrote || o.condition_failed()) continue;
    ++verdict.judged;
    if (o.update < 0) {
      verdict.fail("acknowledged, and no replica of its region ever logged it: " + describe(o), {o.key});
      continue;
    }
    const Update& update = e.facts.updates()[static_cast<size_t>(o.update)];
    const uint32_t w = o.is_weak() ? o.weak_copies() : e.w;
    if (o.holders < w)
      verdict.fail("acknowledged with " + std::to_string(o.holders) + " synced logs, W is " +
                       std::to_string(w) + ": " + describe(o) + ", dot " + to_string(update.dot),
                   {o.key});
    const auto safe = e.safe_until.find(update.region);
    // The hint of a stand-in is no part of a write quorum, so it does not bring a write before the safe
    // moment. Neither does a replica that has got the write only after that moment.
    const auto replicas = std::ranges::count_if(update.held, [&](uint32_t machine) {
      if (safe != e.safe_until.end() && update.held_since.at(machine) >= safe->second) return false;
      return o.w < region::kSloppy || e.facts.synced(machine, update.partition).contains(update.dot);
    });
    // A coordinator reports that moment with any W replicas, so it may miss a weak write on N - W others.
    const int64_t covering = std::max<int64_t>(e.w, int64_t{e.n} - e.w + 1);
    const bool may_be_lost =
        (e.exposed(update) && ((o.is_weak() && replicas < covering) || safe == e.safe_until.end() ||
                               o.returned >= safe->second)) ||
        (o.is_weak() && e.facts.has_lost(update, w));
    if (update.kind == UpdateKind::superseded && !update.conditional)
      verdict.fail("acknowledged, and replaced by a filler: " + describe(o), {o.key});
    if (e.converged && !e.had[raw(update.partition)].contains(update.dot) && !may_be_lost)
      verdict.fail("acknowledged, and gone in the end: " + describe(o) + ", dot " + to_string(update.dot),
                   {o.key});
  }
  return verdict;
}

}  // namespace atolldb::sim
