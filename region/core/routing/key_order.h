#pragma once
// Keeps the commands of one connection on one key in their order when they take different ways (ways.h). Each
// way keeps its own order, so a request only waits while requests of another way are unanswered. Connections
// with ordinary quorums have one way, and never come here. Owned by Router.

#include <deque>
#include <functional>
#include <map>

#include "region/core/routing/job.h"
#include "region/core/routing/ways.h"

namespace atolldb::region {

class KeyOrder {
 public:
  // `served_by` has answered the connection's previous write of the key; 0: that is not known.
  using Start = std::function<void(Job&& job, Way way, NodeNumber served_by)>;

  KeyOrder(const NodeState& node, Work& work, Start start)
      : node_(node), work_(work), start_(std::move(start)) {}

  bool empty() const { return lines_.empty(); }
  size_t waiting() const { return waiting_; }
  // Whether release() may find a request to start.
  bool may_release() const { return waiting_ > 0 && work_.out.any_answered(); }

  // Starts the request now, or when the requests of other ways before it are answered.
  void add(Job&& job, Way way);
  // Takes note of the answers that have left, and starts the requests that have waited for them.
  void release();
  // Rejects waiting requests whose deadline has passed.
  void expire();

 private:
  struct Waiting {
    Job job;
    Way way = Way::quorum;
  };
  struct Line {
    Way way = Way::quorum;  // of the unanswered requests
    size_t unanswered = 0;  // never 0 while the line exists
    NodeNumber served_by{};
    std::deque<Waiting> waiting;
  };
  using Lines = std::map<ConnectionKey, Line>;

  void begin(Lines::iterator line, Job&& job, Way way);
  void advance(Lines::iterator line);

  const NodeState& node_;
  Work& work_;
  const Start start_;
  Lines lines_;
  std::map<uint64_t, Lines::iterator> unanswered_;  // by turn
  size_t waiting_ = 0;
};

}  // namespace atolldb::region
