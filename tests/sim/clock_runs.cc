#include "tests/sim/clock_runs.h"

#include <algorithm>
#include <array>

#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

constexpr int64_t kClockHourMs = 3'600'000;

enum class AfterReboot : uint8_t { waits, asks_region, guesses };

// A cluster that holds a key with an hour to live. The key's partition is the only one.
class ClockStage : public Stage {
 public:
  ClockStage(uint64_t seed, uint32_t regions, uint32_t nodes, AfterReboot mode = AfterReboot::waits)
      : ClockStage(single(seed, regions, nodes, mode)) {}
  explicit ClockStage(const WorldOptions& chosen) : Stage(chosen) {
    put(0, "session", region::Expiry::Kind::in, kClockHourMs);
    session_ends_ms_ = real_ms() + kClockHourMs;
    settle();
  }

  void settle() { world.run_for(Duration::seconds(4)); }
  void set_clock(uint32_t machine, int64_t hours) {
    world.clock(machine).set_wall_offset(hours * kClockHourMs);
  }
  void set_all_clocks(int64_t hours) {
    for (uint32_t i = 0; i < world.machines(); ++i) set_clock(i, hours);
    settle();
  }
  void restart(std::initializer_list<uint32_t> machines, bool reboots) {
    for (const uint32_t machine : machines) world.kill(machine, reboots);
    for (const uint32_t machine : machines) world.start(machine);
    settle();
  }
  void isolate(uint32_t machine, bool is_cut) {
    for (uint32_t other = 0; other < world.machines(); ++other)
      if (other != machine) is_cut ? world.cut(machine, other) : world.join(machine, other);
    settle();
  }

