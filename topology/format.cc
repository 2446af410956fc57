#include "topology/format.h"

#include <algorithm>
#include <charconv>
#include <sstream>
#include <tuple>

#include "crdt/base/ensure.h"
#include "crdt/base/printable.h"
#include "topology/places.h"

namespace atolldb::topology {
namespace {

void write_head(std::ostream& out, const Topology& t) {
  out << "[cluster]\n"
      << "name = \"" << t.cluster << "\"\n"
      << "seed = \"" << hex_word(t.placement.seed.k0) << hex_word(t.placement.seed.k1) << "\"\n"
      << "partitions = " << t.placement.partitions << "\n"
      << "strict_disks = " << (t.strict_disks ? "true" : "false") << "\n\n"
      << "[defaults]\n"
      << "durability = \"" << (t.durability == Durability::strict ? "strict" : "periodic") << "\"\n"
      << "outbox_bytes_max = " << t.outbox_bytes_max << "\n"
      << "memtable_bytes = " << t.memtable_bytes << "\n";
}

void write_region(std::ostream& out, const Region& region, bool defaults) {
  const Region usual;
  const uint32_t majority = region.n / 2 + 1;
  out << "\n[[region]]\n"
      << "name = \"" << region.name << "\"\n";
  if (defaults || region.n != usual.n) out << "n = " << region.n << "\n";
  if (defaults || region.r != majority) out << "r = " << region.r << "\n";
  if (defaults || region.w != majority) out << "w = " << region.w << "\n";
}

void write_node(std::ostream& out, const Region& region, const Node& node) {
  for (const Address* other : {&node.http, &node.peer, &node.client, &node.ring})
    ensure(other->host == node.resp.host, "a node has one address");
  out << "\n[[node]]\n"
      << "name = \"" << node.name << "\"\n"
      << "number = " << raw(node.number) << "\n"
      << "region = \"" << region.name << "\"\n";
  if (!node.zone.empty()) out << "zone = \"" << node.zone << "\"\n";
  out << "address = \"" << node.resp.host << "\"\n"
      << "ports = { resp = " << node.resp.port << ", http = " << node.http.port
      << ", peer = " << node.peer.port << ", client = " << node.client.port << ", ring = " << node.ring.port
      << " }\n"
      << "public_key = \"" << node.public_key << "\"\n";
}

void write_link(std::ostream& out, const Topology& t, const Link& link) {
  out << "\n[[link]]\n"
      << "between = [\"" << t.region(link.a).name << "\", \"" << t.region(link.b).name << "\"]\n";
  if (link.delay_ms != 0) out << "delay_ms = " << link.delay_ms << "\n";
  if (link.bytes_per_second_max != 0) out << "bytes_per_second_max = " << link.bytes_per_second_max << "\n";
}

std::string write(const Topology& topology, bool defaults) {
  std::ostringstream out;
  write_head(out, topology);
  for (const Region& region : topology.regions)
    if (!is_gone(region)) write_region(out, region, defaults);
  for (const Region& region : topology.regions) {
    for (const NodeNumber number : region.nodes) {
      const Node* node = topology.find(number);
      ensure(node != nullptr, "a region's nodes are in the topology");
      write_node(out, region, *node);
    }
  }
  for (const Link& link : topology.links) write_link(out, topology, link);
  return out.str();
}

}  // namespace

std::string format(const Topology& topology) { return write(topology, true); }

std::string format_to_edit(const Topology& topology) { return write(topology, false); }

std::string format(const Region& region, const Node& node) {
  std::ostringstream out;
  write_node(out, region, node);
  return out.str();
}

constexpr std::string_view kHighestNumber = "# Nodes have left this cluster. New nodes need numbers above ";

std::string format_highest_number(NodeNumber number) {
  return std::string(kHighestNumber) + std::to_string(raw(number)) + ".\n";
}

NodeNumber find_highest_number(std::string_view file) {
  const size_t comment = file.find(kHighestNumber);
  if (comment == std::string_view::npos) return {};
  const std::string_view rest = file.substr(comment + kHighestNumber.size());
  uint16_t number = 0;
  std::from_chars(rest.data(), rest.data() + rest.size(), number);
  return NodeNumber{number};
}

uint64_t hash_of(const Topology& topology) {
  Topology sorted = topology;
  for (Region& region : sorted.regions) std::ranges::sort(region.nodes);
  for (Link& link : sorted.links) std::tie(link.a, link.b) = std::minmax({link.a, link.b});
  std::ranges::sort(sorted.links, {}, [](const Link& link) { return std::tuple(link.a, link.b); });
  return siphash24(topology.placement.seed, format(sorted));
}

}  // namespace atolldb::topology
