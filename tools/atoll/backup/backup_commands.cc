// The command lines of `atoll backup`, `restore`, `export` and `import`.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <csignal>
#include <memory>

#include "tools/atoll/backup/arguments.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/connect.h"

namespace atolldb::tools {
namespace {

constexpr uint32_t kSecondsMax = region::kDeadlineMaxMs / 1000;

// The values of a subcommand's options. They live as long as the subcommand's callback.
struct BackupOptions {
  backup::Arguments arguments;
  Whom whom;
  uint32_t retry_limit_seconds = 60;
  std::function<void()> check;

  Result<backup::Cluster> connect(const Globals& globals) const {
    const auto topology = load_topology(globals);
    if (!topology) return topology.error();
    return backup::Cluster::connect(*topology, options_for(whom), 1000 * retry_limit_seconds);
  }
};

// Builds one subcommand.
class BackupCommand {
 public:
  BackupCommand(CLI::App& parent, Globals& globals, const std::string& path, const std::string& about,
                Status (*run)(const backup::Arguments&))
      : app(*parent.add_subcommand(path.substr(path.rfind(' ') + 1), about)), globals_(globals) {
    arguments().command = path;
    app.callback([&command = app, &globals, values = values_, run] {
      if (!command.get_subcommands().empty()) return;
      values->arguments.json = globals.json;
      values->arguments.connect = [&globals, &values] { return values->connect(globals); };
      if (values->check) values->check();
      // A closed pipe and a file size limit must become errors that say what is incomplete.
      std::signal(SIGPIPE, SIG_IGN);
      std::signal(SIGXFSZ, SIG_IGN);
      const Status status = run(values->arguments);
      globals.exit_status = status ? 0 : report(values->arguments.command, status.error());
    });
  }

  backup::Arguments& arguments() const { return values_->arguments; }

