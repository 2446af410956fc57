// The commands that describe the node and its command table, such as INFO, CONFIG and COMMAND.

#include <algorithm>

#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/info.h"
#include "region/resp/dispatch/key_walk.h"
#include "region/resp/dispatch/scan.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

std::vector<const char*> flags_of(const Command& command) {
  std::vector<const char*> out;
  if (command.flags & Command::kWrite) out.push_back("write");
  if (command.flags & Command::kReadOnly) out.push_back("readonly");
  if (command.flags & Command::kFast) out.push_back("fast");
  if (command.flags & Command::kAdmin) out.push_back("admin");
  if (command.flags & Command::kBlocks) out.push_back("blocking");
  if (command.flags & (Command::kCountedKeys | Command::kScript | Command::kSorts))
    out.push_back("movablekeys");
  return out;
}

std::vector<std::string> categories_of(const Command& command) {
  std::vector<std::string> out;
  if (command.flags & Command::kWrite) out.emplace_back("@write");
  if (command.flags & Command::kReadOnly) out.emplace_back("@read");
  out.emplace_back(command.flags & Command::kFast ? "@fast" : "@slow");
  if (command.flags & Command::kDangerous) out.emplace_back("@dangerous");
  if (command.flags & Command::kBlocks) out.emplace_back("@blocking");
  if (command.first_key != 0 || std::string(command.group) == "generic") out.emplace_back("@keyspace");
  out.push_back("@" + std::string(BytesView(command.group) == "sorted-set" ? "sortedset" : command.group));
  return out;
}

void write_info(Writer& reply, const Command* command) {
  if (command == nullptr) return reply.null();
  reply.array(10);
  reply.bulk(BytesView(command->name));
  reply.integer(command->arity);
  const auto flags = flags_of(*command);
  reply.set(flags.size());
  for (const char* flag : flags) reply.simple(flag);
  reply.integer(command->first_key);
  reply.integer(command->last_key);
  reply.integer(command->key_step);
  const auto categories = categories_of(*command);
  reply.set(categories.size());
  for (const std::string& category : categories) reply.simple(category);
  for (int i = 0; i < 3; ++i) reply.array(0);  // tips, key specifications, subcommands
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
void get_keys(Call& call) {
  const Words words = call.words.from(2);
  const Command* found = find_command(words[0]);
  const Subcommand* sub =
      found == nullptr || found->subcommands.empty() ? nullptr : find_subcommand(*found, words[1]);
  if (found == nullptr || (sub == nullptr && !found->subcommands.empty()))
    return call.reply.error("ERR Invalid command specified");
  const bool counted = (found->flags & (Command::kCountedKeys | Command::kScript)) != 0;
  if (sub == &kHelp || (found->first_key == 0 && !counted)) return call.reply.error(kNoKeys);
  if (!takes(sub == nullptr ? found->arity : sub->arity, words.size()))
    return call.reply.error("ERR Invalid number of arguments specified for command");
  const std::vector<BytesView> keys = keys_of(*found, {words.begin(), words.end()});
  const bool is_script = (found->flags & Command::kScript) != 0;
  const bool stores = counted && (found->flags & Command::kStores) != 0;
  const auto count = counted ? parse_number(words[key_count_at(*found)]) : std::optional(std::ssize(keys));
  if (count != std::ssize(keys) - (stores ? 1 : 0) || (keys.empty() && !is_script))
    return call.reply.error("ERR Invalid arguments specified for command");
  call.reply.strings(keys);
}

void write_all_infos(Call& call) {
  call.reply.array(all_commands().size());
  for (const Command& one : all_commands()) write_info(call.reply, &one);
}

void infos(Call& call) {
  if (call.words.size() == 2) return write_all_infos(call);
  call.reply.array(call.words.size() - 2);
  for (size_t i = 2; i < call.words.size(); ++i) write_info(call.reply, find_command(call.words[i]));
}

void count(Call& call) { call.reply.integer(static_cast<int64_t>(all_commands().size())); }

void list(Call& call) {
  if (call.words.size() > 2) return call.reply.error(kSyntax);
  call.reply.array(all_commands().size());
  for (const Command& one : all_commands()) call.reply.bulk(BytesView(one.name));
}

constexpr Subcommand kOfCommand[] = {
    {"count", 2, "", count},
    {"docs", -2, "[<name> ...]", docs},
    {"getkeys", -4, "<command> <word> ...", get_keys},
    {"info", -2, "[<name> ...]", infos},
    {"list", -2, "", list},
};

void command(Call& call) {
  if (call.words.size() == 1) return write_all_infos(call);
  run_subcommand(call);
}

// INFO includes an estimate of the key count, for which the node samples keys at most once a second.
Routine info(Conversation& c, const Node& node) {
  const region::Who who = std::exchange(c.who, region::kNodeItself);
  Request wanted = request_of(Op::status, {});
  wanted.args.emplace_back("keys");
  Response status = co_await c.ask(std::move(wanted));
  if (c.failed(status)) co_return;
  if (!node.access->may(who, region::Need::status)) {
    c.reply.verbatim(short_info(status, node.access->knows(who)));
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
  c.reply.verbatim(info_text(node, status, sections));
}

// Returns the settings that programs check before they trust a Redis server, as the topology implies them.
std::vector<std::pair<const char*, std::string>> settings(const Node& node) {
  return {{"appendfsync", node.strict ? "always" : "everysec"},
          {"appendonly", "yes"},
          {"databases", std::to_string(kDatabases)},
          {"maxclients", std::to_string(node.figures().clients_max)},
          {"maxmemory", "0"},
          {"maxmemory-policy", "noeviction"},
          {"port", std::to_string(node.port)},
          {"proto-max-bulk-len", "16777216"},
          {"save", ""},
          {"tcp-keepalive", "60"},
          {"timeout", std::to_string(node.figures().idle_seconds_max)}};
}

void get_settings(Call& call) {
  const Words patterns = call.words.from(2);
  std::vector<std::pair<const char*, std::string>> shown;
  for (auto& setting : settings(call.node))
    if (std::ranges::any_of(patterns,
                            [&](BytesView pattern) { return matches(lower(pattern), setting.first); }))
      shown.push_back(std::move(setting));
  call.reply.map(shown.size());
  for (const auto& [name, value] : shown) call.reply.entry(name).bulk(value);
}

void reset_statistics(Call& call) {
  if (!call.node.access->may(call.session.who, region::Need::operate))
    return call.reply.error("NOPERM this user has no permissions to run the 'config|resetstat' command");
  call.node.statistics->reset();
  call.reply.ok();
}

constexpr Subcommand kOfConfig[] = {{"get", -3, "<pattern> ...", get_settings},
                                    {"resetstat", 2, "", reset_statistics}};

void time(Call& call) {
  const uint64_t now = call.node.wall_us();
  call.reply.array(2);
  call.reply.bulk(std::to_string(now / 1'000'000));
  call.reply.bulk(std::to_string(now % 1'000'000));
}

constexpr Command kServerCommands[] = {
    {"command", -1, Command::kConnection, 0, 0, 0, "server", "Describes the commands.", command, nullptr,
     kOfCommand},
    {"config", -2, Command::kAdmin, 0, 0, 0, "server", "Shows settings, or resets statistics.",
     run_subcommand, nullptr, kOfConfig},
    {"info", -1, Command::kReadOnly, 0, 0, 0, "server", "Returns information about the node.", nullptr, info},
    {"time", 1, Command::kFast, 0, 0, 0, "server", "Returns the node's time.", time, nullptr},
};

}  // namespace

std::span<const Command> server_commands() { return kServerCommands; }

}  // namespace atolldb::resp
