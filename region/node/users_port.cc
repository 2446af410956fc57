#include "region/node/users_port.h"

#include <nlohmann/json.hpp>

#include "region/request/refusals.h"
#include "topology/joining/invitations.h"

namespace atolldb::node {

namespace {
bool brings_command_rules(const region::Request& request) {
  if (request.op == region::Op::merge_users) {
    const auto users = region::UserSet::decode(request.value);
    return users && users->has_entries_of(region::FactKind::commands);
  }
  const auto change = region::decode_user_change(request.value);
  return change && std::ranges::any_of(change->added, [](const region::UserFact& fact) {
           return fact.name.kind == region::FactKind::commands;
         });
}
}  // namespace

// Anybody may give an open cluster its first users. A node that is open only because it has lost its disk or
// its settings must not allow that, since those users would spread to the protected nodes.
Status UsersPort::check_founding() const {
  const region::NodeState& state = node_.state();
  const bool is_open = replica_.source() == region::UsersSource::none;
  const bool is_agreed = state.compatibility.allows(region::Feature::cluster_users);
  for (const auto& [number, peer] : state.peers.all()) {
    if (!is_agreed && !has_feature(peer, region::Feature::cluster_users))
      return {Errc::refused, std::string("the cluster can keep its users") + region::kOnceAllSupport +
                                 (peer.heard_of() ? ": upgrade " : ": start ") + state.name_of(number)};
    if (is_open && !peer.up)
      return {Errc::refused, "all nodes have to be up when a cluster gets its first users: start or remove " +
                                 state.name_of(number)};
    if (is_open && !node_.protection().is_known_to_be_open(number))
      return {Errc::refused,
              "this node has no users, but " + state.name_of(number) +
                  " has users or is still starting: try again, or send the request to that node"};
  }
  if (!is_agreed)
    return {Errc::unavailable, "the nodes have not agreed on their format version yet; try again soon"};
  return ok();
}

std::string UsersPort::why_refusing() const {
  if (node_.protection().refuses_clients() || !refuses_clients()) return node_.protection().why_refusing();
  return std::string(region::kRefusesClients) +
         "it has started with an empty disk, and no other node has confirmed "
         "that the cluster still uses a users file: start another node, or, if the cluster is new, delete "
         "users.unconfirmed from the data directory and restart this node";
}

void UsersPort::read(const region::Request& request, region::Response& response) const {
  // A continuous backup names the digest of its copy. The empty reply says that nothing has changed.
  if (request.op == region::Op::export_users && request.value == replica_.set().digest()) return;
  if (request.op == region::Op::users)
    response.value = replica_.set().is_founded() ? replica_.set().encode_list(request.args)
                                                 : region::encode_users(replica_.rules());
  else if (replica_.set().is_founded())
    response.value = replica_.set().encode();
  else
    response =
        region::rejected(Errc::refused, "the cluster does not keep its users; see `atoll access --help`");
  response.number = static_cast<int64_t>(replica_.source());
}

void UsersPort::change(const region::ReplyTo& to, const region::Request& request) {
  const auto reply = [this, to](region::Response&& response) {
    response.node = node_.state().self;
    node_.work().out.reply(to, std::move(response));
  };
  // A region that does not serve can leave the cluster at any moment, with the only copies of the change.
  if (!node_.state().region_serves())
    return reply(region::rejected(Errc::unavailable,
                                  "region " + node_.state().home().name +
                                      " is being added or removed; change the users in another region"
                                      " (`atoll access` takes --region)"));
  if (!node_.state().compatibility.allows(region::Feature::command_rules) && brings_command_rules(request))
    return reply(region::rejected(Errc::refused,
                                  "rules on commands can be set once every node of all regions runs version "
                                  "0.6; until then, use +@all, +@read, +@write and +@pubsub"));
  replica_.handle_request(node_.state().now.monotonic, request, reply);
}

void UsersPort::add_to_status(nlohmann::json& status) const {
  status["users_source"] = region::users_source_name(replica_.source());
  status["users_lagging"] = replica_.lagging(node_.state().now.monotonic);
  const region::NodeState& state = node_.state();
  std::map<BytesView, bool> inviters;
  for (const topology::Invitation& one : state.revision.invitations) {
    if (!is_pending(state_of(state.revision, one, state.agreed_time_ms()))) continue;
    if (!inviters.contains(one.inviter)) inviters[one.inviter] = may_invite_(one.inviter);
    if (!inviters[one.inviter]) status["ended_invitations"].push_back(one.name);
  }
  if (!replica_.disk_fault().empty())
    status["access_fault"] =
        "the node cannot store the users, and a restart would lose their latest changes: " +
        replica_.disk_fault();
}

}  // namespace atolldb::node
