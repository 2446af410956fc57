#pragma once
// Automatic re-replication (docs/internals/replication.md, rule 33; docs/operations/self-healing.md). Among
// the voting nodes of a region that have `out_after_s`, the one with the lowest number acts as the steward.
// Once a second, it surveys the region, finds a remedy, and proposes the revision that the remedy needs.
//
// Owned by Node. Every revision is agreed on by rule 22, so it does no harm if two nodes act as stewards. A
// node without the setting only answers, and never reports another node as overdue.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "region/core/coordinator/coordinators.h"
#include "region/core/healing/absences.h"
#include "region/core/healing/file_voter.h"
#include "region/core/healing/proposer.h"
#include "region/core/healing/remedy.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Steward {
 public:
  using Adopt = std::function<Status(const topology::Revision&)>;
  using FreeBytes = std::function<std::optional<uint64_t>()>;

  Steward(const NodeState& node, Work& work, const HeldPartitions& partitions,
          const Coordinators& coordinators, Adopt adopt);

  // With an `out_after` of zero, this node never acts.
  void configure(Duration out_after, FreeBytes free_bytes);
  // Called once a second.
  void tick();

  void on(NodeNumber from, const AskSurvey& m);
  void on(NodeNumber from, const Survey& m);
  void on(NodeNumber from, const AskFileVote& m);
  void on(NodeNumber from, const FileVoted& m);

  // Begins to agree on a revision in which a machine claims an invitation (rule 62). Any voting node does
  // this, and the machine repeats its request. Returns what prevents an agreement, or an empty string.
  std::string propose_claim(topology::Revision next);
  // Returns the revision that this node's proposal has led to, after sending it to the region.
  std::optional<topology::Revision> announce_chosen();

  FileVoter& voter() { return voter_; }
  Duration out_after() const { return out_after_; }
  const Absences& absences() const { return absences_; }
  const Remedy& remedy() const { return remedy_; }

 private:
  bool votes() const;
  Survey survey(uint64_t asked) const;
  void ask_region();
  void note_revision();
  Findings gather() const;
  bool has_arrived() const;
  std::optional<Remedy> why_not_propose() const;
  Remedy propose(Remedy remedy);
  Remedy act();
  void tell(Remedy remedy);

  const NodeState& node_;
  Work& work_;
  const HeldPartitions& partitions_;
  const Coordinators& coordinators_;
  const Adopt adopt_;
  Duration out_after_;
  FreeBytes free_bytes_ = [] { return std::optional<uint64_t>(); };
  FileVoter voter_;
  Proposer proposer_;
  Absences absences_;
  Remedy remedy_{Remedy::State::off, {}, {}, std::nullopt};

  Instant lower_asked_{INT64_MIN / 2};  // when a node with a lower number last acted as the steward
  Instant propose_after_{INT64_MIN / 2};
  uint64_t claimed_number_ = 0;  // the revision number of the latest propose_claim()
  uint32_t rounds_ = 0;          // the surveys that this node has begun since it became the steward
  std::map<NodeNumber, Survey> surveys_;
  // What follows is known of this revision.
  uint64_t number_ = 0;
  topology::OutNodes out_;
  std::optional<bool> moves_elsewhere_;
  std::set<PartitionId> arrived_;
};

}  // namespace atolldb::region
