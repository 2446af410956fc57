// The command line of `atoll import`, which chooses the import by what its argument is.

#include <algorithm>
#include <memory>

#include "region/rdb/rdb_file.h"
#include "tools/atoll/backup/backup_command.h"
#include "tools/atoll/backup/run_import.h"
#include "tools/atoll/import/imports.h"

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
                   "Keep following, and delete the copies, even if the server loses most of its keys")
          ->needs(follow);
  CLI::Option* const eviction =
      app.add_flag("--allow-eviction", options.allows_eviction,
                   "Read a key even if the reply may take the server beyond its maxmemory");
  CLI::Option* const primary =
      app.add_option("--sentinel-primary", options.sentinel_primary,
                     "Import from this primary, if the URL is a Sentinel that monitors several")
          ->type_name("NAME");
  const auto add_file = [&app](const char* name, std::string& path, const char* about) {
    return app.add_option(name, path, about)->type_name("FILE");
  };
  CLI::Option* const password =
      add_file("--password-from", options.password_file,
               "Read the server's password from this file, or - for standard input");
  CLI::Option* const authorities =
      add_file("--cacert", options.tls.authorities,
               "Trust these certificate authorities (default: those of the system)");
  CLI::Option* const certificate =
      add_file("--cert", options.tls.certificate, "Show this client certificate");
  CLI::Option* const key =
      add_file("--cert-key", options.tls.key, "The private key of --cert")->needs(certificate);
  CLI::Option* const name = app.add_option("--tls-name", options.tls.name,
                                           "Expect this name in the server's certificate (default: the host)")
                                ->type_name("NAME");
  return {follow, check, deletion, eviction, primary, password, authorities, certificate, key, name};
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
