#include "tests/sim/arrival_runs.h"

#include "tests/sim/replica_stage.h"

namespace atolldb::sim {
namespace {

void expect_conflict_of(uint64_t seed, region::Request first, region::Request second) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  s.world.network().loses = [&s](uint32_t from, uint32_t to, BytesView) {
    return s.world.region_of(from) != s.world.region_of(to);
  };
  first.key = second.key = "both";
  s.call(s.x, std::move(first));
  s.call(s.world.machine(1, 0), std::move(second));
  s.converge();
  for (uint32_t machine = 0; machine < s.world.machines(); ++machine)
    expect(nlohmann::json::parse(s.world.ask(machine, region::Op::inspect, "both"))["conflicts"] == 1,
           "a replica does not list the conflict of two regions");
}

WorldOptions equal_regions(uint64_t seed) {
  WorldOptions options = Stage::options(seed, 2, 3);
  options.partitions = 24;
  options.by_slots = true;
  return options;
}

// Returns the epochs under which the region serves some keys. The last key lies in another database.
std::vector<Epoch> serving_epochs(World& world, uint32_t region) {
  const auto epochs = std::make_shared<std::vector<Epoch>>(60);
  for (size_t i = 0; i < epochs->size(); ++i) {
    const Key key(KeyView(std::to_string(i), i + 1 == epochs->size() ? 1 : 0));
    world.request(world.machine(region, 0), {.op = region::Op::set, .key = key},
                  [epochs, i](const region::Response* response) {
                    if (response != nullptr) (*epochs)[i] = response->epoch;
                  });
  }
  world.run_for(Duration::seconds(1));
  expect(std::ranges::count(*epochs, Epoch{}) == 0, "a partition is not served");
  return *epochs;
}

bool are_coordinators_matched(World& world) {
  const auto rank = [&world](const Epoch& epoch) { return world.machine(epoch.node) % 3; };
  const std::vector<Epoch> followed = serving_epochs(world, 0);
  return std::ranges::equal(followed, serving_epochs(world, 1), {}, rank, rank);
}

// Returns whether the frame has a Configuration that reports an agreement on at least this format.
bool reports_agreement(BytesView frame, uint32_t format) {
  struct Finder final : region::MessageHandler {
    using region::MessageHandler::on;
    void on(const region::Configuration& m) override { agreed = m.common; }
    std::optional<uint32_t> agreed;
  } finder;
  return region::decode_header(frame) && region::dispatch(frame, finder) && finder.agreed >= format;
}

}  // namespace

void arrival_takes_fast_path(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed, 2));
  int fast_appends = 0;
  s.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    const ReplicaMessages found(frame);
    for (const region::Append& append : found.appends)
      if (s.world.region_of(from) == 1 && append.number != 0 && append.over == region::Append::Over::string)
        ++fast_appends;
    return false;
  };
  s.set(s.x, "key", "new");
  expect(s.wait([&s] { return s.holders("key", "new") == 6; }), "the SET does not reach all replicas");
  s.converge();
  expect(fast_appends == 2, "the followers do not get a numbered Append that names the replaced row");
}

void arrival_meets_sibling(uint64_t seed) {
  expect_conflict_of(seed, {.op = region::Op::set, .value = "one"}, {.op = region::Op::set, .value = "two"});
}

void arrival_meets_other_type(uint64_t seed) {
  expect_conflict_of(seed, {.op = region::Op::hset, .args = {"field", "value"}},
                     {.op = region::Op::sadd, .args = {"member"}});
}

void large_arrivals_let_writes_pass(uint64_t seed) {
  constexpr int64_t kUpdates = 200, kMembersOfUpdate = 10;
  WorldOptions options = ReplicaStage::options(seed, 2);
  options.network.local_delay = Duration::millis(10);
  options.clears.merged_at_once_max = 4;
  options.clears.merged_a_step = 2;
  options.by_slots = true;  // Followers then merge the updates in their order (rule 48).
  ReplicaStage s(options);
  const auto each_link = [&s](auto change) {
    for (uint32_t link = 0; link < 9; ++link)
      (s.world.*change)(s.world.machine(0, link / 3), s.world.machine(1, link % 3), true);
  };
  each_link(&World::cut);
  for (int64_t member = 0; member < kUpdates * kMembersOfUpdate;) {
    region::Request add = s.request(region::Op::sadd, "set");
    while (std::ssize(add.args) < kMembersOfUpdate) add.args.push_back("member " + std::to_string(member++));
    s.call(s.world.machine(1, 0), std::move(add));
  }
  // The followers are busy for a moment, and then find many updates at once.
  bool has_paused = false;
  s.world.network().on_send = [&](Instant now, uint32_t from, uint32_t to, BytesView frame) {
    if (from != s.x || to != s.y || !frame.contains("member") || std::exchange(has_paused, true)) return;
    for (const uint32_t follower : {s.y, s.z}) {
      s.world.at(now, [&s, follower] { s.world.pause(follower); });
      s.world.at(now + Duration::millis(200), [&s, follower] { s.world.resume(follower); });
    }
  };
  each_link(&World::join);
  const Instant end = s.world.now() + Duration::seconds(20);
  for (int64_t members = 0; members < kUpdates * kMembersOfUpdate;) {
    const Instant began = s.world.now();
    expect(began < end, "the large updates do not arrive");
    s.set(s.x, "key", "new");
    members = s.call(s.x, s.request(region::Op::scard, "set")).number;
    expect(s.world.now() - began < Duration::millis(700), "a request waits for the other region's backlog");
  }
  expect(has_paused, "the updates do not reach the followers in a stream");
  s.converge();
}

void coordinators_match(uint64_t seed) {
  Stage s(equal_regions(seed));
  s.world.run_for(Duration::seconds(3));
  expect(are_coordinators_matched(s.world), "the coordinators of equal regions do not correspond");
  const uint32_t failing = s.world.machine(1, 1);
  s.world.kill(failing, true);
  s.world.run_for(Duration::seconds(3));
  expect(!are_coordinators_matched(s.world), "a failover moves the coordinators of another region");
  s.world.start(failing);
  s.world.run_for(Duration::seconds(10));
  expect(are_coordinators_matched(s.world), "a returned node does not get its partitions back");
}

void matching_awaits_agreement(uint64_t seed) {
  World world(equal_regions(seed));
  // The late node hears neither of the agreement, nor of the format that machine 0 reads.
  world.network().loses = [late = world.machine(1, 1)](uint32_t from, uint32_t to, BytesView frame) {
    return to == late &&
           reports_agreement(frame,
                             from == 0 ? 0 : region::format_of(region::Feature::matching_coordinators));
  };
  world.start_all();
  world.run_for(Duration::seconds(12));
  const std::vector<Epoch> before = serving_epochs(world, 1);
  world.run_for(Duration::seconds(5));
  expect(serving_epochs(world, 1) == before, "two nodes hand a partition back and forth");
  expect(!are_coordinators_matched(world), "a node uses the rule before it knows of the agreement");
  world.network().loses = {};
  world.run_for(Duration::seconds(35));
  expect(are_coordinators_matched(world), "the coordinators do not correspond after the agreement");
}

}  // namespace atolldb::sim
