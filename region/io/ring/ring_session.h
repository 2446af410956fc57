#pragma once
// Who may speak inside a ring, and how what they say is kept from others: TLS 1.3 (RFC 8446) with a
// pre-shared key for each pair of nodes and a fresh exchange of keys for each connection. Nobody shares the
// key beforehand: either node makes it from its own CURVE secret and the public key that the topology gives
// the other (X25519, RFC 7748), so that there are no certificates and no further secrets to look after
// (docs/internals/formats/ring.md).
//
// Bytes in, bytes out: the sockets are those of ring_links.h.

#include <openssl/types.h>

#include <array>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "region/io/security/tls_stream.h"
#include "topology/topology.h"

namespace atolldb::region {

// The keys that a node shares with each other node of its region.
class RingKeys {
 public:
  // `secret_key`: CURVE, Z85, and the one that belongs to `self`.
  RingKeys(const topology::Topology& topology, const topology::Node& self, const std::string& secret_key);
  // Another topology counts for the connections that begin from now on.
  void adopt(const topology::Topology& topology, const topology::Node& self, const std::string& secret_key);

  using Key = std::array<unsigned char, 32>;
  struct Pair {
    Key connecting, listening;  // as this node's part in the connection is
  };
  const Pair* find(NodeNumber peer) const;
  NodeNumber self() const { return self_; }
  ssl_ctx_st* context() const { return context_.get(); }

 private:
  struct ContextEnd {
    void operator()(ssl_ctx_st* context) const;
  };
  NodeNumber self_;
  std::map<NodeNumber, Pair> pairs_;
  std::unique_ptr<ssl_ctx_st, ContextEnd> context_;
};

// One connection's end.
class RingSession {
 public:
  // `keys` outlives it. The first words to `to` lie in output() at once.
  RingSession(const RingKeys& keys, NodeNumber to);
  // Waits for whoever has connected.
  explicit RingSession(const RingKeys& keys);
  ~RingSession();
  RingSession(const RingSession&) = delete;
  RingSession& operator=(const RingSession&) = delete;

  // What the connection brought. read() until it gives nothing before `arrived` goes or more is received.
  void receive(BytesView arrived) { stream_.receive(arrived); }
  // At most `size` bytes of what the other node said; 0: more has to be received first, or broken().
  size_t read(char* to, size_t size);
  // Either node has proved to be who it is; before that nothing is read, and nothing may be written.
  bool is_open() const { return open_; }
  // The other one; while it is not open, who it says to be. 0: not known yet.
  NodeNumber peer() const { return peer_; }
  // The connection is of no more use. Why, for the log: "the topology has no node 7 in this region".
  bool broken() const { return !problem_.empty(); }
  const std::string& problem() const { return problem_; }
  // Whoever listens there has no key for this node: its topology does not have it, or it is another node.
  bool is_unknown_there() const { return unknown_there_; }
  void give_up(std::string problem) { problem_ = std::move(problem); }

  void write(BytesView plain);
  void change_keys() { stream_.change_keys(); }
  // For the connection; whoever has sent it takes it away.
  Bytes& output() { return stream_.output(); }

 private:
  friend struct RingCallbacks;
  RingSession(const RingKeys& keys, NodeNumber to, TlsStream::Part part);
  void go_on();
  void note();

  const RingKeys& keys_;
  NodeNumber peer_{};
  Bytes identity_;
  std::string problem_;
  bool open_ = false, unknown_there_ = false;
  TlsStream stream_;
};

}  // namespace atolldb::region
