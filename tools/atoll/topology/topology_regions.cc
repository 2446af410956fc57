#include "tools/atoll/topology/topology_regions.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <functional>

#include "region/core/formats/forms.h"
#include "region/request/arguments.h"
#include "region/services/diagnosis/checks.h"
#include "topology/databases.h"
#include "topology/places.h"

namespace atolldb::tools {
namespace {

using topology::Node;
using topology::Region;
using topology::RegionStep;
using topology::Revision;
using topology::Topology;

constexpr Duration kReportWithin = Duration::seconds(3);

void append(std::string& list, const std::string& name) { list += (list.empty() ? "" : ", ") + name; }

std::string utc_text(uint64_t ms) {
  const auto seconds = static_cast<std::time_t>(ms / 1000);
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%d %H:%M:%S UTC", &parts)};
}

bool was_given_up(const Revision& now, const std::string& name) {
  return std::ranges::any_of(now.regions, [&](const topology::RegionState& state) {
    return state.given_up && (now.file.region(state.region).name == name ||
                              std::ranges::count(state.nodes, name, &Node::name) > 0);
  });
}

// Until the cluster has agreed on the format version, an unreachable node may be too old for the revision.
std::string need_of_versions(const Revision& now, const Revision& next, const Statuses& statuses,
                             region::Feature feature, const std::string& ability) {
  const auto has = [feature](const auto& status, const char* field) {
    return status.second.value(field, uint32_t{0}) >= region::format_of(feature);
  };
  const bool agreed = (feature == region::Feature::region_changes && !now.regions.empty()) ||
                      std::ranges::any_of(statuses, [&](const auto& one) { return has(one, "data_format"); });
  std::string older, silent;
  for (const Node& node : next.with_leaving().nodes) {
    const auto status = statuses.find(node.number);
    if (status != statuses.end() && !has(*status, "data_format_max")) append(older, node.name);
    if (status == statuses.end() && !agreed && now.file.find(node.number) != nullptr)
      append(silent, node.name);
  }
  if (!older.empty()) return "upgrade " + older + ": older versions cannot " + ability;
  if (silent.empty()) return {};
  return "start " + silent + ": the cluster does not know yet that all its nodes can " + ability;
}

// Returns what the operator must fix if some partition of the region may lack a quorum during the change.
std::string need_of_region(const Region& region, const Statuses& statuses, bool is_removed) {
  const auto answers = [&](NodeNumber node) { return statuses.contains(node); };
  const auto silent = static_cast<size_t>(std::ranges::count_if(region.nodes, std::not_fn(answers)));
  const size_t needed = std::max({region.r, region.w, region.n - region.w + 1});
  if (silent + needed <= region.n) return {};
  if (silent < region.nodes.size())
    return "region " + region.name + " may lack a quorum for some partitions, because " +
           std::to_string(silent) + " of its " + std::to_string(region.nodes.size()) +
           " nodes do not answer. Start or replace them";
  return "region " + region.name + " does not answer, and may have writes that the other regions lack. " +
         "Start it. If it is lost for good, give it up" + (is_removed ? ": " : " first: ") +
         "`atoll region remove --dead " + region.name + "`";
}

// Refuses --dead if a node still hears the region. The operator's machine may be alone in not reaching it.
std::string need_of_silence(const std::string& region, const Statuses& statuses) {
  const auto none = nlohmann::ordered_json::object();
  for (const auto& [node, status] : statuses)
    if (status.value("regions", none).value(region, none).value("connected", false))
      return "node " + status.value("node", "?") + " still hears region " + region +
             ": stop all nodes of that region, or remove it without --dead from a machine that can reach it";
  return {};
}

}  // namespace

Result<Dead> find_dead(const KnownCluster& known, const Revision& now, const Topology& file,
                       const std::vector<std::string>& names) {
  const Topology present = now.with_leaving();
  const auto is_named = [&](const std::string& name) { return std::ranges::count(names, name) > 0; };
  Dead dead;
  std::vector<NodeNumber> silent;
  for (const RegionId id : present_regions(present)) {
    const Region& region = present.region(id);
    const auto is_dead = [&](NodeNumber node) { return is_named(present.find(node)->name); };
    const bool is_kept = file.find_region(region.name) != nullptr;
    if (!is_kept && (is_named(region.name) || std::ranges::all_of(region.nodes, is_dead)))
      dead.regions.push_back(id);
  }
  for (const Node& node : present.nodes) {
    const bool is_given_up = std::ranges::count(dead.regions, node.region) > 0;
    if (is_given_up || is_named(node.name)) silent.push_back(node.number);
    if (!is_given_up && is_named(node.name)) dead.nodes.push_back(node.number);
  }
  for (const std::string& name : names) {
    const bool is_region = present.find_region(name) != nullptr;
    if (present.find(name) != nullptr || (is_region && file.find_region(name) == nullptr)) continue;
    if (is_region)
      return {Errc::invalid, "--dead " + name + ": the file still has this region. To give the region up, " +
                                 "apply a file without its section, its nodes and its links"};
    if (!was_given_up(now, name))  // A region that is already given up means a repeated command.
      return {Errc::invalid, "--dead " + name + ": the cluster has no node or region of this name"};
  }
  if (silent.empty()) return dead;
  for (const auto& [number, status] : known.with(present).statuses(silent)) {
    const Node& node = *present.find(number);
    if (std::ranges::count(dead.regions, node.region) > 0)
      return {Errc::refused, "--dead " + present.region(node.region).name + ": its node " + node.name +
                                 " answers. Without --dead, the region is removed and no write is lost. To " +
                                 "give it up nevertheless, first stop all its nodes"};
    return {Errc::refused,
            "--dead " + node.name +
                ": it answers. Say this only of nodes that do not run: what they still do would be lost"};
  }
  return dead;
}

std::vector<std::string> find_region_needs(const Revision& now, const Revision& next,
                                           const Statuses& statuses) {
  std::vector<std::string> needs;
  if (next.file.has_feed_settings() && !now.file.has_feed_settings())
    if (std::string need =
            need_of_versions(now, next, statuses, region::Feature::change_feed, "keep a change feed");
        !need.empty())
      needs.push_back(std::move(need));
  if (!next.file.databases.empty() && now.file.databases.empty())
    if (std::string need = need_of_versions(now, next, statuses, region::Feature::database_settings,
                                            "evict keys or let deletes win");
        !need.empty())
      needs.push_back(std::move(need));
  if (topology::has_volatile_cache(next.file) && !topology::has_volatile_cache(now.file))
    if (std::string need = need_of_versions(now, next, statuses, region::Feature::volatile_caches,
                                            "spare the keys without a TTL");
        !need.empty())
      needs.push_back(std::move(need));
  if (!next.changes_regions()) return needs;
  if (std::string need = need_of_versions(now, next, statuses, region::Feature::region_changes,
                                          "add or remove regions while they run");
      !need.empty())
    needs.push_back(std::move(need));
  for (const topology::RegionState& state : next.regions) {
    if (!state.given_up || state.left_in != next.number) continue;
    if (std::string need = need_of_silence(next.file.region(state.region).name, statuses); !need.empty())
      needs.push_back(std::move(need));
  }
  const auto begins = [&](const topology::RegionState& state) {
    return state.left_in == 0 && now.state_of(state.region) == nullptr;
  };
  if (std::ranges::none_of(next.regions, begins)) return needs;
  const Topology rings = now.ring_file();
  for (const RegionId id : present_regions(rings))
    if (std::string need = need_of_region(rings.region(id), statuses, next.is_leaving(id)); !need.empty())
      needs.push_back(std::move(need));
  return needs;
}

std::vector<std::string> find_held_by_loss(const Revision& next, const Statuses& statuses) {
  std::vector<std::string> names;
  if (present_regions(next.file).size() > 1) return names;
  for (const auto& [node, status] : statuses)
    if (status.value("lost_writes", false) && status.value("standing", "") != "vote")
      names.push_back(status.value("node", ""));
  return names;
}

region::RegionReports ask_reports(const KnownCluster& known, const Revision& now) {
  region::Request request;
  request.op = region::Op::file;
  region::arg::WithRegionReport::set(request, true);
  region::RegionReports reports;
  for (const NodeAnswer& answer : known.with(now.with_leaving()).ask_all(request, kReportWithin)) {
    if (!answer.response || answer.response->values.empty()) continue;
    if (auto report = region::decode_report(answer.response->values.back()))
      reports[answer.node] = std::move(*report);
  }
  return reports;
}

std::string describe_step(const Revision& now, RegionId region) {
  if (now.step_of(region) != RegionStep::gone) return diagnosis::describe_progress(now, region);
  const std::string name = "region " + now.file.region(region).name;
  const topology::RegionState& state = *now.state_of(region);
  if (state.given_up) return describe_loss(now.file.region(region).name, state.safe_ms);
  return name +
         " was removed, and the other regions have all its writes that had a quorum or were on a running "
         "node";
}

nlohmann::ordered_json given_up_json(const topology::Revision& now) {
  auto out = nlohmann::ordered_json::array();
  for (const topology::RegionState& state : now.regions)
    if (state.given_up)
      out.push_back(
          {{"region", now.file.region(state.region).name},
           {"safe_until_ms", state.safe_ms == 0 ? nullptr : nlohmann::ordered_json(state.safe_ms)}});
  return out;
}

std::string describe_loss(const std::string& region, uint64_t safe_ms) {
  const std::string subject = "region " + region + " is given up: ";
  if (safe_ms == 0)
    return subject + "writes that it had not sent to another region are lost, and no running node knows " +
           "since when it had sent none";
  return subject + "all writes that it acknowledged before " + utc_text(safe_ms) +
         " have reached another region, and later ones may be lost; so may weak writes that it had not "
         "committed";
}

bool keeps_moved_data(const Statuses& statuses, const std::string& region) {
  for (const auto& [node, status] : statuses)
    for (const auto& repair : status.value("moved_data", nlohmann::ordered_json::array()))
      if (repair.value("region", "") == region && repair.value("has_copies", false)) return true;
  return false;
}

std::string describe_unfinished_repair(const std::string& region) {
  return "region " + region +
         " has not finished a repair of another region, which may have the removals of its moves without "
         "their additions. This command saves the removed data in the current folder, and writes it back "
         "where it was. Such data may then exist twice, and later deletes of it are undone";
}

}  // namespace atolldb::tools
