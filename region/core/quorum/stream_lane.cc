#include "region/core/quorum/stream_lane.h"

#include <algorithm>
#include <utility>

namespace atolldb::region {

bool StreamLane::open(uint64_t sequence) {
  close();
  const NodeState& node = term_.node;
  const uint32_t logs_needed = term_.quorum.logs_needed();
  if (logs_needed == 0 || !node.compatibility.allows(Feature::node_streams) ||
      !term_.verdicts.has_released() || node.rings.moves(route_.partition))
    return false;
  decltype(route_.recipients) recipients;
  room_ = {UINT64_MAX, UINT64_MAX};
  has_all_followers_ = true;
  for (Follower& follower : term_.quorum.followers()) {
    if (!node.peers.up(follower.node)) continue;
    const auto spare = follower.stream.spare_window(term_.partition.backlog, sequence);
    if (spare.entries == 0 || follower.counts == 0 || follower.gap == Follower::Gap::withheld ||
        !term_.quorum.members().has(follower.node) || !node.peers.votes(follower.node) ||
        node.peers.find(follower.node)->is_catching_up()) {
      has_all_followers_ = false;
      continue;
    }
    recipients.push_back(follower.node);
    room_ = {std::min(room_.entries, spare.entries), std::min(room_.bytes, spare.bytes)};
  }
  if (recipients.empty() || 1 + recipients.size() < logs_needed) return false;
  if (recipients != route_.recipients) {
    release();
    route_.recipients = std::move(recipients);
  }
  route_.logs_needed = static_cast<uint8_t>(logs_needed);
  next_sequence_ = sequence;
  opened_ = term_.now();
  return true;
}

std::span<const NodeStreams::Copy> StreamLane::add_newest(const Dot& dot) {
  const NodeState& node = term_.node;
  const uint64_t sequence = term_.partition.backlog.end() - 1;
  const bool fits = sequence == next_sequence_ && room_.entries > 0 && room_.bytes > 0 &&
                    std::ranges::all_of(route_.recipients, [&](NodeNumber to) { return node.peers.up(to); });
  if (!term_.work.streams.make_room(term_.now(), node.peers) || (!fits && !open(sequence))) return {};
  ++next_sequence_;
  --room_.entries;
  room_.bytes -= std::min<uint64_t>(room_.bytes, term_.partition.backlog.at(sequence).bytes);
  return term_.work.streams.add(term_.now(), route_, dot, node.store.log_end());
}

bool StreamLane::report_commit(const Dot& dot) {
  if (route_.recipients.empty()) return false;
  const size_t told = term_.work.streams.report(route_, term_.partition.commits.committed(), dot);
  return has_all_followers_ && told == route_.recipients.size();
}

void StreamLane::close() {
  if (route_.recipients.empty()) return;
  const uint64_t sent = std::exchange(next_sequence_, 0);
  const crdt::DotSet complete = term_.work.streams.take_complete(route_);
  if (sent == 0 && complete.empty()) return;
  has_news_ = has_news_ || !complete.empty();
  term_.quorum.note_durable(complete);
  crdt::DotSet applied;
  for (const crdt::DotSet::Entry& entry : complete.entries()) applied.insert(entry.actor, 1, entry.last());
  for (const NodeNumber node : route_.recipients) {
    storage::DeltaStream& stream = term_.quorum.find(node)->stream;
    if (sent != 0) stream.note_sent(opened_, term_.partition.backlog, sent);
    stream.acknowledge(term_.now(), term_.partition.backlog, applied);
  }
}

void StreamLane::release() {
  if (route_.recipients.empty()) return;
  close();
  for (const StreamVote& vote : term_.work.streams.release(route_)) record(vote);
}

void StreamLane::record(const StreamVote& vote) {
  has_news_ = true;
  if (vote.kind == StreamVote::Kind::durable) return term_.quorum.note_durable(vote.dot);
  Follower& follower = *term_.quorum.find(vote.node);
  const bool is_applied = vote.kind == StreamVote::Kind::applied;
  crdt::DotSet dots;
  dots.insert(vote.dot.actor, is_applied ? 1 : vote.dot.counter, vote.dot.counter);
  if (is_applied) return follower.stream.acknowledge(term_.now(), term_.partition.backlog, dots);
  term_.verdicts.note_acknowledged(follower, dots);
}

}  // namespace atolldb::region
