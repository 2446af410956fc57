// `atoll keys` lists the keys of a region.

#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "crdt/base/glob.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/shell_state.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/partition_walk.h"
#include "tools/atoll/connect/topology_in_use.h"

namespace atolldb::tools {
namespace {

struct KeysAsked {
  std::string pattern = "*", type;
  bool types = false, count = false;
  Whom whom;
};

void print_key(const Globals& globals, const KeysAsked& asked, const Bytes& key, const Bytes& type) {
  if (globals.json) {
    nlohmann::ordered_json one;
    put_bytes(one, "key", key);
    one["type"] = type;
    std::cout << one.dump() << "\n";
    return;
  }
  if (asked.types) std::cout << type << "\t";
  std::cout << item_line(key);
}

int list_keys(const Globals& globals, const KeysAsked& asked) {
  const auto known = load_cluster_for(globals, asked.whom);
  if (!known) return report("keys", known.error());
  const auto client = known->open_client(options_for(asked.whom));
  if (!client) return report("keys", client.error());
  uint64_t found = 0;
  const auto take = [&](region::Response&& page) -> Status {
    for (size_t i = 0; i + 1 < page.values.size(); i += 2) {
      const Bytes &key = page.values[i], &type = page.values[i + 1];
      if ((!asked.type.empty() && type != asked.type) || !matches(asked.pattern, key)) continue;
      ++found;
      if (!asked.count) print_key(globals, asked, key, type);
    }
    // The listing stops if the reader has closed the pipe, as `| head` does.
    return std::cout ? ok() : Status(Error{Errc::io, "standard output is closed"});
  };
  region::Request listing{.op = region::Op::keys};
  listing.key.move_to(asked.whom.database);
  const Status walked =
      walk_partitions(**client, known->topology().placement, (*client)->region(), listing, take);
  if (!walked) return report("keys", walked.error());
  if (asked.count) std::cout << found << "\n";
  return 0;
}

}  // namespace

void register_key_list(CLI::App& app, Globals& globals) {
  CLI::App& command = add_command(app, globals, "keys", "List the keys of a region, one per line, unsorted");
  const auto asked = std::make_shared<KeysAsked>();
  command
      .add_option("PATTERN", asked->pattern,
                  "Only keys that match this glob pattern, such as 'user:*'; supports *, ? and [a-z]")
      ->capture_default_str();
  command
      .add_option("--type", asked->type, "Only keys of this type; map means hash, and zset means sorted set")
      ->check(CLI::IsMember({"string", "set", "map", "zset", "list", "stream"}));
  command.add_flag("--types", asked->types, "Print the type and a tab before each key");
  command.add_flag("--count", asked->count, "Print only the number of keys");
  command.add_option("--region", asked->whom.region,
                     "Send the requests to this region (default: the nearest region)");
  command.add_option("--database", asked->whom.database, "The database number")
      ->check(CLI::Range(0, kDatabases - 1))
      ->default_str("0");
  command.callback([&globals, &command, asked] {
    if (globals.shell != nullptr && command.count("--region") == 0)
      asked->whom.region = globals.shell->region;
    globals.exit_status = list_keys(globals, *asked);
  });
}

}  // namespace atolldb::tools
