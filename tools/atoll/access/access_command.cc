// `atoll access`: makes and changes the file of users that nodes go by (region/io/security/access_rules.h).

#include <termios.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <ctime>
#include <filesystem>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "crdt/base/printable.h"
#include "tools/atoll/access/access_edit.h"
#include "tools/atoll/access/access_limits.h"
#include "tools/atoll/access/redis_users.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/new_certificate.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/output.h"
#include "tools/atoll/base/run.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/connect/connect.h"
#include "topology/names.h"

namespace atolldb::tools {
namespace {

using region::User;
using Json = nlohmann::ordered_json;

constexpr size_t kPasswordCharactersMin = 20;
constexpr const char* kKeyBeside = "NAME.key";  // --key without a file

constexpr std::string_view kHead =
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
constexpr std::string_view kEverybody = R"(
# Whoever does not sign in. While this user is here, everybody may do everything: remove it when each program has
# its own secret.
[[user]]
name = "default"
write = ["*"]
may = ["status", "operate"]
secrets = ["none"]
)";

struct AccessOptions {
  std::string file = "access.toml";
  std::string name;
  std::vector<std::string> write, read, publish, subscribe, may;
  std::string key_file, public_key, certificate, password_from, redis_file;
  size_t secret = 0;  // counts from 1
  bool open = false;
  GivenLimits limits;

