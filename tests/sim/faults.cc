#include "tests/sim/faults.h"

#include <algorithm>

#include "crdt/rows/row_key.h"

namespace atolldb::sim {

void FaultCounts::add(const FaultCounts& other) {
  for (size_t i = 0; i < kFaultKinds; ++i) {
    done[i] += other.done[i];
    left_out[i] += other.left_out[i];
  }
  crashes += other.crashes;
}

namespace {
// With strict disks a node that restarts waits for every other one, and where rings change, other quorums
// count later.
bool spares_one(const WorldOptions& options, const Plan& plan) {
  if (options.strict_disks || options.spares > 0) return false;
  const auto changes = [](const PlannedFault& fault) { return fault.kind == FaultKind::change_ring; };
  if (std::ranges::any_of(plan.faults, changes)) return false;
  const uint32_t n = std::min(options.n, options.nodes);
  return n > 1 && n - 1 >= std::max({std::min(options.w, n), std::min(options.r, n), n - options.w + 1});
}
}  // namespace

Faults::Faults(World& world, const Plan& plan)
    : world_(world),
      plan_(plan),
      lost_(world.options().regions),
      calm_(world.options().regions, spares_one(world.options(), plan)),
      memoryless_(world.machines()) {
  if (!plan.faults.empty()) world_.at(plan.faults[0].at, [this] { due(0); });
  world_.network().on_stuck = [this](Instant now, uint32_t, uint32_t to) {
    calm_.feel(now, world_.region_of(to));
  };
  const bool copies = std::any_of(plan.faults.begin(), plan.faults.end(),
                                  [](const PlannedFault& f) { return f.kind == FaultKind::older_disk; });
  if (copies) snapshot();
  follow_steps();
}

// Older copies of disks are made now and then, of running machines too.
void Faults::snapshot() {
  if (healing_) return;
  Prng dice(static_cast<uint64_t>(world_.now().ns) ^ plan_.seed);
  const auto machine = static_cast<uint32_t>(dice.below(world_.machines()));
  if (!lost_[world_.region_of(machine)]) images_.insert_or_assign(machine, world_.image(machine));
  world_.at(world_.now() + Duration::millis(200 + static_cast<int64_t>(dice.below(2'000))),
            [this] { snapshot(); });
}

void Faults::due(size_t index) {
  if (healing_) return;
  if (++next_ < plan_.faults.size()) world_.at(plan_.faults[next_].at, [this, next = next_] { due(next); });
  const PlannedFault& fault = plan_.faults[index];
  const auto kind = static_cast<size_t>(fault.kind);
  if (!commit(fault)) {
    ++counts_.left_out[kind];
    return;
  }
  ++counts_.done[kind];
  if (on_fault) on_fault(fault);
}

bool Faults::commit(const PlannedFault& fault) {
  if (needs_peace()) return false;
  switch (fault.kind) {
    case FaultKind::kill:
    case FaultKind::power_loss:
    case FaultKind::drain:
    case FaultKind::pause:
      return crash(fault);
    case FaultKind::cut_pair:
    case FaultKind::cut_one_way:
    case FaultKind::isolate:
      return cut_machines(fault);
    case FaultKind::stranded_link:
      return strand_link(fault);
    case FaultKind::cut_regions:
    case FaultKind::isolate_region:
      return cut_places(fault);
    case FaultKind::loss:
    case FaultKind::clog:
    case FaultKind::wall_clock:
    case FaultKind::drift:
    case FaultKind::slow_disk:
    case FaultKind::full_disk:
    case FaultKind::failed_sync:
      return trouble(fault);
    case FaultKind::older_disk:
    case FaultKind::lost_disk:
    case FaultKind::flipped_row:
    case FaultKind::flipped_record:
      return lose_memory(fault);
    case FaultKind::kill_region:
      return kill_region(fault);
    case FaultKind::blackout:
      return black_out(fault);
    case FaultKind::lose_region:
      return lose_region(fault);
    case FaultKind::return_region:
      return return_region(fault);
    case FaultKind::lost_disks:
      return lose_disks(fault);
    case FaultKind::cloned_disk:
      return clone_disk(fault);
    case FaultKind::change_ring:
      return change_ring(fault);
    case FaultKind::add_region:
      return add_region(fault);
    case FaultKind::remove_region:
      return remove_region(fault);
    case FaultKind::give_up_region:
      return give_up_region(fault);
    case FaultKind::large_frames:
    case FaultKind::deaf:
    case FaultKind::hanging_disk:
    case FaultKind::stutter:
      return half_break(fault);
    case FaultKind::count_:
      break;
  }
  return false;
}

void Faults::lasting(const PlannedFault& fault, std::function<void()>&& undo) {
  const uint64_t number = next_undo_++;
  undo_.emplace(number, std::move(undo));
  world_.at(world_.now() + fault.lasts, [this, number] {
    const auto at = undo_.find(number);
    if (at == undo_.end()) return;
    const auto call = std::move(at->second);
    undo_.erase(at);
    call();
  });
}

void Faults::start_later(const PlannedFault& fault, uint32_t machine) {
  harm(machine, true);
  lasting(fault, [this, machine] {
    harm(machine, false);
    if (world_.draining(machine)) world_.kill(machine, false);  // it took longer than people wait
    revive(machine);
  });
}

void Faults::revive(uint32_t machine) {
  if (!world_.running(machine) && !lost_[world_.region_of(machine)] && world_.belongs(machine))
    world_.start(machine);
}

bool Faults::crash(const PlannedFault& fault) {
  const uint32_t machine = fault.a;
  if (!world_.serves(machine) || region_is_settling(world_.region_of(machine))) return false;
  if (fault.kind == FaultKind::pause) {
    harm(machine, true);
    half_broken_.insert(machine);  // its next process may come before the end of this
    world_.pause(machine);
    lasting(fault, [this, machine] {
      half_broken_.extract(machine);
      world_.resume(machine);
      harm(machine, false);
    });
    return true;
  }
  start_later(fault, machine);
  if (fault.kind == FaultKind::drain)
    world_.drain(machine);
  else
    world_.kill(machine, fault.kind == FaultKind::power_loss);
  ++counts_.crashes;
  return true;
}

bool Faults::cut_machines(const PlannedFault& fault) {
  const uint32_t a = fault.a, b = fault.b;
  const uint32_t region = world_.region_of(a), other_region = world_.region_of(b);
  if (region_is_settling(region) || region_is_settling(other_region)) return false;
  if (fault.kind == FaultKind::isolate) {
    harm(a, true);
    for (uint32_t other = 0; other < world_.machines(); ++other)
      if (other != a) world_.cut(a, other);
    lasting(fault, [this, a] {
      for (uint32_t other = 0; other < world_.machines(); ++other)
        if (other != a) world_.join(a, other);
      harm(a, false);
    });
    return true;
  }
  if (a == b) return false;
  const bool both = fault.kind == FaultKind::cut_pair;
  const bool inside = region == other_region;
  if (inside) disturb(region, true);
  world_.cut(a, b, both);
  lasting(fault, [this, a, b, both, inside, region] {
    world_.join(a, b, both);
    if (inside) disturb(region, false);
  });
  return true;
}

bool Faults::cut_places(const PlannedFault& fault) {
  const auto apart = [this, &fault](uint32_t x, uint32_t y) {
    const uint32_t rx = world_.region_of(x), ry = world_.region_of(y);
    if (rx == ry) return false;
    if (fault.kind == FaultKind::isolate_region) return rx == fault.a || ry == fault.a;
    return (rx == fault.a && ry == fault.b) || (rx == fault.b && ry == fault.a);
  };
  if (fault.kind == FaultKind::cut_regions && fault.a == fault.b) return false;
  std::vector<std::pair<uint32_t, uint32_t>> pairs;
  for (uint32_t x = 0; x < world_.machines(); ++x)
    for (uint32_t y = 0; y < x; ++y)
      if (apart(x, y)) pairs.emplace_back(x, y);
  for (const auto& [x, y] : pairs) world_.cut(x, y);
  lasting(fault, [this, pairs] {
    for (const auto& [x, y] : pairs) world_.join(x, y);
  });
  return true;
}

void Faults::fail_disk(uint32_t machine, Prng& dice) {
  storage::VirtualDisk& disk = world_.disk(machine);
  switch (dice.below(4)) {
    case 0:
      disk.failing_writes = 1;
      break;
    case 1:
      disk.failing_checkpoints = 1;
      break;
    default:
      disk.failing_syncs = 1 + static_cast<uint32_t>(dice.below(3));
  }
}

void Faults::mend_disk(uint32_t machine) {
  storage::VirtualDisk& disk = world_.disk(machine);
  disk.failing_writes = disk.failing_syncs = disk.failing_checkpoints = 0;
}

bool Faults::damage_row(uint32_t machine, Prng& dice) {
  const auto keys = world_.disk(machine).row_keys();
  if (keys.empty()) return false;
  const Bytes& key = keys[dice.below(keys.size())];
  world_.facts().note_deviation(machine, crdt::partition_of(key));
  return world_.disk(machine).damage_row(key);
}

// As when a checkpoint does not verify: what lay between two rows is not known.
bool Faults::lose_rows(uint32_t machine, Prng& dice) {
  const auto keys = world_.disk(machine).row_keys();
  if (keys.empty()) return false;
  const size_t first = dice.below(keys.size());
  const size_t end = std::min(first + 1 + dice.below(20), keys.size());
  for (size_t i = first; i < end; ++i) world_.facts().note_deviation(machine, crdt::partition_of(keys[i]));
  world_.disk(machine).lose_rows(keys[first], end < keys.size() ? keys[end] : keys.back() + '\0');
  return true;
}

// A bit anywhere in the log's files.
bool Faults::damage_log(uint32_t machine, Prng& dice) {
  const auto files = world_.disk(machine).files();
  if (files.empty()) return false;
  const auto& [path, bytes] = files[dice.below(files.size())];
  return bytes > 0 && world_.disk(machine).flip_bit(path, dice.below(bytes * 8));
}

bool Faults::trouble(const PlannedFault& fault) {
  const uint32_t machine = fault.a, region = world_.region_of(machine);
  Prng dice(fault.amount);
  switch (fault.kind) {
    case FaultKind::loss: {
      for (uint32_t r = 0; r < world_.options().regions; ++r) disturb(r, true);
      world_.network().rates = {static_cast<uint32_t>(dice.below(100)), static_cast<uint32_t>(dice.below(80)),
                                static_cast<uint32_t>(dice.below(150))};
      lasting(fault, [this] {
        world_.network().rates = {};
        for (uint32_t r = 0; r < world_.options().regions; ++r) disturb(r, false);
      });
      return true;
    }
    case FaultKind::clog:
      harm(machine, true);
      half_broken_.insert(machine);
      world_.network().clog(machine, Duration::micros(static_cast<int64_t>(dice.below(400'000))));
      lasting(fault, [this, machine] {
        half_broken_.extract(machine);
        world_.network().clog(machine, {});
        harm(machine, false);
      });
      return true;
    case FaultKind::wall_clock:
      world_.clock(machine).set_wall_offset(static_cast<int64_t>(dice.below(2 * plan_.clocks_off_s * 1000)) -
                                            static_cast<int64_t>(plan_.clocks_off_s) * 1000);
      return true;
    case FaultKind::drift:
      world_.clock(machine).set_drift(world_.now(), static_cast<int64_t>(dice.below(2'001)) - 1'000);
      return true;
    case FaultKind::slow_disk:
      harm(machine, true);
      half_broken_.insert(machine);
      world_.set_sync_time(machine, Duration::millis(1 + static_cast<int64_t>(dice.below(1'500))));
      if (dice.chance(1, 4)) {  // Instead of the syncs, a merge is slow, so the store throttles writes.
        world_.set_sync_time(machine, Duration::millis(5));
        world_.disk(machine).merge_steps = UINT32_MAX;
        world_.disk(machine).merge_blocks_checkpoints = dice.chance(1, 2);
      }
      lasting(fault, [this, machine] {
        half_broken_.extract(machine);
        world_.disk(machine).merge_steps = 0;
        world_.set_sync_time(machine, world_.options().sync_time);
        harm(machine, false);
      });
      return true;
    case FaultKind::full_disk:
      harm(machine, true);
      // Some room is left, so that it ends in the middle of something.
      world_.disk(machine).capacity_bytes =
          world_.disk(machine).used_bytes() + dice.below(dice.chance(1, 2) ? 300'000 : 100);
      lasting(fault, [this, machine] {
        world_.disk(machine).capacity_bytes = UINT64_MAX;
        harm(machine, false);
        // What was to start on the full disk could not.
        if (world_.fatal(machine)) revive(machine);
      });
      return true;
    case FaultKind::failed_sync:
      if (!world_.serves(machine) || region_is_settling(region)) return false;
      fail_disk(machine, dice);
      harm(machine, true);
      lasting(fault, [this, machine] {  // the node has stopped by itself, if it had anything to sync
        mend_disk(machine);
        harm(machine, false);
        revive(machine);
      });
      ++counts_.crashes;
      return true;
    default:
      return false;
  }
}

// -- what takes a disk's memory

// A replica that lost its memory has to be noticed by the others, and has to find enough of them that vote:
// docs/internals/replication.md, rules 15 and 16. So one more may go where in every partition of its W-1 stay
// whole and as many vote as a complete exchange needs; and only while all others can be asked, unless the
// topology makes it wait for them (strict_disks).
bool Faults::may_lose_memory(uint32_t machine) {
  const WorldOptions& options = world_.options();
  const uint32_t region = world_.region_of(machine);
  for (uint32_t i = 0; i < world_.machines(); ++i)
    if (memoryless_[i] && world_.region_of(i) == region && world_.has_vote(i)) memoryless_[i] = false;
  std::erase_if(latent_, [this](const auto& item) {
    return world_.facts().resets(item.first) > item.second && world_.has_vote(item.first);
  });
  for (uint32_t p = 0; p < options.partitions; ++p)
    for (const region::RingMembers& ring : world_.members(region, PartitionId{static_cast<uint16_t>(p)})) {
      const auto is = [&](const auto& test) {
        return std::ranges::count_if(ring.nodes, [&](NodeNumber node) { return test(world_.machine(node)); });
      };
      if (is([&](uint32_t i) { return i == machine; }) == 0) continue;
      const auto gone = is([&](uint32_t i) { return i == machine || memoryless_[i] || latent_.contains(i); });
      if (gone > int64_t{ring.w} - 1 || ring.n() - gone < std::min(ring.n() - 1, ring.alone())) return false;
    }
  if (options.strict_disks) return true;
  for (uint32_t j = 0; j < options.nodes; ++j) {
    const uint32_t other = world_.machine(region, j);
    if (other == machine || !world_.belongs(other)) continue;
    if (!world_.has_vote(other) || world_.paused(other) || world_.network().blocked(machine, other) ||
        world_.network().blocked(other, machine))
      return false;
  }
  return true;
}

// A disk that is not the latest is noticed by its peers while the node joins; they are left in peace until
// then.
bool Faults::region_is_settling(uint32_t region) {
  if (world_.options().strict_disks) return false;
  for (uint32_t j = 0; j < world_.options().nodes; ++j) {
    const uint32_t machine = world_.machine(region, j);
    if (!memoryless_[machine] || !world_.belongs(machine)) continue;
    if (world_.has_vote(machine)) {
      memoryless_[machine] = false;
      continue;
    }
    return true;
  }
  return false;
}

bool Faults::lose_memory(const PlannedFault& fault) {
  const uint32_t machine = fault.a, region = world_.region_of(machine);
  if (absent(region) || !world_.belongs(machine) || !world_.serves(machine) || !world_.has_vote(machine))
    return false;
  if (!may_lose_memory(machine)) return false;
  Prng dice(fault.amount);
  if (fault.kind == FaultKind::flipped_row) {
    if (!damage_row(machine, dice)) return false;
    latent_[machine] = world_.facts().resets(machine);
    world_.facts().note_damaged(machine);
    memory_lost_ = true;
    disturb(region, true);  // until the end: it may be met at any time
    return true;
  }
  if (fault.kind == FaultKind::older_disk && !images_.contains(machine)) return false;
  world_.kill(machine, true);
  ++counts_.crashes;
  if (fault.kind == FaultKind::older_disk)
    world_.restore(machine, images_.at(machine));
  else if (fault.kind == FaultKind::lost_disk)
    world_.wipe(machine);
  else if (!(dice.chance(1, 3) ? lose_rows(machine, dice) : damage_log(machine, dice)))
    return start_later(fault, machine), true;  // nothing that could be damaged: a power loss
  world_.facts().note_gone(world_.now(), machine);
  images_.erase(machine);
  memoryless_[machine] = memory_lost_ = true;
  disturb(region, true);
  world_.start(machine);
  lasting(fault, [this, machine] { calm_when_remembered(machine); });
  return true;
}

// Whatever a machine of the region has, every machine of the other regions has, too.
bool Faults::nothing_of_its_own(uint32_t region) const {
  for (uint32_t p = 0; p < world_.options().partitions; ++p) {
    const PartitionId partition{static_cast<uint16_t>(p)};
    crdt::DotSet had;
    for (const NodeNumber node : world_.ring(region).replicas(partition))
      had.join(world_.facts().had(world_.machine(node), partition));
    for (uint32_t r = 0; r < world_.options().regions; ++r) {
      if (r == region || absent(r)) continue;
      for (const NodeNumber node : world_.ring(r).replicas(partition))
        if (!world_.facts().synced(world_.machine(node), partition).covers(had)) return false;
    }
  }
  return true;
}

// All disks of a region at once (docs/internals/replication.md, rule 16). What only it had would be gone, and
// nobody could tell an empty disk from a new one where no other region can be reached: so it happens where
// nothing is its own, and its machines come back when all others can be asked, and are left in peace until
// then.
bool Faults::return_region(const PlannedFault& fault) {
  const uint32_t region = fault.a;
  if (world_.revision().moves() || world_.revision().changes_regions() || absent(region) ||
      !another_serves(region) || !all_within_reach() || !nothing_of_its_own(region))
    return false;
  std::vector<uint32_t> machines;
  for (uint32_t j = 0; j < world_.options().nodes; ++j)
    if (world_.belongs(world_.machine(region, j))) machines.push_back(world_.machine(region, j));
  lose_until_all_is_well(fault, machines);
  return true;
}

// W disks of a partition's replicas, while others stay that have all that was on them. Too few are left with
// a vote for anybody to regain one in the ordinary way (docs/internals/replication.md, rule 16).
bool Faults::lose_disks(const PlannedFault& fault) {
  const WorldOptions& options = world_.options();
  const uint32_t region = fault.a;
  if (!serves_clients(region)) return false;
  const region::RingMembers ring = world_.members(region, PartitionId{0}).front();
  const uint32_t n = ring.n(), w = ring.w;
  if (w == n || world_.revision().moves() || !all_within_reach()) return false;
  if (awaits_lost_region() && !another_serves(region)) return false;  // they are asked, too
  Prng dice(fault.amount);
  const PartitionId partition{static_cast<uint16_t>(dice.below(options.partitions))};
  const auto& replicas = world_.ring(region).replicas(partition);
  const auto first = static_cast<uint32_t>(dice.below(n));
  std::vector<uint32_t> gone;
  for (uint32_t k = 0; k < w; ++k) gone.push_back(world_.machine(replicas[(first + k) % n]));
  if (!others_have_it(region, gone)) return false;
  lose_until_all_is_well(fault, gone);
  return true;
}

// The region's other machines, and none of those has a damaged row that nobody has met.
bool Faults::others_have_it(uint32_t region, const std::vector<uint32_t>& gone) const {
  const auto stays = [&](uint32_t machine) {
    return std::find(gone.begin(), gone.end(), machine) == gone.end();
  };
  for (const auto& [machine, resets] : latent_)
    if (world_.region_of(machine) == region && stays(machine)) return false;
  for (uint32_t p = 0; p < world_.options().partitions; ++p) {
    const PartitionId partition{static_cast<uint16_t>(p)};
    crdt::DotSet had, kept;
    for (const NodeNumber node : world_.ring(region).replicas(partition)) {
      const uint32_t machine = world_.machine(node);
      if (stays(machine))
        kept.join(world_.facts().synced(machine, partition));
      else
        had.join(world_.facts().had(machine, partition));
    }
    if (!kept.covers(had)) return false;
  }
  return true;
}

// Machines of one region. Nothing else happens to anybody until they have their votes again.
void Faults::lose_until_all_is_well(const PlannedFault& fault, const std::vector<uint32_t>& machines) {
  const uint32_t region = fault.a;
  returning_ = region;
  memory_lost_ = true;
  disturb(region, true);
  for (const uint32_t machine : machines) {
    world_.kill(machine, true);
    world_.wipe(machine);
    images_.erase(machine);
    latent_.erase(machine);
    ++counts_.crashes;
  }
  lasting(fault, [this, region] { begin_again(region); });
}

// Every machine of every region that is not lost runs, votes and reaches all others, and does all its work;
// those that are to return may be away.
bool Faults::all_within_reach() {
  if (!half_broken_.empty()) return false;
  for (uint32_t a = 0; a < world_.machines(); ++a) {
    if (lost_[world_.region_of(a)] || !world_.belongs(a)) continue;
    if (world_.draining(a)) return false;  // it goes as soon as nothing waits there
    if (returning_ != world_.region_of(a) && (!world_.serves(a) || !world_.has_vote(a))) return false;
    for (uint32_t b = 0; b < world_.machines(); ++b)
      if (a != b && !lost_[world_.region_of(b)] && world_.belongs(b) && world_.network().blocked(a, b))
        return false;
  }
  return true;
}

void Faults::begin_again(uint32_t region) {
  if (!healing_ && !all_within_reach()) {
    world_.at(world_.now() + Duration::millis(100), [this, region] { begin_again(region); });
    return;
  }
  for (uint32_t j = 0; j < world_.options().nodes; ++j)
    if (!world_.running(world_.machine(region, j)) && world_.belongs(world_.machine(region, j)))
      world_.start(world_.machine(region, j));
  disturb(region, false);
}

bool Faults::somebody_returns() {
  if (!returning_) return false;
  for (uint32_t j = 0; j < world_.options().nodes; ++j) {
    const uint32_t machine = world_.machine(*returning_, j);
    if (!world_.belongs(machine) || world_.has_vote(machine)) continue;
    if (world_.fatal(machine)) revive(machine);  // its number was known elsewhere: the next is higher
    return true;
  }
  returning_.reset();
  return false;
}

void Faults::heal() {
  healing_ = true;
  if (clone_) end_clone();
  world_.network().rates = {};
  while (!undo_.empty()) {
    const auto call = std::move(undo_.begin()->second);
    undo_.erase(undo_.begin());
    call();
  }
  for (uint32_t i = 0; i < world_.machines(); ++i) {
    mend_disk(i);
    if (world_.draining(i)) world_.kill(i, false);
    revive(i);
  }
  world_.apply_again();
}

}  // namespace atolldb::sim
