// The verbs of `atoll access` that change users: add, remove, limit, plain and import.

#include <unistd.h>

#include <iostream>
#include <set>

#include "crdt/base/printable.h"
#include "region/resp/commands/acl_rules.h"
#include "tools/atoll/access/access_edit.h"
#include "tools/atoll/access/access_target.h"
#include "tools/atoll/access/redis_users.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/new_certificate.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/prompt.h"
#include "tools/atoll/base/run.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/first_contact.h"
#include "tools/atoll/connect/latest_revision.h"
#include "topology/joining/invitations.h"
#include "topology/names.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

constexpr size_t kPasswordCharactersMin = 20;

Result<std::string> read_password() {
  const auto text = read_secret("Password: ", "-");
  if (!text) return text.error();
  const auto again = ::isatty(STDIN_FILENO) == 1 ? read_secret("Again: ", "-") : text;
  if (!again || *again != *text)
    return {Errc::invalid, "found two different passwords, expected the same one twice"};
  std::string line = password_in(*text);
  if (text->find_first_not_of("\r\n", line.size()) != std::string::npos)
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
  std::string credential = {};
};

Result<NewSecret> make_user_credential(const Globals& globals) {
  const auto known = load_cluster(globals);
  const auto pair = known ? make_key_pair() : known.error();
  const auto credential = pair ? credential_for(*known, pair->secret_key) : pair.error();
  if (!credential) return credential.error();
  return NewSecret{"curve:" + pair->public_key, "", "", format_credential(*credential)};
}

Result<NewSecret> make_secret(const AccessOptions& options, const std::string& own_password) {
  if (options.no_secret) return NewSecret{region::kNoSecret, "", ""};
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
    const std::string file = is_beside ? options.beside_file(options.name + ".key") : options.key_file;
    if (const Status written = write_secret(file, pair->secret_key + "\n"); !written) return written.error();
    return NewSecret{"curve:" + pair->public_key, "", file};
  }
  if (!own_password.empty()) return NewSecret{region::password_secret(own_password), "", ""};
  const auto password = make_password();
  if (!password) return password.error();
  return NewSecret{region::password_secret(*password), *password, ""};
}

Error no_such_user(const UserEdits& access, const std::string& name, const std::string& expected) {
  std::vector<std::string_view> names;
  for (const region::User& user : access.rules().users) names.emplace_back(user.name);
  const auto meant = topology::nearest(name, names);
  return {Errc::not_found, "found no user \"" + printable(name) + "\", expected " + expected +
                               (meant ? "; did you mean \"" + std::string(*meant) + "\"?" : "")};
}

Status add_rights(UserEdits& access, const AccessOptions& options) {
  for (const auto& [key, values] : options.rights())
    for (const std::string& value : *values) {
      const auto has = values_of(*access.find(options.name), key);
      if (std::ranges::count(has, value) > 0) continue;
      if (Status added = access.add_value(options.name, key, value); !added) return added;
    }
  if (options.commands) return access.set_commands(options.name, *options.commands);
  if (options.has_rights() && !access.find(options.name)->commands.empty())
    std::cerr << "This user's rules on commands still apply; --commands replaces them.\n";
  return ok();
}

// With --replace, the new secret takes the place of all secrets of its kind.
Status add_secret(UserEdits& access, const AccessOptions& options, const std::string& secret) {
  const std::vector<std::string> earlier = access.find(options.name)->secrets;
  if (std::ranges::count(earlier, secret) > 0)
    return {Errc::refused, "found a secret that this user has already, expected a new one"};
  if (options.replace && std::ranges::count(earlier, kind_of_secret(secret), kind_of_secret) == 0)
    return {Errc::not_found, printable(options.name) + " has no " + std::string(kind_of_secret(secret)) +
                                 " for --replace to revoke; `atoll access list` shows the kinds of secrets"};
  for (const std::string& old : earlier)
    if (options.replace && kind_of_secret(old) == kind_of_secret(secret))
      if (Status removed = access.remove_value(options.name, "secrets", old); !removed) return removed;
  return access.add_value(options.name, "secrets", secret);
}

int print_added(const AccessOptions& options, const AccessTarget& target, const NewSecret& secret,
                bool is_new) {
  const std::string name = printable(options.name);
  const auto or_null = [](const std::string& text) {
    return text.empty() ? nlohmann::ordered_json() : nlohmann::ordered_json(text);
  };
  nlohmann::ordered_json json{{"user", options.name},
                              {"password", or_null(secret.password)},
                              {"secret_key_file", or_null(secret.key_file)}};
  if (options.credential) json["credential"] = secret.credential;
  const bool is_only = is_new || options.replace;
  if (secret.in_file.empty())
    std::cerr << name
              << " now has these permissions, and keeps the existing credentials. Without --write, --read "
                 "and --may it gets another password.\n";
  else if (options.credential)
    std::cerr << "This is a credential of " << name
              << ", shown only this once. Paste it into `atoll context add`.\n";
  else if (!secret.key_file.empty())
    std::cerr << "The secret key of " << name << " is in " << secret.key_file << ".\n";
  else if (!secret.password.empty())
    std::cerr << "This is " << (is_only ? "the" : "another") << " password of " << name
              << ", shown only this once" << (is_only ? "" : "; the earlier passwords remain valid") << ".\n";
  if (options.replace)
    std::cerr << "It replaces every earlier " << kind_of_secret(secret.in_file) << " of " << name << ".\n";
  return target.finish({}, std::move(json), options.credential ? secret.credential : secret.password);
}

