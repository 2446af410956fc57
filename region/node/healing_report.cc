#include "region/node/healing_report.h"

namespace atolldb::node {

nlohmann::json nodes_out_json(const region::NodeState& state) {
  nlohmann::json out = nlohmann::json::object();
  for (const topology::OutNode& one : state.revision.out)
    out[state.name_of(one.node)] = one.by_hand ? "by_hand" : "automatic";
  return out;
}

nlohmann::json nodes_held_json(const region::NodeState& state) {
  nlohmann::json out = nlohmann::json::object();
  const uint64_t wall_ms = state.peers.clamped_wall(state.now);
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

}  // namespace atolldb::node
