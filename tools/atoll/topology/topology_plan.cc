#include "tools/atoll/topology/topology_plan.h"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>
#include <vector>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/topology/database_reports.h"
#include "tools/atoll/topology/topology_arrivals.h"
#include "tools/atoll/topology/topology_moves.h"
#include "tools/atoll/topology/topology_needs.h"
#include "tools/atoll/topology/topology_out.h"
#include "tools/atoll/topology/topology_regions.h"
#include "topology/change.h"
#include "topology/ring_needs.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using Json = nlohmann::ordered_json;
using topology::Node;
using topology::Revision;
using topology::Topology;

constexpr uint64_t kMemtables =
    7;  // An empty node needs disk space for this many memtables (docs/operations/sizing.md#disk-space).

struct Plan {
  topology::Change change;
  bool answered = false;     // If no node has answered, the plan starts from the file that -t names.
  bool is_outdated = false;  // The file that -t names differs from the file that the nodes use.
  uint64_t file_number = 0;
  std::vector<std::string> needs, risks;
  Json moves = Json::array();
  uint64_t bytes = 0, seconds = 0;  // the size and duration of the move; 0 bytes means unknown
  bool is_taken() const { return change.refused.empty(); }
};

std::string megabytes(uint64_t bytes) { return std::to_string((bytes + (1u << 20) - 1) >> 20) + " MB"; }

uint64_t bytes_per_partition(const Statuses& statuses) {
  uint64_t bytes = 0, partitions = 0;  // totals over the nodes that have answered
  for (const auto& [node, status] : statuses) {
    bytes += status.value("map_bytes", uint64_t{0});
    partitions += status.value("partitions", uint64_t{0});
  }
  return partitions == 0 ? 0 : bytes / partitions;
}

// Adds to the plan how many partitions and bytes each node receives.
void add_moves(const Revision& now, const Topology& to, const Statuses& statuses, Plan& plan) {
  const uint64_t each = bytes_per_partition(statuses);
  const Topology from = now.ring_file();
  std::map<NodeNumber, uint64_t> sent, data_bytes, extra;
  for (const auto& [node, status] : statuses) data_bytes[node] = status.value("map_bytes", uint64_t{0});
  for (const RegionId region : topology::regions_that_move(from, to))
    extra.merge(topology::estimate_extra_bytes(from, to, region, data_bytes, each));
  for (const auto& [number, moves] : moves_between(from, to)) {
    const Node* node = to.find(number) != nullptr ? to.find(number) : from.find(number);
    Json one{
        {"node", node->name}, {"before", moves.before}, {"after", moves.after}, {"comes", moves.comes()}};
    const uint64_t comes_bytes = moves.comes() * each + extra[number];
    if (each > 0) one["comes_bytes"] = comes_bytes;
    if (each > 0) one["holds_bytes"] = moves.after * each + extra[number];
    if (const auto status = statuses.find(number); status != statuses.end()) {
      const auto free = status->second.value("disk_free_bytes", uint64_t{0});
      const uint64_t needed = comes_bytes + (moves.before == 0 ? kMemtables * to.memtable_bytes : 0);
      one["disk_free_bytes"] = free;
      if (free > 0 && free < needed)
        plan.risks.push_back("node " + node->name + " needs about " + megabytes(needed) +
                             " on its disk, and " + megabytes(free) + " are free");
    }
    for (const auto& [source, count] : moves.comes_from) {
      one["from"][from.find(source)->name] = count;
      sent[source] += count * each;
    }
    plan.bytes += comes_bytes;
    plan.moves.push_back(std::move(one));
  }
  const uint64_t rate = now.moves() ? now.bytes_per_second : topology::kMoveBytesPerSecond;
  for (const auto& [source, sum] : sent)
    plan.seconds = std::max(plan.seconds, sum / std::max(rate, uint64_t{1}));
  for (const auto& [node, bytes] : extra)
    plan.seconds = std::max(plan.seconds, bytes / std::max(rate, uint64_t{1}));
  plan.seconds = std::max<uint64_t>(plan.seconds, seconds_of_steps(from, to));
}

