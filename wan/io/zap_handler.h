#pragma once
// Decides who may connect to the peer port. CURVE alone proves that a peer holds some key; this handler (ZAP,
// ZeroMQ RFC 27) accepts only keys of other regions' nodes in the topology, and binds each to its node
// number: ZeroMQ then attaches the number to every message of that connection as "User-Id", where the peer
// cannot touch it (hazard 32).
//
// Runs in a thread of its own, so that a busy protocol loop does not hold up handshakes. Whoever opens the
// listening socket sets ZMQ_ZAP_DOMAIN, and drops messages that come without a user id: where no handler
// lives, ZeroMQ lets connections through unasked.

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "topology/topology.h"
#include "topology/zmq_calls.h"

namespace atolldb::wan {

inline constexpr const char* kZapDomain = "atoll-peer";

class ZapHandler {
 public:
  struct Refusal {
    std::string address;     // of the connection
    std::string public_key;  // Z85; empty when it did not come with one
    std::string reason;
  };

  // A connection that is let in has node number and public key as its user id, with a blank between them:
  // ZeroMQ asks once, and whoever receives its frames has to see whether the topology still gives the node
  // that key. Binds inproc://zeromq.zap.01 in the context; one handler a context. Errc::io.
  static Result<std::unique_ptr<ZapHandler>> start(zmq::context_t& context,
                                                   const topology::Topology& topology,
                                                   const topology::Node& self);
  ~ZapHandler();

  // Whom it lets in from now on.
  void adopt(const topology::Topology& topology);
  uint64_t refused() const { return refused_.load(std::memory_order_relaxed); }
  int event_fd() const { return event_fd_; }  // readable when take_refusals() has something
  // The refusals since the last call, at most the last few: for the log. refused() counts all.
  std::vector<Refusal> take_refusals();

 private:
  ZapHandler(zmq::socket_t socket, int stop_fd, int event_fd);
  void run();
  void answer_one();
  // The user id of a key, or why it is refused. Requires: mutex_ is held.
  Result<std::string> find_peer(const std::string& public_key) const;
  void note(Refusal refusal);

  zmq::socket_t socket_;
  const int stop_fd_, event_fd_;
  NodeNumber self_{};
  RegionId region_{};
  std::atomic<uint64_t> refused_{0};
  std::mutex mutex_;
  // Guarded by mutex_:
  std::map<std::string, NodeNumber> node_of_;  // by public key
  std::set<std::string> neighbours_;           // keys of this region's nodes
  std::string own_key_;
  std::vector<Refusal> refusals_;
  std::thread thread_;
};

}  // namespace atolldb::wan
