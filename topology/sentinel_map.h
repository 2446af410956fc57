#pragma once
// Tells Sentinel clients which nodes of the region to use. The node's SlotOwners and the Redis port share the
// map on the event loop. The map is only advice, because every node can serve every key
// (docs/internals/replication.md, rule 56).

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/time.h"
#include "topology/slot_map.h"

namespace atolldb::topology {

// By default, these ports are this far above the Redis port.
inline constexpr uint16_t kSentinelPortOffset = 6030, kReplicaPortOffset = 6060;

// Records that an operator has moved the clients of a database or a site with SENTINEL FAILOVER.
struct SentinelFailover {
  std::string target;   // a service name such as "db1" or "site-eu"
  uint64_t number = 0;  // The highest number of a target wins.
  // The record holds while the node `from` would be the primary, and has led the partition in `epoch`.
  NodeNumber from{}, to{};
  uint64_t epoch = 0;
  void fields(auto& io) { io(target, number, from, to, epoch); }
};

struct SentinelMap {
  // The address of the base class is that of the standalone port.
  struct Member : SlotMap::Member {
    bool takes_clients = false;
    Address sentinel = {}, replica = {};  // The port is 0 if the node does not open it.
    std::string site = {};                // This is empty unless the cluster is stretched.
    bool shares_failovers = true;         // Version 0.6 does not.
    bool is_reachable = true;
  };

  explicit SentinelMap(const SlotMap::Member& self) : members{Member{self}} {}

  std::vector<Member> members;     // This node comes first.
  std::vector<std::string> sites;  // the sites of a stretched cluster
  // Holds an index into `members` for each database, or nothing while this node is starting or cut off.
  std::array<std::optional<uint16_t>, kDatabases> primaries;
  std::array<uint64_t, kDatabases> epochs = {};  // Each primary has led its partition in this epoch.
  bool has_changed = false;                      // The Redis port resets this.

  // Both sides add to these two collections, and the nodes of a region merge them.
  static constexpr size_t kNameBytesMax = 128, kNamesMax = 4'096, kFailoversMax = 256;
  std::set<std::string, std::less<>> names;  // Clients have asked for these unconfigured service names.
  std::map<std::string, SentinelFailover, std::less<>> failovers;  // by target
  bool has_news = false;  // The Redis port has added something, and SlotOwners resets this.

  // Most libraries ask the Sentinels again only after their connection has closed. A node that is cut off
  // therefore closes the connections of the machines that have asked any node of the region.
  static constexpr size_t kAskersMax = 1'024, kClientHostsMax = 16'384;
  std::map<std::string, Instant> askers;        // The Redis port adds each machine with Instant::never().
  std::map<std::string, Instant> client_hosts;  // Each machine has the time of its latest report.
  bool must_dismiss = false;  // This is set once in each outage, and the Redis port resets it.
};

// Announcements separate their fields with blanks.
inline bool is_service_name(std::string_view name) {
  for (const char c : name)
    if (c <= ' ' || c > '~') return false;
  return !name.empty() && name.size() <= SentinelMap::kNameBytesMax;
}

}  // namespace atolldb::topology
