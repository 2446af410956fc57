#pragma once
// Connects the replica of the cluster's users with the node's peers and clients. Owned by the engine.

#include <nlohmann/json_fwd.hpp>

#include "region/core/node.h"
#include "region/services/users/user_replica.h"

namespace atolldb::node {

class UsersPort final : public region::UserReplica::Port {
 public:
  // `node` outlives this object.
  UsersPort(region::Node& node, const region::UsersHost& host, uint64_t seed)
      : node_(node), may_invite_(host.may_invite), replica_(*this, host, seed) {}

  std::vector<region::UserReplica::Peer> peers() const override;
  std::string name_of(NodeNumber node) const override { return node_.state().name_of(node); }
  Status check_founding() const override;
  void send(NodeNumber to, BytesView message) override { node_.work().out.send_encoded(to, message); }

  const region::UserReplica& replica() const { return replica_; }
  // The client ports have begun to use the latest users. Until this call, they admit by the earlier users.
  void note_access() { admits_by_unconfirmed_file_ = replica_.is_file_unconfirmed(); }
  // A node that waits to be added has no peers to ask, and needs its operator's requests.
  bool refuses_clients() const {
    return node_.protection().refuses_clients() || (admits_by_unconfirmed_file_ && !node_.awaits_topology());
  }
  std::string why_refusing() const;
  // Answers Op::users and Op::export_users.
  void read(const region::Request& request, region::Response& response) const;
  void change(const region::ReplyTo& to, const region::Request& request);
  Status handle_message(NodeNumber from, BytesView message);
  void flush() { replica_.flush(node_.state().now.monotonic); }
  void add_to_status(nlohmann::json& status) const;

 private:
  region::Node& node_;
  const std::function<bool(BytesView)> may_invite_;
  region::UserReplica replica_;
  bool admits_by_unconfirmed_file_ = replica_.is_file_unconfirmed();
};

}  // namespace atolldb::node
