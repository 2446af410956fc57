#include "tools/atoll/connect/known_cluster.h"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <utility>

#include "client/client_key.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/connect/dev_layout.h"

namespace atolldb::tools {
namespace {

NodeState state_of(const NodeAnswer& answer) {
  NodeState state;
  if (!answer.response) {
    state.detail = "no answer";
    return state;
  }
  state.answers = true;
  if (answer.response->outcome != region::Outcome::done) {
    state.detail = answer.response->message;
    return state;
  }
  const auto status = nlohmann::json::parse(answer.response->value, nullptr, false);
  if (!status.is_object() || !status.contains("ready") || !status["ready"].is_boolean()) {
    state.detail = "its status is not what this atoll understands; are both of one build?";
    return state;
  }
  state.ready = status.value("ready_with_any_lag", status["ready"].get<bool>());
  state.is_opening = status.value("health", "") == "returning" && status.value("start", 0U) <= 1;
  state.detail = status.value("why_not_ready", "");
  if (state.ready || !state.detail.empty()) return state;
  // A node before version 0.8 does not say why it is not ready.
  const auto standing = status.value("standing", nlohmann::json());
  state.detail = "its node state is " + standing.dump();
  if (status.value("catching_up", false))
    state.detail = "it is catching up with the writes that it has missed";
  if (const std::string refusing = status.value("why_refusing", ""); !refusing.empty())
    state.detail = refusing;
  const auto why = status.value("why_unserved", nlohmann::json::object());
  if (standing == "vote" && !why.empty())
    state.detail =
        "partition " + why.items().begin().key() + " is not served: " + why.begin()->get<std::string>();
  return state;
}

}  // namespace

Result<std::string> ClusterKey::secret() const {
  if (file.empty()) return std::string();
  auto key = client::read_client_key(file);
  if (!key) return key.error();
  return std::move(key->secret_key);
}

std::string given_or_dev_key(const std::string& given, const std::string& topology_file) {
  std::error_code ignored;
  const std::string beside = std::filesystem::path(topology_file).replace_filename(kDevKey);
  return given.empty() && std::filesystem::exists(beside, ignored) ? beside : given;
}

std::vector<NodeNumber> numbers_outside(const topology::Topology& topology,
                                        const std::vector<RegionId>& regions) {
  std::vector<NodeNumber> numbers;
  for (const topology::Node& node : topology.nodes)
    if (std::ranges::count(regions, node.region) == 0) numbers.push_back(node.number);
  return numbers;
}

std::vector<region::Response> ask_nodes(client::Client& client, const std::vector<NodeNumber>& nodes,
                                        const region::Request& request, uint32_t deadline_ms) {
  Calls calls(client);
  std::vector<region::Response> answers(nodes.size());
  for (size_t i = 0; i < nodes.size(); ++i) {
    region::Request one = request;
    one.deadline_ms = deadline_ms;
    calls.start(std::move(one), {nodes[i], std::nullopt}, [&answers, i](region::Response&& response) {
      answers[i] = std::move(response);
      return ok();
    });
  }
  (void)calls.run_until_at_most(0);
  return answers;
}

Result<std::unique_ptr<client::Client>> KnownCluster::open_client(client::Options options,
                                                                  const client::Quorum& quorum,
                                                                  const client::Failover& failover) const {
  options.key_file = key_.file;
  // Naming any region saves measuring the distances.
  if (options.region.empty() && !options.wait_for_nodes) options.region = topology_.regions.front().name;
  return client::Client::open(topology_, options, quorum, failover);
}

std::vector<NodeAnswer> KnownCluster::ask_each(const std::vector<NodeNumber>& nodes,
                                               const region::Request& request, Duration limit) const {
  if (nodes.empty()) return {};
  client::Options options{.wait_for_nodes = false};
  options.region = topology_.region(topology_.find(nodes.front())->region).name;
  options.attempt_timeout_ms = static_cast<uint32_t>(limit.as_millis());
  const auto cluster = Cluster::open(*this, options);
  auto responses = cluster ? cluster->ask(nodes, request, options.attempt_timeout_ms)
                           : std::vector<region::Response>(nodes.size());
  std::vector<NodeAnswer> answers;
  for (size_t i = 0; i < nodes.size(); ++i) {
    answers.push_back({nodes[i], std::nullopt});
    if (is_from_node(responses[i])) answers.back().response = std::move(responses[i]);
  }
  return answers;
}

std::vector<NodeAnswer> KnownCluster::ask_all(const region::Request& request, Duration limit) const {
  return ask_each(numbers_in(topology_), request, limit);
}

Result<region::Response> KnownCluster::order(const std::string& name, region::Op op) const {
  const topology::Node* node = topology_.find(name);
  if (node == nullptr)
    return {Errc::invalid,
            "found the node \"" + name + "\", expected one of those that `atoll status` lists"};
  const auto response = ask_each({node->number}, {.op = op}, Duration::seconds(5)).front().response;
  if (!response) return {Errc::unavailable, name + " does not answer; start the node, and try again"};
  if (response->outcome != region::Outcome::done) return {response->code, name + ": " + response->message};
  return *response;
}

Statuses KnownCluster::statuses() const { return statuses(numbers_in(topology_)); }

Statuses KnownCluster::statuses(const std::vector<NodeNumber>& nodes) const {
  Statuses out;
  for (const NodeAnswer& answer : ask_each(nodes, {.op = region::Op::status})) {
    if (!answer.done()) continue;
    auto status = nlohmann::ordered_json::parse(answer.response->value, nullptr, false);
    if (status.is_object()) out[answer.node] = std::move(status);
  }
  return out;
}

std::vector<NodeState> KnownCluster::ask_states(const std::vector<NodeNumber>& nodes, Duration limit) const {
  std::vector<NodeState> out;
  for (const NodeAnswer& answer : ask_each(nodes, {.op = region::Op::status}, limit))
    out.push_back(state_of(answer));
  return out;
}

Status KnownCluster::check_may_see_statuses() const {
  for (const NodeAnswer& answer : ask_all({.op = region::Op::status}))
    if (answer.response && answer.response->code == Errc::forbidden)
      return {Errc::forbidden, topology_.find(answer.node)->name + ": " + answer.response->message +
                                   ". To change the cluster, a user needs the permission \"operate\""};
  return ok();
}

}  // namespace atolldb::tools
