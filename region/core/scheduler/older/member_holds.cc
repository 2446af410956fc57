#include "region/core/scheduler/older/member_holds.h"

#include <algorithm>

namespace atolldb::region {

bool MemberHolds::is_holder(const Request& request) const {
  if (step_of(request) == MoveStep::none) return false;
  const auto members = by_key_.find(request.key);
  if (members == by_key_.end()) return false;
  const auto held = members->second.find(request.args.front());
  return held != members->second.end() && held->second.holder == name_of_move(request);
}

// Any write that does not name its members may change a held member. The addition of a move never waits:
// two opposite moves that have lost the holds on their destinations would wait for each other.
bool MemberHolds::meets_hold(const Request& request) const {
  if (request.op == Op::sadd && step_of(request) == MoveStep::finish) return false;
  const bool names_members = takes_hold(step_of(request)) || request.op == Op::sadd || request.op == Op::srem;
  if (!names_members) return !reads_key(request.op);
  const auto& members = by_key_.at(request.key);
  const auto is_held = [&members](const Bytes& member) { return members.contains(member); };
  return std::ranges::any_of(request.args, is_held) && !is_holder(request);
}

void MemberHolds::hold(const Request& step, Instant until) {
  by_key_[step.key][step.args.front()] = {Bytes(name_of_move(step)), until};
}

void MemberHolds::release(const Request& step) {
  if (!is_holder(step)) return;
  const auto members = by_key_.find(step.key);
  members->second.erase(step.args.front());
  if (members->second.empty()) by_key_.erase(members);
}

void MemberHolds::expire(Instant due, std::vector<Key>& released) {
  for (auto at = by_key_.begin(); at != by_key_.end();) {
    if (std::erase_if(at->second, [due](const auto& held) { return held.second.until <= due; }) > 0)
      released.push_back(at->first);
    at = at->second.empty() ? by_key_.erase(at) : std::next(at);
  }
}

}  // namespace atolldb::region
