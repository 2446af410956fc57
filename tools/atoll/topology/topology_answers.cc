#include "tools/atoll/topology/topology_answers.h"

#include <optional>
#include <string>
#include <utility>

#include "region/request/request_revision.h"

namespace atolldb::tools {
namespace {

constexpr Duration kAnswerWithin = Duration::seconds(3);

// Says nothing of the node's version.
bool is_silent(const NodeAnswer& answer) {
  if (!answer.response) return true;
  const region::Response& response = *answer.response;
  return response.outcome != region::Outcome::done &&
         (response.code == Errc::busy || response.code == Errc::timeout ||
          response.code == Errc::unavailable);
}

}  // namespace

std::vector<NodeNumber> numbers_in(const topology::Topology& topology) {
  std::vector<NodeNumber> out;
  for (const topology::Node& node : topology.nodes) out.push_back(node.number);
  return out;
}

std::vector<NodeAnswer> ask_nodes(const topology::Topology& topology, const std::vector<NodeNumber>& nodes,
                                  region::Op op, Bytes value) {
  region::Request request;
  request.op = op;
  request.value = std::move(value);
  return ask_nodes(topology, nodes, request, kAnswerWithin);
}

Statuses ask_statuses(const topology::Topology& topology, const std::vector<NodeNumber>& nodes) {
  Statuses out;
  for (const NodeAnswer& answer : ask_nodes(topology, nodes, region::Op::status)) {
    if (!answer.response || answer.response->outcome != region::Outcome::done) continue;
    auto status = nlohmann::ordered_json::parse(answer.response->value, nullptr, false);
    if (status.is_object()) out[answer.node] = std::move(status);
  }
  return out;
}

Result<topology::Revision> ask_revision(const topology::Topology& known) {
  return ask_revision(known, numbers_in(known));
}

Result<topology::Revision> ask_revision(const topology::Topology& known,
                                        const std::vector<NodeNumber>& nodes) {
  std::optional<topology::Revision> latest;
  std::string older;
  for (const NodeAnswer& answer : ask_nodes(known, nodes, region::Op::file)) {
    if (is_silent(answer)) continue;
    if (answer.response->code == Errc::forbidden)
      return {Errc::forbidden, known.find(answer.node)->name + ": " + answer.response->message};
    const auto revision = region::decode_revision(answer.response->value);
    if (answer.response->outcome != region::Outcome::done || !revision)
      older = known.find(answer.node)->name;
    else if (!latest || revision->number > latest->number)
      latest = *revision;
  }
  if (!older.empty())
    return {
        Errc::version,
        "node " + older + " runs a version that reads the topology file only at startup: upgrade it first"};
  if (!latest) return {Errc::unavailable, "no node answers: is -t the file that the nodes use?"};
  return *latest;
}

}  // namespace atolldb::tools
