#include "tests/sim/backup_setting_runs.h"

#include <algorithm>

#include "tests/sim/backup_writer.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

constexpr uint32_t kNoWriter = UINT32_MAX;

// Plays the writers and the store. A writer's lock outlasts the writer by 30 s, unless the writer has failed.
class BackupStage : public Stage {
 public:
  BackupStage(uint64_t seed, uint32_t regions, uint32_t nodes) : Stage(seed, regions, nodes) {}

  void set(uint32_t machine, const std::string& location) {
    call(machine, request_for(backups::Setting{.location = location}));
  }
  void pass(int seconds) {
    for (int second = 0; second < seconds; ++second) {
      world.run_for(Duration::seconds(1));
      for (uint32_t machine = 0; machine < world.machines(); ++machine)
        if (world.running(machine)) play(machine, world.backup_writer(machine));
    }
  }
  // Returns the machine that writes to the location within that time.
  uint32_t await_writer(const std::string& location, int seconds, const std::string& when) {
    for (; seconds > 0 && writer_of(location) == kNoWriter; --seconds) pass(1);
    expect(writer_of(location) != kNoWriter, "no node writes the backup " + when);
    return writer_of(location);
  }
  uint32_t writer_of(const std::string& location) {
    for (uint32_t machine = 0; machine < world.machines(); ++machine)
      if (world.running(machine))
        if (const BackupWriter& one = world.backup_writer(machine);
            one.has_lock && one.setting && one.setting->location == location)
          return machine;
    return kNoWriter;
  }
  void expect_everywhere(const std::string& state, const std::string& error = {}) {
    for (uint32_t machine = 0; machine < world.machines(); ++machine) {
      if (!world.running(machine)) continue;
      const auto folders = status(machine)["backups"]["folders"];
      const bool fits =
          state.empty() ? folders.empty()
                        : folders.size() == 1 && folders[0]["state"] == state && folders[0]["error"] == error;
      expect(fits,
             world.name(machine) + " reports " + folders.dump() + ", expected the state '" + state + "'");
    }
  }
  void isolate_region(uint32_t region, bool is_cut) {
    for (uint32_t a = 0; a < world.machines(); ++a)
      for (uint32_t b = 0; b < world.machines(); ++b)
        if (world.region_of(a) == region && world.region_of(b) != region)
          is_cut ? world.cut(a, b) : world.join(a, b);
  }

  std::string store_error;
  uint32_t faulty_machine = kNoWriter;  // Its writers fail after their first report.

 private:
  struct Lock {
    uint32_t holder = kNoWriter;
    Instant until{INT64_MIN};
  };

  void play(uint32_t machine, BackupWriter& writer) {
    if (!writer.setting) return;
    Lock& lock = locks_[writer.setting->location];
    if (!store_error.empty()) {
      lock = {};
      return writer.exit(store_error);
    }
    if (writer.has_lock && machine == faulty_machine) {
      lock = {};
      return writer.exit("no space");
    }
    if (!writer.has_lock && lock.holder != machine && world.now() < lock.until)
      return writer_of(writer.setting->location) != kNoWriter ? writer.exit({}) : void();
    lock = {machine, world.now() + Duration::seconds(30)};
    if (std::exchange(writer.has_lock, true) && dice.below(2) == 0) return;
    const backups::Report report{.location = writer.setting->location,
                                 .time_ms = 2'000,
                                 .setting = writer.setting->version,
                                 .writer = world.node(machine),
                                 .is_continuous = true,
                                 .restorable_ms = machine == faulty_machine ? 0U : 1'000U,
                                 .overdue_after_ms = backups::kBehindAfterMs};
    world.request(machine, request_for(report), [](const region::Response* /*response*/) {});
  }

  std::map<std::string, Lock> locks_;
};

