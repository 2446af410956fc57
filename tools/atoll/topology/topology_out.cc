#include "tools/atoll/topology/topology_out.h"

#include <algorithm>
#include <string_view>

#include "region/core/formats/forms.h"
#include "topology/known_nodes.h"
#include "topology/names.h"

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

}  // namespace

Result<topology::OutNodes> out_after(const topology::Revision& now, const NodeOrder& order) {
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
  return change;
}

}  // namespace atolldb::tools
