#include "tools/atoll/base/examples.h"

#include <CLI/CLI.hpp>
#include <array>
#include <string_view>

namespace atolldb::tools {
namespace {

struct Example {
  std::string_view command;
  std::string_view arguments;
};

constexpr auto kExamples = std::to_array<Example>({
    {"atoll", "dev up"},
    {"atoll", "set greeting hello --region eu"},
    {"atoll", "status -t /etc/atoll/topology.toml"},
    {"atoll get", "greeting"},
    {"atoll get", "photo --raw --region us > photo.jpg"},
    {"atoll set", "greeting hello --region eu"},
    {"atoll set", "login:42 alice --expires-in 30m"},
    {"atoll set", "photo - < photo.jpg"},
    {"atoll siblings", "greeting"},
    {"atoll del", "greeting visits"},
    {"atoll expire", "greeting 2h"},
    {"atoll persist", "greeting"},
    {"atoll ttl", "greeting"},
    {"atoll incr", "visits"},
    {"atoll incr", "visits 10"},
    {"atoll decr", "stock 3"},
    {"atoll sadd", "tags red green"},
    {"atoll srem", "tags green"},
    {"atoll smembers", "tags"},
    {"atoll hset", "user:1 name Ada city London"},
    {"atoll hget", "user:1 name"},
    {"atoll hdel", "user:1 city"},
    {"atoll hgetall", "user:1"},
    {"atoll hincrby", "user:1 logins 1"},
    {"atoll incrbyfloat", "balance 0.25"},
    {"atoll hincrbyfloat", "user:1 balance -1.5"},
    {"atoll zadd", "board 120 ada 95.5 bob"},
    {"atoll zincrby", "board 10 ada"},
    {"atoll zrem", "board bob"},
    {"atoll zscore", "board ada"},
    {"atoll zrank", "board ada --reverse"},
    {"atoll zcard", "board"},
    {"atoll zrange", "board 0 9 --reverse"},
    {"atoll zrange", "board --min 100 --max '(200' --limit 10"},
    {"atoll zpopmin", "board"},
    {"atoll zpopmax", "board 3"},
    {"atoll lpush", "jobs first second"},
    {"atoll rpush", "jobs last"},
    {"atoll lpop", "jobs"},
    {"atoll rpop", "jobs 10"},
    {"atoll llen", "jobs"},
    {"atoll lrange", "jobs"},
    {"atoll lrange", "jobs -10 -1"},
    {"atoll lindex", "jobs 0"},
    {"atoll lset", "jobs -1 replaced"},
    {"atoll lrem", "jobs 0 cancelled"},
    {"atoll ltrim", "jobs 0 999"},
    {"atoll keys", "'user:*'"},
    {"atoll keys", "--type set --count"},
    {"atoll status", "-t /etc/atoll/topology.toml"},
    {"atoll digest", "--wait 30"},
    {"atoll hot", "--region eu --count 20"},
    {"atoll inspect", "greeting"},
    {"atoll conflicts", "--open --prefix cart:"},
    {"atoll conflicts", "--count"},
    {"atoll conflicts show", "ID"},
    {"atoll conflicts restore", "ID"},
    {"atoll conflicts restore", "ID --as greeting:old --yes"},
    {"atoll conflicts drop", "ID"},
    {"atoll conflicts drop", "--older 7d --yes"},
    {"atoll conflicts resolve", "greeting"},
    {"atoll conflicts resolve", "user:1 --field city --value Paris"},
    {"atoll topology", "show > new.toml"},
    {"atoll topology", "plan new.toml"},
    {"atoll topology", "apply new.toml"},
    {"atoll topology check", "new.toml"},
    {"atoll topology show", "-t /etc/atoll/topology.toml > new.toml"},
    {"atoll topology plan", "-t /etc/atoll/topology.toml new.toml"},
    {"atoll topology apply", "-t /etc/atoll/topology.toml new.toml --rate 50"},
    {"atoll topology apply", "--resume"},
    {"atoll topology keygen", "--out node.key"},
    {"atoll topology init", "shop --regions eu,us --address '{node}.example.com'"},
    {"atoll kubernetes", "shop --regions eu,us --image registry.example.com/atoll:1"},
    {"atoll kubernetes", "shop --nodes 4"},
    {"atoll access", "init"},
    {"atoll access", "add shop --write 'shop:*'"},
    {"atoll access init", "--file /etc/atoll/access.toml"},
    {"atoll access add", "shop --write 'shop:*'"},
    {"atoll access add", "chat --publish 'room:*' --subscribe 'room:*'"},
    {"atoll access add", "prometheus --may status"},
    {"atoll access remove", "shop --secret 1"},
    {"atoll access remove", "shop"},
    {"atoll access limit", "shop --requests-per-second 1000 --connections 50"},
    {"atoll access limit", "shop --requests-per-second none"},
    {"atoll access list", "--file /etc/atoll/access.toml"},
    {"atoll access check", "/etc/atoll/access.toml"},
    {"atoll access import", "users.acl"},
    {"atoll node", "init"},
    {"atoll node init", "eu-1 --region eu --cluster shop --address 10.1.0.1"},
    {"atoll node out", "eu-3"},
    {"atoll node in", "eu-3 --rate 50"},
    {"atoll node hold", "eu-3 --for 2h"},
    {"atoll dev", "up"},
    {"atoll dev", "kill ap"},
    {"atoll dev", "down --wipe"},
    {"atoll dev up", "--regions eu,us --nodes 1 --wan-delay 80ms"},
    {"atoll dev status", "--json"},
    {"atoll dev kill", "ap"},
    {"atoll dev kill", "eu-2"},
    {"atoll dev start", "ap"},
    {"atoll dev cut", "eu us"},
    {"atoll dev cut", "--link eu us"},
    {"atoll dev heal", "eu us"},
    {"atoll dev add", "sa"},
    {"atoll dev remove", "eu --dead"},
    {"atoll dev down", "--wipe"},
    {"atoll bench", "--region eu --mix get=90,set=10 --seconds 30"},
    {"atoll drill", "--in-flight 2 --limit 3000"},
    {"atoll drill members", "--only 'add two nodes' --megabytes 100"},
    {"atoll backup", "--to /backups/shop"},
    {"atoll backup", "--to /backups/shop --every 5m --keep 14d"},
    {"atoll backup", "--to - | rclone rcat remote:shop.jsonl.zst"},
    {"atoll backup list", "/backups/shop --newer-than 15m"},
    {"atoll backup verify", "/backups/shop"},
    {"atoll restore", "/backups/shop"},
    {"atoll restore", "/backups/shop --before 2026-12-25T21:40Z --prefix cart: --dry-run"},
    {"atoll export", "--prefix cart: > carts.jsonl"},
    {"atoll export", "--from /backups/shop --before 2h"},
    {"atoll import", "dump.rdb"},
    {"atoll import", "redis://old-host:6379 --check-commands"},
    {"atoll import", "rediss://reader@old-host:6380 --password-from password.txt --follow"},
    {"atoll import", "carts.jsonl"},
    {"atoll shell", "-t /etc/atoll/topology.toml"},
    {"atoll shell", "< commands.txt"},
});

}  // namespace

void add_examples(CLI::App& command, const std::string& path) {
  std::string lines;
  for (const Example& example : kExamples)
    if (example.command == path)
      lines.append("  ").append(path).append(" ").append(example.arguments) += '\n';
  if (!lines.empty()) command.footer("Examples:\n" + lines + "\n" + command.get_footer());
  for (CLI::App* sub : command.get_subcommands([](const CLI::App*) { return true; }))
    add_examples(*sub, path + " " + sub->get_name());
}

}  // namespace atolldb::tools
