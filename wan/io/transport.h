#pragma once
// Frames between nodes of different regions, over ZeroMQ ROUTER (one socket bound to the node's peer address)
// and a DEALER for every peer it has something to say to, with CURVE, and a ZAP handler that binds each
// public key to the node number that the topology gives it. A frame arrives once or not at all; order holds
// within one connection; nothing here is an acknowledgement: the cores count clocks.
//
// Each direction has a connection of its own: a node receives on its ROUTER and sends on its DEALERs, which
// it opens at the start. The sender of a frame is the node that the ZAP handler bound to the connection's
// key, never what a peer says. Every frame carries a version (docs/internals/formats/transport.md).
//
// Frames between regions are delayed and cut here as the topology's links and `atoll dev cut` say.
//
// One thread, the protocol loop, calls everything. One transport a ZeroMQ context: the ZAP handler owns its
// address.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/log.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "topology/topology.h"
#include "topology/working_addresses.h"
#include "wan/io/frame.h"
#include "wan/io/send_backlog.h"

namespace zmq {
class context_t;
}

namespace atolldb::wan {

// Holds crdt::kDeltaBytesMax, or the rows of such a key, the other messages of their frame, and the wrapper
// of a detour.
inline constexpr size_t kPeerFrameBytesMax = 136u << 20;

struct TransportConfig {
  NodeNumber self{};
  std::string secret_key;                         // CURVE, Z85
  std::vector<topology::Address> listen;          // empty: the topology's peer address
  bool compresses = false;                        // It does so only with peers that do, too.
  topology::WorkingAddresses* working = nullptr;  // If this is set, it outlives the transport.
};

struct TransportStats {
  uint64_t frames_sent = 0, frames_received = 0, bytes_sent = 0, bytes_received = 0;
  uint64_t plain_bytes_sent = 0, plain_bytes_received = 0;  // the same frames without compression
  uint64_t refused = 0;                                     // handshakes that the ZAP handler turned down
  uint64_t dropped = 0;  // frames that a full queue or a cut link did not take
  uint64_t invalid = 0;  // received frames of another version or kind, in several parts, or damaged
};

class Transport {
 public:
  struct Received {
    NodeNumber from{};
    Bytes frame;
  };
  struct LinkChange {
    NodeNumber peer{};
    bool up = false;
    bool refused = false;  // the peer does not know this node
  };

  // Binds the peer address and starts connecting to every node of the other regions. Errc::io: the address
  // cannot be bound (it says why and what to do). Errc::invalid: the topology does not have the node, or has
  // another public key for it than the secret key's.
  static Result<std::unique_ptr<Transport>> open(const TransportConfig& config,
                                                 const topology::Topology& topology,
                                                 zmq::context_t& zmq_context, EventLog& log);
  virtual ~Transport() = default;

  // Another topology counts: connections come and go with its regions and nodes, their addresses
  // and their keys.
  virtual void adopt(Instant now, const topology::Topology& topology) = 0;
  // Shows frames that are about to be sent, so that bytes which they have in common are compressed only once.
  virtual void announce(const std::vector<BytesView>& frames) = 0;
  // Never blocks. False: the peer's queue is full, the link is cut, or the peer is not in another region; the
  // frame is gone. An `urgent` frame overtakes those that a bandwidth cap holds back.
  virtual bool send(Instant now, NodeNumber to, Bytes&& frame, bool urgent = false) = 0;
  // Sends a small frame past all that wait, over a second connection. The first frames are lost while that
  // connection opens. Requires: the peer reads format 15.
  virtual void send_copy(Instant now, NodeNumber to, Bytes&& frame) = 0;
  // The connection to a peer carries nothing, whatever it seems to be: opens another one in its place.
  virtual void renew(Instant now, NodeNumber peer) = 0;
  // Appends what has arrived, at most `frames_max` frames, and lets go delayed frames that are due. Link
  // changes are those of this node's own connection to the peer, and cuts and heals.
  // True: there may be more.
  virtual bool receive(Instant now, size_t frames_max, std::vector<Received>& frames,
                       std::vector<LinkChange>& changes) = 0;
  // Reports slow links; call it a few times a second. Appends the peers whose next frame has been arriving
  // for a while, and those for which data waits.
  virtual void look(Instant now, std::vector<NodeNumber>& arriving, std::vector<SlowSend>& sending) = 0;
  // File descriptors that become readable when receive() may have something, to poll on; after every wake-up
  // call receive() until it has no more.
  virtual std::vector<int> poll_fds() const = 0;
  // When a delayed frame is due.
  virtual Instant next_deadline() const = 0;
  // The regions to which nothing goes and from which nothing is taken, from now on; replaces those of the
  // last call.
  virtual void set_cut(const std::vector<RegionId>& regions) = 0;
  virtual TransportStats stats() const = 0;
};

}  // namespace atolldb::wan
