#pragma once
// The port for Redis clients. It serves TCP connections on the node's event loop, and each connection has its
// own protocol state (region/resp/connection/connection.h). The server owns the sockets. Helper classes hold
// the connections (resp_peer.h), schedule them fairly (resp_shares.h), and rate-limit the log (resp_log.h).
//
// Invariants:
// - Everything is bounded (guarantee G9): the number of connections, the memory of each, and the total input
//   and output. At a limit, the server stops reading from the connections that hold most. It ends a
//   connection after a while if a command stays incomplete, if replies stay unread, or if the client is idle.
// - However a connection ends, its earlier replies arrive as far as the client reads them. If the client
//   leaves, its complete commands are still carried out, with the exceptions that resp_endings.cc lists.
// - Code that changes a connection calls took(), which updates the server's totals and lists of connections.
//
// The event loop sends the replies itself. A sending thread saves a fifth of the loop's time, but costs a
// tenth of the throughput on two cores shared with the clients. The loop reads from a connection again before
// its replies are sent: waiting for them would save a recv, but delay clients that keep sending.

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "crdt/base/log.h"
#include "crdt/base/prng.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "region/io/net/handshakes.h"
#include "region/io/net/listener.h"
#include "region/io/os/epoll.h"
#include "region/io/os/socket_batch.h"
#include "region/io/ports/client_server.h"
#include "region/io/ports/resp_log.h"
#include "region/io/ports/resp_shares.h"
#include "region/request/request_library.h"
#include "region/resp/connection/connection.h"
#include "region/resp/transactions/shared_commits.h"

namespace atolldb::region {

struct RespLimits {
  resp::ConnectionLimits connection;
  size_t connections_max = 10'000;
  // This bounds the input that waits to be executed. A read that is under way may add 64 KiB.
  size_t input_bytes_all_max = 128u << 20;
  size_t input_bytes_small = 64u << 10;            // A connection with at most this much is always read.
  size_t output_bytes_all_max = 256u << 20;        // Above this, connections with much output wait.
  size_t message_bytes_all_max = 128u << 20;       // Above this, the slowest subscribers are closed.
  Duration half_sent_max = Duration::seconds(30);  // for the rest of a command to arrive
  Duration unread_max = Duration::seconds(30);     // for the client to read its replies
  Duration leave_max = Duration::seconds(5);       // for the client to stop sending after the last reply
  Duration idle_max = Duration::seconds(3600);
};

class RespServer {
 public:
  // Returns Errc::io if an address cannot be bound. `addresses` includes those of all Redis ports.
  static Result<std::unique_ptr<RespServer>> open(const ListenAddresses& addresses, resp::Node&& node,
                                                  uint64_t seed, const RespLimits& limits, EventLog& log);

