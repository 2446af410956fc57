#pragma once
// Everything that a run will do, drawn from its seed before it begins: the cluster, the clients' operations
// and the faults. A run is a function of its plan, and a shorter plan is how a failure is made small.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/scenario.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

struct PlannedOperation {
  uint32_t id = 0;
  Instant at;
  uint32_t client = 0, region = 0;
  region::Op op{};
  Bytes key;
  Bytes value;
  std::vector<Bytes> elements;
  int64_t amount = 0;
  bool local = false;
  uint8_t r = 0, w = 0;  // as in region::Request
  bool session = false;  // it carries its client's token
  region::OnBehind on_behind{};
  region::Condition condition = region::Condition::none;  // of a set
  uint64_t lives_ms = 0;                                  // of set and expire; 0: for ever
  uint64_t dice = 0;                                      // whom to ask
};

enum class FaultKind : uint8_t {
  kill,            // SIGKILL and a new start
  power_loss,      // what was not synced may be gone, and nobody is told
  drain,           // SIGTERM and a new start
  pause,           // SIGSTOP and SIGCONT
  cut_pair,        // two machines
  cut_one_way,     // what one of them sends to the other
  isolate,         // a machine from all others
  cut_regions,     // two regions
  isolate_region,  // a region from all others
  loss,            // frames are lost, and in some seeds doubled and reordered
  clog,            // everything that a machine sends or receives takes longer
  wall_clock,      // it is set to another time
  drift,           // a machine's clocks run fast or slow
  slow_disk,
  full_disk,
  failed_sync,
  older_disk,      // a kill, and a start from an older copy
  lost_disk,       // a kill, and a start from nothing
  flipped_row,     // a bit of a row in a checkpoint
  flipped_record,  // of the log, or of rows that a checkpoint had written together, found at the next start
  kill_region,
  lose_region,     // all its machines and disks, for good
  return_region,   // all its machines and disks, and they begin again with nothing
  lost_disks,      // W disks of a partition at once, and their machines begin again with nothing
  cloned_disk,     // a second process, on a copy of a running one's disk
  stranded_link,   // one machine's connection to another carries nothing until it opens a new one
  large_frames,    // of one machine's region, to it or from it or both, get stuck; small ones pass
  deaf,            // a machine receives nothing of its region, and goes on sending
  hanging_disk,    // syncs take as long as the fault lasts
  stutter,         // SIGSTOP and SIGCONT again and again
  change_ring,     // another topology file is applied: nodes come and go, other quorums, or back again
  blackout,        // the power of a region fails, or of all, and one machine of each stays away for long
  add_region,      // a spare region joins
  remove_region,   // while it runs, or that is taken back
  give_up_region,  // it burns down or still runs, and the cluster goes on without it
  count_
};
inline constexpr size_t kFaultKinds = static_cast<size_t>(FaultKind::count_);
std::string name_of(FaultKind kind);

struct PlannedFault {
  uint32_t id = 0;
  Instant at;
  Duration lasts;
  FaultKind kind{};
  uint32_t a = 0, b = 0;  // machines or regions
  uint64_t amount = 0;
};

inline constexpr Instant kPlanBegins{3'000'000'000};  // of operations and faults; the nodes start before
inline constexpr uint64_t kSmallBacklogBytes = 256;   // a threshold that makes backlog syncs common

// The roles of regions in stream_story.h. In a small cluster, one region has several roles.
struct StreamRegions {
  uint32_t doomed = 0;           // This region may leave the cluster.
  uint32_t heir = 0, other = 0;  // These regions stay.
};

struct Plan {
  uint64_t seed = 0;
  WorldOptions world;
  Instant ends;  // of operations and faults; then everything heals
  uint32_t clients = 0;
  bool clock_jumps = false;      // see ClockJumps
  uint64_t clocks_off_s = 0;     // what a jump of a wall clock is at most
  bool backup = false;           // see Scenario::backup
  uint32_t lasting_regions = 0;  // With a backup or streams, the first so many regions serve throughout.
  bool forgets_disks = false;  // The operator gives lost disks up at any time, even if they come back later.
  uint64_t old_clients_percent = 0;      // see Scenario::old_clients_percent
  bool scripts_in_transactions = false;  // Each script that may write is the only command of a transaction.
  std::optional<StreamRegions> streams;  // see Scenario::streams
  bool has_light_feed = false;  // The feed has few readers and writers, because other loads run beside it.
  bool has_extents = false;     // see extent_story.h
  bool changes_users = false;   // see user_story.h
  bool has_caches = false;      // see cache_story.h
  bool has_commits = false;     // see commit/story.h
  std::vector<PlannedOperation> operations;  // in the order of time
  std::vector<PlannedFault> faults;          // likewise
};

Plan make_plan(const Scenario& scenario, uint64_t seed);

// An old client guards nothing. Any other client guards its increments, and lets nodes guard its other
// writes.
bool is_old_client(const Plan& plan, uint32_t client);
bool has_fault(const Plan& plan, FaultKind kind);
inline bool has_right_clocks(const Plan& plan) {
  return !plan.clock_jumps && !has_fault(plan, FaultKind::wall_clock) && !has_fault(plan, FaultKind::drift);
}

// What is drawn for the cluster and the loads, for people.
std::string describe(const Plan& plan);
std::string describe(const PlannedFault& fault);

}  // namespace atolldb::sim
