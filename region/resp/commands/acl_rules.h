#pragma once
// Translates between the rules of Redis' ACLs and Atoll's users. `atoll access import` accepts rules that
// differ a little and says so. ACL SETUSER has no way to warn, so it refuses such rules.

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "region/services/users/user_facts.h"

namespace atolldb::resp {

// For a channel, reading means subscribing, and writing means publishing.
struct AclPattern {
  region::KeyPattern keys;
  bool read = false, write = false;
  void fields(auto& io) { io(keys.text, keys.all_that_begin_so, read, write); }
};

// The state of one user while its ACL rules are applied in order. Later rules override earlier rules.
struct AclRules {
  std::string name;
  bool on = false;  // As in Redis, a new user is disabled.
  bool no_password = false;
  std::vector<std::string> secrets = {};
  std::vector<AclPattern> patterns = {}, channels = {};
  std::string commands = "-@all";  // one list of rules (command_rules.h)
  // The patterns give only those kinds of rights for which the user has some command.
  bool read = false, write = false, all = false;
  bool publish = false, subscribe = false;
  std::string other_channels = {};  // the channel patterns that Atoll cannot express
  // A user who stores no rules on commands may run MONITOR if it may read all keys. Version 0.5 cannot read
  // stored rules, so this member holds "-monitor" or "+monitor" for such a user, or is empty.
  std::string monitor_rule = {};
  // The rules have granted these entries of kServerActions. Users of earlier versions have none.
  std::vector<std::string> server_actions = {};
  // These members are kept in User::redis_rules.
  void fields(auto& io) {
    io(patterns, channels, read, write, all, publish, subscribe);
    io.behind(!monitor_rule.empty() || !server_actions.empty(), monitor_rule);
    io.behind(!server_actions.empty(), server_actions);
  }
};

// Returns the secret that stands for a password.
using PasswordHash = std::function<std::string(BytesView password)>;

// Applies one rule. Returns "", or else a description of what was expected.
std::string take_acl_rule(AclRules& rules, std::string_view word, const PasswordHash& hash);
// Sets the kinds of rights from the commands. Call this after the last rule.
void derive_rights(AclRules& rules);
// Returns whether the rules begin with -@all and grant a right as a whole, as +@read does. In version 0.5,
// such a user could also run the commands without keys, such as PING, SELECT and MULTI, and setup scripts
// rely on that.
bool grants_whole_rights(const AclRules& rules);
// Confines a leading -@all to MONITOR and the commands on keys and channels. Call both functions after
// derive_rights().
void allow_keyless_commands(AclRules& rules);
// Names a rule in an error message. A rule that may be a password without its > is named only by its number.
std::string shown_acl_rule(std::string_view rule, size_t number);
// `remarks` gets a sentence wherever the user has other rights than in Redis, or none.
region::User user_of_acl(const AclRules& rules, std::vector<std::string>& remarks);

// Returns the user after ACL SETUSER. Fails with Errc::invalid if Atoll cannot express the rules.
// Unless all nodes are upgraded, the rules that version 0.5 has accepted keep their meaning of that version.
Result<region::User> with_acl_rules(region::User user, std::span<const BytesView> words,
                                    const PasswordHash& hash, bool is_upgraded = true);
// Returns whether a permission or a rule lets the user run the entry of kServerActions with this name.
bool may_run_on_server(const region::Access& access, region::Who who, BytesView name);
// Returns the server actions that ACL SETUSER or an import has granted. User::commands does not show these.
std::vector<std::string> granted_server_actions(const region::User& user);
// Replaces the server actions that the user's ACL rules have granted.
void set_server_actions(region::User& user, std::vector<std::string> names);
// A users file holds only User::commands, so this names the granted server actions there. Returns false for a
// user with +@all alone, who loses those actions instead of getting rules on commands.
bool name_server_actions(region::User& user);
// MONITOR needs the right to read every key of every database, and the consent of the user's rules.
bool may_monitor(const region::Access& access, region::Who who);

// A user as ACL GETUSER shows it.
struct AclDescription {
  struct Selector {
    std::string commands, keys, channels;
  };
  std::vector<std::string> flags, passwords;
  Selector root;
  std::vector<Selector> selectors;  // These hold the channels that are only for publishing or subscribing.
};
AclDescription describe_as_acl(const region::User& user);
// Returns the user's line in ACL LIST.
std::string acl_line_of(const region::User& user);

}  // namespace atolldb::resp
