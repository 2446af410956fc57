#include "tools/atoll/connect/node_calls.h"

#include <algorithm>
#include <filesystem>
#include <latch>
#include <memory>
#include <nlohmann/json.hpp>
#include <utility>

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
  state.ready = status["ready"].get<bool>();
  const auto standing = status.value("standing", nlohmann::json());
  if (state.ready) return state;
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

std::string key_beside(const std::string& topology_file) {
  std::error_code ignored;
  const std::string beside = std::filesystem::path(topology_file).replace_filename(kDevKey);
  return std::filesystem::exists(beside, ignored) ? beside : "";
}

void find_key_beside(const std::string& topology_file) {
  if (key_file().empty()) key_file() = key_beside(topology_file);
}

std::string& key_file() {
  static std::string file;
  return file;
}

bool& requires_encryption() {
  static bool required = false;
  return required;
}

std::vector<NodeNumber> numbers_in(const topology::Topology& topology) {
  std::vector<NodeNumber> numbers;
  numbers.reserve(topology.nodes.size());
  for (const topology::Node& node : topology.nodes) numbers.push_back(node.number);
  return numbers;
}

Result<std::unique_ptr<client::Client>> connect_to_nodes(const topology::Topology& topology,
                                                         const std::string& key) {
  client::Options options;
  options.key_file = key;
  options.region = topology.regions.front().name;  // Naming any region saves measuring the distances.
  options.wait_for_nodes = false;
  return client::Client::open(topology, options);
}

void send_or_reject(client::Client& client, region::Request&& request, const client::Target& target,
                    const std::function<void(region::Response&&)>& callback) {
  if (client.send(std::move(request), target, callback)) return;
  callback(
      {.outcome = region::Outcome::rejected, .code = Errc::busy, .message = "too many requests in flight"});
}

std::vector<region::Response> ask_nodes(client::Client& client, const std::vector<NodeNumber>& nodes,
                                        const region::Request& request, uint32_t deadline_ms) {
  std::latch answered(std::ssize(nodes));
  std::vector<region::Response> answers(nodes.size());
  for (size_t i = 0; i < nodes.size(); ++i) {
    const auto keep = [&, i](region::Response&& response) {
      answers[i] = std::move(response);
      answered.count_down();
    };
    region::Request one = request;
    one.deadline_ms = deadline_ms;
    send_or_reject(client, std::move(one), {nodes[i], std::nullopt}, keep);
  }
  answered.wait();
  return answers;
}

static std::vector<NodeAnswer> ask_once(const topology::Topology& topology,
                                        const std::vector<NodeNumber>& nodes, const region::Request& request,
                                        Duration limit, const std::string& key) {
  if (nodes.empty()) return {};

  client::Options options;
  options.key_file = key;
  options.region = topology.region(topology.find(nodes.front())->region).name;
  options.wait_for_nodes = false;
  options.attempt_timeout_ms = static_cast<uint32_t>(limit.as_millis());
  const auto client = client::Client::open(topology, options);
  auto responses = client ? ask_nodes(**client, nodes, request, options.attempt_timeout_ms)
                          : std::vector<region::Response>(nodes.size());
  std::vector<NodeAnswer> answers;
  for (size_t i = 0; i < nodes.size(); ++i) {
    answers.push_back({nodes[i], std::nullopt});
    // A response with the node number 0 comes from the client itself, which has reached no node.
    if (raw(responses[i].node) != 0) answers.back().response = std::move(responses[i]);
  }
  return answers;
}

std::vector<NodeAnswer> ask_nodes(const topology::Topology& topology, const std::vector<NodeNumber>& nodes,
                                  const region::Request& request, Duration limit) {
  std::vector<NodeAnswer> answers = ask_once(topology, nodes, request, limit, key_file());
  if (key_file().empty() || (requires_encryption() && request.op != region::Op::status)) return answers;
  std::vector<NodeNumber> silent, slow;
  for (const NodeAnswer& answer : answers)
    if (!answer.response) silent.push_back(answer.node);
  const auto ask_again = [&](const std::vector<NodeNumber>& whom, const std::string& key) {
    for (NodeAnswer& again : ask_once(topology, whom, request, limit, key))
      if (again.response && again.response->code == Errc::forbidden && key.empty())
        slow.push_back(again.node);  // The node requires a key, so it was only slow at first.
      else
        for (NodeAnswer& answer : answers)
          if (answer.node == again.node) answer.response = std::move(again.response);
  };
  ask_again(silent, "");  // A node without users accepts only clients without a key.
  ask_again(slow, key_file());
  return answers;
}

std::vector<NodeState> ask_states(const topology::Topology& topology, const std::vector<NodeNumber>& nodes,
                                  Duration limit) {
  std::vector<NodeState> states;
  for (const NodeAnswer& answer : ask_nodes(topology, nodes, {.op = region::Op::status}, limit))
    states.push_back(state_of(answer));
  return states;
}

}  // namespace atolldb::tools
