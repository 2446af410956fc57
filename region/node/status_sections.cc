#include "region/node/status_sections.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <nlohmann/json.hpp>

#include "region/core/repair/obstacles.h"

namespace atolldb::node {

namespace {

const char* reason_to_suspect(const region::Peer& peer) {
  if (!peer.heard_of()) return "never_heard";
  return peer.silent ? "silent" : "does_not_hear";
}

}  // namespace

void add_suspicions(const region::NodeState& state, nlohmann::json& status) {
  nlohmann::json& suspicions = status["suspicions"] = nlohmann::json::array();
  for (const auto& [number, peer] : state.peers.all()) {
    const std::string name = state.name_of(number);
    const double phi = std::round(state.peers.phi(state.now, peer) * 10) / 10;
    nlohmann::json& entry = status["peers"][name];
    entry["phi"] = phi;
    entry["timeout_ms"] = state.peers.timeout(state.now, peer).as_millis();
    entry["same_region"] = peer.local;
    if (peer.up) continue;
    const int64_t for_ms = state.peers.down_for(state.now, peer).as_millis();
    suspicions.push_back(
        {{"peer", name},
         {"reason", reason_to_suspect(peer)},
         {"phi", phi},
         {"for_ms", for_ms},
         {"since_ms", std::max<int64_t>(0, static_cast<int64_t>(state.now.wall_ms) - for_ms)}});
  }
  status["suspicions_total"] = state.peers.suspicions();
  status["paused_ms"] = state.peers.paused().as_millis();
}

void add_delays(const region::Node& node, nlohmann::json& status) {
  const region::NodeState& state = node.state();
  const region::SlowWatch& watch = node.fitness().slow_watch();
  for (const auto& [number, peer] : state.peers.all())
    if (peer.local && peer.up)
      status["peers"][state.name_of(number)]["round_trip_ms"] = peer.round_trips.latest().as_millis();
  nlohmann::json& links = status["slow_links"] = nlohmann::json::object();
  for (const NodeNumber peer : watch.slow_links())
    links[state.name_of(peer)] = state.peers.find(peer)->round_trips.latest().as_millis();
  status["slow"] = watch.is_slow(state.self);
  status["slow_for_ms"] = std::max<int64_t>(0, watch.probation_left().as_millis());
}

nlohmann::json folding_json(const region::Node& node) {
  const region::NodeState& state = node.state();
  size_t entries = 0, entries_max = 0;
  for (const auto& [id, partition] : node.partitions()) {
    entries += partition->data().clock().entries().size();
    entries_max = std::max(entries_max, partition->data().clock().entries().size());
  }
  std::map<std::pair<NodeNumber, region::FoldObstacle>, size_t> held_up;
  for (const auto& [id, wanted] : node.folding().wanted())
    if (wanted.obstacle != region::FoldObstacle::none) ++held_up[{wanted.obstacle_at, wanted.obstacle}];
  nlohmann::json obstacles = nlohmann::json::array();
  for (const auto& [where, partitions] : held_up)
    obstacles.push_back({{"node", state.name_of(where.first)},
                         {"reason", to_string(where.second)},
                         {"partitions", partitions}});
  return {{"entries", entries},
          {"entries_max", entries_max},
          {"folds", node.folding().folds()},
          {"waiting", node.folding().wanted().size()},
          {"obstacles", obstacles},
          {"earlier_disk", state.own.earlier_disk_may_return}};
}

nlohmann::json nodes_out_json(const region::NodeState& state) {
  nlohmann::json out = nlohmann::json::object();
  for (const topology::OutNode& one : state.revision.out)
    out[state.name_of(one.node)] = one.by_hand ? "by_hand" : "automatic";
  return out;
}

nlohmann::json nodes_held_json(const region::NodeState& state) {
  nlohmann::json out = nlohmann::json::object();
  const uint64_t wall_ms = state.agreed_time_ms();
  for (const topology::Hold& hold : state.revision.holds)
    if (wall_ms < hold.until_ms) out[state.name_of(hold.node)] = (hold.until_ms - wall_ms + 999) / 1000;
  return out;
}

nlohmann::json healing_json(const region::NodeState& state, const region::Steward& steward) {
  const region::Remedy& remedy = steward.remedy();
  nlohmann::json out{{"out_after_s", steward.out_after().as_millis() / 1000},
                     {"state", region::to_string(remedy.state)},
                     {"missing_s", nlohmann::json::object()}};
  if (!remedy.reason.empty()) out["reason"] = remedy.reason;
  if (!remedy.text.empty()) out["text"] = remedy.text;
  for (const auto& [node, time] : steward.absences().missed())
    out["missing_s"][state.name_of(node)] = time.as_millis() / 1000;
  return out;
}

nlohmann::json weak_json(const region::Node& node) {
  const region::NodeState& state = node.state();
  const uint64_t now_ms = state.data_time_ms();
  uint64_t writes = 0, oldest_write_ms = now_ms, hints = 0, oldest_hint_ms = now_ms;
  for (const auto& [id, partition] : node.partitions()) {
    const region::Partition::WeakWrites weak = partition->weak_writes();
    writes += weak.dots.size();
    oldest_write_ms = std::min(oldest_write_ms, weak.oldest_ms);
  }
  for (const auto& [id, held] : node.hints().all()) {
    hints += held.hints.size();
    for (const auto& [dot, hint] : held.hints) oldest_hint_ms = std::min(oldest_hint_ms, hint.since_ms);
  }
  return {{"writes", writes},
          {"writes_ms", now_ms - oldest_write_ms},
          {"writes_dropped", state.work.counted.weak_writes_dropped},
          {"reads_passed_on", state.work.counted.reads_passed_on},
          {"hints", hints},
          {"hints_ms", now_ms - oldest_hint_ms},
          {"hint_bytes", node.hints().bytes()},
          {"hint_bytes_max", region::HintStore::kBytesMax}};
}

nlohmann::json feed_json(const region::Node& node) {
  const region::NodeState& state = node.state();
  uint64_t bytes = 0, pages = 0, resets = 0, too_late_ms = 0;
  for (const auto& [id, partition] : node.partitions()) {
    const region::ChangeIndex& index = partition->changes;
    bytes += index.bytes();
    pages += index.served.pages;
    resets += index.served.resets;
    too_late_ms = std::max(too_late_ms, index.served.too_late_ms);
  }
  nlohmann::json out{{"hours", state.topology.feed_hours},
                     {"bytes", bytes},
                     {"bytes_max", state.topology.feed_bytes_max},
                     {"pages", pages},
                     {"resets", resets}};
  if (too_late_ms != 0) out["too_late_ms"] = state.now.wall_ms - std::min(state.now.wall_ms, too_late_ms);
  return out;
}

nlohmann::json compaction_json(const storage::Compaction& compaction) {
  constexpr std::array kStates{"none", "running", "done", "cancelled", "failed"};
  return {{"state", kStates.at(static_cast<size_t>(compaction.state))},
          {"percent", compaction.percent},
          {"bytes_before", compaction.bytes_before},
          {"bytes_after", compaction.bytes_after},
          {"error", compaction.error}};
}

nlohmann::json moving_writable_json(region::Node& node) {
  const region::NodeState& state = node.state();
  const auto votes = [&state](NodeNumber number) {
    const region::Peer* peer = state.peers.find(number);
    return number == state.self || (peer != nullptr && peer->up && peer->vote);
  };
  const auto has_quorum = [&votes](const region::RingMembers& ring) {
    return std::ranges::count_if(ring.counting(), votes) >= ring.w;
  };
  nlohmann::json out = nlohmann::json::array();
  for (const auto& [id, partition] : node.partitions()) {
    const region::Coordinator* coordinator = state.rings.moves(id) ? node.peek_coordinator(id) : nullptr;
    if (coordinator != nullptr && coordinator->active() &&
        std::ranges::all_of(partition->members().rings(), has_quorum))
      out.push_back(raw(id));
  }
  return out;
}

}  // namespace atolldb::node
