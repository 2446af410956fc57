// Connects the engine with the daemon's files and ports, and starts it.

#include <sys/random.h>

#include <fstream>
#include <sstream>

#include "crdt/encoding/digest.h"
#include "region/core/formats/forms.h"
#include "region/io/config/kept_users.h"
#include "region/io/config/memory_limits.h"
#include "region/io/daemon_state.h"
#include "region/io/os/clock.h"
#include "region/io/os/large_pages.h"
#include "topology/copies/stamped_file.h"
#include "topology/site_distance.h"

namespace atolldb::region {

namespace {
// A container's time namespace may shift the monotonic clock, so its offsets are part of the id.
uint64_t read_boot_id() {
  std::ostringstream boot, offsets;
  boot << std::ifstream("/proc/sys/kernel/random/boot_id").rdbuf();
  offsets << std::ifstream("/proc/self/timens_offsets").rdbuf();
  return boot.str().empty() ? 0 : crdt::hash_of(boot.str(), offsets.str()).low;
}

Result<backups::Host> backup_host_of(const DaemonOptions& options, EventLog& log, Daemon& daemon) {
  const std::string path = options.data_directory + "/backups";
  const auto body = read_whole(path, "remove this file; the node then fetches it from the other nodes");
  if (!body) return body.error();
  auto kept = *body ? backups::decode_state(**body) : backups::State();
  if (!kept) return {Errc::corrupt, path + ": " + kept.error().message};
  daemon.backup_process = std::make_unique<BackupProcess>(log, options.data_directory, [&options, &daemon] {
    std::vector<std::string> words{
        "--topology=" + options.data_directory + "/" + topology::kCurrentTopologyFile,
        "--region=" + daemon.topology.region(daemon.self->region).name,
        "--writer-node=" + std::to_string(raw(daemon.self->number))};
    if (!daemon.access->latest()->is_open()) words.push_back("--key=" + key_path(options));
    if (daemon.access->source() == UsersSource::cluster) words.emplace_back("--users");
    return words;
  });
  return backups::Host{.kept = *std::move(kept),
                       .keep =
                           [&options, path](const backups::State& state) {
                             return write_with_reserve(options.data_directory, path, encode_state(state),
                                                       0600);
                           },
                       .adopt =
                           [&daemon](const backups::Setting& setting) {
                             if (std::exchange(daemon.takes_backups, setting.is_on()) != setting.is_on())
                               admit_roots(daemon);
                           },
                       .writer = daemon.backup_process.get()};
}
}  // namespace

uint64_t entropy() {
  uint64_t value = 0;
  ensure(getrandom(&value, sizeof value, 0) == sizeof value, "the system gives random bytes");
  return value;
}

Refusal start_engine(const DaemonOptions& options, EventLog& log, Daemon& daemon) {
  node::EngineConfig config;
  config.self = daemon.self->number;
  config.seed = entropy();
  config.version = options.version;
  config.host.awaits_file = options.joins;
  config.host.boot_id = read_boot_id();
  config.host.suspended_time = [] {
    const Duration since_boot = read_clock(CLOCK_BOOTTIME);  // A pause between the readings must not count.
    return since_boot - monotonic_time();
  };
  config.host.gives_notice = true;
  config.host.guards_plain_sets = daemon.settings.guard_plain_sets;
  config.host.waits_for_clocks = daemon.settings.wait_for_clocks;
  if (const auto seconds = daemon.settings.return_wait_s)
    config.host.return_wait = Duration::seconds(static_cast<int64_t>(*seconds));
  config.out_after = Duration::seconds(static_cast<int64_t>(daemon.settings.out_after_s));
  config.host.token_key = daemon.tokens->fingerprint();
  config.host.cluster_key = daemon.tokens->cluster_public_key();
  config.host.interpreter = daemon.interpreter;
  config.host.scripts = daemon.scripts;
  config.host.slot_map = daemon.slot_map;
  config.host.sentinel_map = daemon.sentinel_map;
  config.answer_join = join_handler_of(daemon);
  config.reports_races = true;
  config.subscriptions = daemon.subscriptions;
  config.tracker = daemon.tracker;
  daemon.interpreter->set_audience(
      [&daemon](auto... channel) { return daemon.engine->audience(channel...); });
  daemon.interpreter->set_flush_observer([&daemon](uint8_t database, BytesView sender) {
    daemon.trail->record(audit::Kind::flush, audit::decode_actor(sender).value_or(audit::Actor{"(script)"}),
                         "began to flush database " + std::to_string(database));
  });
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
  config.protection = {has, !daemon.access->latest()->is_open(), options.allows_unprotected, *memory};
  config.host.keep_protection = [&](const auto& next) {
    return keep_protection(options.data_directory, next);
  };
  config.users = {std::move(daemon.kept_users), daemon.access->source(),
                  [&access = *daemon.access] { return access.rules(); },
                  make_users_writer(options.data_directory),
                  [&access = *daemon.access](const UserSet& users) { access.adopt(users); }};
  config.users.is_file_unconfirmed = daemon.is_users_file_unconfirmed;
  config.users.confirm_file = [&options, &access = *daemon.access] {
    confirm_file(options.data_directory);
    access.confirm_file();
  };
  config.users.may_invite = [&access = *daemon.access](BytesView inviter) {
    // The status does not list a token as ended while the node cannot judge it.
    return access.lags_behind(inviter) || access.may_invite(inviter);
  };
  if (daemon.start_file)
    config.host.start_file_has_one_node = [&file = *daemon.start_file] { return file.has_one_node(); };
  static_assert(kForms == storage::kDirectoryFormatMax);
  config.host.refuse_older = [&](uint32_t form) {
    return storage::raise_directory_format(options.data_directory, form);
  };
  if (daemon.tls) {
    config.host.certificate_fault = [&tls = *daemon.tls] { return tls.fault(); };
    config.host.has_invalid_certificate = [&tls = *daemon.tls] { return !tls.is_valid(); };
    config.host.has_expired_certificate = [&tls = *daemon.tls, &access = *daemon.access] {
      return tls.has_expired() && !access.latest()->takes_far_plain();
    };
  }
  config.lookups = daemon.interpreter->lookups();
  config.host.cross_slot_clients = [&daemon] { return daemon.resp->cross_slot_clients(); };
  config.host.regions_apart = [&inquiry = *daemon.inquiry] { return inquiry.regions_apart(); };
  config.traffic = [&meter = daemon.meter] { return http::traffic_json(meter.counts()); };
  config.host.release_memory = release_freed_pages;
  // The indexes of the backlogs may take a thirty-second of the memory, at up to eight bytes for each entry.
  config.host.backlog_entries_max = usable_memory_bytes() / 32 / 8;
  config.host.idle_time = [&idle = daemon.idle_time] { return idle; };
  slow::Limits slow_limits = daemon.settings.slow_log;
  // A healthy write from another site takes two round trips.
  if (!daemon.settings.has_slow_threshold)
    slow_limits.threshold_us += (topology::site_distance(daemon.topology) * 2).as_millis() * 1'000;
  daemon.slow_log.set_limits(slow_limits);
  daemon.slow_log.set_listener(
      [&meter = daemon.meter](const slow::Waits& waits) { meter.count_slow(waits); });
  config.host.tracer = &daemon.slow_log.tracer();
  config.host.slow_report = [&daemon](uint64_t count) {
    return encode_excerpt(daemon.slow_log.excerpt(count));
  };
  config.disk_space = [&room = *daemon.disk_room] { return room.space(); };
  daemon.stored_trail =
      std::make_unique<StoredTrail>(options.data_directory, daemon.self->name,
                                    daemon.topology.region(daemon.self->region).name, entropy(), log);
  config.trail = daemon.trail = &daemon.stored_trail->trail();
  auto backup_host = backup_host_of(options, log, daemon);
  if (!backup_host) return {{ExitCode::data_directory, backup_host.error().message}};
  config.backups = *std::move(backup_host);
  daemon.engine = std::make_unique<node::Engine>(config, daemon.kept.revision, *daemon.store, log);
  const Status started = daemon.engine->start(system_now());
  if (!started && started.error().code == Errc::corrupt)
    return {{ExitCode::data_directory,
             started.error().message + "; " + storage::damage_remedy(options.data_directory)}};
  if (!started) return {{ExitCode::data_directory, started.error().message}};
  daemon.trail->record(audit::Kind::start, {},
                       daemon.self->name + " started with version " + options.version);
  return std::nullopt;
}

}  // namespace atolldb::region
