#include "region/io/joining/join_handler.h"

#include <utility>

#include "topology/joining/invitations.h"
#include "topology/names.h"

namespace atolldb::region {
namespace {
constexpr size_t kJoinRequestBytesMax = 1024;
}  // namespace

Result<Bytes> JoinHandler::operator()(BytesView message, const topology::Revision& now, uint64_t wall_ms,
                                      const std::function<std::string(topology::Revision)>& propose) const {
  const Error malformed{Errc::invalid, "found a malformed request, expected that of `atoll node join`"};
  if (message.size() > kJoinRequestBytesMax) return malformed;
  const auto envelope = decode_join_envelope(message);
  if (!envelope) return malformed;
  if (envelope->receiver != cluster_public_key)
    return {Errc::refused,
            "the token belongs to another cluster, or this node lacks the token.key of its cluster. Use the "
            "address of a node of the cluster that made the token"};
  // Strangers are refused before they cost the check of a signature.
  const topology::Invitation* invitation = topology::find_invitation(now, envelope->sender);
  if (invitation == nullptr) return topology::check_token(now, envelope->sender, {}, wall_ms).error();
  const auto request = open_join_request(*envelope);
  if (!request) return request.error();
  if (!topology::is_public_key(request->node_key)) return malformed;
  const auto state = topology::check_token(now, envelope->sender, request->node_key, wall_ms);
  if (!state) return state.error();
  if (is_pending(*state) && lags_behind(invitation->inviter))
    return {Errc::unavailable,
            "this node has not yet received the grants of the user who made the token. Repeat this command "
            "with the same token, and check `atoll status` if the error persists"};
  // Users files have no order, so a grant that has not arrived looks like a revoked grant.
  if (is_pending(*state) && !may_invite(invitation->inviter))
    return {
        Errc::forbidden,
        "the token has ended, or this node's users are outdated: here, the credential that made the token "
        "lacks its grant to operate the cluster. If `atoll status` says that the nodes' users differ, repeat "
        "this command once they agree. Otherwise make a new token with `atoll node invite " +
            invitation->name + "`"};

  JoinReply reply{request->challenge, now, settings(), {}, {}};
  if (request->claims && *state == topology::InvitationState::open)
    reply.obstacle = propose(topology::revision_with_claim(now, envelope->sender, request->node_key));
  if (request->claims && *state == topology::InvitationState::claimed) {
    auto shared = secrets();
    if (!shared) return shared.error();
    reply.secrets = *std::move(shared);
  }
  return seal(reply, cluster_secret_key, request->node_key);
}

}  // namespace atolldb::region
