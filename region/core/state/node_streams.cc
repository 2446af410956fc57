#include "region/core/state/node_streams.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/cluster/peers.h"

namespace atolldb::region {

namespace {
constexpr Duration kNumberKept = Duration::seconds(4);
// Fewer commits wait for the tick, so that applying them does not delay the next write of a lone client.
constexpr size_t kCommitsWorthReport = 8;
}  // namespace

bool NodeStreams::Update::is_complete() const {
  if (canary("stream_completes_early") && copies.front().is_applied) return is_durable;
  return is_durable && std::ranges::all_of(copies, &Copy::is_applied);
}

NodeStreams::Stream& NodeStreams::stream_to(NodeNumber peer) {
  const auto at = std::ranges::lower_bound(streams_, peer, {}, &Stream::peer);
  return at != streams_.end() && at->peer == peer ? *at : *streams_.insert(at, Stream{.peer = peer});
}

NodeStreams::Lane* NodeStreams::find_lane(PartitionId partition, const Epoch& epoch) {
  return raw(partition) < lanes_.size() && lanes_[raw(partition)].epoch == epoch ? &lanes_[raw(partition)]
                                                                                 : nullptr;
}

void NodeStreams::forget_first() {
  const Update& first = updates_.front();
  if (Lane* lane = first.is_reported ? nullptr : find_lane(first.partition, first.epoch))
    lane->first_unreported = first.next;
  for (const Copy& copy : first.copies) stream_to(copy.node).positions.pop();
  updates_.pop();
}

// An incomplete update stays until the window is full, because an update can take minutes on a slow link.
void NodeStreams::trim(Instant now) {
  while (!updates_.empty() && updates_.front().is_complete() &&
         (updates_.front().is_reported || now - updates_.front().sent >= kNumberKept))
    forget_first();
}

bool NodeStreams::make_room(Instant now, const Peers& peers) {
  trim(now);
  if (updates_.size() < kStreamUpdatesMax) return true;
  // If later updates have overtaken the oldest update, only that update's partition is stuck.
  const auto may_come = [&](const Copy& copy) {
    return stream_to(copy.node).last_applied < copy.number && peers.up(copy.node);
  };
  const Update& first = updates_.front();
  if (!first.is_durable || first.is_counted ||
      (now - first.sent < kNumberKept && std::ranges::any_of(first.copies, may_come)))
    return false;
  forget_first();
  return true;
}

std::span<const NodeStreams::Copy> NodeStreams::add(Instant now, const StreamRoute& route, const Dot& dot,
                                                    storage::LogPosition log_end) {
  if (raw(route.partition) >= lanes_.size()) lanes_.resize(size_t{raw(route.partition)} + 1);
  Lane& lane = lanes_[raw(route.partition)];
  if (lane.epoch != route.epoch) lane = {.epoch = route.epoch};
  const uint64_t position = updates_.end();
  if (Update* last = updates_.find(std::exchange(lane.last, position))) last->next = position;
  if (lane.first_unreported == 0) lane.first_unreported = position;
  if (lane.first_counted == 0) lane.first_counted = position;

  Update& update = updates_.push();
  update = {.log_end = log_end,
            .partition = route.partition,
            .logs_needed = route.logs_needed,
            .position = position,
            .epoch = route.epoch,
            .dot = dot,
            .sent = now};
  for (const NodeNumber node : route.recipients) {
    Stream& stream = stream_to(node);
    update.copies.push_back({stream.positions.end(), node});
    stream.positions.push() = position;
    stream.has_appended = true;
  }
  return {update.copies.begin(), update.copies.size()};
}

void NodeStreams::count_vote(Update& update, StreamVote::Kind kind, NodeNumber node, const Peers& peers) {
  if (!update.is_counted) return votes_.push_back(update.vote(kind, node));
  const auto counts = [&](const Copy& copy) { return copy.is_logged && peers.votes(copy.node); };
  const int own_logs = update.is_durable || canary("stream_counts_unsynced_log") ? 1 : 0;
  if (update.logs_needed != 0 &&
      own_logs + std::ranges::count_if(update.copies, counts) >= update.logs_needed) {
    update.logs_needed = 0;
    votes_.push_back(update.vote(StreamVote::Kind::quorum));
  }
  if (!update.is_complete()) return;
  update.is_counted = false;
  Lane* lane = find_lane(update.partition, update.epoch);
  if (lane == nullptr) return;
  lane->complete.insert(update.dot);
  for (const Update* at = updates_.find(lane->first_counted); at != nullptr && !at->is_counted;
       at = updates_.find(at->next))
    lane->first_counted = at->next;
}

std::span<const StreamVote> NodeStreams::count_durable(storage::LogPosition durable, const Peers& peers) {
  votes_.clear();
  for (Update* update = updates_.find(first_unsynced_); update != nullptr && update->log_end <= durable;
       update = updates_.find(++first_unsynced_)) {
    update->is_durable = true;
    count_vote(*update, StreamVote::Kind::durable, {}, peers);
  }
  return votes_;
}

std::span<const StreamVote> NodeStreams::count(NodeNumber from, const StreamAck& ack, const Peers& peers) {
  votes_.clear();
  Stream& stream = stream_to(from);
  const auto count_runs = [&](const NumberRuns& runs, bool is_applied) {
    stream.positions.each(runs, [&](uint64_t position) {
      Update& update = *updates_.find(position);
      Copy& copy = *std::ranges::find(update.copies, from, &Copy::node);
      copy.is_logged = true;
      copy.is_applied = copy.is_applied || is_applied;
      if (is_applied) stream.last_applied = std::max(stream.last_applied, copy.number);
      count_vote(update, is_applied ? StreamVote::Kind::applied : StreamVote::Kind::logged, from, peers);
    });
  };
  count_runs(ack.logged, canary("stream_logged_is_applied"));
  count_runs(ack.applied, true);
  // A partition's updates commit in their order, although the two lists have separated them.
  if (!ack.logged.empty() && !ack.applied.empty() &&
      !std::ranges::is_sorted(votes_, {}, &StreamVote::position))
    std::ranges::stable_sort(votes_, {}, &StreamVote::position);
  return votes_;
}

bool NodeStreams::has_votes(const StreamRoute& route) {
  const Lane* lane = find_lane(route.partition, route.epoch);
  return lane != nullptr && (lane->first_counted != 0 || !lane->complete.empty());
}

crdt::DotSet NodeStreams::take_complete(const StreamRoute& route) {
  Lane* lane = find_lane(route.partition, route.epoch);
  return lane != nullptr ? std::exchange(lane->complete, {}) : crdt::DotSet();
}

std::vector<StreamVote> NodeStreams::release(const StreamRoute& route) {
  std::vector<StreamVote> votes;
  Lane* lane = find_lane(route.partition, route.epoch);
  if (lane == nullptr) return votes;
  for (Update* update = updates_.find(std::exchange(lane->first_counted, 0)); update != nullptr;
       update = updates_.find(update->next)) {
    if (!std::exchange(update->is_counted, false)) continue;
    if (update->is_durable) votes.push_back(update->vote(StreamVote::Kind::durable));
    for (const Copy& copy : update->copies)
      if (copy.is_logged)
        votes.push_back(
            update->vote(copy.is_applied ? StreamVote::Kind::applied : StreamVote::Kind::logged, copy.node));
  }
  return votes;
}

std::vector<PartitionId> NodeStreams::take_overdue(Instant sent_before) {
  std::vector<PartitionId> out;
  first_timely_ = std::max(first_timely_, updates_.first());
  for (const Update* update = updates_.find(first_timely_); update != nullptr && update->sent < sent_before;
       update = updates_.find(++first_timely_))
    if (update->is_counted) out.push_back(update->partition);
  std::ranges::sort(out);
  out.erase(std::unique(out.begin(), out.end()), out.end());
  return out;
}

size_t NodeStreams::report(const StreamRoute& route, const crdt::DotSet& committed, const Dot& dot) {
  Lane* lane = find_lane(route.partition, route.epoch);
  if (lane == nullptr) return 0;
  size_t told = 0;
  while (Update* update = updates_.find(lane->first_unreported)) {
    if (!has_all_through(committed, update->dot) && !canary("stream_commits_all_sent")) break;
    if (update->dot == dot) told = update->copies.size();
    update->is_reported = true;
    for (const Copy& copy : update->copies) stream_to(copy.node).committed.push_back(copy.number);
    lane->first_unreported = update->next;
  }
  return told;
}

void NodeStreams::send_reports(Outgoing& out, bool all) {
  for (Stream& stream : streams_) {
    const bool shares_frame =
        std::exchange(stream.has_appended, false) && stream.committed.size() >= kCommitsWorthReport;
    if (shares_frame || (all && !stream.committed.empty()))
      out.send(stream.peer, StreamCommit{take_runs(stream.committed)});
  }
}

void NodeStreams::tick_second(Instant now) {
  trim(now);
  updates_.shrink();
  votes_ = std::vector<StreamVote>();
  for (Stream& stream : streams_) stream.positions.shrink();
}

}  // namespace atolldb::region
