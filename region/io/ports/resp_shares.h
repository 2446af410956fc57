#pragma once
// Shares the node fairly among the connections of Redis clients. They submit their requests round robin, and
// share one memory budget for their input. The lists here may name connections that no longer exist.

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "region/io/ports/client_server.h"
#include "region/io/ports/resp_peer.h"

namespace atolldb::region {

// Hands the requests of all connections to the engine in rounds, with a limit for each connection and round.
// Invariant: a connection is in the queue exactly once if it is marked `ready`, and otherwise not at all.
class RespTurns {
 public:
  // A route is the address of a request's reply. Its fields have these sizes in bytes: kPort 1, connection 3,
  // generation 3, slot 4, part 4. A route fits into a string without an allocation, and no other port has
  // routes of this length.
  static constexpr char kPort = 'r';
  static constexpr size_t kRouteBytes = 15;
  struct Route {
    RespPeer::Name name;
    uint32_t slot, part;
  };
  // Requires: `route` has kRouteBytes.
  static Route decode(BytesView route);

  // A connection with `output_bytes_max` of unsent replies submits only the requests of its oldest command.
  explicit RespTurns(size_t output_bytes_max) : output_bytes_max_(output_bytes_max) {}

  bool empty() const { return ready_.empty(); }
  void note_requests(RespPeer& peer, Instant now) {
    if (peer.asked.empty() || std::exchange(peer.ready, true)) return;
    peer.ready_since = now;
    ready_.push_back(peer.name);
  }
  // Takes the next request. Returns false if every connection has been served in this round.
  bool take(const RespPeers& peers, ClientServer::Accepted& request);
  bool hand_over(RespPeer& peer, ClientServer::Accepted& request) const;
  void begin_round(const RespPeers& peers, Instant now);
  bool is_crowded() const { return ready_.size() >= OverloadWatch::kClientsMin; }
  // Under overload, calls `refuse` for the connections that have waited too long for their turn. A connection
  // for which that call returns true has had its turn.
  void refuse_late(const RespPeers& peers, Instant now, const std::function<bool(RespPeer&)>& refuse);

 private:
  std::vector<resp::Connection::Asked>::iterator next_of(RespPeer& peer) const;

  const size_t output_bytes_max_;
  OverloadWatch watch_;
  std::vector<RespPeer::Name> ready_;
  size_t passed_ = 0;   // This many connections at the front of `ready_` have been served in this round.
  size_t refused_ = 0;  // This many of those connections were refused.
};

// Decides which connections are read, so that the input which waits to be executed stays bounded.
// Invariants:
// - `bytes_` is the sum of `input_bytes` over all connections.
// - Each paused connection is listed in `paused_`.
// - Above the limit, one paused connection at a time is *favoured* and read anyway. Otherwise no command
//   might ever become complete.
class RespInputBudget {
 public:
  // Connections with at most `bytes_small` of input are always read. `node` provides the users' rate limits.
  RespInputBudget(const resp::Node& node, size_t bytes_max, size_t bytes_small)
      : node_(node), bytes_max_(bytes_max), bytes_small_(bytes_small) {}

  // Records that the connection now holds `bytes` of input.
  void count(RespPeer& peer, size_t bytes) { bytes_ += bytes - std::exchange(peer.input_bytes, bytes); }
  bool may_read(const RespPeer& peer, Instant now) const;
  void pause(RespPeer& peer) {
    peer.paused = true;
    paused_.push_back(peer.name);
  }
  // Ends the pause of each connection that may be read again, and calls `resumed` with it.
  template <typename Resumed>
  void resume(const RespPeers& peers, Instant now, const Resumed& resumed) {
    if (paused_.empty()) return;
    favour(peers, now);
    std::erase_if(paused_, [&](const RespPeer::Name& name) {
      RespPeer* peer = peers.find(name);
      if (peer == nullptr) return true;
      if (!may_read(*peer, now)) return false;
      peer->paused = false;
      resumed(*peer);
      return true;
    });
  }

 private:
  bool is_in_debt(const RespPeer& peer, Instant now) const;
  void favour(const RespPeers& peers, Instant now);

  const resp::Node& node_;
  const size_t bytes_max_, bytes_small_;
  size_t bytes_ = 0;
  std::vector<RespPeer::Name> paused_;
  std::optional<RespPeer::Name> favoured_;
  Instant favoured_since_{INT64_MIN / 2};
};

}  // namespace atolldb::region