void writer_and_its_region_die(uint64_t seed) {
  BackupStage s(seed, 2, 3);
  s.set(4, "s3://a");
  expect(s.await_writer("s3://a", 2, "at first") == 4, "the node that took the setting is not the writer");
  s.pass(60);
  s.expect_everywhere("ok");
  s.world.kill(4, false);
  const uint32_t second = s.await_writer("s3://a", 40, "after the loss of the writer");
  expect(s.world.region_of(second) == 1, "the writer has left its region needlessly");
  s.set(0, "s3://a");
  s.pass(3);
  expect(s.writer_of("s3://a") == second, "a change of the options has moved the writer");
  s.world.start(4);
  s.pass(90);
  expect(s.writer_of("s3://a") == second, "a returning node has displaced the writer");
  for (const uint32_t machine : {3U, 4U, 5U}) s.world.kill(machine, false);
  s.await_writer("s3://a", 40, "after the loss of the writer's region");
  s.pass(5);
  s.expect_everywhere("ok");
  for (const uint32_t machine : {0U, 1U, 2U}) s.world.kill(machine, true);
  s.world.start_all();
  s.await_writer("s3://a", 60, "after a restart of all nodes");
  s.world.kill(5, false);
  s.set(0, "");
  s.world.start(5);
  s.pass(4);
  expect(s.writer_of("s3://a") == kNoWriter, "a writer runs after the end of the backup");
  s.expect_everywhere("");
}

void writer_is_cut_off(uint64_t seed) {
  BackupStage s(seed, 3, 1);
  s.set(2, "s3://a");
  s.pass(20);
  s.isolate_region(2, true);
  s.pass(110);
  expect(s.writer_of("s3://a") < 2, "the backup stays in a region that lacks the writes of the others");
  s.set(0, "s3://b");
  s.isolate_region(2, false);
  s.pass(30);
  s.expect_everywhere("ok");
  expect(s.writer_of("s3://a") == kNoWriter, "a node has missed the change of the setting");
  s.world.kill(0, false);
  s.world.kill(1, false);
  s.await_writer("s3://b", 120, "in the last region");
  s.pass(130);
  s.await_writer("s3://b", 100, "after the last region has given up the lock");
}

void store_fails(uint64_t seed) {
  BackupStage s(seed, 2, 2);
  s.set(3, "s3://a");
  s.pass(20);
  s.store_error = "access is denied";
  s.pass(130);
  s.expect_everywhere("behind", "access is denied");
  s.store_error.clear();
  s.await_writer("s3://a", 20, "after the return of the store");
  s.pass(2);
  s.expect_everywhere("ok");
}

void machine_of_writer_is_faulty(uint64_t seed) {
  BackupStage s(seed, 1, 3);
  s.faulty_machine = 0;
  s.set(0, "s3://a");
  s.pass(40);
  s.expect_everywhere("ok");
}

// The region that is cut off finds the lock free while the other regions are down.
void cut_off_standby_takes_lock(uint64_t seed) {
  BackupStage s(seed, 3, 1);
  s.set(0, "s3://a");
  s.pass(10);
  s.isolate_region(2, true);
  s.world.kill(0, false);
  s.world.kill(1, false);
  s.await_writer("s3://a", 120, "in the last region");
  s.world.start(0);
  s.world.start(1);
  s.pass(230);
  expect(s.writer_of("s3://a") < 2, "a region that is cut off keeps the lock");
}

// Each round changes the setting while links fail in one direction, and a node loses its power or its disk.
void setting_changes_during_faults(uint64_t seed) {
  BackupStage s(seed, 3, 1);
  const auto any = [&s] { return static_cast<uint32_t>(s.dice.below(s.world.machines())); };
  for (const char* location : {"s3://a", "s3://b", "", "s3://c"}) {
    const uint32_t asked = any(), deaf = (asked + 1) % 3, victim = any();
    s.world.cut(asked, deaf, false);
    s.set(asked, location);
    s.pass(2);
    s.world.join(asked, deaf, false);
    s.world.kill(victim, true);
    if (s.dice.chance(1, 2) && victim != asked) s.world.wipe(victim);
    s.world.start(victim);
    s.pass(10);
  }
  s.await_writer("s3://c", 60, "after the faults");
  s.pass(10);
  s.expect_everywhere("ok");
  for (uint32_t machine = 0; machine < s.world.machines(); ++machine)
    expect(s.status(machine)["backups"]["folders"][0]["location"] == "s3://c",
           "the nodes differ in the setting");
}

}  // namespace

std::optional<std::string> run_backup_setting(std::string_view name, uint64_t seed) {
  constexpr std::array<void (*)(uint64_t), kBackupSettingRuns.size()> kRuns{
      writer_and_its_region_die,     writer_is_cut_off,           store_fails,
      setting_changes_during_faults, machine_of_writer_is_faulty, cut_off_standby_takes_lock};
  for (size_t i = 0; i < kRuns.size(); ++i)
    if (name == kBackupSettingRuns[i]) return what_fails([&] { kRuns[i](seed); });
  return "there is no run named " + std::string(name);
}

}  // namespace atolldb::sim
