#include "region/core/scheduler/commit_records.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/transaction_records.h"
#include "region/core/commit/follows_expiry.h"
#include "region/core/operations/grant_list.h"
#include "region/core/operations/reads.h"
#include "region/core/scheduler/group_draft.h"
#include "region/request/limit_errors.h"

namespace atolldb::region {

namespace {
// A prepared group asks for its decision after this time. Normally the deciding group has come first.
constexpr Duration kFirstInquiryAfter = Duration::millis(500);
constexpr Duration kSettledAgainEvery = Duration::millis(200);
constexpr const char* kRecordIsChanging = "the transaction's record cannot be used yet; try again soon";

size_t encoded_size_max(const std::vector<Key>& keys) {
  constexpr size_t kBytesBesideKey = 8;
  size_t bytes = 0;
  for (const Key& key : keys) bytes += key.size() + kBytesBesideKey;
  return bytes;
}
}  // namespace

// -- Writing records

Result<Key> CommitRecords::record_key_of(KeyView home, BytesView lock_name) const {
  if (lock_name.size() < kTransactionIdBytes) return {Errc::invalid, "the transaction has no id"};
  const Placement& placement = term_.node.topology.placement;
  Key key = transaction_record_of(placement.group_of(home), lock_name.substr(0, kTransactionIdBytes));
  if (key.size() <= kKeyBytesMax && placement.are_in_one_group(key, home)) return key;
  return {
      Errc::too_large,
      with_key_named("a transaction on several groups can write only keys with a hash tag, or of at most " +
                         std::to_string(kKeyBytesMax - kReplyRecordHeadBytes) + " bytes",
                     home.bytes())};
}

// The prepared update removes its own record, so it has to be encoded again if that record needs more chunks.
Result<Bytes> CommitRecords::encode_prepared(crdt::Delta& update, KeyView key,
                                             const TransactionRecord& record) {
  constexpr size_t kBytesBesideKeys = 64, kSpareChunks = 16;
  const Dot record_dot{update.dot().actor, update.dot().counter + 1};
  add_removal_of_chunks(update, key, record_dot, 0, 1);
  std::vector<crdt::PackedItems> packed = update.packed;
  Result<Bytes> bytes = writes_.encode(update);
  if (!bytes) return bytes;
  const size_t record_bytes = bytes->size() + record.home.size() + encoded_size_max(record.peers) +
                              encoded_size_max(record.locked) + kBytesBesideKeys;
  if (record_bytes <= TransactionRecord::kChunkBytes) return bytes;
  update.packed = std::move(packed);
  add_removal_of_chunks(update, key, record_dot, 1,
                        record_bytes / TransactionRecord::kChunkBytes + kSpareChunks);
  return crdt::encode(update, term_.node.compatibility.dot_form());
}

Status CommitRecords::add_record_to(std::optional<crdt::Delta>& update, KeyWaits::Waiter& last,
                                    CommitStep& step, Response& response) {
  const Key& home = last.request.key;
  const bool prepares = step.role == CommitRole::prepare;
  if (!term_.node.compatibility.allows(Feature::commits_across_groups))
    return {Errc::busy, kUpgradeIsUnknown};
  if (step.role > CommitRole::decide || (prepares ? step.peers.size() != 1 : step.peers.empty()))
    return {Errc::invalid, "a prepared group names one deciding group, which names all prepared groups"};
  if (!step.parts.empty() && step.parts.size() != step.peers.size())
    return {Errc::invalid, "a decision describes all its prepared groups, or none"};
  const Result<Key> key = record_key_of(home, name_of_transaction(last.request));
  if (!key) return key.error();
  if (entries_.contains(*key)) return {Errc::invalid, "the transaction has a record in this group already"};
  step.stamp = std::max(canary("decision_ignores_prepares") ? crdt::Hlc() : step.stamp, term_.next_stamp());
  Dot dot = term_.next_dot();
  if (prepares && step.is_stamped) {
    const PreparedState state{update ? Dot{dot.actor, dot.counter + 1} : Dot(), step.stamp};
    response.values.insert(response.values.begin(), encode_versioned(kCommitVersion, state));
  }
  if (prepares && !update) return ok();
  TransactionRecord record{term_.node.region, home, step.peers};
  if (!prepares) cuts_.begin_part(step.stamp);
  if (!prepares && step.is_stamped) {
    record.stamp = step.stamp;
    record.parts = step.parts;
  }
  const KeyClaim& claim = waits_.claim_of(last);
  if (prepares) {
    record.locked.assign(claim.keys().begin(), claim.keys().end());
    record.is_wide = claim.scope().is_wide;
    Result<Bytes> prepared = encode_prepared(*update, *key, record);
    if (!prepared) return prepared.error();
    record.update = std::move(*prepared);
    update.reset();
    ++dot.counter;
  }
  if (!update) {
    std::vector<KeyView> keys{home};
    if (claim.outsider()) keys.emplace_back(*claim.outsider());
    if (!step.receipts.empty()) keys.emplace_back(step.busy_key);
    update = join_with_empty_sections({}, std::move(keys), dot);
    update->contexts = {term_.partition.data().clock()};
  }
  add_record(*update, *key, record, term_.next_stamp());
  return ok();
}

// A region that has the decision can therefore complete every addition of the transaction.
crdt::Prerequisites CommitRecords::prerequisites_of_decision(const CommitStep& step) const {
  crdt::Prerequisites records;
  for (size_t i = 0; i < step.parts.size(); ++i)
    if (const auto& [record, kinds] = step.parts[i];
        kinds.adds && record.counter != 0 && !canary("decision_passes_records"))
      records.push_back({term_.node.topology.placement.partition_of_key(step.peers[i]), record});
  return records;
}

void CommitRecords::note_logged(KeyWaits::Waiter& last, CommitStep&& step, const Dot& dot,
                                GrantList& grants) {
  const Request& request = last.request;
  const Key key = record_key_of(request.key, name_of_transaction(request)).value();
  const bool decides = step.role == CommitRole::decide;
  OpenRecord& entry = entries_[key];
  entry.settlement = std::make_shared<Settlement>(Settlement{key,
                                                             request.key,
                                                             std::move(step.peers),
                                                             decides,
                                                             step.is_stamped ? step.stamp : crdt::Hlc(),
                                                             std::move(step.parts),
                                                             {term_.partition.id, dot}});
  entry.stamp = step.stamp;
  entry.is_pending_decision = decides;
  entry.since = entry.due = term_.now();
  if (decides) return;
  entry.due = entry.due + kFirstInquiryAfter + term_.node.peers.distance() * 3 + extra_lease_of(request);
  entry.syncs = term_.syncs;
  entry.grants = grants.take();
  lock(entry, last.claim, dot);
  entry.claim->ticket = waits_.last_ticket();
  term_.partition.reserved_dots.emplace(entry.reserved, key);
}

void CommitRecords::lock(OpenRecord& entry, std::shared_ptr<KeyClaim> claim, const Dot& record_dot) {
  entry.claim = std::move(claim);
  entry.claim->blocks_reads = true;
  entry.claim->set_state(KeyClaim::State::prepared);
  entry.claim->dot = entry.reserved = reserved_dot_of(record_dot);
  // An inherited write may be a decision or a removal, and then may have the first dot of its actor.
  if (entry.reserved.counter > 0 && !canary("watermark_passes_prepared"))
    term_.reserved_dots.insert(entry.reserved);
}

// -- Following the stored records

void CommitRecords::load() {
  loaded_revision_ = term_.node.revision.number;
  if (canary("election_forgets_prepared")) return;
  for (const auto& [dot, write] : term_.partition.conditional.pending()) {
    const bool is_wide = term_.node.topology.placement.is_wide(write.key, write.more_keys);
    const auto inherit = [&, record_dot = dot](const Key& key) {
      if (!is_transaction_record(key) || chunk_number_in(key) != 0 || entries_.contains(key)) return;
      auto claim = std::make_shared<KeyClaim>(waits_.locks().claims, key, is_wide);
      claim->add_whole_group();
      lock(entries_[key], std::move(claim), record_dot);
    };
    inherit(write.key);
    std::ranges::for_each(write.more_keys, inherit);
  }
  for (const Key& key : find_records(term_.node, term_.partition))
    if (!entries_.contains(key)) read_entry(key);
}

// Once a region is gone, all other regions have the same updates of it, and so come to the same outcome.
bool CommitRecords::may_end(const TransactionRecord& record) const {
  const NodeState& node = term_.node;
  return record.region == node.region ||
         (node.revision.step_of(record.region) == topology::RegionStep::gone && node.region_serves() &&
          !canary("gone_region_keeps_records"));
}

void CommitRecords::read_entry(KeyView key) {
  std::optional<StoredRecord> stored = read_record(term_.partition, key);
  erase(key);
  if (!stored || !may_end(stored->record)) return;
  TransactionRecord& record = stored->record;
  const bool is_own = record.region == term_.node.region;
  // The updates of a gone region are not streamed, so they need no prerequisites. A decision without a
  // timestamp may stem from a region that left long ago, and its updates would now revive old values.
  if (!is_own) record.parts.clear();
  if (!is_own && record.is_decision() && record.stamp == crdt::Hlc{}) record.peers.clear();
  OpenRecord& entry = entries_[Key(key)];
  entry.since = entry.due = term_.now();
  entry.settlement = std::make_shared<Settlement>(Settlement{Key(key),
                                                             record.home,
                                                             std::move(record.peers),
                                                             record.is_decision(),
                                                             record.stamp,
                                                             std::move(record.parts),
                                                             {term_.partition.id, stored->dot}});
  if (record.is_decision() || !is_own) return;
  auto claim = std::make_shared<KeyClaim>(waits_.locks().claims, record.home, record.is_wide);
  for (const Key& locked : record.locked) claim->add(locked);
  if (record.locked.empty()) claim->add_whole_group();
  lock(entry, std::move(claim), stored->dot);
}

void CommitRecords::erase(KeyView key) {
  const auto at = entries_.find(key);
  if (at == entries_.end()) return;
  cuts_.lose_part(key);
  if (const OpenRecord& entry = at->second; entry.claim) {
    entry.claim->set_state(KeyClaim::State::unlisted);
    term_.reserved_dots.erase(entry.reserved);
    if (term_.partition.data().clock().contains(entry.reserved))
      term_.partition.reserved_dots.erase(entry.reserved);
  }
  entries_.erase(at);
}

bool CommitRecords::is_changing(KeyView key) const {
  const Partition& partition = term_.partition;
  return partition.conditional.waits_for(key) || partition.staging.is_merging() ||
         partition.data().is_half_merged();
}

// Requires: the record has an entry.
void CommitRecords::report_if_due(KeyView key) {
  if (is_changing(key)) return;
  if (!entries_.find(key)->second.settlement) read_entry(key);
  const auto at = entries_.find(key);
  if (at == entries_.end() || term_.now() < at->second.due) return;
  at->second.due = term_.now() + kSettledAgainEvery;
  term_.work.settlements.push_back(at->second.settlement);
}

void CommitRecords::note_committed(KeyView key) {
  const auto at = entries_.find(key);
  if (at == entries_.end()) return;
  if (OpenRecord& entry = at->second; std::exchange(entry.is_pending_decision, false))
    cuts_.end_part(key, entry.stamp, entry.settlement->decision.dot);
  report_if_due(key);
}

std::vector<FeedCuts::OpenPart> CommitRecords::open_parts() const {
  std::vector<FeedCuts::OpenPart> parts;
  for (const auto& [key, entry] : entries_)
    if (entry.claim || entry.is_pending_decision) parts.push_back({key, entry.stamp});
  return parts;
}

void CommitRecords::tick() {
  settle_deferred();
  const topology::Revision& revision = term_.node.revision;
  if (loaded_revision_ != revision.number && !revision.regions.empty() &&
      check_is_not_merging(term_.partition))
    load();
  if (term_.now() < next_look_ || (entries_.empty() && term_.partition.reserved_dots.empty())) return;
  next_look_ = term_.now() + kSettledAgainEvery;
  std::vector<Key> due;
  for (const auto& [key, entry] : entries_)
    if (!entry.settlement || entry.due <= term_.now()) due.push_back(key);
  for (const Key& key : due) report_if_due(key);
  fill_lost_reservations();
}

// If an election has superseded a record, nobody else knows its reserved dot. The gap would keep this
// process's updates off the fast paths.
void CommitRecords::fill_lost_reservations() {
  const crdt::DotSet& clock = term_.partition.data().clock();
  std::erase_if(term_.partition.reserved_dots, [&](const auto& reservation) {
    const auto& [dot, key] = reservation;
    if (clock.contains(dot)) return true;
    const Dot record_dot{dot.actor, dot.counter + 1};
    return !term_.reserved_dots.contains(dot) && clock.contains(record_dot) && !is_changing(key) &&
           !read_record(term_.partition, key) && remove(key, record_dot, 1, dot).has_value();
  });
}

std::optional<CommitRecords::Undecided> CommitRecords::oldest_undecided() const {
  std::optional<Undecided> oldest;
  for (const auto& [key, entry] : entries_)
    if (entry.claim && entry.settlement && (!oldest || term_.now() - entry.since > oldest->waited))
      oldest = {Bytes(transaction_id_in(key)),
                term_.node.topology.placement.partition_of_key(entry.settlement->peers.front()),
                term_.now() - entry.since};
  return oldest;
}

// -- Ending transactions

bool CommitRecords::may_write() const { return term_.may_enter() && term_.quorum.reaches(); }

void CommitRecords::settle(const Request& request, const ReplyTo& to, Instant deadline, const Admit& admit) {
  using enum SettleAction;
  const auto reply = [&](const Status& done) {
    term_.replies.send(to, done ? Response() : rejected(done.error()));
  };
  const std::optional<SettleAction> action = SettleActionArg::of(request);
  if (!action) return reply({Errc::invalid, "a transaction is settled with an action from 0 to 5"});
  if (action == renew) {
    waits_.locks().renew_hold(request.key, BytesView(request.value).substr(0, kTransactionIdBytes));
    return reply(ok());
  }
  if (action == unlock || action == abort) waits_.locks().drop_hold(request.key, request.value);
  const Result<Key> key = record_key_of(request.key, request.value);
  if (action == unlock || !key) return reply(ok());
  Ending ending =
      decode_ending(action == apply || action == forget ? BytesView(request.value).substr(kTransactionIdBytes)
                                                        : BytesView());
  const bool may_get_record = action == inquire && !canary("inquiry_ignores_lock") &&
                              waits_.locks().is_locked_by(request.key, transaction_id_in(*key));
  if (may_get_record || !term_.verdicts.all_held() || is_changing(*key)) {
    const auto at = entries_.find(*key);
    if ((action == apply || action == abort) && at != entries_.end() && at->second.claim &&
        !canary("outcome_awaits_repetition")) {
      at->second.deferred = action;
      at->second.deferred_ending = std::move(ending);
      has_deferred_ = true;
    }
    return reply({Errc::busy, kRecordIsChanging});
  }
  // The reply waits for the record's uncommitted updates, among which is any earlier apply.
  const auto answer = [&](Response&& response) {
    if (term_.is_damaged()) return reply({Errc::unavailable, kBeingRepaired});
    reads_.answer({.op = Op::settle, .key = *key, .r = request.r}, to, deadline, std::move(response));
  };
  if (action == inquire) return answer(answer_to_inquiry(*key));
  std::optional<StoredRecord> stored = read_record(term_.partition, *key);
  if (term_.is_damaged()) return reply({Errc::unavailable, kBeingRepaired});
  if (!stored) erase(*key);
  if (action == apply && !stored) return answer({});
  if (!stored || stored->record.is_decision() != (action == forget)) return reply(ok());
  if (stored->record.region != term_.node.region) {
    const Status ended = end_departed(*key, *stored, *action, admit);
    return ended ? answer({}) : reply(ended);
  }
  if (action != apply)
    return reply(remove(*key, stored->dot, stored->chunks,
                        action == forget ? term_.next_dot() : reserved_dot_of(stored->dot),
                        ending.prerequisites));
  PendingAnswer pending = writes_.answer_to(request, to, deadline, {});
  if (const Status applied = enter_prepared(*key, *stored, ending, {&pending, 1}); !applied) reply(applied);
}

// A decision names all groups of its transaction, so reading it for each of them would take quadratic time.
// Another region's record counts even if this node has not yet heard that the region is gone.
Response CommitRecords::answer_to_inquiry(KeyView key) {
  const auto of_decision = [](crdt::Hlc stamp, bool moves, const crdt::Prerequisite& decision) {
    return Response{
        .found = true,
        .value = encode(Ending{stamp, moves ? crdt::Prerequisites{decision} : crdt::Prerequisites()})};
  };
  if (const auto at = entries_.find(key); at != entries_.end() && at->second.settlement)
    if (const Settlement& known = *at->second.settlement; known.is_decision && !known.peers.empty())
      return of_decision(known.stamp, !known.parts.empty(), known.decision);
  const std::optional<StoredRecord> stored = read_record(term_.partition, key);
  if (!stored) erase(key);
  if (!stored || !stored->record.is_decision()) return {.found = stored.has_value()};
  const TransactionRecord& record = stored->record;
  if (record.region != term_.node.region && record.stamp == crdt::Hlc{}) return {};
  return of_decision(record.stamp, !record.parts.empty(), {term_.partition.id, stored->dot});
}

// The prepared update enters like any update of its region. A removal gets a dot of this region, because
// another region may have applied the update under the reserved dot, and may not have passed it on yet.
Status CommitRecords::end_departed(KeyView key, const StoredRecord& stored, SettleAction action,
                                   const Admit& admit) {
  if (!may_end(stored.record) || !may_write()) return {Errc::busy, kRecordIsChanging};
  if (action != SettleAction::apply || term_.partition.data().clock().contains(reserved_dot_of(stored.dot)))
    return remove(key, stored.dot, stored.chunks, term_.next_dot());
  if (!admit(stored.record.update)) return {Errc::busy, kRecordIsChanging};
  erase(key);
  return ok();
}

void CommitRecords::settle_deferred() {
  if (!has_deferred_ || !term_.verdicts.all_held() || term_.partition.data().is_half_merged()) return;
  std::vector<std::pair<Instant, Key>> oldest_first;
  for (const auto& [key, entry] : entries_)
    if (entry.deferred) oldest_first.emplace_back(entry.since, key);
  std::ranges::sort(oldest_first);
  has_deferred_ = !oldest_first.empty();
  for (const auto& [since, key] : oldest_first) {
    const auto at = entries_.find(key);
    if (at == entries_.end() || is_changing(key) || !may_write()) continue;
    const std::optional<SettleAction> action = std::exchange(at->second.deferred, std::nullopt);
    const Ending ending = std::move(at->second.deferred_ending);
    std::optional<StoredRecord> stored = read_record(term_.partition, key);
    if (term_.is_damaged() || !stored || stored->record.is_decision()) continue;
    // After a failure, the Settler's next request tries again.
    if (action == SettleAction::apply)
      std::ignore = enter_prepared(key, *stored, ending, {});
    else if (action == SettleAction::abort)
      std::ignore = remove(key, stored->dot, stored->chunks, reserved_dot_of(stored->dot));
  }
}

// The update is unconditional, because its outcome is certain. If it is lost in a failover, the record stays,
// and the next coordinator enters the same update again.
Status CommitRecords::enter_prepared(KeyView key, StoredRecord& stored, const Ending& ending,
                                     std::span<PendingAnswer> answers) {
  Bytes& bytes = stored.record.update;
  if (!may_write()) return {Errc::busy, kRecordIsChanging};
  // The first prerequisite is the decision. It always fits, because the record was larger.
  if (!crdt::add_prerequisites(ending.prerequisites, bytes) && !ending.prerequisites.empty())
    std::ignore = crdt::add_prerequisites({ending.prerequisites.front()}, bytes);
  const Result<crdt::Delta> update = term_.partition.decode(bytes);
  if (!update) return update.error();
  const auto at = entries_.find(key);
  // Replicas look for conflicts only in the updates that may have missed another update, or an expired value.
  const bool may_miss_expired = term_.partition.data().dated() &&
                                (update->omitted > 0 || follows_expiry(*update)) &&
                                !canary("prepared_update_hides_expired");
  const bool has_seen_all = !may_miss_expired && at != entries_.end() && at->second.syncs == term_.syncs &&
                            (!at->second.claim->has_met_arrival || canary("prepared_update_stays_fresh"));
  const Epoch epoch = has_seen_all || !term_.epoch.made(update->dot()) ? Epoch() : kLoneEpoch;
  const crdt::Hlc stamp = ending.stamp == crdt::Hlc{} ? term_.next_stamp() : ending.stamp;
  cuts_.begin_part(stamp);
  const Update entering{update->key, update->dot(), {term_.next_stamp(), {}, bytes, epoch}, &*update};
  if (committer_.commit(entering, answers) != Merged::merged) return {Errc::busy, kRecordIsChanging};
  cuts_.end_part(key, stamp, update->dot());
  GrantObserver* observer = term_.work.grant_observer;
  if (observer != nullptr && at != entries_.end() && !at->second.grants.empty())
    observer->after_grants(term_.partition, term_.epoch, update->dot(), std::move(at->second.grants));
  erase(key);
  return ok();
}

Status CommitRecords::remove(KeyView key, const Dot& record_dot, size_t chunks, const Dot& dot,
                             const crdt::Prerequisites& prerequisites) {
  const crdt::Delta removal = removal_of_record(key, record_dot, chunks, dot);
  Bytes bytes = crdt::encode(removal);
  if (!may_write() || !crdt::add_prerequisites(prerequisites, bytes) ||
      committer_.commit({key, dot, {term_.next_stamp(), {}, bytes}, &removal, false}) != Merged::merged)
    return {Errc::busy, kRecordIsChanging};
  cuts_.drop_part(key);
  erase(key);
  return ok();
}

}  // namespace atolldb::region
