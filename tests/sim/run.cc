#include "tests/sim/run.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <utility>

#include "tests/sim/backup_story.h"
#include "tests/sim/cache_story.h"
#include "tests/sim/checkers/health.h"
#include "tests/sim/checkers/starvation.h"
#include "tests/sim/clock_jumps.h"
#include "tests/sim/clock_operator.h"
#include "tests/sim/commit/story.h"
#include "tests/sim/driver.h"
#include "tests/sim/extent_story.h"
#include "tests/sim/feed_story.h"
#include "tests/sim/fence_story.h"
#include "tests/sim/field_key.h"
#include "tests/sim/join_story.h"
#include "tests/sim/stream_story.h"
#include "tests/sim/user_story.h"
#include "tests/sim/zset_reads.h"

namespace atolldb::sim {

namespace {

using nlohmann::json;

constexpr Duration kCompareEvery = Duration::seconds(2);
constexpr Duration kChangeBound = Duration::seconds(60);

// Slow links stay slow when all faults have ended. Each value may cross a few times: in a stream, in an
// exchange, and among the siblings that a later write replaces.
Duration time_on_slow_links(const Plan& plan) {
  constexpr uint64_t kCrossings = 4;
  const uint64_t rate = plan.world.network.far_bytes_per_second;
  uint64_t bytes = plan.world.databases.empty() ? 0 : kOverflowKeys * kOverflowKeyBytes;
  for (const PlannedOperation& op : plan.operations) bytes += op.value.size();
  return rate == 0 ? Duration{} : Duration::seconds(static_cast<int64_t>(kCrossings * bytes / rate));
}

// The burst of the fence story can overflow a small log. Its updates then wait for the offer of a sync.
Duration time_for_overflow(const Plan& plan) {
  const bool may_overflow =
      !plan.world.databases.empty() && plan.world.disk.log_bytes_max < kOverflowKeys * kOverflowKeyBytes;
  return Duration::seconds(may_overflow ? 5 : 0);
}

class Runner {
 public:
  Runner(const Plan& plan, const RunOptions& options)
      : plan_(plan),
        options_(options),
        world_(plan.world),
        faults_(world_, plan),
        driver_(world_, plan, result_.history) {
    world_.on_line = [this](Instant at, uint32_t machine, LogLevel, std::string_view text) {
      // The repair of such a gap would hide a fault of replication, or the report is a false alarm.
      if (text.starts_with("updates are missing that no node is sending"))
        unequal_.push_back(world_.name(machine) + ": " + std::string(text));
      if (!options_.keep_lines || text.starts_with("peer is ")) return;
      result_.lines.push_back({at, world_.name(machine) + ": " + std::string(text)});
    };
    if (!options.keep_lines) return;
    faults_.on_fault = [this](const PlannedFault& fault) {
      result_.lines.push_back({world_.now(), "fault #" + std::to_string(fault.id) + ": " + describe(fault)});
    };
  }

