// Opens the daemon's ports for peers and clients.

#include <unistd.h>

#include "region/io/daemon_state.h"
#include "region/io/net/own_address.h"
#include "region/io/os/clock.h"
#include "region/io/ports/auditor.h"
#include "region/io/ports/descriptors.h"
#include "region/resp/protocol/script_digest.h"
#include "topology/databases.h"

namespace atolldb::region {
namespace {

bool has_ability(const node::Engine& engine, resp::Ability ability) {
  using region::Feature;
  using resp::Ability;
  switch (ability) {
    case Ability::transactions:
      return engine.takes_transactions();
    case Ability::open_drafts:
      return engine.keeps_drafts_open();
    case Ability::copies:
      return engine.allows(Feature::copies);
    case Ability::shared_reads:
      return engine.allows(Feature::shared_reads);
    case Ability::format_15:
      return engine.allows(Feature::agreed_time);
    case Ability::bundled_pops:
      return engine.allows(Feature::bundled_pops);
    case Ability::two_phase_commit:
      return engine.allows(Feature::commits_across_groups);
    case Ability::wide_updates:
    case Ability::forwarded_transactions:
      return engine.allows(Feature::wide_updates);
    case Ability::copied_item_sums:
      return engine.allows(Feature::copied_item_sums);
  }
  return false;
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
  out.run_id = resp::script_digest(std::to_string(entropy()));
  out.statistics->lookups = daemon.interpreter->lookups();
  out.n = region.n;
  out.r = region.r;
  out.w = region.w;
  out.stretched = region.stretched;
  out.placement = daemon.topology.placement;
  out.region_id = daemon.self->region;
  out.make_token = [&daemon](const Seen& seen) {
    for (const SeenIn& piece : seen) daemon.engine->note_token(piece);
    return daemon.tokens->make(seen);
  };
  out.open_token = [&daemon](BytesView token) -> Result<Seen> {
    Result<Seen> seen = daemon.tokens->open(token);
    if (!seen) return seen;
    for (const SeenIn& piece : *seen)
      if (std::optional<Error> refusal = daemon.engine->refusal_of_session(piece)) return *std::move(refusal);
    return seen;
  };
  out.predates_disks = [&daemon](const SeenIn& seen) { return daemon.engine->predates_disks(seen); };
  out.region_name = [&topology = daemon.topology](RegionId id) { return topology.region(id).name; };
  out.region_of = [&revision = daemon.revision](NodeNumber node) { return revision.region_name_of(node); };
  out.cache_bytes_max = [&daemon](uint8_t database) { return daemon.topology.cache_bytes_max(database); };
  out.eviction_policy = [&daemon](uint8_t database) {
    return topology::redis_policy_of(topology::settings_of(daemon.topology, database));
  };
  out.hash_password = password_secret;
  out.entropy = entropy;
  out.scripts = daemon.scripts;
  out.ping_mode = daemon.settings.ping_mode;
  out.health = [&daemon] { return daemon.engine->health(); };
  out.cluster_has = [&daemon, is_stretched = region.stretched](resp::Ability ability) {
    return (is_stretched || ability != resp::Ability::bundled_pops) && has_ability(*daemon.engine, ability);
  };
  // Clients compute expiry times from TIME, so a wrong clock of this machine must not show there.
  out.wall_us = [&daemon] {
    const auto own_us = static_cast<uint64_t>(read_clock(CLOCK_REALTIME).ns / 1'000);
    const Now now{Instant{monotonic_time().ns}, own_us / 1'000};
    const uint64_t agreed_ms = daemon.engine->agreed_time_ms(now);
    return agreed_ms == now.wall_ms ? own_us : agreed_ms * 1'000;
  };
  out.refusal_of_regions = [&daemon](auto... write) { return daemon.engine->refusal_of_regions(write...); };
  out.refusal_of_long_key = [&daemon](size_t bytes) { return daemon.engine->refusal_of_long_key(bytes); };
  out.subscriptions = daemon.subscriptions;
  out.tracker = daemon.tracker;
  out.audience = [&daemon](auto... channel) { return daemon.engine->audience(channel...); };
  out.note_flush = [&daemon](const Access& access, const resp::Session& session, const std::string& text) {
    daemon.trail->record(audit::Kind::flush, actor_for(access, session.who, session.endpoint.peer), text);
  };
  out.lua_bytes = daemon.interpreter->state_bytes();
  out.strict = daemon.topology.durability == topology::Durability::strict;
  return out;
}

// Adds the Sentinel port and the replica port to `addresses`, if the settings open them.
Status offer_sentinel(Daemon& daemon, const Settings::Listen& listen, resp::Node& facts,
                      ListenAddresses& addresses) {
  const Settings& settings = daemon.settings;
  const auto announced =
      announced_address(settings.sentinel.announce, "sentinel", *daemon.self, daemon.self->resp.port);
  if (!announced) return announced.error();
  const auto at = sentinel_addresses_of(settings, listen, *daemon.self);
  if (!at) return at.error();
  daemon.sentinel_map =
      std::make_shared<topology::SentinelMap>(topology::SlotMap::Member{daemon.self->number, *announced});
  daemon.sentinel_map->members.front().sentinel = at->sentinel.announced;
  daemon.sentinel_map->members.front().replica = at->replica.announced;
  facts.sentinel = &daemon.sentinel.emplace(daemon.sentinel_map, settings.sentinel.names);
  facts.sentinel_admits_anybody = settings.sentinel_port && settings.sentinel_port->anonymous;
  if (settings.sentinel_port) facts.sentinel_port = at->sentinel.listen.front().port;
  if (settings.replica_port) facts.replica_port = at->replica.listen.front().port;
  for (const PortAddresses* port : {&at->sentinel, &at->replica})
    addresses.insert(addresses.end(), port->listen.begin(), port->listen.end());
  return ok();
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

}  // namespace

Refusal open_ports(const DaemonOptions& options, Signals& signals, EventLog& log, Daemon& daemon) {
  daemon.addresses =
      std::make_unique<StoredAddresses>(options.data_directory, daemon.topology, daemon.self->name, log);
  topology::WorkingAddresses& working = daemon.addresses->addresses();
  const auto own = await_own_address(daemon.settings.listen, *daemon.self, working,
                                     Duration::seconds(options.address_wait_s), signals, log);
  if (!own) return {{ExitCode::address, own.error().message}};
  if (!*own) return {{ExitCode::stopped, "the node was told to stop while it waited for its address"}};
  const Settings::Listen& listen = **own;
  DoorLimits limits = limit_doors(log, daemon);
  if (const auto idle_s = daemon.settings.http.idle_s)
    limits.http.idle_max = Duration::seconds(static_cast<int64_t>(*idle_s));
  auto transport = wan::Transport::open(
      {daemon.self->number, daemon.secret_key, listen_addresses(listen.peer, daemon.self->peer),
       daemon.settings.compresses, &working},
      daemon.topology, *daemon.context, log);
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
  daemon.client_keys = std::make_unique<ClientKeys>(
      log, "region=" + daemon.topology.region(daemon.self->region).name + " node=" + daemon.self->name);
  daemon.open_keyed_port =
      [&daemon, &log, client_limits,
       at = listen_addresses(listen.client, topology::keyed_client(daemon.self->client))]() -> Status {
    daemon.client_keys->set_nodes(daemon.topology, daemon.kept.revision.left_identities);
    daemon.client_keys->set_access(daemon.access->latest());
    auto keyed = ClientServer::open_keyed(*daemon.client_keys, *daemon.self, client_limits, log, at,
                                          daemon.secret_key, daemon.tokens->cluster_secret_key());
    if (!keyed) return keyed.error();
    daemon.keyed_clients = std::move(*keyed);
    return ok();
  };
  if (const Status opened = daemon.access->latest()->is_open() ? ok() : daemon.open_keyed_port(); !opened)
    return {{ExitCode::address, opened.error().message}};
  auto ring = RingLinks::open(daemon.topology, *daemon.self, daemon.secret_key, log,
                              listen_addresses(listen.ring, daemon.self->ring), &working);
  if (!ring)
    return {{ring.error().code == Errc::io ? ExitCode::address : ExitCode::usage, ring.error().message}};
  daemon.ring = std::move(*ring);
  ListenAddresses resp_addresses = listen_addresses(listen.resp, daemon.self->resp);
  resp::Node facts = facts_of(options, daemon);
  facts.slow_log = &daemon.slow_log;
  if (const Status offered = offer_sentinel(daemon, listen, facts, resp_addresses); !offered)
    return {{ExitCode::usage, options.settings_file + ": " + offered.error().message}};
  if (daemon.settings.cluster_port) {
    const auto at = addresses_of(*daemon.settings.cluster_port, listen, *daemon.self);
    if (!at) return {{ExitCode::usage, options.settings_file + ": " + at.error().message}};
    resp_addresses.insert(resp_addresses.end(), at->listen.begin(), at->listen.end());
    facts.cluster_port = at->listen.front().port;
    facts.slot_map = daemon.slot_map = std::make_shared<topology::SlotMap>(
        topology::SlotMap::Member{daemon.self->number, at->announced}, facts.placement.partitions);
    daemon.slot_map->guess_address = [set = *daemon.settings.cluster_port](const topology::Node& other) {
      const auto guessed = addresses_of(set, {}, other);
      return guessed ? std::optional(guessed->announced) : std::nullopt;
    };
    facts.notifies_own_keys = daemon.settings.cluster_port->notify_own_keys;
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

}  // namespace atolldb::region
