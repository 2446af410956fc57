// A coordinator runs the transactions of a key, and keeps its watches: rule 24.

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/replica/expiry.h"
#include "region/core/coordinator/coordinator.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/transaction_draft.h"

namespace atolldb::region {

namespace {
// A turn of a transaction has this many steps for each row that the node clears at once: about 10 ms in all.
// Simulated nodes that clear in small steps therefore pause small transactions, too.
constexpr uint64_t kStepsOfTurnByRow = 3'000;
// Only the first turn is that long, so that small transactions need not pause and can share an update. Every
// request of another key waits for a turn, so the turns of a large transaction are this much shorter.
constexpr uint64_t kShortTurnsInTurn = 10;
// A draft is large if it has changed this many rows for each row that the node clears at once, or has this
// many bytes of replies. A node lets one large draft grow at a time, which bounds their memory.
constexpr size_t kRowsOfLargeDraftByRow = 130, kReplyBytesOfLargeDraft = 64U << 20;
constexpr const char* kHoldHasEnded =
    "the transaction has lost its hold on the key: its earlier commands on the key have taken effect, and "
    "this command has not";
constexpr const char* kHoldOfPreviewHasEnded =
    "the command has lost its hold on one of its keys, and nothing was done; try again";
constexpr size_t kTransactionsOfBatchMax = 64;
constexpr size_t kClaimantBytesMax = 32;
// Other keys get dots while a transaction pauses. Its provisional dots lie this far ahead of theirs.
constexpr uint64_t kProvisionalAhead = uint64_t{1} << 32;

uint64_t steps_of_turn(const NodeState& node, bool is_short) {
  return kStepsOfTurnByRow *
         std::max<uint64_t>(1, node.clears.at_once_max / (is_short ? kShortTurnsInTurn : 1));
}

BytesView argument(const Request& request, size_t index) {
  return index < request.args.size() ? BytesView(request.args[index]) : BytesView();
}

// A transaction must draw the same random members as its previews.
uint64_t seed_of(const Request& transaction, Prng& random) {
  if (!transaction.passes_holds) return random.next();
  return read_big_endian(name_of_transaction(transaction).substr(0, sizeof(uint64_t)));
}

// When a read of the key may next change without a write. After concurrent writes in several regions, single
// members, fields or increments can expire before the time that TTL reports.
uint64_t first_expiry(crdt::Replica& data, KeyView key, const Dot& next) {
  if (!data.dated()) return crdt::kNever;
  const crdt::Life life = crdt::life_of(data, key);
  // The removal is only computed, and never merged.
  return life.present ? std::min(life.until_ms, crdt::remove_expired(data, key, next).next_ms) : crdt::kNever;
}
}  // namespace

struct BegunTransaction {
  BegunTransaction(const crdt::Replica& data, KeyView key, Interpreter& interpreter,
                   const TransactionDraft::Setting& setting)
      : draft(data, key, interpreter, setting) {}

