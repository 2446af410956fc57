// The command line of `atoll changes`.

#include "tools/atoll/transfer/cluster/backup_command.h"
#include "tools/atoll/transfer/cluster/run_changes.h"

namespace atolldb::tools {

void register_changes(CLI::App& app, Globals& globals) {
  const auto options = std::make_shared<feed::ChangesOptions>();
  BackupCommand command(
      app, globals, "changes", "Print all keys and then their changes as JSON lines",
      [options](const backup::Arguments& arguments) { return feed::run_changes(arguments, *options); });
  command.app
      .add_option("--cursor", command.arguments().path,
                  "Continue from this file if it exists, and save the position in it")
      ->type_name("FILE");
  command.app.add_flag("--from-now", options->from_now,
                       "Without a saved cursor, leave out the existing keys");
  command.app.add_flag("--once", options->once, "Exit after catching up");
  command.app.add_flag("--names-only", options->names_only,
                       "Print the names of changed keys without their content");
  command.app.add_flag("--pieces", options->pieces, "Print only the changed pieces of large strings");
  command.app
      .add_option("--interval-ms", options->interval_ms, "Ask each partition for changes at this interval")
      ->check(CLI::Range(uint32_t{10}, uint32_t{600'000}))
      ->capture_default_str();
  command.add_span("--behind-limit", options->behind_limit_ms,
                   "Wait this long for a region that is behind the cursor, and then reset (default: 60s)");
  command.add_cluster_options(BackupCommand::Selects::one);
  command.app.remove_option(command.app.get_option("--rate"));  // The consumer of the output sets the pace.
}

}  // namespace atolldb::tools