  // By their keys in the file.
  std::vector<std::pair<const char*, const std::vector<std::string>*>> rights() const {
    return {
        {"write", &write}, {"read", &read}, {"publish", &publish}, {"subscribe", &subscribe}, {"may", &may}};
  }
  bool has_rights() const {
    return std::ranges::any_of(rights(), [](const auto& one) { return !one.second->empty(); });
  }
};

std::string beside(const std::string& file, const std::string& name) {
  return (std::filesystem::path(file).parent_path() / name).string();
}

std::string list_of_names(const std::vector<std::string>& names) {
  std::string out;
  for (const std::string& name : names) out += (out.empty() ? "" : ", ") + printable(name);
  return out.empty() ? "-" : out;
}

void tell_to_copy(const std::string& file) {
  std::cerr << "Copy " << file << " to each machine: the nodes reload the file within seconds.\n";
}

// Empty unless the secret is a certificate that needs the operator's attention.
std::string remark_on_certificate(const std::string& secret) {
  if (!secret.starts_with(region::kCertificateSecret)) return "";
  const int64_t expiry_s = region::expiry_of(secret);
  if (expiry_s == INT64_MAX)
    return "without an expiry time, so that the holder of its key can renew it for ever";
  return expiry_s <= std::time(nullptr) ? "that expired at " + region::utc_text(expiry_s) : "";
}

// What an operator may not have meant.
void warn_of(const region::AccessRules& rules) {
  const auto is_everybody = [](const User& user) {
    return std::ranges::count(user.secrets, region::kNoSecret) > 0;
  };
  if (const auto open = std::ranges::find_if(rules.users, is_everybody); open != rules.users.end())
    std::cerr << "Unauthenticated clients act as the user default"
              << (open->write.empty() ? "" : ", and may write")
              << ": `atoll access remove default` ends that.\n";
  for (const User& user : rules.users)
    for (size_t i = 0; i < user.secrets.size(); ++i)
      if (const std::string why = remark_on_certificate(user.secrets[i]); !why.empty())
        std::cerr
            << "Secret " << i + 1 << " of " << printable(user.name) << " is a certificate " << why
            << ": register a current one with `atoll access add --certificate`, and remove this secret.\n";
  for (const std::string& remark : remarks_on_limits(rules)) std::cerr << remark << "\n";
  const auto operates = [](const User& user) { return user.operate && !user.secrets.empty(); };
  if (std::ranges::none_of(rules.users, operates))
    std::cerr
        << "No user may change the cluster: `atoll access add ops --may operate --key` lets one do so.\n";
}

int run_init(const AccessOptions& options) {
  const std::string key_file = beside(options.file, "ops.key");
  std::error_code ignored;
  if (std::filesystem::exists(std::filesystem::symlink_status(options.file, ignored)))
    return report("access init",
                  {Errc::refused, options.file + ": found a file of this name, expected none; `atoll "
                                                 "access add` adds users to it"});
  const auto pair = make_key_pair();
  if (!pair) return report("access init", pair.error());
  if (const Status written = write_secret(key_file, pair->secret_key + "\n"); !written)
    return report("access init", written.error());
  const std::string text =
      std::string(kHead) + pair->public_key + "\"]\n" + std::string(options.open ? kEverybody : "");
  if (const Status written = write_secret(options.file, text); !written) {
    ::unlink(key_file.c_str());
    return report("access init", written.error());
  }
  std::cout << "Made " << options.file << " with the user ops, whose secret key is in " << key_file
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
  return 0;
}

// Asks a person, without showing what is typed. Ctrl-C is a character meanwhile: it would leave the terminal
// silent.
std::string ask_unseen(const char* question, const termios& before) {
  termios silent = before;
  silent.c_lflag &= ~static_cast<tcflag_t>(ECHO | ISIG);
  ::tcsetattr(STDIN_FILENO, TCSADRAIN, &silent);
  std::cerr << question << std::flush;
  std::string line;
  std::getline(std::cin, line);
  ::tcsetattr(STDIN_FILENO, TCSADRAIN, &before);
  std::cerr << "\n";
  return line;
}

// One line of standard input.
Result<std::string> read_password() {
  termios terminal{};
  std::string line, more;
  const bool is_terminal = ::isatty(STDIN_FILENO) == 1 && ::tcgetattr(STDIN_FILENO, &terminal) == 0;
  if (is_terminal) {
    line = ask_unseen("Password: ", terminal);
    if (ask_unseen("Again: ", terminal) != line)
      return {Errc::invalid, "found two different passwords, expected the same one twice"};
  } else {
    std::getline(std::cin, line);
  }
  if (line.ends_with('\r')) line.pop_back();
  if (!is_terminal && std::getline(std::cin, more))
    return {Errc::invalid, "found more than one line on standard input, expected a password"};
  if (!is_utf8(line) || has_control(line))
    return {Errc::invalid, "found a password with bytes that are not UTF-8, expected text"};
  const auto characters = std::ranges::count_if(line, [](char c) { return (c & 0xc0) != 0x80; });
  if (static_cast<size_t>(characters) < kPasswordCharactersMin)
    return {Errc::invalid, "found a password of " + std::to_string(characters) + " characters, expected " +
                               std::to_string(kPasswordCharactersMin) +
                               " at least; without --password-from a random one is made"};
  return line;
}

struct NewSecret {
  std::string in_file;   // as the file of users has it
  std::string password;  // empty: a key, or a password that its owner knows
  std::string key_file;
};

Result<NewSecret> make_secret(const AccessOptions& options, const std::string& own_password) {
  if (!options.public_key.empty()) {
    if (!topology::is_public_key(options.public_key))
      return {Errc::invalid,
              "found an invalid value after --public-key, expected the 40 characters that `atoll topology "
              "keygen` prints, in single quotes"};
    return NewSecret{"curve:" + options.public_key, "", ""};
  }
  if (!options.certificate.empty()) {
    const auto certificate = secret_of_certificate(options.certificate);
    if (!certificate) return certificate.error();
    return NewSecret{*certificate, "", ""};
  }
  if (!options.key_file.empty()) {
    const bool is_beside = options.key_file == kKeyBeside;
    if (is_beside && options.name.find('/') != std::string::npos)
      return {Errc::invalid, "found --key without a file, expected one: the user's name has a slash"};
    const auto pair = make_key_pair();
    if (!pair) return pair.error();
    const std::string file = is_beside ? beside(options.file, options.name + ".key") : options.key_file;
    if (const Status written = write_secret(file, pair->secret_key + "\n"); !written) return written.error();
    return NewSecret{"curve:" + pair->public_key, "", file};
  }
  if (!own_password.empty()) return NewSecret{region::password_secret(own_password), "", ""};
  const auto password = make_password();
  if (!password) return password.error();
  return NewSecret{region::password_secret(*password), *password, ""};
}

Error no_such_user(const AccessText& access, const std::string& name, const std::string& expected) {
  std::vector<std::string_view> names;
  for (const User& user : access.rules().users) names.emplace_back(user.name);
  const auto meant = topology::nearest(name, names);
  return {Errc::not_found, "found no user \"" + printable(name) + "\", expected " + expected +
                               (meant ? "; did you mean \"" + std::string(*meant) + "\"?" : "")};
}

Status add_rights(AccessText& access, const AccessOptions& options) {
  for (const auto& [key, values] : options.rights())
    for (const std::string& value : *values) {
      const auto has = values_of(*access.find(options.name), key);
      if (std::ranges::count(has, value) > 0) continue;
      if (Status added = access.add_value(options.name, key, value); !added) return added;
    }
  return ok();
}

int print_added(const AccessOptions& options, const NewSecret& secret, bool is_new, bool json) {
  const std::string name = printable(options.name);
  if (json)
    std::cout << Json{{"user", options.name},
                      {"password", secret.password.empty() ? Json() : Json(secret.password)},
                      {"secret_key_file", secret.key_file.empty() ? Json() : Json(secret.key_file)}}
                     .dump()
              << "\n";
  else if (!secret.password.empty())
    std::cout << secret.password << "\n";
  if (const Status told = flush_output(); !told)
    return report("access add",
                  {Errc::io, "the new secret of " + name +
                                 " is lost, remove it by `atoll access remove`: " + told.error().message});
  if (secret.in_file.empty())
    std::cerr << name
              << " now has these permissions, and keeps the existing credentials. Without --write, --read "
                 "and --may it gets another password.\n";
  else if (!secret.key_file.empty())
    std::cerr << "The secret key of " << name << " is in " << secret.key_file << ".\n";
  else if (!secret.password.empty())
    std::cerr << "This is " << (is_new ? "the" : "another") << " password of " << name
              << ", shown only this once" << (is_new ? "" : "; the earlier passwords remain valid") << ".\n";
  tell_to_copy(options.file);
  return 0;
}

int run_add(const AccessOptions& options, bool json) {
  std::string own_password;
  if (!options.password_from.empty()) {
    if (options.password_from != "-") {
      std::cerr << "atoll access add: found an invalid value after --password-from, expected -: the password "
                   "is read from standard input, because other users can see command lines\n";
      return kUsageStatus;
    }
    auto password = read_password();
    if (!password) return report("access add", password.error());
    own_password = std::move(*password);
  }
  NewSecret secret;
  bool is_new = false;
  const Status edited = edit_access(options.file, [&](AccessText& access) -> Status {
    is_new = access.find(options.name) == nullptr;
    if (is_new && !options.has_rights())
      return no_such_user(access, options.name, "--write, --read or --may with a new one");
    if (is_new) {
      User user;
      user.name = options.name;
      if (Status added = access.add_user(user); !added) return added;
    }
    if (Status added = add_rights(access, options); !added) return added;
    const bool wants_secret = is_new || !options.has_rights() || !options.key_file.empty() ||
                              !options.public_key.empty() || !options.certificate.empty() ||
                              !own_password.empty();
    if (!wants_secret) return ok();
    auto made = make_secret(options, own_password);
    if (!made) return made.error();
    secret = std::move(*made);
    if (std::ranges::count(access.find(options.name)->secrets, secret.in_file) > 0)
      return {Errc::refused, "found a secret that this user has already, expected a new one"};
    return access.add_value(options.name, "secrets", secret.in_file);
  });
  if (!edited) {
    if (!secret.key_file.empty()) ::unlink(secret.key_file.c_str());  // nobody has its public half
    return report("access add", edited.error());
  }
  return print_added(options, secret, is_new, json);
}

Status remove_rights(AccessText& access, const AccessOptions& options) {
  for (const auto& [key, values] : options.rights())
    for (const std::string& value : *values) {
      const auto has = values_of(*access.find(options.name), key);
      if (std::ranges::count(has, value) == 0)
        return {Errc::not_found, "found no \"" + printable(value) + "\" under `" + key +
                                     "`, expected one of " + list_of_names(has)};
      if (Status removed = access.remove_value(options.name, key, value); !removed) return removed;
    }
  return ok();
}

int run_remove(const AccessOptions& options) {
  size_t secrets_left = 0;
  const Status edited = edit_access(options.file, [&](AccessText& access) -> Status {
    const User* user = access.find(options.name);
    if (user == nullptr) return no_such_user(access, options.name, "one that `atoll access list` shows");
    if (options.secret == 0 && !options.has_rights()) {
      if (Status removed = access.remove_user(options.name); !removed) return removed;
      warn_of(access.rules());
      return ok();
    }
    if (options.secret > user->secrets.size())
      return {Errc::not_found, "found --secret " + std::to_string(options.secret) + ", expected at most " +
                                   std::to_string(user->secrets.size()) +
                                   ", which is this user's number of secrets"};
    if (options.secret > 0)
      if (Status removed =
              access.remove_value(options.name, "secrets", std::string(user->secrets[options.secret - 1]));
          !removed)
        return removed;
    if (Status removed = remove_rights(access, options); !removed) return removed;
    secrets_left = access.find(options.name)->secrets.size();
    warn_of(access.rules());
    return ok();
  });
  if (!edited) return report("access remove", edited.error());
  const std::string name = printable(options.name);
  if (options.secret == 0 && !options.has_rights())
    std::cout << name << " is removed.\n";
  else if (options.secret > 0)
    std::cout << name << " has " << secrets_left << (secrets_left == 1 ? " secret" : " secrets") << " left"
              << (secrets_left == 0 ? ", so nobody can authenticate as this user" : "") << ".\n";
  else
    std::cout << name << " no longer has these permissions.\n";
  tell_to_copy(options.file);
  return 0;
}

int run_limit(const AccessOptions& options) {
  if (const Status valid = check_limits(options.limits); !valid) {
    std::cerr << "atoll access limit: " << valid.error().message << "\n";
    return kUsageStatus;
  }
  std::string now;
  const Status edited = edit_access(options.file, [&](AccessText& access) -> Status {
    if (access.find(options.name) == nullptr)
      return no_such_user(access, options.name, "one that `atoll access list` shows");
    if (Status changed = set_limits(access, options.name, options.limits); !changed) return changed;
    now = text_of_limits(access.find(options.name)->limits);
    for (const std::string& remark : remarks_on_limits(access.rules())) std::cerr << remark << "\n";
    return ok();
  });
  if (!edited) return report("access limit", edited.error());
  std::cout << printable(options.name)
            << (now.empty() ? " has no limits" : " is limited on each node to " + now) << ".\n";
  tell_to_copy(options.file);
  return 0;
}

const char* kind_of(const std::string& secret) {
  if (secret == region::kNoSecret) return "none needed";
  if (secret.starts_with(region::kCertificateSecret)) return "certificate";
  return secret.starts_with("curve:") ? "key" : "password";
}

int run_list(const AccessOptions& options, bool json) {
  const auto text = read_access(options.file);
  if (!text) return report("access list", text.error());
  const auto rules = region::parse_access(*text, options.file);
  if (!rules) return report("access list", rules.error());
  std::vector<Table::Column> columns{{"user"}, {"write"}, {"read"}, {"may"}, {"secrets"}};
  const bool has_channels =
      std::ranges::any_of(rules->users, [](const User& one) { return one.channels.has_value(); });
  if (has_channels)
    for (const char* key : {"publish", "subscribe"}) columns.push_back({key});
  const bool has_limits = std::ranges::any_of(rules->users, [](const User& one) { return one.limits.any(); });
  if (has_limits) columns.push_back({"limits on each node"});
  const bool has_regions = std::ranges::any_of(rules->users, [](const User& one) { return one.regions > 1; });
  if (has_regions) columns.push_back({"regions"});
  Table table(columns);
  Json users = Json::array();
  for (const User& user : rules->users) {
    std::vector<std::string> kinds;
    for (const std::string& secret : user.secrets) kinds.emplace_back(kind_of(secret));
    const auto write = values_of(user, "write"), read = values_of(user, "read"), may = values_of(user, "may");
    users.push_back(
        {{"name", user.name}, {"write", write}, {"read", read}, {"may", may}, {"secrets", kinds}});
    for (const region::LimitInfo& info : region::kUserLimits)
      if (user.limits[info.limit] != 0) users.back()[info.key] = user.limits[info.limit];
    for (size_t i = 0; i < kinds.size() && kinds.size() > 1; ++i)
      kinds[i].insert(0, std::to_string(i + 1) + " ");  // as `remove --secret` counts
    std::vector<std::string> cells{user.name, list_of_names(write), list_of_names(read), list_of_names(may),
                                   list_of_names(kinds)};
    for (const char* key : {"publish", "subscribe"}) {
      if (user.channels) users.back()[key] = values_of(user, key);
      if (has_channels) cells.push_back(list_of_names(values_of(user, key)));
    }
    if (has_limits) cells.push_back(user.limits.any() ? text_of_limits(user.limits) : "-");
    if (user.regions > 1) users.back()["regions"] = user.regions;
    if (has_regions) cells.push_back(std::to_string(std::max<int>(1, user.regions)));
    table.add(std::move(cells));
  }
  if (json)
    std::cout << Json{{"access", region::access_digest(*text)}, {"users", users}}.dump() << "\n";
  else
    table.print(std::cout);
  return 0;
}

int run_check(const AccessOptions& options, bool json) {
  const auto text = read_access(options.file);
  const auto rules = text ? region::parse_access(*text, options.file) : text.error();
  if (!rules) {
    std::cerr << rules.error().message << "\n";
    if (json) std::cout << Json{{"valid", false}, {"error", rules.error().message}}.dump() << "\n";
    return rules.error().code == Errc::invalid ? kUsageStatus : kFailedStatus;
  }
  const std::string digest = region::access_digest(*text);
  if (json)
    std::cout << Json{{"valid", true}, {"access", digest}, {"users", rules->users.size()}}.dump() << "\n";
  else
    std::cout << options.file << ": " << rules->users.size()
              << (rules->users.size() == 1 ? " user" : " users") << ", digest " << digest << "\n";
  warn_of(*rules);
  return 0;
}

int run_import(const AccessOptions& options) {
  const auto text = read_access(options.redis_file);
  if (!text) return report("access import", text.error());
  const auto redis = read_redis_users(*text, options.redis_file);
  if (!redis) return report("access import", redis.error());
  std::vector<User> added;
  const Status edited = edit_access(options.file, [&](AccessText& access) -> Status {
    std::set<std::string_view> present;
    for (const User& user : access.rules().users) present.insert(user.name);
    for (const User& user : redis->users) {
      if (!present.contains(user.name))
        added.push_back(user);
      else if (user.name == region::kDefaultUser)
        std::cerr << "default: skipped, because " << options.file << " has this user already\n";
      else
        return {Errc::refused, options.file + " has a user \"" + printable(user.name) +
                                   "\" already: remove it from one of the files"};
    }
    if (Status accepted = access.add_users(added); !accepted) return accepted;
    warn_of(access.rules());
    return ok();
  });
  if (!edited) return report("access import", edited.error());
  for (const std::string& remark : redis->remarks) std::cerr << remark << "\n";
  std::cout << added.size() << (added.size() == 1 ? " user was" : " users were") << " added to "
            << options.file << ".\n";
  tell_to_copy(options.file);
  return 0;
}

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
  add("--may", options.may,
      "An administrative permission: status shows node state and metrics, operate changes the cluster")
      ->type_name("RIGHT")
      ->check(CLI::IsMember({"status", "operate"}));
}

}  // namespace

