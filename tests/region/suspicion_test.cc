#include <catch2/catch.hpp>

#include "region/core/cluster/peers.h"
#include "region/core/formats/forms.h"
#include "tests/sim/world.h"

namespace atolldb::region {

namespace {

// Node 1 hears node 2 of its own region, and node 11 of another region.
struct Listener {
  explicit Listener(uint32_t forms) : peers(topology_of_two_regions(), NodeNumber{1}) {
    header.start = header.random = 1;
    header.forms = forms;
  }
  static topology::Topology topology_of_two_regions() {
    sim::WorldOptions options;
    options.regions = 2;
    return sim::make_topology(options);
  }
  void pass(Duration time) {
    for (const Instant end = now.monotonic + time; now.monotonic < end; peers.expire(now))
      now.monotonic = std::min(end, now.monotonic + Duration::millis(20));
  }
  void hear_after(NodeNumber node, std::initializer_list<int64_t> gaps_ms, int times = 100) {
    for (int i = 0; i < times; ++i)
      for (const int64_t gap_ms : gaps_ms) {
        pass(Duration::millis(gap_ms));
        peers.hear(now, node, header);
      }
  }
  int64_t timeout_ms(NodeNumber node) const { return peers.timeout(now, *peers.find(node)).as_millis(); }

  static constexpr NodeNumber kNear{2}, kFar{11};
  Peers peers;
  FrameHeader header;
  Now now;
};

}  // namespace

TEST_CASE("suspicion: heartbeats are steady and then stop, phi rises and reaches 8 at the timeout",
          "[region]") {
  Listener at(kForms);
  at.hear_after(Listener::kNear, {100}, 5);
  CHECK(at.timeout_ms(Listener::kNear) == 1'500);
  at.hear_after(Listener::kNear, {100});
  const auto phi = [&] { return at.peers.phi(at.now, *at.peers.find(Listener::kNear)); };
  CHECK(phi() < 1);
  at.pass(Duration::millis(800));
  CHECK(phi() == Approx(8).margin(0.01));
  CHECK(at.peers.up(Listener::kNear));
  at.pass(Duration::millis(1));
  CHECK_FALSE(at.peers.up(Listener::kNear));
  at.pass(Duration::seconds(60));
  CHECK(phi() == Suspicion::kPhiMax);
}

TEST_CASE("suspicion: bursts of frames lie between long gaps, the gaps set the timeout", "[region]") {
  Listener at(kForms);
  at.hear_after(Listener::kNear, {100, 100, 100, 450});
  const int64_t without_bursts = at.timeout_ms(Listener::kNear);
  CHECK(without_bursts > 1'000);
  CHECK(without_bursts < 1'100);
  at.hear_after(Listener::kNear, {0, 0, 0, 0, 0, 0, 100, 0, 0, 0, 0, 100, 0, 0, 0, 0, 100, 0, 0, 0, 450});
  CHECK(at.timeout_ms(Listener::kNear) == Approx(without_bursts).margin(20));
}

TEST_CASE("suspicion: a peer returns after an outage, its timeout has not grown", "[region]") {
  Listener at(kForms);
  at.hear_after(Listener::kFar, {500});
  at.hear_after(Listener::kFar, {60'000}, 1);
  CHECK(at.timeout_ms(Listener::kFar) == 3'000);
  at.hear_after(Listener::kFar, {500, 6'000}, 20);
  CHECK(at.timeout_ms(Listener::kFar) == 10'000);
}

TEST_CASE("suspicion: a peer runs an older version, it keeps the timeout of that version (G14)", "[region]") {
  Listener at(kFormsOfOldestPeer);
  at.hear_after(Listener::kNear, {100});
  CHECK(at.timeout_ms(Listener::kNear) == 1'500);
}

}  // namespace atolldb::region
