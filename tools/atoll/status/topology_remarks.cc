#include "tools/atoll/status/topology_remarks.h"

#include <algorithm>
#include <utility>

#include "region/services/diagnosis/checks.h"
#include "tools/atoll/topology/topology_agreement.h"
#include "tools/atoll/topology/topology_regions.h"

namespace atolldb::tools {
namespace {

using topology::Node;
using topology::Revision;
using topology::Topology;

std::string number_of(uint64_t file) { return "topology file number " + std::to_string(file); }

std::string names_of_leaving(const Revision& now) {
  std::string out;
  for (const Node& node : now.other.nodes)
    if (now.file.find(node.number) == nullptr) out += (out.empty() ? "" : ", ") + node.name;
  return out;
}

std::string remark_on_moves(const TopologyNews& news) {
  const Arrivals& arrivals = news.arrivals;
  const std::string file = number_of(news.now.number), leaving = names_of_leaving(news.now);
  if (news.now.moves_automatically())
    return std::to_string(arrivals.arrived()) + " of " + std::to_string(arrivals.all()) +
           " partitions are where the new ring has them; `atoll topology apply --resume --rate MEGABYTES` "
           "sets "
           "the speed" +
           (arrivals.waits().empty() ? "" : ". The change waits: " + arrivals.waits());
  if (arrivals.complete())
    return "all partitions are where " + file + " has them: `atoll topology apply --resume` ends the change" +
           (leaving.empty() ? "" : ", and the nodes that were removed (" + leaving + ")");
  return "partitions are on their way to where " + file + " has them (" + std::to_string(arrivals.arrived()) +
         " of " + std::to_string(arrivals.all()) +
         " are there); `atoll topology apply --resume` follows them" +
         (arrivals.waits().empty() ? "" : ". It waits: " + arrivals.waits());
}

}  // namespace

std::vector<std::string> remarks_on(const TopologyNews& news) {
  std::vector<std::string> lines;
  if (news.now.moves()) lines.push_back(remark_on_moves(news));
  for (std::string& line : diagnosis::find_region_changes(news.now)) lines.push_back(std::move(line));
  if (news.is_half_begun)
    lines.push_back(
        number_of(news.now.number + 1) +
        " has been begun and not handed to the nodes: `atoll topology apply --resume` continues the change");
  if (news.is_outdated)
    lines.emplace_back("the nodes use another topology file than -t: `atoll topology show` prints it");
  return lines;
}

std::vector<std::string> find_topology_remarks(const KnownCluster& cluster,
                                               const std::vector<nlohmann::ordered_json>& nodes) {
  const Topology& known = cluster.topology();
  Statuses statuses;
  bool fits = false;  // This becomes true if some node uses the file that -t names.
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (!nodes[i].contains("file_number")) continue;  // The node is unreachable or too old.
    statuses[known.nodes[i].number] = nodes[i];
    fits |= nodes[i].value("topology", "") == known.file_digest();
  }
  std::vector<NodeNumber> answering;
  for (const auto& [node, status] : statuses) answering.push_back(node);
  if (answering.empty()) return {};
  const auto now = cluster.ask_revision({.nodes = answering});
  if (!now)
    return now.error().code == Errc::refused ? std::vector{now.error().message} : std::vector<std::string>();
  const bool is_outdated = now->number == 0
                               ? !fits
                               : known.file_hash() != without_empty_places(now->target()).file_hash() &&
                                     known.file_hash() != without_empty_places(now->file).file_hash();
  const auto begun = find_begun(cluster, *now, answering);
  TopologyNews news{is_outdated, *now, {}, begun && !begun->is_by_steward()};
  if (now->moves()) {
    const Topology present = now->with_leaving();
    std::vector<NodeNumber> others = numbers_in(present);
    std::erase_if(others, [&](NodeNumber node) { return known.find(node) != nullptr; });
    statuses.merge(cluster.with(present).statuses(others));
    news.arrivals.note(*now, statuses);
  }
  std::vector<std::string> lines = remarks_on(news);
  for (const topology::RegionState& state : now->regions) {
    const std::string& name = now->file.region(state.region).name;
    const bool is_listed = known.find_region(name) != nullptr && now->file.find_region(name) == nullptr;
    if (state.step == topology::RegionStep::gone && is_listed)
      lines.push_back(describe_step(*now, state.region));
  }
  for (const auto& [node, status] : statuses)
    if (status.value("awaits_restart", false))
      lines.push_back(status.value("node", "?") + " has another address or public key in " +
                      number_of(now->number) + ": stop it, and start it with that file");
  return lines;
}

}  // namespace atolldb::tools
