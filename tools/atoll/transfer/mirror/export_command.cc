// The command line of `atoll export`.

#include <unistd.h>

#include <map>
#include <memory>

#include "tools/atoll/transfer/cluster/backup_command.h"
#include "tools/atoll/transfer/mirror/exports.h"
#include "tools/atoll/transfer/redis/connection_options.h"

namespace atolldb::tools {
namespace {

using OptionList = std::vector<CLI::Option*>;

constexpr uint32_t kLastComparisonSecondsMax = 86'400;

void require_for_export(const OptionList& options, bool holds, const std::string& needed) {
  for (const CLI::Option* option : options)
    if (option->count() > 0 && !holds) throw CLI::RequiresError(option->get_name(), needed);
}

CLI::Option* add_rdb_options(CLI::App& app, migration::ExportOptions& options) {
  CLI::Option* const file =
      app.add_option("--rdb", options.rdb_path, "Write an RDB file for Redis or Valkey; - is standard output")
          ->type_name("FILE");
  const auto choose = [&options](const std::string& name) {
    const std::map<std::string, rdb::Format> formats{{"redis-7.0", rdb::Format::redis_7_0},
                                                     {"redis-7.4", rdb::Format::redis_7_4},
                                                     {"valkey-9", rdb::Format::valkey_9}};
    if (!formats.contains(name))
      throw CLI::ValidationError("--rdb-for",
                                 "found \"" + name + "\", expected redis-7.0, redis-7.4 or valkey-9");
    options.format = formats.at(name);
  };
  app.add_option_function<std::string>("--rdb-for", choose,
                                       "The oldest server that can load the file: redis-7.0 (default), or "
                                       "for TTLs of hash fields redis-7.4 or valkey-9")
      ->type_name("SERVER")
      ->needs(file);
  const auto choose_sizes = [&options](const std::string& name) {
    if (name != "padded" && name != "shortest")
      throw CLI::ValidationError("--rdb-sizes", "found \"" + name + "\", expected padded or shortest");
    options.size_form = name == "padded" ? rdb::SizeForm::padded : rdb::SizeForm::shortest;
  };
  app.add_option_function<std::string>(
         "--rdb-sizes", choose_sizes,
         "How to encode stream fields of exactly 16378 or 2097146 bytes: padded for Redis 7.0, shortest for "
         "Redis 8.8 or Valkey 9.1 (default: refuse them)")
      ->type_name("FORM")
      ->needs(file);
  return file;
}

CLI::Option* add_cut_over_options(BackupCommand& command, migration::ExportOptions& options) {
  CLI::App& app = command.app;
  CLI::Option* const follow =
      app.add_option("--follow", options.target,
                     "Keep a target equal to the cluster until the cut-over: redis://[USER@]HOST[:PORT], "
                     "rediss:// for TLS, or another cluster's topology file")
          ->type_name("TARGET");
  app.add_option("--last-comparison", options.last_comparison_seconds,
                 "At the cut-over, compare keys again for at most this many seconds")
      ->type_name("SECONDS")
      ->check(CLI::Range(uint32_t{0}, kLastComparisonSecondsMax))
      ->capture_default_str()
      ->needs(follow);
  app.add_option("--lost-region", command.arguments().lost_regions,
                 "Cut over without the last writes of this region; may be repeated")
      ->type_name("NAME")
      ->allow_extra_args(false)
      ->needs(follow);
  app.add_flag("--allow-mass-deletion", options.allows_mass_deletion,
               "Overwrite and delete the copies even if the cluster may have lost writes or most keys")
      ->needs(follow);
  app.add_flag("--accept-gap", options.accepts_gap,
               "Resume although the cluster cannot prove that it has all its earlier writes")
      ->needs(follow);
  return follow;
}

}  // namespace

void register_export(CLI::App& app, Globals& globals) {
  const auto options = std::make_shared<migration::ExportOptions>();
  BackupCommand command(app, globals, "export",
                        "Export keys as JSON lines or an RDB file, or to a Redis or another cluster",
                        [options](const backup::Arguments& arguments) {
                          if (!options->target.empty())
                            return migration::run_live_export(arguments, *options);
                          if (!options->rdb_path.empty())
                            return migration::run_rdb_export(arguments, *options);
                          return migration::run_json_export(arguments, *options);
                        });
  CLI::App& own = command.app;
  CLI::Option* const from =
      own.add_option("--from", command.arguments().path, "Read a backup instead of the cluster")
          ->type_name("BACKUP");
  command.add_before()->needs(from);
  command.add_at()->needs(from);
  command.add_decrypt_with()->needs(from);
  CLI::Option* const file = add_rdb_options(own, *options);
  CLI::Option* const follow = add_cut_over_options(command, *options)->excludes(from)->excludes(file);
  own.add_flag("--pieces", options->prints_pieces, "Print strings in pieces without their zeros")
      ->excludes(file)
      ->excludes(follow);
  CLI::Option* const replace =
      own.add_flag("--replace", command.arguments().replace,
                   "Overwrite the RDB file, or overwrite and delete the keys that the target has");
  const OptionList for_redis{
      own.add_flag("--drop-field-ttls", options->drops_field_ttls, "Export hash fields without their TTLs"),
      own.add_flag("--skip-unsupported", options->skips_unsupported,
                   "Leave out what Redis cannot hold, such as a stream with two entries of one id")};
  const OptionList for_url = add_connection_options(own, options->server);
  const OptionList for_cluster{
      own.add_option("--target-region", options->target_region,
                     "Write to this region of the other cluster (default: the nearest region)")
          ->type_name("NAME"),
      own.add_option("--target-key", options->target_key,
                     "Authenticate to the other cluster with this key (default: --key)")
          ->type_name("FILE")};
  command.add_cluster_options();
  command.check_with([=] {
    const bool has_file = !options->rdb_path.empty(), follows = !options->target.empty();
    const bool has_url = migration::is_url(options->target);
    require_for_export({file, follow}, has_file || follows, "a name that is not empty");
    require_for_export({replace}, has_file || follows, "--rdb or --follow");
    require_for_export(for_redis, has_file || has_url, "--rdb, or --follow with a URL");
    require_for_export(for_url, has_url, "--follow with a URL");
    require_for_export(for_cluster, follows && !has_url, "--follow with a topology file");
    if (options->rdb_path == "-" && isatty(STDOUT_FILENO) == 1)
      throw CLI::ValidationError("--rdb", "found a terminal as standard output, expected a pipe or a file");
  });
}

}  // namespace atolldb::tools
