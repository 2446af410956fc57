#include "topology/joining/invitations.h"

#include <algorithm>
#include <utility>

#include "topology/format.h"
#include "topology/names.h"

namespace atolldb::topology {
namespace {

// An invitation outlives its token, so that a late machine is told why the token fails.
constexpr uint64_t kKeptAfterExpiryMs = uint64_t{7} * 86'400'000;

bool is_number_taken(const Revision& now, NodeNumber number) {
  return now.file.find(number) != nullptr || now.other.find(number) != nullptr || now.has_left(number);
}

Status check_invitation(const Revision& now, const Invitation& invitation) {
  for (const std::string* name : {&invitation.name, &invitation.region, &invitation.zone})
    if (!is_name(*name) && (name != &invitation.zone || !name->empty()))
      return {Errc::invalid, "found the name \"" + *name + "\", expected letters, digits, '-', '_' and '.'"};
  const Topology present = now.with_leaving();
  if (present.find(invitation.name) != nullptr)
    return {Errc::invalid, invitation.name +
                               " is already a member of the cluster. To replace its machine, invite a node "
                               "with another name, and pass --replace " +
                               invitation.name};
  if (present.find_region(invitation.name) != nullptr || present.find(invitation.region) != nullptr ||
      invitation.name == invitation.region)
    return {Errc::invalid, "found the node " + invitation.name + " in the region " + invitation.region +
                               ", expected that no node is named like a region"};
  return ok();
}

void set_replicas(Region& region, uint32_t n) {
  if (std::exchange(region.n, n) != n) region.r = region.w = n / 2 + 1;
}

void add_to_region(Region& region, const Invitation& invitation) {
  const uint32_t majority = region.n / 2 + 1, usual = Region().n;
  const bool grows =
      region.n == region.nodes.size() && region.n < usual && region.r == majority && region.w == majority;
  std::erase(region.nodes, invitation.replaces);
  region.nodes.push_back(invitation.number);
  const auto nodes = static_cast<uint32_t>(region.nodes.size());
  if (invitation.replicas != 0)
    set_replicas(region, std::min(nodes, invitation.replicas));
  else if (grows)
    set_replicas(region, nodes);
}

}  // namespace

InvitationState state_of(const Revision& now, const Invitation& invitation, uint64_t wall_ms) {
  if (is_number_taken(now, invitation.number)) return InvitationState::used;
  if (invitation.expires_ms == 0) return InvitationState::ended;
  if (wall_ms >= invitation.expires_ms) return InvitationState::expired;
  return invitation.node_key.empty() ? InvitationState::open : InvitationState::claimed;
}

const Invitation* find_invitation(const Revision& now, std::string_view token_key) {
  const auto found = std::ranges::find(now.invitations, token_key, &Invitation::token_key);
  return found == now.invitations.end() ? nullptr : &*found;
}

std::vector<Invitation> claimed_invitations(const Revision& now, uint64_t wall_ms) {
  std::vector<Invitation> claimed;
  for (const Invitation& invitation : now.invitations)
    if (state_of(now, invitation, wall_ms) == InvitationState::claimed) claimed.push_back(invitation);
  return claimed;
}

Result<Revision> revision_with_invitations(const Revision& now, std::vector<Invitation> invitations,
                                           uint64_t wall_ms) {
  Revision next = now;
  ++next.number;
  const bool is_crowded = now.invitations.size() + invitations.size() > kInvitationsMax;
  std::erase_if(next.invitations, [&](const Invitation& old) {
    if (is_crowded) return wall_ms >= old.expires_ms || is_number_taken(now, old.number);
    return wall_ms >= old.expires_ms + kKeptAfterExpiryMs;
  });
  for (Invitation& invitation : invitations) {
    if (Status valid = check_invitation(now, invitation); !valid) return valid.error();
    // A machine that has begun to join under this name has the earlier number in its data directory.
    const auto earlier = std::ranges::find(next.invitations, invitation.name, &Invitation::name);
    if (earlier != next.invitations.end() && !is_number_taken(now, earlier->number))
      invitation.number = earlier->number;
    else if (const uint16_t highest = raw(next.highest_number()); highest < UINT16_MAX)
      invitation.number = NodeNumber{static_cast<uint16_t>(highest + 1)};
    else
      return {Errc::invalid, "a node has had the highest number: add nodes with `atoll topology apply`"};
    if (earlier != next.invitations.end()) next.invitations.erase(earlier);
    next.invitations.push_back(std::move(invitation));
  }
  if (next.invitations.size() <= kInvitationsMax) return next;
  return {Errc::too_large, "a cluster can have at most " + std::to_string(kInvitationsMax) +
                               " open invitations: let some nodes join first, or revoke their tokens"};
}

Result<Revision> revision_without_invitations(const Revision& now, const std::vector<std::string>& names) {
  Revision next = now;
  ++next.number;
  for (const std::string& name : names) {
    if (now.file.find(name) != nullptr)
      return {Errc::invalid,
              name + " is already a member: `atoll node remove " + name + "` removes the node"};
    std::erase_if(next.invitations, [&](const Invitation& one) { return one.name == name; });
  }
  return next;
}

void end_invitations_of_removed(const Revision& before, Revision& next) {
  if (next.invitations.empty()) return;
  const Topology after = next.target();
  for (Invitation& one : next.invitations) {
    const auto lists_region = [&](const Topology& file) { return file.find_region(one.region) != nullptr; };
    const auto lists_inviter = [&](const Topology& file) {
      return !one.inviter.empty() && std::ranges::count(file.nodes, one.inviter, &Node::public_key) > 0;
    };
    if (is_number_taken(next, one.number)) continue;
    if ((lists_region(before.file) && !lists_region(after)) ||
        (lists_inviter(before.file) && !lists_inviter(after)))
      one.expires_ms = 0;
  }
}

std::vector<std::string> newly_ended_invitations(const Revision& before, const Revision& next) {
  std::vector<std::string> names;
  for (const Invitation& one : next.invitations)
    if (const Invitation* old = find_invitation(before, one.token_key);
        old != nullptr && old->expires_ms != 0 && one.expires_ms == 0)
      names.push_back(one.name);
  return names;
}

bool drops_inviters(const Revision& now, const Revision& next, uint64_t wall_ms) {
  return next.number == now.number + 1 && std::ranges::any_of(next.invitations, [&](const Invitation& one) {
           const Invitation* old = find_invitation(now, one.token_key);
           return old != nullptr && !old->inviter.empty() && one.inviter.empty() &&
                  is_pending(state_of(next, one, wall_ms));
         });
}

Result<InvitationState> check_token(const Revision& now, std::string_view token_key,
                                    std::string_view node_key, uint64_t wall_ms) {
  const Invitation* invitation = find_invitation(now, token_key);
  if (invitation == nullptr)
    return {Errc::not_found,
            "the token was revoked, was replaced by a later token, or expired long ago. Make a new token "
            "with `atoll node invite`"};
  const std::string& name = invitation->name;
  const std::string invite = "Make a new token with `atoll node invite " + name + "`";
  const InvitationState state = state_of(now, *invitation, wall_ms);
  if (state == InvitationState::used) {
    const Node* member = now.file.find(invitation->number);
    if (member != nullptr && member->public_key == node_key) return state;
    if (member == nullptr)
      return {Errc::forbidden, "the token has been used, and its node has left the cluster. " + invite};
    return {Errc::forbidden, "the token has been used: " + member->name + " at " + member->client.host +
                                 " has taken its place. Each machine needs its own token from `atoll node "
                                 "invite`"};
  }
  if (state == InvitationState::ended)
    return {Errc::forbidden, "the token has ended, because region " + invitation->region +
                                 " or the key of the inviting node was removed. " + invite};
  if (state == InvitationState::expired) return {Errc::forbidden, "the token has expired. " + invite};
  if (state == InvitationState::claimed && invitation->node_key != node_key)
    return {Errc::forbidden, "the token has been used by another machine, which has begun to join as " +
                                 name + ". " + invite + ", which also shuts that machine out"};
  return state;
}

Revision revision_with_claim(const Revision& now, std::string_view token_key, std::string_view node_key) {
  Revision next = now;
  ++next.number;
  for (Invitation& one : next.invitations) {
    if (one.token_key == token_key)
      one.node_key = node_key;
    else if (one.inviter == node_key && !is_number_taken(now, one.number))
      one.expires_ms = 0;  // The machine made this token under an earlier claim, which has ended.
  }
  return next;
}

Result<Topology> with_invited_node(const Topology& file, const Invitation& invitation, Node machine) {
  Topology next = without_empty_places(file);
  const Region* known = next.find_region(invitation.region);
  machine.region = known != nullptr ? known->id : RegionId{static_cast<uint16_t>(next.regions.size())};
  if (known == nullptr) next.regions.push_back({invitation.region, machine.region, 1, 1, 1, {}});
  machine.name = invitation.name;
  machine.number = invitation.number;
  machine.zone = invitation.zone;
  add_to_region(next.regions[raw(machine.region)], invitation);
  next.nodes.push_back(std::move(machine));
  std::ranges::sort(next.nodes, {}, &Node::number);
  // The text lacks a replaced node, and the parser finds names, keys and ports that two nodes share.
  return parse(format(next), "the topology with " + invitation.name);
}

}  // namespace atolldb::topology
