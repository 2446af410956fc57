#include "region/core/operations/conditions.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/request/request_backup.h"

namespace atolldb::region {

namespace {

// A deposed coordinator may lack increments that a saved sum includes, and they would count twice. It cannot
// commit a verdict (docs/internals/backup.md, rule 7).
bool puts_back_sum(const Request& request) {
  if (request.op != Op::put_back || canary("put_back_without_verdict")) return false;
  const auto put = put_back_of(request);
  const auto has_context = [](const crdt::PieceItem& item) { return !item.context.empty(); };
  return put && std::ranges::any_of(put->piece.items, has_context);
}

}  // namespace

Verdict verdict_of(const Request& request) {
  switch (request.condition) {
    case Condition::absent:
      return Verdict::absent;
    case Condition::present:
      return Verdict::present;
    case Condition::none:
      break;
  }
  const bool needs_unchanged = has_trait(request.op, op_table::kNeedsUnchanged) || puts_back_sum(request) ||
                               (is_guarded(request) && !canary("guarded_without_verdict"));
  return needs_unchanged ? Verdict::unchanged : Verdict::none;
}

}  // namespace atolldb::region
