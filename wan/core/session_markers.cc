// Sends watermarks for sessions that move between regions (rule 18 of docs/internals/replication.md). Without
// sessions, these watermarks cost nothing. While a region answers sessions, each of its partitions gets a
// watermark once a second, and ten times a second while clients fetch tokens (rule 110). A partition for
// which a session waits gets its watermark at once.

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "crdt/base/canary.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

// -- sender

void Streams::handle_sessions(Now now) {
  now_ = now;
  sessions_until_ = now.monotonic + kSessionMarkEvery * 2;  // A round still follows the last session reply.
}

void Streams::handle_tokens(Now now) {
  now_ = now;
  tokens_until_ = now.monotonic + kFastRoundsFor;
}

// A session token has one timestamp for all partitions of a region, so idle partitions need watermarks, too.
// They are sent in advance, because nobody could ask for them after this region has failed. One round in
// each second is complete. The rounds in between skip slow partitions and slow links, which they would
// burden.
void Streams::mark_for_sessions() {
  const bool is_complete = now_.monotonic >= next_session_marks_;
  if (is_complete) next_session_marks_ = now_.monotonic + kSessionMarkEvery;
  next_fast_round_ = now_.monotonic + kFastRoundEvery;
  marked_ = port_.stamp();
  port_.mark_all(marked_);
  for (const PartitionId partition : port_.coordinated()) {
    for (const RegionId region : port_.regions()) {
      if (region == port_.region()) continue;
      Sending& sending = open_sending(partition, region);
      if (is_complete || !port_.is_backed_up(sending.target)) sending.session_mark_due = true;
      if (is_complete && (!sending.open || !port_.up(sending.target))) wake({partition, region}, sending);
    }
    if (is_complete) port_.mark(partition, marked_, true);
  }
}

void Streams::on(const AskMarker& m) {
  if (relay_elsewhere(m.partition)) return;
  Sending& sending = open_sending(m.partition, port_.region_of(from_));
  // A question must not advance this region's time, which would shorten its TTLs (rule 67). A region that
  // needs a later watermark asks again.
  const crdt::Hlc reached = canary("asked_watermark_moves_time") ? m.stamp : std::min(m.stamp, port_.stamp());
  sending.asked_for = std::max(sending.asked_for, reached);
  sending.asked_by = from_;
  if (fresh_.contains(m.partition)) skip_beat(now_);
  if (!port_.mark(m.partition, sending.asked_for, reached < m.stamp)) sending.asked_for = {};
}

void Streams::handle_marked(Now now, const std::set<PartitionId>& partitions) {
  now_ = now;
  if (now.monotonic < tokens_until_) skip_beat(now);  // A watermark is of no use without its updates.
  // Idle partitions share a SameMarkers message if their target, old timestamp and new timestamp are equal.
  std::map<std::tuple<NodeNumber, crdt::Hlc, crdt::Hlc>, std::vector<PartitionId>> same;
  for (const PartitionId partition : partitions) {
    const crdt::Hlc stamp = port_.marked(partition);
    if (!port_.coordinates(partition) || stamp == crdt::Hlc{}) continue;
    SessionMark& last = session_marks_[partition];
    const crdt::Hlc before = last.stamp;
    bool same_clock = false;
    if (stamp != before) {  // All regions get the same version vector for one timestamp.
      same_clock = last.clock == port_.committed(partition);
      if (!same_clock) last.clock = port_.committed(partition);
      last.stamp = stamp;
    }
    for (const RegionId region : port_.regions()) {
      const auto at = sending_.find({partition, region});
      if (at == sending_.end()) continue;
      Sending& sending = at->second;
      const bool asked = sending.asked_for != crdt::Hlc{} && sending.asked_for <= stamp;
      const bool due = sending.session_mark_due && sending.open;
      if (!asked && !due) continue;
      if (!asked && same_clock && before != crdt::Hlc{} && sending.session_marked == before)
        same[{sending.target, before, stamp}].push_back(partition);
      else
        send(asked ? sending.asked_by : sending.target, SessionMarker{partition, stamp, last.clock});
      sending.session_marked = stamp;
      sending.asked_for = {};
      // A watermark that was begun before the latest round does not cover that round's sessions.
      sending.session_mark_due = stamp < marked_;
    }
  }
  for (auto& [where, together] : same) {
    const auto& [target, from, to] = where;
    send(target, SameMarkers{from, to, std::move(together)});
  }
}

