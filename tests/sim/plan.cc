#include "tests/sim/plan.h"

#include <algorithm>
#include <tuple>

#include "tests/sim/cache_story.h"
#include "tests/sim/clock_jumps.h"
#include "tests/sim/dated_load.h"
#include "tests/sim/digits.h"
#include "tests/sim/feed_story.h"
#include "tests/sim/fence_story.h"
#include "tests/sim/field_key.h"
#include "tests/sim/gone_load.h"
#include "tests/sim/group_load.h"
#include "tests/sim/list_load.h"
#include "tests/sim/script_load.h"
#include "tests/sim/stream_story.h"
#include "tests/sim/transaction_load.h"
#include "tests/sim/zset_load.h"

namespace atolldb::sim {

namespace {

std::string number(uint64_t n) { return std::to_string(n); }

// A run is too short and too small for the thresholds of a real node, so half of the runs lower each of them.
void draw_thresholds(const Scenario& scenario, WorldOptions& world) {
  Prng dice(world.seed ^ 0x7468726573);
  if (dice.chance(1, 2) && world.walked_max == region::kWalkedMax) world.clears = {2, 2};
  if (dice.chance(1, 2)) {
    world.clears.merged_at_once_max = 1;
    world.clears.merged_a_step = 2;
  }
  if (dice.chance(1, 2)) world.clears.append_bytes_max = 512;
  if (dice.chance(1, 2) || scenario.fast_folds) world.folds = kFastFolds;
  if (dice.chance(1, 2)) world.backlog_sync_bytes = kSmallBacklogBytes;
  world.backlog_sync_bytes = scenario.backlog_sync_bytes.value_or(world.backlog_sync_bytes);
  if (world.by_slots && dice.chance(1, 2)) world.clears.own_sync_chunks_max = 0;
  if (world.by_slots && dice.chance(1, 2)) world.clears.sync_chunk_bytes = 8U << 10;
  world.clears.sync_resumed_within = Duration::seconds(20);
  if (dice.chance(1, 2)) world.clears.sync_refreshed_every = Duration::seconds(2);
  if (dice.chance(1, 2)) world.clears.replayed_into_gap_max = 4;
  // Without slots, clients wait for the merge of a sync, and tiny chunks would make them wait too long.
  if (world.by_slots && dice.chance(1, 4)) world.clears.sync_chunk_bytes = 2U << 10;
  world.clears.sync_chunk_bytes = scenario.sync_chunk_bytes.value_or(world.clears.sync_chunk_bytes);
}

// Most general runs that could be stretched clusters become one, with three sites.
void draw_sites(const Scenario& scenario, WorldOptions& world) {
  Prng dice(world.seed * 1'031);
  if (!scenario.faults.empty() || scenario.no_faults || world.regions > 1 || world.n < 3 ||
      2 * std::min(world.r, world.w) <= world.n || world.spares > 0 || scenario.weak_percent > 0 ||
      dice.chance(1, 4))
    return;
  world.stretched = world.by_slots = true;
  // A sync between sites moves one chunk per round trip.
  world.clears.sync_chunk_bytes = std::max<size_t>(world.clears.sync_chunk_bytes, 8U << 10);
  world.zones = 3;
  auto& delays = world.network.site_delays;
  delays.assign(world.zones, std::vector<Duration>(world.zones));
  for (uint32_t a = 0; a < world.zones; ++a)
    for (uint32_t b = 0; b < a; ++b)
      delays[a][b] = delays[b][a] = Duration::millis(5 + static_cast<int64_t>(dice.below(36)));
}

WorldOptions draw_world(const Scenario& scenario, Prng& dice) {
  WorldOptions out;
  out.seed = dice.next();
  out.regions = static_cast<uint32_t>(scenario.regions.draw(dice));
  out.nodes = static_cast<uint32_t>(scenario.nodes.draw(dice));
  if (scenario.spares.most > 0)
    out.spares = std::min(static_cast<uint32_t>(scenario.spares.draw(dice)), out.nodes - 1);
  if (scenario.spare_regions.most > 0)
    out.spare_regions = std::min(static_cast<uint32_t>(scenario.spare_regions.draw(dice)), out.regions - 1);
  std::vector<Quorum> fitting;
  for (const Quorum& quorum : scenario.quorums)
    if (quorum.n <= out.nodes - out.spares) fitting.push_back(quorum);
  if (fitting.empty()) fitting.push_back({1, 1, 1});
  const Quorum quorum = fitting[dice.below(fitting.size())];
  out.n = quorum.n;
  out.r = quorum.r;
  out.w = quorum.w;
  out.zones = 1 + static_cast<uint32_t>(dice.below(out.nodes));
  out.partitions = static_cast<uint32_t>(scenario.partitions.draw(dice));
  out.by_slots = scenario.by_slots && (!(scenario.streams || scenario.feed) || dice.chance(2, 3));
  out.whole_databases = scenario.whole_databases;
  out.strict_disks = dice.chance(1, 4);
  // Small ones make checkpoints and cut outboxes common.
  out.disk.memtable_bytes = (dice.chance(1, 2) ? scenario.memtable_kib.least : scenario.memtable_kib.most)
                            << 10;
  out.disk.log_bytes_max = (dice.chance(1, 3) ? scenario.log_kib.least : scenario.log_kib.most) << 10;
  out.disk.log_segment_bytes = dice.chance(1, 2) ? 64u << 10 : 1u << 20;
  out.network.local_delay = Duration::micros(50 + static_cast<int64_t>(dice.below(400)));
  if (dice.chance(1, 2))
    out.network.jitter_max =
        Duration::micros(1 + static_cast<int64_t>(dice.below(dice.chance(1, 3) ? 50'000 : 2'000)));
  out.network.datagrams = dice.chance(1, 3);
  out.network.is_congested = out.seed % 5 == 4;
  out.sync_time = Duration::micros(50 + static_cast<int64_t>(dice.below(dice.chance(1, 5) ? 20'000 : 500)));
  out.walked_max = scenario.walked_max;
  if (scenario.link_bytes_per_second.most > 0)
    out.network.far_bytes_per_second = scenario.link_bytes_per_second.draw(dice);
  if (scenario.out_after_s.most > 0)
    out.out_after = Duration::seconds(static_cast<int64_t>(scenario.out_after_s.draw(dice)));
  draw_thresholds(scenario, out);
  draw_sites(scenario, out);
  return out;
}

// Draws operations of one load.
class LoadMaker {
 public:
  LoadMaker(const Load& load, uint32_t index, Prng& dice, uint32_t regions)
      : load_(load), prefix_(prefix(load.kind) + (index > 0 ? number(index) + "." : "")), regions_(regions) {
    keys_ = static_cast<uint32_t>(load.keys.draw(dice));
    hot_ = dice.chance(1, 3);
    adds_.assign(keys_ * regions, 0);
    generation_.assign(keys_, 0);
    last_.assign(keys_, 0);
  }

  // The keys then differ only in their last bytes. Some lie on either side of the limit of short keys.
  void lengthen_keys(Prng& dice) {
    prefix_.resize(kShortKeyBytesMax - 2 + dice.below(dice.chance(1, 4) ? 3 : 600), '_');
  }

  void draw(PlannedOperation& op, Prng& dice) {
    const auto key = static_cast<uint32_t>(hot_ && dice.chance(2, 3) ? 0 : dice.below(keys_));
    op.key = prefix_ + number(key);
    const bool reads = dice.chance(load_.reads_percent, 100);
    const bool deletes = !reads && dice.chance(load_.deletes_percent, 100);
    switch (load_.kind) {
      case LoadKind::register_:
        if (reads) return read(op, region::Op::get);
        if (deletes) return read(op, region::Op::del);
        return set(op, dice);
      case LoadKind::counter:
        return reads ? read_counter(op, key) : add_digit(op, key);
      case LoadKind::set:
        return unique_element(op, key, reads, deletes, dice);
      case LoadKind::churn:
        return churn(op, reads, deletes, dice);
      case LoadKind::mixed:
        return mixed(op, reads, deletes, dice);
      case LoadKind::collection:
        return collection(op, reads, deletes, dice);
      case LoadKind::map:
        return field(op, key, reads, deletes, dice);
      case LoadKind::conditional:
        return conditional(op, reads, deletes, dice);
      case LoadKind::restored:
        if (key % 3 == 2) op.key += "s";
        if (reads) return read(op, dice.chance(1, 2) ? region::Op::get : region::Op::restore);
        if (deletes) return read(op, region::Op::del);
        return key % 3 == 2 && op.region == 0 ? count(op, dice) : set(op, dice);
      case LoadKind::expiring:
        return expiring(op, key, reads, deletes, dice);
      case LoadKind::dated:
        return draw_dated(op, prefix_, keys_, reads, deletes, dice);
      case LoadKind::gone:
        return draw_gone(op, prefix_, keys_, reads, deletes, dice);
      case LoadKind::scripts:
        return draw_script(op, prefix_, keys_, regions_, reads, dice);
      case LoadKind::reset:
        if (reads || deletes) return read(op, reads ? region::Op::get : region::Op::del);
        count(op, dice);
        if (op.op == region::Op::set) op.value = number(uint64_t{1'000} * (op.id + 1));
        return;
      case LoadKind::renewed:
        return draw_renewed(op, prefix_, keys_, reads, dice);
      case LoadKind::transactions:
        return draw_transaction(op, prefix_, keys_, reads, dice);
      case LoadKind::sorted_sets:
        return sorted_sets_.draw(op, prefix_, regions_, reads, deletes, dice);
      case LoadKind::lists:
        return draw_list(op, prefix_, keys_, reads, deletes, dice);
      case LoadKind::groups:
        return groups_.draw(op, prefix_, std::min(keys_, 2U), regions_, reads, dice);
      case LoadKind::count_:
        return;
    }
  }

 private:
  static std::string prefix(LoadKind kind) {
    static constexpr const char* kNames[] = {"r", "c", "s", "h", "m",  "l",  "p", "n",  "x", "t",
                                             "d", "g", "e", "z", "dr", "et", "y", "eq", "eg"};
    return kNames[static_cast<size_t>(kind)];
  }
  static void read(PlannedOperation& op, region::Op kind) { op.op = kind; }
  void set(PlannedOperation& op, Prng& dice) {
    op.op = region::Op::set;
    op.value = "v" + number(op.id);
    const uint64_t bytes = load_.value_bytes.draw(dice);
    if (op.value.size() < bytes) op.value += "." + Bytes(bytes - op.value.size(), 'x');
  }
  void conditional(PlannedOperation& op, bool reads, bool deletes, Prng& dice) {
    if (reads) return read(op, region::Op::get);
    if (deletes) return read(op, region::Op::del);
    set(op, dice);
    if (dice.chance(3, 4))
      op.condition = dice.chance(2, 3) ? region::Condition::absent : region::Condition::present;
  }
  // Every other key has deadlines that are changed, and half of those are counters.
  void expiring(PlannedOperation& op, uint32_t key, bool reads, bool deletes, Prng& dice) {
    op.lives_ms = 500 + dice.below(12'000);
    if (reads) return read(op, region::Op::get);
    if (deletes) return read(op, key % 2 == 0 ? region::Op::del : region::Op::expire);
    set(op, dice);
    if (key % 4 != 3) return;
    op.op = region::Op::add;
    op.value.clear();
    op.amount = 1;
  }
  // One region counts where the others set texts: its sums are overwritten unseen.
  static void count(PlannedOperation& op, Prng& dice) {
    op.op = dice.chance(1, 4) ? region::Op::set : region::Op::add;
    if (op.op == region::Op::set)
      op.value = "0";
    else
      op.amount = static_cast<int64_t>(1 + dice.below(9));
  }
  void read_counter(PlannedOperation& op, uint32_t key) {
    op.op = region::Op::get;
    op.key += "g" + number(generation_[key]);
  }
  // One in this region's digit of the sum, so that a sum tells how many adds of each region it contains.
  void add_digit(PlannedOperation& op, uint32_t key) {
    uint32_t& adds = adds_[key * regions_ + op.region];
    if (++adds > kDigitAddsMax) {
      ++generation_[key];
      std::fill_n(adds_.begin() + key * regions_, regions_, 0);
      adds = 1;
    }
    op.op = region::Op::add;
    op.key += "g" + number(generation_[key]);
    op.amount = digit(op.region);
  }
  void unique_element(PlannedOperation& op, uint32_t key, bool reads, bool deletes, Prng& dice) {
    const uint64_t recent = last_[key] - dice.below(std::min<uint64_t>(last_[key], 20) + 1);
    if (reads && dice.chance(1, 2)) return read(op, region::Op::smembers);
    if (reads || deletes) {
      op.op = reads ? region::Op::sismember : region::Op::srem;
      op.elements = {"e" + number(recent)};
      return;
    }
    op.op = region::Op::sadd;
    op.elements = {"e" + number(++last_[key])};
  }
  void churn(PlannedOperation& op, bool reads, bool deletes, Prng& dice) {
    op.elements = {"x" + number(dice.below(4))};
    if (reads) return read(op, region::Op::sismember);
    if (deletes && dice.chance(1, 2)) {
      op.elements.clear();
      return read(op, region::Op::del);
    }
    op.op = dice.chance(1, 2) ? region::Op::sadd : region::Op::srem;
  }
  void mixed(PlannedOperation& op, bool reads, bool deletes, Prng& dice) {
    if (reads) return read(op, dice.chance(3, 4) ? region::Op::get : region::Op::scard);
    if (deletes) return read(op, region::Op::del);
    switch (dice.below(6)) {
      case 0:
        op.op = region::Op::set;
        op.value = "v" + number(op.id);
        return;
      case 1:
        op.op = region::Op::set;
        op.value = number(1'000'000 + op.id);
        return;
      case 2:
        op.op = region::Op::sadd;
        op.elements = {"e" + number(op.id), "f" + number(op.id)};
        return;
      case 3:
        op.op = region::Op::srem;
        op.elements = {"e" + number(dice.below(op.id + 1))};
        return;
      default:
        op.op = region::Op::add;
        op.amount = static_cast<int64_t>(dice.below(2001)) - 1000;
    }
  }
  // One field each: of a map, some are set and deleted, others are added to.
  void field(PlannedOperation& op, uint32_t key, bool reads, bool deletes, Prng& dice) {
    const auto number = static_cast<uint32_t>(dice.below(kMapFields));
    if (number < kMapFields / 2) {
      op.key = field_key(op.key, number);
      if (reads) return read(op, region::Op::get);
      if (deletes) return read(op, region::Op::del);
      return set(op, dice);
    }
    if (reads)
      read_counter(op, key);
    else
      add_digit(op, key);
    op.key = field_key(op.key, number);
  }
  void collection(PlannedOperation& op, bool reads, bool deletes, Prng& dice) {
    if (reads) return read(op, dice.chance(1, 2) ? region::Op::scard : region::Op::smembers);
    if (deletes && dice.chance(1, 8)) return read(op, region::Op::del);
    op.op = deletes ? region::Op::srem : region::Op::sadd;
    const uint64_t from = dice.below(4000), count = 1 + dice.below(60);
    for (uint64_t i = from; i < from + count; ++i)
      op.elements.push_back("element-" + number(i) + Bytes(40, '.'));
  }

  SortedSetLoad sorted_sets_;
  GroupLoad groups_;
  Load load_;
  std::string prefix_;
  uint32_t regions_, keys_ = 1;
  bool hot_ = false;
  std::vector<uint32_t> adds_, generation_;
  std::vector<uint64_t> last_;
};

Load draw_load(LoadKind kind, Prng& dice) {
  Load load;
  load.kind = kind;
  // The operations of these two loads touch many rows, and would take most of a run's time.
  load.weight = kind == LoadKind::collection || kind == LoadKind::gone ? 1 : 4;
  load.reads_percent = 20 + static_cast<uint32_t>(dice.below(40));
  load.deletes_percent = static_cast<uint32_t>(dice.below(kind == LoadKind::lists ? 50 : 25));
  if (dice.chance(1, 8)) load.value_bytes = {1, dice.chance(2, 3) ? 3000u : 40'000u};
  if (dice.chance(1, 6)) load.keys = {10, 60};
  if (dice.chance(1, 2)) load.keys = {1, 2};
  return load;
}

std::vector<Load> draw_loads(const Scenario& scenario, Prng& dice) {
  if (!scenario.loads.empty()) return scenario.loads;
  std::vector<Load> out = scenario.first_loads;
  do {
    for (size_t kind = 0; kind < kLoadKinds; ++kind)
      if ((scenario.by_slots || static_cast<LoadKind>(kind) != LoadKind::groups) &&
          dice.chance(scenario.chosen_percent, 100))
        out.push_back(draw_load(static_cast<LoadKind>(kind), dice));
  } while (out.empty());
  return out;
}

// Gives a long common beginning to a few members of sets with unique members, and of sorted queues.
void lengthen_members(Plan& plan) {
  for (PlannedOperation& op : plan.operations) {
    if (op.elements.empty()) continue;
    Bytes& member = op.elements.front();
    if (op.op == region::Op::zadd_if ? op.id % 8 == 0 : op.key.starts_with('s') && member.ends_with("17"))
      member.insert(0, kShortElementBytesMax, '_');
  }
}

void draw_operations(const Scenario& scenario, Plan& plan, Prng& dice) {
  const std::vector<Load> loads = draw_loads(scenario, dice);
  // Large values go to disks that keep up with them: G2 speaks of no other. A scenario knows what it asks
  // for.
  if (scenario.loads.empty() &&
      (scenario.long_names ||
       std::any_of(loads.begin(), loads.end(), [](const Load& l) { return l.value_bytes.most > 1'000; }))) {
    plan.world.sync_time = std::min(plan.world.sync_time, Duration::millis(2));
    plan.world.disk.log_bytes_max = std::max<uint64_t>(plan.world.disk.log_bytes_max, 1u << 20);
  }
  std::vector<LoadMaker> makers;
  uint32_t weights = 0;
  for (size_t i = 0; i < loads.size(); ++i) {
    const auto same = std::count_if(loads.begin(), loads.begin() + static_cast<ptrdiff_t>(i),
                                    [&](const Load& l) { return l.kind == loads[i].kind; });
    makers.emplace_back(loads[i], static_cast<uint32_t>(same), dice, plan.world.regions);
    if (scenario.long_names && dice.chance(3, 4)) makers.back().lengthen_keys(dice);
    weights += loads[i].weight;
  }
  std::vector<uint32_t> homes;
  std::vector<bool> moves;
  for (uint32_t region = 0; region < plan.world.regions; ++region)
    for (uint64_t n = scenario.clients_per_region.draw(dice); n > 0; --n) {
      homes.push_back(region);
      moves.push_back(dice.chance(scenario.moving_percent, 100));
    }
  plan.clients = static_cast<uint32_t>(homes.size());
  std::vector<bool> sessions;
  for (size_t client = 0; client < homes.size(); ++client)
    sessions.push_back(dice.chance(scenario.sessions_percent, 100));
  const uint64_t rate = std::max<uint64_t>(1, scenario.operations_per_second.draw(dice));
  const int64_t gap_ns = 2'000'000'000 / static_cast<int64_t>(rate);
  Instant at = kPlanBegins;
  for (uint32_t id = 0;; ++id) {
    at = at + Duration{static_cast<int64_t>(dice.below(static_cast<uint64_t>(gap_ns)))};
    if (at >= plan.ends) return;
    PlannedOperation op;
    op.id = id;
    op.at = at;
    op.client = static_cast<uint32_t>(dice.below(homes.size()));
    op.region = moves[op.client] ? static_cast<uint32_t>(dice.below(plan.world.regions)) : homes[op.client];
    op.dice = dice.next();
    op.session = sessions[op.client];
    const uint64_t choice = op.dice >> 32 & 7;
    op.on_behind = choice == 0   ? region::OnBehind::stale
                   : choice == 1 ? region::OnBehind::refuse
                                 : region::OnBehind::wait;
    uint64_t x = dice.below(weights);
    size_t load = 0;
    for (; x >= loads[load].weight; ++load) x -= loads[load].weight;
    makers[load].draw(op, dice);
    const bool reads =
        op.op == region::Op::get || op.op == region::Op::sismember || op.op == region::Op::smembers;
    op.local = reads && !is_of_sorted_sets(op.key) && dice.chance(scenario.local_reads_percent, 100);
    plan.operations.push_back(std::move(op));
  }
}

// In some runs values have deadlines far behind the end, and reads become EXPIRE and PERSIST: nothing else
// may change by that.
void draw_deadlines(Plan& plan) {
  constexpr uint64_t kFarMs = 360'000'000;  // clocks may be hours off
  Prng dice(plan.seed ^ 0x65787069);
  if (!dice.chance(1, 4)) return;
  for (PlannedOperation& op : plan.operations) {
    if (op.lives_ms != 0 || is_dated(op.key) || is_of_gone(op.key) || is_of_sorted_sets(op.key)) continue;
    if (op.op == region::Op::get && !op.local && dice.chance(1, 8)) op.op = region::Op::expire;
    if ((op.op == region::Op::set || op.op == region::Op::expire) && dice.chance(2, 3)) op.lives_ms = kFarMs;
  }
}

int64_t between(Prng& dice, int64_t least, int64_t most) {
  return least + static_cast<int64_t>(dice.below(static_cast<uint64_t>(most - least + 1)));
}

// How long a fault lasts: mostly short, sometimes as long as operators take.
Duration draw_length(FaultKind kind, Prng& dice) {
  const bool long_one = dice.chance(1, 8);
  switch (kind) {
    case FaultKind::kill:
    case FaultKind::power_loss:
    case FaultKind::drain:
    case FaultKind::older_disk:
    case FaultKind::lost_disk:
    case FaultKind::flipped_record:
    case FaultKind::kill_region:
    case FaultKind::return_region:
    case FaultKind::lost_disks:
    case FaultKind::cloned_disk:
      return Duration::millis(long_one ? between(dice, 5'000, 40'000) : between(dice, 10, 4'000));
    case FaultKind::pause:
      return Duration::millis(long_one ? between(dice, 5'000, 120'000) : between(dice, 50, 5'000));
    case FaultKind::blackout:  // of the machine that stays away
      return Duration::millis(between(dice, 20'000, long_one ? 240'000 : 60'000));
    case FaultKind::large_frames:
    case FaultKind::deaf:
    case FaultKind::hanging_disk:
    case FaultKind::change_ring:
    case FaultKind::stutter:  // long enough for the others to have settled
      return Duration::millis(long_one ? between(dice, 60'000, 120'000) : between(dice, 5'000, 40'000));
    default:
      return Duration::millis(long_one ? between(dice, 10'000, 60'000) : between(dice, 100, 8'000));
  }
}

bool can_strike(FaultKind kind, const Scenario& scenario, const WorldOptions& world) {
  const bool regional = kind == FaultKind::cut_regions || kind == FaultKind::isolate_region ||
                        kind == FaultKind::lose_region || kind == FaultKind::return_region;
  return (!regional || world.regions > 1) && (kind != FaultKind::change_ring || scenario.spares.most > 0);
}

// A kind that a scenario names twice strikes twice as often.
std::vector<FaultKind> draw_kinds(const Scenario& scenario, const WorldOptions& world, Prng& dice) {
  std::vector<FaultKind> out;
  if (scenario.no_faults) return out;
  const bool calm = dice.chance(1, 12);  // some runs have no fault: what fails there fails always
  for (size_t k = 0; k < kFaultKinds; ++k) {
    const auto kind = static_cast<FaultKind>(k);
    if (!can_strike(kind, scenario, world) || std::ranges::count(scenario.without, name_of(kind)) > 0)
      continue;
    const bool changes_regions = kind == FaultKind::add_region || kind == FaultKind::remove_region ||
                                 kind == FaultKind::give_up_region;
    if (!scenario.faults.empty())
      out.insert(out.end(), static_cast<size_t>(std::ranges::count(scenario.faults, name_of(kind))), kind);
    else if (dice.chance(scenario.chosen_percent, 100) && !calm &&
             (!changes_regions || world.spare_regions > 0))
      out.push_back(kind);
  }
  return out;
}

void draw_faults(const Scenario& scenario, Plan& plan, Prng& dice) {
  const std::vector<FaultKind> kinds = draw_kinds(scenario, plan.world, dice);
  const auto every_ms = static_cast<int64_t>(scenario.fault_every_ms.draw(dice));
  const uint32_t machines = plan.world.regions * plan.world.nodes;
  if (kinds.empty()) return;
  Instant at = kPlanBegins;
  for (uint32_t id = 0;; ++id) {
    at = at + Duration::millis(between(dice, 1, 2 * every_ms));
    if (at >= plan.ends) return;
    PlannedFault fault;
    fault.id = id;
    fault.at = at;
    fault.kind = kinds[dice.below(kinds.size())];
    fault.lasts = draw_length(fault.kind, dice);
    const bool regional = fault.kind == FaultKind::cut_regions || fault.kind == FaultKind::isolate_region ||
                          fault.kind == FaultKind::kill_region || fault.kind == FaultKind::lose_region ||
                          fault.kind == FaultKind::return_region || fault.kind == FaultKind::lost_disks ||
                          fault.kind == FaultKind::change_ring || fault.kind == FaultKind::blackout ||
                          fault.kind == FaultKind::remove_region || fault.kind == FaultKind::give_up_region;
    const uint32_t places = regional ? plan.world.regions : machines;
    fault.a = static_cast<uint32_t>(dice.below(places));
    fault.b = static_cast<uint32_t>(dice.below(places));
    fault.amount = dice.next();
    plan.world.clones = plan.world.clones || fault.kind == FaultKind::cloned_disk;
    plan.faults.push_back(fault);
  }
}

// A weak client carries no token, since a session keeps its quorums. It uses the ordinary quorums for keys
// whose checkers rely on them, and for resolving a conflict.
void draw_weak_clients(const Scenario& scenario, Plan& plan) {
  constexpr uint8_t kSloppyQuorum = 2 + region::kSloppy;
  constexpr std::pair<uint8_t, uint8_t> kQuorums[] = {{1, 1}, {0, 1}, {1, kSloppyQuorum}, {0, kSloppyQuorum}};
  for (PlannedOperation& op : plan.operations) {
    Prng of_client(plan.seed * 1'009 + op.client);
    if (!of_client.chance(scenario.weak_percent, 100)) continue;
    if (!is_judged_apart(op.key) && op.op != region::Op::restore)
      std::tie(op.r, op.w) = kQuorums[of_client.below(std::size(kQuorums))];
    op.session = false;
  }
}

}  // namespace

std::string name_of(FaultKind kind) {
  static constexpr const char* kNames[kFaultKinds] = {
      "kill",        "power loss",     "drain",          "pause",         "cut pair",      "cut one way",
      "isolate",     "cut regions",    "isolate region", "loss",          "clog",          "wall clock",
      "drift",       "slow disk",      "full disk",      "failed sync",   "older disk",    "lost disk",
      "flipped row", "flipped record", "kill region",    "lose region",   "return region", "lost disks",
      "cloned disk", "stranded link",  "large frames",   "deaf",          "hanging disk",  "stutter",
      "change ring", "blackout",       "add region",     "remove region", "give up region"};
  return kNames[static_cast<size_t>(kind)];
}

Plan make_plan(const Scenario& scenario, uint64_t seed) {
  Prng dice(seed * 0x9e3779b97f4a7c15ULL + 77);
  Plan plan;
  plan.seed = seed;
  plan.world = draw_world(scenario, dice);
  plan.ends = kPlanBegins + Duration::seconds(static_cast<int64_t>(scenario.seconds.draw(dice)));
  Prng operations(dice.next()), faults(dice.next());
  plan.clocks_off_s = scenario.clocks_off_s;
  plan.backup = scenario.backup;
  // Two seeds of three have no old clients.
  plan.old_clients_percent =
      scenario.old_clients_percent.value_or(seed % 3 == 0 ? 25 * (1 + seed / 6 % 4) : 0);
  if (plan.world.stretched) plan.old_clients_percent = 0;
  plan.world.guards_plain_sets = seed % 2 == 0 || plan.world.stretched;
  plan.lasting_regions = plan.world.regions - plan.world.spare_regions;
  plan.forgets_disks = dice.chance(1, 2) || scenario.fast_folds;
  plan.scripts_in_transactions = dice.chance(1, 2);
  draw_operations(scenario, plan, operations);
  if (scenario.long_names) lengthen_members(plan);
  if (scenario.weak_percent > 0) draw_weak_clients(scenario, plan);
  draw_deadlines(plan);
  draw_faults(scenario, plan, faults);
  plan.clock_jumps = draw_clock_jumps(scenario, plan);
  if (scenario.faults.empty() && seed % 7 != 0)
    plan.world.waits_for_clocks = seed % 7 == 1 ? std::optional(true) : std::nullopt;
  plan.has_extents = scenario.extents;
  plan.has_commits = scenario.commits;
  if (scenario.extents) plan_fence_story(plan);
  if (scenario.streams) plan_stream_story(plan);
  if (scenario.caches) plan_cache_story(plan);
  if (scenario.feed) plan_feed_story(plan);
  return plan;
}

bool is_old_client(const Plan& plan, uint32_t client) {
  return Prng(plan.seed * 1'013 + client).chance(plan.old_clients_percent, 100);
}

bool has_fault(const Plan& plan, FaultKind kind) {
  return std::ranges::find(plan.faults, kind, &PlannedFault::kind) != plan.faults.end();
}

std::string describe(const Plan& plan) {
  const WorldOptions& w = plan.world;
  return number(w.regions) + " regions of " + number(w.nodes) + " nodes, N=" + number(w.n) +
         " R=" + number(w.r) + " W=" + number(w.w) + ", " + number(w.partitions) + " partitions, " +
         number(plan.clients) + " clients, " + number(plan.operations.size()) + " operations, " +
         number(plan.faults.size()) + " faults in " +
         number(static_cast<uint64_t>(plan.ends.ns / 1'000'000'000)) + " s" + (w.by_slots ? ", slots" : "") +
         (w.stretched ? ", stretched" : "") + (w.whole_databases == UINT16_MAX ? ", all whole" : "") +
         (w.folds.delay == kFastFolds.delay ? ", fast folds" : "") +
         (w.clears.merged_at_once_max < 10 ? ", merges in steps" : "") +
         (w.strict_disks ? ", strict disks" : "") + (w.clears.at_once_max < 10 ? ", clears in steps" : "") +
         (w.network.datagrams ? ", datagrams" : "") + (w.network.is_congested ? ", congested" : "") +
         (plan.backup ? ", backup" : "") + (plan.streams ? ", streams" : "") +
         (plan.has_extents ? ", extents" : "") + (w.feed_bytes_max > 0 ? ", feed" : "") +
         (plan.has_caches ? ", caches" : "") + (plan.has_commits ? ", commits" : "") +
         (plan.changes_users ? ", users" : "") + (w.databases.empty() ? "" : ", fences") +
         (w.has_joins ? ", joins" : "") +
         (plan.old_clients_percent > 0 ? ", " + number(plan.old_clients_percent) + " % old clients" : "") +
         (plan.clock_jumps ? ", jumping clocks" : "") + (w.spares > 0 ? ", spare nodes" : "") +
         (w.spare_regions > 0 ? ", spare regions" : "") +
         (w.backlog_sync_bytes < wan::kBacklogSyncBytes ? ", small backlogs sync" : "") +
         (w.out_after > Duration{}
              ? ", out after " + number(static_cast<uint64_t>(w.out_after.as_millis())) + " ms"
              : "") +
         (w.network.far_bytes_per_second > 0 ? ", links of " + number(w.network.far_bytes_per_second) + " B/s"
                                             : "") +
         ", memtable " + number(w.disk.memtable_bytes >> 10) + " KiB, log " +
         number(w.disk.log_bytes_max >> 10) + " KiB";
}

std::string describe(const PlannedFault& fault) {
  return name_of(fault.kind) + " " + number(fault.a) + " " + number(fault.b) + " for " +
         number(static_cast<uint64_t>(fault.lasts.as_millis())) + " ms";
}

}  // namespace atolldb::sim