void add_region_changes(const KnownCluster& known, const Revision& now, const Revision& next,
                        const Statuses& statuses, Plan& plan) {
  for (const topology::RegionState& state : next.regions) {
    if (now.step_of(state.region) == state.step) continue;
    const topology::Region& region = next.file.region(state.region);
    if (state.step == topology::RegionStep::arriving) {
      plan.bytes = bytes_per_partition(statuses) * next.file.placement.partitions * region.n;
      plan.change.done.push_back("region " + region.name + ": its nodes fetch about " +
                                 megabytes(plan.bytes) +
                                 " from the other regions, and refuse clients until they have caught up");
    } else if (state.given_up && std::ranges::any_of(statuses, [](const auto& one) {
                 return one.second.value("awaits_regions", false);
               })) {
      plan.risks.push_back("region " + region.name +
                           " is given up: its writes of any age are lost unless a remaining disk holds them");
    } else if (state.given_up) {
      const uint64_t safe_ms = region::shipped_until_ms(ask_reports(known, now), state.region);
      plan.risks.push_back(describe_loss(region.name, safe_ms));
      if (keeps_moved_data(statuses, region.name))
        plan.risks.push_back(describe_unfinished_repair(region.name));
    } else {
      plan.change.done.push_back(
          "region " + region.name +
          ": it turns its clients away, sends its last writes to the other regions, and stops");
    }
  }
}

// `objections` holds the reasons against the file that the caller has found.
Plan make_plan(const KnownCluster& known, const Revision& now, bool answered, const Topology& file,
               const std::vector<std::string>& dead_names, const std::vector<std::string>& objections = {}) {
  Plan plan;
  plan.answered = answered;
  plan.file_number = now.number;
  plan.change = topology::change_of(now.target(), file);
  std::vector<std::string>& refused = plan.change.refused;
  refused.insert(refused.end(), objections.begin(), objections.end());
  const auto dead = find_dead(known, now, file, dead_names);
  if (!dead) refused.push_back(dead.error().message);
  if (!refused.empty()) return plan;
  plan.risks = risks_of(file);
  const Statuses statuses = plan.answered ? ask_old_and_new(known, now, file, dead->regions) : Statuses();
  Arrivals arrivals;
  arrivals.note(now, statuses);
  const auto next = topology::next_revision(now, file, !now.moves() || arrivals.complete(), dead->regions);
  if (!next) {
    refused.push_back(next.error().message);
    return plan;
  }
  const Topology to = next->ring_file();
  plan.change = change_in_rings(now, file, next->out);
  for (const topology::OutNode& out : next->out)
    plan.risks.push_back("node " + to.find(out.node)->name +
                         " stays out of the ring, and holds no partitions");
  for (std::string& risk : risks_of_moved_nodes(now.file, to)) plan.risks.push_back(std::move(risk));
  for (const RegionId id : dead->regions)
    plan.change.done.push_back("gives up region " + now.file.region(id).name);
  add_region_changes(known, now, *next, statuses, plan);
  if (!dead->regions.empty())
    for (const std::string& name : find_held_by_loss(*next, statuses))
      plan.risks.push_back(
          name + " has lost its disk: writes of any age that no remaining disk holds are given up too");
  if (plan.answered && !plan.change.done.empty()) {
    for (std::string& risk : find_evictions(known, now, file)) plan.risks.push_back(std::move(risk));
    plan.needs = find_region_needs(now, *next, statuses);
    for (std::string& need : find_needs(now, to, statuses, *dead)) plan.needs.push_back(std::move(need));
    plan.risks.append_range(find_removal_risks(now, *next, statuses));
  }
  if (!topology::regions_that_move(now.ring_file(), to).empty()) add_moves(now, to, statuses, plan);
  return plan;
}

void print_moves(const Plan& plan) {
  for (const Json& one : plan.moves) {
    std::cout << "  " << one["node"].get<std::string>() << ": " << one["before"] << " partitions, then "
              << one["after"];
    if (one["comes"] != 0) {
      std::cout << "; gets " << one["comes"];
      if (one.contains("comes_bytes")) std::cout << " (about " << megabytes(one["comes_bytes"]) << ")";
      std::cout << " from";
      const char* separator = " ";
      for (const auto& [source, count] : one["from"].items()) {
        std::cout << separator << source << " " << count;
        separator = ", ";
      }
    }
    if (one.contains("comes_bytes")) std::cout << "; its disk holds about " << megabytes(one["holds_bytes"]);
    if (one.value("disk_free_bytes", uint64_t{0}) > 0)
      std::cout << ", " << megabytes(one["disk_free_bytes"]) << " are free";
    std::cout << "\n";
  }
  if (plan.moves.empty()) return;
  if (std::ranges::all_of(plan.moves, [](const Json& one) { return one["comes"] == 0; })) {
    std::cout << "No data moves: this takes a few seconds\n";
    return;
  }
  if (plan.bytes > 0)
    std::cout << "About " << megabytes(plan.bytes) << " move";
  else
    std::cout << "How much data moves, only nodes that answer can tell";
  std::cout << ": this takes " << plan.seconds
            << " s or more on busy nodes, and less if their clients leave capacity\n";
}

