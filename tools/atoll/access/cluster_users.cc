#include "tools/atoll/access/cluster_users.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "region/request/refusals.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

Error users_failure(const region::Response& response) {
  if (region::is_unknown_operation(response))
    return {Errc::version,
            "found a node that is too old to keep users: upgrade all nodes, or edit their "
            "users file with --file"};
  if (response.code != Errc::forbidden) return {response.code, response.message};
  return {response.code, response.message +
                             "\nManaging users needs the permission `users`, which root on a "
                             "node always has, and can grant: atoll access add NAME --may users"};
}

}  // namespace

std::string text_of_nodes(const topology::Topology& topology, const std::vector<std::string>& names) {
  std::vector<std::string> parts, single = names;
  for (const topology::Region& one : topology.regions) {
    std::vector<std::string> own;
    for (const topology::Node& node : topology.nodes)
      if (node.region == one.id) own.push_back(node.name);
    const auto is_own = [&own](const std::string& name) { return std::ranges::count(own, name) > 0; };
    if (own.empty() || std::ranges::count_if(names, is_own) != std::ssize(own)) continue;
    parts.push_back("region " + one.name);
    std::erase_if(single, is_own);
  }
  parts.insert(parts.end(), single.begin(), single.end());
  return joined(parts);
}

std::string UsersSpread::text(const topology::Topology& topology) const {
  if (doubt)
    return "The change is NOT CONFIRMED: " + *doubt + ". Check `atoll access list` before you repeat it.";
  if (lacking.empty()) return "All nodes of cluster " + topology.cluster + " have the change.";
  return "Cluster " + topology.cluster + " has stored the change, but it has NOT YET reached " +
         text_of_nodes(topology, lacking) +
         ".\nThe earlier credentials and permissions stay valid there until those nodes can be reached. "
         "`atoll access check --cluster` shows when they have caught up.";
}

bool are_same_users(const region::AccessRules& a, const region::AccessRules& b) {
  const region::UserChange change = region::change_between(a, b);
  return change.added.empty() && change.removed.empty();
}

Result<ClusterUsers> ClusterUsers::read(client::Client& client) {
  const region::Response response = client.call({.op = region::Op::users, .deadline_ms = 2 * kAttemptMs});
  if (response.outcome != region::Outcome::done) return users_failure(response);
  auto rules = region::decode_users(response.value);
  if (!rules) return rules.error();
  ClusterUsers users;
  users.client_ = &client;
  users.node_ = response.node;
  users.source_ = static_cast<region::UsersSource>(response.number);
  users.rules_ = std::move(*rules);
  return users;
}

Status ClusterUsers::check_kept() const {
  if (source_ == region::UsersSource::cluster) return ok();
  if (source_ == region::UsersSource::file)
    return {Errc::refused,
            "the nodes take their users from a file: edit that file with --file and copy it to "
            "each machine, or let the cluster keep its users with `atoll access adopt`"};
  if (source_ == region::UsersSource::none)
    return {Errc::refused,
            "the cluster has no users: `atoll access init --cluster --open` creates the first user. Without "
            "--open, it also locks out all present clients"};
  return {Errc::unavailable,
          "the node has not received the cluster's users yet: try again, or choose another "
          "--node. If no node has users, `atoll access init --cluster` creates the first user"};
}

Result<UsersSpread> ClusterUsers::change_to(const region::AccessRules& rules) const {
  return send(region::change_users_request(rules_, rules));
}

Result<UsersSpread> ClusterUsers::merge(Bytes users) const {
  return send({.op = region::Op::merge_users, .value = std::move(users)});
}

Result<UsersSpread> ClusterUsers::send(const region::Request& request) const {
  const region::Response response = ask_nodes(*client_, {node_}, request, kAttemptMs).front();
  if (response.outcome == region::Outcome::rejected) return users_failure(response);
  UsersSpread spread{{response.values.begin(), response.values.end()}, {}};
  if (response.outcome != region::Outcome::done) spread.doubt = response.message;
  return spread;
}

std::vector<std::string> ClusterUsers::ask_ended_invitations() const {
  const auto status = nlohmann::json::parse(
      ask_nodes(*client_, {node_}, {.op = region::Op::status}).front().value, nullptr, false);
  const std::vector<std::string> none;
  return status.is_object() ? status.value("ended_invitations", none) : none;
}

ClusterUsers::Comparison ClusterUsers::compare_nodes(const topology::Topology& topology) const {
  const auto responses = ask_nodes(*client_, numbers_in(topology), {.op = region::Op::users});
  Comparison found;
  for (size_t i = 0; i < responses.size(); ++i) {
    const region::Response& response = responses[i];
    if (region::is_unknown_operation(response)) found.older.push_back(topology.nodes[i].name);
    const auto theirs = region::decode_users(response.value);
    if (response.outcome != region::Outcome::done || !theirs)
      found.silent.push_back(topology.nodes[i].name);
    else if (static_cast<region::UsersSource>(response.number) != source_ || !are_same_users(rules_, *theirs))
      found.different.push_back(topology.nodes[i].name);
  }
  return found;
}

}  // namespace atolldb::tools
