#include "region/core/quorum/replicator.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/quorum/follower_gaps.h"
#include "region/core/replica/predecessors.h"

namespace atolldb::region {

namespace {
constexpr uint64_t kHandoverEntriesMax = 4096, kHandoverBytesMax = 4U << 20;
constexpr Duration kStreamPatience = Duration::seconds(2), kAskForSyncEvery = Duration::seconds(1);
constexpr size_t kPumpBytes = 512U << 10;
// This window is divided by the number of partitions in which a returned node lags. With full windows,
// the replies to that node's clients would queue behind seconds of old updates.
constexpr uint64_t kCatchUpWindowBytes = 1U << 20, kCatchUpShareBytesMin = 4U << 10;
constexpr size_t kAppendFixedBytes = 96;              // an Append's size without its request id and its delta
constexpr size_t kLargeAppendSpareBytes = 64U << 10;  // A frame that outgrows its memory would be copied.
constexpr size_t kSharedAppendBytesMax = 2048;
}  // namespace

crdt::DotSet Replicator::recount_arrivals() {
  if (!may_have_arrivals_ && term_.partition.commits.bulk().empty()) return {};
  crdt::DotSet arrivals = term_.partition.uncommitted_arrivals();
  may_have_arrivals_ = !arrivals.empty();
  return arrivals;
}

bool Replicator::send_newest(const Dot& dot, const Entry& entry, const SetHints& hints, bool may_stream) {
  // A candidate's writes with W = 1 (rule 35) are sent only after it has won the election.
  if (!term_.active) return false;
  const bool is_own = dot.actor.node == term_.node.self;
  may_have_arrivals_ = may_have_arrivals_ || !is_own;
  if (term_.quorum.followers().empty()) return false;
  Newest newest{{term_.epoch, entry, hints.over, hints.replaced, 0,
                 !is_own || entry.pending() ? recount_arrivals() : crdt::DotSet()},
                hints};
  const auto copies = may_stream ? lane_.add_newest(dot) : std::span<const NodeStreams::Copy>();
  if (copies.empty()) lane_.release();
  for (const NodeStreams::Copy& copy : copies) send(copy.node, copy.number, newest);
  if (!copies.empty() && lane_.has_all_followers()) return true;
  for (Follower& follower : term_.quorum.followers())
    if (std::ranges::count(copies, follower.node, &NodeStreams::Copy::node) == 0) pump(follower, &newest);
  return !copies.empty();
}

bool Replicator::awaits_own_log(const Dot& dot) const {
  const HugeUpdate::Logged* huge = term_.work.huge_update.find(term_.now());
  return huge != nullptr && huge->partition == term_.partition.id && huge->dot == dot &&
         (term_.node.journal.durable <= huge->at || canary("huge_update_stays_withheld"));
}

// Gives the turn for a huge update to the first healthy voter that lacks the update. Returns the update's dot
// if `follower` has to wait for that voter, and otherwise nullptr.
const Dot* Replicator::pass_turn(const Follower& follower) {
  HugeUpdate& turns = term_.work.huge_update;
  const HugeUpdate::Logged* huge = turns.find(term_.now());
  if (huge == nullptr || huge->partition != term_.partition.id) return nullptr;
  const auto is_next = [&](const Follower& one) {
    const Peer* peer = term_.node.peers.find(one.node);
    return one.rings != 0 && peer != nullptr && peer->up && peer->vote && !peer->full &&
           !peer->is_catching_up() && !one.judged.contains(huge->dot) &&
           !one.stream.acked().contains(huge->dot);
  };
  const auto& all = term_.quorum.followers();
  const auto next = std::ranges::find_if(all, is_next);
  turns.note_being_sent(next != all.end());
  return turns.followers_take_turns(term_.now()) && next->node != follower.node ? &huge->dot : nullptr;
}

// `number` is 0 for a follower outside the lane.
void Replicator::send(NodeNumber to, uint64_t number, Newest& newest) {
  const StreamedUpdate& update = newest.update;
  if (const ReplyTo* forward = newest.hints.forward; forward != nullptr && forward->via == to) {
    const SetHints none;
    Newest without_value{update, none};
    without_value.update.entry.delta.remove_suffix(newest.hints.value_bytes);
    without_value.update.value_of_forward = forward->token;
    return send(to, number, without_value);
  }
  Outgoing& out = term_.work.out;
  const Entry& entry = update.entry;
  const size_t bytes =
      kAppendFixedBytes + entry.request_id.size() + entry.delta.size() + entry.found_items.size();
  // A large update is encoded into each frame, because sharing one encoding would copy it twice more.
  if (number == 0 || bytes >= kSharedAppendBytesMax || !update.is_encodable())
    return out.send(to,
                    Append{term_.partition.id,
                           update.epoch,
                           {entry},
                           update.over,
                           update.replaced,
                           update.value_of_forward,
                           update.before,
                           number},
                    bytes);
  if (newest.encoded.empty()) {
    newest.encoded.reserve(bytes);
    encode(update, newest.encoded);
  }
  out.stream(to, number, term_.partition.id, newest.encoded);
}

// The window stays as it is if commits wait for this follower, or if tick() may have opened it.
void Replicator::limit_catch_up(Follower& follower, const Peer& peer) const {
  const auto can_commit = [this](const Follower& one) {
    const Peer* other = term_.node.peers.find(one.node);
    return one.rings != 0 && other != nullptr && other->up && other->vote && !other->is_catching_up();
  };
  const bool is_needed =
      1 + std::ranges::count_if(term_.quorum.followers(), can_commit) < int64_t{term_.quorum.members().w()};
  if (is_needed || peer.full || canary("catch_up_floods_link")) return;
  follower.stream.limit_window(
      std::max(kCatchUpWindowBytes / peer.lagging_partitions, kCatchUpShareBytesMin));
}

// After a restart, the backlog may again have the whole history, including fences that later writers had
// forgotten. Such updates merge correctly only in their original order, so an empty replica gets a sync (rule
// 107).
bool Replicator::needs_rows(const Follower& follower) const {
  return began_with_fences_ && follower.stream.acked().empty() && !canary("forgotten_fence_replayed") &&
         term_.partition.backlog.can_deliver(term_.partition.data().clock());
}

void Replicator::pump(Follower& follower, Newest* newest) {
  ensure(term_.active, "only an active coordinator sends updates");
  const Peer* peer = term_.node.peers.find(follower.node);
  if (peer == nullptr || !peer->up || needs_rows(follower)) return;
  Backlog& backlog = term_.partition.backlog;
  if (follower.gap != Follower::Gap::none ||
      follower.stream.behind(backlog) > term_.node.clears.replayed_into_gap_max)
    follow_gap(term_, follower);
  if (follower.gap == Follower::Gap::withheld) return;
  if (peer->is_catching_up()) limit_catch_up(follower, *peer);
  sequences_.clear();
  const bool gets_all = follower.rings != 0 || canary("learners_get_all");
  const Dot* withheld = pass_turn(follower);
  const auto may_leave = [&](const Backlog::Entry& entry) {
    return (gets_all || term_.partition.commits.committed().contains(entry.dot)) &&
           !awaits_own_log(entry.dot) && (withheld == nullptr || *withheld != entry.dot);
  };
  follower.stream.take(term_.now(), backlog, kPumpBytes, may_leave, sequences_);
  if (sequences_.empty()) return;
  if (newest != nullptr && sequences_.front() == backlog.end() - 1) return send(follower.node, 0, *newest);
  std::vector<std::pair<uint64_t, Backlog::Sendable>> read;
  read.reserve(sequences_.size());
  for (const uint64_t sequence : sequences_) {
    if (auto sendable = backlog.borrow(backlog.at(sequence)))
      read.emplace_back(sequence, std::move(*sendable));
    else
      backlog.lose(backlog.at(sequence));  // The log no longer has the update, so only a sync can send it.
  }
  EarlierArrivals earlier(backlog, recount_arrivals(), backlog.end() - follower.stream.behind(backlog));
  Append append{term_.partition.id, term_.epoch, {}};
  // The updates are split into several messages, because a replica serves its clients only between messages.
  size_t bytes = 0;
  for (const auto& [sequence, sendable] : read) {
    append.entries.push_back(sendable.entry(term_.epoch));
    bytes += sendable.record.delta.size();
    if (sendable.record.verdict != Verdict::none) bytes += sendable.record.request_id.size();
    if (bytes < term_.node.clears.append_bytes_max && sequence != read.back().first) continue;
    append.before = earlier.up_to(sequence);
    term_.work.out.send(follower.node, append,
                        bytes < LargeUpdates::kBytesMin ? 0 : bytes + kLargeAppendSpareBytes);
    append.entries.clear();
    bytes = 0;
  }
}

// A replica with a full disk accepts only removals. If no write can commit without that replica, its stream's
// window is opened fully, so that the writes that it has refused do not block the removals behind them.
void Replicator::tick(Follower& follower) {
  const NodeState& node = term_.node;
  const auto is_full = [&](const Follower& one) { return node.peers.find(one.node)->full; };
  const auto has_room = [&](const Follower& one) { return node.peers.up(one.node) && !is_full(one); };
  const Instant judged_at = term_.now() - node.peers.delay(node.now, follower.node);
  const Duration patience = kStreamPatience + node.peers.merge_pause(node.now);
  if (follower.stream.stalled(judged_at, term_.partition.backlog, patience)) follower.stream.rewind();
  if (is_full(follower) &&
      1 + std::ranges::count_if(term_.quorum.followers(), has_room) < int64_t{term_.quorum.members().w()})
    follower.stream.open_window();
  pump(follower);
  ask_for_sync(follower);
}

void Replicator::ask_for_sync(Follower& follower) {
  // A promise that names updates missing here counts only once W replicas have the election's decisions on
  // conditional writes (rule 12). That may take this sync, so the sync does not wait for the promise.
  const bool has_promised =
      follower.promise_counts || (follower.open_promise && term_.verdicts.waits_for_exchange());
  if (!has_promised || term_.now() - follower.exchange_asked < kAskForSyncEvery) return;
  const crdt::DotSet& all = term_.partition.data().clock();
  if (canary("replica_not_exchanged") || follower.stream.acked().covers(all)) return;
  follower.exchange_asked = term_.now();
  if (term_.partition.backlog.can_deliver(crdt::minus(all, follower.stream.acked())) && !needs_rows(follower))
    return;
  term_.work.out.send(follower.node, NeedExchange{term_.partition.id, term_.epoch});
  // A follower that keeps up with the stream is in a gap, too, once its sync proves to be long.
  const auto& holds = term_.work.sync_holds.all();
  if (const auto hold = holds.find(follower.node);
      hold != holds.end() && hold->second.clocks.contains(term_.partition.id))
    follow_gap(term_, follower);
}

bool Replicator::nearly_has_all(NodeNumber node) const {
  const Follower* follower = term_.quorum.find(node);
  if (follower == nullptr || !follower->promise_counts) return false;
  const Backlog& backlog = term_.partition.backlog;
  const uint64_t behind = follower->stream.behind(backlog);
  if (behind > kHandoverEntriesMax ||
      backlog.bytes_between(backlog.end() - behind, backlog.end()) > kHandoverBytesMax)
    return false;
  // The replica needs only the updates that this node has synced, because no reply depends on the other
  // updates. On a full disk, those may stay unsynced for a long time.
  const crdt::DotSet& acked = follower->stream.acked();
  const crdt::DotSet& needed = term_.quorum.own_durable();
  return acked.covers(needed) || backlog.can_deliver(crdt::minus(needed, acked));
}

}  // namespace atolldb::region
