#include "region/io/daemon.h"

#include <sys/random.h>
#include <unistd.h>
#include <zmq.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "region/core/formats/forms.h"
#include "region/io/config/kept_topology.h"
#include "region/io/config/memory_limits.h"
#include "region/io/config/mixed_up_nodes.h"
#include "region/io/config/node_key.h"
#include "region/io/config/settings.h"
#include "region/io/config/token_key.h"
#include "region/io/departure.h"
#include "region/io/event_loop.h"
#include "region/io/log/log_line.h"
#include "region/io/log/stderr_log.h"
#include "region/io/net/own_address.h"
#include "region/io/net/tls_files.h"
#include "region/io/os/clock.h"
#include "region/io/os/disk_room.h"
#include "region/io/os/fault_watch.h"
#include "region/io/os/signals.h"
#include "region/io/ports/client_server.h"
#include "region/io/ports/descriptors.h"
#include "region/io/ports/http_server.h"
#include "region/io/ports/resp_server.h"
#include "region/io/ring/ring_links.h"
#include "region/io/security/access_file.h"
#include "region/node/engine.h"
#include "region/script/interpreter.h"
#include "storage/disk_store.h"
#include "topology/topology.h"
#include "wan/io/curve_keys.h"
#include "wan/io/transport.h"
#include "wan/io/zap_handler.h"

