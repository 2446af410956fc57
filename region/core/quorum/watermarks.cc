#include "region/core/quorum/watermarks.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "region/core/state/cut_off.h"

namespace atolldb::region {

namespace {
constexpr Duration kRaiseEvery = Duration::millis(300);
}  // namespace

bool Watermarks::want(crdt::Hlc at_least, bool entered) {
  // A timestamp that this node's clock or the partition has reached is always accepted, as the next write
  // would reach it too. Keys expire by the partition's timestamp, and their reads wait for this watermark.
  const bool issued = at_least <= std::max(term_.work.hlc.highest(), term_.partition.stamp());
  if (!issued && at_least.wall_ms() > term_.node.peer_time_ms_max()) return false;
  wanted_ = std::max({wanted_, at_least, entered ? term_.partition.stamp() : crdt::Hlc{}});
  if (wanted_ <= latest_)
    term_.work.effects.for_streams().marked.insert(term_.partition.id);
  else if (is_wanted())
    begin();
  return true;
}

// Raises the partition's timestamp, so that later updates get timestamps above the watermark. Once W logs
// have the timestamp, later coordinators respect it too, because any N-W+1 promises include one such log. The
// watermark also waits for earlier updates to commit, or a later coordinator might not find them.
void Watermarks::begin() {
  if (!term_.partition.log_stamp(std::max(term_.partition.stamp(), wanted_)))
    return;  // The store has no room. The next tick tries again.
  await_logs();
  ask();
}

void Watermarks::join_round(crdt::Hlc stamp) {
  ensure(term_.partition.stamp() == stamp, "a round has raised the timestamps of its partitions");
  wanted_ = std::max(wanted_, stamp);
  await_logs();
}

void Watermarks::await_logs() {
  ensure(!making_, "one watermark is made at a time");
  making_ = std::make_unique<Making>();
  making_->asked = term_.now();
  making_->stamp = term_.partition.stamp();
  making_->uncommitted.reserve(term_.partition.commits.uncommitted().size());
  for (const auto& [dot, entered] : term_.partition.commits.uncommitted())
    making_->uncommitted.push_back(dot);
  making_->reserved.assign(term_.reserved_dots.begin(), term_.reserved_dots.end());
  making_->awaits_drafts = delays_expiry_(making_->stamp.wall_ms()) && !canary("watermark_passes_draft");
  making_->bulk = !term_.partition.commits.bulk().empty();
  term_.work.out.run_when(term_.node.store.log_end(), [weak = weak_from_this(), stamp = making_->stamp] {
    const auto alive = weak.lock();
    if (!alive || !alive->making_ || alive->making_->stamp != stamp) return;
    alive->making_->own = true;
    alive->complete();
  });
}

void Watermarks::ask() {
  making_->asked = term_.now();
  for (const Follower& follower : term_.quorum.followers())
    if (term_.node.peers.up(follower.node) && !making_->logged.contains(follower.node))
      term_.work.out.send(follower.node, Raise{term_.partition.id, term_.epoch, making_->stamp});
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
  return term_.quorum.is_in_logs(making_->own,
                                 [this](NodeNumber node) { return making_->logged.contains(node); });
}

// Later drafts see those keys as expired, so the wait for drafts ends. Their updates are then prepared or
// logged.
bool Watermarks::awaits_prepared(Making& made) const {
  if (made.awaits_drafts && delays_expiry_(made.stamp.wall_ms())) return true;
  if (std::exchange(made.awaits_drafts, false)) {
    made.reserved.insert(made.reserved.end(), term_.reserved_dots.begin(), term_.reserved_dots.end());
    for (const auto& [dot, entered] : term_.partition.commits.uncommitted()) made.reserved.push_back(dot);
  }
  const auto is_open = [this](const Dot& dot) {
    return term_.reserved_dots.contains(dot) || term_.partition.commits.is_uncommitted(dot);
  };
  while (!made.reserved.empty() && !is_open(made.reserved.back())) made.reserved.pop_back();
  return !made.reserved.empty();
}

void Watermarks::publish(crdt::Hlc stamp) {
  latest_ = stamp;
  held_.reset();
  term_.work.effects.for_streams().marked.insert(term_.partition.id);
}

// A draft or a prepared update may extend a TTL, and its session may be on its way to another region, so the
// watermark waits for it. Reads of other keys need only the logged timestamp, and the decision may be waiting
// for them.
void Watermarks::complete() {
  if ((!making_ && !held_) || term_.partition.highest() != term_.epoch) return;
  if (held_ && !awaits_prepared(*held_)) publish(held_->stamp);
  if (!making_) return;
  auto& uncommitted = making_->uncommitted;
  while (!uncommitted.empty() && !term_.partition.commits.is_uncommitted(uncommitted.back()))
    uncommitted.pop_back();
  if (!uncommitted.empty() || (making_->bulk && !term_.partition.commits.bulk().empty()) || !is_raised())
    return;
  std::unique_ptr<Making> made = std::move(making_);
  raised_ = made->stamp;
  if (!awaits_prepared(*made))
    publish(made->stamp);
  else if (!held_)
    held_ = std::move(made);
  made_(raised_);
  if (is_wanted()) begin();
}

// Updates that full replicas have refused commit only after expired keys are gone. Reads and removals of
// other keys therefore go on with the logged timestamp alone (rule 105).
void Watermarks::retry() {
  ask();
  if (!is_raised() || !has_full_replica(term_.node, term_.partition.id)) return;
  raised_ = making_->stamp;
  if (raised_ < wanted_) making_.reset();
  made_(raised_);
}

void Watermarks::tick() {
  if (making_ && term_.now() - making_->asked > kRaiseEvery + term_.node.peers.distance()) retry();
  if (held_) complete();
  if (is_wanted()) begin();
}

}  // namespace atolldb::region
