#pragma once
// Reports this node's program version, topology file and client port protection to its peers, and handles
// their reports. Also tracks the data format that the cluster has agreed on (tests/model/EXPIRY.md, rule 9).

#include <cstdint>
#include <optional>
#include <string>

#include "region/core/formats/message.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Versions {
 public:
  Versions(const NodeState& node, Configurations& configurations, Compatibility& forms, Work& work,
           Journal& journal, Peers& peers)
      : node_(node),
        configurations_(configurations),
        compatibility_(forms),
        work_(work),
        journal_(journal),
        peers_(peers) {}

  // Sends this node's configuration to the peers for which it is due. Runs in each tick.
  void tell();
  // Logs a warning if the cluster's first agreement on a format keeps waiting for a node. Runs once a second.
  void tell_if_some_wait();
  // Decides whether this node is protected well enough to serve clients. Runs once a second, and whenever an
  // input of Protection has changed.
  void judge_protection();

  void on_configuration(NodeNumber from, uint32_t process, const Configuration& m);
  // Returns whether the frame comes from a version that cannot read the data format that the cluster
  // requires. Such a process is ignored, and is told to exit if it has joined.
  bool refuse_if_too_old(NodeNumber from, const FrameHeader& header);
  // Records that the peer's topology file places partitions differently.
  void disagree(NodeNumber peer, const std::string& why);

 private:
  void tell_again();
  void log_refusal_of_clients();
  void agree();
  uint32_t read_by_all() const;
  void make_final();
  void look_who_is_older();
  void tell_of_other_file(NodeNumber peer, const std::string& why);

  const NodeState& node_;
  Configurations& configurations_;
  Compatibility& compatibility_;
  Work& work_;
  Journal& journal_;
  Peers& peers_;
  uint32_t told_as_ = 0;  // OwnStart::random when the configuration was last sent; data loss changes it
  uint32_t wait_seconds_ = 0;
  DeclaredProtection told_protection_;
  std::optional<ProtectionMemory> kept_protection_;
  std::optional<Instant> refusing_since_;
  bool has_logged_refusal_ = false;
};

}  // namespace atolldb::region
