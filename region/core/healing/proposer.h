#pragma once
// A steward as a proposer of the Paxos that agrees on revisions (docs/internals/replication.md, rules 22 and
// 33). It makes one attempt at a time, under a ballot of its own. If the nodes have accepted another
// steward's revision, it completes that one. It never completes an operator's revision, because the operator
// may have been told that nothing was changed.

#include <cstdint>
#include <optional>
#include <set>

#include "region/core/healing/file_voter.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Proposer {
 public:
  // The reason why the last attempt for the next number ended.
  enum class Trouble : uint8_t {
    none,       // There was no such attempt, or another proposer had a higher ballot.
    no_answer,  // Too few nodes have voted.
    foreign,    // An operator has begun to agree on this number.
  };

  Proposer(const NodeState& node, Work& work, FileVoter& voter) : node_(node), work_(work), voter_(voter) {}

  // `wish` follows the node's present revision.
  void begin(const topology::Revision& wish);
  void on_vote(NodeNumber from, const FileVote& vote);
  // Repeats the question, or gives the attempt up. It is called once a second.
  void tick();

  Trouble trouble() const { return node_.revision.number < ballot_.number ? trouble_ : Trouble::none; }
  bool is_busy() const { return state_ == State::preparing || state_ == State::accepting; }
  std::optional<topology::Revision> take_chosen();

 private:
  enum class State : uint8_t { idle, preparing, accepting, chosen };

  void ask();
  void count(NodeNumber from, const FileVote& vote);
  void advance();
  void begin_to_accept();

  const NodeState& node_;
  Work& work_;
  FileVoter& voter_;
  State state_ = State::idle;
  Trouble trouble_ = Trouble::none;
  Instant began_;
  FileBallot ballot_;  // It has a file only while the nodes are asked to accept.
  topology::Revision value_;
  std::set<NodeNumber> given_;  // the nodes that have promised, or accepted, under `ballot_`
  FileVote accepted_;           // of the promises, the one that has accepted under the highest ballot
  uint64_t highest_ = 0;        // the highest ballot that any node has promised for this number
};

}  // namespace atolldb::region
