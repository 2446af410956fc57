#pragma once
// This node as an acceptor of the Paxos that agrees on revisions (docs/internals/replication.md, rule 22).
// Operators and stewards ask the same acceptor. A vote is durable before anybody is told of it.

#include <functional>
#include <utility>

#include "region/core/state/node_state.h"
#include "region/request/file_vote.h"

namespace atolldb::region {

class FileVoter {
 public:
  using Keep = std::function<Status(const FileVote&)>;

  explicit FileVoter(const NodeState& node) : node_(node) {}

  // `vote` comes from the node's disk, and `keep` makes a new vote durable.
  void restore(FileVote vote, Keep keep) {
    vote_ = std::move(vote);
    keep_ = std::move(keep);
  }
  // Answers an encoded FileBallot by changing vote(). A node that is not a voting member changes nothing.
  Status answer(BytesView ballot);
  const FileVote& vote() const { return vote_; }
  // Whether this node has accepted a steward's revision that it has not been told to use.
  bool has_stewards_proposal() const;

 private:
  const NodeState& node_;
  FileVote vote_;
  Keep keep_ = [](const FileVote&) { return ok(); };
};

}  // namespace atolldb::region