// -- receiver

void Streams::on(const SessionMarker& m) {
  if (relay_elsewhere(m.partition)) return;
  Receiving& receiving = open_receiving(m.partition, from_);
  const Key key{m.partition, port_.region_of(from_)};
  port_.heard_marker(key.second, m.stamp);
  port_.note_held(m.partition, key.second, m.clock);
  auto& slot = receiving.oldest ? receiving.newest : receiving.oldest;
  if (receiving.oldest && m.stamp <= receiving.oldest->stamp) return;
  if (slot && m.stamp <= slot->stamp) return;
  slot = SessionMark{m.stamp, m.clock};
  receiving.last_mark = {from_, m.stamp};
  uncovered_.insert(key);
  look_if_covered(key);
}

void Streams::on(const SameMarkers& m) {
  const RegionId region = port_.region_of(from_);
  port_.heard_marker(region, m.to);
  for (const PartitionId partition : m.partitions) {
    if (!port_.coordinates(partition)) {
      Bytes alone;
      encode(SameMarkers{m.from, m.to, {partition}}, alone);
      port_.relay(partition, from_, alone);
      continue;
    }
    Receiving& receiving = open_receiving(partition, from_);
    auto& [sender, stamp] = receiving.last_mark;
    if (sender == from_ && stamp >= m.to) continue;  // The message is a duplicate.
    auto& last = receiving.newest ? receiving.newest : receiving.oldest;
    // Asks for a full watermark if the one at `from` was lost or misdirected, or if rows were lost since.
    if (sender != from_ || stamp != m.from || (!last && port_.covered(partition, region) < m.from)) {
      send(from_, AskMarker{partition, m.to});
      continue;
    }
    stamp = m.to;
    if (last)
      last->stamp = m.to;
    else
      port_.cover(partition, region, m.to);
  }
}

void Streams::look_if_covered(const Key& key) {
  Receiving& receiving = receiving_[key];
  const crdt::DotSet& committed = port_.committed(key.first);
  for (auto* heard : {&receiving.told_elsewhere, &receiving.newest, &receiving.oldest}) {
    if (!*heard || (!committed.covers((*heard)->clock) && !canary("marker_joined_before_rows"))) continue;
    const crdt::Hlc stamp = (*heard)->stamp;
    if (heard == &receiving.newest) receiving.oldest.reset();
    heard->reset();
    port_.cover(key.first, key.second, stamp);
  }
  if (!receiving.oldest) receiving.oldest = std::exchange(receiving.newest, std::nullopt);
  if (!receiving.oldest && !receiving.told_elsewhere) uncovered_.erase(key);
}

void Streams::handle_wanted(Now now, const std::map<std::pair<PartitionId, RegionId>, crdt::Hlc>& wanted) {
  now_ = now;
  for (const auto& [key, stamp] : wanted) {
    const auto [partition, region] = key;
    if (!port_.coordinates(partition)) continue;
    known_.insert(partition);
    Receiving& receiving = receiving_[key];
    const auto& heard = receiving.newest ? receiving.newest : receiving.oldest;
    if (heard && stamp <= heard->stamp) {
      look_if_covered(key);  // The watermark's updates may have been committed under another coordinator.
      continue;
    }
    if (stamp <= receiving.asked_stamp && now.monotonic - receiving.asked < kAskEvery) continue;
    // The last sender is probably that region's coordinator. Any other replica passes the question on.
    const auto replicas = port_.replicas(region, partition);
    std::optional<NodeNumber> target;
    if (raw(receiving.sender) != 0 && port_.up(receiving.sender) && receiving.rotation % 2 == 0)
      target = receiving.sender;
    for (size_t i = 0; i < replicas.size() && !target; ++i)
      if (const NodeNumber node = replicas[(receiving.rotation / 2 + i) % replicas.size()]; port_.up(node))
        target = node;
    if (!target) continue;
    ++receiving.rotation;
    receiving.asked = now.monotonic;
    receiving.asked_stamp = stamp;
    send(*target, AskMarker{partition, stamp});
  }
}

}  // namespace atolldb::wan
