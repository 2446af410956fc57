#pragma once
// Describes the cluster's regions and nodes, and their addresses. All nodes and clients parse the topology
// from the same TOML file (docs/reference/topology.md).

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/placement.h"
#include "crdt/base/result.h"

namespace atolldb::topology {

// This default of `outbox_bytes_max` stands for a fifth of a node's file system, and at least this size.
inline constexpr uint64_t kOutboxBytesByDisk = uint64_t{1} << 30;

enum class Durability : uint8_t { strict, periodic };

struct Address {
  std::string host;
  uint16_t port = 0;
  // "10.1.0.1:7000", "[fd00::1]:7000"
  std::string text() const {
    const bool ipv6 = host.find(':') != std::string::npos;
    return (ipv6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
  }
  std::string endpoint() const { return "tcp://" + text(); }
  void fields(auto& io) { io(host, port); }
};

struct Node {
  std::string name;     // unique in the cluster: "eu-1"
  NodeNumber number{};  // unique in the cluster, never reused
  RegionId region{};
  std::string zone;  // empty: the node is a zone of its own
  Address resp, http, peer, client;
  Address ring;            // for the other nodes of its region; peer is for those of other regions
  std::string public_key;  // CURVE, Z85, 40 characters
  void fields(auto& io) { io(name, number, region, zone, resp, http, peer, client, ring, public_key); }
};

struct Region {
  std::string name;
  RegionId id{};
  uint32_t n = 3, r = 2, w = 2;
  std::vector<NodeNumber> nodes;  // in file order
  bool stretched = false;         // The zones are distant sites, and every operation is linearizable.
  std::string home_zone = {};     // Replicas in this zone are preferred as coordinators. It may be empty.
  uint32_t zone_delay_ms = 0;     // Development clusters add this delay in each direction between zones.
  void fields(auto& io) {
    io(name, id, n, r, w, nodes);
    io.behind(stretched, stretched, home_zone, zone_delay_ms);
  }
};

struct Link {
  RegionId a{}, b{};
  uint32_t delay_ms = 0;              // added in each direction, for dev clusters
  uint64_t bytes_per_second_max = 0;  // 0: no cap
  void fields(auto& io) { io(a, b, delay_ms, bytes_per_second_max); }
};

struct DatabaseSettings {
  uint8_t number = 0;
  // A cache evicts keys when one copy of its rows exceeds this size. Other databases have 0 here.
  uint64_t cache_bytes_max = 0;
  bool deletes_win = false;  // The deletes of a cache win in any case.
  bool evicts_volatile =
      false;  // The cache evicts only keys with a TTL. Programs before format 17 skip this.
  friend bool operator==(const DatabaseSettings&, const DatabaseSettings&) = default;
  void fields(auto& io) {
    io(number, cache_bytes_max, deletes_win);
    io.behind(evicts_volatile, evicts_volatile);
  }
};

inline constexpr uint32_t kFeedHoursMax = 365 * 24;
inline constexpr uint64_t kFeedBytesDefault = uint64_t{1} << 30;

struct Topology {
  std::string cluster;
  Placement placement;
  Durability durability = Durability::strict;
  bool strict_disks = false;
  // All nodes read this data format from the cluster's start, or it is 0. The value is a part of `digest`, so
  // it cannot be added later, and programs that do not know it cannot join.
  uint8_t first_format = 0;
  uint64_t outbox_bytes_max = kOutboxBytesByDisk;
  uint64_t memtable_bytes = uint64_t{32} << 20;  // the size of each of the two memtables
  std::vector<Region> regions;                   // index = RegionId
  std::vector<Node> nodes;                       // sorted by number
  std::vector<Link> links;
  std::string digest;       // a hexadecimal hash of the immutable settings: name, placement and first format
  uint32_t feed_hours = 0;  // The change feed reaches back this far. It is off at 0.
  uint64_t feed_bytes_max = kFeedBytesDefault;   // This limits the size of each node's change index.
  std::vector<DatabaseSettings> databases = {};  // the databases that have a setting, sorted by number
  // A further field here, in Region or in Placement needs a new ABI version of libatoll (client/meson.build).