  void expect_session(uint32_t machine) {
    set(machine, "other", "value");
    const region::Response found = get(machine, "session");
    expect(found.found && std::abs(real_ms() + found.number - session_ends_ms_) <= 1'000,
           "a key's expiry has moved by more than a second at " + world.name(machine));
  }
  void expect_waiting(uint32_t machine) {
    world.run_for(Duration::seconds(15));
    expect(what_fails([&] { get(machine, "session"); }).has_value(), "a node serves by a guessed time");
    expect(status(machine)["time_awaited"] == true, "the status hides that the node waits for the time");
  }
  void expect_real_speed(uint32_t writer, uint32_t reader) {
    put(writer, "lock", region::Expiry::Kind::in, 3'000);
    put(writer, "token", region::Expiry::Kind::at, real_ms() + 3'000);
    world.run_for(Duration::seconds(2));
    expect(get(reader, "lock").found && get(reader, "token").found, "a new key expires early");
    world.run_for(Duration::seconds(2));
    expect(!get(reader, "lock").found && !get(reader, "token").found, "a new key outlives its TTL");
  }
  void expect_session_moves(uint32_t from, uint32_t to) {
    region::Request write{.op = region::Op::set, .key = Bytes("moved")},
        read{.op = region::Op::get, .key = Bytes("moved")};
    write.value = std::to_string(real_ms());
    const Bytes value = write.value;
    write.session = read.session = true;
    read.seen = {{RegionId{static_cast<uint16_t>(world.region_of(from))}, call(from, std::move(write)).seen}};
    expect(call(to, std::move(read)).value == value, "a session does not find its write");
  }
  // Takes a lock of 12 s, while `meanwhile` may pass 10 s. Other regions keep asking for watermarks.
  void expect_lock_lasts(
      uint32_t machine, const std::function<void()>& meanwhile = [] {}) {
    put(machine, "brief", region::Expiry::Kind::in, 1);
    const Instant began = world.now();
    put(machine, "lock", region::Expiry::Kind::in, 12'000);
    const Instant taken = world.now();
    meanwhile();
    world.run_for(began + Duration::seconds(11) - world.now());
    expect(get(machine, "lock").found, "a lock ends a second early at " + world.name(machine));
    world.run_for(taken + Duration::seconds(13) - world.now());
    expect(!get(machine, "lock").found, "a lock ends a second late at " + world.name(machine));
  }
  int64_t draw_offset_ms() {
    return static_cast<int64_t>(1'000 + dice.below(59'000)) * (dice.chance(1, 2) ? 1 : -1);
  }

  static WorldOptions single(uint64_t seed, uint32_t regions, uint32_t nodes, AfterReboot mode) {
    WorldOptions out = options(seed, regions, nodes);
    out.partitions = 1;
    out.waits_for_clocks =
        mode == AfterReboot::asks_region ? std::nullopt : std::optional(mode == AfterReboot::waits);
    return out;
  }
  int64_t real_ms() const { return MachineClock::kWallBaseMs + world.now().ns / 1'000'000; }
  region::Response get(uint32_t machine, const Bytes& key) {
    return call(machine, {.op = region::Op::get, .key = key});
  }
  void put(uint32_t machine, const Bytes& key, region::Expiry::Kind kind, int64_t ms) {
    region::Request request{.op = region::Op::set, .key = key};
    request.expiry = {kind, static_cast<uint64_t>(ms)};
    call(machine, std::move(request));
  }

 private:
  int64_t session_ends_ms_ = 0;
};

void wrong_clock_of_lone_region(uint64_t seed) {
  for (const int64_t hours : {2, -2}) {
    ClockStage stage(seed, 3, 1, AfterReboot::guesses);
    stage.isolate(0, true);
    stage.set_clock(0, hours);
    stage.settle();
    stage.expect_session(0);
    for (const bool reboots : {false, true}) {
      stage.restart({0}, reboots);
      stage.expect_session(0);
    }
    stage.isolate(0, false);
    stage.expect_session_moves(0, 1);
    stage.expect_session(1);
    stage.expect_real_speed(0, 1);
  }
}

void one_clock_against_one(uint64_t seed) {
  for (const int64_t hours : {2, -2})
    for (const bool reboots : {false, true}) {
      ClockStage stage(seed, 1, 3, reboots ? AfterReboot::guesses : AfterReboot::waits);
      stage.world.kill(2, true);
      stage.set_clock(seed % 2, hours);
      stage.restart({0, 1}, reboots);
      stage.expect_session(0);
      stage.expect_real_speed(0, 1);
      expect(stage.status(0)["time_disputed"] == true, "the status hides that the clocks disagree");
    }
}

void all_clocks_corrected(uint64_t seed) {
  for (const uint32_t regions : {1U, 3U}) {
    ClockStage stage(seed, regions, 1);
    const uint32_t last = regions - 1;
    stage.set_all_clocks(2);
    stage.set(0, "other", "value");
    stage.set_all_clocks(0);
    stage.expect_real_speed(0, last);
    for (const bool reboots : {false, true}) {
      stage.restart({last}, reboots);
      stage.expect_real_speed(last, 0);
      stage.expect_session_moves(0, last);
    }
    expect(stage.wait([&] { return stage.total("expired") > 0 && stage.total("expired_waiting") == 0; }),
           "expired keys are not removed");
  }
}

void all_clocks_back_and_forward(uint64_t seed) {
  ClockStage stage(seed, 1, 3);
  for (const int64_t hours : {-2, 0}) {
    stage.set_all_clocks(hours);
    stage.expect_session(0);
  }
  expect(stage.total("time_lead_ms") == 0, "a lead remains");
}

// A machine that boots alone with a fast clock cannot tell that from a long outage.
void future_stamps_of_one_region(uint64_t seed) {
  ClockStage stage(seed, 3, 1, AfterReboot::guesses);
  stage.isolate(0, true);
  stage.set_clock(0, 2);
  stage.restart({0}, true);
  stage.world.run_for(Duration::seconds(10));
  stage.set(0, "other", "value");
  stage.set_clock(0, 0);
  stage.isolate(0, false);
  stage.expect_session_moves(0, 1);
  stage.settle();
  stage.expect_session(1);
  expect(stage.total("expiry_stalled_ms") > uint64_t{kClockHourMs},
         "the status hides that the regions are apart");
  stage.call(0, {.op = region::Op::repair_time});
  stage.settle();
  expect(stage.total("expiry_stalled_ms") == 0, "the repair has no effect");
  stage.expect_real_speed(0, 1);
  stage.expect_real_speed(2, 0);
}

// The region's own nodes answer first, and their clocks agree with each other.
void region_boots_with_wrong_clocks(uint64_t seed) {
  ClockStage stage(seed, 2, 3);
  for (const uint32_t machine : {0U, 1U, 2U}) stage.set_clock(machine, 2);
  stage.restart({0, 1, 2}, true);
  stage.expect_session(0);
  stage.expect_real_speed(0, 3);
}

void lone_reboot(uint64_t seed) {
  for (const int64_t hours : {2, -2, 0}) {
    ClockStage stage(seed, 3, 1);
    stage.isolate(0, true);
    stage.world.kill(0, true);
    stage.set_clock(0, hours);
    stage.world.start(0);
    stage.expect_waiting(0);
    if (hours == 0) stage.call(0, {.op = region::Op::repair_time});
    stage.isolate(0, hours == 0);
    stage.expect_session(0);
    stage.expect_real_speed(0, 0);
  }
}

void half_of_the_nodes_reboot(uint64_t seed) {
  ClockStage stage(seed, 2, 3);
  for (const uint32_t machine : {3U, 4U, 5U}) stage.world.kill(machine, true);
  stage.set_clock(0, -2);
  stage.restart({0, 1, 2}, true);
  stage.expect_waiting(1);
  stage.set_clock(0, 0);
  stage.world.run_for(Duration::seconds(15));
  stage.expect_session(0);
  stage.world.kill(2, true);
  stage.restart({0}, true);
  stage.expect_session(0);
}

// One node misses the second step of the clocks. Then all machines are off for longer than the lead.
void outage_with_lead(uint64_t seed) {
  for (const int64_t last_offset_ms : {-400'000, -200'000, 0}) {
    ClockStage stage(seed, 1, 3);
    const auto set_offsets = [&stage](int64_t offset_ms) {
      for (const uint32_t machine : {0U, 1U, 2U}) stage.world.clock(machine).set_wall_offset(offset_ms);
      stage.settle();
    };
    set_offsets(-200'000);
    stage.world.kill(0, true);
    set_offsets(last_offset_ms);
    for (const uint32_t machine : {1U, 2U}) stage.world.kill(machine, true);
    stage.world.run_for(Duration::seconds(600));
    for (const uint32_t machine : {0U, 1U}) stage.world.start(machine);
    stage.settle();
    stage.expect_session(0);
  }
}

// Every clock has had its own offset since before the cluster was founded.
void steady_offsets(uint64_t seed) {
  for (const uint32_t regions : {1U, 2U}) {
    WorldOptions chosen = ClockStage::single(seed, regions, 3, AfterReboot::asks_region);
    chosen.stretched = chosen.by_slots = regions == 1;
    const Duration far = Duration::millis(40);
    if (chosen.stretched) chosen.network.site_delays = {{{}, far, far}, {far, {}, far}, {far, far, {}}};
    Prng dice(seed);
    for (uint32_t i = 0; i < 3 * regions; ++i)
      chosen.clocks_ahead_ms.push_back(static_cast<int64_t>(dice.below(60'000)) - 30'000);
    ClockStage stage(chosen);
    for (uint32_t turn = 0; turn < 4; ++turn) {
      const uint32_t first = turn % regions * 3, coordinator = stage.set(first, "other", "value");
      stage.expect_lock_lasts(first + (coordinator + 1) % 3, [&] {
        turn < 2 ? stage.world.kill(coordinator, true) : stage.world.drain(coordinator);
      });
      stage.world.start(coordinator);
      stage.world.run_for(Duration::seconds(20));
    }
    stage.world.kill(2, true);
    stage.restart({0, 1}, true);
    stage.world.run_for(Duration::seconds(10));
    stage.expect_session(0);
  }
}

// The clocks of one other region jump, and then those of both other regions, which are a majority.
void far_clocks_jump(uint64_t seed) {
  ClockStage stage(seed, 3, 1, AfterReboot::asks_region);
  const int64_t offset_ms = stage.draw_offset_ms();
  for (const int64_t ahead_ms : {offset_ms, -offset_ms}) {
    stage.expect_lock_lasts(0, [&] { stage.world.clock(2).set_wall_offset(ahead_ms); });
    for (const uint32_t machine : {0U, 1U, 2U})
      expect(std::abs(stage.status(machine)["clock_ahead_ms"].get<int64_t>() -
                      (machine == 2 ? ahead_ms : 0)) < 250,
             "the status misjudges the clock of " + stage.world.name(machine));
    stage.expect_lock_lasts(0, [&] { stage.world.clock(1).set_wall_offset(ahead_ms); });
    stage.set_clock(0, -1);
    stage.settle();
    stage.expect_session(1);
    stage.set_all_clocks(0);
    for (const uint32_t machine : {0U, 1U, 2U}) stage.expect_session(machine);
  }
}

// Frames to the third region queue behind large values for many seconds.
void congested_links(uint64_t seed) {
  ClockStage stage(seed, 3, 1, AfterReboot::asks_region);
  for (const uint32_t machine : {0U, 1U}) {
    stage.world.slow_down(machine, 2, 10'000);
    for (int i = 0; i < 8; ++i) stage.set(machine, "large:" + std::to_string(i), Bytes(80'000, 'v'));
  }
  for (int turn = 0; turn < 4; ++turn)
    stage.expect_lock_lasts(2, [&] {
      for (int look = 0; look < 50; ++look) {
        stage.world.run_for(Duration::millis(200));
        const nlohmann::json status = stage.status(2);
        expect(std::abs(status["wall_ms"].get<int64_t>() - stage.real_ms()) < 250 &&
                   status["clock_ahead_ms"] == 0,
               "a queue counts as a difference between clocks");
      }
    });
}

// The second region is down while a quorum of the first region reboots. It returns after the clocks are
// corrected.
void survivor_reboots(uint64_t seed) {
  for (const int64_t ahead_ms : {0, 40'000}) {
    ClockStage stage(seed, 2, 3, AfterReboot::asks_region);
    for (uint32_t i = 0; i < 6; ++i) stage.world.kill(i, true);
    for (const uint32_t machine : {0U, 1U}) {
      stage.world.clock(machine).set_wall_offset(ahead_ms);
      stage.world.start(machine);
    }
    stage.world.run_for(Duration::seconds(12));
    stage.expect_lock_lasts(0, [&] { stage.set_all_clocks(0); });
    stage.expect_real_speed(0, 1);
    stage.expect_lock_lasts(0, [&] {
      for (uint32_t i = 2; i < 6; ++i) stage.world.start(i);
    });
    for (uint32_t turn = 0; turn < (ahead_ms > 0 ? 11 : 1); ++turn) {
      stage.expect_session(3);
      stage.expect_lock_lasts(turn % 2 * 3);
    }
    expect(stage.total("expiry_stalled_ms") + stage.total("time_lead_ms") == 0, "the regions stay apart");
    stage.expect_session(0);
    stage.expect_real_speed(3, 0);
  }
}

// One node misses a jump of all clocks and its correction. It must take its region's time before it
// coordinates.
void missed_jump(uint64_t seed) {
  ClockStage stage(seed, 1, 3);
  const uint32_t preferred = stage.set(0, "other", "value");
  stage.isolate(preferred, true);
  stage.set_all_clocks(2);
  stage.set_all_clocks(0);
  stage.isolate(preferred, false);
  stage.world.run_for(Duration::seconds(30));
  stage.expect_lock_lasts(preferred);
}

// Two regions have never agreed on the time. A session sees a key expire in one region, and moves to the
// other.
void session_from_fast_region(uint64_t seed) {
  for (const int64_t ahead_ms : {1'500, 8'000}) {
    WorldOptions chosen = ClockStage::single(seed, 2, 1, AfterReboot::asks_region);
    chosen.clocks_ahead_ms = {0, ahead_ms};
    ClockStage stage(chosen);
    stage.expect_lock_lasts(0, [&] {
      stage.put(0, "token", region::Expiry::Kind::in, ahead_ms + 900);
      stage.world.run_for(Duration::seconds(1));
      region::Request read{.op = region::Op::get, .key = Bytes("token")};
      read.session = true;
      read.deadline_ms = 9'000;
      const region::Response first = stage.call(1, region::Request(read));
      read.seen = {{RegionId{1}, first.seen}};
      expect(!first.found && !stage.call(0, std::move(read)).found, "a session finds a key that had expired");
    });
  }
}

// The clock of one of two regions is set back while the other region is down. A reboot corrects that clock.
void reboot_corrects_slow_region(uint64_t seed) {
  ClockStage stage(seed, 2, 1, AfterReboot::asks_region);
  stage.world.kill(0, true);
  stage.set_clock(1, -2);
  stage.world.run_for(Duration::seconds(15));
  stage.world.kill(1, true);
  stage.set_clock(1, 0);
  for (const uint32_t machine : {0U, 1U}) stage.world.start(machine);
  stage.settle();
  for (const uint32_t machine : {0U, 1U}) stage.expect_session(machine);
}

// Both regions reboot. The disk of the first refutes its slow clock, and the clock of the second is fast.
void slow_and_fast_region(uint64_t seed) {
  ClockStage stage(seed, 2, 1, AfterReboot::asks_region);
  for (const uint32_t machine : {0U, 1U}) stage.set_clock(machine, machine == 0 ? -1 : 2);
  stage.restart({0, 1}, true);
  stage.set_all_clocks(0);
  stage.expect_session(0);
}

// Two nodes reboot, one of them with a slow clock. The third clock decides while a lock is held.
void third_clock_decides(uint64_t seed) {
  ClockStage stage(seed, 1, 3, AfterReboot::asks_region);
  for (const uint32_t machine : {0U, 1U, 2U}) stage.world.kill(machine, true);
  stage.world.clock(0).set_wall_offset(-8'000);
  stage.world.run_for(Duration::seconds(9));
  for (const uint32_t machine : {0U, 1U}) stage.world.start(machine);
  stage.world.run_for(Duration::seconds(8));
  stage.expect_lock_lasts(0, [&] { stage.world.start(2); });
  stage.expect_session(2);
}

// One clock has long been ahead. A second clock joins it while a lock is held, and then the third node stops.
void one_jump_makes_majority(uint64_t seed) {
  ClockStage stage(seed, 1, 3, AfterReboot::asks_region);
  const int64_t ahead_ms = 5'000 + std::abs(stage.draw_offset_ms());
  for (const uint32_t machine : {0U, 1U})
    stage.expect_lock_lasts(2, [&] { stage.world.clock(machine).set_wall_offset(ahead_ms); });
  stage.expect_session(0);
  expect(stage.status(2)["clock_ahead_ms"] == 0, "the status blames the clock that has not moved");
  stage.expect_lock_lasts(0, [&] { stage.world.kill(2, true); });
  stage.restart({1}, false);
  stage.expect_session(0);
}

// The clocks have never agreed, so the region has the time of its median clock. That clock joins the latest
// clock while a lock is held, and then the node with the earliest clock stops.
void median_clock_jumps(uint64_t seed) {
  WorldOptions chosen = ClockStage::single(seed, 1, 3, AfterReboot::asks_region);
  const auto ahead_ms = static_cast<int64_t>(11'000 + Prng(seed).below(49'000));
  chosen.clocks_ahead_ms = {-ahead_ms, 0, ahead_ms};
  ClockStage stage(chosen);
  stage.expect_lock_lasts(2, [&] { stage.world.clock(1).set_wall_offset(ahead_ms); });
  expect(stage.status(2)["time_disputed"] == true, "the status hides that most clocks are ahead");
  stage.expect_lock_lasts(2, [&] { stage.world.kill(0, true); });
  stage.restart({1}, false);
  stage.expect_session(1);
  stage.world.clock(0).set_wall_offset(ahead_ms);
  stage.world.start(0);
  expect(stage.wait([&] { return stage.status(2)["time_confirmed"] == true; }),
         "the time does not follow when all clocks agree");
}

// The power fails just after a read has found a key expired, and all clocks return with an earlier time.
void expired_key_stays_expired(uint64_t seed) {
  ClockStage stage(seed, 1, 3);
  const uint32_t coordinator = stage.set(0, "other", "value");
  const int64_t ends_ms = stage.real_ms() + 30'000 + static_cast<int64_t>(stage.dice.below(100));
  stage.put(coordinator, "token", region::Expiry::Kind::at, ends_ms);
  stage.world.run_for(Duration::millis(ends_ms + 1 - stage.real_ms()));
  expect(!stage.get(coordinator, "token").found, "a key outlives its TTL");
  for (const uint32_t machine : {0U, 1U, 2U}) stage.set_clock(machine, -1);
  stage.restart({0, 1, 2}, true);
  expect(!stage.get(coordinator, "token").found, "a key returns after a read has found it expired");
}

struct ClockRun {
  std::string_view name;
  void (*run)(uint64_t seed);
};
constexpr std::array kClockRuns{
    ClockRun{"clocks: lone region", wrong_clock_of_lone_region},
    ClockRun{"clocks: one against one", one_clock_against_one},
    ClockRun{"clocks: all corrected", all_clocks_corrected},
    ClockRun{"clocks: back and forward", all_clocks_back_and_forward},
    ClockRun{"clocks: future timestamps", future_stamps_of_one_region},
    ClockRun{"clocks: region boots", region_boots_with_wrong_clocks},
    ClockRun{"clocks: lone reboot", lone_reboot},
    ClockRun{"clocks: half reboots", half_of_the_nodes_reboot},
    ClockRun{"clocks: outage", outage_with_lead},
    ClockRun{"clocks: steady offsets", steady_offsets},
    ClockRun{"clocks: far jumps", far_clocks_jump},
    ClockRun{"clocks: congestion", congested_links},
    ClockRun{"clocks: survivor", survivor_reboots},
    ClockRun{"clocks: corrected by reboot", reboot_corrects_slow_region},
    ClockRun{"clocks: slow and fast", slow_and_fast_region},
    ClockRun{"clocks: third decides", third_clock_decides},
    ClockRun{"clocks: new majority", one_jump_makes_majority},
    ClockRun{"clocks: median jumps", median_clock_jumps},
    ClockRun{"clocks: expired read", expired_key_stays_expired},
    ClockRun{"clocks: missed jump", missed_jump},
    ClockRun{"clocks: moving session", session_from_fast_region},
};

}  // namespace

std::vector<std::string> clock_runs() {
  std::vector<std::string> names;
  names.reserve(kClockRuns.size());
  for (const ClockRun& one : kClockRuns) names.emplace_back(one.name);
  return names;
}

std::optional<std::string> run_clocks(std::string_view name, uint64_t seed) {
  const auto* found = std::ranges::find(kClockRuns, name, &ClockRun::name);
  if (found == kClockRuns.end()) return "there is no run named " + std::string(name);
  return what_fails([&] { found->run(seed); });
}

}  // namespace atolldb::sim
