#pragma once
// Connects the replica of the cluster's users with the node's state and clients. Owned by the engine.

#include <nlohmann/json_fwd.hpp>

#include "region/core/node.h"
#include "region/services/users/user_replica.h"

namespace atolldb::node {

class UsersPort {
 public:
  // `node` and `peers` outlive this object.
  UsersPort(region::Node& node, services::PeerPort& peers, const region::UsersHost& host, uint64_t seed)
      : node_(node),
        may_invite_(host.may_invite),
        replica_(peers, host, seed, [this] { return check_founding(); }) {}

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
  Status handle_message(NodeNumber from, BytesView message) {
    return replica_.handle_message(node_.state().now.monotonic, from, message);
  }
  void flush() { replica_.flush(node_.state().now.monotonic); }
  void add_to_status(nlohmann::json& status) const;

 private:
  Status check_founding() const;

  region::Node& node_;
  const std::function<bool(BytesView)> may_invite_;
  region::UserReplica replica_;
  bool admits_by_unconfirmed_file_ = replica_.is_file_unconfirmed();
};

}  // namespace atolldb::node
