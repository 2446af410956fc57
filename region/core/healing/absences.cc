#include "region/core/healing/absences.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr Duration kStepMax = Duration::seconds(2);  // A longer step means that this node was suspended.
}  // namespace

// A process that never finishes joining is of no more use to its partitions than a dead one.
bool Absences::is_there(NodeNumber node) const {
  const Peer* peer = node_.peers.find(node);
  return node == node_.self || (peer != nullptr && peer->up && !peer->joining);
}

size_t Absences::heard() const {
  return static_cast<size_t>(
      std::ranges::count_if(node_.home().nodes, [this](NodeNumber node) { return is_there(node); }));
}

void Absences::tick(Duration steady) {
  const Instant now = node_.now.monotonic;
  const Duration step = std::min(kStepMax, now - std::exchange(looked_, now).value_or(now));
  const bool hears_most = is_most(heard());
  in_minority_ = hears_most ? Duration{} : in_minority_ + step;
  const bool counts = hears_most || canary("minority_counts_silence");
  const std::map<NodeNumber, Duration> before = std::exchange(missed_, {});
  for (const NodeNumber node : node_.home().nodes) {
    const auto known = before.find(node);
    if (!is_there(node))
      missed_[node] = known == before.end() ? Duration{} : known->second + (counts ? step : Duration{});
    else if (known != before.end() && now - node_.peers.find(node)->up_since < steady)
      missed_.insert(*known);
  }
}

std::map<NodeNumber, Duration> Absences::missed() const {
  std::map<NodeNumber, Duration> absent = missed_;
  std::erase_if(absent, [this](const auto& one) { return is_there(one.first); });
  return absent;
}

std::vector<NodeNumber> Absences::missed_for(Duration least) const {
  std::vector<NodeNumber> nodes;
  for (const auto& [node, time] : missed_)
    if (time >= least && !is_there(node)) nodes.push_back(node);
  return nodes;
}

std::vector<NodeNumber> Absences::back_for(Duration least) const {
  std::vector<NodeNumber> nodes;
  for (const topology::OutNode& out : node_.revision.out) {
    const Peer* peer = node_.peers.find(out.node);
    const bool votes = peer != nullptr && peer->local && peer->up && node_.peers.votes(out.node);
    const bool is_steady =
        votes && (node_.now.monotonic - peer->up_since >= least || canary("node_returns_at_once"));
    if (is_steady || out.node == node_.self) nodes.push_back(out.node);
  }
  return nodes;
}

}  // namespace atolldb::region
