#pragma once
// A dev cluster on paper: which nodes it has, their ports, and which files stand where. Everything here is a
// function of a few options, so that every command of `atoll dev` finds the same cluster again.
//
//   DIR/dev.json          the options that it was made with; marks DIR as made by `atoll dev up`
//   DIR/topology.toml     for the daemons and for every other command's -t
//   DIR/token.key         what session tokens are authenticated with
//   DIR/cuts.json         links between regions or sites that are cut now
//   DIR/eu-1/             the node's data directory, with node.key, pid and log.txt

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/base/database_choice.h"
#include "tools/atoll/base/placement_choice.h"
#include "topology/topology.h"

namespace atolldb::tools {

inline constexpr size_t kDevRegionsMax =
    10;  // an eleventh region's ports would be the first one's HTTP ports
inline constexpr uint32_t kDevNodesMax = 99;
inline constexpr uint16_t kDevHttpOffset = 1000;
inline constexpr uint16_t kDevPeerOffset = 2000;
inline constexpr uint16_t kDevClientOffset = 3000;
inline constexpr uint16_t kDevRingOffset = 4000;

// Commands sign in with the key that lies beside the topology under this name, where they are given none.
inline constexpr const char* kDevKey = "dev.key";
inline constexpr const char* kDevUser = "dev";

struct DevSpec {
  std::vector<std::string> regions = {"eu", "us", "ap"};
  uint32_t nodes = 3;  // in each region, or at the largest site
  uint32_t base_port = 7000;
  uint32_t wan_delay_ms = 40;  // in each direction
  bool secure = false;         // with users and certificates
  // This is the placement for a new cluster. An existing cluster keeps its placement in the topology file.
  Placement placement = kPlacementOfNewClusters;
  uint32_t feed_hours = 0;  // This applies only to a new cluster, too.
  // A stretched cluster has this many nodes at each site, and `regions` names the sites. Otherwise it is
  // empty.
  std::vector<uint32_t> site_nodes = {};
  DatabaseChoice databases = {};  // This applies only to a new cluster.

  bool is_stretched() const { return !site_nodes.empty(); }
  // Two sites cannot fail over, so the first site stores all data, and the second site forwards requests.
  bool has_fixed_home() const { return site_nodes.size() == 2; }
  uint32_t nodes_in(size_t region) const { return is_stretched() ? site_nodes[region] : nodes; }
  friend bool operator==(const DevSpec&, const DevSpec&) = default;
};

// Errc::invalid says which option is wrong and what it may be.
Status check(const DevSpec& spec);
// What to say where the cluster's ports lie among those that the kernel gives to outgoing connections (they
// may be taken at any moment); empty: nothing. `ephemeral_from`: the first of those.
std::string port_warning(const DevSpec& spec, uint32_t ephemeral_from);
// "40ms", "0", "1s" as milliseconds, at most a minute.
Result<uint32_t> parse_delay(std::string_view text);
// "eu,us,ap"; check() judges the names.
std::vector<std::string> split_names(std::string_view text);
// As messages say it: "eu,us,ap with 3 nodes each from port 7000".
std::string describe(const DevSpec& spec);

std::string node_name(std::string_view region, uint32_t node);  // node from 1

// Node j (from 1) of region i (from 0), without its key.
topology::Node make_node(const DevSpec& spec, size_t region, uint32_t j);

// The whole topology but its keys: node j (from 1) of region i (from 0) listens on 127.0.0.1, RESP on base +
// 100 i + j, HTTP, peers, clients and the ring on +1000 to +4000. Every node is a zone of its own; N is the
// number of nodes up to 3, R and W a majority of that. `check(spec)` holds. The sites of a stretched cluster
// get the names and ports that regions would get. They are the zones of one region, and the first is its
// home.
topology::Topology make_topology(const DevSpec& spec);

// Where things stand inside DIR.
class DevPaths {
 public:
  explicit DevPaths(std::string dir) : dir_(std::move(dir)) {}
  const std::string& dir() const { return dir_; }
  std::string manifest() const { return dir_ + "/dev.json"; }
  std::string topology() const { return dir_ + "/topology.toml"; }
  std::string next_topology() const { return dir_ + "/topology.next.toml"; }  // while it is applied
  std::string cuts() const { return dir_ + "/cuts.json"; }
  std::string lock() const { return dir_ + "/lock"; }
  std::string node_dir(const std::string& node) const { return dir_ + "/" + node; }
  std::string settings() const { return dir_ + "/atolld.toml"; }  // of every node, where there is one
  // Of a secure cluster: what clients have to know, and what nodes do.
  std::string certificate() const { return dir_ + "/tls.pem"; }
  std::string certificate_key() const { return dir_ + "/tls.key"; }
  std::string password() const { return dir_ + "/password"; }
  std::string user_key() const { return dir_ + "/" + kDevKey; }
  std::string users() const { return dir_ + "/access.toml"; }
  std::string key(const std::string& node) const { return node_dir(node) + "/node.key"; }
  std::string token_secret() const { return dir_ + "/token.key"; }
  std::string pid(const std::string& node) const { return node_dir(node) + "/pid"; }
  std::string log(const std::string& node) const { return node_dir(node) + "/log.txt"; }

 private:
  std::string dir_;
};

}  // namespace atolldb::tools
