#pragma once
// Carries frames between the nodes of one region over TCP. The event loop drives the sockets itself, because
// a write crosses these links twice before its reply, and each extra thread would add a wake-up
// (docs/internals/architecture.md, "Threads of the daemon"). wan/io/transport.h links regions with ZeroMQ.
//
// A message arrives at most once (docs/internals/formats/ring.md). A connection keeps the order of its
// messages, except where lanes let small messages pass (ring_output.h). Frames for an unreachable node are
// refused. Each direction has its own connection, which the sender opens.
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
#include "region/io/ring/site_shaper.h"
#include "topology/resolver.h"
#include "topology/topology.h"
#include "wan/io/log_limit.h"
#include "wan/io/transport.h"

namespace atolldb::region {

class RingLinks {
 public:
  using Received = wan::Transport::Received;
  using LinkChange = wan::Transport::LinkChange;

  // Listens at `addresses`, or at the node's ring address if that list is empty. The first receive() starts
  // connecting to the region's other nodes. `log` and `working` must outlive this object. Fails with Errc::io
  // if an address cannot be bound, and with Errc::invalid if a node's public key is invalid.
  static Result<std::unique_ptr<RingLinks>> open(const topology::Topology& topology,
                                                 const topology::Node& self, const std::string& secret_key,
                                                 EventLog& log, const ListenAddresses& addresses = {},
                                                 topology::WorkingAddresses* working = nullptr);
  ~RingLinks();

  // Opens and closes connections to match the nodes, addresses and keys of a new topology.
  void adopt(const topology::Topology& topology, const topology::Node& self, const std::string& secret_key);

  // Returns whether these links carry the frames for `peer`.
  bool has(NodeNumber peer) const;
  bool is_empty() const { return links_.empty(); }  // the node is alone in its region
  // Never blocks. Drops the frame and returns false if it is too large, or if the link is down or full.
  bool send(NodeNumber to, Bytes&& frame);
  // Gives lanes to all connections that are up. Requires: all nodes have Feature::link_lanes.
  void use_lanes();
  // Sends a frame to all nodes, or more of the frames that wait for them. It may be called on any thread, and
  // leaves every failure for the loop to find.
  void send_keepalive(BytesView frame);
  // Drops all frames to and from these sites. The connections fall silent, as they do when a route fails.
  void set_cut(const std::vector<std::string>& sites);
  const std::vector<std::string>& cut_sites() const { return shaper_.cut_sites(); }
  // Replaces a connection that seems to be up but delivers nothing.
  void renew(NodeNumber peer);
  // Appends up to `frames_max` received frames and the link changes, and continues pending I/O. Call this
  // when fd() is readable. Returns whether more frames wait. A link's failure is reported after its frames.
  bool receive(Instant now, size_t frames_max, std::vector<Received>& frames,
               std::vector<LinkChange>& changes);
  // Returns the nodes that have sent part of a frame since the last call. A large frame can take seconds.
  std::vector<NodeNumber> take_arriving() { return std::exchange(arriving_, {}); }
  // Appends the nodes whose frames have arrived and wait behind others, here or in their sockets.
  void find_unread(std::vector<NodeNumber>& unread) const;
  // Appends the nodes for or from which data waits on a slow link; call it a few times a second.
  void look(Instant now, std::vector<wan::SlowSend>& sending);
  int fd() const { return epoll_.get(); }
  // Calls `tell` with the number of unsent bytes for each peer. Syncs do not count, because they yield.
  void each_unsent(const std::function<void(NodeNumber, size_t)>& tell) const;
  // Returns when receive() must be called even if fd() is not readable.
  Instant next_deadline() const { return std::min(next_deadline_, shaper_.next_deadline()); }
  wan::TransportStats stats() const { return stats_; }

 private:
  struct Connection;
  struct Link;

  RingLinks(const topology::Topology& topology, const topology::Node& self, const std::string& secret_key,
            EventLog& log, topology::WorkingAddresses* working);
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
  void report(const LinkChange& change);
  void opened(Connection& connection);
  void flush(Connection& connection);
  void follow_output(Connection& connection, int error);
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
  const std::string who_;  // the first fields of every log line
  const Descriptor epoll_ = make_epoll();
  Listener listener_;
  Instant accept_again_;  // when to resume watching the listener
  bool accepting_ = false;
  std::map<NodeNumber, Link> links_;
  std::vector<std::unique_ptr<Connection>> incoming_;  // oldest first
  std::vector<std::unique_ptr<Connection>> ended_;     // closed, but pending events may refer to them
  SiteShaper shaper_;
  std::deque<Received> arrived_;
  std::vector<LinkChange> changes_;
  std::vector<NodeNumber> arriving_;
  Instant now_, next_deadline_{INT64_MIN};
  std::unique_ptr<char[]> input_;
  wan::LogLimit refused_log_;
  wan::TransportStats stats_;
};

}  // namespace atolldb::region
