#include "client/distance.h"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>

namespace atolldb::client {
namespace {

using std::chrono::steady_clock;

constexpr uint32_t kMeasureMs = 2'000;

using RoundTrip = std::optional<Duration>;

// Shared with callbacks that may come after the measurement is over.
struct Measurement {
  explicit Measurement(size_t regions) : best(regions) {}
  std::mutex mutex;
  std::condition_variable changed;
  RoundTrips best;
  size_t open = 0;  // pings without an answer

  bool all_regions() const {
    return std::all_of(best.begin(), best.end(), [](const RoundTrip& one) { return one.has_value(); });
  }
  bool any_region() const {
    return std::any_of(best.begin(), best.end(), [](const RoundTrip& one) { return one.has_value(); });
  }
  bool over() const { return open == 0 || all_regions(); }
};

region::Request ping() {
  region::Request request;
  request.op = region::Op::ping;
  request.deadline_ms = kMeasureMs;
  return request;
}

// The first ping opens the connection, the second one is measured.
void measure(Loop& loop, const std::shared_ptr<Measurement>& shared, const topology::Node& node) {
  const Target target{node.number, std::nullopt};
  const RegionId region = node.region;
  const auto end = [shared, region](region::Outcome outcome, steady_clock::time_point start) {
    const std::lock_guard lock(shared->mutex);
    RoundTrip& best = shared->best[raw(region)];
    const auto took = Duration::nanos(std::chrono::nanoseconds(steady_clock::now() - start).count());
    if (outcome == region::Outcome::done) best = std::min(best.value_or(took), took);
    --shared->open;
    shared->changed.notify_all();
  };
  const auto second = [&loop, target, end](region::Response&& response) {
    const auto start = steady_clock::now();
    if (response.outcome != region::Outcome::done ||
        !loop.send(ping(), target, [end, start](region::Response&& answer) { end(answer.outcome, start); }))
      end(region::Outcome::rejected, start);
  };
  {
    const std::lock_guard lock(shared->mutex);
    ++shared->open;
  }
  if (!loop.send(ping(), target, second)) end(region::Outcome::rejected, steady_clock::now());
}

}  // namespace

RoundTrips measure_round_trips(Loop& loop) {
  const topology::Topology& topology = loop.topology();
  const auto shared = std::make_shared<Measurement>(topology.regions.size());
  for (const topology::Node& node : topology.nodes) measure(loop, shared, node);

  std::unique_lock lock(shared->mutex);
  const auto end = steady_clock::now() + std::chrono::milliseconds(kMeasureMs);
  shared->changed.wait_until(lock, end, [&] { return shared->any_region() || shared->over(); });
  const auto stragglers_end = steady_clock::now() + std::chrono::nanoseconds(Ranking::kStragglers.ns);
  shared->changed.wait_until(lock, std::min(end, stragglers_end), [&] { return shared->over(); });
  return shared->best;
}

}  // namespace atolldb::client
