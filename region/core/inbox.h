#pragma once
// Passes each message of a peer to the part of the node that handles it, such as a replica's Acceptor or a
// partition's Coordinator. Rule numbers refer to docs/internals/replication.md.

#include <functional>
#include <utility>
#include <vector>

#include "region/core/cluster_reports.h"
#include "region/core/coordinator/coordinators.h"
#include "region/core/coordinator/fitness.h"
#include "region/core/formats/message.h"
#include "region/core/healing/steward.h"
#include "region/core/hot_survey.h"
#include "region/core/moves.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/folding.h"
#include "region/core/repair/hints.h"
#include "region/core/repair/memory.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/routing/router.h"
#include "region/core/routing/script_lookups.h"
#include "region/core/routing/slot_owners.h"
#include "region/core/routing/waiters.h"
#include "region/core/state/node_state.h"
#include "region/core/upkeep.h"
#include "region/core/versions.h"

namespace atolldb::region {

class ClockProbes;

class Inbox final : private MessageHandler {
 public:
  // A message of wan/core, which another region has sent.
  struct WanMessage {
    NodeNumber from{};
    BytesView bytes;
    bool relayed = false;  // The message came through another node of this region.
  };

  // These parts of the node outlive the inbox.
  struct Parts {
    ClusterReports& reports;
    HeldPartitions& partitions;
    Coordinators& coordinators;
    Moves& moves;
    Exchanges& exchanges;
    Hints& hints;
    Folding& folding;
    Memory& memory;
    Router& router;
    Versions& versions;
    Fitness& fitness;
    Upkeep& upkeep;
    ScriptLookups& lookups;
    Waiters& waiters;
    SlotOwners& slots;
    HotSurvey& hot;
    Steward& steward;
    ClockProbes& clocks;
    std::function<void()> hurry;  // Asks the node to run its next tick soon.
  };

  Inbox(const NodeState& node, Work& work, Parts parts)
      : node_(node), work_(work), parts_(std::move(parts)) {}

  // Sets the node and the process that have sent the following messages.
  void begin(NodeNumber from, uint32_t process, uint32_t start = 0) {
    from_ = from;
    is_from_region_ = node_.region_of(from) == node_.region;
    process_ = process;
    start_ = start;
  }
  Status take(BytesView& messages, size_t bytes) { return dispatch_some(messages, bytes, *this); }
  // Returns the frame's messages for wan/core. The messages are views into the frame.
  std::vector<WanMessage> take_wan_messages() { return std::exchange(wan_messages_, {}); }
  uint32_t process() const { return process_; }

 private:
  // on() checks a message against its row, and then calls handle(). A message without a handler fails to
  // link.
#define ATOLL_CORE_MESSAGE(number, name, Message, ...) \
  void on(const Message& m) override;                  \
  void handle(const Message& m);
#include "topology/peer_messages.def"
  void on_wan(BytesView message) override;

  template <typename Message>
  void compare(const Message& m) {
    if (const Partition* partition = parts_.partitions.peek(m.partition))
      parts_.upkeep.comparisons().on(from_, m, *partition);
  }
  void append_with_own_value(const Append& m);
  Partition* hear_of(PartitionId id, const Epoch& epoch);
  StreamSource source() const { return {from_, process_of(start_, process_)}; }
  Partition* admit_sender(PartitionId id, const Epoch& epoch, bool needs_no_timer = false);
  // Returns the acceptor of the message's partition, or nullptr if the sender must be ignored.
  template <typename Message>
  Acceptor* admit_to_acceptor(const Message& m) {
    return admit_sender(m.partition, m.epoch) != nullptr ? &parts_.partitions.acceptor(m.partition) : nullptr;
  }

  const NodeState& node_;
  Work& work_;
  const Parts parts_;
  NodeNumber from_{};
  bool is_from_region_ = false;
  uint32_t process_ = 0, start_ = 0;
  std::vector<WanMessage> wan_messages_;
};

}  // namespace atolldb::region
