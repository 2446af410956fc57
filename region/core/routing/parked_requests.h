#pragma once
// Requests that no coordinator can take now. They are tried again in the order in which they came. Requests
// that came through different nodes, or that concern different partitions, have no order among themselves: a
// lane that is blocked holds up no other one. Weak writes have lanes of their own. While a lane waits for
// the disk, the keys of its requests are fetched in parallel.
//
// A read that waits for large replies opens a lane for its key, so that it holds up no other key. All parked
// requests of that key and source are then in that lane.
// A page of a scan that waits for the disk has a lane to itself, and holds up nothing.

#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "region/core/routing/job.h"

namespace atolldb::region {

class ParkedRequests {
 public:
  // Sends a request on its way. It moves the job away if it answers Placed::yes.
  using Place = std::function<Placed(Job& job)>;

  ParkedRequests(const NodeState& node, Work& work) : node_(node), work_(work) {}

  size_t size() const { return size_; }
  // The reason why requests ahead of this one wait; nothing if there are none.
  std::optional<Placed> blocked_by(const Job& job) const;
  // Rejects the request if too many bytes wait.
  void add(Job&& job, Placed why = Placed::nobody);
  // Tries all lanes, the request that has waited longest first, until each lane is blocked or empty.
  void retry(const Place& place);
  // Tries the requests of this node's own clients for one partition.
  void retry(PartitionId partition, bool weak, const Place& place);
  // Rejects those whose deadline has passed.
  void expire();

 private:
  struct Source {
    NodeNumber via{};  // who forwarded them; 0: this node's clients
    bool weak = false;
    uint64_t key = 0;  // This is odd for the lane of one key, and even for that of one page.
    friend auto operator<=>(const Source&, const Source&) = default;
  };
  using Lane = std::pair<PartitionId, Source>;
  static Lane shared_lane_of(const Job& job) { return {job.partition, {job.to.via, job.to.weak}}; }
  // Requests without a key wait only for requests of the same operation.
  static Lane key_lane_of(const Job& job) {
    const uint64_t key = job.key_hash != 0 ? job.key_hash : 2 * static_cast<uint64_t>(job.request.op);
    return {job.partition, {job.to.via, job.to.weak, key | 1}};
  }
  static Lane page_lane_of(const Job& job) {
    return {job.partition, {job.to.via, job.to.weak, 2 * (job.to.turn + 1)}};
  }
  std::map<uint64_t, Job>& open_lane(const Job& job);

  void set_reason(Job& job, Placed why) const;
  bool retry_first(const Lane& lane, const Place& place);
  void reject_late(const Job& job, Placed why) const;

  const NodeState& node_;
  Work& work_;
  std::map<Lane, std::map<uint64_t, Job>> lanes_;  // by turn
  size_t size_ = 0;
};

}  // namespace atolldb::region