  RunResult run() {
    const auto judge_joins = plan_.world.has_joins ? begin_join_story(world_, plan_, faults_) : nullptr;
    const auto judge_users = plan_.changes_users ? begin_user_story(world_, plan_, faults_) : nullptr;
    if (plan_.world.stretched) world_.use_current_clients();
    world_.start_all();
    compare_later();
    forget_disks_later();
    if (plan_.backup) backup_.emplace(world_, plan_);
    const auto judge_streams = plan_.streams ? begin_stream_story(world_, plan_, faults_) : nullptr;
    const auto judge_extents = plan_.has_extents ? begin_extent_story(world_, plan_, faults_) : nullptr;
    const auto judge_commits = plan_.has_commits ? begin_commit_story(world_, plan_, faults_) : nullptr;
    const auto judge_feed =
        plan_.world.feed_bytes_max > 0 ? begin_feed_story(world_, plan_, faults_) : nullptr;
    const auto judge_caches = plan_.has_caches ? begin_cache_story(world_, plan_) : nullptr;
    const auto judge_fences =
        plan_.world.databases.empty() ? nullptr : begin_fence_story(world_, plan_, faults_);
    world_.run_until(plan_.ends);
    faults_.heal();
    if (judge_caches) add_verdict(judge_caches());
    if (judge_joins) add_verdict(judge_joins());
    const bool changes = takes_another_change();
    const bool finished =
        world_.run_until([this] { return driver_.idle(); }, Duration::seconds(240), Duration::millis(500));
    if (backup_) add_verdict(backup_->finish());
    if (judge_users) add_verdict(judge_users());
    if (judge_streams) add_verdict(judge_streams());
    if (judge_extents) add_verdict(judge_extents());
    if (judge_commits) add_verdict(judge_commits());
    if (judge_fences) add_verdict(judge_fences());
    if (judge_feed)
      for (Verdict& verdict : judge_feed()) add_verdict(std::move(verdict));
    const bool converged =
        world_.run_until([this] { return world_.converged(); }, kConvergenceBound + time_on_slow_links(plan_),
                         Duration::millis(500));
    set_aside();
    if (converged && std::ranges::any_of(expiring_, [](const auto& o) { return expires_soon(o.key); }))
      see_off();
    const std::string unfolded = converged ? await_folds() : "";
    Verdict health = health_.finish(converged && !faults_.awaits_lost_region());
    judge(finished, converged && scrubbed());
    add_verdict(std::move(health));
    if (!result_.violation && !unfolded.empty())
      result_.violation = Violation{"folding", "finished starts are not folded: " + unfolded, {}};
    if (!result_.violation && !changes)
      result_.violation =
          Violation{"changes", "a minute after the last fault no other topology file can follow", {}};
    put_back();
    report();
    return std::move(result_);
  }

 private:
  void add_verdict(Verdict verdict) {
    if (!result_.violation) result_.violation = verdict.violation;
    result_.verdicts.push_back(std::move(verdict));
  }

  // The change that is under way ends: before, no other ring can follow.
  bool takes_another_change() {
    if (faults_.awaits_lost_region()) return true;
    // Stewards bring nodes back one after the other.
    const Duration bound = kChangeBound * (plan_.world.out_after > Duration{} ? 2 : 1);
    return world_.run_until([this] { return world_.end_change(); }, bound, Duration::millis(500));
  }

  // The operator gives earlier disks up when the faults have ended. In some runs the operator does not wait
  // so long, although such a disk may still come back.
  void forget_disks_later() {
    world_.at(world_.now() + Duration::seconds(4), [this] {
      for (uint32_t i = 0; i < world_.machines(); ++i)
        if (world_.serves(i) && (plan_.forgets_disks || world_.now() > plan_.ends))
          world_.ask(i, region::Op::forget_disk);
      forget_disks_later();
    });
  }

  // Returns the report of a node that still has starts to fold after a minute, or an empty string.
  std::string await_folds() {
    if (faults_.awaits_lost_region()) return "";
    std::string waiting;
    const auto are_done = [&] {
      waiting.clear();
      for (uint32_t i = 0; i < world_.machines() && waiting.empty(); ++i) {
        if (!world_.running(i)) continue;
        const json report = json::parse(world_.ask(i, region::Op::status))["folding"];
        if (report["waiting"] != 0) waiting = world_.name(i) + " " + report.dump();
      }
      return waiting.empty();
    };
    world_.run_until(are_done, Duration::seconds(60), Duration::seconds(2));
    return waiting;
  }

  // A damaged row is found when it is read: every replica looks at every key, and repairs what it finds.
  bool scrubbed() {
    inspect_all();
    return world_.run_until([this] { return world_.converged(); }, kConvergenceBound, Duration::millis(500));
  }

  // The checkers of the other keys see operations that never came to anything.
  void set_aside() {
    for (Operation& o : result_.history) {
      if (!is_judged_apart(o.key)) continue;
      expiring_.push_back(o);
      Operation nothing;
      nothing.id = o.id;
      nothing.client = o.client;
      nothing.region = o.region;
      nothing.op = region::Op::ping;
      nothing.invoked = nothing.returned = o.invoked;
      nothing.answered = true;
      nothing.outcome = region::Outcome::rejected;
      o = std::move(nothing);
    }
  }

