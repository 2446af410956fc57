#pragma once
// Forwards keep their order (go-back-N, as of sliding-window protocols): behind a request that this node has
// sent back, nothing is carried out that its sender had on the way by then, or that would overtake it. Each
// forward says which refusal its sender has heard of; whoever has not heard of the last one is sent back too.

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "region/core/state/reply_to.h"
#include "region/request/request.h"

namespace atolldb::region {

inline constexpr const char* kWouldOvertake = "this would overtake a request that was sent back";

// Certainly nothing has happened, and whoever forwarded the request tries again.
inline bool is_sent_back(const Response& response) {
  return response.outcome == Outcome::rejected &&
         (response.code == Errc::unavailable || (response.code == Errc::behind && !response.behind));
}

class RefusedForwards {
 public:
  // Was sent back, and will come again.
  void note(const ReplyTo& to) {
    if (raw(to.partition) >= latest_.size()) latest_.resize(size_t{raw(to.partition)} + 1);
    Latest& latest = latest_[raw(to.partition)][{to.via, to.weak}];
    if (latest.process != to.process) latest = {to.process};
    const bool is_unexpected = to.token < latest.first;
    latest.first = to.heard >= latest.to_hear ? to.token : std::min(latest.first, to.token);
    latest.token = std::max(latest.token, to.token);
    // A forward names only the highest refused token. If an earlier request is sent back after a wait, only
    // a further refusal can therefore prove that the sender has heard of that.
    latest.to_hear = std::max(latest.to_hear, latest.token + (is_unexpected ? 1 : 0));
  }
  // Its sender had not heard yet of the last one that was sent back.
  bool overtakes(const ReplyTo& to) const {
    if (!to.in_order || raw(to.partition) >= latest_.size()) return false;
    const auto& of_partition = latest_[raw(to.partition)];
    const auto at = of_partition.find({to.via, to.weak});
    return at != of_partition.end() && at->second.process == to.process && to.heard < at->second.to_hear;
  }
  // A request that was sent before all those refusals stays. Its sender does not expect it back, and may
  // already have repeated the later requests.
  bool overtakes_after_wait(const ReplyTo& to) const {
    return overtakes(to) && to.token > latest_[raw(to.partition)].at({to.via, to.weak}).first;
  }

 private:
  struct Latest {
    uint32_t process = 0;  // the random part of the one that sent it: tokens count in their process
    uint64_t token = 0;
    uint64_t to_hear = 0;  // A forward has to name at least this token.
    uint64_t first = 0;    // This is the lowest token that was sent back since the sender had heard of all.
  };
  // By partition, by sender, and by whether the request is a weak write: these have their own order.
  std::vector<std::map<std::pair<NodeNumber, bool>, Latest>> latest_;
};

}  // namespace atolldb::region
