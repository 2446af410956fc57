#pragma once
// Makes markers for sessions that go to another region (docs/internals/replication.md, rule 18). A marker is
// a stamp: all that has entered the partition with a stamp up to it, or ever will, is committed.

#include <functional>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "region/core/quorum/quorum.h"

namespace atolldb::region {

class Watermarks : public std::enable_shared_from_this<Watermarks> {
 public:
  // `made`: is told of each marker.
  Watermarks(const NodeState& node, Work& work, Partition& partition, const Quorum& quorum,
             const Epoch& epoch, std::function<void(crdt::Hlc)>&& made)
      : node_(node),
        work_(work),
        partition_(partition),
        quorum_(quorum),
        epoch_(epoch),
        made_(std::move(made)) {}

  // Makes a marker at `at_least` or above, and above all that has `entered` if that is wanted: latest() will
  // say so. False: that stamp is further ahead than clocks may be.
  bool want(crdt::Hlc at_least, bool entered);
  crdt::Hlc latest() const { return latest_; }
  bool idle() const { return !making_ && wanted_ <= latest_; }

  void handle_raised(NodeNumber from, const Raised& raised);
  // This replica has lost its log, and what it said of it.
  void forget(NodeNumber replica);
  // Completes the marker that is being made, if everything up to its stamp is committed.
  void complete();
  void tick();

 private:
  struct Making {
    crdt::Hlc stamp;
    std::vector<Dot> uncommitted;  // that had entered; complete() looks at the last ones first
    bool bulk = false;             // what an exchange had brought was uncommitted, too
    bool own = false;              // this node's log has the stamp
    std::set<NodeNumber> logged;   // other replicas whose logs have it
    Instant asked;
  };

  void begin();
  void ask();
  bool is_raised() const;  // W logs have the stamp

  const NodeState& node_;
  Work& work_;
  Partition& partition_;
  const Quorum& quorum_;
  const Epoch epoch_;
  const std::function<void(crdt::Hlc)> made_;
  crdt::Hlc latest_, wanted_;
  std::unique_ptr<Making> making_;
};

}  // namespace atolldb::region