  // For reports and traces.
  void put_back() {
    auto next = expiring_.begin();
    for (Operation& o : result_.history)
      if (next != expiring_.end() && o.id == next->id) o = std::move(*next++);
  }

  // Everything expires, and then nothing is left of it anywhere.
  void see_off() {
    // With wrong clocks, TTLs may be hours off. Nodes also keep expired keys while they wait for a region.
    if (!has_right_clocks(plan_) || faults_.awaits_lost_region()) return;
    std::set<Bytes> keys;
    for (const Operation& o : expiring_)
      if (expires_soon(o.key)) keys.insert(o.key);
    const bool has_only_expiring =
        std::ranges::all_of(expiring_, [](const Operation& o) { return expires_soon(o.key); }) &&
        expiring_.size() == result_.history.size() && !plan_.backup && !plan_.streams && !plan_.has_extents &&
        plan_.world.databases.empty() && !plan_.has_caches && !plan_.has_commits &&
        plan_.world.feed_bytes_max == 0;
    const auto look = [&] {
      left_behind_.clear();
      for (uint32_t i = 0; i < world_.machines(); ++i)
        for (const Bytes& key : keys) {
          if (!world_.running(i)) continue;
          const std::string report = world_.ask(i, region::Op::inspect, key_of(key));
          if (report.empty()) {  // The node has refused the request, so a later look asks again.
            left_behind_.push_back(key + " on " + world_.topology().nodes[i].name + " cannot be inspected");
            continue;
          }
          const auto found = json::parse(report);
          if (found["replica"].get<bool>() && (found["type"] != "none" || !found["timers"].empty()))
            left_behind_.push_back(key + " on " + world_.topology().nodes[i].name + ": " +
                                   found["type"].dump() + " until " + found["expires_ms"].dump() +
                                   ", timers " + found["timers"].dump());
        }
      for (uint32_t i = 0; i < world_.machines() && has_only_expiring && left_behind_.empty(); ++i)
        if (const size_t rows = world_.running(i) ? world_.rows_stored(i) : 0; rows > 0)
          left_behind_.push_back(std::to_string(rows) + " rows on " + world_.topology().nodes[i].name);
      return left_behind_.empty();
    };
    world_.run_until(look, Duration::seconds(400), Duration::seconds(2));
    world_.run_until([this] { return world_.converged(); }, kConvergenceBound, Duration::millis(500));
  }

  void compare_later() {
    world_.at(world_.now() + kCompareEvery, [this] {
      compare();
      compare_later();
    });
  }

  // G3: of each partition, replicas with one clock must have one digest.
  void compare() {
    std::map<std::pair<std::string, std::string>, std::pair<std::string, uint32_t>> seen;
    for (uint32_t i = 0; i < world_.machines(); ++i) {
      if (!world_.serves(i)) continue;
      const auto digests = json::parse(world_.ask(i, region::Op::digest));
      const auto clearing = digests["clearing"].get<std::set<std::string>>();
      const auto damaged = digests["damaged"].get<std::set<std::string>>();
      for (const auto& [partition, digest] : digests["partitions"].items()) {
        if (clearing.contains(partition)) continue;  // its digest counts rows that are on their way out
        if (damaged.contains(partition)) continue;   // and the node knows it
        const PartitionId id{static_cast<uint16_t>(std::stoul(partition))};
        if (world_.facts().ahead(i, id)) continue;
        const auto clock = digests["clocks"][partition].get<std::string>();
        const auto [at, fresh] =
            seen.emplace(std::pair(partition, clock), std::pair(digest.get<std::string>(), i));
        if (fresh) continue;
        ++equal_pairs_;
        if (at->second.first != digest.get<std::string>())
          unequal_.push_back("partition " + partition + " has other rows on node " +
                             world_.topology().nodes[i].name + " than on " +
                             world_.topology().nodes[at->second.second].name + " under one clock, at " +
                             std::to_string(world_.now().ns / 1'000'000) + " ms");
      }
    }
  }

