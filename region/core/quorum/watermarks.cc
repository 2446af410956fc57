#include "region/core/quorum/watermarks.h"

#include <algorithm>

#include "crdt/base/ensure.h"

namespace atolldb::region {

namespace {
constexpr Duration kRaiseEvery = Duration::millis(300);
// Wall clocks differ from their median by at most kDriftMaxMs, so two of them differ by at most this much.
constexpr uint64_t kAheadMaxMs = 2 * crdt::HybridClock::kDriftMaxMs;
}  // namespace

bool Watermarks::want(crdt::Hlc at_least, bool entered) {
  // A timestamp that this node's clock has reached is always accepted, as the next write would reach it too.
  const bool issued = at_least <= work_.hlc.highest();
  if (!issued && at_least.wall_ms() > node_.peers.clamped_wall(node_.now) + kAheadMaxMs) return false;
  wanted_ = std::max({wanted_, at_least, entered ? partition_.stamp() : crdt::Hlc{}});
  if (wanted_ <= latest_)
    work_.effects.for_streams().marked.insert(partition_.id);
  else if (!making_)
    begin();
  return true;
}

// Raises the partition's timestamp, so that later updates get timestamps above the watermark. Once W logs
// have the timestamp, later coordinators respect it too, because any N-W+1 promises include one such log. The
// watermark also waits for earlier updates to commit, or a later coordinator might not find them.
void Watermarks::begin() {
  ensure(!making_, "one watermark is made at a time");
  if (!partition_.log_stamp(std::max(partition_.stamp(), wanted_)))
    return;  // The store has no room. The next tick tries again.
  making_ = std::make_unique<Making>();
  making_->stamp = partition_.stamp();
  making_->uncommitted.reserve(partition_.commits.uncommitted().size());
  for (const auto& [dot, entered] : partition_.commits.uncommitted()) making_->uncommitted.push_back(dot);
  making_->bulk = !partition_.commits.bulk().empty();
  work_.out.run_when(node_.store.log_end(), [weak = weak_from_this(), stamp = making_->stamp] {
    const auto alive = weak.lock();
    if (!alive || !alive->making_ || alive->making_->stamp != stamp) return;
    alive->making_->own = true;
    alive->complete();
  });
  ask();
}

void Watermarks::ask() {
  making_->asked = node_.now.monotonic;
  for (const Follower& follower : quorum_.followers())
    if (node_.peers.up(follower.node) && !making_->logged.contains(follower.node))
      work_.out.send(follower.node, Raise{partition_.id, epoch_, making_->stamp});
}

void Watermarks::handle_raised(NodeNumber from, const Raised& raised) {
  if (!making_ || raised.stamp < making_->stamp) return;
  making_->logged.insert(from);
  complete();
}

void Watermarks::forget(NodeNumber replica) {
  if (making_) making_->logged.erase(replica);
}

bool Watermarks::is_raised() const {
  ensure(making_ != nullptr, "only a watermark that is being made has a stamp to raise");
  return quorum_.is_in_logs(making_->own, [this](NodeNumber node) { return making_->logged.contains(node); });
}

void Watermarks::complete() {
  if (!making_ || partition_.highest() != epoch_) return;
  auto& uncommitted = making_->uncommitted;
  while (!uncommitted.empty() && !partition_.commits.is_uncommitted(uncommitted.back()))
    uncommitted.pop_back();
  if (!uncommitted.empty() || (making_->bulk && !partition_.commits.bulk().empty()) || !is_raised()) return;
  latest_ = making_->stamp;
  making_.reset();
  work_.effects.for_streams().marked.insert(partition_.id);
  made_(latest_);
  if (latest_ < wanted_ && !making_) begin();
}

void Watermarks::tick() {
  if (making_ && node_.now.monotonic - making_->asked > kRaiseEvery) ask();
  if (!making_ && latest_ < wanted_) begin();
}

}  // namespace atolldb::region
