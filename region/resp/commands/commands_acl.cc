// The ACL command, which shows and changes the users (docs/reference/redis.md).

#include <algorithm>
#include <set>

#include "crdt/base/printable.h"
#include "region/resp/commands/acl_rules.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/subcommands.h"
#include "region/services/users/user_requests.h"

namespace atolldb::resp {
namespace {

// The handlers of some commands require a permission besides the rules, which ACL DRYRUN has to predict. INFO
// and CLIENT LIST only show less without that permission.
bool has_further_permission(const region::Access& access, Action action) {
  const std::string name = action.name();
  if (name == "info" || name == "client|list") return true;
  if (name == "config|set" && access.may({}, region::Need::all_write)) return true;
  if (std::ranges::count(kServerActions, name, &ServerAction::name) > 0)
    return may_run_on_server(access, {}, name);
  if (name == "monitor") return may_monitor(access, {});
  if (name == "sentinel|failover") return access.may({}, region::Need::operate);
  return action.command != find_command("acl") || !action.is_in("admin") ||
         access.may({}, region::Need::users);
}

std::string shortened_word(BytesView word) {
  constexpr size_t kBytesShown = 128;
  return printable(word.substr(0, kBytesShown));
}

std::vector<BytesView> words_after_user(const Conversation& c) {
  const auto words = c.words.from(3);
  return {words.begin(), words.end()};
}

const region::User* find_acl_user(const region::AccessRules& rules, BytesView name) {
  const auto found = std::ranges::find(rules.users, name, &region::User::name);
  return found != rules.users.end() ? &*found : nullptr;
}

void list_category(Conversation& c) {
  if (c.words.size() > 3) return c.reply.error(wrong_arity("acl|cat"));
  if (c.words.size() == 2) return c.reply.strings(kAclCategories);
  const Bytes category = lower(c.words[2]);
  if (std::ranges::count(kAclCategories, category) == 0)
    return c.reply.error("ERR Unknown category '" + shortened_word(c.words[2]) + "'");
  std::vector<Bytes> names;
  for (const Action action : actions_named("@" + category)) names.push_back(action.name());
  c.reply.strings(names);
}

void generate_password(Conversation& c, const Node& node) {
  constexpr int64_t kUsualBits = 256, kBitsMax = 4096;
  if (c.words.size() > 3) return c.reply.error(wrong_arity("acl|genpass"));
  const auto bits = c.words.size() == 3 ? parse_number(c.words[2]) : kUsualBits;
  if (!bits) return c.reply.error(kNotANumber);
  if (*bits < 1 || *bits > kBitsMax)
    return c.reply.error("ERR ACL GENPASS takes a number of bits from 1 to 4096");
  const auto digits = static_cast<size_t>((*bits + 3) / 4);
  Bytes password;
  while (password.size() < digits) password += hex_word(node.entropy());
  c.reply.bulk(password.substr(0, digits));
}

void write_selector(Writer& reply, const AclDescription::Selector& selector) {
  reply.entry("commands").bulk(selector.commands);
  reply.entry("keys").bulk(selector.keys);
  reply.entry("channels").bulk(selector.channels);
}

void write_acl_user(Writer& reply, const region::User* user) {
  if (user == nullptr) return reply.null();
  AclDescription described = describe_as_acl(*user);
  reply.map(6);
  reply.entry("flags").set(described.flags.size());
  for (const std::string& flag : described.flags) reply.bulk(flag);
  reply.entry("passwords").strings(described.passwords);
  write_selector(reply, described.root);
  reply.entry("selectors").array(described.selectors.size());
  for (const auto& selector : described.selectors) {
    reply.map(3);
    write_selector(reply, selector);
  }
}

void try_command(Conversation& c, Node node, const region::User* user) {
  if (user == nullptr) return c.reply.error("ERR User '" + shortened_word(c.words[2]) + "' not found");
  const std::vector<BytesView> words = words_after_user(c);
  const Command* command = find_command(words[0]);
  if (command == nullptr) return c.reply.error("ERR Command '" + shortened_word(words[0]) + "' not found");
  if (!takes(command->arity, words.size())) return c.reply.error(wrong_arity(command->name));
  if (const auto fault = subcommand_fault(*command, words)) return c.reply.error(*fault);
  std::vector<region::User> alone{*user};
  alone.front().disabled = false;
  alone.front().secrets = {region::kNoSecret};
  region::SecretNumbers numbers;
  node.access = std::make_shared<region::Access>(std::move(alone), true, "", numbers);
  if (const auto why = why_forbidden(node, {}, *command, words)) return c.reply.bulk(why->sentence());
  const Action action = action_of(*command, words);
  if (has_further_permission(*node.access, action)) return c.reply.ok();
  c.reply.bulk("this user has no permissions to run the '" + action.name() + "' command");
}

void show_users(Conversation& c, const Node& node, region::AccessRules rules, region::UsersSource source) {
  if (source == region::UsersSource::none) {
    constexpr std::array<BytesView, 4> kEverything{"nopass", "~*", "&*", "+@all"};
    rules.users.push_back(
        *with_acl_rules(region::User{region::kDefaultUser}, kEverything, node.hash_password));
  }
  if (equals(c.words[1], "getuser")) return write_acl_user(c.reply, find_acl_user(rules, c.words[2]));
  if (equals(c.words[1], "dryrun")) return try_command(c, node, find_acl_user(rules, c.words[2]));
  c.reply.array(rules.users.size());
  for (const region::User& user : rules.users)
    c.reply.bulk(equals(c.words[1], "list") ? acl_line_of(user) : user.name);
}

bool names_unknown_command(BytesView rule) {
  return rule.find_first_of("+-") == 0 && !is_known_command_rule(rule);
}

// These two functions change `rules`, or return the error for the client.
std::string set_acl_user(const Conversation& c, const Node& node, region::AccessRules& rules) {
  const std::vector<BytesView> words = words_after_user(c);
  if (const auto unknown = std::ranges::find_if(words, names_unknown_command); unknown != words.end())
    return "ERR Error in ACL SETUSER modifier '" + shortened_word(*unknown) +
           "': Unknown command or category name in ACL";
  auto user = std::ranges::find(rules.users, c.words[2], &region::User::name);
  if (user == rules.users.end()) {
    user = rules.users.emplace(user);
    user->name = c.words[2];
    user->disabled = true;
    if (node.cluster_has(Ability::format_15)) user->commands = kNoCommand;
    user->channels = region::ChannelRights();
  }
  auto changed = with_acl_rules(*user, words, node.hash_password, node.cluster_has(Ability::format_15));
  if (!changed) return "ERR Error in ACL SETUSER: " + changed.error().message;
  *user = *std::move(changed);
  return "";
}

std::string delete_acl_users(const Conversation& c, region::AccessRules& rules) {
  const auto words = c.words.from(2);
  const std::set<BytesView> names(words.begin(), words.end());
  if (names.contains(region::kDefaultUser)) return "ERR The 'default' user cannot be removed";
  std::erase_if(rules.users, [&](const region::User& user) { return names.contains(user.name); });
  return "";
}

// Returns the users that the subcommand needs. An empty list stands for all users.
std::vector<Bytes> users_named_by(const Conversation& c, BytesView action) {
  if (action == "list" || action == "users") return {};
  if (action == "save") return {Bytes()};
  if (action != "deluser") return {Bytes(c.words[2])};
  std::vector<Bytes> names;
  for (const BytesView name : c.words.from(2)) names.emplace_back(name);
  return names;
}

// ACL SAVE makes an empty change, whose reply says that the present users are durable.
Task<> manage_users(Conversation& c, const Node& node) {
  const Bytes action = lower(c.words[1]);
  if (!node.access->may(c.who, region::Need::users))
    co_return c.reply.error(deny(node, c.session, "acl|" + action, ", which needs the permission 'users'"));
  Request request = request_of(Op::users, {});
  request.args = users_named_by(c, action);
  const Response read = co_await c.ask(std::move(request));
  if (c.failed(read)) co_return;
  const auto before = region::decode_users(read.value);
  if (!before) co_return c.reply.error("ERR " + before.error().message);
  if (action != "setuser" && action != "deluser" && action != "save")
    co_return show_users(c, node, *before, static_cast<region::UsersSource>(read.number));
  region::AccessRules after = *before;
  std::string error;
  if (action == "setuser") error = set_acl_user(c, node, after);
  if (action == "deluser") error = delete_acl_users(c, after);
  if (!error.empty()) co_return c.reply.error(error);
  request = change_users_request(*before, after);
  const Response changed = co_await c.ask(std::move(request));
  if (c.failed(changed)) co_return;
  if (action != "deluser") co_return c.reply.ok();
  c.reply.integer(static_cast<int64_t>(before->users.size() - after.users.size()));
}

// As in the slow log, a key's name needs the right to read that key.
void write_refusal(Conversation& c, const Node& node, const AclLog::Entry& entry, uint64_t now_ms) {
  const bool is_hidden = entry.denial.reason == "key" && !node.access->may(c.who, region::Need::users) &&
                         !node.access->may(c.who, region::Need::read, entry.denial.object);
  const uint64_t age_ms = now_ms - std::min(now_ms, entry.updated_ms);
  c.reply.map(10);
  c.reply.entry("count").integer(static_cast<int64_t>(entry.count));
  c.reply.entry("reason").bulk(entry.denial.reason);
  c.reply.entry("context").bulk(entry.denial.context);
  c.reply.entry("object").bulk(is_hidden ? BytesView("(redacted)") : BytesView(entry.denial.object));
  c.reply.entry("username").bulk(BytesView(entry.user));
  c.reply.entry("age-seconds")
      .real(std::to_string(age_ms / 1000) + "." + std::to_string(1000 + age_ms % 1000).substr(1));
  c.reply.entry("client-info").bulk(BytesView(entry.client));
  c.reply.entry("entry-id").integer(static_cast<int64_t>(entry.id));
  c.reply.entry("timestamp-created").integer(static_cast<int64_t>(entry.created_ms));
  c.reply.entry("timestamp-last-updated").integer(static_cast<int64_t>(entry.updated_ms));
}

Task<> list_refusals(Conversation& c, const Node& node) {
  constexpr int64_t kEntriesDefault = 10;
  if (!may_run_on_server(*node.access, c.who, "acl|log"))
    co_return c.reply.error(deny(node, c.session, "acl|log"));
  if (c.words.size() > 3) co_return c.reply.error(wrong_arity("acl|log"));
  if (c.words.size() == 3 && equals(c.words[2], "reset")) {
    node.acl_log->clear();
    co_return c.reply.ok();
  }
  const auto wanted = c.words.size() == 3 ? parse_number(c.words[2]) : kEntriesDefault;
  if (!wanted) co_return c.reply.error(kNotANumber);
  const auto& entries = node.acl_log->entries();
  const auto shown = static_cast<size_t>(std::clamp<int64_t>(*wanted, 0, std::ssize(entries)));
  const uint64_t now_ms = node.wall_us() / 1000;
  c.reply.array(shown);
  for (size_t i = 0; i < shown; ++i) write_refusal(c, node, entries[i], now_ms);
}

Task<> answer_any_user(Conversation& c, const Node& node) {
  if (equals(c.words[1], "cat")) co_return list_category(c);
  if (equals(c.words[1], "genpass")) co_return generate_password(c, node);
  if (equals(c.words[1], "help")) co_return write_help(c.reply, *find_command(c.words[0]));
  const region::User* user = node.access->user_of(c.who);
  c.reply.bulk(user != nullptr ? BytesView(user->name) : BytesView(region::kDefaultUser));
}

Task<> run_acl(Conversation& c, const Node& node) {
  if (equals(c.words[1], "log")) return list_refusals(c, node);
  const Subcommand* action = find_subcommand(acl_commands().front(), c.words[1]);
  const bool is_for_any_user = action == &kHelp || (action != nullptr && (action->flags & kEveryUser) != 0);
  return is_for_any_user ? answer_any_user(c, node) : manage_users(c, node);
}

constexpr Subcommand kOfAcl[] = {{"whoami", 2, "", nullptr, kEveryUser},
                                 {"cat", -2, "[<category>]", nullptr, kEveryUser},
                                 {"deluser", -3, "<user> ...", nullptr},
                                 {"dryrun", -4, "<user> <command> [<argument> ...]", nullptr},
                                 {"genpass", -2, "[<bits>]", nullptr, kEveryUser},
                                 {"getuser", 3, "<user>", nullptr},
                                 {"list", 2, "", nullptr},
                                 {"log", -2, "[<count> | RESET]", nullptr},
                                 {"save", 2, "", nullptr},
                                 {"setuser", -3, "<user> [<rule> ...]", nullptr},
                                 {"users", 2, "", nullptr}};

constexpr Command kAclCommands[] = {
    {"acl", -2, kAdmin, kKeyless, "server", "Shows and changes the users.", nullptr, run_acl, kOfAcl},
};

}  // namespace

std::span<const Command> acl_commands() { return kAclCommands; }

}  // namespace atolldb::resp
