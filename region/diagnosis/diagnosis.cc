#include "region/diagnosis/diagnosis.h"

#include <algorithm>

#include "region/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

constexpr const char* kRestoreQuorum =
    "Start the region's stopped nodes. If you cannot do that quickly, send the clients to another region.";
constexpr const char* kCheckDisks =
    "The nodes repair this by themselves if all replicas run. Check the disks and the RAM of these machines.";
constexpr const char* kCheckLink =
    "Check the route and the firewall rules between the machines. Replication catches up by itself.";
constexpr const char* kWatchLag =
    "If the lag keeps growing, check that both regions have a quorum, and the bandwidth of their link.";

}  // namespace

Diagnosis diagnose(const topology::Topology& topology, const Reports& nodes,
                   const std::vector<std::string>& changes) {
  const Unserved unserved = find_unserved(topology, nodes);
  Diagnosis out;
  out.unserved = unserved.partitions;
  out.fails = unserved.partitions > 0 ||
              std::ranges::any_of(nodes, [](const auto& node) { return node.contains("unreachable"); });
  for (const std::string& line : unserved.lines) {
    if (unserved.refuses_requests)
      out.findings.push_back({Severity::failure, line, kRestoreQuorum});
    else
      out.findings.push_back({Severity::warning, line, kCheckLink});
  }
  const auto add = [&out](Severity severity, const Lines& lines, const char* advice = "") {
    for (const std::string& line : lines) out.findings.push_back({severity, line, advice});
    out.fails |= severity == Severity::failure && !lines.empty();
  };

  // One row for each diagnosis, in the order in which `atoll status` prints them.
  add(Severity::failure, find_refusing_nodes(nodes));
  add(Severity::failure, find_lasting_differences(nodes), kCheckDisks);

  add(Severity::warning, find_weak_writes(nodes));

  add(Severity::warning, find_cuts(nodes));
  add(Severity::warning, find_regions_away(nodes), kCheckLink);
  add(Severity::warning, find_detours(nodes), kCheckLink);
  add(Severity::warning, find_lagging(nodes), kWatchLag);
  add(Severity::warning, find_failed_waits(nodes), "Bring the other regions back, or require fewer regions.");

  add(Severity::warning, find_suspected(nodes),
      "If the suspected node runs, check the network between the nodes, and the load of its machine.");

  add(Severity::warning, find_unreached(nodes), kCheckLink);

  add(Severity::warning, find_lost_messages(nodes),
      "Messages are not sent again. Check the links between the nodes, or publish less.");

  add(Severity::warning, find_late_feed_readers(nodes),
      "Keep the reader running, or raise feed_hours and feed_bytes_max.");

  add(Severity::warning, find_differing(nodes));

  add(Severity::warning, find_remarks(nodes));
  add(Severity::warning, find_large_partitions(topology.placement, nodes),
      "Spread the data over more databases, hash tags or keys. See \"Large partitions\" on the manual's page "
      "of limits.");
  add(Severity::warning, find_long_syncs(topology.placement, nodes),
      "Start the region's stopped nodes, and give full disks more space.");
  add(Severity::warning, find_regions_without_spare(topology, nodes));

  add(Severity::warning, find_healing(topology, nodes));
  add(Severity::note, find_orders(nodes));
  add(Severity::note, find_fold_obstacles(nodes));
  add(Severity::warning, changes);
  add(Severity::warning, find_regions_apart(nodes));
  add(Severity::warning, find_access_remarks(nodes));
  add(Severity::note, find_missing_users(nodes));
  return out;
}

}  // namespace atolldb::diagnosis
