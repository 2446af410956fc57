#include "tests/canaries/hunt.h"

#include <filesystem>
#include <map>
#include <stdexcept>

#include "tests/crdt/key_fence_history.h"
#include "tests/crdt/list_history.h"
#include "tests/crdt/merge_history.h"
#include "tests/crdt/random_history.h"
#include "tests/crdt/stream_history.h"
#include "tests/sim/absence_runs.h"
#include "tests/sim/backlog_runs.h"
#include "tests/sim/backup_setting_runs.h"
#include "tests/sim/cleanup_runs.h"
#include "tests/sim/clock_runs.h"
#include "tests/sim/commit/runs.h"
#include "tests/sim/commit_runs.h"
#include "tests/sim/count_runs.h"
#include "tests/sim/detour_runs.h"
#include "tests/sim/disaster_runs.h"
#include "tests/sim/expiry_runs.h"
#include "tests/sim/extent_history.h"
#include "tests/sim/failover_runs.h"
#include "tests/sim/fence_runs.h"
#include "tests/sim/fold_runs.h"
#include "tests/sim/group_runs.h"
#include "tests/sim/healing_runs.h"
#include "tests/sim/move_runs.h"
#include "tests/sim/notification_runs.h"
#include "tests/sim/overload_runs.h"
#include "tests/sim/pipeline_runs.h"
#include "tests/sim/planted.h"
#include "tests/sim/pubsub/run.h"
#include "tests/sim/ring_runs.h"
#include "tests/sim/run.h"
#include "tests/sim/schedule_runs.h"
#include "tests/sim/shared_read_runs.h"
#include "tests/sim/swarm.h"
#include "tests/sim/trail_runs.h"
#include "tests/sim/user_runs.h"
#include "tests/sim/wait_runs.h"
#include "tests/sim/weak_runs.h"
#include "tests/storage/lives.h"

namespace atolldb::canaries {

namespace {

sim::Scenario scenario(const std::string& name) {
  for (const char* folder : {"tests/canaries/scenarios/", "tests/sim/scenarios/"}) {
    const std::string path = std::string(ATOLL_SOURCE_DIR "/") + folder + name + ".toml";
    if (!std::filesystem::exists(path)) continue;
    auto loaded = sim::load_scenario(path);
    if (!loaded) throw std::runtime_error(loaded.error().message);
    return *loaded;
  }
  throw std::runtime_error("found no scenario " + name + ", expected one of tests/sim/scenarios");
}

// Faults in an order that a thousand runs of random ones did not meet. Who is who, and the times to within a
// tenth of a second, are still drawn.
class Script {
 public:
  Script(sim::Plan& plan, uint64_t seed) : plan_(plan), dice_(seed) {
    x = static_cast<uint32_t>(dice_.below(3));
    y = (x + 1 + static_cast<uint32_t>(dice_.below(2))) % 3;
    z = 3 - x - y;
  }
  uint32_t x, y, z;  // the nodes of a region

  void fault(int64_t at_ms, int64_t lasts_ms, sim::FaultKind kind, uint32_t a, uint32_t b = 0,
             uint64_t amount = 0) {
    const auto jitter = static_cast<int64_t>(dice_.below(100));
    plan_.faults.push_back({static_cast<uint32_t>(plan_.faults.size()), Instant{(at_ms + jitter) * 1'000'000},
                            Duration::millis(lasts_ms), kind, a, b, amount});
  }

  // Clients ask nothing in this time.
  void quiet(int64_t from_ms, int64_t to_ms) {
    std::erase_if(plan_.operations, [&](const sim::PlannedOperation& planned) {
      return planned.at.ns >= from_ms * 1'000'000 && planned.at.ns < to_ms * 1'000'000;
    });
  }
  // Single frames may be lost, while those behind them arrive.
  void use_datagrams() { plan_.world.network.datagrams = true; }
  // Draws a time below `most_ms`, for a moment that depends on how long the nodes take.
  int64_t some_ms(uint64_t most_ms) { return static_cast<int64_t>(dice_.below(most_ms)); }

