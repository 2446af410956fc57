#pragma once
// The groups of commands, each in a file of its own.

#include <array>
#include <span>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// The rows name these constants without a prefix.
using enum Command::Flag;
using enum KeySpec::Purpose;

std::span<const Command> connection_commands();
std::span<const Command> client_commands();
std::span<const Command> cluster_commands();
std::span<const Command> sentinel_commands();
std::span<const Command> pubsub_commands();
std::span<const Command> server_commands();
std::span<const Command> memory_commands();
std::span<const Command> slowlog_commands();
std::span<const Command> key_commands();
std::span<const Command> copy_commands();
std::span<const Command> dump_commands();
std::span<const Command> sort_commands();
std::span<const Command> list_commands();
std::span<const Command> stream_commands();
std::span<const Command> blocking_commands();  // and the other pops from several keys
std::span<const Command> expiry_commands();
std::span<const Command> string_commands();
std::span<const Command> bitmap_commands();
std::span<const Command> hyperloglog_commands();
std::span<const Command> lcs_commands();
std::span<const Command> geo_commands();
std::span<const Command> set_commands();
std::span<const Command> hash_commands();
std::span<const Command> zset_commands();
std::span<const Command> zset_combining_commands();
std::span<const Command> transaction_commands();
std::span<const Command> script_commands();
std::span<const Command> wait_commands();
std::span<const Command> acl_commands();
std::span<const Command> atoll_commands();  // what Redis has no words for

inline constexpr std::array kCommandGroups{
    connection_commands, client_commands,  server_commands,         memory_commands,
    key_commands,        expiry_commands,  bitmap_commands,         hyperloglog_commands,
    lcs_commands,        geo_commands,     string_commands,         set_commands,
    hash_commands,       zset_commands,    zset_combining_commands, list_commands,
    blocking_commands,   stream_commands,  transaction_commands,    script_commands,
    acl_commands,        atoll_commands,   pubsub_commands,         copy_commands,
    dump_commands,       sort_commands,    wait_commands,           cluster_commands,
    slowlog_commands,    sentinel_commands};

}  // namespace atolldb::resp