  // Of each partition that differs, who agrees with whom, and who has no vote.
  std::string differences() {
    std::map<std::string, std::map<std::string, std::string>> groups;
    std::string voiceless, unsettled;
    for (uint32_t i = 0; i < world_.machines(); ++i) {
      if (!world_.running(i)) continue;
      const std::string& name = world_.topology().nodes[i].name;
      if (!world_.has_vote(i)) voiceless += " " + name;
      const auto status = json::parse(world_.ask(i, region::Op::status));
      if (const auto waits = status["unsettled"].get<uint64_t>(); waits > 0)
        unsettled += " " + name + " " + std::to_string(waits);
      if (status["repair"]["partitions"] != 0) unsettled += " " + name + " syncs " + status["repair"].dump();
      for (const char* open : {"moving", "leaving_partitions"})
        if (!status[open].empty()) unsettled += " " + name + " " + open + " " + status[open].dump();
      if (world_.revision().moves())
        unsettled += " " + name + " has " + status["epochs_held"].dump() + " epochs, arrived " +
                     status["arrived"].dump();
      if (status["file_number"] != world_.revision().number)
        unsettled += " " + name + " has file " + status["file_number"].dump();
      const auto digests = json::parse(world_.ask(i, region::Op::digest));
      for (const auto& [partition, digest] : digests["partitions"].items())
        groups[partition]["clock " + digests["clocks"][partition].get<std::string>().substr(0, 8) + " rows " +
                          digest.get<std::string>().substr(0, 8)] += " " + name;
    }
    std::string out = voiceless.empty() ? "" : "without a vote:" + voiceless + "; ";
    if (!unsettled.empty()) out += "unsettled:" + unsettled + "; ";
    for (const auto& [partition, by_state] : groups) {
      if (by_state.size() < 2) continue;
      out += "\n    partition " + partition + ":";
      for (const auto& [state, names] : by_state) out += " [" + state + ":" + names + "]";
    }
    return out;
  }

  HeldKey held(uint32_t machine, const Bytes& key) {
    HeldKey out;
    if (!world_.running(machine)) return out;  // nobody holds it, and the run says who has stopped
    const auto found = json::parse(world_.ask(machine, region::Op::inspect, key_of(key)));
    if (!found.contains("siblings")) return out;  // it should hold the key, and does not
    if (is_field_key(key)) {
      for (const auto& field : found["fields"])
        if (field["field"] == field_of(key)) {
          if (field.contains("value")) out.value = field["value"].get<std::string>();
          for (const auto& sibling : field["siblings"])
            out.siblings.push_back({parse_dot(sibling["dot"]), sibling.value("value", "")});
        }
    }
    if (found.contains("value")) out.value = found["value"].get<std::string>();
    for (const auto& sibling : found["siblings"])
      out.siblings.push_back({parse_dot(sibling["dot"]), sibling.value("value", "")});
    for (const auto& loser : found["journal"])
      out.journal.push_back({parse_dot(loser["dot"]), loser.value("value", "")});
    for (const auto& element : found["elements"])
      for (const auto& dot : element["dots"])
        out.elements[element["element"].get<std::string>()].push_back(parse_dot(dot));
    for (const auto& field : found["fields"])
      if (field.contains("field") && field.contains("value"))
        out.fields[field["field"].get<std::string>()] = field["value"].get<std::string>();
    out.element_count = found["element_count"].get<uint64_t>();
    return out;
  }

  // Has every replica read every key, and looks for a conflict that is not listed (G4). The reports are
  // costly, so the result stays valid until the next event.
  void inspect_all() {
    if (std::exchange(inspected_after_, world_.events()) == world_.events()) return;
    unlisted_.reset();
    std::set<Key> keys;
    for (const Operation& o : result_.history) keys.insert(key_of(o.key));
    for (const Operation& o : expiring_)
      if (is_scripted(o.key) || is_of_sorted_sets(o.key)) keys.insert(key_of(o.key));
    for (uint32_t i = 0; i < world_.machines(); ++i)
      for (const Key& key : keys)
        if (world_.running(i)) inspect(i, key);
  }

