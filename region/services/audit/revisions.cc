#include "region/services/audit/revisions.h"

#include <algorithm>

#include "topology/joining/invitations.h"
#include "topology/reverts.h"

namespace atolldb::audit {

namespace {
using topology::RegionStep;
using topology::Revision;
using Phrases = std::vector<std::string>;

std::string phrase_of_step(const Revision& next, RegionId id, const std::string& region) {
  switch (next.step_of(id)) {
    case RegionStep::serving:
      return "opened " + region + " to clients";
    case RegionStep::arriving:
      return "added " + region;
    case RegionStep::giving_notice:
      return "began to remove " + region;
    case RegionStep::closed:
      return "closed " + region + " to clients";
    case RegionStep::levelling:
      return (next.state_of(id)->given_up ? "gave up " : "removed ") + region;
    case RegionStep::gone:
      break;
  }
  return "finished removing " + region;
}

void describe_regions(const Revision& before, const Revision& next, Phrases& out) {
  for (const topology::Region& region : next.file.regions) {
    if (before.step_of(region.id) != next.step_of(region.id))
      out.push_back(phrase_of_step(next, region.id, "region " + region.name));
  }
}

uint64_t hold_of(const Revision& revision, NodeNumber node) {
  const auto hold = std::ranges::find(revision.holds, node, &topology::Hold::node);
  return hold == revision.holds.end() ? 0 : hold->until_ms;
}

void describe_nodes(const Revision& before, const Revision& next, Phrases& out) {
  for (const topology::Node& node : next.file.nodes) {
    if (before.file.find(node.number) == nullptr) out.push_back("added node " + node.name);
    if (before.is_out(node.number) != next.is_out(node.number))
      out.push_back("took " + node.name + (next.is_out(node.number) ? " out of" : " back into") +
                    " the ring");
    if (const uint64_t hold = hold_of(next, node.number); hold != hold_of(before, node.number))
      out.push_back((hold != 0 ? "put a hold on " : "ended the hold on ") + node.name);
  }
  for (const topology::Node& node : before.file.nodes)
    if (next.file.find(node.number) == nullptr) out.push_back("removed node " + node.name);
  const topology::Topology known = before.with_leaving();
  for (const topology::Node& node : known.nodes)
    if (std::ranges::count(next.dead, node.number) > std::ranges::count(before.dead, node.number))
      out.push_back("declared " + node.name + " dead");
}

void describe_invitations(const Revision& before, const Revision& next, Phrases& out) {
  bool has_invited = false;
  for (const topology::Invitation& invitation : next.invitations) {
    const topology::Invitation* old = find_invitation(before, invitation.token_key);
    has_invited |= old == nullptr;
    if (old == nullptr)
      out.push_back("invited " + invitation.name);
    else if (old->node_key != invitation.node_key)
      out.push_back("accepted the join token of " + invitation.name);
  }
  for (const std::string& name : newly_ended_invitations(before, next))
    out.push_back("ended the join token of " + name);
  // A new invitation also drops the invitations that expired long ago, which is no revocation.
  for (const topology::Invitation& old : before.invitations)
    if (!has_invited && find_invitation(next, old.token_key) == nullptr)
      out.push_back("revoked the join token of " + old.name);
}
}  // namespace

Event event_of_revision(const Revision& before, const Revision& next) {
  Phrases phrases;
  describe_regions(before, next, phrases);
  describe_nodes(before, next, phrases);
  describe_invitations(before, next, phrases);
  for (std::string& phrase : describe_changed_settings(before.file, next.file))
    phrases.push_back(std::move(phrase));
  if (next.moves() && next.bytes_per_second != before.bytes_per_second &&
      next.bytes_per_second != topology::kNoMoveLimit)
    phrases.push_back("limited the moves to " + std::to_string(next.bytes_per_second) + " bytes per second");
  if (before.moves() && !next.moves()) phrases.emplace_back("finished moving partitions");
  if (phrases.empty()) phrases.push_back("applied the topology " + next.file.file_digest());
  Event event{.id = next.number, .kind = next.is_by_steward() ? Kind::automatic : Kind::topology};
  for (const std::string& phrase : phrases) event.text += (event.text.empty() ? "" : ", ") + phrase;
  event.text += " (revision " + std::to_string(next.number) + ")";
  return event;
}

}  // namespace atolldb::audit