void print_verdict(const Plan& plan, const std::string& file) {
  const std::string apply = "atoll topology apply " + file;
  if (!plan.is_taken()) {
    std::cout << "The nodes will not take this file. The old one goes on.\n";
  } else if (!plan.answered) {
    std::cout << "No node answers: this compares with -t, and nobody knows whether the nodes would take the "
                 "file. Start them, or name their file with -t\n";
  } else if (plan.change.done.empty()) {
    std::cout << "nothing changes\n";
  } else if (plan.needs.empty()) {
    std::cout << "The nodes will take this file: " << apply << "\n";
  } else {
    for (const std::string& need : plan.needs) std::cout << "first: " << need << "\n";
    std::cout << "The nodes will take this file once that is done: " << apply << "\n";
  }
}

void print_changes(const Plan& plan) {
  for (const std::string& what : plan.change.done) std::cout << what << "\n";
  for (const std::string& why : plan.change.refused) std::cout << "refused: " << why << "\n";
  print_moves(plan);
  for (const std::string& risk : plan.risks) std::cout << "at risk: " << risk << "\n";
}

void print(const Plan& plan, const std::string& file) {
  if (plan.is_outdated)
    std::cout << "The nodes use another topology file than -t, number " << plan.file_number
              << ". This compares with theirs; `atoll topology show` prints it.\n";
  print_changes(plan);
  print_verdict(plan, file);
}

Json json_of(const Plan& plan) {
  Json out{{"accepted", plan.is_taken()},
           {"answered", plan.answered},
           {"file_number", plan.file_number},
           {"changes", plan.change.done},
           {"refused", plan.change.refused},
           {"first", plan.needs},
           {"moves", plan.moves},
           {"risks", plan.risks}};
  if (!plan.moves.empty()) out["seconds_min"] = plan.seconds;
  return out;
}

}  // namespace

Status preview_change(const KnownCluster& known, const Revision& now, const Topology& file,
                      const std::vector<std::string>& dead, PlanOutput output) {
  Plan plan = make_plan(known, now, true, file, dead);
  // Nodes take a few seconds to start, and to notice that others have stopped.
  for (const Instant end = monotonic_now() + Duration::seconds(5);
       !plan.needs.empty() && monotonic_now() < end;) {
    sleep_for(Duration::millis(300));
    plan = make_plan(known, now, true, file, dead);
  }
  if (!plan.is_taken() && now.moves())
    if (Plan later = make_plan(known, topology::settled_revision(now), true, file, dead); later.is_taken()) {
      plan = std::move(later);
      plan.change.done.insert(plan.change.done.begin(), "first completes the change that is in progress");
    }
  if (output == PlanOutput::json) std::cout << json_of(plan).dump(2) << "\n";
  if (!plan.is_taken() || !plan.needs.empty()) {
    if (Status allowed = known.with(now.file).check_may_see_statuses(); !allowed) return allowed;
    return {Errc::refused,
            "nothing was changed: " + joined(plan.is_taken() ? plan.needs : plan.change.refused, {}, "\n  ")};
  }
  if (output != PlanOutput::text) return ok();
  const std::vector<std::string> old_risks = risks_of(now.file);
  std::erase_if(plan.risks, [&](const std::string& risk) { return std::ranges::count(old_risks, risk) > 0; });
  if (plan.change.done.empty()) plan.change.done.emplace_back("completes the change that is in progress");
  std::cout << "The plan for cluster " << file.cluster << ":\n";
  print_changes(plan);
  std::cout << std::flush;
  return ok();
}

int run_plan(const Globals& globals, const std::string& file, const std::vector<std::string>& dead) {
  const auto known = load_cluster(globals);
  if (!known) return report("topology plan", known.error());
  const auto to = topology::load(file);
  if (!to) {
    std::cerr << to.error().message << "\n";
    return kFailedStatus;
  }
  const auto asked = known->ask_revision();
  const bool answered = asked || asked.error().code != Errc::unavailable;
  const Revision now = asked ? *asked : Revision(known->topology());
  const auto own_file = followed_topology_file(globals);
  std::vector<std::string> objections;
  if (std::string why =
          own_file ? why_outdated(*own_file, now, *to, file) : why_outdated(known->topology(), now, *to);
      !why.empty())
    objections.push_back(std::move(why));
  if (!asked && answered) objections.push_back(asked.error().message);
  Plan plan = make_plan(*known, now, answered, *to, dead, objections);
  plan.is_outdated =
      !own_file && without_empty_places(now.target()).file_hash() != known->topology().file_hash();
  if (!plan.answered || !plan.needs.empty())
    if (const Status allowed = known->check_may_see_statuses(); !allowed)
      return report("topology plan", allowed.error());
  std::string arguments = file;
  for (const std::string& name : dead) arguments += " --dead " + name;
  if (globals.json)
    std::cout << json_of(plan).dump(2) << "\n";
  else
    print(plan, arguments);
  return plan.is_taken() ? 0 : kFailedStatus;
}

}  // namespace atolldb::tools
