#include "tools/atoll/topology/topology_answers.h"

#include <algorithm>
#include <string>
#include <utility>

#include "region/request/request_revision.h"
#include "tools/atoll/connect/latest_revision.h"
#include "topology/format.h"

namespace atolldb::tools {
namespace {

constexpr Duration kAnswerWithin = Duration::seconds(3);

// Returns whether the node failed to answer for a reason that says nothing about its version.
bool is_silent(const NodeAnswer& answer) {
  if (!answer.response) return true;
  const region::Response& response = *answer.response;
  return response.outcome != region::Outcome::done &&
         (response.code == Errc::busy || response.code == Errc::timeout ||
          response.code == Errc::unavailable);
}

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

Result<topology::Revision> ask_revision(const topology::Topology& known) {
  return ask_revision(known, numbers_in(known));
}

Result<topology::Revision> ask_revision(const topology::Topology& known,
                                        const std::vector<NodeNumber>& nodes) {
  std::map<NodeNumber, topology::Revision> answers;
  std::string older, foreign;
  for (const NodeAnswer& answer : ask_nodes(known, nodes, region::Op::file)) {
    if (is_silent(answer)) continue;
    if (answer.response->code == Errc::forbidden)
      return {Errc::forbidden, known.find(answer.node)->name + ": " + answer.response->message};
    const auto revision = region::decode_revision(answer.response->value);
    if (!revision && revision.error().code == Errc::forbidden) return revision.error();
    if (answer.response->outcome != region::Outcome::done || !revision) {
      older = known.find(answer.node)->name;
      continue;
    }
    if (revision->file.digest == known.digest)
      answers[answer.node] = *revision;
    else
      foreign = known.find(answer.node)->client.text() + " belongs to cluster " + revision->file.cluster +
                ", and the topology file describes another cluster. If you have edited the file: " +
                topology::why_another_cluster(revision->file, known);
  }
  if (!older.empty())
    return {
        Errc::version,
        "node " + older + " runs a version that reads the topology file only at startup: upgrade it first"};
  if (!answers.empty()) return latest_of(answers);
  if (!foreign.empty()) return {Errc::refused, std::move(foreign)};
  return {Errc::unavailable, "no node answers: is -t the file that the nodes use?"};
}

}  // namespace atolldb::tools