namespace atolldb::region {
namespace {

constexpr Duration kCloseLinger = Duration::millis(500);  // for sending the last replies at shutdown
constexpr Duration kLatestWithin = Duration::seconds(3);
constexpr Duration kOthersAnswerWithin = Duration::millis(200);  // Local peers need much less time.
constexpr const char* kHasLeft = "this node has left the cluster";

struct ContextEnd {
  void operator()(void* context) const {
    while (zmq_ctx_term(context) != 0 && zmq_errno() == EINTR) continue;
  }
};
using Context = std::unique_ptr<void, ContextEnd>;

// The members are declared in the order of their creation, and are destroyed in reverse.
struct Daemon {
  size_t descriptors = 0;  // the limit of open file descriptors
  Settings settings;
  KeptTopology kept;
  bool lacks_file = false;  // A newer topology file did not fit on the disk, and this was logged.
  topology::Topology topology;
  topology::Revision revision;  // from which `topology` is derived
  std::optional<topology::Node> self;
  std::string secret_key;
  std::unique_ptr<TokenKey> tokens;
  std::unique_ptr<AccessFile> access;
  std::unique_ptr<TlsFiles> tls;  // null if the Redis and HTTP ports have no TLS
  std::unique_ptr<storage::DiskStore> store;
  std::unique_ptr<DiskRoom> disk_room;
  Context context;
  std::unique_ptr<FileInquiry> inquiry;
  std::unique_ptr<wan::Transport> transport;
  std::unique_ptr<ClientServer> clients, keyed_clients;
  std::unique_ptr<RingLinks> ring;
  std::shared_ptr<script::LuaInterpreter> interpreter;
  std::shared_ptr<KnownScripts> scripts = std::make_shared<KnownScripts>();
  std::shared_ptr<pubsub::Subscriptions> subscriptions = std::make_shared<pubsub::Subscriptions>();
  std::shared_ptr<topology::SlotMap> slot_map;  // null without a cluster port
  std::unique_ptr<RespServer> resp;
  std::unique_ptr<HttpServer> http;
  http::Meter meter;
  std::unique_ptr<node::Engine> engine;
};

// Holds the reason why the daemon cannot start, or no value if startup may continue.
using Refusal = std::optional<std::pair<ExitCode, std::string>>;

uint64_t entropy() {
  uint64_t value = 0;
  ensure(getrandom(&value, sizeof value, 0) == sizeof value, "the system gives random bytes");
  return value;
}

Refusal find_settings(const DaemonOptions& options, Daemon& daemon) {
  if (options.settings_file.empty()) return std::nullopt;
  auto settings = read_settings(options.settings_file);
  if (!settings) return {{ExitCode::usage, settings.error().message}};
  daemon.settings = std::move(*settings);
  return std::nullopt;
}

// Refuses to start if the stored topology says that this node has left the cluster.
Refusal find_departure(const topology::Node* self, const std::optional<KeptTopology>& kept,
                       const topology::Topology& file) {
  if (self == nullptr || !kept || kept->revision.file.digest != file.digest) return std::nullopt;
  if (!kept->revision.has_left(self->number)) return std::nullopt;
  return {{ExitCode::left, why_it_ends(kept->revision)}};
}

Refusal find_self(const DaemonOptions& options, Daemon& daemon) {
  auto topology = topology::load(options.topology_file);
  if (!topology) return {{ExitCode::usage, topology.error().message}};
  const uint64_t hash = topology->file_hash();
  auto kept = kept_topology(options.data_directory);
  if (!kept) return {{ExitCode::data_directory, kept.error().message}};
  if (auto left = find_departure(topology->find(options.node), *kept, *topology)) return left;
  auto revision = choose_revision(*kept, std::move(*topology), options.topology_file);
  if (!revision) return {{ExitCode::data_directory, revision.error().message}};
  if (*kept) daemon.kept = std::move(**kept);
  daemon.kept.revision = std::move(*revision);
  note_followed(daemon.kept, hash);
  daemon.revision = daemon.kept.revision;
  daemon.topology = daemon.revision.with_leaving();
  const topology::Node* self = daemon.topology.find(options.node);
  if (self == nullptr)
    return {{ExitCode::usage, no_such_node(daemon.topology, options.topology_file, options.node)}};
  daemon.self = *self;
  return std::nullopt;
}

Status keep_file(const DaemonOptions& options, EventLog& log, Daemon& daemon,
                 const topology::Revision& revision) {
  KeptTopology next = daemon.kept;
  next.revision = revision;
  note_followed(next, revision.target().file_hash());
  note_followed(next, revision.file.file_hash());
  const Status kept = keep_topology(options.data_directory, next);
  if (kept) daemon.kept = std::move(next);
  const bool full = !kept && kept.error().code == Errc::full;
  if (full && !std::exchange(daemon.lacks_file, true))
    log.write(LogLevel::error,
              "the topology file of the others cannot be kept node=" + daemon.self->name +
                  log_field("reason", kept.error().message) +
                  " remedy=\"free some disk space; until then, the node uses its own topology file\"");
  if (kept) daemon.lacks_file = false;
  return kept;
}

// Switches the links and ports to the topology that the engine now uses.
void adopt(EventLog& log, Daemon& daemon, const topology::Revision& revision) {
  if (revision.has_left(daemon.self->number)) return;  // A removed node keeps its links until it exits.
  daemon.revision = revision;
  daemon.topology = revision.with_leaving();
  daemon.inquiry->adopt(revision);
  daemon.tokens->adopt(daemon.topology);
  daemon.transport->adopt(system_now().monotonic, daemon.topology);
  daemon.transport->zap().set_departed(revision.left_identities);
  daemon.ring->adopt(daemon.topology, *daemon.self, daemon.secret_key);
  daemon.http->adopt(revision);
  daemon.resp->adopt(daemon.topology.region(daemon.self->region));
  const topology::Node* self = daemon.topology.find(daemon.self->number);
  for (const auto address : {&topology::Node::resp, &topology::Node::http, &topology::Node::peer,
                             &topology::Node::client, &topology::Node::ring})
    if ((self->*address).text() != ((*daemon.self).*address).text() ||
        self->public_key != daemon.self->public_key) {
      log.write(LogLevel::warn,
                "the topology file gives this node other addresses or another key: start it anew, "
                "where it is to be from now on node=" +
                    daemon.self->name);
      break;
    }
}

std::string key_path(const DaemonOptions& options) {
  return options.secret_key_file.empty() ? options.data_directory + "/node.key" : options.secret_key_file;
}

// Returns an empty string if the key cannot be read.
std::string secret_key_of(const DaemonOptions& options) {
  auto key = read_node_key(key_path(options));
  return key ? std::move(key->secret_key) : std::string();
}

// The key is checked before the store opens, because opening assigns the data directory to this node.
Refusal read_key(const DaemonOptions& options, EventLog& log, Daemon& daemon) {
  const std::string path = key_path(options);
  auto key = read_node_key(path);
  if (!key) return {{ExitCode::usage, key.error().message}};
  const auto public_key = wan::public_key_of(key->secret_key);
  if (!public_key) return {{ExitCode::usage, path + ": " + public_key.error().message}};
  if (*public_key != daemon.self->public_key)
    return {{ExitCode::usage, path + ": the secret key belongs to public key " + *public_key +
                                  ", but the topology gives " + daemon.self->name + " " +
                                  daemon.self->public_key + owner_hint(daemon.topology, *public_key)}};
  if (key->readable_by_others)
    log.write(LogLevel::warn, "secret key is readable by others node=" + daemon.self->name +
                                  log_field("file", path) + " remedy=\"chmod 600\"");
  daemon.secret_key = std::move(key->secret_key);
  return std::nullopt;
}

Refusal read_token_key(const DaemonOptions& options, EventLog& log, Daemon& daemon) {
  const std::string beside = std::filesystem::path(options.topology_file).replace_filename("token.key");
  const std::string& path = options.token_key_file.empty() ? beside : options.token_key_file;
  const auto secret = read_token_secret(path);
  if (!secret) return {{ExitCode::usage, secret.error().message}};
  if (secret->secret.empty() && !options.token_key_file.empty())
    return {
        {ExitCode::usage, "found no file " + path + ", expected the token secret that --token-key names"}};
  if (secret->readable_by_others)
    log.write(LogLevel::warn, "token secret is readable by others node=" + daemon.self->name +
                                  log_field("file", path) + " remedy=\"chmod 600\"");
  daemon.tokens = std::make_unique<TokenKey>(daemon.topology, secret->secret);
  if (!daemon.tokens->has_secret())
    log.write(
        LogLevel::warn,
        "no token secret: session tokens are safe from damage, and not from clients that forge them node=" +
            daemon.self->name + log_field("file", path) + " remedy=\"give all nodes the same token.key\"");
  return std::nullopt;
}

Refusal read_certificate_files(EventLog& log, Daemon& daemon) {
  const Settings::Tls& tls = daemon.settings.tls;
  if (tls.certificate.empty()) return std::nullopt;
  auto files = TlsFiles::open(tls.certificate, tls.key, tls.oldest, daemon.self->name, log);
  if (!files) return {{ExitCode::usage, files.error().message}};
  daemon.tls = std::move(*files);
  return std::nullopt;
}

Refusal read_users(EventLog& log, Daemon& daemon) {
  auto access = AccessFile::open(daemon.settings.access_file, daemon.self->name, log);
  if (!access) return {{ExitCode::usage, access.error().message}};
  daemon.access = std::move(*access);
  if (daemon.settings.access_file.empty())
    log.write(LogLevel::warn, "everybody who reaches this node may read and change everything node=" +
                                  daemon.self->name + " remedy=\"`atoll access init` creates a users file\"");
  return std::nullopt;
}

Refusal open_store(const DaemonOptions& options, Daemon& daemon) {
  storage::DiskStoreOptions store;
  store.directory = options.data_directory;
  store.cluster = daemon.topology.digest;
  store.node = daemon.self->number;
  store.durability = daemon.topology.durability == topology::Durability::periodic
                         ? storage::Durability::periodic
                         : storage::Durability::strict;
  store.memtable_bytes = daemon.topology.memtable_bytes;
  store.staggers_checkpoints = true;
  // Unreachable nodes and regions catch up from the log, so it is as large as the replication backlog.
  store.log_bytes_max = daemon.topology.outbox_bytes_max;
  auto opened = storage::DiskStore::open(store);
  if (!opened) return {{ExitCode::data_directory, opened.error().message}};
  daemon.store = std::move(*opened);
  hold_room_for_topology(options.data_directory);
  daemon.disk_room = std::make_unique<DiskRoom>(options.data_directory);
  return std::nullopt;
}

// A node that was removed while it was down must find out before it accepts requests that nobody answers.
Refusal ask_others(const DaemonOptions& options, Daemon& daemon) {
  const auto left = daemon.inquiry->wait(kOthersAnswerWithin);
  if (!left) return std::nullopt;
  daemon.kept.revision = *left;
  // On a full disk, the next start asks again.
  const Status kept = keep_topology(options.data_directory, daemon.kept);
  if (!kept && kept.error().code != Errc::full) return {{ExitCode::data_directory, kept.error().message}};
  return {{ExitCode::left, why_it_ends(*left)}};
}

resp::Node facts_of(const DaemonOptions& options, const Daemon& daemon) {
  const topology::Region& region = daemon.topology.region(daemon.self->region);
  resp::Node out;
  out.name = daemon.self->name;
  out.region = region.name;
  out.cluster = daemon.topology.cluster;
  out.version = options.version;
  out.topology_file = options.topology_file;
  out.port = daemon.self->resp.port;
  out.pid = static_cast<uint64_t>(getpid());
  out.n = region.n;
  out.r = region.r;
  out.w = region.w;
  out.placement = daemon.topology.placement;
  out.region_id = daemon.self->region;
  out.make_token = [&tokens = *daemon.tokens](const Seen& seen) { return tokens.make(seen); };
  out.open_token = [&tokens = *daemon.tokens](BytesView token) { return tokens.open(token); };
  out.predates_disks = [&daemon](const SeenIn& seen) { return daemon.engine->predates_disks(seen); };
  out.region_name = [&topology = daemon.topology](RegionId id) { return topology.region(id).name; };
  out.region_of = [&revision = daemon.revision](NodeNumber node) { return revision.region_name_of(node); };
  out.scripts = daemon.scripts;
  out.takes_transactions = [&daemon] { return daemon.engine->takes_transactions(); };
  out.keeps_drafts_open = [&daemon] { return daemon.engine->keeps_drafts_open(); };
  out.copies_keys = [&daemon] { return daemon.engine->copies_keys(); };
  out.refusal_of_regions = [&daemon](auto... write) { return daemon.engine->refusal_of_regions(write...); };
  out.refusal_of_long_key = [&daemon](size_t bytes) { return daemon.engine->refusal_of_long_key(bytes); };
  out.subscriptions = daemon.subscriptions;
  out.audience = [&daemon](auto... channel) { return daemon.engine->audience(channel...); };
  out.lua_bytes = daemon.interpreter->state_bytes();
  out.strict = daemon.topology.durability == topology::Durability::strict;
  return out;
}

DoorLimits limit_doors(EventLog& log, const Daemon& daemon) {
  const DoorLimits limits = door_limits(daemon.descriptors, daemon.topology.nodes.size());
  if (limits.lowered)
    log.write(LogLevel::warn, "few file descriptors: fewer clients can connect node=" + daemon.self->name +
                                  " descriptors=" + std::to_string(daemon.descriptors) +
                                  " resp_connections=" + std::to_string(limits.resp.connections_max) +
                                  " http_connections=" + std::to_string(limits.http.connections_max) +
                                  " remedy=\"raise the hard limit: LimitNOFILE of systemd, ulimit -Hn\"");
  return limits;
}

void begin_inquiry(const DaemonOptions& options, Daemon& daemon) {
  daemon.context.reset(zmq_ctx_new());
  ensure(daemon.context != nullptr, "a ZeroMQ context can be made");
  // Each peer needs a DEALER and both ends of its monitor. The rest is headroom.
  const int sockets = std::max<int>(1024, static_cast<int>(4 * daemon.topology.nodes.size() + 64));
  zmq_ctx_set(daemon.context.get(), ZMQ_MAX_SOCKETS, sockets);
  const bool awaits_file = options.joins && daemon.kept.revision.number == 0;
  daemon.inquiry = std::make_unique<FileInquiry>(daemon.context.get(), daemon.topology, daemon.self->number,
                                                 daemon.secret_key, awaits_file);
  daemon.inquiry->adopt(daemon.kept.revision);
  daemon.inquiry->ask_some(system_now().monotonic);
}

Refusal open_ports(const DaemonOptions& options, Signals& signals, EventLog& log, Daemon& daemon) {
  const auto own = await_own_address(daemon.settings.listen, *daemon.self,
                                     Duration::seconds(options.address_wait_s), signals, log);
  if (!own) return {{ExitCode::address, own.error().message}};
  if (!*own) return {{ExitCode::stopped, "the node was told to stop while it waited for its address"}};
  const Settings::Listen& listen = **own;
  DoorLimits limits = limit_doors(log, daemon);
  if (const auto idle_s = daemon.settings.http.idle_s)
    limits.http.idle_max = Duration::seconds(static_cast<int64_t>(*idle_s));
  auto transport =
      wan::Transport::open({daemon.self->number, daemon.secret_key,
                            listen_addresses(listen.peer, daemon.self->peer), daemon.settings.compresses},
                           daemon.topology, daemon.context.get(), log);
  if (!transport) {
    const bool address = transport.error().code == Errc::io;
    return {{address ? ExitCode::address : ExitCode::usage, transport.error().message}};
  }
  daemon.transport = std::move(*transport);
  ClientLimits client_limits;
  client_limits.by_slots = daemon.topology.placement.by_slots;
  client_limits.sockets.descriptors_max = limits.descriptors_max;
  auto clients = ClientServer::open(*daemon.self, client_limits, log,
                                    listen_addresses(listen.client, daemon.self->client));
  if (!clients) return {{ExitCode::address, clients.error().message}};
  daemon.clients = std::move(*clients);
  if (!daemon.settings.access_file.empty()) {
    daemon.transport->zap().set_departed(daemon.kept.revision.left_identities);
    daemon.transport->zap().set_access(daemon.access->latest());
    const auto at = listen_addresses(listen.client, topology::keyed_client(daemon.self->client));
    auto keyed = ClientServer::open_keyed(daemon.transport->zap(), *daemon.self, client_limits, log, at,
                                          daemon.secret_key);
    if (!keyed) return {{ExitCode::address, keyed.error().message}};
    daemon.keyed_clients = std::move(*keyed);
  }
  auto ring = RingLinks::open(daemon.topology, *daemon.self, daemon.secret_key, log,
                              listen_addresses(listen.ring, daemon.self->ring));
  if (!ring)
    return {{ring.error().code == Errc::io ? ExitCode::address : ExitCode::usage, ring.error().message}};
  daemon.ring = std::move(*ring);
  ListenAddresses resp_addresses = listen_addresses(listen.resp, daemon.self->resp);
  resp::Node facts = facts_of(options, daemon);
  if (daemon.settings.cluster_port) {
    const auto at = addresses_of(*daemon.settings.cluster_port, listen, *daemon.self);
    if (!at) return {{ExitCode::usage, options.settings_file + ": " + at.error().message}};
    resp_addresses.insert(resp_addresses.end(), at->listen.begin(), at->listen.end());
    facts.cluster_port = at->listen.front().port;
    facts.slot_map = daemon.slot_map = std::make_shared<topology::SlotMap>(
        topology::SlotMap::Member{daemon.self->number, at->announced}, facts.placement.partitions);
  }
  auto resp = RespServer::open(resp_addresses, std::move(facts), entropy(), limits.resp, log);
  if (!resp) return {{ExitCode::address, resp.error().message}};
  daemon.resp = std::move(*resp);
  if (daemon.tls) daemon.resp->encrypt(*daemon.tls);
  auto http = HttpServer::open(
      listen_addresses(listen.http, daemon.self->http), daemon.self->name, limits.http, log, daemon.revision,
      sites_of(daemon.settings, daemon.topology, *daemon.self), daemon.access->latest(), daemon.tls.get());
  if (!http) return {{ExitCode::address, http.error().message}};
  daemon.http = std::move(*http);
  return std::nullopt;
}

Refusal start_engine(const DaemonOptions& options, EventLog& log, Daemon& daemon) {
  node::EngineConfig config{daemon.self->number, entropy(), {}, options.version};
  config.host.awaits_file = options.joins;
  config.host.gives_notice = true;
  config.host.guards_plain_sets = daemon.settings.guard_plain_sets;
  config.out_after = Duration::seconds(static_cast<int64_t>(daemon.settings.out_after_s));
  config.host.token_key = daemon.tokens->fingerprint();
  config.host.interpreter = daemon.interpreter;
  config.host.scripts = daemon.scripts;
  config.host.slot_map = daemon.slot_map;
  config.subscriptions = daemon.subscriptions;
  daemon.interpreter->set_audience(
      [&daemon](auto... channel) { return daemon.engine->audience(channel...); });
  config.host.keep_file = [&](const topology::Revision& revision) {
    return keep_file(options, log, daemon, revision);
  };
  auto vote = kept_vote(options.data_directory);
  if (!vote) return {{ExitCode::data_directory, vote.error().message}};
  config.vote = std::move(*vote);
  config.host.keep_vote = [&](const FileVote& next) { return keep_vote(options.data_directory, next); };
  const auto memory = kept_protection(options.data_directory);
  if (!memory) return {{ExitCode::data_directory, memory.error().message}};
  const Protections has = node::protections_of(*daemon.access->latest()) | (daemon.tls ? kHasCertificate : 0);
  config.protection = {has, !daemon.settings.access_file.empty(), options.allows_unprotected, *memory};
  config.host.keep_protection = [&](const auto& next) {
    return keep_protection(options.data_directory, next);
  };
  static_assert(kForms == storage::kDirectoryFormatMax);
  config.host.refuse_older = [&](uint32_t form) {
    return storage::raise_directory_format(options.data_directory, form);
  };
  if (daemon.tls) config.host.certificate_fault = [&tls = *daemon.tls] { return tls.fault(); };
  config.host.regions_apart = [&inquiry = *daemon.inquiry] { return inquiry.regions_apart(); };
  config.traffic = [&meter = daemon.meter] { return http::traffic_json(meter.counts()); };
  config.disk_space = [&room = *daemon.disk_room] { return room.space(); };
  daemon.engine = std::make_unique<node::Engine>(config, daemon.kept.revision, *daemon.store, log);
  const Status started = daemon.engine->start(system_now());
  if (!started && started.error().code == Errc::corrupt)
    return {{ExitCode::data_directory,
             started.error().message + "; " + storage::damage_remedy(options.data_directory)}};
  if (!started) return {{ExitCode::data_directory, started.error().message}};
  return std::nullopt;
}

std::string where(const Daemon& daemon) {
  return " region=" + daemon.topology.region(daemon.self->region).name + " node=" + daemon.self->name;
}

Refusal start(const DaemonOptions& options, Signals& signals, EventLog& log, Daemon& daemon) {
  const Instant begin = system_now().monotonic;
  daemon.descriptors = raise_descriptor_limit();  // before the store opens files
  if (auto refusal = find_settings(options, daemon)) return refusal;
  if (auto refusal = find_self(options, daemon)) return refusal;
  log.write(LogLevel::info,
            "starting" + where(daemon) + " version=" + options.version +
                " cluster=" + daemon.topology.cluster + " topology=" + daemon.topology.file_digest() +
                log_field("data", options.data_directory) + " pid=" + std::to_string(getpid()));
  if (auto refusal = read_key(options, log, daemon)) return refusal;
  if (auto refusal = read_token_key(options, log, daemon)) return refusal;
  if (auto refusal = read_users(log, daemon)) return refusal;
  if (auto refusal = read_certificate_files(log, daemon)) return refusal;
  begin_inquiry(options, daemon);  // The peers reply while the store opens, which is slow.
  if (auto refusal = open_store(options, daemon)) return refusal;
  if (auto refusal = ask_others(options, daemon)) return refusal;
  daemon.interpreter =
      std::make_shared<script::LuaInterpreter>(daemon.settings.script_steps_max, daemon.topology.placement);
  if (auto refusal = open_ports(options, signals, log, daemon)) return refusal;
  if (auto refusal = start_engine(options, log, daemon)) return refusal;
  warn_of_loopback(daemon.settings.listen, daemon.topology, *daemon.self, log);
  log.write(LogLevel::info, "ready" + where(daemon) + " peer=" + daemon.self->peer.endpoint() + " client=" +
                                daemon.self->client.endpoint() + " ring=" + daemon.self->ring.endpoint() +
                                " resp=" + daemon.self->resp.text() + " http=" + daemon.self->http.text() +
                                " start_ms=" + std::to_string((system_now().monotonic - begin).as_millis()));
  return std::nullopt;
}

struct Stop {
  ExitCode code = ExitCode::stopped;
  std::string last_words;  // for the log, once everything is closed
  bool starts_again = false;
};

// Returns whether the cluster agreed on this node's topology file, or on its successor, while the node was
// down. If so, the cluster's revision is stored, and the node can start.
bool has_missed_changes(const DaemonOptions& options, EventLog& log) {
  const auto file = topology::load(options.topology_file);
  auto kept = kept_topology(options.data_directory);
  if (!file || !kept) return false;
  const topology::Node* const self = file->find(options.node);
  if (self == nullptr) return false;
  auto latest = ask_for_latest(*file, self->number, secret_key_of(options), kLatestWithin);
  if (!latest || latest->number <= (*kept ? (*kept)->revision.number : 0)) return false;
  const uint64_t hash = file->file_hash();
  if (hash != latest->file.file_hash() && hash != latest->target().file_hash() &&
      (!latest->moves() || hash != latest->other.file_hash()))
    return false;
  KeptTopology next = *kept ? std::move(**kept) : KeptTopology();
  next.revision = std::move(*latest);
  note_followed(next, hash);
  if (!keep_topology(options.data_directory, next)) return false;
  log.write(LogLevel::info, "the cluster has changed while this node was away node=" + options.node +
                                " number=" + std::to_string(next.revision.number));
  return true;
}

// If the given topology file lacks this node, asks whether the cluster removed the node while it was down.
Refusal find_removal(const DaemonOptions& options) {
  const auto file = topology::load(options.topology_file);
  const auto kept = kept_topology(options.data_directory);
  if (!file || !kept || !*kept || file->find(options.node) != nullptr) return std::nullopt;
  const topology::Topology known = (*kept)->revision.with_leaving();
  const topology::Node* const self = known.find(options.node);
  if (self == nullptr) return std::nullopt;
  const auto latest = ask_for_latest(*file, self->number, secret_key_of(options), kLatestWithin);
  if (!latest || !latest->has_left(self->number)) return std::nullopt;
  return {{ExitCode::left, why_it_ends(*latest)}};
}

Stop run(const DaemonOptions& options, Signals& signals, StderrLog& log, std::atomic<bool>& started) {
  auto running = std::make_unique<Daemon>();
  auto refusal = start(options, signals, log, *running);
  if (refusal && refusal->first == ExitCode::data_directory) {
    running.reset();
    if (auto removed = find_removal(options)) refusal = std::move(removed);
    const bool again = refusal->first != ExitCode::left && has_missed_changes(options, log);
    running = std::make_unique<Daemon>();
    if (again) refusal = start(options, signals, log, *running);
  }
  Daemon& daemon = *running;
  if (refusal) {
    std::string phrase = refusal->first == ExitCode::left ? kHasLeft : "cannot start";
    if (refusal->first == ExitCode::stopped) phrase = "stopped";
    return {refusal->first, phrase + log_field("node", options.node) + log_field("reason", refusal->second)};
  }
  started = true;
  ServiceNews service(*daemon.engine, Duration::seconds(options.notice_s));
  EventLoop loop({*daemon.self,
                  daemon.topology,
                  *daemon.engine,
                  *daemon.store,
                  *daemon.transport,
                  *daemon.ring,
                  *daemon.clients,
                  daemon.keyed_clients.get(),
                  *daemon.resp,
                  *daemon.http,
                  daemon.meter,
                  *daemon.inquiry,
                  *daemon.access,
                  *daemon.tokens,
                  signals,
                  service,
                  log,
                  Duration::seconds(options.notice_s),
                  options.log_file.empty() ? std::function<void()>() : [&log] { log.reopen(); },
                  [&](const topology::Revision& revision) { adopt(log, daemon, revision); }});
  const EventLoop::End end = loop.run();
  if (end.fatal) return {ExitCode::fatal, "cannot go on" + where(daemon) + log_field("reason", *end.fatal)};
  daemon.clients->set_linger(kCloseLinger);
  if (daemon.keyed_clients) daemon.keyed_clients->set_linger(kCloseLinger);
  daemon.resp->part(kCloseLinger);
  if (end.starts_again)
    return {ExitCode::stopped, "starting again with the cluster's topology" + where(daemon), true};
  if (end.left)
    return {ExitCode::left,
            kHasLeft + where(daemon) + log_field("reason", why_it_ends(daemon.kept.revision))};
  return {ExitCode::stopped, "stopped" + where(daemon) + " drained=" + (end.drained ? "yes" : "no")};
}

}  // namespace

ExitCode run_daemon(const DaemonOptions& options) {
  Signals signals;  // before the first thread
  bound_last_words();
  exit_when_out_of_memory(options.node, options.log_json, static_cast<int>(ExitCode::fatal));
  const Status fits = fit_into_address_space();
  const Status opened = options.log_file.empty() ? ok() : log_into(options.log_file);
  StderrLog log(options.log_level, options.log_json, options.log_file);
  if (const Status& usable = opened ? fits : opened; !usable) {
    log.write(LogLevel::error,
              "cannot start" + log_field("node", options.node) + log_field("reason", usable.error().message));
    return ExitCode::usage;
  }
  std::atomic<bool> started = false;
  const FaultWatch faults([&](const std::string& reason) {
    log.write(LogLevel::error, (started ? "cannot go on" : "cannot start") + log_field("node", options.node) +
                                   log_field("reason", reason));
    log.flush();
    return static_cast<int>(started ? ExitCode::fatal : ExitCode::data_directory);
  });
  while (true) {
    const Stop stop = run(options, signals, log, started);
    log.write(stop.code == ExitCode::stopped ? LogLevel::info : LogLevel::error, stop.last_words);
    if (!stop.starts_again) return stop.code;
  }
}

}  // namespace atolldb::region
