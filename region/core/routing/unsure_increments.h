#pragma once
// Increments of which nobody can tell yet whether they were counted. This node has given them a request id
// (docs/internals/replication.md, rule 14), and asks about them again until that is known, or until it is
// clear that it will not be known soon. Later requests of the same connection and key wait behind them.

#include <functional>
#include <map>
#include <vector>

#include "region/core/routing/job.h"

namespace atolldb::region {

class UnsureIncrements {
 public:
  using Place = std::function<Placed(Job& job)>;

  UnsureIncrements(const NodeState& node, Work& work) : node_(node), work_(work) {}

  // Increments that wait for their next attempt, and requests that wait behind undecided ones.
  size_t size() const { return waiting_count_ + behind_count_; }
  // Whether the request has to wait behind an undecided increment.
  bool holds_back(const Job& job) const;
  // Lets it wait there. Requires: holds_back(). Rejects it if too many bytes wait.
  void hold(Job&& job);
  // The increment is asked about again after a pause.
  void wait(Job&& job);
  // It is known what became of the increment, or nobody will ask any more.
  void note_decided(const Job& job);
  // Answers that nobody can tell.
  void answer_unknown(const Job& job);
  // A later coordinator serves, and cannot tell whether the increment was counted. Returns true if the client
  // was told so, because a replica that may know is down.
  bool give_up_if_hopeless(Job& job);

  // Places the increments whose pause has ended: all, or a partition's.
  void retry(const Place& place);
  void retry(PartitionId partition, const Place& place);
  // Whether increments were decided since the last release().
  bool any_decided() const { return !decided_.empty(); }
  // Hands over the requests that waited behind them.
  void release(const std::function<void(Job&&)>& go_on);
  // Takes out some of the requests that wait behind the increments of a connection and key.
  std::vector<Job> take_if(const ConnectionKey& where, const std::function<bool(const Job&)>& which);
  void expire();

 private:
  struct Undecided {
    size_t count = 0;                // increments, those that are in flight included
    std::map<uint64_t, Job> behind;  // by turn
  };

  const NodeState& node_;
  Work& work_;
  std::map<PartitionId, std::map<uint64_t, Job>> waiting_;  // by turn
  size_t waiting_count_ = 0;
  std::map<ConnectionKey, Undecided> undecided_;
  size_t behind_count_ = 0;
  std::vector<ConnectionKey> decided_;  // their requests go on with release()
};

}  // namespace atolldb::region