  void add_cluster_options() {
    add_common_options(app, globals_);
    app.add_option("--region", values_->whom.region, "Use this region (default: the nearest region)");
    app.add_option("--prefix", arguments().selection.prefix, "Only keys with this prefix");
    add_database_filter(app, arguments().selection.database);
    app.add_option(
           "--rate", arguments().rate,
           "At most this many keys per second; each member or field counts as a key (default: no limit)")
        ->check(CLI::Range(uint64_t{1}, uint64_t{1'000'000'000}));
    app.add_option("--retry-limit", values_->retry_limit_seconds,
                   "Retry a failing request for this many seconds")
        ->check(CLI::Range(uint32_t{1}, kSecondsMax))
        ->capture_default_str();
  }

  void add_writing_options(const std::string& replace) {
    app.add_flag("--replace", arguments().replace, replace);
    app.add_flag("--dry-run", arguments().dry_run, "Check everything, and write nothing");
    app.add_flag("-y,--yes", arguments().yes, "Do not ask for confirmation");
    app.add_option("--wait", arguments().wait_seconds,
                   "Wait this many seconds for the other regions to confirm the keys")
        ->check(CLI::Range(uint32_t{0}, kSecondsMax))
        ->capture_default_str();
  }

  CLI::Option* add_span(const std::string& name, uint64_t& ms, const std::string& about) {
    const auto take = [name, &ms](const std::string& text) {
      ms = span_ms(text);
      if (ms == 0) throw CLI::ValidationError(name, "found \"" + text + "\", expected 90s, 30m, 2h or 7d");
    };
    return app.add_option_function<std::string>(name, take, about)->type_name("DURATION");
  }

  CLI::Option* add_before() {
    const auto take = [&before_ms = arguments().before_ms](const std::string& text) {
      const uint64_t ago_ms = span_ms(text), now_ms = wall_now_ms();
      before_ms = ago_ms > 0 && ago_ms < now_ms ? now_ms - ago_ms : parse_time(text);
      if (!before_ms)
        throw CLI::ValidationError("--before",
                                   "found \"" + text +
                                       "\", expected a time with its zone, such as 2026-12-25T21:40Z "
                                       "or 2026-12-25T22:40:15+01:00, or an age such as 30m");
    };
    const char* const about =
        "Use the last backup that ended before this time, such as 2026-12-25T21:40Z or 30m";
    return app.add_option_function<std::string>("--before", take, about)->type_name("TIME");
  }

  // `check` throws a CLI::Error if the options do not fit together.
  void check_with(std::function<void()> check) { values_->check = std::move(check); }

  CLI::App& app;

 private:
  const std::shared_ptr<BackupOptions> values_ = std::make_shared<BackupOptions>();
  Globals& globals_;
};

void check_backup_target(const backup::Arguments& arguments) {
  if (arguments.path.empty()) throw CLI::RequiredError("--to");
  if (arguments.path != "-") return;
  if (arguments.every_ms > 0 || arguments.keep_ms > 0)
    throw CLI::ValidationError("--to", "found \"-\", expected a folder for --every and --keep");
  if (isatty(STDOUT_FILENO) == 1)
    throw CLI::ValidationError("--to", "found a terminal as standard output, expected a pipe or a file");
}

void register_backup_inspection(CLI::App& parent, Globals& globals) {
  BackupCommand list(parent, globals, "backup list", "List the backups in a folder", backup::run_list);
  list.app.add_option("DIR", list.arguments().path, "The folder of the backups")->required();
  list.add_span("--newer-than", list.arguments().newer_than_ms,
                "Fail unless a complete backup has ended within this time, such as 15m");
  list.app.add_flag("--json", globals.json, "Print JSON instead of text");

  BackupCommand verify(parent, globals, "backup verify", "Check every byte of backups, without a cluster",
                       backup::run_verify);
  verify.app
      .add_option("BACKUP", verify.arguments().path, "A folder of backups, one file, or - for standard input")
      ->required();
  verify.app.add_flag("--json", globals.json, "Print JSON instead of text");
}

void register_backup_command(CLI::App& app, Globals& globals) {
  BackupCommand command(app, globals, "backup",
                        "Back up a running cluster: in full at first, then incrementally",
                        backup::run_backup);
  backup::Arguments& arguments = command.arguments();
  command.app.require_subcommand(0, 1);
  command.app.add_option("--to", arguments.path, "The folder of the backups, or - for standard output")
      ->type_name("DIR");
  command.app.add_flag("--full", arguments.full, "Take a full backup, even if an increment is possible");
  command.add_span("--every", arguments.every_ms,
                   "Keep running, and take a backup at this interval, such as 5m");
  command.add_span("--keep", arguments.keep_ms,
                   "Remove backups that are older than this, such as 14d, unless a newer backup needs them");
  CLI::Option* const metrics = command.app
                                   .add_option("--metrics-file", arguments.metrics_file,
                                               "Write the outcome to this file, for node_exporter")
                                   ->type_name("FILE");
  command
      .add_span("--overdue-after", arguments.overdue_after_ms,
                "The age at which the alert calls a backup overdue (default: three intervals, or else 26h)")
      ->needs(metrics);
  command.app
      .add_option("--nice", arguments.nice,
                  "Run with at least this nice value, so that nodes on this machine go first")
      ->check(CLI::Range(0, 19))
      ->capture_default_str();
  command.app
      .add_option("--page-keys", arguments.page_keys,
                  "Read about this many keys with one request; other clients wait during each request")
      ->check(CLI::Range(uint32_t{1}, region::kDumpKeysMax))
      ->capture_default_str();
  command.add_cluster_options();
  command.check_with([&arguments] { check_backup_target(arguments); });
  register_backup_inspection(command.app, globals);
}

void register_restore(CLI::App& app, Globals& globals) {
  BackupCommand command(app, globals, "restore", "Write back the keys of a backup that the cluster lacks",
                        backup::run_restore);
  backup::Arguments& arguments = command.arguments();
  command.app.add_option("BACKUP", arguments.path, "A folder of backups, one file, or - for standard input")
      ->required();
  command.add_before();
  command.app.add_flag("--delete", arguments.deletes, "Also delete the selected keys that the backup lacks");
  command.add_writing_options("Also overwrite the keys that differ from the backup");
  command.app
      .add_option("--lost-region", arguments.lost_region,
                  "Do not wait for the increments of this region, which took the backup and is gone for good")
      ->type_name("NAME");
  command.add_cluster_options();
}

void register_export(CLI::App& app, Globals& globals) {
  BackupCommand command(app, globals, "export", "Print keys with their content as JSON lines",
                        backup::run_export);
  CLI::Option* const from =
      command.app.add_option("--from", command.arguments().path, "Read a backup instead of the cluster")
          ->type_name("BACKUP");
  command.add_before()->needs(from);
  command.add_cluster_options();
}

void register_import(CLI::App& app, Globals& globals) {
  BackupCommand command(app, globals, "import", "Write the keys of a file of JSON lines", backup::run_import);
  command.app.add_option("FILE", command.arguments().path, "The file, or - for standard input")->required();
  command.add_writing_options("Overwrite the keys that exist, instead of keeping their values");
  command.add_cluster_options();
}

}  // namespace

void register_backup(CLI::App& app, Globals& globals) {
  register_backup_command(app, globals);
  register_restore(app, globals);
  register_export(app, globals);
  register_import(app, globals);
}

}  // namespace atolldb::tools
