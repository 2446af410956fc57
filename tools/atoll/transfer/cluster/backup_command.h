#pragma once
// The options that `atoll backup`, `restore`, `export` and `import` share.

#include <CLI/CLI.hpp>
#include <csignal>
#include <functional>
#include <memory>
#include <utility>

#include "tools/atoll/base/command.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/topology_in_use.h"
#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools {

// The values of a subcommand's options. They live as long as the subcommand's callback.
struct BackupOptions {
  backup::Arguments arguments;
  Whom whom;
  uint32_t retry_limit_seconds = 60;
  std::function<void()> check;
  bool must_announce = false;  // The command writes to its cluster, and has not named the cluster yet.

  Result<Cluster> connect(const Globals& globals, const std::string& region = {}) {
    const auto known = load_cluster_for(globals, whom);
    if (!known) return known.error();
    if (must_announce) {
      announce_cluster(*known);
      must_announce = false;
    }
    client::Options options = options_for(whom);
    if (!region.empty()) options.region = region;
    return Cluster::connect(*known, options, 1000 * retry_limit_seconds);
  }
};

// Builds one subcommand.
class BackupCommand {
 public:
  BackupCommand(CLI::App& parent, Globals& globals, const std::string& path, const std::string& about,
                std::function<Status(const backup::Arguments&)> run)
      : app(*parent.add_subcommand(path.substr(path.rfind(' ') + 1), about)), globals_(globals) {
    arguments().command = path;
    app.callback([&command = app, &globals, values = values_, run = std::move(run)] {
      if (!command.get_subcommands().empty()) return;
      values->arguments.json = globals.json;
      values->arguments.connect = [&globals, &values] { return values->connect(globals); };
      values->arguments.connect_to = [&globals, &values](const std::string& region) {
        return values->connect(globals, region);
      };
      if (values->check) values->check();
      // A closed pipe and a file size limit must become errors that say what is incomplete.
      std::signal(SIGPIPE, SIG_IGN);
      std::signal(SIGXFSZ, SIG_IGN);
      backup::set_store_retry_limit(values->retry_limit_seconds);
      const Status status = run(values->arguments);
      globals.exit_status = status ? 0 : report(values->arguments.command, status.error());
    });
  }

  backup::Arguments& arguments() const { return values_->arguments; }

  // Backup files and cursors record one prefix and one database.
  enum class Selects : uint8_t { one, several };

  void add_cluster_options(Selects selects = Selects::several) {
    add_common_options(app, globals_);
    app.add_option("--region", values_->whom.region, "Use this region (default: the nearest region)");
    add_selection_options(selects);
    app.add_option(
           "--rate", arguments().rate,
           "At most this many keys per second; each member or field counts as a key (default: no limit)")
        ->check(CLI::Range(uint64_t{1}, uint64_t{1'000'000'000}));
    app.add_option("--retry-limit", values_->retry_limit_seconds,
                   "Retry a failing request for this many seconds")
        ->check(CLI::Range(uint32_t{1}, kSecondsMax))
        ->capture_default_str();
  }

  // These are the options of a command that changes the cluster, and moves no keys.
  void add_control_options() {
    add_common_options(app, globals_);
    app.add_option("--region", values_->whom.region, "Use this region (default: the nearest region)");
    values_->must_announce = true;
    values_->retry_limit_seconds = 10;
  }

  void add_writing_options(const std::string& replace) {
    values_->must_announce = true;
    app.add_flag("--replace", arguments().replace, replace);
    app.add_flag("--dry-run", arguments().dry_run, "Check everything, and write nothing");
    app.add_flag("-y,--yes", arguments().yes, "Do not ask for confirmation");
    app.add_option("--wait", arguments().wait_seconds,
                   "Wait this many seconds for the other regions to confirm the keys")
        ->check(CLI::Range(uint32_t{0}, kSecondsMax))
        ->capture_default_str();
  }

  CLI::Option* add_span(const std::string& name, uint64_t& ms, const std::string& about) {
    return add_span_option(app, name, ms, about)->type_name("DURATION");
  }

  CLI::Option* add_time(const std::string& name, std::optional<uint64_t>& ms, const std::string& about) {
    const auto take = [name, &ms](const std::string& text) {
      const uint64_t ago_ms = span_ms(text), now_ms = wall_now_ms();
      ms = ago_ms > 0 && ago_ms < now_ms ? now_ms - ago_ms : parse_time(text);
      if (name == "--at" && text == "latest") ms = backup::kAtLatest;
      if (!ms)
        throw CLI::ValidationError(name, "found \"" + text +
                                             "\", expected a time with its zone, such as 2026-12-25T21:40Z "
                                             "or 2026-12-25T22:40:15+01:00" +
                                             (name == "--at" ? ", or latest" : ", or an age such as 30m"));
    };
    return app.add_option_function<std::string>(name, take, about)->type_name("TIME");
  }
  CLI::Option* add_before() {
    return add_time("--before", arguments().before_ms,
                    "Use the last backup that ended before this time, such as 2026-12-25T21:40Z or 30m");
  }
  // Requires: add_before() has been called.
  CLI::Option* add_at() {
    // A restore is run again after --dry-run or an interruption, and an age could have passed the mistake by
    // then.
    const auto refuse_age = [](const std::string& text) {
      const uint64_t ago_ms = span_ms(text), now_ms = wall_now_ms();
      if (ago_ms == 0 || ago_ms >= now_ms) return std::string();
      return "found the age " + text + ", which means another time in each run: pass --at " +
             time_of(now_ms - ago_ms);
    };
    CLI::Option* const at = add_time(
        "--at", arguments().at_ms,
        "Use the keys as they were at this time, by the clock of `atoll backup --follow`, or `latest`");
    app.add_option("--occurrence", arguments().occurrence,
                   "If that clock was set back and has shown the time repeatedly, use the Nth occurrence")
        ->type_name("N")
        ->needs(at);
    return at->check(refuse_age)->excludes("--before");
  }

  CLI::Option* add_decrypt_with() {
    const auto take = [&keys = arguments().secret_keys](const std::vector<std::string>& paths) {
      for (const std::string& path : paths)
        if (const Status read = read_secret_keys(path, keys); !read)
          throw CLI::ValidationError("--decrypt-with", read.error().message);
    };
    return app
        .add_option_function<std::vector<std::string>>(
            "--decrypt-with", take, "Decrypt the backups with the secret key in this file; may be repeated")
        ->type_name("FILE")
        ->allow_extra_args(false);
  }

  // `check` throws a CLI::Error if the options do not fit together.
  void check_with(std::function<void()> check) { values_->check = std::move(check); }

  CLI::App& app;

 private:
  static constexpr uint32_t kSecondsMax = region::kDeadlineMaxMs / 1000;

  void add_selection_options(Selects selects);

  const std::shared_ptr<BackupOptions> values_ = std::make_shared<BackupOptions>();
  Globals& globals_;
};

}  // namespace atolldb::tools
