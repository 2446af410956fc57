// A conditional write that holds was made of its key as it stood. So of two that hold, on one key and in one
// region, the later one has seen the earlier one, whether anybody was answered or not
// (docs/internals/replication.md, rule 12). G7 cannot tell: it lets a write without an answer take effect
// never.

#include "tests/sim/checkers/checker.h"

namespace atolldb::sim {

Verdict check_verdicts(const Evidence& e) {
  Verdict verdict{"verdicts"};
  std::map<std::pair<Bytes, uint32_t>, const Update*> latest;  // by key and region
  for (const Update& update : e.facts.updates()) {
    // The facts do not keep what an add has seen.
    if (!update.holds() || update.kind == UpdateKind::add) continue;
    const Update* before = std::exchange(latest[{update.key, update.region}], &update);
    if (before == nullptr || before->dot == update.dot) continue;
    ++verdict.judged;
    if (!update.seen.contains(before->dot) && !e.exposed(*before))
      verdict.fail("the conditional writes " + to_string(before->dot) + " and " + to_string(update.dot) +
                       " of " + update.key + " both hold, and neither has seen the other",
                   {update.key});
  }
  return verdict;
}

}  // namespace atolldb::sim