  // Programs before format 13 cannot read a topology with these settings.
  bool has_feed_settings() const { return feed_hours != 0 || feed_bytes_max != kFeedBytesDefault; }
  // These two return 0 unless the database is a cache. A share is what one partition adds to the size
  // of its node's pool (rule 106).
  uint64_t cache_bytes_max(uint8_t database) const {
    for (const DatabaseSettings& one : databases)
      if (one.number == database) return one.cache_bytes_max;
    return 0;
  }
  uint64_t cache_share(uint8_t database) const {
    const uint64_t bytes = cache_bytes_max(database);
    return bytes == 0 || placement.is_whole(database) ? bytes : bytes / placement.partitions;
  }
  bool spares_keys_without_ttl(uint8_t database) const {
    for (const DatabaseSettings& one : databases)
      if (one.number == database) return one.evicts_volatile;
    return false;
  }
  // In these masks, bit d stands for database d.
  uint16_t cache_databases() const {
    uint32_t mask = 0;
    for (const DatabaseSettings& one : databases) mask |= one.cache_bytes_max > 0 ? 1U << one.number : 0;
    return static_cast<uint16_t>(mask);
  }
  uint16_t volatile_databases() const {
    uint32_t mask = 0;
    for (const DatabaseSettings& one : databases) mask |= one.evicts_volatile ? 1U << one.number : 0;
    return static_cast<uint16_t>(mask);
  }
  uint16_t fenced_databases() const {
    uint32_t mask = cache_databases();
    for (const DatabaseSettings& one : databases) mask |= one.deletes_win ? 1U << one.number : 0;
    return static_cast<uint16_t>(mask);
  }
  // A stretched region is the only region of its cluster.
  bool is_stretched() const { return !regions.empty() && regions.front().stretched; }
  const Node* find(std::string_view node_name) const;
  const Node* find(NodeNumber number) const;
  const Region* find_region(std::string_view name) const;
  const Region& region(RegionId id) const;
  // The name of a node's region, or "node N" for one that has left the topology.
  std::string region_of(NodeNumber number) const;
  const Link* link(RegionId a, RegionId b) const;
  // Hashes all settings, ignoring layout and the order of nodes and links. This is slow, because it formats
  // the whole file.
  uint64_t file_hash() const;
  // Returns file_hash() in hexadecimal digits, for people to compare.
  std::string file_digest() const;
  void fields(auto& io) {
    io(cluster, placement.seed.k0, placement.seed.k1, placement.partitions, durability, strict_disks,
       outbox_bytes_max, memtable_bytes, regions, nodes, links, digest);
    const bool has_feed = has_feed_settings() || !databases.empty();
    io.behind(placement.by_slots || has_feed, placement.by_slots, placement.whole_databases);
    io.behind(first_format != 0 || has_feed, first_format);
    io.behind(has_feed, feed_hours, feed_bytes_max);
    io.behind(!databases.empty(), databases);
  }
};

// By default, the ring port is this far above the peer port.
inline constexpr uint16_t kRingOffset = 2000;
// Clients that authenticate with a key connect this far above the client port.
inline constexpr uint16_t kKeyedClientOffset = 2000;
// The returned port is 0 if the client port is too high for the offset.
inline Address keyed_client(const Address& client) {
  const bool fits = client.port <= UINT16_MAX - kKeyedClientOffset;
  return {client.host, fits ? static_cast<uint16_t>(client.port + kKeyedClientOffset) : uint16_t{0}};
}

// All errors are Errc::invalid with "FILE:LINE:COLUMN: found ..., expected ..."; the first one found is
// returned.
Result<Topology> parse(std::string_view toml, std::string_view file_name);
Result<Topology> load(const std::string& path);

}  // namespace atolldb::topology
