#pragma once
// Collects the consequences of an event for others in the same node. Partitions, coordinators and their parts
// note it here and never call each other for it. Node and Engine carry it out, each kind in one place, in
// this order:
//
//   forgot     as soon as a frame's header is read, before anything in the frame counts
//   logged     when the log is synced (Node::handle_storage)
//   returned   before the next request is placed (Router::take_returned)
//   confirm    when frames are taken (Coordinators::ask_for_confirmations)
//   streams    last, until nothing new is noted (Engine::take_output)

#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "crdt/causality/hlc.h"
#include "region/core/state/reply_to.h"
#include "region/request/request.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class Effects {
 public:
  // An update that this node has logged as a coordinator: its own log is one of the W.
  struct Logged {
    storage::LogPosition after;  // durable once the log is synced up to here
    PartitionId partition{};
    Dot dot;
  };
  // A request that had not begun when its coordinator here had to let it go.
  struct Returned {
    ReplyTo to;
    Request request;
    Instant deadline;
  };
  // News for the streams to other regions.
  struct StreamNews {
    std::set<std::pair<PartitionId, RegionId>>
        committed;                 // updates of a region were committed in a partition
    std::set<PartitionId> marked;  // a new marker can be given
    std::map<std::pair<PartitionId, RegionId>, crdt::Hlc> wanted;  // markers that sessions here wait for
    bool sessions = false;                                         // sessions were answered in this region
  };

  void forgot(NodeNumber node) { forgot_.insert(node); }
  bool any_forgot() const { return !forgot_.empty(); }
  std::set<NodeNumber> take_forgot() { return std::exchange(forgot_, {}); }

  void logged(storage::LogPosition after, PartitionId partition, const Dot& dot) {
    logged_.push_back({after, partition, dot});
  }
  template <typename Visit>
  void take_durable(storage::LogPosition durable, const Visit& visit) {
    while (!logged_.empty() && logged_.front().after <= durable) {
      const Logged entry = logged_.front();
      logged_.pop_front();
      visit(entry);
    }
  }

  void give_back(ReplyTo to, Request request, Instant deadline) {
    returned_.push_back({std::move(to), std::move(request), deadline});
  }
  size_t given_back() const { return returned_.size(); }
  bool any_returned() const { return !returned_.empty(); }
  std::vector<Returned> take_returned() { return std::exchange(returned_, {}); }

  // Reads of this partition wait for a round of confirmations.
  void want_confirmation(PartitionId partition) {
    if (confirm_.empty() || confirm_.back() != partition) confirm_.push_back(partition);
  }
  bool any_confirmations() const { return !confirm_.empty(); }
  // Returns each partition once, in ascending order.
  std::vector<PartitionId> take_confirmations() {
    std::ranges::sort(confirm_);
    std::vector<PartitionId> out(confirm_.begin(), std::unique(confirm_.begin(), confirm_.end()));
    confirm_.clear();
    return out;
  }

  StreamNews& for_streams() { return streams_; }

 private:
  std::set<NodeNumber> forgot_;  // nodes that turned out to have lost their memory
  std::deque<Logged> logged_;    // in the log's order
  std::vector<Returned> returned_;
  std::vector<PartitionId> confirm_;
  StreamNews streams_;
};

}  // namespace atolldb::region
