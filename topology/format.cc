#include "topology/format.h"

#include <algorithm>
#include <charconv>
#include <sstream>
#include <tuple>

#include "crdt/base/ensure.h"
#include "crdt/base/printable.h"
#include "topology/databases.h"
#include "topology/places.h"
#include "topology/wording.h"

namespace atolldb::topology {
namespace {

// hash_of() covers the text that has no comments, so that text must stay the same in all versions.
void write_head(std::ostream& out, const Topology& t, bool has_comments) {
  const bool explains_limit = has_comments && t.outbox_bytes_max == kOutboxBytesByDisk;
  out << "[cluster]\n"
      << "name = \"" << t.cluster << "\"\n"
      << "seed = \"" << hex_word(t.placement.seed.k0) << hex_word(t.placement.seed.k1) << "\"\n"
      << format_placement(t.placement, t.first_format)
      << "strict_disks = " << (t.strict_disks ? "true" : "false") << "\n\n"
      << "[defaults]\n"
      << "durability = \"" << (t.durability == Durability::strict ? "strict" : "periodic") << "\"\n"
      << "outbox_bytes_max = " << t.outbox_bytes_max
      << (explains_limit ? "  # 1073741824 means a fifth of the disk, and at least 1 GiB.\n" : "\n")
      << "memtable_bytes = " << t.memtable_bytes << "\n";
  if (t.feed_hours != 0) out << "feed_hours = " << t.feed_hours << "\n";
  if (t.feed_bytes_max != kFeedBytesDefault) out << "feed_bytes_max = " << t.feed_bytes_max << "\n";
}

void write_region(std::ostream& out, const Region& region, bool defaults) {
  const Region usual;
  const uint32_t majority = region.n / 2 + 1;
  out << "\n[[region]]\n"
      << "name = \"" << region.name << "\"\n";
  if (defaults || region.n != usual.n) out << "n = " << region.n << "\n";
  if (defaults || region.r != majority) out << "r = " << region.r << "\n";
  if (defaults || region.w != majority) out << "w = " << region.w << "\n";
  if (region.stretched) out << "stretched = true\n";
  if (!region.home_zone.empty()) out << "home_zone = \"" << region.home_zone << "\"\n";
  if (region.zone_delay_ms != 0) out << "zone_delay_ms = " << region.zone_delay_ms << "\n";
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
  write_head(out, topology, !defaults);
  out << format_databases(topology.databases);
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

std::vector<uint32_t> whole_databases_in(const Placement& placement) {
  std::vector<uint32_t> whole;
  for (uint8_t database = 0; database < kDatabases; ++database)
    if (placement.is_whole(database)) whole.push_back(database);
  return whole;
}

std::string format_placement(const Placement& placement, uint8_t first_format) {
  std::string text = "partitions = " + std::to_string(placement.partitions) + "\n";
  if (!placement.by_slots) return text;
  return text + "placement = \"slots\"\nwhole_databases = [" +
         joined(whole_databases_in(placement), [](uint32_t one) { return std::to_string(one); }) + "]\n" +
         (first_format == 0 ? "" : "first_format = " + std::to_string(first_format) + "\n");
}

std::string describe_placement(const Placement& placement) {
  const std::string text = counted(placement.partitions, "partition") + ", placement by ";
  if (!placement.by_slots) return text + "hash";
  std::vector<std::string> ranges;
  for (uint8_t last = 0; last < kDatabases; ++last) {
    if (!placement.is_whole(last)) continue;
    const uint8_t first = last;
    while (last + 1 < kDatabases && placement.is_whole(last + 1)) ++last;
    ranges.push_back(std::to_string(first) + (last > first ? "-" + std::to_string(last) : ""));
  }
  return text + "slots, " +
         (ranges.empty() ? "no whole databases" : "whole databases " + joined(ranges, {}, ","));
}

std::string why_another_cluster(const Topology& cluster, const Topology& file) {
  if (cluster.is_stretched() != file.is_stretched())
    return std::string("the cluster was created ") + (cluster.is_stretched() ? "with" : "without") +
           " stretched = true, which cannot change: undo the edit, or copy the data into a new cluster "
           "(docs/operations/leaving.md#moving-to-another-cluster)";
  const Placement &has = cluster.placement, &found = file.placement;
  const std::string remedy =
      " of [cluster] stay for the cluster's life: undo the edit, or copy the data into a new cluster "
      "(docs/operations/backup.md#changing-the-placement)";
  if (has.by_slots == found.by_slots && has.whole_databases == found.whole_databases)
    return (cluster.first_format == file.first_format ? "name, seed and partitions"
                                                      : "first_format, name, seed and partitions") +
           remedy;
  return "found " + describe_placement(found) + "; expected " + describe_placement(has) +
         ". The keys placement and whole_databases" + remedy;
}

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
