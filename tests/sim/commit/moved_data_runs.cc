#include "tests/sim/commit/moved_data_runs.h"

#include <array>
#include <optional>
#include <set>

#include "region/request/moved_data.h"
#include "region/request/request_backup.h"
#include "region/request/versioned.h"
#include "tests/region/frames.h"
#include "tests/sim/commit/stage.h"
#include "topology/places.h"

namespace atolldb::sim {
namespace {

using region::CommitRole;

// Machine i of the first region coordinates the list `lists[i]`. The second region has the machines 3 to 5.
class MoveStage : public TwoPhaseStage {
 public:
  static constexpr uint32_t kSurvivor = 3;
  static constexpr const char *kFirstJob = "first-job", *kSecondJob = "second-job";

  explicit MoveStage(uint64_t seed, bool by_slots = true, uint32_t regions = 2)
      : MoveStage(move_options(seed, by_slots, regions)) {}
  explicit MoveStage(const WorldOptions& chosen) : TwoPhaseStage(chosen) {
    const bool by_slots = chosen.by_slots;
    for (int number = 0; std::ranges::count(lists, Bytes()) > 0; ++number) {
      expect(number < 1'000, "a node coordinates no partition");
      const Bytes list = "{list" + std::to_string(number) + "}";
      lists[set(0, by_slots ? list + "probe" : list, "")] = list;
      if (!by_slots) ask(0, "DEL " + list);
    }
  }

  // Returns a list of another group in the partition of `lists[index]`.
  Bytes list_beside(size_t index) const {
    const Placement& placement = world.revision().file.placement;
    for (int number = 0;; ++number) {
      Bytes list = "{beside" + std::to_string(number) + "}";
      if (placement.partition_of_key(Key(list)) == placement.partition_of_key(Key(lists[index]))) return list;
    }
  }
  void push(const Bytes& list, const Bytes& job) {
    ask(0, "RPUSH " + list + " " + job);
    run_ms(1'000);
  }
  static Bytes move(const Bytes& from, const Bytes& to) {
    return "LMOVE " + from + " " + to + " LEFT RIGHT\n";
  }
  // Returns when the transaction has come to its first request with this role, which is held back.
  Call hold(const Bytes& commands, CommitRole role) {
    Call call = start(0, "MULTI\n" + commands + "EXEC", [role](const region::Request& request) {
      return region::is_transaction(request.op) && region::commit_step_of(request).role == role;
    });
    expect(!call->held.empty(), "the transaction does not come to the expected step");
    run_ms(400);
    return call;
  }
  uint32_t coordinator_of(const region::Request& request) const {
    return static_cast<uint32_t>(std::ranges::find(lists, request.key.bytes()) - lists.begin());
  }
  uint32_t prepared_adder_of(const Call& call, uint32_t source) const {
    const auto is_adder = [&](const region::Request& request) {
      return region::is_transaction(request.op) &&
             region::commit_step_of(request).role == CommitRole::prepare && coordinator_of(request) != source;
    };
    return coordinator_of(*std::ranges::find_if(call->seen, is_adder));
  }
  // The machine's updates stop reaching the second region.
  void silence(uint32_t machine) {
    world.network().loses = [machine](uint32_t from, uint32_t to, BytesView) {
      return from == machine && to >= kSurvivor;
    };
  }

  void destroy_origin() {
    run_ms(1'500);
    for (uint32_t machine = 0; machine < kSurvivor; ++machine) world.kill(machine, true);
    world.network().loses = nullptr;
    run_ms(5'000);
  }
  void restart_survivors() {
    for (uint32_t machine = kSurvivor; machine < world.machines(); ++machine) {
      world.kill(machine, true);
      world.start(machine);
      run_ms(5'000);
    }
  }
  void take_steps(const std::function<bool()>& is_done) {
    region::RegionProgress progress;
    for (int round = 0; !is_done(); ++round) {
      expect(round < 200, "the change of the regions does not end: " + progress.waits());
      run_ms(300);
      world.apply_again();
      region::RegionReports reports;
      for (uint32_t machine = kSurvivor; machine < world.machines(); ++machine)
        if (world.running(machine)) reports[world.node(machine)] = world.report_on_regions(machine);
      if (const auto next = progress.note(world.revision(), reports)) world.take(*next, 0);
    }
    world.apply_again();
  }
  void give_up_origin() {
    topology::Topology file = world.revision().target();
    vacate(file, RegionId{0});
    expect(world.apply(file, 0, {RegionId{0}}), "the dead region cannot be given up");
    take_steps([this] { return !world.revision().changes_regions(); });
    const auto is_clean = [this] {
      for (uint32_t machine = kSurvivor; machine < 2 * kSurvivor; ++machine)
        if (stores_transaction_record(world, machine)) return false;
      return true;
    };
    expect(wait(is_clean, Duration::seconds(20)), "the survivors keep the records of a region that is gone");
  }

  size_t count_jobs(const Bytes& job, uint32_t machine = kSurvivor) {
    size_t count = 0;
    for (const Bytes& list : lists) {
      const Call read = start(machine, "LRANGE " + list + " 0 -1");
      await(read);
      expect(read->reply->is_done(), "a read has failed: " + read->reply->error);
      count += static_cast<size_t>(std::ranges::count(read->reply->words, job));
    }
    return count;
  }
  void expect_job(const Bytes& job, uint32_t machine = kSurvivor) {
    expect(count_jobs(job, machine) > 0, "the surviving region has lost " + job);
  }

  // Does what the command for giving up a region does. Returns the number of pieces that the nodes had.
  size_t write_back_moved_data(std::optional<uint32_t> through = {}) {
    const region::Request about_origin{.op = region::Op::moved_data, .value = "0"};
    std::vector<uint32_t> holders;
    std::vector<region::KeptRepair> repairs;
    for (uint32_t machine = kSurvivor; machine < world.machines(); ++machine)
      if (const Bytes bytes = call(machine, auto(about_origin)).value; !bytes.empty()) {
        holders.push_back(machine);
        repairs.push_back(
            region::decode_versioned<region::KeptRepair>(region::KeptRepair::kVersion, bytes, "").value());
      }
    if (have_all_additions_arrived(repairs, world.revision().state_of(RegionId{0})->safe_ms)) return 0;
    size_t pieces = 0;
    for (size_t i = 0; i < holders.size(); ++i) {
      region::Request first_page = about_origin;
      first_page.args = {
          {}, region::encode_versioned(region::KeptRepair::kVersion, superseded_copies(repairs[i], repairs))};
      for (const Bytes& bytes : call(holders[i], std::move(first_page)).values) {
        const crdt::Piece piece = region::decode_piece(bytes).value();
        call(through.value_or(holders[i]), region::put_back_request({.piece = piece, .time_ms = 1}));
        ++pieces;
      }
      call(holders[i], {.op = region::Op::drop_moved_data, .value = "0"});
    }
    return pieces;
  }

  static WorldOptions move_options(uint64_t seed, bool by_slots, uint32_t regions) {
    WorldOptions out = two_phase_options(seed, regions, false);
    out.partitions = 32;
    out.by_slots = by_slots;
    return out;
  }

  std::array<Bytes, 3> lists;
};

void expect_complete_swap(MoveStage& s) {
  s.destroy_origin();
  s.give_up_origin();
  for (const char* job : {MoveStage::kFirstJob, MoveStage::kSecondJob})
    expect(s.count_jobs(job) == 1, std::string("a swap has lost or doubled ") + job);
}

// Each of the two lists loses its job, and gains the other job.
MoveStage::Call hold_swap(MoveStage& s, CommitRole role) {
  s.push(s.lists[0], MoveStage::kFirstJob);
  s.push(s.lists[1], MoveStage::kSecondJob);
  return s.hold(s.move(s.lists[0], s.lists[1]) + s.move(s.lists[1], s.lists[0]), role);
}

}  // namespace

// Without slots, the updates of a partition have no order of their own.
void write_follows_move(uint64_t seed) {
  MoveStage s(seed, false);
  s.push(s.lists[0], MoveStage::kFirstJob);
  s.silence(1);
  for (const Bytes& line :
       {"RENAME " + s.lists[0] + " " + s.lists[1], "SET " + s.lists[0] + " new", "DEL " + s.lists[0]}) {
    s.ask(0, line);
    s.run_ms(100);
  }
  s.destroy_origin();
  s.expect_job(MoveStage::kFirstJob);
}

// The closed region stores the records of the region that is given up.
void origin_dies_during_removal(uint64_t seed) {
  constexpr RegionId kLeaving{2};
  MoveStage s(seed, true, 3);
  hold_swap(s, CommitRole::decide);
  s.destroy_origin();
  topology::Topology file = s.world.revision().target();
  vacate(file, kLeaving);
  expect(s.world.apply(file, 0), "the third region cannot be removed");
  s.take_steps([&] { return s.world.revision().step_of(kLeaving) == topology::RegionStep::closed; });
  s.give_up_origin();
  s.expect_job(MoveStage::kFirstJob);
}

void expiry_and_trim_are_removals(uint64_t seed) {
  MoveStage s(seed);
  const Bytes& key = s.lists[0];
  const auto is_move = [&](const Bytes& making, const Bytes& removal) {
    s.ask(0, "DEL " + key);
    s.ask(0, making);
    const MoveStage::Call call = s.hold(removal + "\nRPUSH " + s.lists[1] + " job\n", CommitRole::decide);
    const bool has_parts = !region::commit_step_of(call->held.front().request).parts.empty();
    s.decide(call);
    return has_parts;
  };
  const Bytes string = "SET " + key + " job", entry = "XADD " + key + " * field job";
  expect(is_move(string, "GETEX " + key + " PXAT 1"), "GETEX into the past is no removal");
  expect(is_move(string, "EXPIRE " + key + " 0 LT"), "a conditional EXPIRE into the past is no removal");
  expect(is_move("HSET " + key + " field job", "HPEXPIRE " + key + " 0 FIELDS 1 field"),
         "HPEXPIRE into the past is no removal");
  expect(is_move(entry, "XADD " + key + " NOMKSTREAM maxlen 1 * field new"), "a trimming XADD is no removal");
  expect(is_move(entry, "XADD " + key + " LIMIT 9 MAXLEN ~ 0 * field new"), "LIMIT hides a trim");
  expect(!is_move(entry, "XADD " + key + " * maxlen 1"), "a plain XADD is a removal");
}

// The source has the larger update, and would decide a transaction that moves nothing.
void move_loses_its_destination(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kFirstJob);
  Bytes members;
  for (int member = 0; member < 100; ++member) members += " member" + std::to_string(member);
  s.ask(0, "SADD " + s.lists[0] + "set" + members);
  const auto transaction = s.hold(
      s.move(s.lists[0], s.lists[1]) + "SREM " + s.lists[0] + "set" + members + "\n", CommitRole::decide);
  s.silence(1);
  s.decide(transaction);
  s.destroy_origin();
  s.expect_job(MoveStage::kFirstJob);
  s.give_up_origin();
  s.expect_job(MoveStage::kFirstJob);
}

void move_loses_second_destination(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kFirstJob + Bytes(" ") + MoveStage::kSecondJob);
  const auto transaction =
      s.hold(s.move(s.lists[0], s.lists[1]) + s.move(s.lists[0], s.lists[2]), CommitRole::decide);
  s.silence(s.prepared_adder_of(transaction, 0));
  s.decide(transaction);
  s.destroy_origin();
  s.expect_job(MoveStage::kFirstJob);
  s.expect_job(MoveStage::kSecondJob);
  s.give_up_origin();
  expect(s.count_jobs(MoveStage::kFirstJob) == 1 && s.count_jobs(MoveStage::kSecondJob) == 1,
         "the survivors do not complete a transaction whose decision they have");
}

void swap_loses_record(uint64_t seed) {
  MoveStage s(seed);
  const auto transaction = hold_swap(s, CommitRole::prepare);
  s.silence(s.coordinator_of(transaction->held.front().request));
  s.decide(transaction);
  expect_complete_swap(s);
}

void swap_loses_update(uint64_t seed) {
  MoveStage s(seed);
  const auto transaction = hold_swap(s, CommitRole::decide);
  s.silence(1 - s.coordinator_of(transaction->held.front().request));
  s.decide(transaction);
  expect_complete_swap(s);
}

// The overwrites would make the source's backlog travel as a sync (rule 42).
void move_lies_in_backlog(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kFirstJob);
  for (uint32_t link = 0; link < 9; ++link) s.world.cut(link / 3, 3 + link % 3);
  s.run_ms(5'000);
  for (int write = 0; write < 200; ++write) s.set(0, s.lists[0] + "probe", Bytes(500, 'x'));
  s.ask(0, s.move(s.lists[0], s.lists[1]));
  for (uint32_t machine = 3; machine < 6; ++machine) s.world.join(0, machine);
  s.run_ms(10'000);
  s.destroy_origin();
  s.expect_job(MoveStage::kFirstJob);
}

// The log of the source's coordinator has dropped a move, or its disk is newer than the move. With an odd
// seed, the origin dies when only the source is repaired.
void move_needs_repair(uint64_t seed) {
  WorldOptions options = MoveStage::move_options(seed, true, 2);
  const bool has_new_disk = seed % 4 >= 2;
  if (!has_new_disk)
    options.disk = {.memtable_bytes = 64U << 10, .log_segment_bytes = 64U << 10, .log_bytes_max = 256U << 10};
  MoveStage s(options);
  const Bytes deleted = s.lists[0] + "deleted";
  s.set(0, deleted, "value");
  s.push(s.lists[0], MoveStage::kFirstJob);
  for (uint32_t link = 0; link < 9; ++link) s.world.cut(link / 3, 3 + link % 3);
  s.ask(0, s.move(s.lists[0], s.lists[1]));
  s.ask(0, "DEL " + deleted);
  for (int write = 0; write < 300; ++write) s.set(0, s.lists[2] + "probe", Bytes(5'000, 'x'));
  if (has_new_disk) {
    s.world.kill(0, true);
    s.world.wipe(0);
    s.world.start(0);
  }
  s.run_ms(30'000);
  const bool is_interrupted = seed % 2 == 1;
  for (uint32_t link = 0; link < (is_interrupted ? 3 : 9); ++link) s.world.join(link / 3, 3 + link % 3);
  if (is_interrupted) s.silence(1);
  s.run_ms(30'000);
  if (seed % 8 >= 4) s.restart_survivors();
  s.destroy_origin();
  s.give_up_origin();
  const size_t pieces = s.write_back_moved_data();
  s.expect_job(MoveStage::kFirstJob);
  expect(is_interrupted || pieces == 0, "copies outlast their repair");
  expect(s.ask(MoveStage::kSurvivor, "EXISTS " + deleted) == "0",
         "a deleted key comes back with the moved data");
}

namespace {
// The machine's log lacks all updates afterwards, so its partitions can reach the other region only by syncs.
void replace_disk(MoveStage& s, uint32_t machine) {
  for (int write = 0; write < 300; ++write) s.set(0, s.lists[2] + "probe", Bytes(5'000, 'x'));
  s.world.kill(machine, true);
  s.world.wipe(machine);
  s.world.start(machine);
  s.run_ms(30'000);
}

void cut_regions(MoveStage& s) {
  for (uint32_t link = 0; link < 9; ++link) s.world.cut(link / 3, MoveStage::kSurvivor + link % 3);
}

// Only the origin's machines below `machines` reach the other region again.
void repair_partly(MoveStage& s, uint32_t machines) {
  for (uint32_t link = 0; link < 3 * machines; ++link)
    s.world.join(link / 3, MoveStage::kSurvivor + link % 3);
  s.run_ms(30'000);
}

void expect_recovered_job(MoveStage& s) {
  s.destroy_origin();
  s.give_up_origin();
  for (const Bytes& list : s.lists)
    expect(!s.ask(MoveStage::kSurvivor, "LRANGE " + list + " 0 -1").contains(MoveStage::kFirstJob),
           "the repair has left the job in " + list);
  s.write_back_moved_data();
  s.expect_job(MoveStage::kFirstJob);
}
}  // namespace

// The job passes through the second list, whose coordinator needs a sync. The first list's stream then finds
// its prerequisite, although the job is in the third list, which never arrives.
void move_passes_repair(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kFirstJob);
  cut_regions(s);
  s.ask(0, s.move(s.lists[0], s.lists[1]));
  s.ask(0, s.move(s.lists[1], s.lists[2]));
  replace_disk(s, 1);
  repair_partly(s, 2);
  if (seed % 2 == 1) s.restart_survivors();
  expect_recovered_job(s);
}

// The job moves to another list of its group before it leaves the partition.
void inner_move_precedes_repair(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kFirstJob);
  cut_regions(s);
  s.ask(0, s.move(s.lists[0], s.lists[0] + "active"));
  s.ask(0, s.move(s.lists[0] + "active", s.lists[1]));
  replace_disk(s, 0);
  repair_partly(s, 1);
  expect_recovered_job(s);
}

// A replica is down while its region finishes a job. One sync then brings that removal and the origin's move.
void replica_lags_in_repair(uint64_t seed) {
  WorldOptions options = MoveStage::move_options(seed, true, 2);
  options.disk = {.memtable_bytes = 64U << 10, .log_segment_bytes = 64U << 10, .log_bytes_max = 256U << 10};
  MoveStage s(options);
  s.push(s.lists[0], MoveStage::kFirstJob + Bytes(" ") + MoveStage::kSecondJob);
  cut_regions(s);
  s.world.kill(5, true);
  s.run_ms(5'000);
  s.ask(MoveStage::kSurvivor, "RPOP " + s.lists[0]);
  for (int write = 0; write < 300; ++write)
    s.set(MoveStage::kSurvivor, s.lists[2] + "probe", Bytes(5'000, 'x'));
  s.ask(0, s.move(s.lists[0], s.lists[1]));
  replace_disk(s, 0);
  repair_partly(s, 1);
  s.world.start(5);
  s.run_ms(20'000);
  expect_recovered_job(s);
  expect(s.count_jobs(MoveStage::kSecondJob) == 0, "a job that the survivors have finished is written back");
}

// The third region has never had the job. It gets the source from the origin, and passes that sync on.
void region_lags_in_repair(uint64_t seed) {
  constexpr uint32_t kLagging = 6;
  WorldOptions options = MoveStage::move_options(seed, true, 3);
  options.disk = {.memtable_bytes = 64U << 10, .log_segment_bytes = 64U << 10, .log_bytes_max = 256U << 10};
  MoveStage s(options);
  for (uint32_t link = 0; link < 3 * kLagging; ++link) s.world.cut(link / 3, kLagging + link % 3);
  s.push(s.lists[0], MoveStage::kFirstJob);
  cut_regions(s);
  s.ask(0, s.move(s.lists[0], s.lists[1]));
  replace_disk(s, 0);
  for (uint32_t machine = kLagging; machine < kLagging + 3; ++machine) s.world.join(0, machine);
  s.run_ms(30'000);
  for (uint32_t link = 9; link < 3 * kLagging; ++link) s.world.join(link / 3, kLagging + link % 3);
  expect_recovered_job(s);
}

// The second region writes the job, which the origin then moves on twice. The third region gets the removal
// from the first list before the job itself, and passes that removal on by a sync. Before or after that
// removal, the third region gets the first list's partition by a sync from the origin.
static void overtake_value(MoveStage& s, bool is_sync_first) {
  constexpr uint32_t kThird = 6;
  const auto join_third = [&s](uint32_t first, uint32_t end) {
    for (uint32_t link = 3 * first; link < 3 * end; ++link) s.world.join(link / 3, kThird + link % 3);
  };
  const auto connect_first_list = [&] {
    join_third(0, 1);
    s.run_ms(30'000);
    for (uint32_t machine = kThird; machine < kThird + 3; ++machine) s.world.cut(0, machine);
  };
  const auto sync_first_list = [&] {
    s.ask(0, s.move(s.lists[0], s.lists[1]));
    replace_disk(s, 0);
    connect_first_list();
  };
  s.push(s.lists[0], MoveStage::kSecondJob);
  for (uint32_t link = 0; link < 3 * kThird; ++link) s.world.cut(link / 3, kThird + link % 3);
  if (is_sync_first) sync_first_list();
  s.ask(MoveStage::kSurvivor, "RPUSH " + s.lists[0] + " " + MoveStage::kFirstJob);
  s.run_ms(2'000);
  cut_regions(s);
  for (const size_t from : {0U, 1U})
    s.ask(0, "LMOVE " + s.lists[from] + " " + s.lists[from + 1] + " RIGHT RIGHT");
  replace_disk(s, 1);
  join_third(1, 2);
  s.run_ms(30'000);
  connect_first_list();
  if (!is_sync_first) sync_first_list();
  s.destroy_origin();
  join_third(MoveStage::kSurvivor, kThird);
  s.give_up_origin();  // With some seeds, no sync is needed, and the job stays in the second list.
}

void removal_overtakes_value(uint64_t seed) {
  MoveStage s(seed, true, 3);
  overtake_value(s, true);
  s.write_back_moved_data();
  s.expect_job(MoveStage::kFirstJob);
}

// The node that has got the origin's sync erases the partition, as it would after a change of the ring. Here,
// the cause is a damaged row, and the node cannot fetch the partition again.
void overtaken_partition_is_erased(uint64_t seed) {
  MoveStage s(seed, true, 3);
  overtake_value(s, false);
  const Bytes probe = s.lists[0] + "probe";
  constexpr uint32_t kDirect = 2 * MoveStage::kSurvivor;
  for (int key = 0; s.world.disk(kDirect).row_keys().empty(); ++key) {
    expect(key < 1'000, "the node makes no checkpoint");
    s.set(kDirect, "filler" + std::to_string(key), Bytes(50'000, 'x'));
  }
  s.world.network().loses = [](uint32_t from, uint32_t, BytesView frame) {
    return from == kDirect && testing::has(frame, region::MessageType::pull);
  };
  for (const Bytes& row : s.world.disk(kDirect).row_keys())
    if (row.contains(probe)) s.world.disk(kDirect).damage_row(row);
  region::Request read{.op = region::Op::get, .key = Key(probe)};
  read.local = true;
  s.world.request(kDirect, std::move(read), [](const region::Response*) {});
  s.run_ms(10'000);
  expect(!s.world.has_vote(kDirect), "the partition is not erased");
  s.write_back_moved_data();
  s.expect_job(MoveStage::kFirstJob);
}

// One survivor gets the first list's partition by a sync from the origin, and is then cut off. It still holds
// the job when the other survivors lose that job to a later move.
void witness_of_repair_lags(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kSecondJob);
  s.push(s.lists[0], MoveStage::kFirstJob);
  const uint32_t witness = s.set(MoveStage::kSurvivor, s.lists[0] + "probe", "");
  cut_regions(s);
  s.ask(0, s.move(s.lists[0], s.lists[1]));
  replace_disk(s, 0);
  repair_partly(s, 1);
  for (uint32_t machine = MoveStage::kSurvivor; machine < s.world.machines(); ++machine) {
    s.world.cut(0, machine);
    if (machine != witness) s.world.cut(witness, machine);
  }
  for (const size_t from : {0U, 1U})
    s.ask(0, "LMOVE " + s.lists[from] + " " + s.lists[from + 1] + " RIGHT RIGHT");
  replace_disk(s, 1);
  for (const uint32_t origin : {1U, 0U}) {
    for (uint32_t machine = MoveStage::kSurvivor; machine < s.world.machines(); ++machine)
      if (machine != witness) s.world.join(origin, machine);
    s.run_ms(30'000);
  }
  s.destroy_origin();
  s.give_up_origin();
  const uint32_t other = witness == MoveStage::kSurvivor ? witness + 1 : MoveStage::kSurvivor;
  s.write_back_moved_data(other);
  s.expect_job(MoveStage::kFirstJob, other);
}

// The move begins when a sync has been offered for the source's backlog, and before the sync is pulled.
void move_follows_offer(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kFirstJob);
  for (uint32_t link = 0; link < 9; ++link) s.world.cut(link / 3, 3 + link % 3);
  s.run_ms(5'000);
  for (int write = 0; write < 200; ++write) s.set(0, s.lists[0] + "probe", Bytes(500, 'x'));
  bool is_pulled = false;
  s.world.network().loses = [&is_pulled](uint32_t from, uint32_t to, BytesView frame) {
    const bool pulls =
        from >= MoveStage::kSurvivor && to == 0 && testing::has(frame, region::MessageType::pull);
    is_pulled = is_pulled || pulls;
    return pulls;
  };
  for (uint32_t machine = 3; machine < 6; ++machine) s.world.join(0, machine);
  expect(s.world.run_until([&] { return is_pulled; }, Duration::seconds(20)), "no sync is offered");
  s.ask(0, s.move(s.lists[0], s.lists[1]));
  s.world.network().loses = nullptr;
  s.run_ms(10'000);
  s.destroy_origin();
  s.expect_job(MoveStage::kFirstJob);
}

// Two large jobs move in opposite directions. The first job's addition is lost on its way, so it arrives
// behind the second job's removal. That removal awaits an addition which stands behind the first removal.
void moves_wait_in_circle(uint64_t seed) {
  MoveStage s(seed);
  const Bytes first = MoveStage::kFirstJob + Bytes(20'000, 'x');
  const Bytes second = MoveStage::kSecondJob + Bytes(20'000, 'x');
  const Bytes near = s.list_beside(0), far = s.list_beside(1);
  s.push(s.lists[0], first);
  s.push(far, second);
  const auto later = s.hold(s.move(far, near), CommitRole::decide);
  s.world.network().loses = [](uint32_t from, uint32_t to, BytesView frame) {
    return from == 1 && to >= MoveStage::kSurvivor && frame.contains(MoveStage::kFirstJob);
  };
  s.ask(0, s.move(s.lists[0], s.lists[1]));
  s.decide(later);
  s.run_ms(400);
  s.world.network().loses = nullptr;
  s.run_ms(20'000);
  s.destroy_origin();
  expect(s.ask(MoveStage::kSurvivor, "EXISTS " + s.lists[0] + " " + far) == "0",
         "the updates of two moves wait for each other");
}

// The destination's coordinator in the second region has merged the job, and fails before it can commit it.
void destination_is_uncommitted(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kFirstJob);
  const uint32_t source_at = s.set(MoveStage::kSurvivor, s.lists[0] + "probe", "");
  const size_t destination = s.set(MoveStage::kSurvivor, s.lists[1] + "probe", "") != source_at ? 1 : 2;
  const uint32_t destination_at = s.set(MoveStage::kSurvivor, s.lists[destination] + "probe", "");
  expect(destination_at != source_at, "one node coordinates all lists");
  s.run_ms(1'000);
  s.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    return from == destination_at && frame.find(MoveStage::kFirstJob) != BytesView::npos;
  };
  s.ask(0, s.move(s.lists[0], s.lists[destination]));
  s.run_ms(1'200);
  s.world.kill(destination_at, true);
  for (uint32_t machine = 0; machine < MoveStage::kSurvivor; ++machine) s.world.kill(machine, true);
  s.run_ms(5'000);
  s.expect_job(MoveStage::kFirstJob, source_at);
}

// The origin loses all its disks while the removal waits in the second region. It recovers the source's
// record from there, and aborts the transaction under the dot that the removal has.
void origin_loses_prerequisite(uint64_t seed) {
  MoveStage s(seed);
  s.push(s.lists[0], MoveStage::kFirstJob);
  const auto transaction = s.hold(s.move(s.lists[0], s.lists[1]), CommitRole::decide);
  s.silence(1);
  s.decide(transaction);
  s.run_ms(400);
  for (uint32_t machine = 0; machine < MoveStage::kSurvivor; ++machine) {
    s.world.kill(machine, true);
    s.world.wipe(machine);
  }
  s.settle();
  for (const uint32_t machine : {0U, MoveStage::kSurvivor})
    expect(s.count_jobs(MoveStage::kFirstJob, machine) == 1, "a job is lost or doubled");
}

}  // namespace atolldb::sim
