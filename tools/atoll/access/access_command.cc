// The command line of `atoll access`.

#include <CLI/CLI.hpp>
#include <memory>

#include "tools/atoll/access/access_verbs.h"
#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {
namespace {

void add_rights_options(CLI::App& command, AccessOptions& options) {
  const auto add = [&](const char* name, std::vector<std::string>& values, const char* help) {
    return command.add_option(name, values, help)->allow_extra_args(false);
  };
  add("--write", options.write,
      "Keys that the user may read and write; 'shop:*' matches a prefix (repeatable)")
      ->type_name("PATTERN");
  add("--read", options.read, "Keys that the user may read (repeatable)")->type_name("PATTERN");
  add("--publish", options.publish, "Channels on which the user may publish (repeatable)")
      ->type_name("PATTERN");
  add("--subscribe", options.subscribe, "Channels to which the user may subscribe (repeatable)")
      ->type_name("PATTERN");
  std::vector<std::string> rights(region::kUserRights.size());
  std::ranges::transform(region::kUserRights, rights.begin(), &region::UserRight::name);
  add("--may", options.may,
      "An administrative permission: status shows node state and metrics, operate changes the cluster, users "
      "manages users, backup-users backs them up")
      ->type_name("RIGHT")
      ->check(CLI::IsMember(rights));
}

void add_secret_options(CLI::App& add, AccessOptions& options) {
  add.remove_option(add.get_option("--key"));
  const std::array kinds{
      add.add_flag("--credential", options.credential,
                   "Print a credential for `atoll context add`, instead of a password"),
      add.add_option("--key", options.key_file,
                     "Generate a secret key for C++ clients in this new file, instead of a password")
          ->expected(0, 1)
          ->type_name("[FILE]")
          ->default_str(kKeyBeside),
      add.add_option("--public-key", options.public_key,
                     "Register a public key that `atoll topology keygen` printed on the client's machine")
          ->type_name("KEY"),
      add.add_option("--certificate", options.certificate,
                     "Authenticate Redis and HTTP clients by the certificate in this file, until it expires")
          ->type_name("FILE"),
      add.add_option("--password-from", options.password_from,
                     "With the value -, read a password of at least 20 characters from standard input"),
      add.add_flag("--no-secret", options.no_secret,
                   "Let unauthenticated clients act as this user, whose name must be default")};
  for (CLI::Option* const one : kinds)
    for (CLI::Option* const other : kinds)
      if (one != other) one->excludes(other);
  add.add_flag("--replace", options.replace, "Revoke the user's earlier secrets of the same kind");
}

// Adds a verb with the options that choose between a cluster and a file. `file` names the file's option.
CLI::App* add_access_verb(CLI::App& access, Globals& globals, const std::shared_ptr<AccessOptions>& options,
                          const std::string& name, const char* help,
                          int (*run)(const AccessOptions&, const Globals&), const char* file) {
  CLI::App& verb = add_command(access, globals, name.c_str(), help);
  const bool takes_both = name == "adopt";
  verb.add_option(file, options->file,
                  takes_both
                      ? "The users file (default: the file that the nodes use)"
                      : "Work on this users file (default: access.toml if it exists, or else the cluster)");
  CLI::Option* const cluster =
      verb.add_flag("--cluster", options->on_cluster, "Work on the cluster, not on access.toml");
  verb.add_option("--region", options->whom.region, "Ask this region (default: the nearest that answers)");
  verb.add_option("--node", options->whom.node, "Ask this node")->excludes("--region");
  if (!takes_both) cluster->excludes(file);
  verb.add_option("--as", globals.key_file,
                  "Authenticate with the secret key in this file, as --key does elsewhere")
      ->type_name("FILE")
      ->excludes(verb.get_option("--key"));
  verb.add_flag("--force", options->force,
                "Skip the checks that the users file is current, and that all nodes have the same users");
  verb.callback([&verb, &globals, options, name, run, file] {
    options->verb = "access " + name;
    options->only_reads = name == "list" || name == "check";
    options->names_file = verb.count(file) > 0;
    for (const char* option : {"--topology", "--context", "--region", "--node"})
      options->on_cluster = options->on_cluster || (!options->names_file && verb.count(option) > 0);
    globals.exit_status = run(*options, globals);
  });
  return &verb;
}

}  // namespace

void register_access(CLI::App& app, Globals& globals) {
  CLI::App* access = app.add_subcommand("access", "Manage users, their credentials, permissions and limits");
  access->require_subcommand(1);
  const auto options = std::make_shared<AccessOptions>();
  const auto add_verb = [&](const char* name, const char* help, auto run, const char* file = "--file") {
    return add_access_verb(*access, globals, options, name, help, run, file);
  };

  CLI::App* init = add_verb(
      "init", "Create the administrator ops in a new users file, or with --cluster in a running cluster",
      run_access_init);
  init->get_option("--file")->description("The new users file")->capture_default_str();
  init->add_flag(
      "--open", options->open,
      "Allow unauthenticated clients until the user default is removed; for clusters that are in use");

  CLI::App* add =
      add_verb("add", "Add a user with a random password, or add a credential or permission to a user",
               run_access_add);
  add->add_option("NAME", options->name, "The user's name")->required();
  add_rights_options(*add, *options);
  add->add_option_function<std::string>(
         "--commands", [options](const std::string& rules) { options->commands = rules; },
         "Replace the user's ACL rules on commands, as in '+@all -@dangerous +info'")
      ->type_name("RULES");
  add_secret_options(*add, *options);

  CLI::App* remove =
      add_verb("remove", "Remove a user, or one of the user's credentials or permissions", run_access_remove);
  remove->add_option("NAME", options->name, "The user's name")->required();
  remove
      ->add_option("--secret", options->secret,
                   "Remove only the credential with this number in `atoll access list`")
      ->check(CLI::Range(1, 1'000'000));
  add_rights_options(*remove, *options);

  CLI::App* limit = add_verb("limit", "Set or remove a user's limits, which each node enforces by itself",
                             run_access_limit);
  limit->add_option("NAME", options->name, "The user's name")->required();
  for (const LimitOption& option : kLimitOptions)
    limit->add_option(option.flag, options->limits[option.limit], option.help)->type_name("NUMBER|none");
  limit->add_option("--regions", options->limits.regions, "Make every write wait for this many regions")
      ->check(CLI::Range(1, UINT8_MAX));

  add_verb("plain", "Choose from where unencrypted connections may come", run_access_plain)
      ->add_option("FROM", options->plain, "any machine, or only the local machine of each node")
      ->check(CLI::IsMember({"any", "local"}))
      ->required();
  add_verb("list", "List the users with their permissions and kinds of credentials", run_access_list);
  add_verb("check", "Check that all nodes have the same users, or validate a users file", run_access_check,
           "FILE");
  add_verb("adopt", "Let the cluster keep the users of its users file from now on", run_access_adopt, "FILE");

  CLI::App* import = add_verb("import", "Import the users of a Redis ACL file", run_access_import);
  import->add_option("USERS.ACL", options->redis_file, "A file in the format that ACL SAVE writes")
      ->required();
}

}  // namespace atolldb::tools
