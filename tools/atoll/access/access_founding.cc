// `atoll access init` and `atoll access adopt`, which give a file or a cluster its first users.

#include <unistd.h>

#include <iostream>

#include "tools/atoll/access/access_edit.h"
#include "tools/atoll/access/access_target.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/connect/first_contact.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

constexpr std::string_view kUsersFileHead =
    R"(# Who may use this cluster. Nodes read this file again when it changes: copy it to each machine.
# `atoll access` changes it, and so may you; `atoll access check` finds mistakes.

# Connections without encryption: "any" takes them from everywhere. Passwords and data can be read on their way,
# also those of a Prometheus on another machine. "local" refuses all that come from other machines; whoever comes
# through a proxy on the same machine counts as local.
plain = "any"

# `write` and `read` name keys; "shop:*" means all that begin so. Who may write may read.
# `publish` and `subscribe` name channels. A user with neither has the channels that are named like its keys.
# `may`: "status" shows the nodes' state and metrics, "operate" changes the cluster.
[[user]]
name = "ops"
may = ["status", "operate"]
secrets = ["curve:)";
constexpr std::string_view kDefaultUserTable = R"(
# Whoever does not sign in. While this user is here, everybody may do everything: remove it when each program has
# its own secret.
[[user]]
name = "default"
write = ["*"]
may = ["status", "operate"]
secrets = ["none"]
)";

std::string first_users_text(const AccessOptions& options, const KeyPair& pair) {
  return std::string(kUsersFileHead) + pair.public_key + "\"]\n" +
         std::string(options.open ? kDefaultUserTable : "");
}

int create_users_file(const AccessOptions& options, const Globals& globals) {
  const std::string key_path = options.beside_file("ops.key");
  std::error_code ignored;
  if (std::filesystem::exists(std::filesystem::symlink_status(options.file, ignored)))
    return report(options.verb,
                  {Errc::refused, options.file + ": found a file of this name, expected none; `atoll "
                                                 "access add` adds users to it"});
  const auto pair = make_key_pair();
  if (!pair) return report(options.verb, pair.error());
  if (const Status written = write_secret(key_path, pair->secret_key + "\n"); !written)
    return report(options.verb, written.error());
  if (const Status written = write_secret(options.file, first_users_text(options, *pair)); !written) {
    ::unlink(key_path.c_str());
    return report(options.verb, written.error());
  }
  if (globals.json) {
    std::cout << json_text_of_users({{"user", "ops"}, {"secret_key_file", key_path}}) << "\n";
    return 0;
  }
  std::cout << "Made " << options.file << " with the user ops, whose secret key is in " << key_path
            << ".\nNext:\n"
               "1. Give each program a user: atoll access add shop --write 'shop:*'\n"
               "2. Copy "
            << options.file
            << " to each machine, readable by the nodes' user; keep ops.key for yourself.\n"
               "3. Name it in each node's settings, atolld --config atolld.toml:\n"
               "   [access]\n"
               "   file = \"/etc/atoll/access.toml\"\n"
               "4. Restart the nodes one by one. `atoll status` names those that still admit everybody.\n";
  if (options.open)
    std::cout << "5. When all programs authenticate: atoll access remove default, and copy the file again.\n";
  std::cout << "A running cluster needs no file if it keeps its users: see --cluster\n";
  return 0;
}

Result<AccessTarget> open_cluster_to_found(const AccessOptions& options, const Globals& globals) {
  auto target = AccessTarget::open_cluster(options, globals);
  if (!target) return target;
  if (target->cluster()->source() == region::UsersSource::cluster)
    return {Errc::refused, target->name() + " keeps its users already: `atoll access add` adds users to it"};
  if (options.force) return target;
  const auto nodes = target->cluster()->compare_nodes(target->topology());
  if (!nodes.older.empty())
    return {Errc::version, "found nodes that are too old to keep users: upgrade " +
                               text_of_nodes(target->topology(), nodes.older) + " first"};
  if (nodes.different.empty() && nodes.silent.empty()) return target;
  return {Errc::refused,
          (nodes.different.empty()
               ? "cannot read the users of " + text_of_nodes(target->topology(), nodes.silent)
               : "found other users on " + text_of_nodes(target->topology(), nodes.different)) +
              ", expected the same users on all nodes, so that no revoked password returns. Check `atoll "
              "status`, or pass --force"};
}

Result<region::AccessRules> users_to_adopt(const AccessOptions& options, const ClusterUsers& cluster) {
  const bool has_file = cluster.source() == region::UsersSource::file;
  if (!options.names_file && has_file) return cluster.rules();
  if (!options.names_file)
    return {Errc::refused, "the nodes have no users file: name a file, or run `atoll access init --cluster`"};
  const auto text = read_access(options.file);
  auto rules = text ? region::parse_access(*text, options.file) : text.error();
  if (!rules || !has_file || options.force || are_same_users(*rules, cluster.rules())) return rules;
  return {Errc::refused, options.file +
                             " differs from the nodes' users file, and may have revoked passwords: "
                             "leave it out to adopt the nodes' file, or pass --force"};
}

// The mark lets later commands refuse the file even if they cannot reach the cluster.
void mark_as_adopted(const AccessOptions& options, const region::AccessRules& adopted) {
  const Status marked =
      edit_access(options.file, [&adopted](const std::string& text, const region::AccessRules& rules) {
        return are_same_users(rules, adopted) ? text_with_comment(text, kAdoptedMark) : text;
      });
  if (!marked && options.names_file) std::cerr << "warning: " << marked.error().message << "\n";
}

}  // namespace

int run_access_init(const AccessOptions& options, const Globals& globals) {
  if (!options.on_cluster) return create_users_file(options, globals);
  auto target = open_cluster_to_found(options, globals);
  if (!target) return report(options.verb, target.error());
  if (target->cluster()->source() == region::UsersSource::file)
    return report(options.verb, target->cluster()->check_kept().error());
  const auto pair = make_key_pair();
  const auto credential = pair ? credential_for(target->known(), pair->secret_key) : pair.error();
  if (!credential) return report(options.verb, credential.error());
  region::AccessRules rules = *region::parse_access(first_users_text(options, *pair), "the first users");
  rules.users.front().manages_users = true;
  if (const Status founded = target->found(rules); !founded) return report(options.verb, founded.error());
  std::cerr << "This is the credential of the administrator ops, shown only this once. Paste it into `atoll "
               "context add`.\n";
  if (!options.open)
    std::cerr << "Unauthenticated clients are refused from now on. To admit them again: atoll access add "
                 "default --write '*' --no-secret\n";
  warn_of_users(rules, false);
  const std::string line = format_credential(*credential);
  return target->finish({}, {{"user", "ops"}, {"credential", line}}, line);
}

int run_access_adopt(const AccessOptions& options, const Globals& globals) {
  auto target = open_cluster_to_found(options, globals);
  const auto rules = target ? users_to_adopt(options, *target->cluster()) : target.error();
  if (const Status founded = rules ? target->found(*rules) : rules.error(); !founded)
    return report(options.verb, founded.error());
  const int status = target->finish(
      "The cluster now keeps its " + counted(rules->users.size(), "user") + ", and ignores all users files.",
      {{"users", rules->users.size()}});
  if (status == 0) mark_as_adopted(options, *rules);
  std::cerr << "Set users = \"cluster\" instead of `file` under [access] in the settings of each node, and "
               "delete the users files.\n";
  warn_of_users(*rules, false);
  return status;
}

}  // namespace atolldb::tools
