#pragma once
// A PeerPort whose peers a test sets, and which keeps the messages that a service sends.

#include <utility>

#include "region/services/peer_port.h"

namespace atolldb::services {

struct FakePeers : PeerPort {
  std::vector<Peer> peers() const override { return others; }
  std::optional<Peer> peer(NodeNumber node) const override {
    for (const Peer& other : others)
      if (other.node == node) return other;
    return std::nullopt;
  }
  std::string name_of(NodeNumber /*node*/) const override { return "us-1"; }
  void send(NodeNumber to, BytesView message) override { sent.emplace_back(to, message); }

  std::vector<Peer> others;
  std::vector<std::pair<NodeNumber, Bytes>> sent;
};

}  // namespace atolldb::services
