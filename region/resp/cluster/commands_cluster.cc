// The commands that only the cluster port has (docs/reference/cluster-port.md).

#include <algorithm>

#include "region/resp/cluster/redirects.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

using topology::SlotMap;

struct SlotRange {
  uint32_t first, last;
  size_t owner;
};

std::vector<SlotRange> slot_ranges(const Node& node) {
  std::vector<SlotRange> ranges;
  for (uint32_t slot = 0; slot < kSlots; ++slot) {
    const size_t owner = node.slot_map->routes[raw(topology::partition_for_slot(node.placement, slot))].owner;
    if (ranges.empty() || ranges.back().owner != owner) ranges.push_back({slot, slot, owner});
    ranges.back().last = slot;
  }
  return ranges;
}

std::vector<std::vector<SlotRange>> slot_ranges_by_member(const Node& node) {
  std::vector<std::vector<SlotRange>> ranges(node.slot_map->members.size());
  for (const SlotRange& range : slot_ranges(node)) ranges[range.owner].push_back(range);
  return ranges;
}

// A client that believed the map of a lonely node would send all its commands there.
template <void (*kWrite)(Call&)>
void unless_down(Call& call) {
  if (call.node.slot_map->is_down)
    return call.reply.error(
        "CLUSTERDOWN this node is starting, or is cut off from its region; ask another node");
  call.session.map_version = call.session.map_version_read = call.node.slot_map->version;
  kWrite(call);
}

void begin_slot_range(Writer& reply, uint32_t first, uint32_t last, size_t members) {
  reply.array(2 + members);
  reply.integer(first);
  reply.integer(last);
}

void write_slot_member(Writer& reply, const SlotMap::Member& member, BytesView id) {
  reply.array(4);
  reply.bulk(BytesView(member.address.host));
  reply.integer(member.address.port);
  reply.bulk(id);
  reply.map(0);
}

void cluster_slots(Call& call) {
  const SlotMap& map = *call.node.slot_map;
  const std::vector<SlotRange> ranges = slot_ranges(call.node);
  std::vector<Bytes> ids;
  // If one node owns all slots, clients need the addresses of the other nodes to survive its failure.
  std::vector<size_t> replicas;
  for (size_t i = 0; i < map.members.size(); ++i) {
    ids.push_back(member_id(call.node, map.members[i]));
    if (ranges.size() == 1 && i != ranges.front().owner && (i != 0 || !map.is_withdrawn))
      replicas.push_back(i);
  }
  // An empty range makes node-redis keep its connections to a parting node until their replies have arrived.
  const auto parting = std::span(map.parting).first(is_node_redis(call.session) ? map.parting.size() : 0);
  call.reply.array(ranges.size() + parting.size());
  for (const SlotRange& range : ranges) {
    begin_slot_range(call.reply, range.first, range.last, 1 + replicas.size());
    write_slot_member(call.reply, map.members[range.owner], ids[range.owner]);
    for (const size_t replica : replicas) write_slot_member(call.reply, map.members[replica], ids[replica]);
  }
  for (const SlotMap::Member& member : parting) {
    begin_slot_range(call.reply, 1, 0, 1);
    write_slot_member(call.reply, member, member_id(call.node, member));
  }
}

void write_shard(Call& call, const SlotMap::Member& member, std::span<const SlotRange> ranges,
                 bool is_online) {
  Writer& reply = call.reply;
  reply.map(2);
  reply.entry("slots").array(2 * ranges.size());
  for (const SlotRange& range : ranges) {
    reply.integer(range.first);
    reply.integer(range.last);
  }
  reply.entry("nodes").array(1);
  reply.map(call.session.endpoint.encrypted ? 8 : 7);
  reply.entry("id").bulk(member_id(call.node, member));
  reply.entry("port").integer(member.address.port);
  if (call.session.endpoint.encrypted) reply.entry("tls-port").integer(member.address.port);
  reply.entry("ip").bulk(BytesView(member.address.host));
  reply.entry("endpoint").bulk(BytesView(member.address.host));
  reply.entry("role").bulk(BytesView("master"));
  reply.entry("replication-offset").integer(0);
  reply.entry("health").bulk(BytesView(is_online ? "online" : "fail"));
}

void cluster_shards(Call& call) {
  const auto ranges = slot_ranges_by_member(call.node);
  const SlotMap& map = *call.node.slot_map;
  call.reply.array(ranges.size() + map.absent.size());
  for (size_t i = 0; i < ranges.size(); ++i)
    write_shard(call, map.members[i], ranges[i], i != 0 || !map.is_withdrawn);
  for (const SlotMap::Member& member : map.absent) write_shard(call, member, {}, false);
}

