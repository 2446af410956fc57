#pragma once
// Connects the node's services with their peers. Their messages travel in the node's ordinary frames, so they
// follow detours and cuts like all other traffic. Owned by the engine.

#include <nlohmann/json_fwd.hpp>

#include "region/core/node.h"
#include "region/services/pubsub/broker.h"

namespace atolldb::node {

class ServicePort final : public pubsub::Port {
 public:
  explicit ServicePort(region::Node& node) : node_(node) {}

  uint64_t process() const override;
  std::string why_unavailable() const override;
  bool is_starting() const override;
  std::vector<Peer> peers() const override;
  std::optional<Peer> peer(NodeNumber node) const override;
  std::string name_of(NodeNumber node) const override { return node_.state().name_of(node); }
  void send(NodeNumber to, BytesView message) override { node_.work().out.send_encoded(to, message); }
  void reply(const pubsub::Caller& to, region::Response&& response) override;

 private:
  Peer describe(const region::Peer& peer) const;

  region::Node& node_;
};

// The member `pubsub` of a node's status.
nlohmann::json pubsub_json(const pubsub::Broker& broker, Instant now);

}  // namespace atolldb::node