void register_access(CLI::App& app, Globals& globals) {
  CLI::App* access = app.add_subcommand("access", "Manage users, their credentials, permissions and limits");
  access->require_subcommand(1);
  const auto options = std::make_shared<AccessOptions>();
  const auto add_command = [&](const char* name, const char* help, auto run) {
    CLI::App* command = access->add_subcommand(name, help);
    command->callback([&globals, options, run] { globals.exit_status = run(*options, globals.json); });
    return command;
  };
  const auto add_file = [&](CLI::App* command) {
    command->add_option("--file", options->file, "The users file")->capture_default_str();
  };
  const auto add_json = [&](CLI::App* command) {
    command->add_flag("--json", globals.json, "Print JSON instead of text");
  };

  CLI::App* init =
      add_command("init", "Create a users file with the administrator ops and a secret key for ops",
                  [](const AccessOptions& given, bool) { return run_init(given); });
  add_file(init);
  init->add_flag(
      "--open", options->open,
      "Allow unauthenticated clients until the user default is removed; for clusters that are in use");

  CLI::App* add = add_command(
      "add", "Add a user with a random password, or add a credential or permission to a user", run_add);
  add_file(add);
  add_json(add);
  add->add_option("NAME", options->name, "The user's name")->required();
  add_rights_options(*add, *options);
  CLI::Option* key =
      add->add_option("--key", options->key_file,
                      "Generate a secret key for C++ clients in this new file, instead of a password")
          ->expected(0, 1)
          ->type_name("[FILE]")
          ->default_str(kKeyBeside);
  CLI::Option* public_key =
      add->add_option("--public-key", options->public_key,
                      "Register a public key that `atoll topology keygen` printed on the client's machine")
          ->type_name("KEY")
          ->excludes(key);
  CLI::Option* certificate =
      add->add_option("--certificate", options->certificate,
                      "Authenticate Redis and HTTP clients by the certificate in this file, until it expires")
          ->type_name("FILE")
          ->excludes(key)
          ->excludes(public_key);
  add->add_option("--password-from", options->password_from,
                  "With the value -, read a password of at least 20 characters from standard input")
      ->excludes(key)
      ->excludes(public_key)
      ->excludes(certificate);

  CLI::App* remove = add_command("remove", "Remove a user, or one of the user's credentials or permissions",
                                 [](const AccessOptions& given, bool) { return run_remove(given); });
  add_file(remove);
  remove->add_option("NAME", options->name, "The user's name")->required();
  remove
      ->add_option("--secret", options->secret,
                   "Remove only the credential with this number in `atoll access list`")
      ->check(CLI::Range(1, 1'000'000));
  add_rights_options(*remove, *options);

  CLI::App* limit = add_command("limit", "Set or remove a user's limits, which each node enforces by itself",
                                [](const AccessOptions& given, bool) { return run_limit(given); });
  add_file(limit);
  limit->add_option("NAME", options->name, "The user's name")->required();
  for (const LimitOption& option : kLimitOptions)
    limit->add_option(option.flag, options->limits[option.limit], option.help)->type_name("NUMBER|none");
  limit->add_option("--regions", options->limits.regions, "Make every write wait for this many regions")
      ->check(CLI::Range(1, UINT8_MAX));

  CLI::App* list =
      add_command("list", "List the users with their permissions and kinds of credentials", run_list);
  add_file(list);
  add_json(list);

  CLI::App* check = add_command(
      "check", "Validate a users file, and print the digest that `atoll status` shows for it", run_check);
  check->add_option("FILE", options->file, "The users file")->capture_default_str();
  add_json(check);

  CLI::App* import = add_command("import", "Import the users of a Redis ACL file",
                                 [](const AccessOptions& given, bool) { return run_import(given); });
  add_file(import);
  import->add_option("USERS.ACL", options->redis_file, "A file in the format that ACL SAVE writes")
      ->required();
}

}  // namespace atolldb::tools
