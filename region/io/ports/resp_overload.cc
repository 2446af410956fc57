// The part of RespServer that suspends connections and refuses their requests under overload (rule 77).

#include <utility>

#include "region/io/ports/resp_server.h"
#include "region/request/refusals.h"

namespace atolldb::region {

namespace {
// A bulk load waits for its socket, and rarely repeats a refused command. It is therefore only slowed down.
// The connection remembers that, because the end of a long pipeline looks like a short pipeline.
Deferral choose_deferral(RespPeer& peer, uint32_t slot, uint32_t number, Instant now) {
  constexpr Duration kBulkLoadFor = Duration::seconds(30);
  if (peer.connection.has_long_pipeline()) peer.bulk_until = now + kBulkLoadFor;
  const Deferral deferral = peer.connection.deferral_of(slot, number);
  return deferral == Deferral::refusable && now < peer.bulk_until ? Deferral::wait : deferral;
}
}  // namespace

Deferral RespServer::suspend(const node::ClientId& client) {
  const RespTurns::Route route = RespTurns::decode(client.route);
  Peer& peer = *peers_.find(route.name);
  const Deferral deferral = choose_deferral(peer, route.slot, route.part, now_);
  peer.is_suspended = deferral != Deferral::none;
  return deferral;
}

void RespServer::resume(const node::ClientId& client) {
  Peer* peer = peers_.find(RespTurns::decode(client.route).name);
  if (peer == nullptr) return;
  peer->is_suspended = false;
  peer->handed_now = 0;
  turns_.note_requests(*peer, now_);
}

bool RespServer::take_request_of(const node::ClientId& client, ClientServer::Accepted& request) {
  Peer* peer = peers_.find(RespTurns::decode(client.route).name);
  return peer != nullptr && turns_.hand_over(*peer, request);
}

std::vector<Op> RespServer::refuse_waiting(const node::ClientId& client) {
  std::vector<Op> refused;
  if (Peer* peer = peers_.find(RespTurns::decode(client.route).name)) refuse_waiting(*peer, refused);
  return refused;
}

std::vector<Op> RespServer::refuse_excess() {
  std::vector<Op> refused;
  turns_.refuse_late(peers_, now_, [&](Peer& peer) { return refuse_waiting(peer, refused); });
  return refused;
}

// Returns whether any request was refused. The commands that begin meanwhile have not waited, so they stay.
bool RespServer::refuse_waiting(Peer& peer, std::vector<Op>& refused) {
  const size_t first = peer.handed, end = peer.asked.size();
  for (; peer.handed < end && !peer.is_suspended; ++peer.handed) {
    if (const resp::Asked& next = peer.asked[peer.handed];
        !may_be_deferred(next.request) ||
        choose_deferral(peer, next.slot, next.number, now_) < Deferral::refusable)
      break;
    const resp::Asked one = std::move(peer.asked[peer.handed]);
    refused.push_back(one.request.op);
    Response response = rejected(Errc::busy, kOverloaded);
    if (peer.relayed) peer.relayed->note(response);
    peer.connection.answer(one.slot, one.number, std::move(response), peer.asked);
  }
  if (peer.handed == first) return false;
  took(peer);
  return true;
}

}  // namespace atolldb::region
