// The command line of `atoll import`, which chooses the import by what its argument is.

#include <algorithm>
#include <memory>

#include "region/rdb/rdb_file.h"
#include "tools/atoll/transfer/backup/run_import.h"
#include "tools/atoll/transfer/cluster/backup_command.h"
#include "tools/atoll/transfer/mirror/imports.h"
#include "tools/atoll/transfer/redis/connection_options.h"

namespace atolldb::tools {
namespace {

constexpr uint64_t kSniffedBytes = 16;

Status import_file(const backup::Arguments& arguments, const migration::ImportOptions& options) {
  const auto file = backup::File::open(arguments.path);
  if (!file) return backup::unwritten(file.error());
  Bytes head;
  if (Status read = file->read(0, std::min(file->size(), kSniffedBytes), head); !read)
    return backup::unwritten(read.error());
  if (const auto mistake = rdb::mistaken_for_rdb(head))
    return backup::unwritten({Errc::invalid, file->name() + ": " + *mistake});
  // An RDB file whose beginning is lost must not pass for JSON lines without keys.
  if (rdb::begins_as_rdb(head) || (arguments.path.ends_with(".rdb") && head.find('{') == Bytes::npos))
    return migration::run_rdb_import(arguments, options, *file);
  return backup::run_import(arguments, *file);
}

// Returns the options that only a server can use.
std::vector<CLI::Option*> add_server_options(CLI::App& app, migration::ImportOptions& options) {
  CLI::Option* const follow = app.add_flag(
      "--follow", options.follows,
      "Keep the cluster equal to the server until the cut-over; overwrites and deletes keys of the cluster");
  CLI::Option* const check =
      app.add_flag("--check-commands", options.checks_commands,
                   "Only list the commands that the server has run and Atoll does not offer")
          ->excludes(follow);
  CLI::Option* const deletion =
      app.add_flag("--allow-mass-deletion", options.allows_mass_deletion,
                   "Overwrite and delete the copies even if the server may have lost writes or most keys")
          ->needs(follow);
  CLI::Option* const gap =
      app.add_flag("--accept-gap", options.accepts_gap,
                   "Resume although the server cannot prove that it has all its earlier writes")
          ->needs(follow);
  CLI::Option* const eviction =
      app.add_flag("--allow-eviction", options.allows_eviction,
                   "Read a key even if the reply may take the server beyond its maxmemory");
  std::vector<CLI::Option*> all = add_connection_options(app, options.server);
  all.insert(all.begin(), {follow, check, deletion, gap, eviction});
  return all;
}

}  // namespace

void register_import(CLI::App& app, Globals& globals) {
  const auto options = std::make_shared<migration::ImportOptions>();
  BackupCommand command(
      app, globals, "import", "Write the keys of an RDB file, a running Redis, or JSON lines",
      [options](const backup::Arguments& arguments) {
        return migration::is_url(arguments.path) ? migration::run_live_import(arguments, *options)
                                                 : import_file(arguments, *options);
      });
  command.app
      .add_option(
          "SOURCE", command.arguments().path,
          "A file, - for standard input, or redis://[[USER]:PASSWORD@]HOST[:PORT]; rediss:// uses TLS")
      ->required();
  command.app.add_flag("--skip-unsupported", options->skips_unsupported,
                       "Leave out what Atoll cannot hold, such as functions, instead of writing nothing");
  command.check_with(
      [&path = command.arguments().path, for_servers = add_server_options(command.app, *options)] {
        for (const CLI::Option* option : for_servers)
          if (option->count() > 0 && !migration::is_url(path))
            throw CLI::ValidationError(option->get_name(),
                                       "found a file as the source, expected a URL such as redis://HOST");
      });
  command.add_writing_options("Overwrite the keys that exist, instead of keeping their values");
  command.add_cluster_options();
}

}  // namespace atolldb::tools
