#pragma once
// Finds connections that stand and carry nothing: whatever lies between two nodes may take what one of them
// sends and lose it, and the sender cannot see that. So a node tells those that it does not hear (`Unheard`),
// over its own connection to them. Whoever is told so, or hears nothing itself, opens its connection anew: at
// growing intervals, for another connection may fare no better.
//
// A slow connection is not a dead one. A peer whose frame is still arriving counts as heard, and a
// connection that works through a backlog is kept whatever the peer says: older versions see only whole
// frames.
//
// Pure: the engine drives it and sends the messages, and the transports replace what it names.

#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"

namespace atolldb::wan {

class Reach {
 public:
  static constexpr Duration kEvery = Duration::seconds(1);
  // How long a connection may carry nothing, without a break: more than a handshake and three heartbeats
  // take, and more than a busy node needs for a large frame. Doubles with each connection that fares no
  // better.
  static constexpr Duration kPatience = Duration::seconds(5), kPatienceMax = Duration::seconds(60);

  // The transport's connection to a peer has come up or gone down. False: that is only because another one is
  // being opened, and says nothing of the peer.
  bool handle_link(Now now, NodeNumber peer, bool up);
  void handle_unheard(Now now, NodeNumber peer) { links_[peer].unheard = now.monotonic; }
  struct Signs {
    bool heard = false;    // frames, or parts of one, arrive from the peer
    bool sending = false;  // the connection to the peer is working through a backlog
  };
  // Returns the peers to be told that this node does not hear them.
  std::vector<NodeNumber> handle_tick(Now now, const std::function<Signs(NodeNumber)>& signs_of);
  // Peers to which another connection is to be opened.
  std::vector<NodeNumber> take_renewals() { return std::exchange(renewals_, {}); }
  bool has_renewals() const { return !renewals_.empty(); }
  // Whether what is sent to the peer arrives, as far as this node knows.
  bool reaches(NodeNumber peer) const;

 private:
  struct Link {
    bool up = false, renewed = false;
    Instant since;                   // when it came up, was last seen to work, or was last given up
    Instant unheard{INT64_MIN / 2};  // when the peer last said so
    Duration patience = kPatience;
  };
  bool is_unheard(const Link& link) const { return now_ - link.unheard < kEvery * 3; }

  Instant now_, next_;
  std::map<NodeNumber, Link> links_;
  std::vector<NodeNumber> renewals_;
};

}  // namespace atolldb::wan