  TransactionDraft draft;
  // The state at the transaction's first pause. After an exchange or the key's expiry, it must begin again.
  std::optional<uint64_t> exchanges;
  uint64_t expires_ms = crdt::kNever;
};

// -- watches

uint64_t Coordinator::expiry_of(KeyView key) {
  return partition_.data().dated() ? crdt::life_of(partition_.data(), key).until_ms : crdt::kNever;
}

// The version says nothing of what other coordinators have done, nor of rows that an exchange has brought. So
// the token names the epoch and counts the exchanges.
Bytes Coordinator::watch_token(uint64_t version, uint64_t expires_ms) const {
  Bytes token;
  for (const uint64_t number :
       {version, expires_ms, exchanges_, epoch_.number, uint64_t{raw(epoch_.node)} << 32 | epoch_.start})
    append_big_endian(token, number);
  return token;
}

// Requires: the replica has been told the time.
bool Coordinator::watch_holds(const Request& request) const {
  const BytesView token = argument(request, 0);
  if (token.size() < 2 * sizeof(uint64_t)) return false;
  const uint64_t version = read_big_endian(token.substr(0, sizeof(uint64_t)));
  const uint64_t expires_ms = read_big_endian(token.substr(sizeof(uint64_t), sizeof(uint64_t)));
  if (token != watch_token(version, expires_ms)) return canary(Canary::watch_survives_takeover);
  return partition_.data().time() < expires_ms &&
         work_.watches.holds(request.key, version, argument(request, 1), node_.now.monotonic);
}

// A new watch is answered like a read. Otherwise the client's next read could reach an earlier coordinator,
// and show an older value than the one that the watch protects. The answer that a watch holds needs the
// replicas' confirmation, too; the other answers promise nothing.
void Coordinator::watch(const Request& request, const ReplyTo& to, Instant deadline) {
  const Instant now = node_.now.monotonic;
  const BytesView claimant = argument(request, 1);
  if (request.amount < 0 || request.amount > static_cast<int64_t>(WatchAction::release) ||
      claimant.size() > kClaimantBytesMax)
    return replies_.reject(to, Errc::invalid,
                           "a watch has an action from 0 to 3, and a claim's name at most 32 bytes");
  const auto action = static_cast<WatchAction>(request.amount);
  partition_.tell_time();
  const Dot next{node_.actor(), partition_.last_of(node_.actor()) + 1};
  Response response;
  if (action == WatchAction::begin)
    response.value = watch_token(work_.watches.begin(request.key, now),
                                 first_expiry(partition_.data(), request.key, next));
  else if (action == WatchAction::release)
    work_.watches.release(request.key, claimant);
  else
    response.found = watch_holds(request);
  if (action == WatchAction::begin ? canary(Canary::watch_on_unsettled_rows) : !response.found)
    return replies_.send(to, std::move(response));
  if (action == WatchAction::claim) work_.watches.claim(request.key, claimant, now);
  answer_read(request, to, deadline, std::move(response));
}

// -- transactions

void Coordinator::run_due_transactions() {
  while (const std::optional<Key> key = key_waits_.take_due()) {
    run_transactions(*key);
    key_waits_.run_released([this](const auto&... request) { execute(request...); });
  }
}

// Gives the key's first transaction one portion of work, or runs the batch that stands first.
void Coordinator::run_transactions(const Key& key) {
  if (key_waits_.next_batched(key) != nullptr) return run_batch(key);
  KeyWaits::Waiter* first = key_waits_.next_transaction(key);
  if (first == nullptr) return key_waits_.end_turn(key);
  if (!may_begin_draft()) return key_waits_.pause(key);
  if (!begin_or_resume(*first)) return key_waits_.end_turn(key);
  const std::shared_ptr<BegunTransaction> begun = first->begun;
  if (!try_grow(begun)) return key_waits_.pause(key);
  TransactionDraft& draft = begun->draft;
  const bool may_leave_queue = snapshot_reads_.takes(first->request);
  uint64_t steps_left = steps_of_turn(node_, may_leave_queue || begun->exchanges.has_value());
  auto progress = draft.run(first->request, steps_left);
  if (progress && !work_.kept_replies.has_room_for(first->request, draft.reply_bytes()))
    progress = Error{Errc::busy, kNoRoomToKeepReplies};
  const bool pauses = progress && *progress == TransactionDraft::Progress::paused;
  if (pauses && may_leave_queue) {
    snapshot_reads_.add(key_waits_.take_first(key));
    return key_waits_.end_turn(key);
  }
  if (!progress) {
    key_waits_.refuse(key_waits_.take_first(key), progress.error());
  } else if (!pauses && is_preview(first->request)) {
    end_preview(key, draft);
  } else if (!pauses) {
    // The clock of a transaction that has paused is too old for those that came meanwhile.
    end_transactions(key, draft, begun->exchanges ? 0 : steps_left);
  } else if (!begun->exchanges) {
    begun->exchanges = exchanges_;
    begun->expires_ms = expiry_of(key);
  }
  work_.scripts.spend(ScriptBudget::kStep * static_cast<int64_t>(draft.take_script_steps()));
  if (!pauses) return key_waits_.end_turn(key);
  work_.large_updates.note(node_.now.monotonic, draft.rows_changed());
  key_waits_.pause(key);
}

void Coordinator::read_snapshot(const Key& key) {
  if (!active_ || deposed()) return;
  const crdt::Hlc stamp = next_stamp();
  std::optional<SnapshotReads::Ended> ended =
      snapshot_reads_.run(key, stamp, steps_of_turn(node_, true), !key_waits_.blocks_reads(key));
  work_.scripts.spend(ScriptTurns::kAtOnce);  // ends this turn of the loop
  if (!ended) return;
  if (ended->response.outcome != Outcome::done)
    return replies_.send(ended->waiter.to, std::move(ended->response));
  mark_if_stale(ended->waiter.request, ended->response);
  std::vector<Ran> ran;
  ran.push_back({std::move(ended->waiter), std::move(ended->response)});
  std::optional<crdt::Delta> nothing;
  end_batch(std::move(ran), nothing, stamp);
}

// Returns false if the draft is large and has to wait for another large draft of this node.
bool Coordinator::try_grow(const std::shared_ptr<BegunTransaction>& begun) {
  const size_t rows_max = kRowsOfLargeDraftByRow * std::max<size_t>(1, node_.clears.at_once_max);
  if (begun->draft.rows_changed() <= rows_max && begun->draft.reply_bytes() <= kReplyBytesOfLargeDraft)
    return true;
  if (work_.large_draft.expired()) work_.large_draft = begun;
  return work_.large_draft.lock() == begun;
}

// Gives the waiter a draft, and the replica that draft's time. False: the waiter has been answered.
//
// A paused transaction begins again if an exchange may have changed its key, or if the key has expired: other
// regions may remove the key from then on, although the transaction may be about to prolong it.
bool Coordinator::begin_or_resume(KeyWaits::Waiter& waiter) {
  const Key key = waiter.request.key;
  if (!waiter.request.seen.empty() && partition_.data().dated()) raise_to_seen(waiter.request);
  const crdt::Hlc stamp = next_stamp();
  if (const BegunTransaction* begun = waiter.begun.get()) {
    const bool exchanged = begun->exchanges.value_or(exchanges_) != exchanges_;
    if (!exchanged && stamp.wall_ms() < begun->expires_ms) {
      partition_.data().set_time(begun->draft.stamp().wall_ms());
      return true;
    }
  }
  if (work_.out.refused_forwards().overtakes(waiter.to)) {
    key_waits_.refuse(key_waits_.take_first(key), {Errc::unavailable, kWouldOvertake});
    return false;
  }
  if ((waiter.request.amount & kTransactionContinues) != 0 && !key_waits_.is_holder(waiter.request)) {
    const char* why = is_preview(waiter.request) ? kHoldOfPreviewHasEnded : kHoldHasEnded;
    key_waits_.refuse(key_waits_.take_first(key), {Errc::busy, why});
    return false;
  }
  partition_.data().set_time(stamp.wall_ms());
  if (!argument(waiter.request, 0).empty() && !watch_holds(waiter.request)) {
    replies_.send(key_waits_.take_first(key).to, Response{});
    return false;
  }
  const Dot provisional{node_.actor(), partition_.last_of(node_.actor()) + kProvisionalAhead};
  waiter.begun = std::make_shared<BegunTransaction>(
      partition_.data(), key, *node_.host.interpreter,
      TransactionDraft::Setting{provisional, stamp, dot_sharing(), seed_of(waiter.request, work_.prng)});
  return true;
}

// A preview is answered like a read. It fails if a full disk would refuse its writes, so that the transaction
// does not remove a member from one key and then fail to add it to this one.
void Coordinator::end_preview(const Key& key, TransactionDraft& draft) {
  KeyWaits::Waiter waiter = key_waits_.take_first(key);
  partition_.data().note_passed(draft.passed());
  if (!node_.store.has_room()) {
    const auto update = draft.take_update({node_.actor(), partition_.last_of(node_.actor()) + 1});
    if (update && !crdt::only_removes(*update)) return key_waits_.refuse(waiter, {Errc::full, why_no_room()});
  }
  key_waits_.begin_hold(waiter.request);
  Response response = draft.take_response();
  response.number = 0;
  mark_if_stale(waiter.request, response);
  // No replica has to confirm a preview that only takes a hold, or that follows a confirmed one under its
  // hold.
  const bool follows = (waiter.request.amount & kTransactionContinues) != 0;
  if ((waiter.request.value.empty() || follows) && !node_.held.damaged.contains(partition_.id))
    return replies_.send(waiter.to, std::move(response));
  std::vector<Ran> ran;
  ran.push_back({std::move(waiter), std::move(response)});
  std::optional<crdt::Delta> nothing;
  end_batch(std::move(ran), nothing, draft.stamp());
}

void Coordinator::send_kept_replies(const Request& request, const ReplyTo& to) {
  std::optional<Response> portion = work_.kept_replies.take_portion(request, node_.now.monotonic);
  if (portion) return replies_.send(to, std::move(*portion));
  replies_.reject(to, Errc::not_found,
                  "the key has got another coordinator, or the client has read too slowly");
}

// The key's first transaction has ended. Those behind it share its update, as far as the steps last.
void Coordinator::end_transactions(const Key& key, TransactionDraft& draft, uint64_t steps_left) {
  std::vector<Ran> ran;
  std::optional<Response> response = draft.take_response();
  while (response) {
    if (response->number != 0) work_.watches.note_change(key, node_.now.monotonic);
    KeyWaits::Waiter waiter = key_waits_.take_first(key);
    if ((waiter.request.amount & kTransactionGoesOn) != 0) key_waits_.begin_hold(waiter.request);
    mark_if_stale(waiter.request, *response);
    ran.push_back({std::move(waiter), std::move(*response)});
    const KeyWaits::Waiter* next = key_waits_.next_transaction(key);
    if (next == nullptr || steps_left == 0 || ran.size() == kTransactionsOfBatchMax ||
        !may_share_draft(*next))
      break;
    if (argument(next->request, 0).empty() || watch_holds(next->request))
      response = draft.run_next(next->request, steps_left);
    else
      response = Response{};
  }
  partition_.data().note_passed(draft.passed());
  std::optional<crdt::Delta> update =
      draft.take_update({node_.actor(), partition_.last_of(node_.actor()) + 1});
  end_batch(std::move(ran), update, next_stamp());
}

// On a full disk each transaction is an update of its own, since it may only remove.
bool Coordinator::may_share_draft(const KeyWaits::Waiter& next) const {
  if (is_preview(next.request) || next.request.passes_holds || work_.kept_replies.is_full()) return false;
  return node_.store.has_room() && dot_sharing() == crdt::DotSharing::within_rows &&
         !has_seen_later(next.request) && !work_.out.refused_forwards().overtakes(next.to);
}

}  // namespace atolldb::region
