#include "tools/atoll/transfer/backup/saved_increments.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <sstream>
#include <utility>

#include "crdt/causality/floors.h"
#include "crdt/deltas/context_codec.h"
#include "region/request/request_backup.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/calls.h"
#include "topology/ring.h"
#include "topology/wording.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kInspectionsMax = 128;
constexpr uint32_t kInspectionMs = 3'000;
constexpr Duration kInspectionPause = Duration::seconds(1);

// `clock` is a version vector as Op::inspect prints it. The entry "2.3.77": "1-9,12-14" has dots of one
// actor, and the entry "2.1-3.*": "all" is a floor.
crdt::DotSet dots_in(const nlohmann::json& clock) {
  crdt::DotSet dots;
  for (const auto& [name, counters] : clock.items()) {
    std::istringstream actor(name), ranges(counters.is_string() ? counters.get<std::string>() : "");
    uint16_t node = 0;
    uint32_t second = 0, third = 0;
    char separator = 0;
    actor >> node >> separator >> second >> separator >> third;
    crdt::DotSet entry;
    if (counters == "all") crdt::append_floor(entry, NodeNumber{node}, third);
    for (uint64_t first = 0, last = 0; ranges >> first >> separator >> last; ranges >> separator)
      entry.insert({NodeNumber{node}, second, third}, first, last);
    dots.join(entry);
  }
  return dots;
}

// A region has two rings while its partitions move.
std::vector<topology::Ring> rings_of(const topology::Revision& revision, const std::string& name) {
  std::vector<topology::Ring> rings;
  for (const topology::Topology& file : {revision.ring_file(), revision.ring_other()})
    for (const topology::Region& region : file.regions)
      if (region.name == name && !is_gone(region)) rings.emplace_back(file, region.id);
  return rings;
}

}  // namespace

SavedIncrements::SavedIncrements(const Cluster& cluster, const Bytes& prefix)
    : cluster_(cluster), prefix_(prefix + "\xff") {}

Key SavedIncrements::unused_key_beside(const Key& saved) {
  const Placement& placement = cluster_.topology().placement;
  // If the prefix has a hash tag, the search for keys of other partitions would never end.
  if (Key key(prefix_, saved.database()); placement.are_in_one_group(key, saved)) return key;
  if (unused_keys_.empty()) unused_keys_ = region::keys_of_partitions(placement, prefix_, 0);
  return unused_keys_[raw(placement.place(saved).partition)];
}

void SavedIncrements::add(const crdt::Piece& piece) {
  for (const crdt::PieceItem& item : piece.items) {
    if (item.context.empty()) continue;
    const auto totals = crdt::decode_context(item.context, piece.key);
    if (!totals) continue;  // The node refuses such a piece.
    const PartitionId id = cluster_.topology().placement.place(piece.key).partition;
    Partition& partition = partitions_[id];
    if (partition.saved.empty()) {
      const Key unused = unused_key_beside(piece.key);
      partition.key = is_long(unused) ? piece.key : unused;
    }
    for (const crdt::NamedContext::Named& total : totals->dots)
      partition.saved.insert(total.dot.actor, 1, total.dot.counter);
  }
}

Status SavedIncrements::inspect(const std::string& region, std::set<std::string>& silent) {
  Calls calls(cluster_.client());
  const auto ask = [&](NodeNumber node, Partition* partition) {
    const auto take = [&, node, partition](region::Response&& response) {
      const auto report = nlohmann::json::parse(response.value, nullptr, false);
      auto& held = region == cluster_.region().name ? partition->own : partition->others;
      // Only while partitions move may a node of a ring answer that it is no replica.
      if (response.outcome != region::Outcome::done ||
          !(report.contains("clock") || cluster_.revision().moves()))
        silent.insert(cluster_.name_of(node));
      else if (report.contains("clock"))
        held[node] = crdt::beneath(partition->saved, dots_in(report["clock"]));
      return ok();
    };
    calls.start({.op = region::Op::inspect, .key = partition->key, .deadline_ms = kInspectionMs},
                client::Target{node, std::nullopt}, take);
  };
  for (const topology::Ring& ring : rings_of(cluster_.revision(), region))
    for (auto& [id, partition] : partitions_)
      for (const NodeNumber node : ring.replicas(id)) {
        if (Status ran = calls.run_until_at_most(kInspectionsMax); !ran) return ran;
        if (!silent.contains(cluster_.name_of(node))) ask(node, &partition);
      }
  return calls.run_until_at_most(0);
}

bool SavedIncrements::has_quorum(const Partition& partition, const crdt::DotSet& dots) const {
  const size_t holders =
      std::ranges::count_if(partition.own, [&](const auto& replica) { return replica.second.covers(dots); });
  return holders >= std::min<size_t>(cluster_.region().w, cluster_.region().nodes.size());
}

Status SavedIncrements::inspect_own_region(std::set<std::string>& silent) {
  Status inspected = inspect(cluster_.region().name, silent);
  std::erase_if(partitions_,
                [this](const auto& entry) { return has_quorum(entry.second, entry.second.saved); });
  return inspected;
}

bool SavedIncrements::are_in_own_region() {
  std::set<std::string> silent;
  return inspect_own_region(silent) && empty();
}

Status SavedIncrements::check_replicas(const Names& other_regions, const Names& lost_nodes) {
  std::set<std::string> silent, ahead;
  const std::string& own = cluster_.region().name;
  if (Status inspected = inspect_own_region(silent); !inspected || empty()) return inspected;
  for (const std::string& region : other_regions)
    if (Status inspected = inspect(region, silent); !inspected) return inspected;
  for (const std::string& lost : lost_nodes) silent.erase(lost);
  const std::string danger =
      "region " + own + " may lack increments that the backup includes, and would count them twice ";
  if (!silent.empty())
    return {
        Errc::unavailable,
        danger + "if a node that does not answer still has them. Start " + joined(silent) +
            ", and run the command again. If the data of these nodes is lost for good, pass --lost-node " +
            joined(silent, {}, " --lost-node ")};
  for (const auto& [id, partition] : partitions_)
    for (const auto* replicas : {&partition.own, &partition.others})
      for (const auto& [node, dots] : *replicas)
        if (!has_quorum(partition, dots)) ahead.insert(cluster_.name_of(node));
  if (ahead.empty()) return ok();
  return {Errc::behind, danger + "when they arrive from " + joined(ahead) +
                            ". Check `atoll status`, wait for replication, and run the command again"};
}

Status SavedIncrements::await_replicas(const Names& other_regions, const Names& lost_nodes) {
  const Instant gives_up = monotonic_now() + Duration::millis(cluster_.retry_limit_ms());
  for (;; sleep_for(kInspectionPause))
    if (Status checked = check_replicas(other_regions, lost_nodes); checked || monotonic_now() >= gives_up)
      return checked;
}

}  // namespace atolldb::tools::backup
