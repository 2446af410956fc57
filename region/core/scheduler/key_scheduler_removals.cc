// The part of KeyScheduler that lets a large removal take several updates (docs/internals/replication.md,
// rule 90). The request stays at the head of its queue, and keeps its claim on the key, until its last
// update.

#include <array>

#include "crdt/base/canary.h"
#include "region/core/commit/retries.h"
#include "region/core/operations/reads.h"
#include "region/core/scheduler/key_batch.h"
#include "region/core/scheduler/key_scheduler.h"

namespace atolldb::region {

// Gives the request's new batch the work that no update has done yet.
void KeyScheduler::resume_removal(KeyWaits::Waiter& first, bool is_key_unchanged) {
  RemovalState& state = *first.removal;
  if (!state.rest) state.rest = std::make_shared<LargeRemoval>(first.request);
  if (!is_key_unchanged) state.rest->forget_key();
  state.rest->begin_update();
  state.is_between_updates = false;
  first.is_long_running = true;
  first.batch->batch.set_removal(*state.rest);
}

// A clear leaves out the baselines that its earlier updates carry, so no replica may merge the clear first.
void KeyScheduler::follow_portions(const KeyWaits::Waiter& waiter, crdt::Delta& update) {
  if (const std::optional<Dot>& earlier = waiter.removal->latest_update) update.after.insert(*earlier);
}

// The receipt keeps the sender from repeating the write after a failover. A second LTRIM would count its
// indexes in the shortened list, and remove items that should stay.
void KeyScheduler::submit_portions(const Key& key, KeyWaits::Waiter& first) {
  const Request& request = first.request;
  if (term_.is_damaged()) return fail_first(key, {Errc::unavailable, kBeingRepaired});
  if (may_be_cancelled(term_, request)) return fail_first(key, {Errc::busy, kIdMayBeCancelled});
  first.batch->delay_expiry(first);  // The key cannot be read once it is half merged.
  Batch& batch = first.batch->batch;
  std::optional<crdt::Delta> update = batch.draft().take_update(term_.next_dot());
  ensure(update.has_value(), "a filled draft has writes");
  follow_portions(first, *update);
  const Result<Bytes> encoded = writes_.encode(*update);
  if (!encoded) return fail_first(key, encoded.error());
  Bytes receipt;
  if (is_guarded(request) && !canary("portions_have_no_receipt"))
    Receipts::append(receipt, request, partly_removed({Errc::unavailable, {}}), encoded->size());
  term_.work.watches.note_change(key, term_.now());
  if (const Status committed = writes_.commit_draft(*update, *encoded, receipt, std::array{&request}, {});
      !committed)
    return fail_first(key, committed.error());
  *first.removal = {std::make_shared<LargeRemoval>(batch.removal()), update->dot(), true};
  pause(key, first);
}

}  // namespace atolldb::region
