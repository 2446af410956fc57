#include "tools/atoll/connect/node_calls.h"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <utility>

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

std::vector<NodeAnswer> ask_nodes(const topology::Topology& topology, const std::vector<NodeNumber>& nodes,
                                  const region::Request& request, Duration limit) {
  if (nodes.empty()) return {};
  client::Options options = Cluster::options_for_nodes();
  options.region = topology.region(topology.find(nodes.front())->region).name;
  options.attempt_timeout_ms = static_cast<uint32_t>(limit.as_millis());
  const auto cluster = Cluster::open(topology, options);
  auto responses = cluster ? cluster->ask(nodes, request, options.attempt_timeout_ms)
                           : std::vector<region::Response>(nodes.size());
  std::vector<NodeAnswer> answers;
  for (size_t i = 0; i < nodes.size(); ++i) {
    answers.push_back({nodes[i], std::nullopt});
    if (is_from_node(responses[i])) answers.back().response = std::move(responses[i]);
  }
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
