#include "region/node/admission.h"

#include "region/request/file_vote.h"
#include "region/request/quorums.h"
#include "region/request/request_own_keys.h"
#include "region/request/request_receipt.h"
#include "region/request/request_revision.h"
#include "topology/joining/invitations.h"
#include "topology/reverts.h"

namespace atolldb::node {

namespace {
// A node that refuses clients still answers these requests, so that operators and peers can see its state.
bool only_asks_for_state(const region::Request& request) {
  using region::Op;
  return request.op == Op::ping || request.op == Op::status || request.op == Op::event_flags ||
         (request.op == Op::file && region::need_of(request) == region::Need::user);
}

// `atoll topology apply` writes its proposal to a key, and then sends it in a ballot (rule 22). An older node
// would accept the proposal, which the other nodes must then be able to complete.
std::optional<Error> refusal_of_proposal(const region::NodeState& state, BytesView proposal) {
  if (!state.compatibility.allows(region::Feature::checked_proposals)) return std::nullopt;
  const auto next = region::decode_revision(proposal);
  // Older commands print the message of no other error code than `forbidden`.
  if (next && topology::drops_inviters(state.revision, *next, state.agreed_time_ms()))
    return Error{Errc::forbidden,
                 "this `atoll` command is too old to keep track of who has made the open join tokens: "
                 "upgrade the command"};
  if (next && topology::drops_databases_unknowingly(state.revision, *next))
    return Error{Errc::forbidden,
                 "this `atoll` command is too old to know the settings of databases, and would remove them: "
                 "upgrade the command"};
  if (!next || !topology::drops_feed_unknowingly(state.revision, *next)) return std::nullopt;
  return Error{
      Errc::forbidden,
      "this `atoll` command is too old to know the change feed, and would turn the feed off: upgrade "
      "the command"};
}

// The operations of the engine, such as `inspect`, describe one node on purpose. The router guards the writes
// of the Redis and HTTP ports, and the C++ library guards its own writes (rule 46).
std::optional<Error> refusal_when_stretched(const topology::Region& home, const region::Request& request) {
  if (region::info_of(request.op).site == region::OpSite::engine) return std::nullopt;
  if (auto refusal = region::refusal_of_weak_quorums(request, home.r, home.w)) return refusal;
  if (request.by_user || region::has_receipt_id(request) ||
      !region::should_guard(request, region::Guarding::all))
    return std::nullopt;
  return Error{Errc::invalid,
               "a stretched cluster refuses an unguarded write, which a failover can apply after later "
               "writes: use the current client library"};
}
}  // namespace

std::optional<Error> refusal_at_node(const region::NodeState& state, const UsersPort& users,
                                     const region::Request& request) {
  if (users.refuses_clients() && !only_asks_for_state(request))
    return Error{cause::kNeedsOperator, users.why_refusing()};
  if (state.topology.is_stretched())
    if (auto refusal = refusal_when_stretched(state.home(), request)) return refusal;
  if (request.condition == region::Condition::absent && region::is_own(request.key))
    return refusal_of_proposal(state, request.value);
  if (request.op != region::Op::file || request.args.empty()) return std::nullopt;
  const auto ballot = region::decode_ballot(request.args.front());
  return ballot ? refusal_of_proposal(state, ballot->file) : std::nullopt;
}

}  // namespace atolldb::node