  // A node gives no report if it finds a damaged row. The next round must then find the row repaired.
  void inspect(uint32_t machine, const Key& key) {
    const std::string report = world_.ask(machine, region::Op::inspect, key);
    const auto where = [&] { return key.bytes() + " on node " + world_.name(machine); };
    if (report.empty()) {
      inspected_after_ = {};
      unlisted_ = Violation{"G4", "no inspection can read " + where(), {key.bytes()}};
    } else if (has_unlisted_conflict(report) && !is_of_sorted_sets(key.bytes())) {
      unlisted_ = Violation{"G4", "the index of conflicts lacks " + where(), {key.bytes()}};
    }
  }

  static bool has_unlisted_conflict(const std::string& inspection) {
    const auto several = [](const json& holder) { return holder["siblings"].size() > 1; };
    const auto differ = [](const json& a, const json& b) {
      return a.value("value", "") != b.value("value", "");
    };
    const auto found = json::parse(inspection);
    return found["replica"].get<bool>() && found["conflicts"] == 0 &&
           (std::adjacent_find(found["siblings"].begin(), found["siblings"].end(), differ) !=
                found["siblings"].end() ||
            !found["journal"].empty() || std::ranges::any_of(found["fields"], several));
  }

  static Dot parse_dot(const std::string& text) {
    unsigned long long node = 0, start = 0, random = 0, counter = 0;
    std::sscanf(text.c_str(), "%llu.%llu.%llu:%llu", &node, &start, &random, &counter);
    return {{NodeNumber{static_cast<uint16_t>(node)}, static_cast<uint32_t>(start),
             static_cast<uint32_t>(random)},
            counter};
  }

  // A machine that holds the partition, in the first region that is there.
  uint32_t holder(PartitionId partition) const {
    for (uint32_t r = 0; r < world_.options().regions; ++r) {
      if (faults_.absent(r)) continue;
      for (const NodeNumber node : world_.ring(r).replicas(partition))
        if (world_.running(world_.machine(node))) return world_.machine(node);
    }
    return 0;
  }

  // A replica can find a damaged row after the cluster has converged, and then fetches its partition again.
  bool is_any_holder_recovering() {
    for (uint32_t p = 0; p < plan_.world.partitions; ++p) {
      const uint32_t machine = holder(PartitionId{static_cast<uint16_t>(p)});
      if (world_.running(machine) && !world_.has_vote(machine)) return true;
    }
    return false;
  }

  // Nothing but clocks was touched, and fewer than half of those. Drift stays far below a second.
  bool most_clocks_are_right() const {
    std::set<uint32_t> wrong;
    for (const PlannedFault& fault : plan_.faults) {
      if (fault.kind != FaultKind::wall_clock && fault.kind != FaultKind::drift) return false;
      if (fault.kind == FaultKind::wall_clock) wrong.insert(fault.a);
    }
    return wrong.size() * 2 < world_.machines();
  }

  // By region that was given up, the true time before which the operator was told that its writes are safe.
  std::map<uint32_t, Instant> safe_moments() {
    std::map<uint32_t, Instant> out;
    const auto wall_ms = static_cast<int64_t>(world_.clock(0).now(world_.now()).wall_ms);
    for (const topology::RegionState& state : world_.revision().regions)
      if (state.safe_ms > 0 && has_right_clocks(plan_))
        out[raw(state.region)] =
            world_.now() + Duration::millis(static_cast<int64_t>(state.safe_ms) - wall_ms - 1);
      else if (state.given_up)
        out[raw(state.region)] = Instant{INT64_MIN};
    return out;
  }

