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
// A turn takes what is there, in bounded portions, and then sends: under load many events share one batch in
// the log and one frame a peer; with a single request in flight nothing waits for company. Pauses between
// turns, to gather more events, did not raise throughput.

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
#include "region/io/ring/keepalive.h"
#include "region/io/ring/ring_links.h"
#include "region/io/security/access_file.h"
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
    RingLinks& ring;            // to the others of this one
    ClientServer& clients;
    ClientServer* keyed_clients;  // nullptr: the node has no users
    RespServer& resp;
    HttpServer& http;
    http::Meter& meter;
    FileInquiry& inquiry;
    AccessFile& access;
    const TokenKey& tokens;
    Signals& signals;
    ServiceNews& service;
    EventLog& log;
    Duration notice;                   // that load balancers are given before the node stops
    std::function<void()> reopen_log;  // what SIGHUP asks for; nothing: the log has no file
    // Another topology file counts: the links follow it when this returns.
    std::function<void(const topology::Revision&)> adopt;
  };
  struct End {
    std::optional<std::string> fatal;  // what the engine cannot go on with; nothing: it was asked to stop
    bool drained = false;              // nothing was left waiting
    bool left = false;                 // the cluster goes on without this node
    bool starts_again = false;         // see node::Output
  };

  explicit EventLoop(const Parts& parts);
  // Until a signal asks to stop and the engine has drained (or five seconds have passed, or a second signal
  // insists), or the engine cannot go on, or the node has left the cluster and its clients had time to turn
  // to other nodes.
  End run();

 private:
  // What the last wait found readable, and what was not taken to its end.
  struct Ready {
    bool ring = false, transport = false, clients = false, resp = false, store = false, signals = false,
         http = false;
    bool any() const { return ring || transport || clients || resp || store || signals || http; }
  };

  // What a door has received; the engine has been given those before `begun`.
  struct Queue {
    std::vector<ClientServer::Accepted> requests;
    size_t begun = 0;
    bool empty() const { return begun == requests.size(); }
  };

  // What peers have sent; the engine has been given the frames before `begun`.
  struct Inbox {
    std::vector<wan::Transport::Received> frames;
    std::vector<wan::Transport::LinkChange> changes;  // behind the frames
    size_t begun = 0;
    size_t bytes_done = 0;  // of the frame at `begun`
  };

  void watch(int fd, bool Ready::*ready);
  void adopt_access();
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
  void take_resp(Now now);
  bool take_http(Now& now);
  void hand_over(Now now, Queue& queue);
  void hand_over(Now now, ClientServer::Accepted& accepted);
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
  std::vector<bool Ready::*> watched_;                     // what each of the set's descriptors stands for
  Ready ready_{true, true, true, true, true, true, true};  // at first: descriptors tell of changes only
  Instant deadline_{INT64_MIN}, next_look_{INT64_MIN};
  bool is_tick_postponed_ = false;
  std::optional<std::string> fatal_;
  bool finishing_ = false;  // the ports begin nothing, and the engine still serves what they have begun
  std::optional<Instant> drain_until_;
  bool stopping_ = false;                // a signal has asked for it
  std::optional<Instant> serves_until_;  // it has said so, and goes on until then
  // A node that has left the cluster: when it last had something in work, and when clients were turned
  // away.
  std::optional<Instant> worked_, turned_away_;
  std::vector<RegionId> cut_;
  Queue clients_, http_;
  Gate gate_;
  bool unneeded_ = false, starts_again_ = false, refuses_clients_ = false;  // see node::Output
  Farewell farewell_{parts_.notice};
  Inbox near_, far_;
  Keepalive keepalive_{[this](BytesView frame) { parts_.ring.send_keepalive(frame); }};
};

}  // namespace atolldb::region
