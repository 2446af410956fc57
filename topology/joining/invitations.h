#pragma once
// The life of an invitation, by which one machine joins the cluster (docs/internals/replication.md, rule 62).
// Each step is a revision on which the nodes agree, so two steps on one invitation are never concurrent.
//
//   open  --a machine presents the token-->  claimed  --the file lists the machine-->  used

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "topology/revision.h"

namespace atolldb::topology {

inline constexpr size_t kInvitationsMax = 256;

enum class InvitationState : uint8_t { open, claimed, used, expired, ended };
constexpr bool is_pending(InvitationState state) {
  return state == InvitationState::open || state == InvitationState::claimed;
}
InvitationState state_of(const Revision& now, const Invitation& invitation, uint64_t wall_ms);

// Returns nullptr if no invitation has this token.
const Invitation* find_invitation(const Revision& now, std::string_view token_key);

// Returns the invitations whose machines are joining. Such a machine operates the cluster as a member does.
std::vector<Invitation> claimed_invitations(const Revision& now, uint64_t wall_ms);

// Reserves a node number for each invitation. An earlier invitation of the same name is revoked.
Result<Revision> revision_with_invitations(const Revision& now, std::vector<Invitation> invitations,
                                           uint64_t wall_ms);
Result<Revision> revision_without_invitations(const Revision& now, const std::vector<std::string>& names);

// Ends the unused invitations into a region that `next` removes, and those made with a node key that it
// removes.
void end_invitations_of_removed(const Revision& before, Revision& next);
// Returns the names of the invitations that have ended since `before`.
std::vector<std::string> newly_ended_invitations(const Revision& before, const Revision& next);
// Returns whether `next` lacks the inviter of a pending invitation, as the proposals of older programs do.
bool drops_inviters(const Revision& now, const Revision& next, uint64_t wall_ms);

// Checks that the token admits the machine with `node_key`, and returns the state of the invitation. The
// state is `used` only if that machine is a member, and is never `expired` or `ended`.
Result<InvitationState> check_token(const Revision& now, std::string_view token_key,
                                    std::string_view node_key, uint64_t wall_ms);
// Requires: check_token() has returned `open`.
Revision revision_with_claim(const Revision& now, std::string_view token_key, std::string_view node_key);

// Returns `file` with the invited node, which has the addresses and the key of `machine`. While each node of
// a region holds all partitions and the quorums are majorities, n grows with the region, up to 3.
Result<Topology> with_invited_node(const Topology& file, const Invitation& invitation, Node machine);

}  // namespace atolldb::topology
