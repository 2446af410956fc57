#pragma once
// Makes watermarks for sessions that move to another region (docs/internals/replication.md, rule 18). A
// watermark is a timestamp up to which all updates are committed. All later updates get higher timestamps.

#include <algorithm>
#include <functional>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "region/core/quorum/term.h"

namespace atolldb::region {

class Watermarks : public std::enable_shared_from_this<Watermarks> {
 public:
  // `made` is called with each new value of raised(). `delays_expiry` is KeyLocks::delays_expiry().
  Watermarks(Term& term, std::function<void(crdt::Hlc)>&& made, std::function<bool(uint64_t)>&& delays_expiry)
      : term_(term), made_(std::move(made)), delays_expiry_(std::move(delays_expiry)) {}

  // Makes latest() rise to `at_least` or above. If `entered` is set, the watermark also covers all updates
  // that the partition has so far. Returns false if `at_least` is further ahead than clock skew allows.
  bool want(crdt::Hlc at_least, bool entered);
  // Returns whether the partition can take part in its node's round for this timestamp (rule 110).
  bool may_join_round(crdt::Hlc stamp) const {
    return !making_ && latest_ < stamp && term_.partition.stamp() <= stamp;
  }
  // Works like want(), but the caller has logged the timestamp, and asks the followers to log it.
  void join_round(crdt::Hlc stamp);
  crdt::Hlc latest() const { return latest_; }
  // W logs have this timestamp. It exceeds latest() only if full disks keep earlier updates from committing,
  // or while transactions may still extend a TTL.
  crdt::Hlc raised() const { return std::max(raised_, latest_); }
  bool idle() const { return !making_ && wanted_ <= latest_; }

  void handle_raised(NodeNumber from, const Raised& raised);
  // Stops counting the replica's Raised message, because the replica has an empty or outdated disk.
  void forget(NodeNumber replica);
  // Completes the watermark that is being made, if all updates up to its timestamp are committed.
  void complete();
  void tick();

 private:
  struct Making {
    crdt::Hlc stamp;
    std::vector<Dot> uncommitted;  // the updates to wait for; complete() checks them from the back
    bool bulk = false;             // The watermark also waits for an anti-entropy sync to commit.
    bool own = false;              // This node's synced log has the timestamp.
    std::set<NodeNumber> logged;   // the other replicas whose logs have the timestamp
    Instant asked;
    std::vector<Dot> reserved;   // These are the dots of the updates that were prepared at the beginning.
    bool awaits_drafts = false;  // A draft has seen a key alive that expires by the timestamp.
  };

  bool is_wanted() const { return !making_ && (held_ ? raised() : latest_) < wanted_; }
  bool awaits_prepared(Making& made) const;
  void publish(crdt::Hlc stamp);
  void begin();
  void await_logs();
  void ask();
  void retry();
  bool is_raised() const;  // Returns whether W logs have the timestamp.

  Term& term_;
  const std::function<void(crdt::Hlc)> made_;
  const std::function<bool(uint64_t)> delays_expiry_;
  crdt::Hlc latest_, wanted_, raised_;
  std::unique_ptr<Making> making_;
  std::unique_ptr<Making> held_;  // This watermark only waits for prepared updates and for drafts.
};

}  // namespace atolldb::region