Status remove_rights(UserEdits& access, const AccessOptions& options) {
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

// Returns a sentence for each removed permission that the user still has, wholly or in part.
std::vector<std::string> find_remaining_rights(const UserEdits& access, const AccessOptions& options) {
  const region::User* everybody = access.find(region::kDefaultUser);
  const bool admits_everybody = everybody != nullptr && everybody->name != options.name &&
                                !everybody->disabled &&
                                std::ranges::count(everybody->secrets, region::kNoSecret) > 0;
  std::vector<std::string> sentences;
  for (const auto& [key, values] : options.rights())
    for (const std::string& value : *values) {
      std::vector<std::string> grants = grants_that_allow(*access.find(options.name), key, value);
      if (admits_everybody)
        for (const std::string& grant : grants_that_allow(*everybody, key, value))
          grants.push_back(grant + " of the user default");
      if (!grants.empty())
        sentences.push_back(printable(options.name) + " still has all or part of --" + key + " " +
                            shell_word(value) + " through " + joined(grants) + ".");
    }
  return sentences;
}

// An invitation from before format 15 names no inviter, so no removal of a user ends it.
void report_join_tokens(const AccessTarget& target) {
  if (target.cluster() == nullptr) {
    std::cerr << "A users file cannot end this user's join tokens for good: see `atoll node invite --list`, "
                 "and end them with --revoke.\n";
    return;
  }
  for (const std::string& node : target.cluster()->ask_ended_invitations())
    std::cerr << "The join token of " << node << " has ended.\n";
  const auto now = target.known().ask_revision();
  if (!now) return;
  for (const topology::Invitation& one : now->invitations)
    if (one.inviter.empty() && is_pending(topology::state_of(*now, one, wall_now_ms())))
      std::cerr << "warning: the join token of " << one.name
                << " still works, and its maker is unknown; `atoll node invite --revoke " << one.name
                << "` ends it\n";
}

}  // namespace

int run_access_add(const AccessOptions& options, const Globals& globals) {
  std::string own_password;
  if (!options.password_from.empty()) {
    if (options.password_from != "-") {
      std::cerr << "atoll access add: found an invalid value after --password-from, expected -: the password "
                   "is read from standard input, because other users can see command lines\n";
      return kUsageStatus;
    }
    auto password = read_password();
    if (!password) return report(options.verb, password.error());
    own_password = std::move(*password);
  }
  NewSecret secret;
  bool is_new = false;
  auto target = AccessTarget::open(options, globals);
  if (!target) return report(options.verb, target.error());
  const Status edited = target->edit([&](UserEdits& access) -> Status {
    is_new = access.find(options.name) == nullptr;
    if (is_new && !options.has_rights())
      return no_such_user(access, options.name, "--write, --read or --may with a new one");
    if (is_new) {
      region::User user;
      user.name = options.name;
      if (Status added = access.add_user(user); !added) return added;
    }
    if (Status added = add_rights(access, options); !added) return added;
    if (access.find(options.name)->disabled)
      std::cerr << "This user is disabled, and cannot authenticate until `ACL SETUSER NAME on`.\n";
    const bool wants_secret = is_new || !(options.has_rights() || options.commands) ||
                              !options.key_file.empty() || !options.public_key.empty() ||
                              !options.certificate.empty() || !own_password.empty() || options.credential ||
                              options.no_secret || options.replace;
    if (!wants_secret) return ok();
    auto made = options.credential ? make_user_credential(globals) : make_secret(options, own_password);
    if (!made) return made.error();
    secret = std::move(*made);
    return add_secret(access, options, secret.in_file);
  });
  if (!edited) {
    if (!secret.key_file.empty()) ::unlink(secret.key_file.c_str());  // nobody has its public half
    return report(options.verb, edited.error());
  }
  return print_added(options, *target, secret, is_new);
}

