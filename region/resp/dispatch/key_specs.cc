#include "region/resp/dispatch/key_specs.h"

#include <algorithm>
#include <array>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {
namespace key_table {
namespace {

using enum KeySpec::Use;
using enum KeySpec::Find;

constexpr uint16_t kReads = kRO | kAccess, kChanges = kRW | kAccess | kUpdate, kReplaces = kOW | kUpdate,
                   kTakes = kRW | kAccess | kDelete;

struct Entry {
  const char* names;  // separated by spaces
  KeySpec specs[3];
};

// A command that is not listed reads or changes the keys of its row, depending on its flag kWrite.
constexpr KeySpec kOfRead[] = {{kReads}}, kOfWrite[] = {{kChanges}};
constexpr Entry kEntries[] = {
    {"exists hexists hlen hstrlen llen memory object scard sismember strlen touch type watch xlen zcard",
     {{kRO}}},
    {"mset psetex restore setex", {{kReplaces}}},
    {"msetnx setnx", {{kOW | kInsert}}},
    {"del unlink", {{kRM | kDelete}}},
    {"bitfield set", {{kChanges | kVariable}}},
    {"blpop brpop bzpopmax bzpopmin getdel hgetdel lpop rpop spop zpopmax zpopmin", {{kTakes}}},
    {"append hsetnx linsert lpush lpushx pfadd rpush rpushx sadd xgroup|create xgroup|createconsumer",
     {{kRW | kInsert}}},
    {"hdel lrem ltrim srem xautoclaim xdel xgroup|delconsumer xgroup|destroy xtrim zrem zremrangebylex "
     "zremrangebyrank zremrangebyscore",
     {{kRW | kDelete}}},
    {"expire expireat geoadd hexpire hexpireat hmset hpersist hpexpire hpexpireat hset hsetex lset persist "
     "pexpire pexpireat setrange xack xadd xclaim xgroup xsetid zadd",
     {{kRW | kUpdate}}},

    {"blmove brpoplpush lmove rpoplpush smove", {{kTakes, one, 1}, {kRW | kInsert, one, 2}}},
    {"rename", {{kTakes, one, 1}, {kReplaces, one, 2}}},
    {"renamenx", {{kTakes, one, 1}, {kOW | kInsert, one, 2}}},
    {"copy", {{kReads, one, 1}, {kReplaces, one, 2}}},
    {"geosearchstore zrangestore", {{kReplaces, one, 1}, {kReads, one, 2}}},
    {"sdiffstore sinterstore sunionstore", {{kReplaces, one, 1}, {kReads, rest, 2}}},
    {"pfmerge", {{kRW | kAccess | kInsert, one, 1}, {kReads, rest, 2}}},
    {"bitop", {{kReplaces, one, 2}, {kReads, rest, 3}}},

    {"sintercard zdiff zinter zintercard zunion", {{kReads, counted, 1}}},
    {"zdiffstore zinterstore zunionstore", {{kReplaces, one, 1}, {kReads, counted, 2}}},
    {"lmpop zmpop", {{kTakes, counted, 1}}},
    {"blmpop bzmpop", {{kTakes, counted, 2}}},
    {"eval evalsha", {{kChanges, counted, 2}}},
    {"eval_ro evalsha_ro", {{kReads, counted, 2}}},

    {"sort", {{kReads, one, 1}, {kReplaces, one, 2, "STORE"}}},
    {"georadius", {{kReads, one, 1}, {kReplaces, one, 6, "STORE"}, {kReplaces, one, 6, "STOREDIST"}}},
    {"georadiusbymember", {{kReads, one, 1}, {kReplaces, one, 5, "STORE"}, {kReplaces, one, 5, "STOREDIST"}}},
    {"xread", {{kReads, half, 1, "STREAMS"}}},
    {"xreadgroup", {{kChanges, half, 1, "STREAMS"}}},
};

std::span<const KeySpec> listed_for(const Bytes& name) {
  for (const Entry& entry : kEntries)
    if ((" " + Bytes(entry.names) + " ").find(" " + name + " ") != Bytes::npos)
      return {entry.specs, std::ranges::find(entry.specs, 0, &KeySpec::use)};
  return {};
}

// Returns how many arguments after this option are names that the user chooses, and may look like options.
size_t names_after(BytesView option, size_t remaining) {
  if (equals(option, "streams")) return remaining;
  if (equals(option, "group")) return 2;
  constexpr std::array kWithName{"by", "get", "store", "storedist"};
  return std::ranges::any_of(kWithName, [&](const char* name) { return equals(option, name); }) ? 1 : 0;
}

}  // namespace
}  // namespace key_table

std::span<const KeySpec> key_specs_of(const Command& command, const char* subcommand) {
  if (subcommand != nullptr) {
    const auto own = key_table::listed_for(Bytes(command.name) + "|" + subcommand);
    return own.empty() && !equals(subcommand, "help") ? command.keys : own;
  }
  const auto listed = key_table::listed_for(command.name);
  if (!listed.empty() || command.first_key == 0) return listed;
  return (command.flags & Command::kWrite) != 0 ? key_table::kOfWrite : key_table::kOfRead;
}

std::optional<size_t> find_option_value(std::span<const BytesView> words, size_t at, const char* name) {
  std::optional<size_t> value;
  for (; at + 1 < words.size(); at += 1 + key_table::names_after(words[at], words.size() - at))
    if (equals(words[at], name)) value = at + 1;
  return value;
}

KeyRange find_keys(const Command& command, const KeySpec& spec, std::span<const BytesView> words) {
  using enum KeySpec::Find;
  const size_t size = words.size();
  if (spec.find == row) {
    const int64_t last = command.last_key < 0 ? std::ssize(words) + command.last_key : command.last_key;
    return {static_cast<size_t>(command.first_key),
            static_cast<size_t>(std::clamp<int64_t>(last + 1, 0, std::ssize(words))),
            static_cast<size_t>(std::max(1, command.key_step))};
  }
  const size_t at =
      spec.keyword == nullptr ? spec.at : find_option_value(words, spec.at, spec.keyword).value_or(size);
  if (at >= size) return {};
  if (spec.find == half) return {at, at + (size - at) / 2, 1, (size - at) % 2 != 0};
  if (spec.find != counted) return {at, spec.find == one ? at + 1 : size};
  const int64_t named = parse_number(words[at]).value_or(-1);
  const auto count = std::clamp<int64_t>(named, 0, static_cast<int64_t>(size - at - 1));
  return {at + 1, at + 1 + static_cast<size_t>(count), 1, count != named};
}

}  // namespace atolldb::resp
