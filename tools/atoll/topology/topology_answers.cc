#include "tools/atoll/topology/topology_answers.h"

#include <algorithm>
#include <string>
#include <utility>

namespace atolldb::tools {
namespace {

constexpr Duration kAnswerWithin = Duration::seconds(3);

}  // namespace

std::vector<NodeNumber> numbers_outside(const topology::Topology& topology,
                                        const std::vector<RegionId>& regions) {
  std::vector<NodeNumber> out;
  for (const topology::Node& node : topology.nodes)
    if (std::ranges::count(regions, node.region) == 0) out.push_back(node.number);
  return out;
}

std::vector<NodeAnswer> ask_nodes(const topology::Topology& topology, const std::vector<NodeNumber>& nodes,
                                  region::Op op, Bytes value) {
  return ask_nodes(topology, nodes, {.op = op, .value = std::move(value)}, kAnswerWithin);
}

Statuses ask_statuses(const topology::Topology& topology, const std::vector<NodeNumber>& nodes) {
  Statuses out;
  for (const NodeAnswer& answer : ask_nodes(topology, nodes, region::Op::status)) {
    if (!answer.done()) continue;
    auto status = nlohmann::ordered_json::parse(answer.response->value, nullptr, false);
    if (status.is_object()) out[answer.node] = std::move(status);
  }
  return out;
}

Status check_may_see_statuses(const topology::Topology& topology) {
  for (const NodeAnswer& answer : ask_nodes(topology, numbers_in(topology), region::Op::status))
    if (answer.response && answer.response->code == Errc::forbidden)
      return {Errc::forbidden, topology.find(answer.node)->name + ": " + answer.response->message +
                                   ". To change the cluster, a user needs the permission \"operate\""};
  return ok();
}

}  // namespace atolldb::tools