  void judge(bool finished, bool converged) {
    std::vector<Operation> sorted;
    std::ranges::copy_if(expiring_, std::back_inserter(sorted),
                         [](const Operation& o) { return is_of_sorted_sets(o.key); });
    if (converged) read_sorted_keys(world_, sorted);
    if (converged && is_any_holder_recovering())
      converged = world_.run_until([this] { return world_.converged(); },
                                   kConvergenceBound + time_on_slow_links(plan_), Duration::millis(500));
    compare();
    Evidence evidence{result_.history, world_.facts()};
    const uint32_t partitions = plan_.world.partitions;
    evidence.regions = plan_.world.regions;
    evidence.n = std::min(plan_.world.n, plan_.world.nodes);
    evidence.w = world_.least_w();
    evidence.partition_of = [this](const Bytes& key) {
      return world_.topology().placement.place(key_of(key)).partition;
    };
    for (uint32_t p = 0; p < partitions; ++p) {
      const PartitionId id{static_cast<uint16_t>(p)};
      evidence.had.push_back(world_.facts().had(holder(id), id));
    }
    for (const Operation& o : result_.history)
      if (o.op != region::Op::ping && !evidence.held.contains(o.key))
        evidence.held.emplace(o.key, held(holder(evidence.partition_of(o.key)), o.key));
    for (const Operation& o : expiring_)
      if (is_scripted(o.key) && !evidence.scripted.contains(o.key))
        evidence.scripted.emplace(o.key, held(holder(evidence.partition_of(o.key)), o.key));
    evidence.converged = converged;
    if (!converged) evidence.not_converged = differences();
    evidence.unequal = unequal_;
    evidence.equal_pairs = equal_pairs_;
    for (uint32_t r = 0; r < plan_.world.regions; ++r)
      if (faults_.lost(r)) evidence.lost_regions.push_back(r);
    for (const FaultKind kind : {FaultKind::lost_disks, FaultKind::return_region})
      if (faults_.counts().done[static_cast<size_t>(kind)] > 0) evidence.has_recovered_region = true;
    evidence.kept = faults_.kept();
    evidence.safe_until = safe_moments();
    evidence.calm = faults_.calm_times(world_.now());
    std::ranges::copy_if(expiring_, std::back_inserter(evidence.expiring),
                         [](const Operation& o) { return !is_of_gone(o.key) && !is_of_sorted_sets(o.key); });
    evidence.sorted = std::move(sorted);
    evidence.left_behind = left_behind_;
    const Turn& turn = world_.longest_turn();
    evidence.longest_turn = {world_.name(turn.machine), turn.event, turn.passed};
    evidence.walked_max = plan_.world.walked_max;
    result_.passed_at_once = turn.passed;
    // A coordinator's time lies between its own clock and the others'. Drift stays far below a second.
    evidence.clock_error = has_fault(plan_, FaultKind::wall_clock)
                               ? Duration::seconds(static_cast<int64_t>(plan_.clocks_off_s))
                               : Duration();
    evidence.clocks_in_bounds =
        has_right_clocks(plan_) || plan_.clocks_off_s * 1000 <= crdt::HybridClock::kDriftMaxMs;
    if (most_clocks_are_right()) evidence.clocks_ahead_max = Duration::seconds(1);
    if (plan_.clock_jumps) add_verdict(clock_jumps_.judge(evidence));
    result_.clock_jumps = clock_jumps_.jumps();
    for (const Check check : all_checks()) add_verdict(check(evidence));
    add_verdict(check_starvation(evidence, plan_, time_on_slow_links(plan_) + time_for_overflow(plan_)));
    for (uint32_t i = 0; i < world_.machines(); ++i)
      if (!result_.violation && world_.fatal(i) && world_.belongs(i) && !faults_.lost(world_.region_of(i)))
        result_.violation =
            Violation{"stopped", world_.topology().nodes[i].name + ": " + *world_.fatal(i), {}};
    if (converged && !result_.violation) {
      inspect_all();
      result_.violation = unlisted_;
    }
    if (!result_.violation && faults_.two_act()) result_.violation = Violation{"G12", *faults_.two_act(), {}};
    if (!result_.violation && world_.two_revisions())
      result_.violation = Violation{"changes", *world_.two_revisions(), {}};
    if (!result_.violation && faults_.wrong_step())
      result_.violation = Violation{"regions", *faults_.wrong_step(), {}};
    if (!result_.violation && !finished)
      result_.violation =
          Violation{"finished", "a client does not come to an end after everything has healed", {}};
    if (!result_.violation && result_.history.empty())
      result_.violation = Violation{"empty", "no operation was carried out: nothing is proved", {}};
    if (result_.violation) explain(*result_.violation, evidence);
  }

