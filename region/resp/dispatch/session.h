#pragma once
// The state of one connection (Session), and the view of the node that all connections share (Node).

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/placement.h"
#include "crdt/base/result.h"
#include "region/request/known_scripts.h"
#include "region/request/request.h"
#include "region/request/request_access.h"
#include "region/resp/dispatch/acl_log.h"
#include "region/resp/dispatch/monitors.h"
#include "region/resp/dispatch/ping_check.h"
#include "region/resp/dispatch/shown_maps.h"
#include "region/resp/dispatch/statistics.h"
#include "region/resp/dispatch/subscriber.h"
#include "region/resp/dispatch/tracking.h"
#include "region/resp/dispatch/transaction.h"
#include "region/resp/dispatch/writer.h"
#include "region/resp/dispatch/written.h"
#include "region/resp/older/abilities.h"
#include "region/resp/protocol/room.h"
#include "region/services/pubsub/script_messages.h"
#include "region/services/slow/ticket.h"
#include "topology/slot_map.h"

namespace atolldb::resp {

// The part that a port plays for Sentinel clients. Each role has a port of its own.
enum class Role : uint8_t { primary, replica, sentinel };

// Describes a connection's socket to operators and clients.
struct Endpoint {
  std::string peer, local;  // address:port
  int descriptor = -1;
  bool encrypted = false;
  uint64_t handle = 0;  // The socket's owner uses this to find a subscriber.
  bool is_cluster_port = false;
  slow::Port port = slow::Port::resp;  // Other ports relay commands through connections without a socket.
  Role role = Role::primary;
  bool admits_anybody = false;  // This Sentinel port needs no password.
};

enum class Replies : uint8_t { on, off, skip_next };

struct Session {
  uint64_t id = 0;  // This is 0 for a command from another port, which must not block.
  Endpoint endpoint;
  Instant since;
  std::string name, lib_name, lib_version;
  Protocol protocol = Protocol::resp2;
  region::Who who;           // the authenticated user
  region::Who shown;         // the user that the client's certificate has authenticated
  bool is_default = false;   // The client has run a command as `default` without authenticating.
  bool has_guessed = false;  // A port that needs no password has ignored a wrong one, and checks no more.
  bool has_asked_sentinel = false;
  PingCheck pings;
  region::Seat seat;     // counts this connection against its user's limit
  uint8_t r = 0, w = 0;  // 0 selects the topology's quorum; w may have region::kSloppy added
  uint8_t database = 0;
  Replies replies = Replies::on;       // CLIENT REPLY sets this.
  uint32_t timeout_ms = 0;             // If this is not 0, it replaces the timeouts of all requests.
  bool has_run_despite_error = false;  // If the last reply is an error, its command may have had effects.
  bool is_bulk = false;                // After ATOLL.BULK ON, queue entries count as ordinary writes.
  bool forwarded = false;  // The connection commits a transaction that another node has forwarded.
  bool closing = false;    // The connection closes once its output has been sent.
  std::unique_ptr<Transaction> queued;  // the commands queued since MULTI
  // A write from the HTTP port may have encoded region::WriteChecks, and then gets a region::CheckResult.
  Bytes write_checks;
  uint8_t check_result = 0;
  WatchedKeys watched;
  uint64_t map_version = 0;       // A cluster client may still use this version of the slot map.
  uint64_t map_version_read = 0;  // The client has read this version on this connection.
  WrittenPartitions written;
  uint8_t regions = 0;  // ATOLL.REGIONS sets this number and its timeout.
  uint32_t regions_timeout_ms = region::kDeadlineDefaultMs;
  std::unique_ptr<Subscriber> subscriber;  // set while the connection has subscriptions
  std::unique_ptr<Tracking> tracking;      // set once the connection has taken part in client-side caching
  bool overrides_r = false;    // The client may cache a reply in flight, so reads use the topology's quorum.
  bool tracks_script = false;  // The scripts of the latest command have to report their undeclared reads.
  // The timestamps that the session has seen in this region and, if it has passed a token, in other regions.
  region::Seen seen;
  bool continued = false;         // true once the client has passed a token; requests then carry `seen`
  bool has_lost_history = false;  // The latest token is from before this region lost its disks.
  region::OnBehind on_behind = region::OnBehind::wait;
  std::optional<region::Behind> behind;  // the lag that the last response reported

