#include "topology/reverts.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "topology/databases.h"
#include "topology/places.h"

namespace atolldb::topology {
namespace {

// Every setting of a topology under a key that stays the same when a node is renamed.
class FlatSettings {
 public:
  struct Setting {
    std::string value;
    std::string name;  // for people
  };

  explicit FlatSettings(const Topology& topology) {
    add("durability", topology.durability == Durability::strict ? "strict" : "periodic");
    add("strict_disks", topology.strict_disks ? "true" : "false");
    add("outbox_bytes_max", std::to_string(topology.outbox_bytes_max));
    add("memtable_bytes", std::to_string(topology.memtable_bytes));
    add("feed_hours", std::to_string(topology.feed_hours));
    add("feed_bytes_max", std::to_string(topology.feed_bytes_max));
    for (uint8_t database = 0; database < kDatabases; ++database)
      add("database " + std::to_string(database), describe_database(settings_of(topology, database)));
    for (const Region& region : topology.regions) {
      if (is_gone(region)) continue;
      add_region(region);
      for (const Region& other : topology.regions)
        if (region.id < other.id && !is_gone(other))
          add_link(region, other, topology.link(region.id, other.id));
    }
    for (const Node& node : topology.nodes) add_node(node);
  }

  const std::map<std::string, Setting>& all() const { return settings_; }
  std::optional<std::string> value_of(const std::string& key) const {
    const auto found = settings_.find(key);
    return found == settings_.end() ? std::nullopt : std::optional(found->second.value);
  }

 private:
  void add(const std::string& name, std::string value) { settings_[name] = {std::move(value), name}; }

  void add_region(const Region& region) {
    add("n of region " + region.name, std::to_string(region.n));
    add("r of region " + region.name, std::to_string(region.r));
    add("w of region " + region.name, std::to_string(region.w));
    if (!region.stretched) return;
    add("home_zone", region.home_zone);
    add("zone_delay_ms", std::to_string(region.zone_delay_ms));
  }

  void add_link(const Region& a, const Region& b, const Link* link) {
    const std::string of = " of the link between " + a.name + " and " + b.name;
    add("delay_ms" + of, std::to_string(link == nullptr ? 0 : link->delay_ms));
    add("bytes_per_second_max" + of, std::to_string(link == nullptr ? 0 : link->bytes_per_second_max));
  }

  void add_node(const Node& node) {
    const auto add_field = [&](const std::string& field, std::string value) {
      settings_[field + " " + std::to_string(raw(node.number))] = {std::move(value),
                                                                   field + " of node " + node.name};
    };
    add_field("removal", "");
    add_field("name", node.name);
    add_field("zone", node.zone);
    add_field("address", node.resp.host);
    add_field("resp port", std::to_string(node.resp.port));
    add_field("http port", std::to_string(node.http.port));
    add_field("peer port", std::to_string(node.peer.port));
    add_field("client port", std::to_string(node.client.port));
    add_field("ring port", std::to_string(node.ring.port));
    add_field("public_key", node.public_key);
  }

  std::map<std::string, Setting> settings_;
};

// The settings of `topology` that are different in `other`. A node that `other` lacks counts once, as its
// "removal".
std::map<std::string, FlatSettings::Setting> differing_settings(const Topology& topology,
                                                                const FlatSettings& other) {
  auto settings = FlatSettings(topology).all();
  std::erase_if(settings, [&](const auto& setting) {
    const auto value = other.value_of(setting.first);
    return value ? *value == setting.second.value : !setting.first.starts_with("removal ");
  });
  return settings;
}

uint64_t hash_of_setting(const Topology& topology, const std::string& key, const std::string& value) {
  return siphash24(topology.placement.seed, key + "=" + value);
}

// Returns whether `next` fails to record that it replaces the value which the setting has in `now`.
bool lacks_record_of(const std::string& key, const Revision& now, const Revision& next) {
  const uint64_t hash = hash_of_setting(now.file, key, FlatSettings(now.file).all().at(key).value);
  const auto before = std::ranges::find(now.replaced, hash), after = std::ranges::find(next.replaced, hash);
  if (after == next.replaced.end()) return true;
  if (before == now.replaced.end() || hash == now.replaced.back()) return false;
  // An earlier change has replaced the same value. A new record would have overtaken the later entries.
  return std::find_first_of(next.replaced.begin(), after, before, now.replaced.end()) == after;
}

}  // namespace

bool was_removed(const Revision& now, const std::string& node) {
  return std::ranges::count(now.replaced, hash_of_setting(now.file, "member", node)) > 0;
}

bool drops_feed_unknowingly(const Revision& now, const Revision& next) {
  if (next.number != now.number + 1 || !now.file.has_feed_settings() || next.file.has_feed_settings())
    return false;
  return lacks_record_of(now.file.feed_hours != 0 ? "feed_hours" : "feed_bytes_max", now, next);
}

bool drops_databases_unknowingly(const Revision& now, const Revision& next) {
  if (next.number != now.number + 1 || now.file.databases.empty()) return false;
  const auto is_unrecorded = [&](const DatabaseSettings& one) {
    return lacks_record_of("database " + std::to_string(one.number), now, next);
  };
  if (next.file.databases.empty() && is_unrecorded(now.file.databases.front())) return true;
  return std::ranges::any_of(now.file.databases, [&](const DatabaseSettings& one) {
    return one.evicts_volatile && !next.file.spares_keys_without_ttl(one.number) && is_unrecorded(one);
  });
}

void note_replaced(const Topology& before, Revision& next) {
  const Topology target = next.target();
  for (const Node& node : before.nodes)
    if (target.find(node.number) == nullptr)
      next.replaced.push_back(hash_of_setting(before, "member", node.name));
  for (const auto& [key, setting] : differing_settings(before, FlatSettings(target))) {
    const uint64_t hash = hash_of_setting(before, key, setting.value);
    std::erase(next.replaced, hash);
    next.replaced.push_back(hash);
  }
  if (next.replaced.size() > kReplacedMax)
    next.replaced.erase(next.replaced.begin(), next.replaced.end() - kReplacedMax);
}

std::vector<std::string> describe_changed_settings(const Topology& before, const Topology& after) {
  const auto shown = [](const std::string& value) { return value.empty() ? "none" : value; };
  const FlatSettings earlier(before);
  std::vector<std::string> phrases;
  for (const auto& [key, setting] : differing_settings(after, earlier))
    if (const auto old = earlier.value_of(key))
      phrases.push_back(
          "changed " + setting.name +
          (key.starts_with("public_key ") ? "" : " from " + shown(*old) + " to " + shown(setting.value)));
  return phrases;
}

std::vector<std::string> find_reverts(const Topology& known, const Revision& now, const Topology& file) {
  const FlatSettings seen(known);
  const FlatSettings present(now.target());
  const bool in_place = known.file_hash() == file.file_hash();
  std::vector<std::string> names;
  for (const auto& [key, setting] : differing_settings(file, present)) {
    if (seen.value_of(key) == present.value_of(key)) continue;
    const bool was_not_edited = !in_place && seen.value_of(key) == setting.value;
    if (was_not_edited || std::ranges::count(now.replaced, hash_of_setting(file, key, setting.value)) > 0)
      names.push_back(setting.name);
  }
  return names;
}

}  // namespace atolldb::topology
