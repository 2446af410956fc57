#pragma once
// What a node says of its program, its topology file and its protection, what others say of theirs, and which
// forms of data the cluster has agreed to write: rule 9 of tests/model/EXPIRY.md.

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

  // With each tick.
  void tell();
  // Once a second.
  void tell_if_some_wait();
  // Once a second, and whenever something has changed that Protection depends on.
  void judge_protection();

  void on_configuration(NodeNumber from, uint32_t process, const Configuration& m);
  // Whether the frame comes from a program that cannot read what the cluster has finally agreed on. Such a
  // process is not listened to, and it is told to exit if it has joined.
  bool refuse_if_too_old(NodeNumber from, const FrameHeader& header);
  // The peer's topology file places partitions elsewhere.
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
  uint32_t told_as_ = 0;  // the process that has told its configuration: one that loses its memory is another
  uint32_t wait_seconds_ = 0;
  DeclaredProtection told_protection_;
  std::optional<ProtectionMemory> kept_protection_;
  std::optional<Instant> refusing_since_;
  bool has_logged_refusal_ = false;
};

}  // namespace atolldb::region
