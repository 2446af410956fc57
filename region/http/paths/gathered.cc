#include "region/http/paths/gathered.h"

#include <utility>

#include "region/http/protocol/exchange.h"
#include "region/request/request_revision.h"
#include "topology/wording.h"

namespace atolldb::http {
namespace {

Result<Gathered> gathered_of(const region::Response& response) {
  auto revision = region::decode_revision(response.value);
  if (!revision) return revision.error();
  Gathered out;
  out.revision = std::move(*revision);
  out.topology = out.revision.with_leaving();
  if (const topology::Node* observer = out.topology.find(response.node)) out.observer = observer->name;
  for (const Bytes& value : response.values) {
    const auto report = region::decode_node_report(value);
    if (!report) return report.error();
    const topology::Node* place = out.topology.find(report->node);
    if (place == nullptr) continue;  // The node has left the cluster since it was asked for its report.
    Gathered::Node node{*place,        out.topology.region(place->region).name,
                        report->state, report->ms,
                        report->votes, report->version,
                        nullptr};
    if (node.state == region::NodeReport::State::reported) {
      node.report = nlohmann::ordered_json::parse(report->json, nullptr, false);
      if (!node.report.is_object())
        return {Errc::corrupt, "found a report of " + place->name + " that is not a JSON object"};
    }
    out.nodes.push_back(std::move(node));
  }
  return out;
}

}  // namespace

// The observing node cannot tell a dead node from a broken link, so the texts name the observer.
std::string Gathered::why_missing(const Node& node) const {
  using State = region::NodeReport::State;
  switch (node.state) {
    case State::reported:
      break;
    case State::awaited:
      return node.ms < 1000 ? "up, has not reported yet"
                            : "up, but has not answered " + observer + " for " +
                                  rounded_duration(static_cast<int64_t>(node.ms));
    case State::too_old:
      return "up, too old to report";
    case State::silent:
      return "not heard by " + observer + " for " + rounded_duration(static_cast<int64_t>(node.ms));
    case State::never_heard:
      return "not heard since " + observer + " started";
    case State::deaf:
      return "up, but does not hear " + observer;
  }
  return {};
}

Answer answer_gathered(const region::Response& response, const std::function<Answer(Gathered&)>& make) {
  if (failed(response)) return failure(response);
  auto cluster = gathered_of(response);
  if (!cluster) return failure(500, "corrupt", cluster.error().message);
  try {
    return make(*cluster);
  } catch (const nlohmann::ordered_json::exception& error) {
    return failure(
        500, "corrupt",
        std::string("a node's report is not understood (") + error.what() + "); use `atoll status`");
  }
}

Answer ordered_answer(const nlohmann::ordered_json& value) {
  return content("application/json",
                 value.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace));
}

}  // namespace atolldb::http
