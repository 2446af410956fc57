#include "tools/atoll/topology/topology_out.h"

#include <algorithm>
#include <string_view>

#include "region/core/formats/forms.h"
#include "tools/atoll/topology/survival.h"
#include "topology/known_nodes.h"
#include "topology/names.h"
#include "topology/sites.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

Result<std::vector<NodeNumber>> numbers_named(const topology::Topology& file,
                                              const std::vector<std::string>& names) {
  std::vector<std::string_view> known;
  known.reserve(file.nodes.size());
  for (const topology::Node& node : file.nodes) known.emplace_back(node.name);
  std::vector<NodeNumber> numbers;
  for (const std::string& name : names) {
    if (const topology::Node* node = file.find(name)) {
      numbers.push_back(node->number);
      continue;
    }
    const auto meant = topology::nearest(name, known);
    return {Errc::invalid, "the cluster has no node \"" + name + "\"; " +
                               (meant ? "did you mean " + std::string(*meant) + "?"
                                      : "`atoll topology show` lists its nodes")};
  }
  return numbers;
}

// The expiry of `atoll node hold` is checked by the nodes' clocks, and the operator's clock may differ.
uint64_t median_wall_ms(const Statuses& statuses) {
  std::vector<uint64_t> clocks;
  for (const auto& [node, status] : statuses)
    if (status.contains("wall_ms")) clocks.push_back(status["wall_ms"].get<uint64_t>());
  std::ranges::sort(clocks);
  return clocks.empty() ? 0 : clocks[(clocks.size() - 1) / 2];
}

// A fixed home stays fixed, so its replicas move with it.
Result<topology::OutNodes> out_around_home(const topology::Revision& now, const NodeOrder& order) {
  const auto storing = topology::sites_in_ring(now.ring_file());
  if (!order.fixed && std::ranges::count(storing, order.site) > 0) return now.out;
  if (!order.fixed && storing.size() > 1)
    return {Errc::refused,
            "all nodes of site " + order.site + " are out of the ring: bring them back with `atoll node in`"};
  const auto nodes =
      static_cast<uint32_t>(std::ranges::count(now.file.nodes, order.site, &topology::Node::zone));
  if (const uint32_t n = now.file.regions.front().n; nodes < n)
    return {Errc::refused, "a fixed home holds all " + counted(n, "replica") + ", but site " + order.site +
                               " has " + counted(nodes, "node") + ": add nodes there, or lower n"};
  topology::OutNodes out;
  for (const topology::Node& node : now.file.nodes) {
    const topology::OutNode* before = find_out(now.out, node.number);
    if (node.zone != order.site)
      out.push_back({node.number, true});
    else if (before != nullptr && (!before->by_hand || std::ranges::count(storing, order.site) > 0))
      out.push_back(*before);
  }
  return out;
}

}  // namespace

Result<topology::Topology> file_after(const topology::Revision& now, const NodeOrder& order) {
  topology::Topology file = without_empty_places(now.target());
  if (order.kind != NodeOrder::Kind::home) return file;
  if (!file.is_stretched())
    return {Errc::invalid,
            "cluster " + file.cluster +
                " is not stretched, so it has no home: choose a stretched cluster with -t or --context"};
  if (const auto sites = topology::sites_of(file); std::ranges::count(sites, order.site) == 0)
    return {Errc::invalid, "found the site \"" + order.site + "\", expected one of " + joined(sites)};
  file.regions.front().home_zone = order.site;
  return file;
}

Result<topology::OutNodes> out_after(const topology::Revision& now, const NodeOrder& order) {
  if (order.kind == NodeOrder::Kind::home) return out_around_home(now, order);
  const auto named = numbers_named(now.file, order.names);
  if (!named) return named.error();
  topology::OutNodes out = now.out;
  for (const NodeNumber node : *named) {
    const auto at = std::ranges::find(out, node, &topology::OutNode::node);
    if (order.kind == NodeOrder::Kind::in) {
      if (at != out.end()) out.erase(at);
    } else if (at != out.end()) {
      at->by_hand = true;
    } else {
      out.push_back({node, true});
    }
  }
  return out;
}

Result<topology::Revision> revision_with_holds(const topology::Revision& now, const NodeOrder& order,
                                               const Statuses& statuses) {
  const auto named = numbers_named(now.file, order.names);
  if (!named) return named.error();
  if (std::string need = need_of_form(now, statuses); !need.empty()) return {Errc::refused, std::move(need)};
  const uint64_t wall_ms = median_wall_ms(statuses);
  topology::Revision next = now;
  ++next.number;
  std::erase_if(next.holds, [&](const topology::Hold& hold) { return hold.until_ms <= wall_ms; });
  for (const NodeNumber node : *named) {
    std::erase_if(next.holds, [node](const topology::Hold& hold) { return hold.node == node; });
    if (order.hold_ms > 0) next.holds.push_back({node, wall_ms + order.hold_ms});
  }
  return next;
}

std::string need_of_form(const topology::Revision& now, const Statuses& statuses) {
  const auto has = [](const auto& status, const char* field) {
    return status.second.value(field, uint32_t{0}) >= region::format_of(region::Feature::self_healing);
  };
  if (std::ranges::any_of(statuses, [&](const auto& one) { return has(one, "data_format"); })) return {};
  std::vector<NodeNumber> awaited = numbers_in(now.file);
  std::erase_if(awaited, [&](NodeNumber node) {
    const auto status = statuses.find(node);
    return status != statuses.end() && has(*status, "data_format_max");
  });
  return "nodes can be taken out or held only after every node has run version 0.4 or later: " +
         (awaited.empty() ? "wait until all nodes have heard from each other"
                          : "upgrade or start " + topology::names_of_nodes(now.file, awaited));
}

topology::Change change_in_rings(const topology::Revision& now, const topology::Topology& file,
                                 const topology::OutNodes& out) {
  topology::Change change = topology::change_of(without_out(now.target(), now.out), without_out(file, out));
  std::vector<std::string> lines;
  for (const topology::Node& node : file.nodes) {
    const bool is_out = find_out(out, node.number) != nullptr;
    if (is_out != now.is_out(node.number))
      lines.push_back("node " + node.name + (is_out ? " goes out of the ring" : " comes back into the ring"));
  }
  change.done.insert(change.done.begin(), lines.begin(), lines.end());
  if (const auto after = describe_survival(file, out); after != describe_survival(now.file, now.out))
    for (const std::string& line : after) change.done.push_back("afterwards, " + line);
  return change;
}

}  // namespace atolldb::tools
