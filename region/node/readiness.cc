#include "region/node/readiness.h"

#include <algorithm>

namespace atolldb::node {
namespace {
constexpr Duration kReadinessCheckEvery = Duration::seconds(1), kReadinessGrace = Duration::seconds(2);
}  // namespace

void Readiness::tick() {
  if (!served_at_ || node_.state().now.monotonic - *served_at_ < kReadinessCheckEvery) return;
  const auto is_served = [this](const auto& one) { return node_.waits_for(one.first).empty(); };
  update(true, std::ranges::all_of(node_.partitions(), is_served));
}

bool Readiness::update(bool is_fit, bool serves_all) {
  if (is_fit && serves_all)
    served_at_ = node_.state().now.monotonic;
  else if (!is_fit || !may_await_elections())
    served_at_.reset();
  return served_at_.has_value();
}

// Between distant sites, a handover and its election take several round trips.
bool Readiness::may_await_elections() const {
  const region::NodeState& state = node_.state();
  const auto has_enough_replicas = [this](const auto& one) {
    return node_.fitness().may_take_over(one.second->members()) || node_.waits_for(one.first).empty();
  };
  return served_at_ && state.now.monotonic - *served_at_ < kReadinessGrace + state.peers.distance() * 4 &&
         std::ranges::all_of(node_.partitions(), has_enough_replicas);
}

}  // namespace atolldb::node
