#pragma once
// What a connection remembers, and what all connections are told of the node that they talk to.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "region/pubsub/script_messages.h"
#include "region/request/known_scripts.h"
#include "region/request/request.h"
#include "region/request/request_access.h"
#include "region/resp/dispatch/statistics.h"
#include "region/resp/dispatch/subscriber.h"
#include "region/resp/dispatch/transaction.h"
#include "region/resp/dispatch/writer.h"
#include "region/resp/protocol/room.h"

namespace atolldb::resp {

// A connection's socket, as people and clients know it.
struct Endpoint {
  std::string peer, local;  // address:port
  int descriptor = -1;
  bool encrypted = false;
  uint64_t handle = 0;  // by which the owner of the socket finds a subscriber
};

struct Session {
  uint64_t id = 0;
  Endpoint endpoint;
  Instant since;
  std::string name, lib_name, lib_version;
  Protocol protocol = Protocol::resp2;
  region::Who who;          // as whom it has signed in
  region::Who shown;        // as whom its certificate did
  bool is_default = false;  // it has given a command as the user `default`, without signing in
  region::Seat seat;        // among the connections of its user
  uint8_t r = 0, w = 0;     // 0: the topology's; w may have region::kSloppy added
  uint8_t database = 0;
  bool closing = false;                 // once what is written has left
  std::unique_ptr<Transaction> queued;  // behind MULTI
  WatchedKeys watched;
  std::unique_ptr<Subscriber> subscriber;  // while it has subscriptions
  // What it was answered at, here and, where it has continued a token, in other regions before.
  region::Seen seen;
  bool continued = false;         // true once the client has passed a token; requests then carry `seen`
  bool has_lost_history = false;  // The latest token is from before this region lost its disks.
  region::OnBehind on_behind = region::OnBehind::wait;
  std::optional<region::Behind> behind;  // of the last answer
};

// A connection as CLIENT LIST shows it.
struct ClientState {
  const Session* session = nullptr;
  Duration idle;
  size_t input_bytes = 0, output_bytes = 0;
};

// Figures that change, asked for when somebody wants to see them.
struct NodeFigures {
  uint64_t uptime_seconds = 0;
  uint64_t clients = 0, clients_max = 0, connections = 0, refused_connections = 0;
  uint64_t idle_seconds_max = 0;  // a silent connection ends then
  uint64_t commands = 0, commands_a_second = 0, input_bytes = 0, output_bytes = 0;
  uint64_t resident_bytes = 0, resident_peak_bytes = 0, system_bytes = 0;
  double cpu_user_seconds = 0, cpu_system_seconds = 0;
};

struct Node {
  std::string name, region, cluster, version, topology_file;
  uint16_t port = 0;
  uint64_t pid = 0;
  uint32_t n = 0, r = 0, w = 0, partitions = 0;
  bool strict = true;      // an acknowledged write is synced
  std::string sockets_by;  // what the system drives them with
  std::function<NodeFigures()> figures;
  std::function<uint64_t()> wall_us = [] { return uint64_t{0}; };  // microseconds since 1970
  std::shared_ptr<Room> room = std::make_shared<Room>();           // of all connections
  // What stands between MULTI and EXEC, apart: clients that never send EXEC hold up nobody else.
  std::shared_ptr<Room> queued = std::make_shared<Room>(128u << 20);
  std::shared_ptr<region::KnownScripts> scripts = std::make_shared<region::KnownScripts>();
  // Whether all nodes run a key's commands as one update, and keep watches.
  std::function<bool()> takes_transactions = [] { return false; };
  // Returns false if some coordinator of the region may be too old for commands that combine keys.
  std::function<bool()> keeps_drafts_open = [] { return true; };
  std::shared_ptr<pubsub::Subscriptions> subscriptions = std::make_shared<pubsub::Subscriptions>();
  pubsub::Audience audience = [](pubsub::Kind, BytesView) { return Result<int64_t>(0); };
  std::function<std::vector<ClientState>()> clients = [] { return std::vector<ClientState>(); };
  size_t lua_bytes = 0;  // between two scripts
  std::shared_ptr<Statistics> statistics = std::make_shared<Statistics>();
  std::shared_ptr<const region::Access> access = std::make_shared<region::Access>();
  std::function<std::optional<region::Who>(const Session&, BytesView user, BytesView password)> sign_in;
  // A command was refused for want of rights.
  std::function<void(const Session&, const char* command)> note_refused = [](const Session&, const char*) {};
  // A transaction's commands on one key are not one update, because this command stands between them.
  std::function<void(const char* command)> note_split = [](const char*) {};
  // Session tokens: from and to the bytes of docs/internals/formats/token.md.
  RegionId region_id{};
  std::function<Bytes(const region::Seen&)> make_token;
  std::function<Result<region::Seen>(BytesView)> open_token;
  // Whether a session has seen a region before that region lost all of its disks.
  std::function<bool(const region::SeenIn&)> predates_disks = [](const region::SeenIn&) { return false; };
  std::function<std::string(RegionId)> region_name;
  std::function<std::string(NodeNumber)> region_of;  // the name of a node's region
};

}  // namespace atolldb::resp