// There is no cluster bus, so its port is 0. The number of another node stands in for its configuration
// epoch. Absent nodes stay in the list, because Lettuce refuses a redirection to an address that its list
// lacks.
void cluster_nodes(Call& call) {
  const SlotMap& map = *call.node.slot_map;
  const auto ranges = slot_ranges_by_member(call.node);
  const auto describe = [&](const SlotMap::Member& member, const char* flags) {
    const uint64_t epoch = member.number == map.members.front().number ? map.epoch : raw(member.number);
    return member_id(call.node, member) + " " + host_and_port(member.address) + "@0 " + flags + " - 0 0 " +
           std::to_string(epoch);
  };
  std::string text;
  for (size_t i = 0; i < ranges.size(); ++i) {
    text += describe(map.members[i], i == 0 ? "myself,master" : "master") + " connected";
    for (const SlotRange& range : ranges[i])
      text += " " + std::to_string(range.first) +
              (range.last > range.first ? "-" + std::to_string(range.last) : "");
    text += "\n";
  }
  for (const SlotMap::Member& member : map.absent)
    text += describe(member, "master,fail") + " disconnected\n";
  call.reply.verbatim(text);
}

void cluster_info(Call& call) {
  const SlotMap& map = *call.node.slot_map;
  std::string text = map.is_down ? "cluster_state:fail\r\n" : "cluster_state:ok\r\n";
  const auto line = [&](const char* name, auto value) {
    text.append(name).append(":").append(std::to_string(value)).append("\r\n");
  };
  const auto ranges = slot_ranges_by_member(call.node);
  line("cluster_slots_assigned", kSlots);
  line("cluster_slots_ok", map.is_down ? 0 : kSlots);
  line("cluster_slots_pfail", 0);
  line("cluster_slots_fail", map.is_down ? kSlots : 0);
  line("cluster_known_nodes", map.members.size() + map.absent.size());
  line("cluster_size", std::ranges::count_if(ranges, [](const auto& owned) { return !owned.empty(); }));
  // At the end of a node's scan, GLIDE counts all its slots as scanned unless this epoch has changed.
  line("cluster_current_epoch", map.epoch);
  line("cluster_my_epoch", map.epoch);
  const Routed& routed = call.node.statistics->routed;
  line("atoll_commands_local", routed.local);
  line("atoll_commands_forwarded", routed.forwarded);
  line("atoll_commands_redirected", routed.redirected);
  call.reply.verbatim(text);
}

void cluster_keyslot(Call& call) { call.reply.integer(slot_of(call.words[2])); }

void cluster_myid(Call& call) { call.reply.bulk(member_id(call.node, call.node.slot_map->members.front())); }

void cluster_replicas(Call& call) {
  const auto is_meant = [&](const auto& member) { return member_id(call.node, member) == call.words[2]; };
  if (std::ranges::any_of(call.node.slot_map->members, is_meant) ||
      std::ranges::any_of(call.node.slot_map->absent, is_meant))
    return call.reply.array(0);
  call.reply.error("ERR Unknown node " + Bytes(call.words[2].substr(0, 128)));
}

// Some libraries send READONLY on every connection, so a stretched cluster accepts it and keeps its quorum.
template <uint8_t kReadQuorum>
void set_read_quorum(Call& call) {
  call.session.r = call.node.stretched ? uint8_t{0} : kReadQuorum;
  call.reply.ok();
}

void asking(Call& call) { call.reply.ok(); }

constexpr Subcommand kOfCluster[] = {{"info", 2, "", cluster_info},
                                     {"keyslot", 3, "<key>", cluster_keyslot},
                                     {"myid", 2, "", cluster_myid},
                                     {"myshardid", 2, "", cluster_myid},
                                     {"nodes", 2, "", unless_down<cluster_nodes>, kShowsSlots},
                                     {"replicas", 3, "<node-id>", cluster_replicas, kAdmin},
                                     {"shards", 2, "", unless_down<cluster_shards>, kShowsSlots},
                                     {"slaves", 3, "<node-id>", cluster_replicas, kAdmin},
                                     {"slots", 2, "", unless_down<cluster_slots>, kShowsSlots}};

constexpr Command kClusterCommands[] = {
    {"asking", 1, kClusterPort | kFast, kKeyless, "cluster", "Does nothing, because no node sends ASK.",
     asking},
    {"cluster", -2, kClusterPort, kKeyless, "cluster", "Shows which node of the region serves each slot.",
     run_subcommand, nullptr, kOfCluster},
    {"readonly", 1, kClusterPort | kFast | kSetsQuorum, kKeyless, "cluster",
     "Lets the connection read from one replica.", set_read_quorum<1>},
    {"readwrite", 1, kClusterPort | kFast | kSetsQuorum, kKeyless, "cluster",
     "Returns to the read quorum of the topology.", set_read_quorum<0>},
};

}  // namespace

std::span<const Command> cluster_commands() { return kClusterCommands; }

}  // namespace atolldb::resp
