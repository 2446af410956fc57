#pragma once
// This node as an acceptor of the Paxos that agrees on revisions (docs/internals/replication.md, rule 22).
// Operators and stewards ask the same acceptor. A vote is durable before anybody is told of it.

#include <utility>

#include "region/core/state/node_state.h"
#include "region/request/file_vote.h"

namespace atolldb::region {

class FileVoter {
 public:
  explicit FileVoter(const NodeState& node) : node_(node) {}

  // `vote` comes from the node's disk.
  void restore(FileVote vote) { vote_ = std::move(vote); }
  // Answers an encoded FileBallot by changing vote(). A node that is not a voting member changes nothing.
  Status answer(BytesView ballot);
  const FileVote& vote() const { return vote_; }
  // Whether this node has accepted a steward's revision that it has not been told to use.
  bool has_stewards_proposal() const;

 private:
  const NodeState& node_;
  FileVote vote_;
};

}  // namespace atolldb::region