int run_access_remove(const AccessOptions& options, const Globals& globals) {
  size_t secrets_left = 0;
  bool affects_tokens = false;
  std::vector<std::string> remaining;
  auto target = AccessTarget::open(options, globals);
  if (!target) return report(options.verb, target.error());
  const Status edited = target->edit([&](UserEdits& access) -> Status {
    const region::User* user = access.find(options.name);
    if (user == nullptr) return no_such_user(access, options.name, "one that `atoll access list` shows");
    affects_tokens = user->operate;
    if (options.secret == 0 && !options.has_rights()) {
      if (Status removed = access.remove_user(options.name); !removed) return removed;
      warn_of_users(access.rules(), target->cluster() == nullptr);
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
    remaining = find_remaining_rights(access, options);
    affects_tokens = affects_tokens && (options.secret > 0 || !access.find(options.name)->operate);
    secrets_left = access.find(options.name)->secrets.size();
    warn_of_users(access.rules(), target->cluster() == nullptr);
    return ok();
  });
  if (!edited) return report(options.verb, edited.error());
  if (affects_tokens) report_join_tokens(*target);
  std::string text = printable(options.name);
  if (options.secret > 0)
    text += " has " + counted(secrets_left, "secret") + " left" +
            (secrets_left == 0 ? ", so nobody can authenticate as this user." : ".");
  else if (!remaining.empty())
    text = "These entries of " + text + " are removed.";
  else
    text += options.has_rights() ? " no longer has these permissions." : " is removed.";
  if (remaining.empty()) return target->finish(text);
  for (const std::string& sentence : remaining) std::cerr << "warning: " << sentence << "\n";
  return target->finish(text, {{"warnings", remaining}});
}

int run_access_limit(const AccessOptions& options, const Globals& globals) {
  if (const Status valid = check_limits(options.limits); !valid) {
    std::cerr << "atoll access limit: " << valid.error().message << "\n";
    return kUsageStatus;
  }
  std::string now;
  auto target = AccessTarget::open(options, globals);
  if (!target) return report(options.verb, target.error());
  const Status edited = target->edit([&](UserEdits& access) -> Status {
    if (access.find(options.name) == nullptr)
      return no_such_user(access, options.name, "one that `atoll access list` shows");
    if (Status changed = set_limits(access, options.name, options.limits); !changed) return changed;
    now = text_of_limits(access.find(options.name)->limits);
    for (const std::string& remark : remarks_on_limits(access.rules(), target->cluster() == nullptr))
      std::cerr << remark << "\n";
    return ok();
  });
  if (!edited) return report(options.verb, edited.error());
  return target->finish(printable(options.name) +
                        (now.empty() ? " has no limits" : " is limited on each node to " + now) + ".");
}

int run_access_plain(const AccessOptions& options, const Globals& globals) {
  auto target = AccessTarget::open(options, globals);
  if (!target) return report(options.verb, target.error());
  const bool is_any = options.plain == "any";
  const Status edited = target->edit([is_any](UserEdits& access) { return access.set_far_plain(is_any); });
  if (!edited) return report(options.verb, edited.error());
  return target->finish(is_any ? "Unencrypted connections may come from any machine."
                               : "Unencrypted connections may come only from a node's own machine.");
}

int run_access_import(const AccessOptions& options, const Globals& globals) {
  const auto text = read_access(options.redis_file);
  if (!text) return report(options.verb, text.error());
  if (region::parse_access(*text, options.redis_file))
    return report(options.verb, {Errc::invalid,
                                 "found a users file of Atoll, expected a Redis ACL file; `atoll "
                                 "access adopt` moves a users file into the cluster"});
  const auto redis = read_redis_users(*text, options.redis_file);
  if (!redis) return report(options.verb, redis.error());
  std::vector<region::User> added;
  std::string without_server;
  auto target = AccessTarget::open(options, globals);
  if (!target) return report(options.verb, target.error());
  const Status edited = target->edit([&](UserEdits& access) -> Status {
    std::set<std::string_view> present;
    for (const region::User& user : access.rules().users) present.insert(user.name);
    for (const region::User& user : redis->users) {
      if (!present.contains(user.name))
        added.push_back(user);
      else if (user.name == region::kDefaultUser)
        std::cerr << "default: skipped, because " << target->name() << " has this user already\n";
      else
        return {Errc::refused, target->name() + " has a user \"" + printable(user.name) +
                                   "\" already: remove it there, or from " + options.redis_file};
    }
    for (region::User& user : added)
      if (target->cluster() == nullptr && !resp::name_server_actions(user))
        without_server += (without_server.empty() ? "" : ", ") + printable(user.name);
    if (Status accepted = access.add_users(added); !accepted) return accepted;
    warn_of_users(access.rules(), target->cluster() == nullptr);
    return ok();
  });
  if (!edited) return report(options.verb, edited.error());
  for (const std::string& remark : redis->remarks) std::cerr << remark << "\n";
  if (!without_server.empty())
    std::cerr
        << without_server
        << ": in a users file, +@all does not grant the full INFO, SLOWLOG and other commands on the whole "
           "node; add `--may status`, or name them as in `--commands '+@all +info +slowlog'`\n";
  return target->finish(counted(added.size(), "user") + (added.size() == 1 ? " was" : " were") +
                            " added to " + target->name() + ".",
                        {{"users", added.size()}});
}

}  // namespace atolldb::tools