  // Reads a portion of what each connection has sent. Call this when fd() is readable.
  void receive(Instant now);
  int fd() const { return epoll_.get(); }
  // Takes the next request, which needs exactly one reply(). Returns false if each connection has handed over
  // its share of requests since the last flush().
  bool take_request(ClientServer::Accepted& request) { return turns_.take(peers_, request); }
  bool has_requests() const { return !turns_.empty(); }
  // Says whether the request that was just taken may be deferred. If so, its connection pauses until
  // resume().
  Deferral suspend(const node::ClientId& client);
  void resume(const node::ClientId& client);
  // Works like take_request() for the connection that has sent an earlier request.
  bool take_request_of(const node::ClientId& client, ClientServer::Accepted& request);
  // These answer waiting requests with BUSY, and return their operations. The first function does so for one
  // connection, and the second for all that have waited too long for their turn.
  std::vector<Op> refuse_waiting(const node::ClientId& client);
  std::vector<Op> refuse_excess();
  bool is_crowded() const { return turns_.is_crowded(); }
  size_t unread_bytes() const { return output_bytes_; }
  // Returns whether the reply address belongs to a connection of this server.
  static bool is_own(const node::ClientId& to) {
    return to.route.size() == RespTurns::kRouteBytes && to.route.front() == RespTurns::kPort;
  }
  // The duration of a command is measured up to the latest set_now().
  void reply(const node::ClientId& to, Response&& response);
  void set_now(Instant now);
  // Returns the session that has sent a request, or nullptr if it has ended.
  const resp::Session* session_of(const node::ClientId& client) const {
    const RespPeer* peer = peers_.find(RespTurns::decode(client.route).name);
    return peer == nullptr ? nullptr : &peer->connection.session();
  }
  // Begins an Op::command of another port. Unless this fails, a later flush() produces exactly one reply.
  Status relay(const ClientServer::Accepted& accepted, Instant now);
  std::vector<node::ClientReply> take_relayed_replies() { return std::exchange(relayed_replies_, {}); }
  // Begins a transaction that another node has forwarded. A later flush() produces exactly one reply.
  void commit_forwarded(ForwardedTransaction&& forwarded);
  std::vector<std::pair<ReplyTo, Response>> take_forwarded_replies() {
    return std::exchange(forwarded_replies_, {});
  }
  // Gives the message to its subscribers, and disconnects subscribers that have too many unread messages.
  void deliver(const pubsub::Message& message) { deliver(message, *node_.subscriptions); }
  // Tells the subscriptions of C++ clients that messages from other nodes may not have arrived.
  void note_possible_message_loss();
  // Sends the waiting output, and begins the next round of requests.
  void flush(Instant now);
  // Resumes connections whose wait for a rate limit is over. Once a second, it also ends stalled connections.
  void tick(Instant now);
  Instant next_deadline() const {
    if (node_.tracker->has_urgent_polls() || node_.tracker->has_woken() || node_.shared_commits->has_woken())
      return now_;
    Instant next = pipelines_until_ ? std::min(next_tick_, now_ + kPipelineGapMax) : next_tick_;
    next = std::min(next, node_.shared_commits->next_deadline().value_or(next));
    return slowed_.empty() ? next : std::min(next, slowed_.begin()->first);
  }
  resp::NodeFigures figures() const;
  std::vector<std::string> cross_slot_clients() const {
    return node_.statistics->cross_slot.recent_clients(now_);
  }
  // Adopts the N, R and W of the node's region.
  void adopt(const topology::Region& region);
  // Lets clients open TLS connections on this port.
  void encrypt(TlsFiles& files);
  // Replaces the users and their permissions.
  void set_access(std::shared_ptr<const Access> access, bool awaits_users = false);
  // Closes the connections of all subscribers. `why` is for the log.
  void dismiss_subscribers(const char* why);
  bool has_had_cluster_clients() const { return has_had_cluster_clients_; }
  // Call this in each iteration while the node is about to leave. Returns false once the drain may begin.
  bool redirect_cluster_clients(Instant now);
  // Takes no more connections, and begins no more commands.
  void begin_drain();
  // Works like begin_drain(), but first lets each client finish its pipeline, for a limited time. redis-py
  // repeats a whole pipeline if the connection closes in the middle, including the answered commands.
  void drain_after_pipelines(Instant now);
  void end_drain();
  // Returns whether commands that have begun, such as transactions, still need the engine.
  bool is_finishing() const;
  // Lets clients read their last replies for up to this long, before the process exits.
  void part(Duration most);

 private:
  using Peer = RespPeer;
  using Name = RespPeer::Name;
  // These epoll tags stand for the listener and the handshake thread, and match no connection's Name.
  static constexpr uint64_t kListener = UINT64_MAX, kHandshakes = UINT64_MAX - 1;
  // A pipeline is taken to be complete when its client has sent nothing for this long.
  static constexpr Duration kPipelineGapMax = Duration::millis(50);

  RespServer(Listener&& listener, resp::Node&& node, uint64_t seed, const RespLimits& limits, EventLog& log);

  // -- Sockets (resp_server.cc)
  void watch_listener();
  void unwatch_listener();
  void accept();
  Peer* welcome(int fd, const std::string& from, std::unique_ptr<TlsStream> stream);
  bool watch(Peer& peer);
  void take(Peer& peer, ssize_t result);
  void take(Peer& peer, BytesView bytes);
  bool refuse_waiting(Peer& peer, std::vector<Op>& refused);
  void took(Peer& peer);
  void queue(Peer& peer);
  void write();
  void write(Peer& peer);
  void wrote(Peer& peer, ssize_t result);
  void go_on(Peer& peer, ssize_t result);
  std::vector<resp::ClientState> clients() const;

