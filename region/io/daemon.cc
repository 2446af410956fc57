#include "region/io/daemon.h"

#include <unistd.h>

#include <atomic>
#include <memory>
#include <utility>

#include "region/io/config/memory_limits.h"
#include "region/io/daemon_state.h"
#include "region/io/event_loop.h"
#include "region/io/log/log_line.h"
#include "region/io/log/log_output.h"
#include "region/io/log/stderr_log.h"
#include "region/io/net/own_address.h"
#include "region/io/os/build_info.h"
#include "region/io/os/clock.h"
#include "region/io/os/fault_watch.h"
#include "region/io/ports/descriptors.h"

namespace atolldb::region {
namespace {

constexpr Duration kCloseLinger = Duration::millis(500);  // for sending the last replies at shutdown
constexpr const char* kHasLeft = "this node has left the cluster";

std::string where(const Daemon& daemon) {
  return " region=" + daemon.topology.region(daemon.self->region).name + " node=" + daemon.self->name;
}

Refusal start(const DaemonOptions& options, Signals& signals, EventLog& log, Daemon& daemon) {
  const Instant begin = system_now().monotonic;
  daemon.descriptors = raise_descriptor_limit();  // before the store opens files
  if (auto refusal = find_settings(options, daemon)) return refusal;
  if (auto refusal = find_self(options, daemon)) return refusal;
  if (daemon.topology.is_stretched() && !daemon.settings.guard_plain_sets)
    return {{ExitCode::usage, options.settings_file +
                                  ": found guard_plain_sets = false in a stretched cluster, expected true, "
                                  "because a failover can apply an unguarded SET after later writes"}};
  log.write(LogLevel::info,
            "starting" + where(daemon) + " version=" + options.version +
                " cluster=" + daemon.topology.cluster + " topology=" + daemon.topology.file_digest() +
                log_field("data", options.data_directory) + " pid=" + std::to_string(getpid()));
  if (!profile_warning().empty())
    log.write(LogLevel::info,
              "slow build" + where(daemon) + " profile=quick" + log_field("remedy", profile_warning()));
  if (auto refusal = read_key(options, log, daemon)) return refusal;
  if (auto refusal = read_token_key(options, log, daemon)) return refusal;
  if (auto refusal = read_users(options, log, daemon)) return refusal;
  if (auto refusal = read_certificate_files(log, daemon)) return refusal;
  begin_inquiry(options, daemon);  // The peers reply while the store opens, which is slow.
  if (auto refusal = open_store(options, daemon)) return refusal;
  if (auto refusal = ask_others(options, daemon)) return refusal;
  daemon.interpreter =
      std::make_shared<script::LuaInterpreter>(daemon.settings.script_steps_max, daemon.topology.placement);
  if (auto refusal = open_ports(options, signals, log, daemon)) return refusal;
  if (auto refusal = start_engine(options, log, daemon)) return refusal;
  publish_topology(options.data_directory, daemon.kept.revision);
  refresh_own_file(options, log, daemon);
  warn_of_loopback(daemon.settings.listen, daemon.topology, *daemon.self, daemon.addresses->addresses(), log);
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
                  daemon.keyed_clients,
                  daemon.open_keyed_port,
                  *daemon.resp,
                  *daemon.http,
                  daemon.meter,
                  daemon.idle_time,
                  daemon.slow_log,
                  *daemon.inquiry,
                  *daemon.access,
                  *daemon.tokens,
                  *daemon.trail,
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