  void drop_transaction() {
    queued.reset();
    watched = {};
  }
};

// A connection as CLIENT LIST shows it.
struct ClientState {
  const Session* session = nullptr;
  Duration idle;
  size_t input_bytes = 0, output_bytes = 0;
};

// Figures that change over time, and are collected on demand.
struct NodeFigures {
  uint64_t uptime_seconds = 0;
  uint64_t clients = 0, clients_max = 0, connections = 0, refused_connections = 0;
  uint64_t idle_seconds_max = 0;  // A connection is closed after being idle for this long.
  uint64_t commands = 0, commands_a_second = 0, input_bytes = 0, output_bytes = 0;
  uint64_t delayed_entries = 0;
  Routed routed;
  uint64_t resident_bytes = 0, resident_peak_bytes = 0, system_bytes = 0;
  double cpu_user_seconds = 0, cpu_system_seconds = 0;
};

class Sentinel;
class SharedCommits;

struct Node {
  std::string name, region, cluster, version, topology_file;
  uint16_t port = 0, cluster_port = 0, sentinel_port = 0, replica_port = 0;
  bool sentinel_admits_anybody = false;
  std::shared_ptr<const topology::SlotMap> slot_map;  // This is null without a cluster port.
  std::shared_ptr<ShownMaps> shown_maps = std::make_shared<ShownMaps>();
  Sentinel* sentinel = nullptr;    // If this is set, it outlives the connections.
  bool notifies_own_keys = false;  // Subscribers at the cluster port get only this node's keyspace events.
  uint64_t pid = 0;
  std::string run_id;  // These 40 hexadecimal digits differ for each start of a node.
  uint32_t n = 0, r = 0, w = 0;
  Placement placement{{}, 1};
  bool strict = true;      // an acknowledged write is synced
  bool stretched = false;  // The cluster refuses weak quorums.
  std::string sockets_by;  // the system interface for socket I/O, such as "epoll"
  region::PingMode ping_mode = region::PingMode::checks;
  std::function<region::HealthSigns()> health = [] { return region::HealthSigns(); };
  std::function<NodeFigures()> figures;
  std::function<uint64_t()> wall_us = [] { return uint64_t{0}; };  // microseconds since 1970
  std::shared_ptr<Room> room = std::make_shared<Room>();           // the memory budget of all connections
  // Commands queued after MULTI have a separate budget, so clients that never send EXEC block nobody else.
  std::shared_ptr<Room> queued = std::make_shared<Room>(128u << 20);
  std::shared_ptr<region::KnownScripts> scripts = std::make_shared<region::KnownScripts>();
  std::function<bool(Ability)> cluster_has = is_assumed;
  // If this is set, the owner of the connections has to resume those that it names (shared_commits.h).
  std::shared_ptr<SharedCommits> shared_commits;
  // Returns the size limit of a cache, and 0 for any other database.
  std::function<uint64_t(uint8_t database)> cache_bytes_max = [](uint8_t) { return uint64_t{0}; };
  std::function<const char*(uint8_t database)> eviction_policy = [](uint8_t) { return "noeviction"; };
  // Returns an error while the cluster uses a format without long keys.
  std::function<std::optional<Error>(size_t bytes)> refusal_of_long_key = [](size_t) { return std::nullopt; };
  std::function<std::optional<Error>(uint32_t regions, bool pops)> refusal_of_regions = [](uint32_t, bool) {
    return std::nullopt;
  };
  std::shared_ptr<pubsub::Subscriptions> subscriptions = std::make_shared<pubsub::Subscriptions>();
  std::shared_ptr<tracking::Tracker> tracker = std::make_shared<tracking::Tracker>();
  mutable Monitors monitors;  // Every command tests this member, so it does not lie behind a pointer.
  pubsub::Audience audience = [](pubsub::Kind, BytesView) { return Result<int64_t>(0); };
  std::function<std::vector<ClientState>()> clients = [] { return std::vector<ClientState>(); };
  // Closes another connection of clients(), after the commands that it has begun.
  std::function<void(const Session&)> end_client = [](const Session&) {};
  size_t lua_bytes = 0;  // Lua's memory use between script runs
  std::shared_ptr<Statistics> statistics = std::make_shared<Statistics>();
  slow::SlowLog* slow_log = nullptr;  // If this is set, it outlives the connections.
  std::shared_ptr<const region::Access> access = std::make_shared<region::Access>();
  bool awaits_users = false;  // While this is set, `access` has no passwords.
  std::function<std::optional<region::Who>(const Session&, BytesView user, BytesView password)> sign_in;
  std::function<std::string(BytesView password)> hash_password = [](BytesView) { return std::string(); };
  std::function<uint64_t()> entropy = [] { return uint64_t{0}; };  // A daemon's numbers are fit for secrets.
  std::shared_ptr<AclLog> acl_log = std::make_shared<AclLog>();
  // Reports that a command was refused because its user lacks a right.
  std::function<void(const Session&, BytesView command, const Denial&)> note_refused =
      [](const Session&, BytesView, const Denial&) {};
  // Records a flush in the audit trail.
  std::function<void(const region::Access&, const Session&, const std::string& text)> note_flush;
  // These members encode and decode session tokens (docs/internals/formats/token.md).
  RegionId region_id{};
  std::function<Bytes(const region::Seen&)> make_token;
  std::function<Result<region::Seen>(BytesView)> open_token;
  // Whether a session has seen a region before that region lost all of its disks.
  std::function<bool(const region::SeenIn&)> predates_disks = [](const region::SeenIn&) { return false; };
  std::function<std::string(RegionId)> region_name;
  std::function<std::string(NodeNumber)> region_of;  // the name of a node's region
};

// Returns whether the client is better off in another region while this node is `returning` or `down`.
// Subscribers, and clients that have chosen weak quorums or stale reads, are still served. The clients of
// the other Redis ports stay in their region.
inline bool follows_health(const Session& session, const Node& node) {
  const bool is_weak = (session.r != 0 && session.r < node.r) || (session.w != 0 && session.w < node.w) ||
                       (session.w & region::kSloppy) != 0 || session.on_behind == region::OnBehind::stale;
  return session.id != 0 && session.endpoint.role == Role::primary && !session.endpoint.is_cluster_port &&
         !session.subscriber && !is_weak;
}

}  // namespace atolldb::resp
