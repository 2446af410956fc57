#include "region/core/scheduler/key_locks.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/replica/key_fencing.h"
#include "region/core/scheduler/next_expiry.h"
#include "region/request/request_commit.h"
#include "region/request/request_list.h"
#include "region/request/request_receipt.h"

namespace atolldb::region {

namespace {
// A key is kept free this long for a deferred update. Its sender retries much sooner, unless it has gone.
constexpr Duration kArrivalAwaitedFor = Duration::millis(500);

bool is_of_holder(const Request& request) {
  return request.passes_holds && (reads_key(request.op) || is_transaction(request.op));
}

// A transaction that has locks does not wait for other locks. Its reads run, and its writes fail, so no two
// transactions wait for each other. A lock between the parts of a split transaction admits only its owner.
// The others wait, which cannot deadlock, because the owner's next part waits for no other key.
bool is_admitted_by(const Request& request, const KeyClaim& hold, bool hides_keys) {
  if (continues_commit(request)) return true;
  return is_of_holder(request) &&
         (!hides_keys || (is_transaction(request.op) && hold.holder == name_of_transaction(request)));
}

bool yields_to_arrivals(const KeyLocks::Asker& asker) {
  const Request& request = asker.request;
  return !asker.is_short_read() && (is_yielding(request) || runs_script(request.op) || uses_group(request)) &&
         !request.passes_holds && !canary("arrival_reserves_nothing");
}

// Redis serves its blocked clients before the next command, so no read finds their items. Keys outside of
// groups do not promise that, because a waiting read also delays the pushes behind it.
bool is_read_in_group(const Request& request, const Placement& placement) {
  return reads_key(request.op) && (info_of(request.op).site == OpSite::value || runs_on_draft(request.op)) &&
         request.r == 0 && !request.passes_holds &&
         placement.group_of(request.key).size() != request.key.size();
}

// The workers of a queue may take each other's items. If their pops waited, so would the pushes behind them.
bool may_take_from_woken(const Request& request) {
  if (arg::Count::belongs_to(request.op) && request.value == kPopMayBlock) return false;
  return !is_read(request.op) && !request.passes_holds && !has_trait(request.op, op_table::kAddsItems) &&
         !arg::MayBlock::of(request) && !arg::IsWoken::of(request);
}

// Only its operations show whether a script or transaction uses reserved items. Trying it is cheaper than
// waiting only between sites. A transaction that takes a lock waits in advance, because its later requests
// cannot wait.
bool is_checked_by_operation(const Request& request) {
  return (runs_script(request.op) || is_transaction(request.op)) && !is_uncommitted(request) &&
         !has_flag(request, TransactionFlag::goes_on);
}
}  // namespace

Duration extra_lease_of(const Request& transaction) {
  constexpr uint32_t kExtraLeaseMsMax = 120'000;
  return Duration::millis(std::min(commit_step_of(transaction).extra_lease_ms, kExtraLeaseMsMax));
}

bool KeyLocks::passes_tickets(const Asker& asker) const {
  const Request& request = asker.request;
  return asker.is_short_read() || request.passes_holds || is_woken_pop(request) ||
         step_of(request) == MoveStep::finish || members.is_holder(request);
}

// Returns a time at or after that by which the read would expire keys.
uint64_t KeyLocks::time_of_read(const Request* read) const {
  const bool may_raise_time = read != nullptr && !read->seen.empty();
  return 1 + std::max({may_raise_time ? node_.session_time_ms_max() : node_.data_time_ms(),
                       work_.hlc.highest().wall_ms(), partition_.stamp().wall_ms()});
}

// A claim on a whole scope knows only that some key of the partition may expire, so the key itself decides.
bool KeyLocks::hides_keys(const KeyClaim& claim, const Request* read) const {
  if (claim.blocks_reads) return true;
  if (claim.expires_ms == crdt::kNever || canary("read_passes_delayed_expiry")) return false;
  const uint64_t time_ms = time_of_read(read);
  if (claim.expires_ms > time_ms) return false;
  const bool is_of_one_key =
      read != nullptr && info_of(read->op).site == OpSite::value && !runs_on_draft(read->op);
  return !claim.is_whole() || !is_of_one_key || partition_.data().is_half_merged(read->key) ||
         next_expiry_after(partition_.data(), read->key, claim.expires_ms - 1) <= time_ms;
}

bool KeyLocks::is_delaying(const KeyClaim& claim, uint64_t time_ms) const {
  return claim.expires_ms <= time_ms &&
         (claim.state() != KeyClaim::State::pending ||
          (partition_.conditional.waits(claim.dot) && !canary("expiry_passes_pending_draft")));
}

bool KeyLocks::delays_expiry(uint64_t time_ms) const {
  return claims.any([&](const KeyClaim& claim) { return is_delaying(claim, time_ms); });
}

bool KeyLocks::lists_delayed_expiry(const Request& request) const {
  if ((request.op != Op::keys && request.op != Op::dump && request.op != Op::changes) ||
      canary("scan_passes_delayed_expiry"))
    return false;
  const uint64_t time_ms = time_of_read(&request);
  return claims.any([&](const KeyClaim& claim) {
    return is_delaying(claim, time_ms) &&
           (request.op != Op::keys || claim.home().database() == request.key.database());
  });
}

bool KeyLocks::has_delayed_expiry(KeyView key, const Dot& update, uint64_t at_ms) const {
  return claims.any_on(
      key, [&](const KeyClaim& claim) { return claim.dot == update && claim.expires_ms <= at_ms; });
}

// The listing may be waiting for a lock of the asker's own transaction.
bool KeyLocks::yields_to_listing(const Asker& asker) const {
  const Request& request = asker.request;
  if (asker.ticket <= starving_ticket || passes_tickets(asker) ||
      !(runs_script(request.op) || is_transaction(request.op)))
    return false;
  const BytesView id = name_of_transaction(request).substr(0, kTransactionIdBytes);
  const auto is_own = [id](const auto& hold) { return hold.second.claim->holder.starts_with(id); };
  return !(is_transaction(request.op) && !id.empty() && std::ranges::any_of(holds_, is_own)) &&
         !canary("drafts_starve_listing");
}

bool KeyLocks::is_blocked_by(const Asker& asker, const KeyClaim& other, KeyView key) const {
  if (&other == asker.claim) return false;
  const Request& request = asker.request;
  // A transaction that inquires about its lost request still has other locks, for which `other` may wait.
  if (request.passes_holds && is_inquiry(request) && other.state() != KeyClaim::State::running &&
      !canary("inquiry_awaits_rival"))
    return false;
  const bool is_simple_read =
      reads_key(request.op) && !runs_on_draft(request.op) && !asks_for_member(request);
  switch (other.state()) {
    case KeyClaim::State::waiting:
      return (other.ticket < asker.ticket || canary("places_without_tickets")) && !is_simple_read &&
             !passes_tickets(asker) && !canary("undone_draft_has_no_places");
    case KeyClaim::State::running:
      if (canary("paused_draft_has_one_key") && key != other.home()) return false;
      // The draft has checked its watches already, so no other transaction may claim the watched keys now.
      return !(is_simple_read || asker.is_short_read()) || request.op == Op::watch ||
             hides_keys(other, &request);
    case KeyClaim::State::held: {
      // A read that pauses may use the key much later.
      const bool hides = hides_keys(other, &request) || (asker.pauses && other.expires_ms != crdt::kNever);
      if (canary("open_draft_holds_nothing") && !hides) return false;
      return !is_admitted_by(request, other, hides) &&
             (!is_plain_read(request) || asks_for_member(request) || hides);
    }
    case KeyClaim::State::pending:
      return !reads_key(request.op) && partition_.conditional.waits(other.dot) &&
             !canary("write_passes_pending_reader");
    case KeyClaim::State::prepared:
      return !continues_commit(request) && !(reads_key(request.op) && canary("read_passes_prepared"));
    case KeyClaim::State::unlisted:
      break;
  }
  return false;
}

bool KeyLocks::yields_to_woken(const Request& request) const {
  return (may_take_from_woken(request) || is_read_in_group(request, node_.topology.placement)) &&
         !canary("woken_client_overtaken");
}

// A read of a chain's origin waits whatever its ticket, because it may have been queued behind the push.
bool KeyLocks::waits_for_woken(const Asker& asker, const Key& key, bool deletes, EarlierWrites* batch) const {
  if (has_items_for_woken(key, deletes, batch)) return true;
  const auto comes_first = [&](const AwaitedKeys::Move& move, const Key& destination) {
    const bool is_earlier = move.ticket < asker.ticket || (reads_key(asker.request.op) && move.origin == key);
    if (!is_earlier || move.until <= node_.now.monotonic) return false;
    if (!move.has_run) return has_items_for_woken(move.source, false, batch);
    return partition_.conditional.waits_for(destination) || has_items_for_woken(destination, false, batch);
  };
  return work_.awaited.any_move_toward(key, comes_first) && !canary("read_passes_woken_move");
}

// The pops of older nodes are not marked, and would wait for their own reservations.
bool KeyLocks::has_items_for_woken(const Key& key, bool deletes, EarlierWrites* batch) const {
  const bool is_changed = batch != nullptr && batch->has_changed(key);
  if (is_changed && canary("batch_hides_pushed_item")) return false;
  const bool are_pops_marked = node_.compatibility.allows(Feature::woken_pops);
  const auto is_wanted = [&](bool as_sorted_set) {
    return (are_pops_marked && work_.awaited.is_reserved(key, as_sorted_set, node_.now.monotonic)) ||
           (is_changed && work_.awaited.has_waits(key, as_sorted_set));
  };
  const bool as_list = is_wanted(false), as_sorted_set = is_wanted(true);
  if ((!as_list && !as_sorted_set) || partition_.data().is_half_merged(key)) return false;
  const crdt::Type type = batch != nullptr ? batch->type_of(key) : partition_.data().type(key);
  // Only DEL waits for a stream's readers, because scripts that add and trim would each wait for a round
  // trip.
  if (type == crdt::Type::stream) return as_list && deletes;
  return (as_list && type == crdt::Type::list) || (as_sorted_set && type == crdt::Type::zset);
}

bool KeyLocks::must_not_begin(const Asker& asker, const Key& key) const {
  const Request& request = asker.request;
  if (!gatherings.empty() && !reads_key(request.op) && !is_of_holder(request) &&
      gatherings.delays(key, node_.now.monotonic))
    return true;
  return work_.awaited.may_reserve_any() && !(is_distant() && is_checked_by_operation(request)) &&
         yields_to_woken(request) && waits_for_woken(asker, key, request.op == Op::del);
}

bool KeyLocks::is_kept(const Asker& asker, const Key& key) const {
  return claims.any_on(key, [&](const KeyClaim& other) { return is_blocked_by(asker, other, key); }) ||
         (!arrivals_.empty() && yields_to_arrivals(asker) && arrivals_.contains(key)) ||
         (!asker.is_in_draft && must_not_begin(asker, key));
}

// A prepared update may be acknowledged, so a read of all keys waits for those that were prepared before it.
bool KeyLocks::blocks_listing(const Asker& asker) const {
  const Request& request = asker.request;
  if (claims.empty() || !has_trait(request.op, op_table::kListsKeys | op_table::kReadsPartition))
    return false;
  const bool is_of_one_key = has_trait(request.op, op_table::kByCursorWithoutKey) && !request.key.empty();
  return (!is_of_one_key || canary("conflicts_await_other_keys")) &&
         ((claims.has_prepared_before(asker.ticket) && !canary("scan_misses_prepared")) ||
          lists_delayed_expiry(request));
}

bool KeyLocks::blocks(const Asker& asker) const {
  return blocks_listing(asker) || yields_to_listing(asker) ||
         (members.blocks(asker.request) && !canary("held_member_is_free")) ||
         is_kept(asker, asker.request.key);
}

bool KeyLocks::blocks_key(const Asker& asker, const Key& key) const {
  return is_unsettled(asker.request, key) || is_kept(asker, key);
}

// KeyWaits makes the same checks for the request's own key.
bool KeyLocks::is_unsettled(const Request& request, const Key& key) const {
  if (partition_.conditional.waits_for(key)) return !canary("draft_takes_pending_key");
  if (partition_.data().is_half_merged(key)) return true;
  return !reads_key(request.op) &&
         ((has_own_uncommitted(key) && !leaves_commit_to_last(request) &&
           !canary("draft_takes_uncommitted_key")) ||
          members.holds_any_of(key) ||
          !partition_.commits.committed().covers(partition_.backlog.journalled_of(key)));
}

bool KeyLocks::blocks_group(const Asker& asker) const {
  const Key& home = asker.request.key;
  const Placement& placement = node_.topology.placement;
  const UpdateScope scope = scope_of(asker.request);
  const auto is_inside = [&](KeyView key) { return placement.contains(scope, key); };
  const auto is_pending = [&](const auto& write) {
    return is_inside(write.second.key) || std::ranges::any_of(write.second.more_keys, is_inside);
  };
  const auto may_be_lost = [&](const auto& update) {
    const auto is_of_scope = [&](const auto& of_key) { return is_inside(of_key->key()); };
    return is_ours(update.first.actor) && (is_of_scope(update.second.of_key) ||
                                           std::ranges::any_of(update.second.of_more_keys, is_of_scope));
  };
  const auto is_awaited = [&](const auto& arrival) { return is_inside(arrival.first); };
  return claims.any_in(scope, [&](const KeyClaim& other) { return is_blocked_by(asker, other, home); }) ||
         std::ranges::any_of(partition_.conditional.pending(), is_pending) ||
         partition_.data().is_half_merged() ||
         (!reads_key(asker.request.op) &&
          std::ranges::any_of(partition_.commits.uncommitted(), may_be_lost)) ||
         (yields_to_arrivals(asker) && std::ranges::any_of(arrivals_, is_awaited));
}

// A failover may lose this region's uncommitted updates, yet keep a script or transaction that has read them.
// Updates of other regions do not count, because those regions would send them again.
bool KeyLocks::has_own_uncommitted(KeyView key) const {
  const auto is_of_region = [this](const crdt::DotSet::Entry& entry) { return is_ours(entry.actor); };
  if (std::ranges::any_of(partition_.commits.bulk().entries(), is_of_region)) return true;
  const auto of_key = partition_.commits.uncommitted_of(key);
  return of_key != nullptr && std::ranges::any_of(partition_.commits.uncommitted(), [&](const auto& one) {
           return one.second.is_among(of_key) && is_ours(one.first.actor);
         });
}

bool KeyLocks::blocks_weak_write(KeyView key) const {
  return claims.any_on(key, [](const KeyClaim& claim) { return claim.state() != KeyClaim::State::waiting; });
}

bool KeyLocks::blocks_reads(KeyView key) const {
  return claims.any_on(key, [this](const KeyClaim& claim) { return hides_keys(claim, nullptr); });
}

// -- Holds

void KeyLocks::begin_hold(const Request& transaction, std::shared_ptr<KeyClaim> claim,
                          std::shared_ptr<KeyBatch> open) {
  claim->holder = name_of_transaction(transaction);
  claim->blocks_reads = !is_uncommitted(transaction) && !canary("hidden_key_is_read");
  claim->set_state(KeyClaim::State::held);
  holds_[transaction.key] = {held_until(), std::move(claim), std::move(open)};
  holds_last_until_ = std::min(holds_last_until_, held_until());
}

// The transaction takes its place in the serial order while it has all its locks. A group that is only read
// is unlocked soon afterwards, so from then on no read may see the old state of a written group.
void KeyLocks::grant_hold(const Request& transaction, Bytes lock_name, bool has_writes) {
  Hold& hold = holds_.at(transaction.key);
  hold.extra_lease = extra_lease_of(transaction);
  hold.until = hold.until + hold.extra_lease;
  hold.claim->holder = std::move(lock_name);
  hold.claim->blocks_reads = has_writes && !canary("read_passes_written_lock");
}

void KeyLocks::renew_hold(const Key& key, BytesView name) {
  const auto at = holds_.find(key);
  if (at != holds_.end() && at->second.claim->holder.starts_with(name))
    at->second.until = held_until() + at->second.extra_lease;
}

void KeyLocks::drop_hold(const Key& key, BytesView name) {
  const auto at = holds_.find(key);
  if (at != holds_.end() && at->second.claim->holder == name) holds_.erase(at);
}

bool KeyLocks::is_locked_by(KeyView key, BytesView transaction_id) const {
  return claims.any_on(key, [transaction_id](const KeyClaim& claim) {
    return claim.state() != KeyClaim::State::prepared && claim.holder.starts_with(transaction_id);
  });
}

KeyLocks::Hold KeyLocks::end_hold(const Request& transaction) {
  Hold hold = std::move(holds_.extract(transaction.key).mapped());
  hold.claim->set_state(KeyClaim::State::unlisted);
  return hold;
}

KeyClaim* KeyLocks::held_by(const Request& transaction) const {
  const auto at = is_transaction(transaction.op) ? holds_.find(transaction.key) : holds_.end();
  const bool is_own = at != holds_.end() && at->second.claim->holder == name_of_transaction(transaction);
  return is_own ? at->second.claim.get() : nullptr;
}

bool KeyLocks::holds_any_for(const Request& request) const {
  const auto is_own = [&](const auto& hold) {
    return hold.second.claim->holder == name_of_transaction(request);
  };
  return is_transaction(request.op) && std::ranges::any_of(holds_, is_own);
}

bool KeyLocks::is_any_held(const KeyClaim& claim) const {
  if (!holds_any()) return false;
  if (claim.is_whole())
    return claims.any_in(claim.scope(),
                         [](const KeyClaim& other) { return other.state() == KeyClaim::State::held; });
  return std::ranges::any_of(claim.keys(), [this](const Key& key) { return is_held(key); });
}

bool KeyLocks::is_in_use(KeyView key) const {
  return claims.any_on(key, [](const KeyClaim& claim) {
    return claim.state() != KeyClaim::State::waiting && claim.state() != KeyClaim::State::pending;
  });
}

bool KeyLocks::passes_hold(const Request& request) const {
  if (!is_of_holder(request)) return false;
  if (!is_held(request.key)) return claims.has(request.key, KeyClaim::State::waiting);
  return claims.any_on(request.key, [&](const KeyClaim& other) {
    return other.state() == KeyClaim::State::held &&
           is_admitted_by(request, other, hides_keys(other, &request));
  });
}

// -- Updates

void KeyLocks::keep_until_applied(std::unique_ptr<KeyClaim> claim, const Dot& update) {
  claim->dot = update;
  claim->set_state(KeyClaim::State::pending);
  pending_.push_back(std::move(claim));
}

void KeyLocks::delay_expiry_until_applied(const KeyClaim& of_draft, const Dot& update) {
  constexpr uint64_t kPendingMsMax = 60'000;  // A later expiry is not worth the copy of the claim.
  if (of_draft.expires_ms == crdt::kNever || of_draft.expires_ms > time_of_read(nullptr) + kPendingMsMax)
    return;
  auto claim = std::make_unique<KeyClaim>(claims, of_draft.home(), of_draft.scope().is_wide);
  claim->add_keys_of(of_draft);
  claim->expires_ms = of_draft.expires_ms;
  keep_until_applied(std::move(claim), update);
}

bool KeyLocks::erases_locked_keys(const crdt::Delta& update) const {
  return crdt::erases_range(partition_.data(), update, [&](const crdt::KeyTest& is_in_range) {
    return claims.any([&](const KeyClaim& claim) {
      return (claim.state() == KeyClaim::State::running || claim.state() == KeyClaim::State::held) &&
             claim.home().database() == update.key.database() &&
             (claim.is_whole() || std::ranges::any_of(claim.keys(), is_in_range));
    });
  });
}

bool KeyLocks::defers_arrival(const crdt::Delta& update) {
  if (claims.empty() && arrivals_.empty()) return false;
  // A prepared update is complete, so it merges with this update as a concurrent write does.
  for (const auto& [key, parts] : update.sections())
    claims.any_on(key, [](const KeyClaim& claim) {
      claim.has_met_arrival = claim.has_met_arrival || claim.state() == KeyClaim::State::prepared;
      return false;
    });
  const bool is_taken = erases_locked_keys(update) || update.any_key([this](const Key& key) {
    return (is_in_transaction(key) && !canary("arrival_enters_busy_key")) || is_held(key);
  });
  const Placement& placement = node_.topology.placement;
  const Instant now = node_.now.monotonic, until = is_taken ? now + kArrivalAwaitedFor : now;
  const auto is_reserved = [&](const Key& key) {
    const auto at = arrivals_.find(key);
    return at != arrivals_.end() && at->second > now;
  };
  if (!is_taken && !update.any_key(is_reserved)) return false;
  for (const auto& [key, parts] : update.sections()) {
    if (is_taken)
      arrivals_[key] = until;
    else if (!placement.by_slots || canary("reservation_ends_early"))
      claims.has_freed |= arrivals_.erase(key) > 0;
  }
  // A group's updates enter in order, so its reservations end together, in the first tick in which no update
  // waits. Otherwise scripts on several keys would take turns in stopping the stream after each update.
  const UpdateScope scope{update.key, placement.is_wide(update.key, update.more, &crdt::Section::key)};
  for (auto& [key, reserved_until] : arrivals_)
    if (placement.contains(scope, key)) reserved_until = until;
  return is_taken;
}

bool KeyLocks::concerns_arrival(KeyView key) const {
  return is_in_use(key) || (!arrivals_.empty() && arrivals_.contains(Key(key)));
}

std::set<NodeNumber> KeyLocks::expire(Instant due, std::vector<Key>& released) {
  std::set<NodeNumber> senders;
  // A transaction can have thousands of holds, which are too many to visit in every tick.
  if (due >= holds_last_until_) {
    holds_last_until_ = Instant{INT64_MAX};
    std::erase_if(holds_, [&](const auto& hold) {
      const bool has_expired = due >= hold.second.until;
      if (!has_expired) {
        holds_last_until_ = std::min(holds_last_until_, hold.second.until);
        return false;
      }
      released.push_back(hold.first);
      senders.insert(hold.second.claim->sender);
      return true;
    });
  }
  members.expire(due, released);
  std::erase_if(arrivals_, [&](const auto& arrival) { return due >= arrival.second; });
  std::erase_if(pending_, [this](const auto& claim) { return !partition_.conditional.waits(claim->dot); });
  return senders;
}

}  // namespace atolldb::region
