#pragma once
// The keys for which a write has had no answer. If the silent node was only paused, it may still pass that
// write on when it resumes, after newer copies of the key. These keys are therefore copied once more when all
// nodes answer again.

#include <algorithm>
#include <set>
#include <utility>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/cluster.h"

namespace atolldb::tools::migration {

class Doubts {
 public:
  explicit Doubts(const Cluster& cluster) : cluster_(cluster) {}

  // Beyond the bound, only the last comparison notices a late write.
  void add(const Bytes& name) {
    if (names_.size() < kNamesMax) names_.insert(name);
    all_have_answered_ = false;
  }
  bool empty() const { return names_.empty(); }

  // Asks the nodes now and then. Returns the keys once all nodes have answered twice in a row, by when they
  // have worked off their old requests.
  std::set<Bytes> ask_nodes() {
    if (names_.empty() || monotonic_now() < next_question_at_) return {};
    const bool all_answer = std::ranges::all_of(cluster_.region().nodes, [this](NodeNumber node) {
      return cluster_.client().call({.op = region::Op::ping, .deadline_ms = kAnswerMs}, {node}).outcome ==
             region::Outcome::done;
    });
    next_question_at_ = monotonic_now() + kQuestionPause;
    if (std::exchange(all_have_answered_, all_answer) && all_answer) return std::exchange(names_, {});
    return {};
  }

 private:
  static constexpr size_t kNamesMax = 100'000;
  static constexpr uint32_t kAnswerMs = 200;
  static constexpr Duration kQuestionPause = Duration::seconds(1);

  const Cluster& cluster_;
  std::set<Bytes> names_;
  bool all_have_answered_ = false;
  Instant next_question_at_;
};

}  // namespace atolldb::tools::migration
