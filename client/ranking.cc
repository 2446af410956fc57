#include "client/ranking.h"

#include <algorithm>
#include <utility>

#include "topology/places.h"

namespace atolldb::client {
namespace {

constexpr uint32_t kAgreeingPolls = 3;

bool share_host(const topology::Topology& topology, RegionId a, RegionId b) {
  return std::any_of(topology.nodes.begin(), topology.nodes.end(), [&](const topology::Node& one) {
    return one.region == a &&
           std::any_of(topology.nodes.begin(), topology.nodes.end(), [&](const auto& other) {
             return other.region == b && other.client.host == one.client.host;
           });
  });
}

// Returns whether the measured round trips show `other` to be about as near as the nearest region, `first`.
bool as_near(const topology::Topology& topology, const RoundTrips& trips, RegionId first, RegionId other) {
  const std::optional<Duration> near = trips[raw(first)], far = trips[raw(other)];
  if (!near || !far) return !near;
  return far->ns <= near->ns * 5 / 4 + Duration::millis(1).ns || share_host(topology, first, other);
}

}  // namespace

std::vector<RegionId> by_round_trips(const topology::Topology& topology, const RoundTrips& round_trips) {
  const auto nearer = [&](RegionId a, RegionId b) {
    const std::optional<Duration> one = round_trips[raw(a)], other = round_trips[raw(b)];
    return one && (!other || *one < *other);
  };
  std::vector<RegionId> regions;
  regions.reserve(topology.regions.size());
  for (const topology::Region& region : topology.regions) regions.push_back(region.id);
  for (auto rest = regions.begin(); rest != regions.end();) {
    const RegionId first = *std::min_element(rest, regions.end(), nearer);
    rest = std::stable_partition(
        rest, regions.end(), [&](RegionId other) { return as_near(topology, round_trips, first, other); });
  }
  return regions;
}

Ranking::Ranking(const topology::Topology& topology, std::vector<RegionId> named)
    : topology_(&topology), named_(std::move(named)), order_(named_) {
  adopt(topology);
}

void Ranking::adopt(const topology::Topology& topology) {
  topology_ = &topology;
  known_.resize(topology.regions.size());
  poll_.resize(topology.regions.size());
  for (const topology::Region& region : topology.regions)
    if (std::ranges::count(order_, region.id) == 0) order_.push_back(region.id);
}

void Ranking::start_with(const RoundTrips& round_trips) {
  known_ = round_trips;
  known_.resize(topology_->regions.size());
  rank();
}

void Ranking::pin_first() {
  if (named_.empty()) named_.push_back(order_.front());
}

bool Ranking::is_named(RegionId region) const { return std::ranges::count(named_, region) > 0; }

bool Ranking::is_placed(RegionId region) const { return has_ranked_ || is_named(region); }

void Ranking::record(Instant now, RegionId region, Duration round_trip) {
  if (is_named(region)) return;
  std::optional<Duration>& shortest = poll_[raw(region)];
  shortest = std::min(shortest.value_or(round_trip), round_trip);
  if (known_[raw(region)]) return;
  const bool has_all = std::ranges::all_of(order_, [this](RegionId other) {
    return known_[raw(other)] || poll_[raw(other)] || is_named(other) || !has_region(*topology_, other);
  });
  rank_at_ = std::min(rank_at_, has_all ? now : now + kStragglers);
}

void Ranking::handle_tick(Instant now) {
  if (now < rank_at_) return;
  for (size_t i = 0; i < known_.size(); ++i)
    if (!known_[i]) known_[i] = poll_[i];
  rank();
}

void Ranking::end_poll() {
  for (size_t i = 0; i < known_.size(); ++i)
    if (poll_[i]) known_[i] = std::exchange(poll_[i], std::nullopt);
  std::vector<RegionId> found = measured_order();
  agreeing_polls_ = found == proposed_ ? agreeing_polls_ + 1 : 1;
  proposed_ = std::move(found);
  if (agreeing_polls_ >= kAgreeingPolls) rank();
}

std::vector<RegionId> Ranking::measured_order() const {
  std::vector<RegionId> order = named_;
  for (const RegionId region : by_round_trips(*topology_, known_))
    if (!is_named(region)) order.push_back(region);
  return order;
}

void Ranking::rank() {
  order_ = measured_order();
  has_ranked_ = true;
  rank_at_ = Instant::never();
  agreeing_polls_ = 0;
}

}  // namespace atolldb::client
