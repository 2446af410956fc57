#include "region/core/quorum/replicator.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/replica/predecessors.h"

namespace atolldb::region {

namespace {
constexpr uint64_t kHandoverEntriesMax = 4096, kHandoverBytesMax = 4U << 20;
constexpr Duration kStreamPatience = Duration::seconds(2), kAskForSyncEvery = Duration::seconds(1);
constexpr size_t kPumpBytes = 512U << 10;
// This window is divided by the number of partitions in which a returned node lags. With full windows,
// the replies to that node's clients would queue behind seconds of old updates.
constexpr uint64_t kCatchUpWindowBytes = 1U << 20, kCatchUpShareBytesMin = 4U << 10;
constexpr size_t kAppendFixedBytes = 96;  // an Append's size without its request id and its delta
constexpr size_t kSharedAppendBytesMax = 1024;
}  // namespace

crdt::DotSet Replicator::recount_arrivals() {
  if (!may_have_arrivals_ && term_.partition.commits.bulk().empty()) return {};
  crdt::DotSet arrivals = term_.partition.uncommitted_arrivals();
  may_have_arrivals_ = !arrivals.empty();
  return arrivals;
}

void Replicator::send_newest(const Dot& dot, const Entry& entry, const SetHints& hints) {
  // A candidate's writes with W = 1 (rule 35) are sent only after it has won the election.
  if (!term_.active) return;
  const bool is_own = dot.actor.node == term_.node.self;
  may_have_arrivals_ = may_have_arrivals_ || !is_own;
  const bool is_numbered =
      dot.actor == term_.node.actor() && term_.node.compatibility.allows(Feature::node_streams);
  Newest newest{dot, entry, hints, !is_own || entry.pending(), is_numbered};
  for (Follower& follower : term_.quorum.followers()) pump(follower, &newest);
}

void Replicator::send(Follower& follower, Newest& newest) {
  Outgoing& out = term_.work.out;
  const NodeNumber to = follower.node;
  const NumberedUpdate update{0, term_.epoch, newest.dot, term_.partition.id};
  const uint64_t number =
      newest.is_numbered ? term_.work.streams.assign_number(to, update, follower.unreported) : 0;
  const auto send_shared = [&] {
    if (newest.is_numbered) return out.send_renumbered(to, newest.append, number);
    out.send_encoded(to, newest.append);
  };
  const SetHints& hints = newest.hints;
  const bool has_value = hints.forward != nullptr && hints.forward->via == to;
  if (!has_value && !newest.append.empty()) return send_shared();
  Append append{term_.partition.id, term_.epoch, {newest.entry}, hints.over, hints.replaced};
  append.number = number;
  if (newest.follows_arrivals) append.before = recount_arrivals();
  if (has_value) {
    append.entries.front().delta.remove_suffix(hints.value_bytes);
    append.value_of_forward = hints.forward->token;
  }
  const size_t bytes =
      kAppendFixedBytes + newest.entry.request_id.size() + append.entries.front().delta.size();
  // A large update is encoded for each follower, because sharing one encoding would copy it a second time.
  if (has_value || bytes >= kSharedAppendBytesMax) return out.send(to, append, bytes);
  newest.append.reserve(bytes);
  if (newest.is_numbered) append.number = Outgoing::kAnyNumber;
  encode(append, newest.append);
  send_shared();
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

void Replicator::pump(Follower& follower, Newest* newest) {
  ensure(term_.active, "only an active coordinator sends updates");
  const Peer* peer = term_.node.peers.find(follower.node);
  if (peer == nullptr || !peer->up) return;
  if (peer->is_catching_up()) limit_catch_up(follower, *peer);
  Backlog& backlog = term_.partition.backlog;
  sequences_.clear();
  const bool gets_all = follower.rings != 0 || canary("learners_get_all");
  const auto may_leave = [&](const Backlog::Entry& entry) {
    return gets_all || term_.partition.commits.committed().contains(entry.dot);
  };
  follower.stream.take(term_.now(), backlog, kPumpBytes, may_leave, sequences_);
  if (sequences_.empty()) return;
  if (newest != nullptr && sequences_.front() == backlog.end() - 1) return send(follower, *newest);
  std::vector<std::pair<uint64_t, Backlog::Sendable>> read;
  read.reserve(sequences_.size());
  for (const uint64_t sequence : sequences_) {
    if (auto sendable = backlog.read(backlog.at(sequence)))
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
    term_.work.out.send(follower.node, append);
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
  if (!term_.partition.backlog.can_deliver(crdt::minus(all, follower.stream.acked())))
    term_.work.out.send(follower.node, NeedExchange{term_.partition.id, term_.epoch});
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
