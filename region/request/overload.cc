#include "region/request/overload.h"

#include "region/request/request_move.h"
#include "region/request/request_own_keys.h"
#include "region/request/request_receipt.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

bool may_be_deferred(const Request& request) {
  const bool is_on_key = info_of(request.op).site == OpSite::value || runs_on_draft(request.op);
  const bool has_lock =
      request.passes_holds || is_uncommitted(request) || has_flag(request, TransactionFlag::goes_on) ||
      has_flag(request, TransactionFlag::continues) || move_step_of(request) != MoveStep::none;
  return is_known(request.op) && is_on_key && !has_lock && !is_inquiry(request) && !is_own(request.key);
}

}  // namespace atolldb::region
