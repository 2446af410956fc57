#pragma once
// The users of a running cluster, as one of its nodes has them. A change goes to that same node, which has
// therefore seen everything on which the change is based.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/client.h"
#include "region/services/users/user_requests.h"

namespace atolldb::tools {

// Says how far a change has spread.
struct UsersSpread {
  std::vector<std::string> lacking;  // These nodes have not confirmed the change.
  std::optional<std::string> doubt;  // This says why the change may not have happened, or may not last.

  std::string text(const topology::Topology& topology) const;
};

// Returns a text such as "region ap, us-2".
std::string text_of_nodes(const topology::Topology& topology, const std::vector<std::string>& names);

class ClusterUsers {
 public:
  // A client's attempts must be allowed to take this long, because a node waits for its peers.
  static constexpr uint32_t kAttemptMs = 5'000;

  // The client must outlive the result.
  static Result<ClusterUsers> read(client::Client& client);

  const region::AccessRules& rules() const { return rules_; }
  region::UsersSource source() const { return source_; }
  // Fails with advice unless the cluster keeps its users.
  Status check_kept() const;

  // An error means that nothing has changed.
  Result<UsersSpread> change_to(const region::AccessRules& rules) const;
  // `users` is an encoded UserSet. The cluster keeps its users afterwards.
  Result<UsersSpread> merge(Bytes users) const;

  // Names the invitations whose makers may no longer operate the cluster, if the caller may see the status.
  std::vector<std::string> ask_ended_invitations() const;

  struct Comparison {
    std::vector<std::string> different, silent;
    std::vector<std::string> older;  // These silent nodes run a version that cannot keep users.
  };
  Comparison compare_nodes(const topology::Topology& topology) const;

 private:
  ClusterUsers() = default;
  Result<UsersSpread> send(const region::Request& request) const;

  client::Client* client_ = nullptr;
  NodeNumber node_{};
  region::UsersSource source_{};
  region::AccessRules rules_;
};

bool are_same_users(const region::AccessRules& a, const region::AccessRules& b);

}  // namespace atolldb::tools
