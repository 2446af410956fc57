#pragma once
// Frames between the nodes of one region, over TCP connections that the protocol loop itself reads and
// writes: a write waits for them twice before it is answered, and each further thread that it passes through
// would have to wake up for it (docs/internals/architecture.md, "Threads of the daemon"). Between regions
// ZeroMQ does this (wan/io/transport.h).
//
// What is promised is the same (docs/internals/formats/ring.md): a frame arrives once or not at all, in order
// within one connection, and what is sent to a node that is away is refused. Each direction has a connection
// of its own; whoever has something to say opens it.
//
// One thread, the loop's, calls everything but send_keepalive().

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/log.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "region/io/net/listener.h"
#include "region/io/os/epoll.h"
#include "region/io/ring/ring_session.h"
#include "topology/resolver.h"
#include "topology/topology.h"
#include "wan/io/log_limit.h"
#include "wan/io/transport.h"

namespace atolldb::region {

class RingLinks {
 public:
  using Received = wan::Transport::Received;
  using LinkChange = wan::Transport::LinkChange;

  // Listens at these addresses, or at the node's ring address where there are none; the first receive()
  // starts connecting to the others of its region. `log` outlives it. Errc::io: one cannot be
  // bound. Errc::invalid: a node's public key is none.
  static Result<std::unique_ptr<RingLinks>> open(const topology::Topology& topology,
                                                 const topology::Node& self, const std::string& secret_key,
                                                 EventLog& log, const ListenAddresses& addresses = {});
  ~RingLinks();

  // Another topology counts: connections come and go with its nodes, their addresses and their keys.
  void adopt(const topology::Topology& topology, const topology::Node& self, const std::string& secret_key);

  // Whether frames for this node go here.
  bool has(NodeNumber peer) const;
  bool is_empty() const { return links_.empty(); }  // the node is alone in its region
  // Never blocks. False: the node is away, too much waits for it, or the frame is too large; it is gone.
  bool send(NodeNumber to, BytesView frame);
  // Sends a frame to all nodes, or more of the frames that wait for them. It may be called on any thread, and
  // leaves every failure for the loop to find.
  void send_keepalive(BytesView frame);
  // The connection to a peer carries nothing, whatever it seems to be: opens another one in its place.
  void renew(NodeNumber peer);
  // Appends what has arrived, at most `frames_max` frames, and which links have come or gone; goes on with
  // what is unfinished. To be called when fd() is readable. True: there is more. A link's end is told behind
  // the frames that came before it.
  bool receive(Instant now, size_t frames_max, std::vector<Received>& frames,
               std::vector<LinkChange>& changes);
  // The nodes of which a part of a frame has arrived since the last call. A large one can take seconds.
  std::vector<NodeNumber> take_arriving() { return std::exchange(arriving_, {}); }
  // Appends the nodes whose frames have arrived and wait behind others, here or in their sockets.
  void find_unread(std::vector<NodeNumber>& unread) const;
  // Appends the nodes for which data waits on a slow link; call it a few times a second.
  void look(Instant now, std::vector<wan::SlowSend>& sending);
  int fd() const { return epoll_.get(); }
  // What waits to be sent to each of the others, in bytes.
  void each_unsent(const std::function<void(NodeNumber, size_t)>& tell) const;
  // When receive() has to be called even so.
  Instant next_deadline() const { return next_deadline_; }
  wan::TransportStats stats() const { return stats_; }

 private:
  struct Connection;
  struct Link;

  RingLinks(const topology::Topology& topology, const topology::Node& self, const std::string& secret_key,
            EventLog& log);
  void tick(Instant now);
  void find_address(Link& link);
  void take_addresses();
  void connect(Link& link, const sockaddr_storage& to);
  void accept();
  void watch_listener();
  void handle(Connection& connection, uint32_t events);
  void read(Connection& connection);
  void take(Connection& connection, BytesView bytes);
  void take_frames(Connection& connection);
  void deliver(Connection& connection);
  void opened(Connection& connection);
  void begin_frame(Connection& connection, size_t size, BytesView first);
  void send_in_portions(Connection& connection, BytesView frame);
  static int send_output(Connection& connection);
  void flush(Connection& connection);
  void watch(Connection& connection, uint32_t events);
  void end(Connection& connection, const std::string& why);
  void end_link(Link& link, const std::string& why, const char* problem);
  void refuse(const std::string& address, const std::string& why);
  void due(Instant when) { next_deadline_ = std::min(next_deadline_, when); }
  void log(LogLevel level, const std::string& phrase, const std::string& fields);

  mutable std::mutex mutex_;  // protects the outgoing connections from send_keepalive()
  topology::Resolver resolver_;
  RingKeys keys_;
  EventLog& log_;
  const std::string who_;  // the fields that every line begins with
  const Descriptor epoll_ = make_epoll();
  Listener listener_;
  Instant accept_again_;  // while the listener is not watched
  bool accepting_ = false;
  std::map<NodeNumber, Link> links_;
  std::vector<std::unique_ptr<Connection>> incoming_;  // oldest first
  std::vector<std::unique_ptr<Connection>> ended_;     // of this turn: events may still name them
  std::deque<Received> arrived_;
  std::vector<LinkChange> changes_;
  std::vector<NodeNumber> arriving_;
  Instant now_, next_deadline_{INT64_MIN};
  Bytes scratch_;
  std::unique_ptr<char[]> input_;
  wan::LogLimit refused_log_;
  wan::TransportStats stats_;
};

}  // namespace atolldb::region
