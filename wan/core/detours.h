#pragma once
// Carries the frames between two nodes through a node of a third region, the forwarder, while their direct
// link is cut (rule 26 of docs/internals/replication.md, tests/model/detour_model.py). Whole frames are
// relayed, so streams, exchanges, markers and horizons work as they do on a direct link.
//
//   origin                          forwarder                         target
//   Probe(question)  ------------>  passes it on  ----------------->
//                    <------------  passes it on  <-----------------  Probe(answer)
//   Via(frame)       ------------>  passes it on  ----------------->  handles the frame as the origin's
//
// Invariants:
// - A route exists only after a round trip through its forwarder, by this node or by the peer. Older versions
//   skip both messages, so they never become a part of a route.
// - A frame is relayed at most once, and its origin, forwarder and target are in three different regions.
// - The forwarder keeps no state and no queue of its own. What it cannot pass on at once is lost, and the
//   cores send it again like any lost frame.
// - Only direct frames count as evidence for the direct link.
// - The port is asked about every node at every step, so nothing is relayed for a node that has left.
//
// The class does no I/O. The engine drives it.

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "wan/core/message.h"

namespace atolldb::wan {

class Detours final : private MessageHandler {
 public:
  // A route ends when the direct link has worked for so long without a break.
  static constexpr Duration kRecovery = Duration::seconds(10);

  // What the node knows of its direct link with a node of another region.
  struct Link {
    RegionId region{};
    bool reached = false;  // The peer is up, and what this node sends to it directly arrives.
    bool serves = false;   // The peer is neither joining nor draining.
    bool slow = false;     // A large frame or a backlog occupies the link, in either direction.
    Duration delay;        // A message and its reply may be queued on the link for so long.
  };

  class Port {
   public:
    virtual ~Port() = default;

    virtual NodeNumber self() const = 0;
    // The nodes of other regions, in the order of their numbers.
    virtual std::vector<NodeNumber> far_peers() const = 0;
    // Returns nothing for a node of this region, a node that has left, and a node that must stay cut off.
    virtual std::optional<Link> link(NodeNumber peer) const = 0;
    // The time between two probes of one peer. It grows with the cluster, like that between heartbeats.
    virtual Duration period() const = 0;

    // These three use the direct link with `neighbour`.
    virtual void send(NodeNumber neighbour, const Via& message) = 0;
    virtual void send(NodeNumber neighbour, const Probe& message) = 0;
    virtual void send_heartbeat(NodeNumber neighbour) = 0;

    // The peer is alive, although its frames are held up on the detour.
    virtual void keep_up(NodeNumber peer) = 0;
    // A message to the peer and its reply may be queued on the detour for so long.
    virtual void note_delay(NodeNumber peer, Duration delay) = 0;
    // Frames for the peer take another way from now on. No forwarder means the direct link.
    virtual void reroute(NodeNumber peer, std::optional<NodeNumber> forwarder) = 0;
  };

  // What this node has done as a forwarder since the process began. Probes do not count.
  struct Relayed {
    uint64_t frames = 0, bytes = 0, dropped = 0;
  };

  explicit Detours(Port& port) : port_(port) {}

  // A frame, or a part of one, has arrived on the direct link from the peer.
  void handle_direct(Now now, NodeNumber peer);
  // Handles a Via or a Probe of a frame that came directly from `neighbour`. Returns the Via if its frame is
  // to be handled here. Errc::corrupt.
  Result<std::optional<Via>> handle_message(Now now, NodeNumber neighbour, BytesView message);
  void handle_tick(Now now);

  bool has_routes() const { return routes_ > 0; }
  // Returns nothing if frames for the peer take the direct link.
  std::optional<NodeNumber> forwarder_of(NodeNumber peer) const;
  // Whether nothing has come on the direct link from this node of another region for three periods.
  bool is_silent(NodeNumber peer) const;
  const Relayed& relayed() const { return relayed_; }

 private:
  struct Route {
    NodeNumber forwarder{};
    Instant confirmed;     // when the route was last known to work
    Instant carried;       // when it last brought a frame
    Duration far_delay{};  // of the link between forwarder and peer, as the forwarder last reported it
    Duration near_peak{}, far_peak{};  // the longest delays of the two links since one of them became slow
    Instant slow{INT64_MIN / 2};       // when one of them was last slow
  };
  struct Path {
    Instant known;                  // when this process first looked at the peer
    Instant heard;                  // when the direct link last brought something; at first `known`
    Instant failed{INT64_MIN / 2};  // when the direct link was last found not to work
    Instant next_probe{INT64_MIN / 2};
    uint32_t turn = 0;         // chooses the next candidate
    uint32_t quick_tries = 0;  // the probes of this search that follow each other without a long pause
    size_t candidates = 0;     // at the last probe
    std::optional<Route> route{};
  };
  struct Legs {  // the two links of a forwarder
    Link in, out;
  };

  using MessageHandler::on;
  void on(const Via& m) override;
  void on(const Probe& m) override;
  std::optional<Legs> legs_between(NodeNumber from, NodeNumber to) const;
  void pass_on(const Probe& m);
  Path* vouched_path(NodeNumber origin);
  void follow(NodeNumber peer, Path& path);

  void look(NodeNumber peer, Path& path, const Link& link);
  bool holds(Route& route);
  void report_delays(NodeNumber peer, Route& route);
  void search(NodeNumber peer, Path& path, RegionId region);
  void set_route(NodeNumber peer, Path& path, std::optional<NodeNumber> forwarder);

  Duration patience() const { return port_.period() * 3; }
  bool is_silent(const Path& path) const { return now_ - path.heard >= patience(); }
  std::optional<Link> leg(NodeNumber neighbour) const;
  bool may_forward(NodeNumber neighbour) const;

  Port& port_;
  Instant now_, next_look_{INT64_MIN};
  std::map<NodeNumber, Path> paths_;  // to the nodes of other regions
  size_t routes_ = 0;                 // of paths_
  // The nodes that may forward, with their regions. It is filled when a search first needs it in a look.
  std::optional<std::vector<std::pair<NodeNumber, RegionId>>> forwarders_;
  NodeNumber neighbour_{};      // the sender of the message that is being handled
  std::optional<Via> arrived_;  // that message, if its frame is for this node
  Relayed relayed_;
};

}  // namespace atolldb::wan
