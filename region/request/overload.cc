#include "region/request/overload.h"

#include <algorithm>
#include <utility>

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

void OverloadWatch::note_served(Instant now, Duration waited, size_t clients, size_t served) {
  // A pause counts only in part, so that a stall or a failover does not pass for overload.
  constexpr Duration kLateAfter = Duration::millis(500), kPauseMax = Duration::millis(500);
  const Duration pause = now - std::exchange(last_served_, now);
  if (pause > kPeriod || (!is_overloaded_ && (waited < kLateAfter || clients < kClientsMin))) {
    *this = OverloadWatch();
    last_served_ = now;
    clients_at_start_ = clients;
    return;
  }
  served_ += served;
  elapsed_ = elapsed_ + std::min(pause, kPauseMax);
  if (elapsed_ < kPeriod) return;
  const bool is_draining = clients + refused_ + served_ / 2 < std::exchange(clients_at_start_, clients);
  // Refusals shorten the queue, so the overload also lasts while a third of the connections are refused.
  is_overloaded_ = (clients >= std::max(kClientsMin, 2 * served_) && !is_draining) || 2 * refused_ > served_;
  is_behind_ = waited >= kLongWait;
  elapsed_ = {};
  served_ = refused_ = 0;
}

}  // namespace atolldb::region
