#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <map>
#include <set>

#include "crdt/base/human_bytes.h"
#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

constexpr int64_t kClockOffMs = 750;  // A round trip can hide the rest of a second.
constexpr uint64_t kAloneForMs = 10'000;
constexpr uint64_t kExpiredMany = 1'000, kExpiredCountedMax = 10'000;  // Nodes stop counting at the maximum.

// Returns " in partition 7" or the like. Older coordinators do not report where a node lags.
std::string where_lagging(const Reports& nodes, const std::string& name) {
  constexpr size_t kNamedMax = 8;
  std::set<uint32_t> partitions;
  for (const Json& node : nodes)
    if (const auto peers = node.find("peers"); peers != node.end() && peers->contains(name))
      for (const Json& id : peers->at(name).value("lags_in", Json::array()))
        partitions.insert(id.get<uint32_t>());
  if (partitions.empty()) return {};
  if (partitions.size() > kNamedMax) return " in " + std::to_string(partitions.size()) + " partitions";
  std::string numbers;
  for (const uint32_t id : partitions) numbers += (numbers.empty() ? "" : ", ") + std::to_string(id);
  return (partitions.size() == 1 ? " in partition " : " in partitions ") + numbers;
}

// Returns the names that any report lists in `field`, as "eu-3, us-1", or an empty string.
std::string find_names(const Reports& nodes, const char* field) {
  std::set<std::string> names;
  for (const auto& node : nodes) {
    if (node.value("standing", "") == "joining") continue;  // It has not heard from its peers yet.
    for (const auto& name : node.value(field, Json::array())) names.insert(name.get<std::string>());
  }
  return joined(names);
}

// Returns the age of each region's oldest write that no other region has, if it is at least kAloneForMs. The
// number of those writes is unknown, because one update can hold many writes.
std::map<std::string, uint64_t> find_alone(const Reports& nodes) {
  std::map<std::string, uint64_t> out;
  for (const auto& node : nodes) {
    uint64_t& age_ms = out[node.value("region", "")];
    age_ms = std::max(age_ms, node.value("only_here_ms", uint64_t{0}));
  }
  std::erase_if(out, [](const auto& one) { return one.second < kAloneForMs; });
  return out;
}

// Counts, for each pair of nodes, the partitions whose rows differ. Either node may have reported them.
std::map<std::pair<std::string, std::string>, size_t> find_damaged(const Reports& nodes) {
  std::map<std::pair<std::string, std::string>, size_t> out;
  for (const auto& node : nodes) {
    const std::string name = node.value("node", "");
    const auto differing = node.value("differing", Json::object());
    for (const auto& [other, partitions] : differing.items()) {
      size_t& count = out[std::minmax(name, other)];
      count = std::max(count, partitions.size());
    }
  }
  return out;
}

// Returns a remark if no node has a secret for session tokens, or if the nodes' secrets differ. Nodes of
// older versions do not report their secret, and are skipped.
std::string find_token_keys(const Reports& nodes) {
  std::map<std::string, std::string> names;  // Maps each secret to the names of its nodes.
  const std::string none = "no token.key";
  for (const auto& node : nodes) {
    const auto key = node.find("token_key");
    if (key == node.end()) continue;
    std::string& group = names[key->is_string() ? "secret " + key->get<std::string>() : none];
    group += (group.empty() ? "" : ", ") + node.value("node", "");
  }
  if (names.size() == 1 && names.contains(none))
    return "these nodes have no token.key (see atolld --token-key), so clients can forge session tokens: " +
           names.at(none);
  if (names.size() < 2) return {};
  std::string groups;
  for (const auto& [secret, group] : names) groups += (groups.empty() ? "" : "; ") + secret + " on " + group;
  return "the nodes refuse each other's session tokens (" + groups +
         "): give every node the same token.key, and restart the nodes that had another";
}

// Names the nodes that lack the cluster port although another node of their region has it.
std::string find_closed_cluster_ports(const Reports& nodes) {
  const auto has_port = [](const Json& node) { return !node.value("cluster_port", "").empty(); };
  std::string names;
  for (const Json& node : nodes) {
    const auto is_open_neighbour = [&](const Json& other) {
      return has_port(other) && other.value("region", "") == node.value("region", "");
    };
    if (!node.contains("unreachable") && !has_port(node) && std::ranges::any_of(nodes, is_open_neighbour))
      names += (names.empty() ? "" : ", ") + node.value("node", "");
  }
  return names;
}

bool is_clock_off(const Json& node) {
  return std::abs(node.value("clock_ahead_ms", int64_t{0})) >= kClockOffMs;
}