  void explain(const Violation& violation, const Evidence& evidence) {
    for (uint32_t i = 0; i < world_.machines(); ++i) {
      if (!world_.running(i)) continue;
      const auto status = json::parse(world_.ask(i, region::Op::status));
      for (const auto& [partition, why] : status["why_unserved"].items())
        result_.of_keys.push_back({world_.now(), world_.name(i) + " does not serve partition " + partition +
                                                     ": " + why.get<std::string>()});
    }
    for (const Bytes& key : violation.keys) {
      const auto held = evidence.held.find(key);
      if (held == evidence.held.end()) continue;
      std::string line =
          key + " in the end: '" + held->second.value.value_or("").substr(0, 20) + "', siblings";
      for (const auto& sibling : held->second.siblings) line += " " + to_string(sibling.dot);
      line += ", journal";
      for (const auto& loser : held->second.journal) line += " " + to_string(loser.dot);
      result_.of_keys.push_back(
          {world_.now(), line + ", " + std::to_string(held->second.element_count) + " elements"});
    }
    for (const Update& u : world_.facts().updates()) {
      if (std::find(violation.keys.begin(), violation.keys.end(), u.key) == violation.keys.end()) continue;
      static constexpr const char* kKinds[] = {"set", "del", "add", "sadd", "srem", "journal", "superseded"};
      std::string line =
          world_.name(u.machine) + " " + kKinds[static_cast<size_t>(u.kind)] + " " + u.key + " '" +
          u.value.substr(0, 20) + "' dot " + to_string(u.dot) + " stamp " + std::to_string(u.stamp.value) +
          " operation #" +
          std::to_string(u.op < 0 ? -1 : static_cast<int>(result_.history[static_cast<size_t>(u.op)].id)) +
          " saw";
      for (const uint32_t other : world_.facts().of_key(u.key))
        if (u.saw(crdt::string_row(), world_.facts().updates()[other]))
          line += " " + to_string(world_.facts().updates()[other].dot);
      result_.of_keys.push_back({u.issued, line});
    }
  }

  void count_backlog_syncs() {
    for (uint32_t i = 0; i < world_.machines(); ++i) {
      if (!world_.running(i)) continue;
      const json status = json::parse(world_.ask(i, region::Op::status));
      for (const json& other : status["regions"])
        world_.probes().hit(Probe::backlog_sync, other.value("backlog_syncs", uint64_t{0}));
    }
  }

  void report() {
    count_backlog_syncs();
    result_.trace_hash = world_.trace_hash();
    result_.simulated = world_.now() - Instant{0};
    result_.operations = result_.history.size();
    for (const Operation& o : result_.history) {
      result_.answered += o.answered ? 1 : 0;
      result_.done += o.done() ? 1 : 0;
    }
    result_.events = world_.events();
    result_.updates = world_.facts().updates().size();
    result_.network = world_.network().counts();
    result_.faults = faults_.counts();
    result_.probes = world_.probes();
  }

  const Plan& plan_;
  RunOptions options_;
  RunResult result_;
  World world_;
  Faults faults_;
  Driver driver_;
  ClockJumps clock_jumps_{world_, plan_};
  HealthChecker health_{world_, plan_};
  ClockOperator clock_operator_{world_};
  std::optional<BackupStory> backup_;
  std::vector<std::string> unequal_, left_behind_;
  std::vector<Operation> expiring_;
  std::optional<Violation> unlisted_;
  uint64_t equal_pairs_ = 0, inspected_after_ = 0;
};

}  // namespace

RunResult run(const Plan& plan, const RunOptions& options) { return Runner(plan, options).run(); }

const std::vector<Check>& all_checks() {
  static const std::vector<Check> kChecks{
      check_unique_dots, check_durable,   check_nothing_lost,    check_exactly_once,
      check_rejected,    check_causality, check_no_resurrection, check_linearizable,
      check_counters,    check_sessions,  check_expiry,          check_deadlines,
      check_stamps,      check_available, check_convergent,      check_turns,
      check_verdicts,    check_scripts,   check_transactions,    check_sorted_sets,
      check_lists,       check_groups,    check_absences,        check_expiry_loses_nothing};
  return kChecks;
}

}  // namespace atolldb::sim
