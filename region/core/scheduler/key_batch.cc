#include "region/core/scheduler/key_batch.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/request/arguments.h"

namespace atolldb::region {

namespace {
// This limits the total size of the requests whose writes a node's unfinished transactions are buffering.
constexpr size_t kOpenDraftBytesMax = 256U << 20;
// A smaller transaction takes no place in the DraftLine.
constexpr size_t kLinedUpBytesMin = 1U << 20;
// Beyond the first two limits, a transaction waits. The second keeps the line moving under a steady load. A
// transaction with locks must not wait, so it is refused, at a higher limit.
constexpr size_t kLineBytesMax = 64U << 20, kLinePassingBytesMax = 8U << 20, kLineLockedBytesMax = 128U << 20;

// Returns whether the operation adds its items whatever items the key has.
bool is_plain_push(const Request& operation) {
  return operation.op == Op::zadd ||
         ((operation.op == Op::lpush || operation.op == Op::rpush) && !arg::OnlyIfListExists::of(operation));
}

// Returns whether a blocked client has to run between an earlier step of a bundle, which has left the key
// with this type, and the operation. Reads outside of groups promise no such order (rule 43).
bool overtakes_blocked(const Request& operation, crdt::Type type, const GroupDraft& draft,
                       const crdt::Replica& stored) {
  if (type == crdt::Type::stream) return operation.op == Op::del;
  if ((type != crdt::Type::list && type != crdt::Type::zset) || is_plain_push(operation)) return false;
  if (reads_key(operation.op))
    return stored.placement().group_of(operation.key).size() != operation.key.size();
  return operation.op != Op::expire ||
         (operation.expiry.gives_deadline() &&
          expiry_time_of(operation.expiry, draft.stamp(), stored.lead()) <= draft.stamp().wall_ms());
}
}  // namespace

KeyBatch::KeyBatch(Term& term, KeyWaits& waits, const Request& first, const KeyDraft::Setting& setting)
    : batch(term.partition.data(), first.key, setting, *term.node.host.interpreter, this),
      name(name_of_transaction(first)),
      term_(term),
      waits_(waits),
      syncs_(term.syncs),
      node_bytes_(term.work.load.open_draft_bytes) {
  if (term.work.grant_observer != nullptr) batch.draft().collect_grants();
  if (waits.locks().is_distant()) batch.widen(kDistantWidth);
}

Result<Batch::Ran> KeyBatch::run(KeyWaits::Waiter& waiter, uint64_t seed, uint64_t& steps_left) {
  running_ = &waiter;
  runs_bundle_ = arg::IsBundle::of(waiter.request);
  Result<Batch::Ran> ran = batch.run(waiter.request, seed, steps_left);
  // The time of a draft with its whole group stands still, so the request starts again only once.
  if (ran && has_paused && has_torn_expiry(waiter)) {
    if (has_flag(waiter.request, TransactionFlag::continues))
      return {cause::kExpiryInOpenDraft,
              "keys that a script does not declare have expired during its transaction; nothing was done"};
    waiter.claim->add_whole_group();
    ran->progress = Batch::Progress::blocked;
  }
  if (!ran || ran->progress != Batch::Progress::paused) {
    types_before_.clear();
    fed_sources_.clear();
    pushed_.clear();
    has_overtaken_blocked_ = false;
  }
  return ran;
}

// Returns whether a key that was first used after a pause has expired, while the draft sees another key alive
// that expires no later. No single time explains such a view.
bool KeyBatch::has_torn_expiry(const KeyWaits::Waiter& waiter) {
  const GroupDraft& draft = batch.draft();
  return waiter.claim && !waiter.removal && draft.passed() > draft.first_time_ms() &&
         draft.passed() >= waiter.claim->expires_ms && !canary("undeclared_key_expires_in_pause");
}

// The time of a draft stands still once it has its whole scope, so the draft may yet revive any key that
// expires later. A lone draft without writes revives nothing, and sees no write that follows another read.
void KeyBatch::delay_expiry(KeyWaits::Waiter& first) {
  KeyClaim& claim = waits_.claim_of(first);
  // Two declared keys with the same TTL must both be alive or both be gone, however long the pause lasts.
  if (!std::exchange(has_paused, true) && !claim.is_whole() && !canary("declared_key_expires_in_pause"))
    for (const Key& key : claim.keys()) batch.draft().pin_time_of(key);
  if (!claim.is_whole() || first.removal)
    claim.expires_ms = batch.draft().first_expiry(!first.removal);
  else if ((!reads_key(first.request.op) || arg::HasCommitStep::of(first.request)) && stored().dated() &&
           !canary("unused_key_expires_in_draft"))
    claim.expires_ms =
        std::min(claim.expires_ms, std::max(term_.node.held.deadlines.first_of(term_.partition.id),
                                            batch.draft().stamp().wall_ms() + 1));
}

bool KeyBatch::take(KeyView key) {
  term_.partition.note_use(key);
  return key == running_->request.key || waits_.take_key(*running_, key);
}

// A request may use the items that it has added itself, because Redis serves blocked clients only between
// commands. A removal or a locked transaction that has begun cannot wait any more. Between sites, a push does
// not wait either, because a queue would then get only one job for each round trip.
bool KeyBatch::admit(const Request& operation) {
  term_.partition.note_listing(operation);
  const AwaitedKeys& awaited = term_.work.awaited;
  if (!awaited.concerns_any()) return true;
  if (runs_bundle_) {
    note_in_bundle(operation);
    if (pushed_.contains(operation.key) && type_of(operation.key) != crdt::Type::none) {
      has_overtaken_blocked_ |= overtakes_blocked(operation, type_of(operation.key), batch.draft(), stored());
      return true;
    }
    if (!reads_key(operation.op) && awaited.concerns(operation.key)) {
      type_of(operation.key);  // The rest of this step may use the items that the step adds.
      pushed_.insert(operation.key);
    }
  }
  const KeyLocks& locks = waits_.locks();
  if (!locks.yields_to_woken(running_->request) || running_->removal ||
      has_flag(running_->request, TransactionFlag::continues))
    return true;
  // The type is recorded before the first write, or a renewed wait would undo a long request again and again.
  if (!reads_key(operation.op) && awaited.concerns(operation.key)) type_of(operation.key);
  if (locks.is_distant() && is_plain_push(operation)) return true;
  if (!locks.waits_for_woken(running_->asker(true), operation.key, operation.op == Op::del, this))
    return true;
  running_->reserved_key = operation.key;
  return false;
}

crdt::Type KeyBatch::type_of(const Key& key) {
  const auto [at, is_new] = types_before_.try_emplace(key, crdt::Type::none);
  if (is_new) at->second = batch.draft().peek_type(key);
  return at->second;
}

void KeyBatch::note_in_bundle(const Request& operation) {
  const AwaitedKeys& awaited = term_.work.awaited;
  if (has_trait(operation.op, op_table::kAddsItems)) {
    if (awaited.has_blocked_move(operation.key)) fed_sources_.insert(operation.key);
  } else if (!fed_sources_.empty()) {
    has_overtaken_blocked_ |=
        awaited.any_upstream(operation.key, [this](KeyView key) { return fed_sources_.contains(key); });
  }
}

// The coordinator cannot tell the transactions of a bundle apart, so each request of a command counts as a
// step of its own, and so does a whole script. A needless refusal only costs the sender round trips (rule
// 50).
void KeyBatch::begin_bundle_step() {
  for (const Key& key : pushed_) types_before_.erase(key);
}

bool KeyBatch::add_part(const Request& part) {
  constexpr size_t kBytesOfLock = 512;
  const size_t added = part.value.size() + (bytes_ == 0 ? kBytesOfLock : 0);
  parts += part.value.empty() ? 0 : 1;
  bytes_ += added;
  return (node_bytes_ += added) <= kOpenDraftBytesMax;
}

bool KeyBatch::try_keep_memory(const Request& transaction) {
  // Simulated nodes with small steps let small transactions wait, too.
  const auto scaled = [this](size_t limit) {
    return limit * std::clamp<size_t>(term_.node.clears.at_once_max, 1, crdt::kClearedAtOnceMax) /
           crdt::kClearedAtOnceMax;
  };
  const size_t bytes = std::max<size_t>(1, batch.memory_bytes());
  if (!memory && bytes < scaled(kLinedUpBytesMin)) return true;
  if (!memory) memory = std::make_shared<DraftLine::Place>(term_.work.draft_line, name, term_.partition.id);
  if (!runs_under_locks(transaction))
    return memory->try_resize(bytes, scaled(kLineBytesMax), scaled(kLinePassingBytesMax));
  // A commit is not refused, because the transaction's other groups may be committed already.
  return memory->try_resize(bytes, is_uncommitted(transaction) ? kLineLockedBytesMax : SIZE_MAX, SIZE_MAX);
}

// The page also visits the keys of the partition's other groups, so none of them may be half merged.
std::optional<Response> KeyBatch::take_and_list(const Request& keys) {
  if (!waits_.take_group(*running_)) return std::nullopt;
  const uint64_t time_ms = stored().time();
  term_.partition.finish_merge();
  if (stored().time() != time_ms) stored().set_time(time_ms);
  Request listing = keys;
  arg::MayCount::set(listing, false);  // The draft's writes and the user's rights apply to single keys.
  Result<Response> page = read_keys(term_.node, term_.partition, listing);
  return page ? std::move(*page) : rejected(page.error());
}

void Neighbours::add_those_of(const KeyWaits::Waiter& joined) {
  if (waits_.empty()) return;
  add_queue(joined.request.key);
  if (!joined.claim) return add_claimants(joined.request.key);
  for (const Key& key : joined.claim->keys()) {
    add_queue(key);
    add_claimants(key);
  }
}

// The pops of woken clients come first, because older requests may be waiting for them.
void Neighbours::add_queue(const Key& key) {
  if (const std::optional<uint64_t> ticket = waits_.first_ticket(key))
    by_ticket_.emplace(waits_.begins_with_woken_pop(key) ? 0 : *ticket, key);
}

void Neighbours::add_claimants(const Key& key) {
  const KeyClaims& claims = waits_.locks().claims;
  if (!claims.has(key, KeyClaim::State::waiting) || !visited_.insert(key).second) return;
  claims.any_on(key, [this](const KeyClaim& claim) {
    if (claim.state() == KeyClaim::State::waiting) add_queue(claim.home());
    return false;
  });
}

std::optional<Key> Neighbours::take_oldest() {
  if (by_ticket_.empty()) return std::nullopt;
  return std::move(by_ticket_.extract(by_ticket_.begin()).value().second);
}

}  // namespace atolldb::region