// Without a majority, either side may be right, so the line names both.
std::string describe_clock(const Json& node, const Reports& nodes) {
  const auto ahead_ms = node.value("clock_ahead_ms", int64_t{0});
  const std::string difference = node.value("node", "") + " is " +
                                 std::to_string((std::abs(ahead_ms) + 500) / 1000) + " s " +
                                 (ahead_ms > 0 ? "ahead of" : "behind") + " the others";
  if (node.value("clock_majority", true)) return "the clock of " + difference + "'";
  const auto other = std::ranges::find_if(
      nodes, [](const Json& one) { return one.contains("clock_ahead_ms") && !is_clock_off(one); });
  return "clocks disagree, and either side may be right: " + difference +
         (other == nodes.end() ? "" : ", such as " + other->value("node", ""));
}
}  // namespace

Lines find_lasting_differences(const Reports& nodes) {
  Lines lines;
  for (const auto& [pair, count] : find_damaged(nodes))
    lines.push_back(
        pair.first + " and " + pair.second + " hold different rows in " + counted(count, "partition") +
        ", though they have had the same updates: the replicas vote on a repair, for which all of "
        "them may have to run");
  for (const auto& node : nodes) {
    const std::string name = node.value("node", "");
    const auto lacking = node.value("lacking", Json::object());
    for (const auto& [other, partitions] : lacking.items())
      lines.push_back(name + " lacks updates in " + counted(partitions.size(), "partition") + " that " +
                      other + " has and no node was sending: it is fetching them");
    if (node.value("leaves_missing", uint64_t{0}) > 0)
      lines.push_back(name + " has damaged or missing rows: it is asking the other replicas for them");
  }
  return lines;
}

Lines find_remarks(const Reports& nodes) {
  Lines lines;
  if (const std::string awaited = find_names(nodes, "awaits_upgrade_of"); !awaited.empty())
    lines.push_back(
        "TTLs and databases other than 0 are refused until these nodes run a version that supports them: " +
        awaited);
  else if (const std::string older = find_names(nodes, "older_nodes"); !older.empty())
    lines.push_back("the features of the newest version stay off until these nodes run that version: " +
                    older);
  if (const std::string too_old = find_names(nodes, "too_old"); !too_old.empty())
    lines.push_back(
        "these nodes are refused because they were started with a version that cannot read the "
        "cluster's data; upgrade and restart them: " +
        too_old);
  if (const std::string closed = find_closed_cluster_ports(nodes); !closed.empty())
    lines.push_back(
        "these nodes have no [cluster_port] in their settings, so cluster clients reach their keys through "
        "other nodes: " +
        closed);
  for (const auto& [region, age_ms] : find_alone(nodes))
    lines.push_back("losing " + region + " would lose up to the last " +
                    std::to_string((age_ms + 999) / 1000) +
                    " s of its acknowledged writes, which no other region has yet");
  if (std::string line = find_token_keys(nodes); !line.empty()) lines.push_back(std::move(line));
  for (const auto& node : nodes) {
    const std::string name = node.value("node", "");
    if (node.value("disk_low", false))
      lines.push_back(
          name + " has little room left on its disk: " + human_bytes(node.value("disk_free_bytes", 0.0)) +
          " of " + human_bytes(node.value("disk_bytes", 0.0)));
    if (const auto expired = node.value("expired_waiting", uint64_t{0}); expired >= kExpiredMany)
      lines.push_back(name + " has " + (expired >= kExpiredCountedMax ? "more than " : "") +
                      std::to_string(expired) + " expired keys to remove; reads do not find them");
    if (is_clock_off(node)) lines.push_back(describe_clock(node, nodes));
  }
  return lines;
}

Lines find_catching_up(const Reports& nodes) {
  Lines lines;
  for (const Json& node : nodes)
    if (node.value("catching_up", false))
      lines.push_back(
          node.value("node", "") + " is catching up with the writes that it has missed" +
          where_lagging(nodes, node.value("node", "")) +
          ", and gets its partitions back afterwards; do not stop another node of its region yet");
  return lines;
}

Lines find_overloaded(const Reports& nodes) {
  Lines lines;
  for (const Json& node : nodes)
    if (node.value("overloaded", false))
      lines.push_back(node.value("node", "") +
                      " is overloaded, and has delayed or refused requests in the last 30 seconds");
  return lines;
}

Lines find_undecided_transactions(const Reports& nodes) {
  Lines lines;
  for (const Json& node : nodes)
    if (const Json oldest = node.value("undecided_transaction", Json()); oldest.is_object())
      lines.push_back("transaction " + oldest.value("id", "") + " has kept keys of partition " +
                      std::to_string(oldest.value("partition", 0)) + " locked at " + node.value("node", "") +
                      " for " + std::to_string(oldest.value("waited_ms", int64_t{0}) / 1'000) +
                      " s, and waits for the decision of partition " +
                      std::to_string(oldest.value("deciding_partition", 0)));
  return lines;
}

Lines find_failed_waits(const Reports& nodes) {
  Lines lines;
  for (const Json& node : nodes)
    if (const std::string why = node.value("copy_waits_fault", ""); !why.empty())
      lines.push_back("writes that require other regions have failed at " + node.value("node", "") +
                      " in the last minute: " + why);
  return lines;
}

}  // namespace atolldb::diagnosis
