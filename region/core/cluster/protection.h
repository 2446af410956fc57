#pragma once
// Decides whether a node is protected well enough to serve clients (docs/operations/users.md). Every node can
// reach all data, so the least protected node determines how well the cluster is protected. Owned by
// Configurations.
//
// A node that lacks a protection refuses clients in two cases:
//
// - The protection is *required*: some node has seen that all nodes have it. Nodes remember that on their
//   disks and tell each other, so it holds for a node that is cut off, and for several nodes that start
//   together. The requirement ends when all nodes have declared that they lack the protection, because no
//   node is then less protected than the others.
// - A peer has the protection, and this process has never heard of a peer that serves without it. Nodes that
//   are still running while a protection is introduced node by node have heard of such peers.
//
// The operator overrules both cases with a waiver. A node that refuses clients still works as a replica, so
// that a mistake in its settings costs no quorum.
//
// tests/model/protection_model.py is the executable specification.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/ids.h"
#include "region/core/formats/protections.h"

namespace atolldb::region {

// The names of these protections in status reports.
std::vector<std::string> names_of_protections(Protections protections);

class Protection {
 public:
  struct Start {
    Protections has = 0;
    bool has_users_file = false;
    bool allows_unprotected = false;  // The operator waives all protections that the node lacks.
    ProtectionMemory memory;
  };

  // Without this call, the node declares nothing and refuses nobody.
  void begin(const Start& start);
  // The users file has changed while the node runs. The operator has waived what the file no longer gives.
  void set_users_file(Protections of_file);
  void hear(NodeNumber peer, const DeclaredProtection& declared);
  // The peer has refused an unauthenticated client. That is all that is known of a peer that declares
  // nothing.
  void note_refuses_strangers(NodeNumber peer);
  // Draws the conclusions from the calls above. `peers` are all other nodes of the cluster.
  void judge(const std::vector<NodeNumber>& peers);

  const DeclaredProtection& declared() const { return own_; }
  bool refuses_clients() const { return own_.missing != 0; }
  // Whether the node lacks a protection, and has no proof yet that its cluster does without it.
  bool is_unproven() const { return unproven_ != 0; }
  // Whether the peer has declared that it serves clients without users.
  bool is_known_to_be_open(NodeNumber peer) const;
  // Says what the node lacks and what the operator can do. It is empty unless the node refuses clients.
  std::string why_refusing() const;

 private:
  struct Other {
    std::optional<DeclaredProtection> declared;  // the latest declaration
    Protections was_open = 0;                    // The peer has served without these.
    bool refuses_strangers = false;
  };
  struct Survey {
    Protections some_have = 0, all_have = kAllProtections, required = 0;
    bool is_complete = true;  // Every peer has declared its protections.
  };

  Survey survey(const std::vector<NodeNumber>& peers);

  bool is_active_ = false, has_users_file_ = false;
  DeclaredProtection own_;
  Protections unproven_ = 0;
  Protections was_alone_ = 0;  // All bits once this process has been its cluster's only node.
  std::map<NodeNumber, Other> others_;
};

}  // namespace atolldb::region
