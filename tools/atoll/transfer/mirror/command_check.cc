// `atoll import redis://HOST --check-commands`: compares the statistics of a server with Atoll's own table of
// commands.

#include <algorithm>
#include <array>
#include <map>
#include <nlohmann/json.hpp>

#include "region/resp/dispatch/subcommands.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/mirror/imports.h"

namespace atolldb::tools::migration {
namespace {

// Commands are printed in the order of these categories.
enum class Support : uint8_t { not_offered, in_part, for_tools, offered };
constexpr std::array kSupportNames = {"not offered", "in part", "tools only", "offered"};

struct UsedCommand {
  Support support = Support::offered;
  std::string name, note;
  uint64_t calls = 0;
};

// Redis 7 and later count each subcommand, under a name such as "client|list".
UsedCommand judge_command(const std::string& name, uint64_t calls) {
  const size_t bar = name.find('|');
  const std::string first = name.substr(0, bar);
  UsedCommand used{.name = printable(name), .calls = calls};
  for (char& letter : used.name)
    letter = letter == '|' ? ' ' : static_cast<char>(std::toupper(letter & 0xff));
  const resp::Command* const command = resp::find_command(first);
  if (command == nullptr || (bar != std::string::npos && !command->subcommands.empty() &&
                             resp::find_subcommand(*command, name.substr(bar + 1)) == nullptr)) {
    const bool is_for_tools = has_use(first, resp::kServesTools) || has_use(name, resp::kServesTools);
    const char* const why = resp::why_not_offered(command == nullptr ? first : name);
    used.support = is_for_tools ? Support::for_tools : Support::not_offered;
    used.note =
        why != nullptr ? why : "the command belongs to a module, or to a later version than Redis 7.4";
  } else if ((command->flags & resp::Command::kScript) != 0) {
    used.support = Support::in_part;
    used.note = "a script can access one group of keys; see docs/reference/scripts.md";
  } else if (command->control == resp::Control::exec) {
    used.support = Support::in_part;
    used.note = "a transaction is atomic only within one group of keys; see docs/reference/transactions.md";
  }
  return used;
}

Result<std::vector<UsedCommand>> used_commands(RedisSource& source) {
  std::map<std::string, uint64_t> calls;
  for (Server& server : source.servers()) {
    const auto info = server.ask_info("commandstats");
    if (!info) return info.error();
    for (const auto& [name, count] : info->numbers("cmdstat_")) calls[name] += count;
  }
  std::vector<UsedCommand> used;
  for (const auto& [name, count] : calls)
    if (count > 0) used.push_back(judge_command(name, count));
  std::ranges::stable_sort(used, {}, &UsedCommand::support);
  return used;
}

std::string names_not_offered(const std::vector<UsedCommand>& used) {
  std::string names;
  for (const UsedCommand& command : used)
    if (command.support == Support::not_offered) names += (names.empty() ? "" : ", ") + command.name;
  return names;
}

void print_commands_as_json(const std::vector<UsedCommand>& used) {
  nlohmann::json commands = nlohmann::json::array();
  for (const UsedCommand& command : used)
    commands.push_back({{"command", command.name},
                        {"calls", command.calls},
                        {"support", kSupportNames[static_cast<size_t>(command.support)]},
                        {"note", command.note}});
  std::cout << nlohmann::json{{"commands", commands}}.dump() << "\n";
}

void print_commands(const std::vector<UsedCommand>& used, RedisSource& source) {
  const auto offered = static_cast<size_t>(std::ranges::count(used, Support::offered, &UsedCommand::support));
  std::cout << source.name() << " has run " << used.size() << " different commands in at most "
            << span_text(1000 * (source.servers().front().info().number("uptime_in_seconds") + 1))
            << ", and Atoll offers " << offered << " of them in full\n";
  if (offered == used.size()) return;
  Table table({{"COMMAND"}, {"CALLS", Table::Align::right}, {"SUPPORT"}, {"NOTE"}});
  for (const UsedCommand& command : std::span(used).first(used.size() - offered))
    table.add({command.name, std::to_string(command.calls),
               kSupportNames[static_cast<size_t>(command.support)], command.note});
  table.print(std::cout);
}

}  // namespace

Status run_command_check(const backup::Arguments& arguments, RedisSource& source) {
  const auto used = used_commands(source);
  if (!used) return used.error();
  // The import's own INFO has been counted by now, unless the server keeps no statistics.
  if (used->empty()) return {Errc::refused, source.name() + " has no statistics in INFO commandstats"};
  if (arguments.json)
    print_commands_as_json(*used);
  else
    print_commands(*used, source);
  const std::string names = names_not_offered(*used);
  if (names.empty()) return ok();
  std::cout << std::flush;
  return {Errc::refused, "clients use commands that Atoll does not offer: " + names};
}

void warn_of_commands(const backup::Arguments& arguments, RedisSource& source) {
  const auto used = used_commands(source);
  if (const std::string names = used ? names_not_offered(*used) : ""; !names.empty())
    arguments.warn("clients of " + source.name() + " use commands that Atoll does not offer: " + names +
                   "; --check-commands explains them");
}

void warn_of_spread_databases(const backup::Arguments& arguments, RedisSource& source,
                              const Placement& placement) {
  if (!source.layout().server_of_slot.empty())
    return;  // The clients of a Redis Cluster already use hash tags.
  const auto used = used_commands(source);
  if (!used) return;
  std::string names;
  for (const UsedCommand& one : *used)
    if (const resp::Command* command = resp::find_command(one.name);
        command != nullptr && command->has(resp::Command::kScript | resp::Command::kOneGroup))
      names += (names.empty() ? "" : ", ") + one.name;
  if (names.empty() || !source.ask_keyspace()) return;
  const auto& databases = source.databases();
  warn_if_spread(arguments, "clients of " + source.name() + " run " + names,
                 {databases.begin(), databases.end()}, placement);
}

void warn_if_spread(const backup::Arguments& arguments, const std::string& evidence,
                    const std::set<uint64_t>& used, const Placement& placement) {
  std::string databases;
  for (const uint64_t of_source : used) {
    if (of_source >= kDatabases) continue;
    const uint8_t database = arguments.map.target_of(static_cast<uint8_t>(of_source));
    if (!placement.is_whole(database))
      databases += (databases.empty() ? "" : ", ") + std::to_string(database);
  }
  if (databases.empty()) return;
  arguments.warn(
      evidence + ", but this cluster spreads database " + databases +
      " over its nodes. There, these commands fail with CROSSSLOT unless their keys share a hash tag. "
      "A whole database has no such limit: import into one, as with --database 0:1, or create the cluster "
      "with --whole 0-15");
}

}  // namespace atolldb::tools::migration
