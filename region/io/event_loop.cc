#include "region/io/event_loop.h"

#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <span>
#include <utility>

#include "region/io/os/clock.h"
#include "region/request/refusals.h"

namespace atolldb::region {
namespace {

// Batches for other regions are due within fractions of a millisecond, which epoll_wait() cannot wait for.
int wait_for_events(int epoll, std::span<epoll_event> events, Duration most) {
  const timespec time{most.ns / 1'000'000'000, most.ns % 1'000'000'000};
  // glibc 2.34 has no function for this system call.
  const auto count = static_cast<int>(
      ::syscall(SYS_epoll_pwait2, epoll, events.data(), events.size(), &time, nullptr, size_t{0}));
  if (count >= 0 || (errno != ENOSYS && errno != EPERM))
    return count;  // epoll_pwait2() is missing before Linux 5.11, and forbidden in some containers.
  return epoll_wait(epoll, events.data(), static_cast<int>(events.size()),
                    static_cast<int>((most.ns + 999'999) / 1'000'000));
}

// These limits per iteration let many requests share a sync and a frame, without making others wait long.
constexpr size_t kPeerFramesMax = 64;
constexpr size_t kClientFramesMax = 256;
// Limits the time for each other region, whose frames can be slow, and for local peers, on which clients
// wait.
constexpr Duration kFarFor = Duration::millis(5), kNearFor = Duration::millis(15);
constexpr Duration kLongEvent = Duration::millis(10), kStall = Duration::millis(50);
// Slow links need no timer of their own: the engine's ticks wake the loop more often than this.
constexpr Duration kLookAtLinksEvery = Duration::millis(200);
constexpr Duration kWaitMax = Duration::seconds(3600);  // This prevents overflows in the timespec.

// Each other region gets as much time as a client port, or equally busy regions would fall behind each other.
Duration far_share(const topology::Topology& topology) {
  const auto present =
      std::ranges::count_if(topology.regions, [](const auto& region) { return !topology::is_gone(region); });
  return kFarFor * std::max<int64_t>(1, present - 1);
}

// The time that the requests of one client port get in a turn. The clock is first read after a few requests,
// and not for every small one.
class PortShare {
 public:
  // Counts a request that is about to begin.
  void note(const Request& request) {
    weight_ += request.op == Op::get_many ? kWeightUnwatched : 1 + request.args.size();
    if (weight_ >= kWeightUnwatched && !end_) end_ = monotonic_time() + kPortFor;
  }
  bool has_time_left() {
    if (weight_ < kWeightUnwatched) return true;
    weight_ = 0;
    return monotonic_time() < end_;
  }

 private:
  static constexpr size_t kWeightUnwatched = 8;
  static constexpr Duration kPortFor = Duration::millis(5);

  size_t weight_ = 0;
  std::optional<Duration> end_;
};

}  // namespace

EventLoop::EventLoop(const Parts& parts) : parts_(parts), gate_(parts.node, parts.log) {
  gate_.record_in(parts_.trail, [this](const auto& accepted) { return sender_of(accepted); });
  parts_.http.set_figures([this] { return figures(); });
  watch(parts_.ring.fd(), &Ready::ring);
  if (parts_.store.event_fd() >= 0) watch(parts_.store.event_fd(), &Ready::store);
  ready_.store = ready_.transport = true;  // These may have no descriptors.
  watch(parts_.signals.fd(), &Ready::signals);
  for (const int fd : parts_.transport.poll_fds()) watch(fd, &Ready::transport);
}

// The requests of clients wait until a starting node has asked its peers for the current users. An outdated
// disk or users file would otherwise let revoked secrets in.
void EventLoop::watch_clients() {
  watches_clients_ = true;
  watch(parts_.clients.fd(), &Ready::clients);
  if (parts_.keyed_clients != nullptr) watch(parts_.keyed_clients->fd(), &Ready::clients);
  watch(parts_.resp.fd(), &Ready::resp);
  watch(parts_.http.fd(), &Ready::http);
}

void EventLoop::open_keyed_port() {
  const Status opened = parts_.open_keyed_port();
  const auto access = parts_.access.latest();
  keyed_port_fault_ =
      opened ? "" : "clients with keys cannot connect until their port is free: " + opened.error().message;
  parts_.engine.set_access(*access, opened ? parts_.access.fault() : keyed_port_fault_);
  if (!opened) return;
  parts_.keyed_clients->set_access(access);
  if (watches_clients_) watch(parts_.keyed_clients->fd(), &Ready::clients);
}

void EventLoop::watch(int fd, bool Ready::*ready) {
  ensure_epoll_ctl(epoll_, EPOLL_CTL_ADD, fd, {EPOLLIN, {.u64 = watched_.size()}});
  watched_.push_back(ready);
  ready_.*ready = true;
}

EventLoop::End EventLoop::run() {
  while (true) {
    const Now now = system_now();
    if (const auto since = std::exchange(idle_since_, std::nullopt))
      parts_.idle_time = parts_.idle_time + (now.monotonic - *since);
    turn(now);
    if (fatal_ || starts_again_ || ended(now))
      return {std::move(fatal_), parts_.engine.drained(), worked_.has_value(), starts_again_ && !stopping_};
    Instant next = std::min({deadline_, parts_.transport.next_deadline(), parts_.ring.next_deadline(),
                             parts_.resp.next_deadline(), parts_.inquiry.next_deadline(now.monotonic)});
    ready_ = wait(std::min({next, next_end(), farewell_.next_deadline()}));
  }
}

EventLoop::Ready EventLoop::wait(Instant next) {
  Ready ready = ready_;  // These sources have input left, even if their descriptors are not readable.
  Duration left;
  if (!ready.any() && !parts_.resp.has_requests() && !parts_.engine.has_due_deferred()) {
    // `next` may be the earliest or the latest instant, so a subtraction before the clamp could overflow.
    const Instant now = system_now().monotonic;
    left = std::clamp(next, now, now + kWaitMax) - now;
    idle_since_ = now;
  }
  std::array<epoll_event, 16> events;
  const int count = wait_for_events(epoll_.get(), events, left);
  for (int i = 0; i < count; ++i) ready.*watched_[events[static_cast<size_t>(i)].data.u64] = true;
  return ready;
}

// Applies changed users to all later requests, including those on open connections.
void EventLoop::adopt_access() {
  const auto access = parts_.access.take_news();
  if (!access) return;
  gate_.set_access(access);
  slow_.set_access(access);
  parts_.clients.set_access(access);
  if (parts_.keyed_clients != nullptr) parts_.keyed_clients->set_access(access);
  const bool awaits_users = parts_.access.awaits_users();
  parts_.resp.set_access(access, awaits_users);
  parts_.http.set_access(access, awaits_users);
  parts_.engine.set_access(*access, parts_.access.fault());
  if (!access->is_open() && parts_.keyed_clients == nullptr) open_keyed_port();
}

// Each step that receives requests advances `now`. A request that arrived during a long event would otherwise
// be dated before its client sent it, and its TTL and its timeout would end too early. The tick comes right
// after the peers' frames, because it judges the silence of peers.
void EventLoop::turn(Now now) {
  const Instant began = now.monotonic;
  keepalive_.note_turn(began);
  slow_.begin_turn(began);
  adopt_access();
  const Ready ready = std::exchange(ready_, {});
  if (ready.signals || serves_until_) handle_signals(now);
  if (ready.store) parts_.engine.handle_storage(now);
  // `|=` preserves the flags that carry_out() sets in the meantime.
  if (ready.ring || parts_.ring.next_deadline() <= now.monotonic) ready_.ring |= take_ring(now);
  if (ready.transport || parts_.transport.next_deadline() <= now.monotonic)
    ready_.transport |= take(now, parts_.transport, far_, far_share(parts_.topology));
  if (next_look_ <= now.monotonic) look_at_links(now);
  if (deadline_ <= now.monotonic) tick(now, began);
  carry_out_much(now);
  if (parts_.engine.has_due_deferred()) {
    take_deferred(now);
    carry_out_much(now);
  }
  if (ready.clients) ready_.clients |= take_clients(now);
  carry_out_much(now);
  // Redis requests that arrived during a long event are read now, instead of in the next iteration.
  const Instant reading = system_now().monotonic;
  const bool is_late = watches_clients_ && reading - began >= kLongEvent;
  if (ready.resp || is_late) {
    parts_.resp.receive(reading);
    now = system_now();
  }
  take_resp(now);
  if (is_late) parts_.resp.flush(now.monotonic);
  carry_out_much(now);
  if (ready.http) ready_.http |= take_http(now);
  if (finishing_) drain_engine(now);
  parts_.service.tick(now.monotonic);
  take_inquiry(now);
  carry_out(now);
  take_farewell_step(now);
  slow_.end_turn(!near_.frames.empty());
}

// Acknowledgements may have arrived during a stall. The next turn reads them before the tick judges timeouts.
void EventLoop::tick(Now now, Instant turn_began) {
  is_tick_postponed_ = !is_tick_postponed_ && now.monotonic - turn_began >= kStall;
  if (!is_tick_postponed_) parts_.engine.handle_tick(now);
}

void EventLoop::take_inquiry(Now now) {
  if (const auto left = parts_.inquiry.take(now.monotonic)) (void)parts_.engine.handle_revision(now, *left);
  for (const NodeNumber node : parts_.inquiry.take_strangers())
    if (!worked_ && parts_.topology.find(node) != nullptr) parts_.engine.handle_refused(now, node);
  for (const NodeNumber node : parts_.inquiry.take_guarded()) parts_.engine.handle_stranger_refused(node);
  for (const std::string& region : parts_.inquiry.take_newly_apart())
    parts_.log.write(LogLevel::error,
                     "a region runs as a separate cluster node=" + parts_.node.name +
                         " other_region=" + region +
                         " remedy=\"one side gave the other up, and they exchange no writes: keep one side, "
                         "and add the other's machines to it as a new region\"");
}

bool EventLoop::take_ring(Now& now) {
  const bool more = take(now, parts_.ring, near_, kNearFor);
  for (const NodeNumber peer : parts_.ring.take_arriving()) parts_.engine.handle_unread(now, peer);
  return more;
}

void EventLoop::look_at_links(Now now) {
  next_look_ = now.monotonic + kLookAtLinksEvery;
  if (!keyed_port_fault_.empty()) open_keyed_port();
  parts_.engine.note_overload(now, parts_.http.take_overload_refusals());
  std::vector<NodeNumber> arriving;
  std::vector<wan::SlowSend> sending;
  parts_.transport.look(now.monotonic, arriving, sending);
  if (parts_.engine.allows(Feature::link_lanes)) parts_.ring.use_lanes();
  parts_.ring.look(now.monotonic, sending);
  if (ready_.ring) parts_.ring.find_unread(arriving);  // This node is working through a backlog.
  keepalive_.set_heartbeat(parts_.engine.heartbeat());
  for (const NodeNumber peer : arriving) parts_.engine.handle_unread(now, peer);
  for (const wan::SlowSend& slow : sending) parts_.engine.handle_backlog(now, slow.peer, slow.waited);
}

// Handles frames for up to `time`, and returns whether more may wait. While a region catches up, handling all
// its large frames would take seconds, in which clients wait and peers take this node for dead.
template <typename Links>
bool EventLoop::take(Now& now, Links& links, Inbox& inbox, Duration time) {
  const bool left = !inbox.frames.empty();
  const bool more = left || links.receive(now.monotonic, kPeerFramesMax, inbox.frames, inbox.changes);
  now = system_now();
  const Instant until = now.monotonic + time;
  while (inbox.begun < inbox.frames.size()) {
    wan::Transport::Received& received = inbox.frames[inbox.begun];
    parts_.engine.handle_peer_portion(now, received.from, received.frame, inbox.bytes_done);
    if (inbox.bytes_done == received.frame.size()) {
      Bytes().swap(received.frame);  // This frees the frame, which may be large.
      inbox.bytes_done = 0;
      ++inbox.begun;
    }
    carry_out_much(now);
    if (inbox.begun == inbox.frames.size() || system_now().monotonic < until) continue;
    for (size_t i = inbox.begun; i < inbox.frames.size(); ++i)
      parts_.engine.handle_unread(now, inbox.frames[i].from);
    return true;
  }
  for (const auto& change : inbox.changes)
    if (!change.refused) {
      parts_.engine.handle_link(now, change.peer, change.up);
      parts_.resp.note_possible_message_loss();
    } else if (!worked_) {  // A node that has left the cluster already knows why it is refused.
      // Between regions a proxy may have ended the handshake, so the inquiry has to confirm the refusal.
      if (parts_.ring.has(change.peer)) parts_.engine.handle_refused(now, change.peer);
      parts_.inquiry.ask(now.monotonic, change.peer);
    }
  inbox.frames.clear();
  inbox.changes.clear();
  inbox.begun = 0;
  return more;
}

// Returns whether more requests may be waiting.
bool EventLoop::take_clients(Now& now) {
  bool more = true;
  if (clients_.empty()) {
    more = parts_.clients.receive(now.monotonic, kClientFramesMax, clients_.requests);
    if (parts_.keyed_clients != nullptr)
      more |= parts_.keyed_clients->receive(now.monotonic, kClientFramesMax, clients_.requests);
    for (ClientServer* const server : {&parts_.clients, parts_.keyed_clients.get()})
      if (server != nullptr) parts_.engine.note_overload(now, server->take_overload_refusals());
    for (auto& accepted : clients_.requests) {
      accepted.request.seen.clear();  // Session timestamps are trusted only if they come from a token.
      accepted.request.forwarded = false;
    }
    now = system_now();
  }
  hand_over(now, clients_);
  return more || !clients_.empty();
}

ClientServer& EventLoop::server_of(const node::ClientId& client) const {
  const bool keyed = parts_.keyed_clients != nullptr && parts_.keyed_clients->owns(client);
  return keyed ? *parts_.keyed_clients : parts_.clients;
}

// The Redis port sends some requests in the node's name, so its session says who the user is.
std::pair<Who, std::string> EventLoop::sender_of(const ClientServer::Accepted& accepted) const {
  const node::ClientId& client = accepted.client;
  if (HttpServer::is_own(client)) return {accepted.who, parts_.http.address_of(client)};
  if (!RespServer::is_own(client)) return {accepted.who, server_of(client).address_of(client)};
  const resp::Session* session = parts_.resp.session_of(client);
  if (session == nullptr) return {accepted.who, {}};
  return {accepted.who == kNodeItself ? session->who : accepted.who, session->endpoint.peer};
}

void EventLoop::take_resp(Now now) {
  parts_.resp.tick(now.monotonic);
  if (parts_.resp.is_crowded()) count_refused(now, parts_.resp.refuse_excess());
  ClientServer::Accepted accepted;
  PortShare share;
  while (share.has_time_left() && !parts_.engine.has_much_output() && parts_.resp.take_request(accepted)) {
    share.note(accepted.request);
    if (!parts_.engine.must_defer(accepted.request) || !try_defer(now, accepted)) hand_over(now, accepted);
  }
}

// Returns whether more requests may be waiting.
bool EventLoop::take_http(Now& now) {
  const bool more = !http_.empty();
  if (!more) parts_.http.take_requests(http_.requests);
  now = system_now();
  hand_over(now, http_);
  return more || !http_.empty();
}

// Passes requests to the engine. After large requests or replies, it yields to the other ports and the peers.
void EventLoop::hand_over(Now now, Queue& queue) {
  PortShare share;
  while (!queue.empty() && share.has_time_left() && !parts_.engine.has_much_output()) {
    ClientServer::Accepted& accepted = queue.requests[queue.begun++];
    share.note(accepted.request);
    if (!server_of(accepted.client).may_begin(accepted.client)) continue;
    if (!parts_.engine.must_defer(accepted.request) || !try_defer(now, accepted)) hand_over(now, accepted);
  }
  if (!queue.empty()) return;
  queue.requests.clear();
  queue.begun = 0;
}

void EventLoop::hand_over(Now now, ClientServer::Accepted& accepted) {
  accepted.request.correlation =
      http::Meter::mark(awaits_news(accepted.request) ? Op::await_items : accepted.request.op, now.monotonic);
  if (!accepted.request.token.empty() && !RespServer::is_own(accepted.client)) {
    auto seen = parts_.tokens.open(std::exchange(accepted.request.token, {}));
    if (!seen) return refuse(accepted.client, accepted.request.correlation, seen.error(), now.monotonic);
    accepted.request.seen = std::move(*seen);
    accepted.request.session = true;
  }
  const uint64_t correlation = accepted.request.correlation;
  if (accepted.request.op == Op::await_items && !accepted.request.by_user) {
    const uint64_t connection = server_of(accepted.client).connection_of(accepted.client);
    if (const Status adopted = gate_.adopt_wait(accepted, connection, now.wall_ms); !adopted)
      return refuse(accepted.client, correlation, adopted.error(), now.monotonic);
  }
  auto admitted = gate_.admit(now.monotonic, accepted);
  if (!admitted) return refuse(accepted.client, correlation, admitted.error(), now.monotonic);
  if (!RespServer::is_own(accepted.client)) slow_.begin(accepted, now.monotonic);
  if (accepted.request.op != Op::command)
    return parts_.engine.handle_request(now, accepted.client, *std::move(admitted));
  accepted.from = sender_of(accepted).second;
  if (const Status begun = parts_.resp.relay(accepted, now.monotonic); !begun)
    refuse(accepted.client, correlation, begun.error(), now.monotonic);
}

void EventLoop::refuse(const node::ClientId& client, uint64_t correlation, const Error& why, Instant now) {
  Response refused = rejected(why);
  refused.correlation = correlation;
  refused.node = parts_.node.number;
  answer({client.route, std::move(refused)}, now);
}

void EventLoop::carry_out(Now now) {
  tell_unsent();
  const Instant answered = slow_.begin_output(now);
  node::Output output = parts_.engine.take_output();
  if (output.heartbeat_changed) {
    keepalive_.set_heartbeat(parts_.engine.heartbeat());
    parts_.http.set_health(parts_.engine.health().state);
  }
  if (output.revision) parts_.adopt(*output.revision);
  adopt_access();  // A change of users is in effect before it is acknowledged.
  if (!watches_clients_ && !output.awaits_users) watch_clients();
  if (output.revision && output.revision->has_left(parts_.node.number)) leave(now);
  if (parts_.engine.cut_regions() != cut_) {
    cut_ = parts_.engine.cut_regions();
    parts_.transport.set_cut(cut_);
    ready_.transport = true;  // The transport now has link changes to report.
  }
  if (parts_.engine.cut_sites() != parts_.ring.cut_sites()) parts_.ring.set_cut(parts_.engine.cut_sites());
  // If the node is alone in its region, the loop may sync the log itself instead of waking a thread.
  const bool syncs = parts_.ring.is_empty() && parts_.store.syncs_quickly();
  std::vector<BytesView> large;
  for (const auto& frame : output.frames)
    if (frame.bytes.size() >= wan::kSharedEndBytesMin && !parts_.ring.has(frame.to))
      large.push_back(frame.bytes);
  if (large.size() > 1) parts_.transport.announce(large);
  for (auto& frame : output.frames) {
    if (parts_.ring.has(frame.to))
      parts_.ring.send(frame.to, std::move(frame.bytes));
    else if (frame.is_copy)
      parts_.transport.send_copy(now.monotonic, frame.to, std::move(frame.bytes));
    else
      parts_.transport.send(now.monotonic, frame.to, std::move(frame.bytes), frame.urgent);
  }
  // The frames leave first, because the thread of the log may take the processor from this thread.
  if (!syncs) parts_.store.flush();
  for (const NodeNumber peer : output.renewals) {
    parts_.ring.renew(peer);
    parts_.transport.renew(now.monotonic, peer);
  }
  tell_unsent();
  parts_.resp.set_now(answered);
  if (output.names_senders) gate_.name_senders_in(parts_.topology.placement.whole_databases);
  const bool has_refused = std::exchange(refuses_clients_, output.refuses_clients);
  if (refuses_clients_ && !has_refused)
    parts_.resp.dismiss_subscribers("this node is less protected than its cluster");
  for (const pubsub::Message& message : output.messages) parts_.resp.deliver(message);
  if (output.has_missed_messages) parts_.resp.note_possible_message_loss();
  for (auto& reply : output.replies) answer(std::move(reply), answered);
  for (auto& forwarded : output.transactions) parts_.resp.commit_forwarded(std::move(forwarded));
  slow_.end_output();
  parts_.resp.flush(now.monotonic);
  parts_.engine.handle_unread_replies(parts_.resp.unread_bytes());
  for (auto& reply : parts_.resp.take_relayed_replies()) {
    reply.response.node = parts_.node.number;
    answer(std::move(reply), answered);
  }
  parts_.clients.flush(now.monotonic);
  if (parts_.keyed_clients != nullptr) parts_.keyed_clients->flush(now.monotonic);
  if (syncs) slow_.sync(parts_.store);  // The replies have left, so clients send more during the sync.
  deadline_ = output.next_deadline;
  for (auto& [to, response] : parts_.resp.take_forwarded_replies()) {
    parts_.engine.handle_port_reply(now, to, std::move(response));
    ready_.output = true;  // The next iteration sends the reply without waiting.
  }
  unneeded_ = output.unneeded;
  starts_again_ = output.starts_again;
  fatal_ = std::move(output.fatal);
}

void EventLoop::tell_unsent() {
  parts_.ring.each_unsent(
      [this](NodeNumber peer, size_t bytes) { parts_.engine.handle_unsent(peer, bytes); });
}

void EventLoop::carry_out_much(Now now) {
  if (parts_.engine.has_much_output()) carry_out(now);
}

void EventLoop::answer(node::ClientReply&& reply, Instant now) {
  Response& response = reply.response;
  gate_.answered(reply.to, response);
  slow_.note_reply(response);
  const auto count = [&](http::DoorKind door) {
    parts_.meter.answered(door, response.correlation, response, now);
  };
  if (RespServer::is_own(reply.to)) {  // The Redis port keeps timestamps, and makes tokens on demand.
    count(http::DoorKind::resp);
    return parts_.resp.reply(reply.to, std::move(response));
  }
  slow_.end(reply.to, response);
  if (response.seen != 0) {
    const region::SeenIn seen{parts_.node.region, response.seen};
    parts_.engine.note_token(seen);
    response.token = parts_.tokens.make({seen});
  }
  if (HttpServer::is_own(reply.to)) {
    count(http::DoorKind::http);
    return parts_.http.reply(reply.to, std::move(response));
  }
  count(http::DoorKind::client);
  // Clients of version 0.3 ignore the name. They look the id up in their topology file, which has no places
  // for regions that are gone.
  if (response.behind) {
    if (raw(response.behind->region) < parts_.topology.regions.size())
      put_behind_name(response, parts_.topology.region(response.behind->region).name);
    const bool is_present = topology::has_region(parts_.topology, response.behind->region);
    response.behind->region = topology::position_in_file(
        parts_.topology, is_present ? response.behind->region : parts_.node.region);
  }
  server_of(reply.to).reply(reply.to, std::move(response));
}

http::Figures EventLoop::figures() const {
  http::Figures out;
  out.counts = parts_.meter.counts();
  const resp::NodeFigures node = parts_.resp.figures();
  const ClientStats clients = parts_.clients.stats();
  const auto door = [&](http::DoorKind kind) -> http::DoorFigures& {
    return out.doors[static_cast<size_t>(kind)];
  };
  door(http::DoorKind::client) = {parts_.clients.clients_known(), std::nullopt, clients.busy};
  if (parts_.keyed_clients != nullptr) {
    door(http::DoorKind::client).connections += parts_.keyed_clients->clients_known();
    door(http::DoorKind::client).refused_total += parts_.keyed_clients->stats().busy;
  }
  door(http::DoorKind::resp) = {node.clients, node.connections, node.refused_connections};
  door(http::DoorKind::http) = parts_.http.door_figures();
  out.certificate_ends_s = parts_.http.certificate_ends_s();
  const wan::TransportStats far = parts_.transport.stats();
  out.sent_to_regions = {far.bytes_sent, far.plain_bytes_sent};
  out.received_from_regions = {far.bytes_received, far.plain_bytes_received};
  out.delayed_entries = node.delayed_entries;
  out.routed_local = node.routed.local;
  out.routed_forwarded = node.routed.forwarded;
  out.routed_redirected = node.routed.redirected;
  out.resident_bytes = node.resident_bytes;
  out.cpu_seconds = node.cpu_user_seconds + node.cpu_system_seconds;
  out.uptime_seconds = static_cast<double>(node.uptime_seconds);
  return out;
}

}  // namespace atolldb::region
