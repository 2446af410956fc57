// The commands that describe the node and its command table, such as INFO, CONFIG and COMMAND.

#include <algorithm>
#include <array>
#include <bit>

#include "region/resp/cluster/sentinel_commands.h"
#include "region/resp/commands/acl_rules.h"
#include "region/resp/commands/commands_slowlog.h"
#include "region/resp/dispatch/command_rules.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/info.h"
#include "region/resp/dispatch/key_walk.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/scan.h"
#include "region/resp/dispatch/subcommands.h"
#include "region/services/pubsub/key_events.h"

namespace atolldb::resp {
namespace {

std::vector<const char*> flags_of(const Command& command) {
  std::vector<const char*> out;
  if (command.flags & Command::kWrite) out.push_back("write");
  if (command.flags & Command::kReadOnly) out.push_back("readonly");
  if (command.flags & Command::kFast) out.push_back("fast");
  if (command.flags & Command::kAdmin) out.push_back("admin");
  if (command.flags & Command::kBlocks) out.push_back("blocking");
  if (command.flags & (Command::kPublishes | Command::kSubscribes)) out.push_back("pubsub");
  if (has_movable_keys(command)) out.push_back("movablekeys");
  return out;
}

void write_key_use(Writer& reply, uint16_t use) {
  constexpr std::array kNames{
      "RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "variable_flags"};
  reply.set(static_cast<size_t>(std::popcount(use)));
  for (size_t bit = 0; bit < kNames.size(); ++bit)
    if ((use & (1U << bit)) != 0) reply.simple(kNames[bit]);
}

// Begins one of the two steps of a key specification, whose `fields` the caller writes.
void begin_spec_step(Writer& reply, const char* step, BytesView type, size_t fields) {
  reply.entry(step).map(2);
  reply.entry("type").bulk(type);
  reply.entry("spec").map(fields);
}

void write_key_spec(Writer& reply, const KeySpec& spec) {
  using enum KeySpec::Find;
  reply.map(3);
  write_key_use(reply.entry("flags"), spec.use);
  if (spec.keyword != nullptr) {
    begin_spec_step(reply, "begin_search", "keyword", 2);
    reply.entry("keyword").bulk(BytesView(spec.keyword));
    reply.entry("startfrom").integer(spec.clients_at);
  } else {
    begin_spec_step(reply, "begin_search", "index", 1);
    reply.entry("index").integer(spec.at);
  }
  begin_spec_step(reply, "find_keys", spec.find == counted ? "keynum" : "range", 3);
  if (spec.find == counted) {
    reply.entry("keynumidx").integer(0);
    reply.entry("firstkey").integer(1);
    return reply.entry("keystep").integer(spec.step);
  }
  reply.entry("lastkey").integer(spec.last);
  reply.entry("keystep").integer(spec.step);
  reply.entry("limit").integer(spec.find == half ? 2 : 0);
}

KeySpecs key_specs_of(const Command& command, const Subcommand* sub) {
  if (sub == &kHelp) return kKeyless;
  return sub != nullptr && sub->key_use != 0 ? key_at(sub->key_use, command.keys.front().at) : command.keys;
}

// Writes an entry of COMMAND INFO up to its last element, which is the list of subcommands.
void begin_info(Writer& reply, const Command& command, const Subcommand* sub) {
  const auto specs = key_specs_of(command, sub);
  reply.array(10);
  reply.bulk(sub != nullptr ? Bytes(command.name) + "|" + sub->name : Bytes(command.name));
  reply.integer(sub != nullptr ? sub->arity : command.arity);
  const auto flags = flags_of(command);
  reply.set(flags.size());
  for (const char* flag : flags) reply.simple(flag);
  for (const int number : {command.first_key, command.last_key, command.key_step})
    reply.integer(specs.empty() ? 0 : number);
  std::vector<std::string> categories;
  for (const BytesView category : kAclCategories)
    if (Action{&command, sub}.is_in(category)) categories.push_back("@" + Bytes(category));
  reply.set(categories.size());
  for (const std::string& category : categories) reply.simple(category);
  reply.array(0);  // No command has tips.
  reply.array(specs.size());
  for (const KeySpec& spec : specs) write_key_spec(reply, spec);
}

void write_subcommand_info(Writer& reply, const Command& command, const Subcommand& sub) {
  begin_info(reply, command, &sub);
  reply.array(0);
}

void write_info(Writer& reply, const Command& command) {
  begin_info(reply, command, nullptr);
  if (command.subcommands.empty()) return reply.array(0);
  reply.array(command.subcommands.size() + 1);
  for (const Subcommand& sub : command.subcommands) write_subcommand_info(reply, command, sub);
  write_subcommand_info(reply, command, kHelp);
}

// A name such as "object|encoding" selects a subcommand.
void write_named_info(Writer& reply, BytesView name) {
  const size_t bar = name.find('|');
  const Command* command = find_command(name.substr(0, bar));
  if (command == nullptr) return reply.null();
  if (bar == BytesView::npos) return write_info(reply, *command);
  const Subcommand* sub =
      command->subcommands.empty() ? nullptr : find_subcommand(*command, name.substr(bar + 1));
  if (sub == nullptr) return reply.null();
  write_subcommand_info(reply, *command, *sub);
}

void write_docs(Writer& reply, const Command& command) {
  reply.entry(command.name).map(3);
  reply.entry("summary").bulk(BytesView(command.summary));
  reply.entry("group").bulk(BytesView(command.group));
  reply.entry("arity").integer(command.arity);
}

void docs(Call& call) {
  std::vector<const Command*> wanted;
  for (size_t i = 2; i < call.words.size(); ++i)
    if (const Command* found = find_command(call.words[i])) wanted.push_back(found);
  if (call.words.size() == 2)
    for (const Command& command : all_commands()) wanted.push_back(&command);
  call.reply.map(wanted.size());
  for (const Command* command : wanted) write_docs(call.reply, *command);
}

constexpr const char* kNoKeys = "ERR The command has no key arguments";

// The arguments of COMMAND GETKEYS may name an unknown command, or give that command too few arguments.
template <bool kWithFlags>
void get_keys(Call& call) {
  const Words words = call.words.from(2);
  const Command* found = find_command(words[0]);
  if (found != nullptr && !found->subcommands.empty() && words.size() == 1) return call.reply.error(kNoKeys);
  const Subcommand* sub =
      found == nullptr || found->subcommands.empty() ? nullptr : find_subcommand(*found, words[1]);
  if (found == nullptr || (sub == nullptr && !found->subcommands.empty()))
    return call.reply.error("ERR Invalid command specified");
  const auto specs = key_specs_of(*found, sub);
  if (specs.empty()) return call.reply.error(kNoKeys);
  if (!takes(sub == nullptr ? found->arity : sub->arity, words.size()))
    return call.reply.error("ERR Invalid number of arguments specified for command");
  const std::span<const BytesView> all(words.begin(), words.end());
  std::vector<std::pair<BytesView, uint16_t>> keys;
  bool is_malformed = false;
  for (const KeySpec& spec : specs) {
    const KeyRange range = find_keys(spec, all);
    const uint16_t use = spec.use_with != nullptr ? spec.use_with(all) : spec.use;
    for (size_t i = range.begin; i < range.end; i += range.step) keys.emplace_back(words[i], use);
    is_malformed |= range.is_malformed;
  }
  if (is_malformed || (keys.empty() && (found->flags & Command::kScript) == 0))
    return call.reply.error("ERR Invalid arguments specified for command");
  call.reply.array(keys.size());
  for (const auto& [key, use] : keys) {
    if (kWithFlags) call.reply.array(2);
    call.reply.bulk(key);
    if (kWithFlags) write_key_use(call.reply, use);
  }
}

void write_all_infos(Call& call) {
  call.reply.array(all_commands().size());
  for (const Command& one : all_commands()) write_info(call.reply, one);
}

void infos(Call& call) {
  if (call.words.size() == 2) return write_all_infos(call);
  call.reply.array(call.words.size() - 2);
  for (size_t i = 2; i < call.words.size(); ++i) write_named_info(call.reply, call.words[i]);
}

void count(Call& call) { call.reply.integer(static_cast<int64_t>(all_commands().size())); }

void list(Call& call) {
  const bool is_filtered = call.words.size() == 5 && equals(call.words[2], "filterby");
  const Bytes filter = is_filtered ? lower(call.words[3]) : Bytes();
  if (call.words.size() > 2 && filter != "module" && filter != "aclcat" && filter != "pattern")
    return call.reply.error(kSyntax);
  const Bytes wanted = lower(call.words.back());
  std::vector<Bytes> names;
  const bool is_category = std::ranges::count(kAclCategories, wanted) > 0;
  const auto add = [&](Action action) {
    if (filter == "aclcat" ? is_category && action.is_in(wanted) : filter != "module")
      names.push_back(action.name());
  };
  for (const Command& one : all_commands()) {
    add({&one});
    for (const Subcommand& sub : one.subcommands) add({&one, &sub});
    if (!one.subcommands.empty()) add({&one, &kHelp});
  }
  if (filter == "pattern") std::erase_if(names, [&](const Bytes& name) { return !matches(wanted, name); });
  call.reply.strings(names);
}

constexpr Subcommand kOfCommand[] = {
    {"count", 2, "", count},
    {"docs", -2, "[<name> ...]", docs},
    {"getkeys", -3, "<command> <word> ...", get_keys<false>},
    {"getkeysandflags", -3, "<command> <word> ...", get_keys<true>},
    {"info", -2, "[<name> ...]", infos},
    {"list", -2, "[FILTERBY MODULE|ACLCAT|PATTERN <value>]", list},
};

void command(Call& call) {
  if (call.words.size() == 1) return write_all_infos(call);
  run_subcommand(call);
}

// INFO includes an estimate of the key count, for which the node samples keys at most once a second.
Task<> info(Conversation& c, const Node& node) {
  const region::Who who = std::exchange(c.who, region::kNodeItself);
  Request wanted = request_of(Op::status, {});
  wanted.args.emplace_back("keys");
  Response status = co_await c.ask(std::move(wanted));
  if (c.failed(status)) co_return;
  if (!may_run_on_server(*node.access, who, "info")) {
    c.reply.verbatim(short_info(status, node.access->knows(who), shown_port(node, c.session)));
    co_return;
  }
  std::vector<Bytes> sections;
  for (size_t i = 1; i < c.words.size(); ++i) sections.push_back(lower(c.words[i]));
  // Other nodes are asked for the whole databases that this node lacks, but only for INFO KEYSPACE. Clients
  // send a plain INFO when they connect, and that must work while other nodes are down.
  c.names_databases = std::ranges::count(sections, Bytes("keyspace")) > 0;
  for (size_t database = 0; c.names_databases && database < status.values.size(); ++database) {
    if (!status.values[database].empty()) continue;
    const WalkedPartitions partition(node.placement, static_cast<uint8_t>(database));
    Request request = partition.first_page();
    request.key.move_to(static_cast<uint8_t>(database));
    const Response page = co_await c.ask(std::move(request));
    if (c.failed(page)) co_return;
    status.values[database] = std::to_string(partition.estimate_keys(page));
  }
  c.reply.verbatim(info_text(node, status, sections, c.database, shown_port(node, c.session)));
}

// Returns the settings that programs check before they trust a Redis server, as the topology implies them.
std::vector<std::pair<const char*, std::string>> settings(const Node& node, uint8_t database) {
  return {{"appendfsync", node.strict ? "always" : "everysec"},
          {"appendonly", "yes"},
          {"databases", std::to_string(kDatabases)},
          {"maxclients", std::to_string(node.figures().clients_max)},
          {"maxmemory", std::to_string(node.cache_bytes_max(database))},
          {"maxmemory-policy", node.eviction_policy(database)},
          {"port", std::to_string(node.port)},
          {"proto-max-bulk-len", "16777216"},
          {"save", ""},
          {"tcp-keepalive", "60"},
          {"timeout", std::to_string(node.figures().idle_seconds_max)}};
}

constexpr const char* kEventsSetting = "notify-keyspace-events";

bool is_asked_for(const Conversation& c, BytesView name) {
  return std::ranges::any_of(c.words.from(2),
                             [name](BytesView pattern) { return matches(lower(pattern), name); });
}

Task<> get_settings(Conversation& c, const Node& node) {
  std::vector<std::pair<const char*, std::string>> shown;
  for (auto& setting : settings(node, c.database))
    if (is_asked_for(c, setting.first)) shown.push_back(std::move(setting));
  for (auto& setting : slowlog_parameters(node))
    if (is_asked_for(c, setting.first)) shown.push_back(std::move(setting));
  if (is_asked_for(c, kEventsSetting)) {
    c.who = region::kNodeItself;
    Request request = request_of(Op::event_flags, {});
    const Response flags = co_await c.ask(std::move(request));
    if (c.failed(flags)) co_return;
    shown.emplace_back(kEventsSetting, pubsub::EventFlags{static_cast<uint32_t>(flags.number)}.letters());
  }
  c.reply.map(shown.size());
  for (const auto& [name, value] : shown) c.reply.entry(name).bulk(value);
}

// Hosted Redis services refuse CONFIG SET with ERR, so programs try it when they start and carry on without
// it. With another error code, phpredis would throw an exception and end those programs.
void refuse_setting(Conversation& c, const std::string& why) {
  c.reply.error(std::string("ERR CONFIG SET of '") + kEventsSetting + "' failed: " + why);
}

Task<> set_settings(Conversation& c, const Node& node) {
  if (try_set_slowlog_parameters(c, node)) co_return;
  if (c.words.size() > 2 && (equals(c.words[2], "maxmemory") || equals(c.words[2], "maxmemory-policy")))
    co_return c.reply.error(
        "ERR unknown subcommand or option: CONFIG SET cannot change eviction (not offered: run `atoll "
        "topology database " +
        std::to_string(c.database) + " --cache SIZE --evict POLICY`)");
  if (c.words.size() != 4 || !equals(c.words[2], kEventsSetting))
    co_return c.reply.error(std::string("ERR unknown subcommand or option: CONFIG SET takes only '") +
                            kEventsSetting + "' and its value, or the slow log's parameters (not offered: " +
                            why_not_offered("config|rewrite") + ")");
  const auto wanted = pubsub::EventFlags::parse(c.words[3]);
  if (!wanted) co_return refuse_setting(c, wanted.error().message);
  const region::Who who = std::exchange(c.who, region::kNodeItself);
  // Any user may ask for the value that is set already, as programs do whenever they start.
  const bool may_change =
      may_run_on_server(*node.access, who, "config|set") || node.access->may(who, region::Need::all_write);
  Request request = request_of(may_change ? Op::set_event_flags : Op::event_flags, {});
  if (may_change) request.value = wanted->letters();
  const Response response = co_await c.ask(std::move(request));
  if (response.outcome != region::Outcome::done) co_return refuse_setting(c, response.message);
  if (may_change || response.number == wanted->bits) co_return c.reply.ok();
  refuse_setting(
      c,
      "a change needs the permission 'operate', or the permission to write all keys; ask an operator to set "
      "it to '" +
          wanted->letters() + "'");
}

Task<> reset_statistics(Conversation& c, const Node& node) {
  if (!may_run_on_server(*node.access, c.who, "config|resetstat"))
    co_return c.reply.error(deny(node, c.session, "config|resetstat"));
  node.statistics->reset();
  node.statistics->commands_before_reset = node.figures().commands;
  c.reply.ok();
}

Task<> configure(Conversation& c, const Node& node) {
  if (equals(c.words[1], "get")) return get_settings(c, node);
  if (equals(c.words[1], "set")) return set_settings(c, node);
  return equals(c.words[1], "resetstat") ? reset_statistics(c, node) : reply_with_help(c);
}

constexpr Subcommand kOfConfig[] = {{"get", -3, "<pattern> ...", nullptr},
                                    {"resetstat", 2, "", nullptr},
                                    {"set", -4, "<parameter> <value>", nullptr, kConfigures}};

void time(Call& call) {
  const uint64_t now = call.node.wall_us();
  call.reply.array(2);
  call.reply.bulk(std::to_string(now / 1'000'000));
  call.reply.bulk(std::to_string(now % 1'000'000));
}

// Every node accepts writes, and has no replicas in the sense of Redis. Only the replica port claims to be a
// replica, because Sentinel clients check that before they read.
void role(Call& call) {
  if (const ShownPort port = shown_port(call.node, &call.session); port.primary) {
    call.reply.array(5);
    call.reply.bulk(BytesView("slave"));
    call.reply.bulk(BytesView(port.primary->host));
    call.reply.integer(port.primary->port);
    call.reply.bulk(BytesView(port.is_linked ? "connected" : "connect"));
    return call.reply.integer(0);
  }
  call.reply.array(3);
  call.reply.bulk(BytesView("master"));
  call.reply.integer(0);
  call.reply.array(0);
}

void list_modules(Call& call) { call.reply.array(0); }

constexpr Subcommand kOfModule[] = {{"list", 2, "", list_modules}};

// Load balancers ask without a password whether the node is ready, and learn nothing else.
uint64_t flags_of_info(std::span<const BytesView> words) {
  return words.size() == 2 && equals(words[1], "replication") ? kAnybody : kNoFlags;
}

constexpr Command kServerCommands[] = {
    {"command", -1, kNoFlags, kKeyless, "connection", "Describes the commands.", command, nullptr,
     kOfCommand},
    {"config", -2, kAdmin, kKeyless, "server",
     "Shows settings, selects keyspace notifications, or resets statistics.", nullptr, configure, kOfConfig},
    {"info", -1, kDangerous | kReadOnly, kKeyless, "server", "Returns information about the node.", nullptr,
     info, kNoSubcommands, flags_of_info},
    {"module", -2, kAdmin, kKeyless, "server", "Says that no module is loaded: LIST.", run_subcommand,
     nullptr, kOfModule},
    {"role", 1, kFast | kAdmin, kKeyless, "server", "Says that the node accepts writes.", role},
    {"time", 1, kFast | kAnywhere | kRepeatable, kKeyless, "server", "Returns the node's time.", time},
};

}  // namespace

std::span<const Command> server_commands() { return kServerCommands; }

}  // namespace atolldb::resp
