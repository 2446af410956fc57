#pragma once
// Who in a node gets what the others say. Messages to a replica go to its acceptor (acceptor.h), those to a
// coordinator to that one (coordinator.h); rules are those of docs/internals/replication.md.

#include <functional>
#include <utility>
#include <vector>

#include "region/core/cluster_reports.h"
#include "region/core/election/coordinators.h"
#include "region/core/election/fitness.h"
#include "region/core/folding/folding.h"
#include "region/core/formats/message.h"
#include "region/core/healing/steward.h"
#include "region/core/hot_survey.h"
#include "region/core/moves.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/hints.h"
#include "region/core/repair/memory.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/routing/router.h"
#include "region/core/routing/script_lookups.h"
#include "region/core/routing/waiters.h"
#include "region/core/state/node_state.h"
#include "region/core/upkeep.h"
#include "region/core/versions.h"

namespace atolldb::region {

class Inbox final : private MessageHandler {
 public:
  // A message of wan/core, which another region has sent.
  struct WanMessage {
    NodeNumber from{};
    BytesView bytes;
    bool relayed = false;  // it came through another node of this region
  };

  // `hurry`: something is to be done soon.
  Inbox(const NodeState& node, Work& work, ClusterReports& reports, HeldPartitions& partitions,
        Coordinators& coordinators, Moves& moves, Exchanges& exchanges, Hints& hints, Folding& folding,
        Memory& memory, Router& router, Versions& versions, Fitness& fitness, Upkeep& upkeep,
        ScriptLookups& lookups, Waiters& waiters, HotSurvey& hot, Steward& steward,
        std::function<void()> hurry)
      : node_(node),
        work_(work),
        reports_(reports),
        partitions_(partitions),
        coordinators_(coordinators),
        moves_(moves),
        exchanges_(exchanges),
        hints_(hints),
        folding_(folding),
        memory_(memory),
        router_(router),
        versions_(versions),
        fitness_(fitness),
        upkeep_(upkeep),
        lookups_(lookups),
        waiters_(waiters),
        hot_(hot),
        steward_(steward),
        hurry_(std::move(hurry)) {}

  // Who speaks, and which of its processes.
  void begin(NodeNumber from, uint32_t process) {
    from_ = from;
    process_ = process;
  }
  Status take(BytesView frame) { return dispatch(frame, *this); }
  Status take(BytesView& messages, size_t bytes) { return dispatch_some(messages, bytes, *this); }
  // Of the frame, as views of it.
  std::vector<WanMessage> take_wan_messages() { return std::exchange(wan_messages_, {}); }
  uint32_t process() const { return process_; }

 private:
  void on(const Append& m) override;
  void on(const Ack& m) override;
  void on(const Fenced& m) override;
  void on(const Prepare& m) override;
  void on(const Promise& m) override;
  void on(const Late& m) override;
  void on(const Confirm& m) override;
  void on(const Stands& m) override;
  void on(const Progress& m) override;
  void on(const Hello& m) override;
  void on(const Position& m) override;
  void on(const NeedExchange& m) override;
  void on(const Offer& m) override;
  void on(const Pull& m) override;
  void on(const Chunk& m) override;
  void on(const PullGone& m) override;
  void on(const Forward& m) override;
  void on(const ForwardReply& m) override;
  void on(const Hint& m) override { hints_.on_hint(from_, m); }
  void on(const HintKept& m) override { coordinators_.weak_answers().on_hint_kept(from_, m); }
  void on(const Handoff& m) override { hints_.on_handoff(from_, m); }
  void on(const HandedOff& m) override { hints_.on_handed_off(from_, m); }
  void on(const Refuse& m) override;
  void on(const Relay& m) override;
  void on(const Handover& m) override;
  void on(const SendAgain& m) override;
  void on(const ProgressLost& m) override;
  void on(const Raise& m) override;
  void on(const Raised& m) override;
  void on(const AskLeaf& m) override;
  void on(const Leaf& m) override;
  void on(const Configuration& m) override;
  void on(const Hearing& m) override;
  void on(const AskHorizon& m) override;
  void on(const Horizon& m) override;
  void on(const AskFold& m) override { folding_.on(from_, m); }
  void on(const FoldAnswer& m) override { folding_.on(from_, m); }
  void on(const Revised& m) override;
  void on(const AskSurvey& m) override { steward_.on(from_, m); }
  void on(const Survey& m) override { steward_.on(from_, m); }
  void on(const AskFileVote& m) override { steward_.on(from_, m); }
  void on(const FileVoted& m) override { steward_.on(from_, m); }
  void on(const AskReport& m) override { reports_.on_asked(from_, m); }
  void on(const Report& m) override { reports_.on_report(from_, process_, m); }
  void on(const Compare& m) override;
  void on(const Delivered& m) override { compare(m); }
  void on(const AskLeafVote& m) override { compare(m); }
  void on(const LeafVote& m) override { compare(m); }
  void on(const AskHotKeys& m) override { hot_.on_asked(from_, m); }
  void on(const HotAnswer& m) override { hot_.on_answer(from_, m); }
  void on(const ItemWait& m) override { waiters_.on(from_, m); }
  void on(const AskScripts& m) override { lookups_.on_asked(from_, m); }
  void on(const Scripts& m) override { lookups_.on_answer(from_, m); }
  void on_wan(BytesView message) override;

  template <typename Message>
  void compare(const Message& m) {
    if (const Partition* partition = partitions_.peek(m.partition))
      upkeep_.comparisons().on(from_, m, *partition);
  }
  void append_with_own_value(const Append& m);
  Partition* hear_of(PartitionId id, const Epoch& epoch);
  Partition* admit_sender(PartitionId id, const Epoch& epoch);
  // Of the partition that a message is about; nullptr: its sender does not count there.
  template <typename Message>
  Acceptor* admit_to_acceptor(const Message& m) {
    return admit_sender(m.partition, m.epoch) != nullptr ? &partitions_.acceptor(m.partition) : nullptr;
  }

  const NodeState& node_;
  Work& work_;
  ClusterReports& reports_;
  HeldPartitions& partitions_;
  Coordinators& coordinators_;
  Moves& moves_;
  Exchanges& exchanges_;
  Hints& hints_;
  Folding& folding_;
  Memory& memory_;
  Router& router_;
  Versions& versions_;
  Fitness& fitness_;
  Upkeep& upkeep_;
  ScriptLookups& lookups_;
  Waiters& waiters_;
  HotSurvey& hot_;
  Steward& steward_;
  const std::function<void()> hurry_;
  NodeNumber from_{};
  uint32_t process_ = 0;
  std::vector<WanMessage> wan_messages_;
};

}  // namespace atolldb::region
