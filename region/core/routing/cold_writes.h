#pragma once
// Lets writes wait for the rows of their keys in a region with N = 1, where programs may rely on the order of
// writes across keys. All later writes, and the later reads of their clients, queue behind such a write and
// fetch their keys meanwhile. The effect is that of a late arrival. Without this queue, all clients would
// wait for the event loop's page faults.
//
// Owned by Router.

#include <deque>
#include <functional>
#include <unordered_map>

#include "region/core/coordinator/coordinators.h"
#include "region/core/routing/job.h"

namespace atolldb::region {

class ColdWrites {
 public:
  ColdWrites(const NodeState& node, Work& work, Coordinators& coordinators)
      : node_(node), work_(work), coordinators_(coordinators) {}

  size_t size() const { return jobs_.size(); }
  // Returns whether a new request has to be added. This may begin to fetch its rows.
  bool fetch_or_follow(const Job& job) const {
    if (!jobs_.empty()) return !is_read(job.request.op) || of_source_.contains(source_of(job));
    return node_.home().n == 1 && !is_read(job.request.op) && fetch(job);
  }
  // Returns whether release() has stopped although the first request is due.
  bool may_go_on() const { return is_behind_; }
  // Rejects the request if too many bytes wait.
  void add(Job&& job);
  // Hands on the requests in their order, up to the first that still waits for the disk.
  void release(const std::function<void(Job&&)>& start);

 private:
  static uint64_t source_of(const Job& job);
  bool fetch(const Job& job) const {
    return coordinators_.peek(job.partition) != nullptr && !is_scan(job.request) && prefetch_rows(node_, job);
  }

  const NodeState& node_;
  Work& work_;
  Coordinators& coordinators_;
  std::deque<Job> jobs_;
  std::unordered_map<uint64_t, uint32_t> of_source_;  // This counts the jobs of each connection and node.
  bool is_behind_ = false;
};

}  // namespace atolldb::region
