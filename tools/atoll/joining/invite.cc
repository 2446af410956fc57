#include "tools/atoll/joining/invite.h"

#include <algorithm>
#include <functional>
#include <set>

#include "client/client_key.h"
#include "region/core/formats/forms.h"
#include "region/io/joining/join_messages.h"
#include "region/request/request_revision.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/connect/first_contact.h"
#include "tools/atoll/setup/node_service.h"
#include "tools/atoll/topology/topology_agreement.h"
#include "topology/joining/invitations.h"
#include "topology/sites.h"

namespace atolldb::tools {
namespace {

using topology::Invitation;
using topology::Revision;

constexpr Duration kInviteWithin = Duration::seconds(20), kInviteAgainAfter = Duration::millis(300);

// A name gives the site only if the names of all members do, because a wrong site would misplace replicas.
Result<Invitation> at_its_site(const topology::Topology& file, const InviteOptions& options,
                               Invitation invitation) {
  invitation.region = file.regions.front().name;
  if (!options.new_regions.empty() || (!options.region.empty() && options.region != invitation.region))
    return {Errc::invalid, std::string(topology::kWhyOneRegion) + ". Name the node's site with --zone"};
  if (!invitation.zone.empty()) return invitation;
  invitation.zone = stem_of(invitation.name);
  const auto is_named_by_site = [](const topology::Node& node) { return stem_of(node.name) == node.zone; };
  if (invitation.zone != invitation.name && std::ranges::all_of(file.nodes, is_named_by_site))
    return invitation;
  return {Errc::invalid, "a stretched cluster needs the site of " + invitation.name + ": pass --zone SITE"};
}

// A new region has to be named explicitly, so that a typing error cannot found one.
Result<std::string> region_for(const Revision& now, const InviteOptions& options, const std::string& name) {
  std::string region = options.region.empty() ? stem_of(name) : options.region;
  if (now.file.find_region(region) != nullptr || std::ranges::count(options.new_regions, region) > 0)
    return region;
  std::set<std::string> of_namesakes;
  for (const topology::Node& node : now.file.nodes)
    if (stem_of(node.name) == region) of_namesakes.insert(now.file.region_of(node.number));
  if (options.region.empty() && of_namesakes.size() == 1) return *of_namesakes.begin();
  return {Errc::invalid, "the cluster has no region " + region + " for " + name +
                             ". Name an existing region with --region, or pass --new-region " + region};
}

Result<Invitation> invitation_for(const Revision& now, const InviteOptions& options,
                                  const std::string& name) {
  Invitation invitation{.name = name,
                        .zone = options.zone,
                        .replicas = options.replicas,
                        .expires_ms = wall_now_ms() + options.valid_ms};
  if (options.replaces.empty()) {
    if (now.file.is_stretched()) return at_its_site(now.file, options, std::move(invitation));
    auto region = region_for(now, options, name);
    if (!region) return region.error();
    invitation.region = *std::move(region);
    return invitation;
  }
  const topology::Node* old = now.file.find(options.replaces);
  if (old == nullptr) return {Errc::invalid, "--replace: the cluster has no node " + options.replaces};
  if (options.names.size() > 1) return {Errc::invalid, "--replace: found several new nodes, expected one"};
  invitation.replaces = old->number;
  invitation.region = now.file.region_of(old->number);
  // A lost site is often replaced elsewhere, so the new node does not inherit the site.
  if (now.file.is_stretched()) return at_its_site(now.file, options, std::move(invitation));
  if (invitation.zone.empty()) invitation.zone = old->zone;
  return invitation;
}

// Adds the digest of the key's grants (UserSet::inviter_of). The greatest answer names the newest grants.
Result<std::string> ask_inviter(const KnownCluster& known, const std::string& key) {
  std::string inviter;
  for (const NodeAnswer& answer : known.ask_all({.op = region::Op::status, .value = key}))
    if (answer.done() && !answer.response->values.empty())
      inviter = std::max(inviter, answer.response->values.front());
  if (inviter.empty())
    return {Errc::unavailable, "no node has confirmed this credential: see `atoll status`"};
  return inviter;
}

// Returns the inviter that the cluster can record. Fails if the cluster knows no invitations.
Result<std::string> own_inviter(const KnownCluster& known) {
  uint32_t format = 0;
  for (const auto& [node, status] : known.statuses())
    format = std::max(format, status.value("data_format", uint32_t{0}));
  if (format >= region::format_of(region::Feature::inviters)) {
    if (known.key().file.empty()) return ask_inviter(known, std::string(topology::kAnonymousInviter));
    const auto key = client::read_client_key(known.key().file);
    if (!key) return key.error();
    return ask_inviter(known, key->public_key);
  }
  if (format >= region::format_of(region::Feature::invitations)) return std::string();
  if (Status allowed = known.check_may_see_statuses(); !allowed) return allowed.error();
  return {Errc::version,
          "nodes can be invited once every node has run the current version: finish the upgrade, or add the "
          "node with a topology file (docs/operations/nodes.md#adding-nodes-with-a-topology-file)"};
}

// Agrees on the revision that `revise` makes of the latest revision, and starts again if a rival comes first.
Status agree_on_invitations(const KnownCluster& known, Revision now,
                            const std::function<Result<Revision>(const Revision&)>& revise) {
  const auto agree = [&](const Revision& next) {
    Status agreed = agree_on(known, now, next);
    if (agreed)
      known.with(next.with_leaving())
          .ask_all({.op = region::Op::file, .value = region::encode_revision(next)});
    return agreed;
  };
  for (const Instant end = monotonic_now() + kInviteWithin;;) {
    const auto next = revise(now);
    if (!next) return next.error();
    Status agreed = agree(*next);
    if (agreed || agreed.error().code != Errc::refused || monotonic_now() >= end) return agreed;
    sleep_for(kInviteAgainAfter);
    // An interrupted invitation or claim would block the number for ever. Other changes are left to
    // operators.
    if (const auto begun = find_begun(known, now, numbers_in(now.file));
        begun && begun->target().file_hash() == now.target().file_hash() && begun->change == now.change)
      (void)agree(*begun);
    auto latest = known.with(now.with_leaving()).ask_revision();
    if (!latest) return latest.error();
    now = *std::move(latest);
  }
}

}  // namespace

Result<std::vector<Invited>> invite_nodes(const KnownCluster& known, const InviteOptions& options) {
  const auto now = known.ask_revision();
  if (!now) return now.error();
  const topology::Topology file = without_empty_places(now->file);
  const auto inviter = own_inviter(known.with(file));
  if (!inviter) return inviter.error();
  const auto cluster = credential_for(known.with(file), "");
  if (!cluster) return cluster.error();
  std::vector<Invitation> invitations;
  std::vector<Invited> invited;
  for (const std::string& name : options.names) {
    if (std::ranges::count(options.names, name) > 1)
      return {Errc::invalid, "found the name " + name + " twice, expected each node once"};
    auto invitation = invitation_for(*now, options, name);
    if (!invitation) return invitation.error();
    const auto pair = make_key_pair();
    if (!pair) return pair.error();
    invitation->token_key = region::public_key_of_token(pair->secret_key);
    invitation->inviter = *inviter;
    invitations.push_back(*invitation);
    const std::string extra = name + (file.is_stretched() ? kStretchedTokenMark : "");
    invited.push_back(
        {*invitation,
         format_credential({file.cluster, cluster->cluster_key, pair->secret_key, extra}, kJoinToken)});
  }
  for (const std::string& region : options.new_regions)
    if (std::ranges::count(invitations, region, &Invitation::region) == 0)
      return {Errc::invalid, "--new-region: none of these nodes would join region " + region +
                                 ". Name a node like " + region + "-1, or add --region " + region};
  const Status agreed = agree_on_invitations(known, *now, [&](const Revision& latest) {
    return topology::revision_with_invitations(latest, invitations, wall_now_ms());
  });
  if (!agreed) return agreed.error();
  return invited;
}

Status revoke_invitations(const KnownCluster& known, const std::vector<std::string>& names) {
  const auto now = known.ask_revision();
  if (!now) return now.error();
  for (const std::string& name : names)
    if (std::ranges::count(now->invitations, name, &Invitation::name) == 0)
      return {Errc::invalid, name + " is not invited: `atoll node invite --list` shows the invitations"};
  return agree_on_invitations(known, *now, [&](const Revision& latest) {
    return topology::revision_without_invitations(latest, names);
  });
}

}  // namespace atolldb::tools