  // -- resp_endings.cc
  void end_reading(Peer& peer, ssize_t result);
  void drop_output(Peer& peer);
  void leave(Peer& peer);
  void end(Peer& peer, const std::string& why);
  void close(Peer& peer);
  void look_after(Peer& peer);
  void stop_finished_pipelines();
  // The last replies leave only when the connection closes, so that the client begins no further pipeline.
  bool withholds_replies(const Peer& peer) const {
    return pipelines_until_ && peer.connection.idle() && !peer.connection.closing() && !peer.has_ended;
  }

  // -- resp_relay.cc
  void end_relay(Peer& peer);

  // -- resp_polls.cc
  Status take_poll(const ClientServer::Accepted& accepted, const SubscriptionPoll& poll);
  Status open_polled(const ClientServer::Accepted& accepted, const SubscriptionPoll& poll);
  void hold_poll(Peer& peer, const ClientServer::Accepted& accepted, const SubscriptionPoll& poll);
  void reply_to_poll(Peer::Polled& polled, Response&& response);
  void write_polled(Peer& peer);
  void look_after_polled(Peer& peer);
  void end_polls(Peer& peer);

  // -- resp_subscribers.cc
  void deliver(const pubsub::Message& message, const pubsub::Subscriptions& subscriptions);

  // -- resp_health.cc
  bool awaits_health() const;
  void follow_health(Instant now);
  void dismiss_clients(Instant connected_until);
  void announce_sentinel_events();
  void push(Peer& peer, BytesView message);
  void wake_caches();
  void feed_monitors();
  void bound_unread_messages();
  void dismiss_forbidden_subscribers();
  void disconnect_subscriber(Peer& peer, const char* why);

  // -- resp_tls.cc
  bool begins_plain(Peer& peer, BytesView first);
  void take_agreed();
  void take_encrypted(Peer& peer, BytesView bytes);

  // -- resp_users.cc
  void note_slowed(Peer& peer);
  void resume_slowed(Instant until);
  bool make_room();
  bool may_come(const resp::Endpoint& endpoint) const;
  std::string why_unwelcome(const Peer& peer) const;
  bool is_welcome(const Peer& peer);
  void note_refused(const resp::Session& session, BytesView command, const resp::Denial& denial);
  std::optional<Who> sign_in(const resp::Session& session, BytesView user, BytesView password);

  Listener listener_;
  const Descriptor epoll_ = make_epoll();
  SocketBatch batch_;
  std::vector<SocketOperation> operations_;
  std::vector<Name> operated_;  // the connection of each operation
  resp::Node node_;
  Prng random_;
  const RespLimits limits_;
  RespLog log_;
  RespPeers peers_;
  RespTurns turns_;
  RespInputBudget input_;
  Peer::Slowed slowed_;
  std::map<std::pair<uint32_t, uint64_t>, Name> polled_;  // by Peer::Polled::name
  std::vector<node::ClientReply> relayed_replies_;
  std::vector<std::pair<ReplyTo, Response>> forwarded_replies_;
  std::vector<uint32_t> to_write_, writing_;  // connection ids: queued for write(), and being written by it
  size_t output_bytes_ = 0;                   // the sum of `output_bytes` over all connections
  size_t pushed_bytes_ = 0;                   // bytes published since the last bound_unread_messages()
  Instant now_, next_tick_, started_;
  // The node was last in service at this time. This is empty before that, and once those clients are gone.
  std::optional<Instant> in_service_at_;
  std::optional<Instant> first_tick_;
  bool is_starting_ = true;                 // Less than a second has passed since `first_tick_`.
  std::optional<Instant> dismiss_at_;       // This is set while the node is `down`.
  std::optional<Instant> pipelines_until_;  // This is set while a drain waits for pipelines.
  struct Redirecting {
    Instant began, heard, looked;
    resp::Routed routed;
  };
  std::optional<Redirecting> redirecting_;
  bool draining_ = false, accepting_ = false, has_had_cluster_clients_ = false;
  resp::NodeFigures counted_;     // Only its counters are kept up to date.
  uint64_t commands_before_ = 0;  // the number of commands at the last tick
  std::unique_ptr<char[]> scratch_;
  std::unique_ptr<Handshakes> handshakes_;  // null without TLS
};

}  // namespace atolldb::region
