#pragma once
// Collects the effects that an event has on other parts of the same node. Partitions, coordinators and their
// parts record effects here instead of calling each other. Node and Engine apply the effects, each kind in
// one place, in this order:
//
//   forgot     a peer's disk is outdated: once a frame's header is read, before the frame's messages
//   logged     an update is in this node's log: when the log is synced (Node::handle_storage)
//   returned   a coordinator gave a request back: before the next request is routed (Router::take_returned)
//   confirm    reads need confirmations: when frames are collected (Coordinators::ask_for_confirmations)
//   streams    news for other regions: last, and repeated until no news is left (Engine::take_output)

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
  // An update that this node has logged as a coordinator. The node's own log counts toward W.
  struct Logged {
    storage::LogPosition after;  // The update is durable once the log is synced up to this position.
    PartitionId partition{};
    Dot dot;
  };
  // A request that a coordinator on this node gave back to the router without having begun it.
  struct Returned {
    ReplyTo to;
    Request request;
    Instant deadline;
  };
  // Events that the replication streams to other regions have to act on.
  struct StreamNews {
    // Updates of these regions were committed in these partitions.
    std::set<std::pair<PartitionId, RegionId>> committed;
    std::set<PartitionId> marked;                                  // These partitions have a new watermark.
    std::map<std::pair<PartitionId, RegionId>, crdt::Hlc> wanted;  // watermarks that local sessions wait for
    bool sessions = false;                                         // Replies went to sessions in this region.
    bool tokens = false;   // Clients of this region have got tokens with recent timestamps.
    bool awaited = false;  // A client waits until other regions have its write.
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

  // Records that reads of this partition wait for replicas to confirm that this node still coordinates it.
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
  std::set<NodeNumber> forgot_;  // nodes that turned out to have an empty or outdated disk
  std::deque<Logged> logged_;    // in the log's order
  std::vector<Returned> returned_;
  std::vector<PartitionId> confirm_;
  StreamNews streams_;
};

}  // namespace atolldb::region
