#include "tools/atoll/topology/topology_answers.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "region/request/request_revision.h"
#include "topology/region_steps.h"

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

// Says which regions have given each other up. `answers` has the revision that each node uses.
std::string find_split(const std::map<NodeNumber, topology::Revision>& answers) {
  for (const auto& [number, own] : answers) {
    const topology::Node* node = own.file.find(number);
    if (node == nullptr || own.regions.empty()) continue;
    for (const auto& [other_number, other] : answers) {
      const topology::Node* apart = other.file.find(other_number);
      if (apart == nullptr || !topology::has_split(own, node->region, other)) continue;
      return "nodes " + node->name + " and " + apart->name +
             " run as separate clusters, because a region was given up while it was only cut off. Keep one "
             "of "
             "them, and pass a file with only its nodes as -t "
             "(docs/operations/regions.md#two-regions-gave-each-other-up)";
    }
  }
  return {};
}

// A node of a new region has the number 0 until it joins, and was started with the next file.
bool is_later(const topology::Revision& one, const topology::Revision& other) {
  if (one.number != other.number) return one.number > other.number;
  return one.file.regions.size() < other.file.regions.size();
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
  std::optional<topology::Revision> latest;
  std::map<NodeNumber, topology::Revision> answers;
  std::string older;
  for (const NodeAnswer& answer : ask_nodes(known, nodes, region::Op::file)) {
    if (is_silent(answer)) continue;
    if (answer.response->code == Errc::forbidden)
      return {Errc::forbidden, known.find(answer.node)->name + ": " + answer.response->message};
    const auto revision = region::decode_revision(answer.response->value);
    if (answer.response->outcome != region::Outcome::done || !revision) {
      older = known.find(answer.node)->name;
      continue;
    }
    if (!latest || is_later(*revision, *latest)) latest = *revision;
    answers[answer.node] = *revision;
  }
  if (std::string why = find_split(answers); !why.empty()) return {Errc::refused, std::move(why)};
  if (!older.empty())
    return {
        Errc::version,
        "node " + older + " runs a version that reads the topology file only at startup: upgrade it first"};
  if (!latest) return {Errc::unavailable, "no node answers: is -t the file that the nodes use?"};
  return *latest;
}

}  // namespace atolldb::tools
