// The steps by which the event loop defers and refuses the requests for which the node has no capacity
// (docs/internals/replication.md, rule 77).

#include <utility>

#include "region/io/event_loop.h"
#include "region/io/os/clock.h"
#include "region/request/refusals.h"

namespace atolldb::region {

// Returns false if the request has to begin although there is no room.
bool EventLoop::try_defer(Now now, ClientServer::Accepted& accepted, std::optional<Instant> since) {
  const node::ClientId& client = accepted.client;
  const bool is_resp = RespServer::is_own(client);
  const Deferral deferral = is_resp ? parts_.resp.suspend(client) : Deferral::timed;
  if (deferral == Deferral::none) return false;
  const uint64_t connection =
      is_resp || HttpServer::is_own(client) ? 0 : server_of(client).connection_of(client);
  parts_.engine.defer(now, {client.route, std::move(accepted.request), accepted.who, accepted.from, deferral,
                            connection, since});
  return true;
}

void EventLoop::take_deferred(Now& now) {
  constexpr Duration kDeferredFor = Duration::millis(5);
  now = system_now();
  while (!parts_.engine.has_much_output()) {
    std::optional<DeferredRequest> next = parts_.engine.take_deferred(now);
    if (!next) return;
    ClientServer::Accepted accepted{
        {std::move(next->route)}, std::move(next->request), next->who, std::move(next->from)};
    if (RespServer::is_own(accepted.client)) parts_.resp.resume(accepted.client);
    next->is_refused ? refuse_deferred(now, accepted) : begin_deferred(now, accepted, *next->since);
    if (system_now().monotonic - now.monotonic >= kDeferredFor) return;
  }
}

// A Redis connection goes on with its share of requests, so that their replies can leave together.
void EventLoop::begin_deferred(Now now, ClientServer::Accepted& accepted, Instant since) {
  const node::ClientId client = accepted.client;
  if (server_of(client).may_begin(client)) hand_over(now, accepted);
  if (!RespServer::is_own(client)) return;
  while (!parts_.engine.has_much_output() && parts_.resp.take_request_of(client, accepted))
    if (!parts_.engine.must_defer(accepted.request, true) || !try_defer(now, accepted, since))
      hand_over(now, accepted);
}

// The requests behind a refused request have waited as long, and would otherwise each wait again.
void EventLoop::refuse_deferred(Now now, const ClientServer::Accepted& accepted) {
  if (RespServer::is_own(accepted.client)) count_refused(now, parts_.resp.refuse_waiting(accepted.client));
  refuse(accepted.client, http::Meter::mark(accepted.request.op, now.monotonic), {Errc::busy, kOverloaded},
         now.monotonic);
}

void EventLoop::count_refused(Now now, const std::vector<Op>& refused) {
  const Response busy = rejected(Errc::busy, {});
  for (const Op op : refused)
    parts_.meter.answered(http::DoorKind::resp, http::Meter::mark(op, now.monotonic), busy, now.monotonic);
  parts_.engine.note_overload(now, refused.size());
}

}  // namespace atolldb::region
