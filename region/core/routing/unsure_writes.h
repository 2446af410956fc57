#pragma once
// Writes of which nobody can tell yet whether they have taken effect. This node has given them a request id
// (docs/internals/replication.md, rules 14 and 46), and asks about them until that is known, or until it is
// clear that it will not be known soon. The other requests of the same connection and key wait for them.

#include <functional>
#include <map>
#include <vector>

#include "region/core/routing/job.h"

namespace atolldb::region {

class UnsureWrites {
 public:
  using Place = std::function<Placed(Job& job)>;

  UnsureWrites(const NodeState& node, Work& work) : node_(node), work_(work) {}

  // Writes that wait for their next attempt, and requests that wait behind undecided ones.
  size_t size() const { return waiting_count_ + behind_count_; }
  // Whether the request has to wait behind an undecided write.
  bool holds_back(const Job& job) const;
  // Lets it wait there. Requires: holds_back(). Rejects it if too many bytes wait.
  void hold(Job&& job);
  // Returns whether wait() would renew the write's timeout. A Redis client names no timeout, so its write
  // gets time for an inquiry, however long it has waited for its key or for a lost reply.
  bool may_get_overtime(const Job& job) const;
  // The write is asked about again after a pause.
  void wait(Job&& job);
  // It is known what became of the write, or nobody will ask any more.
  void note_decided(const Job& job);
  // Answers that nobody can tell.
  void answer_unknown(const Job& job);
  // A later coordinator serves, and cannot tell whether an increment was counted. Returns true if the client
  // was told so, because a replica that may know is down.
  bool give_up_if_hopeless(Job& job);

  // Places the writes whose pause has ended: all, or a partition's.
  void retry(const Place& place);
  void retry(PartitionId partition, const Place& place);
  // Whether writes were decided since the last release().
  bool any_decided() const { return !decided_.empty(); }
  // Hands over the requests that waited behind them.
  void release(const std::function<void(Job&&)>& go_on);
  void expire();

 private:
  struct Undecided {
    size_t count = 0;                // writes, those that are in flight included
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
