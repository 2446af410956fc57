#include "region/core/coordinator/slow_watch.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
// The nodes notice a delay of the whole network one after the other, within this many heartbeats. The first
// node must not take itself for the cause.
constexpr int64_t kBeatsUntilAllHaveNoticed = 40;
}  // namespace

bool SlowWatch::note_report(NodeNumber from, const Delays& report) {
  const bool was_slow = is_slow(from);
  if (report == Delays{})
    reports_.erase(from);
  else
    reports_[from] = report;
  return was_slow != report.is_slow;
}

Delays SlowWatch::report() const {
  Delays out;
  if (!node_.compatibility.allows(Feature::slow_links)) return out;
  for (const auto& [node, peer] : node_.peers.all())
    if (peer.round_trips.is_slow()) out.peers.push_back(node);
  out.is_slow = is_slow_;
  return out;
}

bool SlowWatch::is_reported_slow(NodeNumber node) const {
  if (node == node_.self) return is_slow_;
  const auto report = reports_.find(node);
  return report != reports_.end() && report->second.is_slow;
}

std::vector<NodeNumber> SlowWatch::slow_links() const {
  std::vector<NodeNumber> out;
  for (const auto& [node, report] : reports_) {
    const Peer* peer = node_.peers.find(node);
    if (peer != nullptr && peer->round_trips.is_slow() && std::ranges::count(report.peers, node_.self) > 0)
      out.push_back(node);
  }
  return out;
}

bool SlowWatch::has_better_peer(size_t slow_links) const {
  return std::ranges::any_of(node_.peers.all(), [&](const auto& item) {
    const auto report = reports_.find(item.first);
    return item.second.local && item.second.up &&
           (report == reports_.end() || report->second.peers.size() < slow_links);
  });
}

void SlowWatch::refresh() {
  if (reports_.empty() && !is_slow_ && !worst_since_) return;
  const Instant now = node_.now.monotonic;
  const std::vector<NodeNumber> slow = slow_links();
  const auto links = std::ranges::count_if(
      node_.peers.all(), [](const auto& item) { return item.second.local && item.second.up; });
  const bool is_delayed = slow.size() * 2 > static_cast<size_t>(links) && !canary("slow_node_stays");
  if (is_slow_ || !is_delayed || !has_better_peer(slow.size()) ||
      !node_.compatibility.allows(Feature::slow_links)) {
    worst_since_.reset();
  } else if (!worst_since_) {
    worst_since_ = now;
  } else if (now - *worst_since_ >=
             node_.peers.beat_every(*node_.peers.find(slow.front())) * kBeatsUntilAllHaveNoticed) {
    become_slow();
  }
  if (!is_slow_) return;
  if (is_delayed) slow_until_ = now + probation_;
  if (now < slow_until_) return;
  is_slow_ = false;
  node_.note(LogLevel::info, "this node's links have recovered, and it takes its partitions back");
}

void SlowWatch::become_slow() {
  const bool is_relapse = node_.now.monotonic - slow_until_ < probation_ * 4 && !canary("slow_node_flaps");
  probation_ = is_relapse ? std::min(probation_ * 2, kProbationMax) : kProbation;
  is_slow_ = true;
  node_.note(LogLevel::warn, "this node's links are slow, so it hands its partitions over probation_s=" +
                                 std::to_string(probation_.as_millis() / 1000));
}

}  // namespace atolldb::region
