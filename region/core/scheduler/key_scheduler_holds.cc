// The part of KeyScheduler that keeps a transaction's draft open between its requests, and that ends such a
// draft with a record (rule 108, "One commit across groups", in docs/internals/replication/commit.md).

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "region/core/commit/retries.h"
#include "region/core/scheduler/key_batch.h"
#include "region/core/scheduler/key_scheduler.h"
#include "region/core/scheduler/next_expiry.h"
#include "region/core/state/cut_off.h"
#include "region/request/request_receipt.h"

namespace atolldb::region {

namespace {

// Returns whether a key may have expired since the holder's committed draft has seen it.
bool has_expiry_since_draft(const Term& term, const KeyClaim& claim) {
  const crdt::Replica& data = term.partition.data();
  if (claim.drafted_ms == 0 || !data.dated()) return false;
  const uint64_t now_ms = term.next_stamp().wall_ms();
  if (claim.is_whole()) return term.node.held.deadlines.first_of(term.partition.id) <= now_ms;
  return std::ranges::any_of(claim.keys(), [&](const Key& key) {
    return data.is_half_merged(key) || next_expiry_after(data, key, claim.drafted_ms) <= now_ms;
  });
}

}  // namespace

const char* KeyScheduler::why_hold_is_lost(const Request& request) {
  const bool follows_commit =
      has_flag(request, TransactionFlag::continues) && !stays_open(request) && !request.value.empty();
  if (!follows_commit) return kDraftWasLost;
  return "the transaction has lost its hold on the key: its earlier commands on the key have taken effect, "
         "and "
         "this command has not";
}

bool KeyScheduler::takes_only_removals() const {
  return !term_.node.store.has_room() || needs_full_disk(term_.node, term_.quorum.members());
}

// Gives a request that is about to begin the hold of its transaction, and refuses it at the holds of others.
Status KeyScheduler::check_holds(KeyWaits::Waiter& first) {
  const Request& request = first.request;
  const KeyLocks& locks = waits_.locks();
  const bool continues = has_flag(request, TransactionFlag::continues), is_holder = locks.is_holder(request);
  if (is_wide(request) && !term_.node.compatibility.allows(Feature::wide_updates))
    return {Errc::busy, kUpgradeIsUnknown};
  if (continues && !is_holder && canary("lost_draft_commits")) return ok();
  if (is_holder) waits_.end_hold(first);
  const bool is_held_by_other = first.claim ? locks.is_any_held(*first.claim) : locks.is_held(request.key);
  if ((continues && !is_holder) || (is_held_by_other && !is_plain_read(request)))
    return {Errc::busy, why_hold_is_lost(request)};
  if (continues && reads_key(request.op) && !request.value.empty() && first.claim &&
      has_expiry_since_draft(term_, *first.claim))
    return {Errc::busy, "one of the transaction's keys has expired since its writes"};
  const bool drops_parts = !continues && first.batch && first.batch->parts > 0;
  if (!continues) first.batch = nullptr;
  if (!continues && first.claim) first.claim->expires_ms = crdt::kNever;
  // A duplicate of the transaction's first request must not replace the draft that later requests built up.
  if (drops_parts && stays_open(request) && !request.value.empty()) return {Errc::busy, kDraftWasLost};
  // A delayed request of an earlier attempt may have dropped the buffered writes, or added to them.
  const bool only_renews = stays_open(request) && request.value.empty() && arg::PartsBefore::of(request) == 0;
  if (!only_renews && arg::PartsBefore::of(request) != (first.batch ? first.batch->parts : 0))
    return {Errc::busy, kDraftWasLost};
  return ok();
}

// Ends one request of a transaction, and keeps its writes buffered. The request fails if a full disk would
// refuse them, so that a transaction does not remove a member from one key and then fail to add it here.
void KeyScheduler::keep_open(Finished&& part, const std::shared_ptr<KeyBatch>& open) {
  const Request& request = part.waiter.request;
  GroupDraft& draft = open->batch.draft();
  // Only the first commands need a read quorum. Afterwards, the transaction's lock keeps the key unchanged.
  // Later commands on several keys may have taken a further key. A commit across groups confirms all its
  // reads with its last request to the group.
  const bool has_commit_step = arg::HasCommitStep::of(request);
  const bool has_several_keys = part.waiter.claim && part.waiter.claim->has_several();
  const bool needs_confirming =
      (open->parts == 0 || has_several_keys) && !request.value.empty() && !has_commit_step;
  if (!open->add_part(request)) return waits_.refuse(part.waiter, {Errc::busy, kOpenDraftsTooLarge});
  if (takes_only_removals() && !draft.only_removes())
    return waits_.refuse(part.waiter, {Errc::full, writes_.why_no_room()});
  open->delay_expiry(part.waiter);
  waits_.begin_hold(part.waiter, stays_open(request) ? open : nullptr);
  if (has_commit_step) grant_lock(part, *open);
  // A transaction that may still wait for other locks must not keep their holders' drafts from growing.
  if (!has_flag(request, TransactionFlag::continues) && open->is_growing()) term_.work.large_draft.reset();
  term_.partition.data().note_passed(draft.passed());
  if (!needs_confirming && !term_.is_damaged()) {
    term_.work.kept_replies.keep_rest(request, part.response, term_.work.prng, term_.now());
    return term_.replies.send(part.waiter.to, std::move(part.response));
  }
  finish({&part, 1}, std::nullopt);
}

// A delayed copy of the first request could take the lock again after it has ended. The grant tells the two
// locks apart.
void KeyScheduler::grant_lock(Finished& part, const KeyBatch& open) {
  const Request& request = part.waiter.request;
  Bytes name(name_of_transaction(request));
  name.resize(continues_commit(request) ? kLockNameBytes : kTransactionIdBytes);
  if (name.size() < kLockNameBytes)
    append_big_endian(name, (canary("grants_are_equal") ? 0 : term_.work.prng.next()) | 1);
  const bool has_writes = open.batch.draft().has_writes();
  LockState state{name.substr(kTransactionIdBytes), has_writes ? 1 + open.batch.memory_bytes() : 0,
                  open.batch.reply_bytes(), term_.node.compatibility.allows(Feature::transaction_stamps),
                  term_.node.has_other_regions() ? open.batch.draft().write_kinds() : WriteKinds()};
  if (commit_step_of(request).shows_replies && state.reply_bytes <= kShownReplyBytesMax)
    state.replies = open.batch.copy_replies();
  part.response.values.push_back(encode_versioned(kCommitVersion, state));
  waits_.locks().grant_hold(request, std::move(name), has_writes);
}

// Every replica takes a record from its reserve, so this is the last point at which a full disk can refuse.
void KeyScheduler::submit_with_record(Finished& last, CommitStep&& step, std::optional<crdt::Delta>&& update,
                                      GrantList& grants) {
  if (update && takes_only_removals() && !crdt::only_removes(*update))
    return waits_.refuse(last.waiter, {Errc::full, writes_.why_no_room()});
  if (const Status added = records_.add_record_to(update, last.waiter, step, last.response); !added)
    return waits_.refuse(last.waiter, added.error());
  // A sender guards nothing once its topology says N = 1, which may be before this node hears of the change.
  // If an election supersedes an unguarded record, that record stays in the conflict journal for ever.
  const bool may_be_superseded =
      !term_.quorum.followers().empty() || term_.node.rings.moves(term_.partition.id);
  if (Request& request = last.waiter.request;
      update && !request.id && may_be_superseded && !canary("record_stays_unguarded")) {
    const uint64_t made_ms = time_for_receipts(term_);
    request.id = make_receipt_id(term_.node.region, term_.node.self, made_ms, term_.work.prng.next());
    request.attempt = 1;
  }
  const std::optional<Dot> dot = update ? std::optional(update->dot()) : std::nullopt;
  finish({&last, 1}, std::move(update), step.role == CommitRole::decide ? &grants : nullptr,
         records_.prerequisites_of_decision(step));
  if (dot && term_.next_dot() > *dot) records_.note_logged(last.waiter, std::move(step), *dot, grants);
}

// Returns the forwarded transactions that the step commits, as far as their receipts need them (rule 119).
std::vector<Request> KeyScheduler::take_carried(CommitStep& step) const {
  std::vector<Request> carried;
  carried.reserve(step.receipts.size());
  for (CarriedReceipt& receipt : step.receipts)
    carried.push_back(
        {.op = Op::forwarded_transaction,
         .key = step.busy_key,
         .value = std::move(receipt.response),
         .id = make_receipt_id(term_.node.region, receipt.sender, receipt.made_ms, receipt.nonce)});
  return carried;
}

// Returns whether the sender of the request, or of a transaction that it carries, may have repeated its
// write. The receipts of an unguarded update could enter after an inquiry has missed them.
bool KeyScheduler::is_late(const Finished& one) const {
  const auto is_cancelled = [this](const Request& request) { return may_be_cancelled(term_, request); };
  if (is_cancelled(one.waiter.request)) return true;
  return !one.carried.empty() &&
         (!is_guarded(one.waiter.request) ||
          (std::ranges::any_of(one.carried, is_cancelled) && !canary("cancelled_forward_commits")));
}

// Checks the draft's update as a commit would, and drops it. Only version 0.6 asks for that.
void KeyScheduler::end_dry_run(const Key& key, GroupDraft& draft) {
  if (std::optional<crdt::Delta> update = draft.take_update(term_.next_dot())) {
    const auto dropped = term_.work.counted.conflicts_dropped;
    const Result<Bytes> encoded = writes_.encode(*update);
    term_.work.counted.conflicts_dropped = dropped;
    if (!encoded) return fail_first(key, encoded.error());
    if (takes_only_removals() && !crdt::only_removes(*update))
      return fail_first(key, {Errc::full, writes_.why_no_room()});
  }
  term_.replies.send(waits_.take_first(key).to, Response{});
  waits_.end_turn(key);
}

}  // namespace atolldb::region
