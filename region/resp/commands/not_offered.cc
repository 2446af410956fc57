// The Redis commands that Atoll does not support, each with the reason that its error reply gives.
// docs/reference/redis.md has the same table, and a test compares the two.

#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

struct NotOffered {
  BytesView names;  // A space follows each name.
  const char* why;
};

constexpr NotOffered kNotOffered[] = {
    {"restore-asking migrate ", "a node does not connect to other servers; use DUMP and RESTORE"},
    {"swapdb ", "a key's database decides which nodes store it, so a swap would have to move every key"},
    {"fcall fcall_ro function ", "Redis functions are not implemented; use EVAL instead"},
    {"debug lolwut pfdebug pfselftest ", "these commands are specific to redis-server"},
    {"bgrewriteaof bgsave save lastsave shutdown sync psync replconf replicaof slaveof failover ",
     "persistence, replication and failover are automatic; atoll status shows their state"},
    {"latency commandlog ", "use SLOWLOG, or the latency statistics at /metrics on the HTTP port"},
    // These are unsupported subcommands of supported commands.
    {"acl|load ", "nodes read no ACL file; use atoll access import"},
    {"client|pause client|unpause ", "a failover does not need clients to pause"},
    {"cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|count-failure-reports "
     "cluster|delslots "
     "cluster|delslotsrange cluster|failover cluster|flushslots cluster|forget cluster|links cluster|meet "
     "cluster|replicate cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot ",
     "slots follow their coordinators; use atoll status and atoll topology apply"},
    {"cluster|countkeysinslot cluster|getkeysinslot ", "keys are not indexed by slot; use SCAN"},
    {"config|rewrite ", "change settings in the topology file or in the node's settings file"},
    {"memory|doctor memory|malloc-stats memory|purge memory|stats ",
     "memory statistics are at /metrics on the HTTP port"},
    {"module|load module|loadex module|unload ", "modules are not implemented"},
    {"object|freq object|idletime object|refcount ", "Atoll keeps no exact access statistics"},
    {"script|debug ", "a node cannot pause for a debugger; debug the script on a redis-server"},
};

// Libraries and tools send these commands to learn what a server has, and expect the error of a Redis server
// without the feature. An empty text stands for the error about an unknown command.
constexpr std::pair<BytesView, BytesView> kProbes[] = {
    {"function latency commandlog lolwut ", ""},
    {"debug ", "DEBUG command not allowed."},
    {"module|load module|loadex module|unload ", "MODULE command not allowed."},
    {"object|freq ", "An LFU maxmemory policy is not selected, access frequency not tracked."}};

// A command with the flag kAdmin has every use but kMovesData, and needs no entry.
constexpr std::pair<BytesView, int> kCommandUses[] = {
    {"bgrewriteaof bgsave debug failover module psync replicaof save shutdown slaveof sync ", kServesTools},
    {"cluster latency ", kServesTools},
    {"migrate ", kMovesData},
    {"restore-asking swapdb ", kMovesData},
    {"commandlog lastsave memory replconf ", kServesTools}};

bool lists_command(BytesView names, BytesView name) {
  return Bytes(" ").append(names).find(Bytes(" ").append(lower(name)).append(" ")) != Bytes::npos;
}

}  // namespace

const char* why_not_offered(BytesView name) {
  for (const NotOffered& row : kNotOffered)
    if (lists_command(row.names, name)) return row.why;
  return nullptr;
}

Failure refusal_of_command(BytesView name, BytesView unknown, BytesView why) {
  const Bytes reason = Bytes(" (not offered: ").append(why).append(")");
  for (const auto& [names, text] : kProbes)
    if (lists_command(names, name)) return {ErrorCode::other, Bytes(text.empty() ? unknown : text) + reason};
  return {ErrorCode::not_offered, Bytes(unknown) + reason};
}

bool has_use(BytesView name, CommandUse use) {
  for (const auto& [names, uses] : kCommandUses)
    if (lists_command(names, name)) return (uses & use) != 0 && name.find(' ') == BytesView::npos;
  const Command* command = find_command(name);
  return command != nullptr && command->has(kAdmin) && use != kMovesData;
}

}  // namespace atolldb::resp
