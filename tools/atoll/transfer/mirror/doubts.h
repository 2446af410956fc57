#pragma once
// The keys for which a write has had no answer. If the silent node was only paused, it may still pass that
// write on when it resumes, after newer copies of the key. These keys are therefore copied once more when all
// nodes answer again.

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/cluster.h"

namespace atolldb::tools::migration {

class Doubts {
 public:
  explicit Doubts(const Cluster& cluster) : cluster_(cluster) {}

  // Beyond the bound, only the last comparison notices a late write.
  void add(KeyView key) {
    if (keys_.size() < kKeysMax) keys_.emplace(key);
    all_have_answered_ = false;
  }
  bool empty() const { return keys_.empty(); }

  // Asks the nodes now and then. Returns the keys once all nodes have answered twice in a row, by when they
  // have worked off their old requests.
  std::set<Key, KeyLess> ask_nodes() {
    if (keys_.empty() || monotonic_now() < next_question_at_) return {};
    const bool all_answer = ping_all();
    next_question_at_ = monotonic_now() + kQuestionPause;
    if (std::exchange(all_have_answered_, all_answer) && all_answer) return std::exchange(keys_, {});
    return {};
  }

 private:
  static constexpr size_t kKeysMax = 100'000;
  static constexpr uint32_t kAnswerMs = 200;
  static constexpr Duration kQuestionPause = Duration::seconds(1);

  // Nodes may have come and gone since the start. A new handle needs a moment to connect.
  bool ping_all() {
    if (cluster_.latest_revision().number != known().revision().number) {
      if (auto next = cluster_.current()) current_.emplace(std::move(*next));
      return false;
    }
    return std::ranges::all_of(known().region().nodes, [this](NodeNumber node) {
      return known().client().call({.op = region::Op::ping, .deadline_ms = kAnswerMs}, {node}).outcome ==
             region::Outcome::done;
    });
  }
  const Cluster& known() const { return current_ ? *current_ : cluster_; }

  const Cluster& cluster_;
  std::optional<Cluster> current_;
  std::set<Key, KeyLess> keys_;
  bool all_have_answered_ = false;
  Instant next_question_at_;
};

}  // namespace atolldb::tools::migration
