#include "tests/sim/feature_pairs.h"

#include <algorithm>
#include <optional>

#include "tests/sim/field_key.h"
#include "tests/sim/run.h"

namespace atolldb::sim {

namespace {

Feature group_of(FaultKind kind) {
  switch (kind) {
    case FaultKind::kill:
    case FaultKind::power_loss:
    case FaultKind::drain:
    case FaultKind::kill_region:
    case FaultKind::blackout:
      return Feature::crashes;
    case FaultKind::pause:
    case FaultKind::stutter:
      return Feature::stalls;
    case FaultKind::cut_pair:
    case FaultKind::cut_one_way:
    case FaultKind::isolate:
    case FaultKind::cut_regions:
    case FaultKind::isolate_region:
    case FaultKind::deaf:
      return Feature::cuts;
    case FaultKind::loss:
    case FaultKind::clog:
    case FaultKind::stranded_link:
    case FaultKind::large_frames:
      return Feature::bad_links;
    case FaultKind::wall_clock:
    case FaultKind::drift:
      return Feature::wrong_clocks;
    case FaultKind::slow_disk:
    case FaultKind::full_disk:
    case FaultKind::failed_sync:
    case FaultKind::hanging_disk:
      return Feature::bad_disks;
    case FaultKind::older_disk:
    case FaultKind::lost_disk:
    case FaultKind::flipped_row:
    case FaultKind::flipped_record:
    case FaultKind::lost_disks:
    case FaultKind::cloned_disk:
    case FaultKind::return_region:
      return Feature::lost_disks;
    case FaultKind::lose_region:
    case FaultKind::give_up_region:
      return Feature::lost_regions;
    case FaultKind::change_ring:
      return Feature::changed_nodes;
    case FaultKind::add_region:
      return Feature::added_regions;
    case FaultKind::remove_region:
    case FaultKind::count_:
      break;
  }
  return Feature::removed_regions;
}

// Returns the feature that an acknowledged operation has written with.
std::optional<Feature> feature_of_write(const Operation& o) {
  using region::Op;
  if (o.op == Op::hset || (is_field_key(o.key) && o.writes())) return Feature::hashes;
  if (o.op == Op::set) return Feature::strings;
  if (o.op == Op::add) return Feature::counters;
  if (o.op == Op::sadd) return Feature::sets;
  if (o.op == Op::zincrby || o.op == Op::zadd_if) return Feature::sorted_sets;
  if (o.op == Op::rpush) return Feature::lists;
  if (o.op == Op::script) return Feature::scripts;
  if (o.op == Op::transaction) return Feature::transactions;
  if (o.op == Op::restore && o.number > 0) return Feature::resolved_conflicts;
  return std::nullopt;
}

std::string aligned(const std::string& text, size_t width) {
  return std::string(width - std::min(width, text.size()), ' ') + text;
}

}  // namespace

std::string_view name_of(Feature feature) {
  static constexpr std::array<std::string_view, kFeatures> kNames{"strings",
                                                                  "counters",
                                                                  "sets",
                                                                  "hashes",
                                                                  "sorted sets",
                                                                  "lists",
                                                                  "streams",
                                                                  "TTLs",
                                                                  "conditional writes",
                                                                  "moving sessions",
                                                                  "weak writes",
                                                                  "scripts",
                                                                  "transactions",
                                                                  "two-phase commits",
                                                                  "resolved conflicts",
                                                                  "restores",
                                                                  "change feed",
                                                                  "fences",
                                                                  "evictions",
                                                                  "changed users",
                                                                  "folds",
                                                                  "anti-entropy syncs",
                                                                  "backlog syncs",
                                                                  "detours",
                                                                  "stewards",
                                                                  "joins",
                                                                  "changed nodes",
                                                                  "added regions",
                                                                  "removed regions",
                                                                  "crashes",
                                                                  "stalls",
                                                                  "cuts",
                                                                  "bad links",
                                                                  "wrong clocks",
                                                                  "jumping clocks",
                                                                  "bad disks",
                                                                  "lost disks",
                                                                  "lost regions"};
  return kNames[static_cast<size_t>(feature)];
}

Features features_of(const RunResult& result) {
  Features out;
  const auto note = [&out](Feature feature, bool occurred = true) {
    if (occurred) out.set(static_cast<size_t>(feature));
  };
  for (const Operation& o : result.history) {
    if (!o.done()) continue;
    if (const std::optional<Feature> feature = feature_of_write(o)) note(*feature);
    const bool gives_ttl = o.lives_ms > 0 && (o.op == region::Op::set || o.op == region::Op::expire);
    note(Feature::ttls, gives_ttl && (expires_soon(o.key) || is_dated(o.key)));
    note(Feature::conditional_writes, o.condition != region::Condition::none);
    note(Feature::moving_sessions, o.carries);
    note(Feature::weak_writes, o.is_weak());
  }
  note(Feature::streams, result.probes.count(Probe::stream_delivery) > 0);
  note(Feature::commits_across_groups, result.probes.count(Probe::commit_across_groups) > 0);
  note(Feature::feed, result.probes.count(Probe::feed_change) > 0);
  note(Feature::fences, result.probes.count(Probe::fence_left) > 0);
  note(Feature::evictions, result.probes.count(Probe::key_evicted) > 0);
  note(Feature::changed_users, result.probes.count(Probe::users_changed) > 0);
  note(Feature::joins, result.probes.count(Probe::machine_joined) > 0);
  note(Feature::restores, result.probes.count(Probe::put_back) > 0);
  note(Feature::folds, result.probes.count(Probe::fold) > 0);
  note(Feature::syncs, result.probes.count(Probe::exchange_completed) > 0);
  note(Feature::backlog_syncs, result.probes.count(Probe::backlog_sync) > 0);
  note(Feature::detours, result.probes.count(Probe::detour) > 0);
  note(Feature::stewards, result.probes.count(Probe::automatic_change) > 0);
  note(Feature::jumping_clocks, result.clock_jumps > 0);
  for (size_t kind = 0; kind < kFaultKinds; ++kind)
    note(group_of(static_cast<FaultKind>(kind)), result.faults.done[kind] > 0);
  return out;
}

void FeaturePairs::add(const Features& of_run) {
  for (size_t a = 0; a < kFeatures; ++a)
    for (size_t b = 0; b < kFeatures; ++b) runs_[a][b] += of_run[a] && of_run[b] ? 1 : 0;
}

std::vector<std::string> FeaturePairs::missed() const {
  std::vector<std::string> out;
  for (size_t a = 0; a < kFeatures; ++a)
    for (size_t b = a + 1; b < kFeatures; ++b)
      if (runs_[a][b] == 0)
        out.push_back("no run had both " + std::string(name_of(static_cast<Feature>(a))) + " and " +
                      std::string(name_of(static_cast<Feature>(b))));
  return out;
}

std::string FeaturePairs::text() const {
  constexpr size_t kNameWidth = 22, kCellWidth = 6;
  std::string out = aligned("", kNameWidth);
  for (size_t b = 0; b < kFeatures; ++b) out += aligned("#" + std::to_string(b + 1), kCellWidth);
  for (size_t a = 0; a < kFeatures; ++a) {
    out += "\n" + aligned(std::string(name_of(static_cast<Feature>(a))), kNameWidth - 4) +
           aligned("#" + std::to_string(a + 1), 4);
    for (size_t b = 0; b <= a; ++b) out += aligned(std::to_string(runs_[a][b]), kCellWidth);
  }
  return out + "\n";
}

}  // namespace atolldb::sim
