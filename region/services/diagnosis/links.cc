#include "region/services/diagnosis/links.h"

#include <algorithm>
#include <map>
#include <utility>

#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

constexpr uint64_t kLaggingFromMs = 10'000;

// Holds the entries for one other region from the reports of a region's nodes.
using LinkViews = std::vector<const Json*>;

bool hears_other_end(const Json* view) { return view->value("connected", true); }

void add_link_state(const LinkViews& end, RegionLink& link) {
  link.is_connected &= end.empty() || std::ranges::any_of(end, hears_other_end);
  for (const Json* view : end) {
    link.is_cut |= view->value("cut", false);
    if (link.via.empty()) link.via = via_text(*view);
  }
}

// If the senders name different limits, the sender with the oldest update decides.
void add_senders(const LinkViews& senders, RegionLink& link) {
  uint64_t limited_ms = 0;
  for (const Json* view : senders) {
    const auto age_ms = view->value("unacknowledged_ms", uint64_t{0});
    link.lag_ms = std::max(link.lag_ms, age_ms);
    link.waiting_updates = link.waiting_updates.value_or(0) + view->value("lag_entries", uint64_t{0});
    if (!link.is_connected) continue;
    if (const auto ms = view->value("round_trip_ms", uint64_t{0}); ms > link.round_trip_ms.value_or(0))
      link.round_trip_ms = ms;
    const std::string limit = view->value("limit", "");
    if (limit == "none") {
      link.limit = link.limit.value_or(limit);
    } else if (!limit.empty() && age_ms >= limited_ms) {
      link.limit = limit;
      limited_ms = age_ms;
    }
  }
}

// A single node that hears nothing reports the length of its silence, which is not its region's lag.
void add_receivers(const LinkViews& receivers, RegionLink& link) {
  for (const Json* view : receivers)
    if (hears_other_end(view) || !link.is_connected)
      link.lag_ms = std::max(link.lag_ms, view->value("behind_ms", uint64_t{0}));
}

std::string cause_of_lag(const RegionLink& link, const Reports& nodes) {
  if (link.limit == "link") return ": the link is too slow for the writes of " + link.from;
  Lines full;
  for (const Json& node : nodes)
    if (node.value("disk_full", false) && node.value("region", "") == link.to)
      full.push_back(node.value("node", ""));
  if (!full.empty()) return ": these nodes have full disks: " + joined(full);
  if (link.limit == "receiver") return ": the nodes of " + link.to + " apply the writes too slowly";
  return {};
}

}  // namespace

std::vector<RegionLink> survey_links(const Reports& nodes) {
  std::map<std::pair<std::string, std::string>, LinkViews> views;
  // A node before version 0.7 misses the lag of a congested link, but knows which writes all other regions
  // lack.
  std::map<std::string, uint64_t> least_lag_ms;
  for (const Json& node : nodes) {
    const auto regions = node.find("regions");
    if (regions == node.end() || !regions->is_object()) continue;
    const std::string home = node.value("region", "");
    for (const auto& [other, view] : regions->items()) {
      if (!view.is_object()) continue;
      views[{home, other}].push_back(&view);
      views.try_emplace({other, home});
      if (!view.contains("unacknowledged_ms"))
        least_lag_ms[home] = std::max(least_lag_ms[home], node.value("only_here_ms", uint64_t{0}));
    }
  }
  std::vector<RegionLink> links;
  for (const auto& [ends, senders] : views) {
    const LinkViews& receivers = views.at({ends.second, ends.first});
    RegionLink& link = links.emplace_back();
    link.from = ends.first;
    link.to = ends.second;
    link.lag_ms = least_lag_ms[link.from];
    add_link_state(senders, link);
    add_link_state(receivers, link);
    add_senders(senders, link);
    add_receivers(receivers, link);
  }
  return links;
}

std::string state_of(const RegionLink& link) {
  if (!link.via.empty()) return "via " + link.via;
  if (link.is_cut) return "cut";
  return link.is_connected ? "up" : "down";
}

Json links_json(const std::vector<RegionLink>& links) {
  const auto or_null = [](const auto& figure) { return figure ? Json(*figure) : Json(); };
  Json out = Json::array();
  for (const RegionLink& link : links)
    out.push_back({{"from", link.from},
                   {"to", link.to},
                   {"state", state_of(link)},
                   {"round_trip_ms", or_null(link.round_trip_ms)},
                   {"lag_ms", link.lag_ms},
                   {"waiting_updates", or_null(link.waiting_updates)},
                   {"limit", or_null(link.limit)}});
  return out;
}

Lines find_lagging(const Reports& nodes) {
  Lines lines;
  for (const RegionLink& link : survey_links(nodes))
    if (link.is_connected && link.lag_ms >= kLaggingFromMs)
      lines.push_back(link.to + " is " + std::to_string(link.lag_ms / 1000) + " s behind " + link.from +
                      ", so its reads return older data" + cause_of_lag(link, nodes));
  return lines;
}

}  // namespace atolldb::diagnosis
