#pragma once
// Holds this node's own settings, from the file that --config names. To avoid contradictions, they repeat
// neither flags nor the topology, which has everything that all nodes and clients must agree on.
//
// A new setting needs a field here with its default, a key in settings.cc, a row in
// docs/reference/settings.md and a line in docs/examples/atolld.toml, which a test reads.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "region/http/protocol/sites.h"
#include "region/io/security/certificate.h"
#include "region/request/health.h"
#include "region/request/request_script.h"
#include "region/services/slow/log_limits.h"
#include "topology/topology.h"

namespace atolldb::region {

// The addresses that one of the node's ports listens on.
using ListenAddresses = std::vector<topology::Address>;

struct Settings {
  // Lists each port's IPv4 and IPv6 addresses. An empty list means the node's address in the topology.
  struct Listen {
    std::vector<std::string> resp, http, client, peer, ring;
    // An empty list means the addresses of `resp`.
    std::vector<std::string> cluster = {}, sentinel = {}, replica = {};
  } listen;
  // Holds "HOST" or "HOST:PORT" by node name. The empty name stands for all nodes.
  using Announced = std::map<std::string, std::string>;
  // Configures a further port for Redis clients, which is open if the settings have its section.
  struct FurtherPort {
    std::optional<uint64_t> port;
    Announced announce;
    std::optional<uint64_t> offset = {};  // Without `port`, the port is this far above the Redis port.
  };
  struct ClusterPort : FurtherPort {
    bool notify_own_keys = false;  // Each node reports only its own keyspace events, as in Redis Cluster.
  };
  struct SentinelPort : FurtherPort {
    bool anonymous = false;  // Clients may ask and listen without a password.
  };
  std::optional<ClusterPort> cluster_port;
  std::optional<SentinelPort> sentinel_port;
  std::optional<FurtherPort> replica_port;
  struct Http {
    std::optional<uint64_t> idle_s;
    // Lists the host names that clients may use, or "*" for any. sites_of() defines the default.
    std::vector<std::string> hosts;
    std::vector<std::string> origins;  // other sites whose pages may write
    bool console = true;
  } http;
  std::string access_file;     // the users file; without one, everybody may do everything
  bool cluster_users = false;  // The node admits only root until it has the users that the cluster keeps.
  // Configures TLS for the Redis and HTTP ports. Without a certificate, they accept no TLS connections.
  struct Tls {
    std::string certificate, key;
    TlsVersion oldest = TlsVersion::v1_3;
  } tls;
  uint64_t script_steps_max = kScriptStepsDefault;
  uint64_t out_after_s = 0;                  // 0: this node does not take part in automatic re-replication
  bool compresses = true;                    // whether traffic with other regions is compressed
  bool guard_plain_sets = true;              // whether a SET without options gets a receipt, too
  std::optional<bool> wait_for_clocks = {};  // see Host::waits_for_clocks
  std::string text = {};                     // the whole file, which the node passes on to machines that join
  slow::Limits slow_log = {};
  bool has_slow_threshold = false;  // Without this, the threshold grows with the distance between sites.
  struct Sentinel {
    Announced announce;
    std::map<std::string, uint8_t> names;  // Maps further service names to their databases.
  } sentinel = {};
  PingMode ping_mode = PingMode::checks;
  std::optional<uint64_t> return_wait_s = {};  // see Host::return_wait
};

// Returns the address at which clients reach the node's `port`. An error names the settings' `section`.
Result<topology::Address> announced_address(const Settings::Announced& announce, const std::string& section,
                                            const topology::Node& self, uint16_t port);

// Fails with Errc::invalid and the message "FILE:LINE:COLUMN: found ..., expected ...".
Result<Settings> parse_settings(std::string_view toml, std::string_view file_name);
// Errc::io: the file cannot be read.
Result<Settings> read_settings(const std::string& path);

// Returns the hosts in `set` with the port of `usual`, or `usual` itself if `set` is empty.
ListenAddresses listen_addresses(const std::vector<std::string>& set, const topology::Address& usual);

struct PortAddresses {
  ListenAddresses listen;
  topology::Address announced;
};
// Fails with Errc::invalid if the settings give the node `self` no usable port or address.
Result<PortAddresses> addresses_of(const Settings::ClusterPort& set, const Settings::Listen& listen,
                                   const topology::Node& self);
// A port without a section has no listen addresses, and the announced port 0.
struct SentinelAddresses {
  PortAddresses sentinel, replica;
};
// Fails like addresses_of(), and also if two of the node's Redis ports are equal.
Result<SentinelAddresses> sentinel_addresses_of(const Settings& settings, const Settings::Listen& listen,
                                                const topology::Node& self);

// Which web pages may call the HTTP port of the node `self`.
http::Sites sites_of(const Settings& settings, const topology::Topology& cluster, const topology::Node& self);

}  // namespace atolldb::region