 private:
  sim::Plan& plan_;
  Prng dice_;
};

// y coordinates while x is away; x comes back and does not see y, and asks z for its promise; z restarts
// before anything else reminds it of that.
void forget_a_promise(Script& script) {
  script.fault(4'000, 2'000, sim::FaultKind::kill, script.x);
  script.fault(5'500, 6'000, sim::FaultKind::cut_pair, script.x, script.y);
  script.fault(6'700, 100, sim::FaultKind::kill, script.z);
}

// Returns an amount from which a fault draws nearly the most of what lies below `bound`.
uint64_t amount_near(uint64_t bound) {
  uint64_t amount = 0;
  while (Prng(amount).below(bound) < bound / 8 * 7) ++amount;
  return amount;
}
uint64_t slow_clog() { return amount_near(400'000); }

// x or y goes on with z alone; z loses its disk, and the one that has missed everything answers it first.
void regain_from_one(Script& script) {
  script.fault(4'000, 12'000, sim::FaultKind::cut_pair, script.x, script.y);
  script.fault(8'000, 6'000, sim::FaultKind::clog, script.x, 0, slow_clog());
  script.fault(8'100, 500, sim::FaultKind::lost_disk, script.z);
}

// Region 0 loses its power while nobody else can be heard.
void start_alone(Script& script) {
  script.fault(5'000, 60'000, sim::FaultKind::isolate_region, 0);
  script.fault(6'000, 1'000, sim::FaultKind::kill_region, 0);
}

// x logs conditional writes that nobody else gets, and dies. So does y, its successor. z restarts, and
// thereby forgets that y has coordinated. x is back at 11 s, and y at 15 s.
void write_past_each_other(Script& script) {
  script.quiet(0, 6'100);
  script.fault(6'000, 800, sim::FaultKind::isolate, script.x);
  script.fault(6'500, 4'500, sim::FaultKind::kill, script.x);
  script.quiet(6'200, 9'600);
  script.fault(9'500, 800, sim::FaultKind::isolate, script.y);
  script.fault(10'000, 5'000, sim::FaultKind::kill, script.y);
  script.fault(10'200, 500, sim::FaultKind::kill, script.z);
  script.quiet(9'800, 30'000);
}

// x takes over with z, and dies before z hears that its verdicts are settled. y and z then have both writes.
void judge_half_way(Script& script) {
  write_past_each_other(script);
  script.fault(10'800, 4'000, sim::FaultKind::clog, script.z, 0, slow_clog());
  script.fault(12'000 + script.some_ms(2'500), 6'000, sim::FaultKind::kill, script.x);
}

// x takes over with z and carries its writes out. Both restart before anything else has entered.
void carry_out_and_restart(Script& script) {
  write_past_each_other(script);
  script.fault(14'000, 4'000, sim::FaultKind::kill, script.x);
  script.fault(14'200, 500, sim::FaultKind::kill, script.z);
}

// x answers conditional writes, and y dies before it hears that they are settled. x takes over anew with z,
// which has missed much, and dies before z has caught up. y and z go on.
void take_over_with_a_straggler(Script& script) {
  script.fault(3'500, 6'000, sim::FaultKind::kill, script.z);
  script.fault(7'000, 2'000, sim::FaultKind::clog, script.y, 0, slow_clog());
  script.fault(8'500, 6'000, sim::FaultKind::kill, script.y);
  script.fault(8'700, 500, sim::FaultKind::kill, script.x);
  script.fault(9'300, 5'000, sim::FaultKind::clog, script.z, 0, slow_clog());
  script.fault(11'000 + script.some_ms(2'500), 8'000, sim::FaultKind::kill, script.x);
}

// As above, but the log of x drops the answered writes first, so that z has to fetch the partition.
void drop_answered_writes(Script& script) {
  script.fault(3'500, 7'000, sim::FaultKind::kill, script.z);
  script.quiet(0, 6'500);
  script.fault(7'000, 2'000, sim::FaultKind::clog, script.y, 0, slow_clog());
  script.fault(8'500, 10'000, sim::FaultKind::kill, script.y);
  script.quiet(9'500, 30'000);
  script.fault(10'000, 500, sim::FaultKind::kill, script.x);
  script.fault(10'600, 7'000, sim::FaultKind::clog, script.z, 0, slow_clog());
  script.fault(13'000 + script.some_ms(4'000), 10'000, sim::FaultKind::kill, script.x);
}

// Frames are lost all the time, and each node in turn dies before it has sent them again.
void lose_frames_and_nodes(Script& script) {
  script.use_datagrams();
  script.fault(3'000, 9'000, sim::FaultKind::loss, 0, 0, amount_near(100));
  script.fault(4'500, 1'500, sim::FaultKind::power_loss, script.x);
  script.fault(7'000, 1'500, sim::FaultKind::power_loss, script.y);
  script.fault(9'500, 1'500, sim::FaultKind::power_loss, script.z);
}

// Region 1 burns down while it has yet to send lost frames again. Its later frames have arrived.
void give_up_with_lost_frames(Script& script) {
  script.use_datagrams();
  script.fault(4'000, 5'000, sim::FaultKind::loss, 0, 0, amount_near(100));
  script.fault(7'000 + script.some_ms(1'500), 500, sim::FaultKind::give_up_region, 1, 0, 1);
}

// The regions are apart while the first counters get their TTLs and their SETs, and meet before the TTLs end.
void renew_apart(Script& script) { script.fault(3'000, 9'000, sim::FaultKind::isolate_region, 0); }

using Faults = void (*)(Script&);
const std::map<std::string, Faults>& scripts() {
  static const std::map<std::string, Faults> kScripts{{"promises", forget_a_promise},
                                                      {"votes", regain_from_one},
                                                      {"alone", start_alone},
                                                      {"renewed_apart", renew_apart},
                                                      {"hasty_scripts", lose_frames_and_nodes},
                                                      {"hasty_transactions", lose_frames_and_nodes},
                                                      {"unsent", give_up_with_lost_frames},
                                                      {"rivals", judge_half_way},
                                                      {"outcomes", carry_out_and_restart},
                                                      {"dropped", drop_answered_writes},
                                                      {"stragglers", take_over_with_a_straggler}};
  return kScripts;
}

sim::Plan plan_of(const std::string& where, uint64_t seed) {
  if (where == "everything" || where == "twice") return sim::draw_recorded_swarm(seed);
  if (where == "caches") return sim::draw_cache_swarm(seed);
  sim::Plan plan = sim::make_plan(scenario(where), seed);
  const auto scripted = scripts().find(where);
  if (scripted == scripts().end()) return plan;
  Script script(plan, seed);
  scripted->second(script);
  return plan;
}

// "disk", "disk errors" or "disk damage".
Catch lives(const std::string& where, uint64_t seed) {
  storage::testing::LifeFaults faults;
  faults.sync_errors = faults.write_errors = faults.full_disks = where == "disk errors";
  faults.flipped_bits = where == "disk damage";
  storage::testing::LivesSeen seen;
  try {
    storage::testing::run_lives(seed, faults, false, seen);
  } catch (const std::exception& wrong) {
    return {"lives", wrong.what()};
  }
  return {};
}

// Every checker that found something, and what has none.
std::string names(const sim::RunResult& result) {
  std::string out;
  for (const sim::Verdict& verdict : result.verdicts)
    if (verdict.violation) out += (out.empty() ? "" : ", ") + verdict.property;
  return out.empty() ? result.violation->property : out;
}

}  // namespace

std::vector<std::string> checkers() {
  std::vector<std::string> out{"G13", "lives", "model", "planted", "failovers", "healing", "detours"};
  out.emplace_back("commits");
  out.emplace_back("overload");
  out.emplace_back("rings");
  out.emplace_back("backlogs");
  out.emplace_back("weak");
  out.emplace_back("pubsub");
  out.emplace_back("folding");
  out.emplace_back("disasters");
  const sim::History history;
  sim::Probes probes;
  const sim::Facts facts(topology::Topology{}, {}, probes);
  for (const sim::Check check : sim::all_checks()) out.push_back(check({history, facts}).property);
  return out;
}

Catch hunt(const char* canary, const std::string& where, uint64_t seed) {
  canary_on = canary;
  if (where == "model") {
    const auto wrong = crdt::random_history(seed);
    return wrong ? Catch{"model", wrong->substr(0, wrong->find('\n'))} : Catch{};
  }
  if (where == "extent model") {
    const auto wrong = sim::run_extent_history(seed);
    return wrong ? Catch{"model", *wrong} : Catch{};
  }
  if (where == "merge model" || where == "fence model") {
    const std::string wrong =
        where == "merge model" ? crdt::run_merge_history(seed) : crdt::run_key_fence_history(seed);
    return wrong.empty() ? Catch{} : Catch{"model", wrong};
  }
  if (where == "stream model" || where == "list model") {
    const std::string wrong =
        where == "list model" ? crdt::run_list_history(seed) : crdt::run_stream_history(seed);
    return wrong.empty() ? Catch{} : Catch{"model", wrong};
  }
  if (where.starts_with("weak: ")) {
    const auto wrong = sim::run_weak(where, seed);
    return wrong ? Catch{"weak", *wrong} : Catch{};
  }
  if (where.starts_with("cleanup: ")) {
    const auto wrong = sim::run_cleanup(where, seed);
    return wrong ? Catch{"cleanup", *wrong} : Catch{};
  }
  if (where.starts_with("fences: ")) {
    const auto wrong = sim::run_fences(where, seed);
    return wrong ? Catch{"fences", *wrong} : Catch{};
  }
  if (where.starts_with("clocks: ")) {
    const auto wrong = sim::run_clocks(where, seed);
    return wrong ? Catch{"clocks", *wrong} : Catch{};
  }
  if (where.starts_with("expiry: ")) {
    const auto wrong = sim::run_expiry(where, seed);
    return wrong ? Catch{wrong->starts_with("G4") ? "G4" : "expiry", *wrong} : Catch{};
  }
  if (where.starts_with("notifications: ")) {
    const auto wrong = sim::run_notifications(where, seed);
    return wrong ? Catch{"notifications", *wrong} : Catch{};
  }
  if (where.starts_with("events: ")) {
    const auto wrong = sim::run_trail(where, seed);
    return wrong ? Catch{"events", *wrong} : Catch{};
  }
  if (where.starts_with("backup setting: ")) {
    const auto wrong = sim::run_backup_setting(where, seed);
    return wrong ? Catch{"backup setting", *wrong} : Catch{};
  }
  if (where.starts_with("users: ")) {
    const auto wrong = sim::run_users(where, seed);
    return wrong ? Catch{"users", *wrong} : Catch{};
  }
  if (where.starts_with("overload: ")) {
    const auto wrong = sim::run_overload(where, seed);
    return wrong ? Catch{"overload", *wrong} : Catch{};
  }
  if (where.starts_with("commit: ")) {
    const auto wrong = sim::run_commit(where, seed);
    return wrong ? Catch{"commits", *wrong} : Catch{};
  }
  if (where.starts_with("shared reads: ") || where.starts_with("barriers: ")) {
    const auto wrong = sim::run_shared_reads(where, seed);
    return wrong ? Catch{"shared reads", *wrong} : Catch{};
  }
  if (where.starts_with("pipeline: ")) {
    const auto wrong = sim::run_pipeline(where, seed);
    return wrong ? Catch{"pipelines", *wrong} : Catch{};
  }
  if (where.starts_with("wait: ")) {
    const auto wrong = sim::run_wait(where, seed);
    return wrong ? Catch{"G16", *wrong} : Catch{};
  }
  if (where.starts_with("group: ")) {
    const auto wrong = sim::run_group(where, seed);
    return wrong ? Catch{"G15", *wrong} : Catch{};
  }
  if (where.starts_with("move: ")) {
    const auto wrong = sim::run_move(where, seed);
    return wrong ? Catch{"moves", *wrong} : Catch{};
  }
  if (where.starts_with("two phases: ")) {
    const auto wrong = sim::run_two_phases(where, seed);
    return wrong ? Catch{"two phases", *wrong} : Catch{};
  }
  if (where.starts_with("key counts")) {
    const auto wrong =
        where == "key counts" ? sim::run_key_counts(seed) : sim::run_key_counts_in_outage(seed);
    return wrong ? Catch{"key counts", *wrong} : Catch{};
  }
  if (where.starts_with("schedule: ")) {
    const auto wrong = sim::run_schedule(where, seed);
    return wrong ? Catch{"schedules", *wrong} : Catch{};
  }
  if (where.starts_with("ring: ")) {
    const auto wrong = sim::run_ring(where, seed);
    return wrong ? Catch{"rings", *wrong} : Catch{};
  }
  if (where.starts_with("disaster: ")) {
    const auto wrong = sim::run_disaster(where, seed);
    return wrong ? Catch{"disasters", *wrong} : Catch{};
  }
  if (where.starts_with("fold: ")) {
    const auto wrong = sim::run_fold(where, seed);
    return wrong ? Catch{"folding", *wrong} : Catch{};
  }
  if (where.starts_with("planted: ")) {
    const auto wrong = sim::run_planted(where, seed);
    return wrong ? Catch{"planted", *wrong} : Catch{};
  }
  if (where.starts_with("failover: ")) {
    const auto wrong = sim::run_failover(where, seed);
    return wrong ? Catch{"failovers", *wrong} : Catch{};
  }
  if (where.starts_with("healing: ")) {
    const auto wrong = sim::run_healing(where, seed);
    return wrong ? Catch{"healing", *wrong} : Catch{};
  }
  if (where.starts_with("backlog: ") || where.starts_with("large: ") || where.starts_with("repair: ")) {
    const auto wrong = sim::run_backlog(where, seed);
    return wrong ? Catch{"backlogs", *wrong} : Catch{};
  }
  if (where.starts_with("detour: ")) {
    const auto wrong = sim::run_detour(where, seed);
    return wrong ? Catch{"detours", *wrong} : Catch{};
  }
  if (where.starts_with("absence: ")) {
    const auto wrong = sim::run_absence(where, seed);
    return wrong ? Catch{"absences", *wrong} : Catch{};
  }
  if (where.starts_with("pubsub")) {
    const auto wrong = where == "pubsub" ? sim::run_pubsub(seed) : sim::run_woken_broker(seed);
    return wrong ? Catch{"pubsub", *wrong} : Catch{};
  }
  if (where.starts_with("disk")) return lives(where, seed);
  const sim::Plan plan = plan_of(where, seed);
  const sim::RunResult result = sim::run(plan);
  if (result.violation) return {names(result), result.violation->what};
  if (where == "twice" && sim::run(plan).trace_hash != result.trace_hash)
    return {"G13", "two runs of one seed have two trace hashes"};
  return {};
}

}  // namespace atolldb::canaries
