// The steps by which the event loop ends, after a signal or after the node's removal from the cluster.

#include <algorithm>
#include <csignal>
#include <cstring>
#include <utility>

#include "region/io/event_loop.h"
#include "region/io/os/clock.h"

namespace atolldb::region {
namespace {

// The notice period grows in these steps while cluster clients are moving to other nodes.
constexpr Duration kRedirectingStep = Duration::millis(50);
constexpr Duration kDrain = Duration::seconds(5);
// A node that has left the cluster runs for at most kLeave. Once idle, it rejects single requests for
// kRefuse, so that operators and load balancers see why. It then turns all clients away for kTurnAway.
// Clients avoid the node for longer than that, so no request is in flight when it exits.
constexpr Duration kLeave = Duration::seconds(10), kRefuse = Duration::seconds(2);
constexpr Duration kTurnAway = Duration::millis(500);

}  // namespace

// Handles SIGHUP and SIGUSR1/2. Closed terminals and generic scripts send them, not meaning to stop a node.
void EventLoop::go_on_after(int signal) {
  if (parts_.reopen_log) return parts_.reopen_log();
  parts_.log.write(LogLevel::info,
                   "signal ignored node=" + parts_.node.name + " signal=SIG" + sigabbrev_np(signal) +
                       " remedy=\"SIGTERM stops a node; it reads settings and topology at its start\"");
}

void EventLoop::handle_signals(Now now) {
  while (const int number = parts_.signals.take()) {
    if (number != SIGTERM && number != SIGINT) {
      go_on_after(number);
      continue;
    }
    if (std::exchange(stopping_, true)) {
      parts_.log.write(LogLevel::info, "stopping at once node=" + parts_.node.name);
      drain_until_ = now.monotonic;
      continue;
    }
    parts_.log.write(LogLevel::info,
                     "stopping node=" + parts_.node.name + " signal=SIG" + sigabbrev_np(number));
    if (worked_) {  // The node has left the cluster, and is already draining.
      drain_until_ = std::min(drain_until_.value_or(Instant::never()), now.monotonic + kDrain);
      continue;
    }
    parts_.engine.announce_stop();
    parts_.service.tell_stopping();
    serves_until_ = now.monotonic + parts_.notice;
  }
  if (!serves_until_) return;
  if (parts_.resp.has_had_cluster_clients()) parts_.engine.withdraw();
  if (parts_.resp.redirect_cluster_clients(now.monotonic))
    serves_until_ = std::max(*serves_until_, now.monotonic + kRedirectingStep);
  if (now.monotonic >= *serves_until_ || drain_until_) begin_drain();
}

void EventLoop::begin_drain() {
  serves_until_.reset();
  finishing_ = true;
  parts_.resp.drain_after_pipelines(system_now().monotonic);
  parts_.http.begin_drain();
}

// A draining engine refuses requests, which would tear the transactions that have begun. They are waited for
// without a limit, since each of their steps has a timeout. A second signal ends the wait.
void EventLoop::drain_engine(Now now) {
  if (parts_.resp.is_finishing() && !drain_until_) return parts_.service.tell_finishing(now.monotonic);
  finishing_ = false;
  parts_.resp.begin_drain();
  drain_until_ = std::min(drain_until_.value_or(Instant::never()), now.monotonic + kDrain);
  parts_.engine.begin_drain(now);
}

void EventLoop::take_farewell_step(Now now) {
  const auto is_finishing = [this] { return parts_.resp.is_finishing() || !http_.empty(); };
  if (unneeded_ && parts_.resp.redirect_cluster_clients(now.monotonic))
    farewell_.extend_notice(now.monotonic + kRedirectingStep);
  switch (farewell_.next(now.monotonic, unneeded_, is_finishing)) {
    case Farewell::Step::none:
      return;
    case Farewell::Step::give_notice:
      if (worked_) return;
      return parts_.log.write(LogLevel::info,
                              "this node was removed and gives notice node=" + parts_.node.name +
                                  " seconds=" + std::to_string(parts_.notice.as_millis() / 1000));
    case Farewell::Step::close_connections:
      close_connections();
      return parts_.resp.flush(now.monotonic);
    case Farewell::Step::drain:
      return parts_.engine.end_notice(now);
    case Farewell::Step::resume:
      if (finishing_ || drain_until_) return;  // a signal is stopping the node
      parts_.resp.end_drain();
      return parts_.http.set_parting(false);
  }
}

// The HTTP port stays open for /readyz and /metrics. C++ clients turn to other nodes by themselves.
void EventLoop::close_connections() {
  parts_.resp.drain_after_pipelines(system_now().monotonic);
  parts_.http.set_parting(true);
}

void EventLoop::leave(Now now) {
  if (worked_) return;
  close_connections();  // a node that was cut off has had no time to give notice
  parts_.resp.begin_drain();
  worked_ = now.monotonic;
  drain_until_ = std::min(drain_until_.value_or(Instant::never()), now.monotonic + kLeave);
}

void EventLoop::turn_clients_away(Now now) {
  turned_away_ = now.monotonic;
  parts_.resp.begin_drain();
  parts_.http.begin_drain();
  for (ClientServer* const server : {&parts_.clients, parts_.keyed_clients.get()}) {
    if (server == nullptr) continue;
    server->turn_away("this node has left the cluster");
    server->flush(now.monotonic);
  }
}

Instant EventLoop::next_end() const {
  if (turned_away_) return *turned_away_ + kTurnAway;
  const Instant most = drain_until_.value_or(serves_until_.value_or(Instant::never()));
  return worked_ ? std::min(most, *worked_ + kRefuse) : most;
}

bool EventLoop::ended(Now now) {
  if (!drain_until_) return false;
  const bool drained = parts_.engine.drained() && clients_.empty() && http_.empty();
  // The kernel holds only a few milliseconds of a link's traffic, and the rest would be lost at the exit.
  size_t unsent = 0;
  parts_.ring.each_unsent([&unsent](NodeNumber, size_t bytes) { unsent += bytes; });
  if (!worked_) return (drained && unsent == 0) || now.monotonic >= *drain_until_;
  if (!drained) worked_ = now.monotonic;
  if (now.monotonic < next_end()) return false;
  if (turned_away_) return true;
  turn_clients_away(now);
  return false;
}

}  // namespace atolldb::region
