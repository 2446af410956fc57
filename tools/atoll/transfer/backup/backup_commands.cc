// The command lines of `atoll backup` and `atoll restore`.

#include <unistd.h>

#include <algorithm>
#include <array>

#include "tools/atoll/transfer/backup/cluster_backup.h"
#include "tools/atoll/transfer/cluster/backup_command.h"

namespace atolldb::tools {
namespace {

constexpr uint64_t kFollowerBacksUpEveryMs = 3'600'000;

void check_backup_target(const backup::Arguments& arguments) {
  if (arguments.path.empty()) throw CLI::RequiredError("--to");
  if (arguments.path != "-") return;
  if (arguments.follow) throw CLI::ValidationError("--to", "found \"-\", expected a folder for --follow");
  if (arguments.every_ms > 0 || arguments.keep_ms > 0)
    throw CLI::ValidationError("--to", "found \"-\", expected a folder for --every and --keep");
  if (isatty(STDOUT_FILENO) == 1)
    throw CLI::ValidationError("--to", "found a terminal as standard output, expected a pipe or a file");
}

void register_backup_inspection(CLI::App& parent, Globals& globals) {
  BackupCommand list(parent, globals, "backup list",
                     "List the backups in a folder, and the times that can be restored", backup::run_list);
  list.app.add_option("DIR", list.arguments().path, "The folder of the backups, or s3://BUCKET/FOLDER")
      ->required();
  add_time_option(list.app, "--newer-than", list.arguments().newer_than_ms,
                  "Fail unless a complete backup has ended since this time or age, such as 15m")
      ->each([&age_ms = list.arguments().age_max_ms](const std::string& text) { age_ms = span_ms(text); });
  list.app.add_flag("--quick", list.arguments().quick,
                    "Skip the checksums, and with them damage within files");
  list.app.add_flag("--json", globals.json, "Print JSON instead of text");

  BackupCommand saved(parent, globals, "backup topology", "Print the topology file of the backed-up cluster",
                      backup::run_saved_topology);
  saved.app
      .add_option(
          "BACKUP", saved.arguments().path,
          "A folder of backups or one file, either local or as s3://BUCKET/PATH, or - for standard input")
      ->required();
  saved.add_decrypt_with();

  BackupCommand verify(parent, globals, "backup verify", "Check every byte of backups, without a cluster",
                       backup::run_verify);
  verify.app
      .add_option(
          "BACKUP", verify.arguments().path,
          "A folder of backups or one file, either local or as s3://BUCKET/PATH, or - for standard input")
      ->required();
  verify.add_decrypt_with();
  verify.app.add_flag("--json", globals.json, "Print JSON instead of text");
}

void add_encrypt_to(BackupCommand& parent) {
  const auto take = [&recipients = parent.arguments().recipients](const std::vector<std::string>& texts) {
    for (const std::string& text : texts) {
      const auto key = BackupPublicKey::parse(text);
      if (!key) throw CLI::ValidationError("--encrypt-to", key.error().message);
      recipients.push_back(*key);
    }
    if (texts.empty()) throw CLI::ValidationError("--encrypt-to", "found nothing, expected a public key");
  };
  parent.app
      .add_option_function<std::vector<std::string>>(
          "--encrypt-to", take, "Encrypt to this public key from `atoll backup keygen`; may be repeated")
      ->type_name("KEY")
      ->allow_extra_args(false);
}

// `atoll backup` and `atoll backup start` share these options.
void add_content_options(BackupCommand& command) {
  backup::Arguments& arguments = command.arguments();
  command.app.add_flag("--caches", arguments.with_caches, "Include the caches that may evict any key");
  command.add_span("--keep", arguments.keep_ms,
                   "Remove backups that are older than this, such as 14d, unless a newer backup needs them");
  command.app.add_flag("-y,--yes", arguments.yes, "Do not ask before --keep removes most of the backups");
  add_encrypt_to(command);
}

// The subcommand would not see these options, and could for example start a backup without encryption.
void refuse_options_before(const CLI::App& parent, const std::string& subcommand) {
  constexpr std::array kShared{"--context", "--topology", "--key", "--json"};
  for (const CLI::Option* option : parent.get_options())
    if (option->count() > 0 && !std::ranges::contains(kShared, option->get_name()))
      throw CLI::ValidationError(option->get_name(),
                                 "found this option before `" + subcommand + "`, expected it behind");
}

void register_cluster_backup(CLI::App& parent, Globals& globals) {
  BackupCommand start(parent, globals, "backup start",
                      "Let the cluster back itself up continuously, or change that backup",
                      backup::run_start);
  start.app
      .add_option("LOCATION", start.arguments().path, "The folder of the backups, as s3://BUCKET/FOLDER")
      ->required();
  start.add_span("--every", start.arguments().every_ms,
                 "Take a full or incremental backup at this interval (default: 1h)");
  add_content_options(start);
  BackupCommand stop(parent, globals, "backup stop", "End the backup that the cluster runs by itself",
                     backup::run_stop);
  BackupCommand forget(parent, globals, "backup forget",
                       "Remove the backups that no longer run from `atoll status`", backup::run_forget);
  for (BackupCommand* command : {&start, &stop, &forget}) {
    command->add_control_options();
    command->check_with([&parent, name = command->app.get_name()] { refuse_options_before(parent, name); });
  }
}

void register_backup_encryption(BackupCommand& parent, Globals& globals) {
  BackupCommand keygen(parent.app, globals, "backup keygen",
                       "Create a secret key for encrypted backups, and print its public key",
                       backup::run_keygen);
  keygen.app.add_option("FILE", keygen.arguments().path, "The new file for the secret key")->required();

  BackupCommand decrypt(parent.app, globals, "backup decrypt",
                        "Print the JSON lines of one encrypted backup file, beginning with its header",
                        backup::run_decrypt);
  decrypt.app.add_option("FILE", decrypt.arguments().path, "A backup file, or - for standard input")
      ->required();
  decrypt.add_decrypt_with();
}

void register_backup_command(CLI::App& app, Globals& globals) {
  BackupCommand command(app, globals, "backup",
                        "Back up a running cluster: in full at first, then incrementally",
                        backup::run_backup);
  backup::Arguments& arguments = command.arguments();
  command.app.require_subcommand(0, 1);
  command.app
      .add_option("--to", arguments.path,
                  "The folder of the backups, s3://BUCKET/FOLDER, or - for standard output")
      ->type_name("DIR");
  command.app.add_flag("--full", arguments.full, "Take a full backup, even if an increment is possible");
  command.app.add_flag("--users", arguments.with_users,
                       "Include the users that the cluster keeps; needs the permission backup-users");
  command.app.add_flag("--follow", arguments.follow,
                       "Keep running, and save the changes of every second for `atoll restore --at`");
  command.add_span("--every", arguments.every_ms,
                   "Keep running, and take a backup at this interval, such as 5m (with --follow: 1h)");
  add_content_options(command);
  // Nodes pass these hidden options to the writer of the cluster's backup.
  command.app.add_option("--setting", arguments.setting)->group("");
  command.app.add_option("--writer-node", arguments.writer_node)->group("");
  command.app
      .add_option("--metrics-file", arguments.metrics_file,
                  "Write the outcome to this file, for node_exporter")
      ->type_name("FILE");
  command.add_span("--overdue-after", arguments.overdue_after_ms,
                   "The age at which a backup is overdue (default: three intervals, or else 26h)");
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
  command.add_cluster_options(BackupCommand::Selects::one);
  command.check_with([&arguments] {
    check_backup_target(arguments);
    if (arguments.follow && arguments.every_ms == 0) arguments.every_ms = kFollowerBacksUpEveryMs;
  });
  register_cluster_backup(command.app, globals);
  register_backup_inspection(command.app, globals);
  register_backup_encryption(command, globals);
}

void register_restore(CLI::App& app, Globals& globals) {
  BackupCommand command(app, globals, "restore", "Write back the keys of a backup that the cluster lacks",
                        backup::run_restore);
  backup::Arguments& arguments = command.arguments();
  command.app
      .add_option(
          "BACKUP", arguments.path,
          "A folder of backups or one file, either local or as s3://BUCKET/PATH, or - for standard input")
      ->required();
  command.add_before();
  command.add_at();
  command.add_decrypt_with();
  command.app.add_flag("--delete", arguments.deletes, "Also delete the selected keys that the backup lacks");
  command.app.add_flag("--users", arguments.with_users,
                       "Also restore the users, without undoing any revocation");
  command.app.add_flag("--settings", arguments.with_settings,
                       "Also restore the settings of the feed, notifications and all databases");
  command.app.add_flag("--only-users", arguments.only_users, "Restore the users, and no keys")
      ->excludes("--delete", "--before", "--at", "--settings");
  command.app
      .add_option(
          "--into-cluster", arguments.into_cluster,
          "Write only to a cluster of this name, and let it take the users and settings of another cluster")
      ->type_name("NAME");
  command.add_writing_options("Also overwrite the keys that differ from the backup");
  command.app
      .add_option("--lost-region", arguments.lost_regions,
                  "Do not wait for the increments of this region, whose disks are lost; may be repeated")
      ->type_name("NAME")
      ->allow_extra_args(false);
  command.app
      .add_option("--lost-node", arguments.lost_nodes,
                  "Do not wait for the increments of this node, whose disk is lost; may be repeated")
      ->type_name("NAME")
      ->allow_extra_args(false);
  command.app.add_flag(
      "--rebuilt", arguments.rebuilt,
      "All regions have lost their disks since the backup, so add the saved numbers to later increments");
  command.add_cluster_options();
}

}  // namespace

void register_backup(CLI::App& app, Globals& globals) {
  register_backup_command(app, globals);
  register_restore(app, globals);
}

}  // namespace atolldb::tools
