#pragma once
// The protocol loop: one thread that feeds everything that arrives into the engine and carries out what the
// engine says. It owns nothing of what it drives.
//
//   peers (ring, wan)   C++, Redis, HTTP clients     store (synced, checkpointed)   signals   deadlines
//                 \                 |                       |                     |        /
//                  +----------------+-------- one turn: handle_*() each ----------+-------+
//                                               |
//                                   take_output(): frames, replies
//
// Each iteration (`turn`) handles a bounded amount of input, and then sends. Under load, many events share
// one log write and one frame per peer, but a single request never waits for a batch to fill. Pauses between
// iterations, to gather more events, did not raise throughput.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/log.h"
#include "crdt/base/time.h"
#include "region/http/meter.h"
#include "region/io/config/token_key.h"
#include "region/io/departure.h"
#include "region/io/net/farewell.h"
#include "region/io/os/epoll.h"
#include "region/io/os/service_news.h"
#include "region/io/os/signals.h"
#include "region/io/ports/client_server.h"
#include "region/io/ports/gate.h"
#include "region/io/ports/http_server.h"
#include "region/io/ports/resp_server.h"
#include "region/io/ports/slow_requests.h"
#include "region/io/ring/keepalive.h"
#include "region/io/ring/ring_links.h"
#include "region/io/security/access_source.h"
#include "region/node/engine.h"
#include "storage/interface/store.h"
#include "wan/io/transport.h"

namespace atolldb::region {

class EventLoop {
 public:
  struct Parts {  // all outlive the loop
    const topology::Node& node;
    const topology::Topology& topology;  // which `adopt` changes
    node::Engine& engine;
    storage::Store& store;
    wan::Transport& transport;  // to other regions
    RingLinks& ring;            // to the other nodes of this region
    ClientServer& clients;
    const std::unique_ptr<ClientServer>& keyed_clients;  // This is null while the node has no users.
    std::function<Status()> open_keyed_port;
    RespServer& resp;
    HttpServer& http;
    http::Meter& meter;
    Duration& idle_time;  // The loop adds the time for which it has waited for events.
    slow::SlowLog& slow_log;
    FileInquiry& inquiry;
    AccessSource& access;
    const TokenKey& tokens;
    audit::Trail& trail;
    Signals& signals;
    ServiceNews& service;
    EventLog& log;
    Duration notice;                   // the grace period for load balancers before the node stops
    std::function<void()> reopen_log;  // called on SIGHUP; empty if the log has no file
    // The loop calls this when the topology changes. The links must use the new topology afterwards.
    std::function<void(const topology::Revision&)> adopt;
  };
  struct End {
    std::optional<std::string> fatal;  // the engine's fatal error; empty after an orderly stop
    bool drained = false;              // nothing was left waiting
    bool left = false;                 // the cluster goes on without this node
    bool starts_again = false;         // see node::Output
  };

  explicit EventLoop(const Parts& parts);
  // Runs until the engine fails, or the node has left the cluster and its clients had time to switch nodes,
  // or a signal stops the node. A stop waits for the engine to drain, for up to five seconds or a second
  // signal.
  End run();

 private:
  // Flags the sources that the last wait found readable, or that still have unhandled input.
  struct Ready {
    bool ring = false, transport = false, clients = false, resp = false, store = false, signals = false,
         http = false, output = false;
    bool any() const { return ring || transport || clients || resp || store || signals || http || output; }
  };

  // Holds the requests from a client port. Those before `begun` have been passed to the engine.
  struct Queue {
    std::vector<ClientServer::Accepted> requests;
    size_t begun = 0;
    bool empty() const { return begun == requests.size(); }
  };

  // Holds the frames from peers. Those before `begun` have been passed to the engine.
  struct Inbox {
    std::vector<wan::Transport::Received> frames;
    std::vector<wan::Transport::LinkChange> changes;  // These are handled after the frames.
    size_t begun = 0;
    size_t bytes_done = 0;  // the handled bytes of the frame at `begun`
  };

  void watch(int fd, bool Ready::*ready);
  void adopt_access();
  void watch_clients();
  void open_keyed_port();
  Ready wait(Instant until);
  void turn(Now now);
  void tick(Now now, Instant turn_began);
  void take_inquiry(Now now);
  bool take_ring(Now& now);
  void look_at_links(Now now);
  template <typename Links>
  bool take(Now& now, Links& links, Inbox& inbox, Duration time);
  bool take_clients(Now& now);
  ClientServer& server_of(const node::ClientId& client) const;
  std::pair<Who, std::string> sender_of(const ClientServer::Accepted& accepted) const;
  void take_resp(Now now);
  bool take_http(Now& now);
  void hand_over(Now now, Queue& queue);
  void hand_over(Now now, ClientServer::Accepted& accepted);
  bool try_defer(Now now, ClientServer::Accepted& accepted, std::optional<Instant> since = {});
  void take_deferred(Now& now);
  void begin_deferred(Now now, ClientServer::Accepted& accepted, Instant since);
  void refuse_deferred(Now now, const ClientServer::Accepted& accepted);
  void count_refused(Now now, const std::vector<Op>& refused);
  void refuse(const node::ClientId& client, uint64_t correlation, const Error& why, Instant now);
  void answer(node::ClientReply&& reply, Instant now);
  http::Figures figures() const;
  void carry_out(Now now);
  void carry_out_much(Now now);
  void tell_unsent();
  void handle_signals(Now now);
  void go_on_after(int signal);
  void begin_drain();
  void drain_engine(Now now);
  void take_farewell_step(Now now);
  void close_connections();
  void leave(Now now);
  void turn_clients_away(Now now);
  Instant next_end() const;
  bool ended(Now now);

  Parts parts_;
  const Descriptor epoll_ = make_epoll();
  std::vector<bool Ready::*> watched_;  // the flag of each descriptor in the epoll set
  // Descriptors signal only changes, so each source counts as readable when the loop begins to watch it.
  Ready ready_;
  Instant deadline_{INT64_MIN}, next_look_{INT64_MIN};
  std::optional<Instant> idle_since_;
  bool is_tick_postponed_ = false;
  std::optional<std::string> fatal_;
  bool finishing_ = false;  // The ports start no new commands, but the engine finishes those in flight.
  std::optional<Instant> drain_until_;
  bool stopping_ = false;                // A signal has asked the node to stop.
  std::optional<Instant> serves_until_;  // the end of the grace period after the stop was announced
  // After leaving the cluster, these record when the node was last busy, and when it turned clients away.
  std::optional<Instant> worked_, turned_away_;
  std::vector<RegionId> cut_;
  Queue clients_, http_;
  Gate gate_;
  bool watches_clients_ = false;
  std::string keyed_port_fault_;  // why the port for clients with keys is not open although it should be
  SlowRequests slow_{parts_.slow_log, parts_.topology, [this](const node::ClientId& client) {
                       return sender_of({client, {}}).second;
                     }};
  bool unneeded_ = false, starts_again_ = false, refuses_clients_ = false;  // see node::Output
  Farewell farewell_{parts_.notice};
  Inbox near_, far_;
  Keepalive keepalive_{[this](BytesView frame) { parts_.ring.send_keepalive(frame); }};
};

}  // namespace atolldb::region
