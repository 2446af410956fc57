#include "topology/change.h"

#include <algorithm>
#include <array>
#include <utility>

#include "topology/databases.h"
#include "topology/format.h"
#include "topology/places.h"
#include "topology/region_placement.h"
#include "topology/ring.h"
#include "topology/ring_needs.h"

namespace atolldb::topology {
namespace {

struct Door {
  const char* name;
  Address Node::*address;
};
constexpr std::array<Door, 5> kDoors{{{"resp", &Node::resp},
                                      {"http", &Node::http},
                                      {"peer", &Node::peer},
                                      {"client", &Node::client},
                                      {"ring", &Node::ring}}};

std::string zone_or_none(const std::string& zone) { return zone.empty() ? "none" : zone; }

class Comparison {
 public:
  Comparison(const Topology& from, const Topology& to) : from_(from), to_(to) {}

  Change run() {
    compare_cluster();
    for (const RegionId id : present_regions(from_)) compare_region(from_.region(id));
    for (size_t i = from_.regions.size(); i < to_.regions.size(); ++i)
      done("adds region " + to_.regions[i].name);
    for (const Node& node : to_.nodes) compare_node(node);
    for (const Node& node : from_.nodes)
      if (to_.find(node.number) == nullptr) done("removes node " + node.name);
    return std::move(out_);
  }

 private:
  void done(std::string&& what) { out_.done.push_back(std::move(what)); }
  void refuse(std::string&& why) { out_.refused.push_back(std::move(why)); }
  void compare(const std::string& name, const std::string& before, const std::string& after) {
    if (before != after) done(name + " " + after + ", was " + before);
  }

  void compare_cluster() {
    if (from_.digest != to_.digest) refuse(why_another_cluster(from_, to_));
    const auto durability = [](const Topology& t) {
      return t.durability == Durability::strict ? "strict" : "periodic";
    };
    compare("durability", durability(from_), durability(to_));
    compare("strict_disks", from_.strict_disks ? "true" : "false", to_.strict_disks ? "true" : "false");
    compare("outbox_bytes_max", std::to_string(from_.outbox_bytes_max), std::to_string(to_.outbox_bytes_max));
    compare("memtable_bytes", std::to_string(from_.memtable_bytes), std::to_string(to_.memtable_bytes));
    compare("feed_hours", std::to_string(from_.feed_hours), std::to_string(to_.feed_hours));
    compare("feed_bytes_max", std::to_string(from_.feed_bytes_max), std::to_string(to_.feed_bytes_max));
    for (uint8_t database = 0; database < kDatabases; ++database)
      compare("database " + std::to_string(database) + ":", describe_database(settings_of(from_, database)),
              describe_database(settings_of(to_, database)));
  }

  void compare_region(const Region& before) {
    if (!has_region(to_, before.id)) return done("removes region " + before.name);
    const Region& after = to_.region(before.id);
    compare("region " + before.name + ":", quorums_of(before), quorums_of(after));
    compare("home_zone", zone_or_none(before.home_zone), zone_or_none(after.home_zone));
    compare("zone_delay_ms", std::to_string(before.zone_delay_ms), std::to_string(after.zone_delay_ms));
    if (from_.digest != to_.digest) return;
    const Ring old_ring(from_, before.id), new_ring(to_, before.id);
    if (placement_of(from_, before.id, old_ring) == placement_of(to_, before.id, new_ring)) return;
    const uint32_t percent = moved_percent(before.id, new_ring);
    done("region " + before.name + ": " +
         (percent > 0 ? std::to_string(percent) + " % of its data moves to nodes that do not have it"
          : quorums_of(before) != quorums_of(after)
              ? std::string("its data is read and written by other quorums")
              : std::string("its nodes are asked in another order")));
  }

  // Returns the percentage of the new ring's replicas that must be copied to another node, rounded up.
  uint32_t moved_percent(RegionId region, const Ring& new_ring) const {
    const size_t replicas = to_.placement.partitions * new_ring.replicas(PartitionId{0}).size();
    size_t moved = 0;
    for (const auto& [node, partitions] : find_newcomers(from_, to_, region)) moved += partitions;
    return static_cast<uint32_t>((moved * 100 + replicas - 1) / replicas);
  }

  void compare_node(const Node& node) {
    const std::string name = "node " + node.name;
    const Node* before = from_.find(node.number);
    if (before == nullptr) return done("adds " + name + " to region " + to_.region(node.region).name);
    if (before->name != node.name)
      done("node " + before->name + " is called " + node.name +
           ": right only if it is the same machine, or one that replaces it");
    for (const Door& door : kDoors)
      compare(name + ": " + door.name, (before->*door.address).text(), (node.*door.address).text());
    compare(name + ": zone", zone_or_none(before->zone), zone_or_none(node.zone));
    if (before->public_key != node.public_key) done(name + ": another public key");
  }

  const Topology& from_;
  const Topology& to_;
  Change out_;
};

}  // namespace

Change change_of(const Topology& from, const Topology& to) {
  const auto placed = in_places_of(from, to);
  if (!placed) return {{}, {placed.error().message}};
  return Comparison(from, *placed).run();
}

}  // namespace atolldb::topology
