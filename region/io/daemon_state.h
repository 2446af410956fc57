#pragma once
// The parts of a running daemon, and the steps that create them. daemon.cc owns the parts, and orders the
// steps.

#include <cerrno>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "region/io/backup_process.h"
#include "region/io/config/kept_topology.h"
#include "region/io/config/settings.h"
#include "region/io/config/start_file.h"
#include "region/io/config/stored_addresses.h"
#include "region/io/config/stored_trail.h"
#include "region/io/config/token_key.h"
#include "region/io/daemon.h"
#include "region/io/departure.h"
#include "region/io/net/tls_files.h"
#include "region/io/os/disk_room.h"
#include "region/io/os/signals.h"
#include "region/io/ports/client_server.h"
#include "region/io/ports/http_server.h"
#include "region/io/ports/resp_server.h"
#include "region/io/ring/ring_links.h"
#include "region/io/security/access_source.h"
#include "region/node/engine.h"
#include "region/resp/cluster/sentinel.h"
#include "region/script/interpreter.h"
#include "region/services/slow/slow_log.h"
#include "storage/disk_store.h"
#include "topology/topology.h"
#include "wan/io/transport.h"

namespace atolldb::region {

// The members are declared in the order of their creation, and are destroyed in reverse.
struct Daemon {
  size_t descriptors = 0;  // the limit of open file descriptors
  Settings settings;
  KeptTopology kept;
  bool lacks_file = false;  // A newer topology file did not fit on the disk, and this was logged.
  std::unique_ptr<StartFileWatch> start_file;  // null if the file of --topology listed peers at the start
  topology::Topology topology;
  topology::Revision revision;  // from which `topology` is derived
  std::optional<topology::Node> self;
  std::string secret_key, token_secret;
  std::unique_ptr<TokenKey> tokens;
  UserSet kept_users;  // The engine takes these over.
  bool is_users_file_unconfirmed = false;
  std::unique_ptr<AccessSource> access;
  std::unique_ptr<TlsFiles> tls;  // null if the Redis and HTTP ports have no TLS
  std::unique_ptr<storage::DiskStore> store;
  std::unique_ptr<DiskRoom> disk_room;
  std::unique_ptr<StoredTrail> stored_trail;
  audit::Trail* trail = nullptr;  // of `stored_trail`
  std::optional<zmq::context_t> context;
  std::unique_ptr<FileInquiry> inquiry;
  std::unique_ptr<StoredAddresses> addresses;
  std::unique_ptr<wan::Transport> transport;
  std::unique_ptr<ClientKeys> client_keys;
  std::unique_ptr<ClientServer> clients, keyed_clients;
  std::function<Status()> open_keyed_port;  // An open node has no such port until it gets users.
  std::unique_ptr<RingLinks> ring;
  std::shared_ptr<script::LuaInterpreter> interpreter;
  std::shared_ptr<KnownScripts> scripts = std::make_shared<KnownScripts>();
  std::shared_ptr<pubsub::Subscriptions> subscriptions = std::make_shared<pubsub::Subscriptions>();
  std::shared_ptr<tracking::Tracker> tracker = std::make_shared<tracking::Tracker>();
  std::shared_ptr<topology::SlotMap> slot_map;  // null without a cluster port
  std::shared_ptr<topology::SentinelMap> sentinel_map;
  std::optional<resp::Sentinel> sentinel;
  slow::SlowLog slow_log;
  std::unique_ptr<RespServer> resp;
  std::unique_ptr<HttpServer> http;
  http::Meter meter;
  Duration idle_time;  // of the event loop
  std::unique_ptr<BackupProcess> backup_process;
  bool takes_backups = false;
  std::unique_ptr<node::Engine> engine;
};

// Holds the reason why the daemon cannot start, or no value if startup may continue.
using Refusal = std::optional<std::pair<ExitCode, std::string>>;

// -- daemon_files.cc

Refusal find_settings(const DaemonOptions& options, Daemon& daemon);
std::string key_path(const DaemonOptions& options);
// Returns an empty string if the key cannot be read.
std::string secret_key_of(const DaemonOptions& options);
// The key is checked before the store opens, because opening assigns the data directory to this node.
Refusal read_key(const DaemonOptions& options, EventLog& log, Daemon& daemon);
Refusal read_token_key(const DaemonOptions& options, EventLog& log, Daemon& daemon);
Refusal read_certificate_files(EventLog& log, Daemon& daemon);
Refusal read_users(const DaemonOptions& options, EventLog& log, Daemon& daemon);
// Lets root on each node of the present topology act as a user.
void admit_roots(Daemon& daemon);
Refusal open_store(const DaemonOptions& options, Daemon& daemon);

// -- daemon_topology.cc

Refusal find_self(const DaemonOptions& options, Daemon& daemon);
Status keep_file(const DaemonOptions& options, EventLog& log, Daemon& daemon,
                 const topology::Revision& revision);
// Keeps the file of --topology current, or warns that it cannot.
void refresh_own_file(const DaemonOptions& options, EventLog& log, const Daemon& daemon);
// Switches the links and ports to the topology that the engine now uses.
void adopt(EventLog& log, Daemon& daemon, const topology::Revision& revision);
void begin_inquiry(const DaemonOptions& options, Daemon& daemon);
// A node that was removed while it was down must find out before it accepts requests that nobody answers.
Refusal ask_others(const DaemonOptions& options, Daemon& daemon);
// Returns whether the cluster agreed on this node's topology file, or on its successor, while the node was
// down. If so, the cluster's revision is stored, and the node can start.
bool has_missed_changes(const DaemonOptions& options, EventLog& log);
// If the given topology file lacks this node, asks whether the cluster removed the node while it was down.
Refusal find_removal(const DaemonOptions& options);

// -- daemon_ports.cc

Refusal open_ports(const DaemonOptions& options, Signals& signals, EventLog& log, Daemon& daemon);

// -- daemon_joining.cc

node::AnswerJoin join_handler_of(const Daemon& daemon);

// -- daemon_engine.cc

uint64_t entropy();
Refusal start_engine(const DaemonOptions& options, EventLog& log, Daemon& daemon);

}  // namespace atolldb::region
