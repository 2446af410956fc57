#pragma once
// Large answers that this node has made as a coordinator and that have not left yet. Beyond a little of them
// further reads wait (Router::place), in their order: a node that reads hundreds of megabytes in one turn is
// silent meanwhile, others take over its partitions, and the link to whoever forwarded the reads cannot hold
// the answers.

#include <cstddef>
#include <cstdint>
#include <set>

#include "crdt/base/ensure.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class LargeAnswers {
 public:
  // One waits for other replicas' confirmations. Returns what remove() is given with it.
  uint64_t add(Instant now, size_t bytes) {
    waiting_ += bytes;
    if (now - since_ > kPatience) {
      since_ = now;
      recent_ = 0;
      ++period_;
    }
    recent_ += bytes;
    return period_;
  }
  void remove(uint64_t period, size_t bytes) {
    ensure(waiting_ >= bytes, "an answer is removed once");
    waiting_ -= bytes;
    if (period == period_) recent_ -= bytes;
  }
  size_t waiting() const { return waiting_; }

  // How much the link to a node of this region has to send yet.
  void set_unsent(NodeNumber to, size_t bytes) {
    if (bytes >= kUnsentMax)
      full_links_.insert(to);
    else if (!full_links_.empty())
      full_links_.erase(to);
  }

  // Whether a read for whoever `via` speaks for, 0 for this node's own clients, has to wait. `output`: bytes
  // that wait to be taken from this node. Replicas that do not confirm are not waited for, or reads with a
  // large quorum that is not there would hold up all others.
  bool are_many(Instant now, NodeNumber via, size_t output) const {
    return output >= kRecentMax || (recent_ >= kRecentMax && now - since_ <= kPatience) ||
           full_links_.contains(via);
  }
  // Whether there are many for anybody.
  bool are_many(Instant now, size_t output) const {
    return are_many(now, NodeNumber{}, output) || !full_links_.empty();
  }

 private:
  static constexpr Duration kPatience = Duration::millis(250);
  static constexpr size_t kRecentMax = 32u << 20;
  static constexpr size_t kUnsentMax = 16u << 20;

  size_t waiting_ = 0;
  size_t recent_ = 0;  // of those that came since `since_`
  Instant since_;
  uint64_t period_ = 0;
  std::set<NodeNumber> full_links_;
};

}  // namespace atolldb::region
