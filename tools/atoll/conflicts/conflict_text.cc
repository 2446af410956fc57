#include "tools/atoll/conflicts/conflict_text.h"

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/times.h"
#include "topology/wording.h"

namespace atolldb::tools {

using region::ConflictEntry;
using topology::Revision;

std::set<std::string> regions_of(const Revision& cluster, const ConflictEntry& entry) {
  return region::regions_of(entry, [&](NodeNumber node) { return cluster.region_name_of(node); });
}

bool is_from_region(const Revision& cluster, const ConflictEntry& entry, const std::string& region) {
  const auto is_there = [&](const Dot& dot) { return cluster.region_name_of(dot.actor.node) == region; };
  return is_there(entry.dot) || (!entry.lost && std::ranges::any_of(entry.by, is_there));
}

std::vector<BytesView> items_of_list(BytesView value) {
  std::vector<BytesView> items;
  for (size_t colon = value.find(':'); colon != BytesView::npos; colon = value.find(':')) {
    size_t size = 0;
    std::from_chars(value.data(), value.data() + colon, size);
    if (size >= value.size() - colon - 1) break;
    items.push_back(value.substr(colon + 1, size));
    value.remove_prefix(colon + size + 2);
  }
  return items;
}

nlohmann::ordered_json conflict_json(const Revision& cluster, const ConflictEntry& entry) {
  nlohmann::ordered_json out;
  out["id"] = entry.id;
  put_bytes(out, "key", entry.key.bytes());
  if (entry.key.database() > 0) out["database"] = entry.key.database();
  out["state"] = entry.lost ? "lost" : "open";
  out["type"] = kind_of(entry);
  if (entry.in_field) put_bytes(out, "field", entry.field);
  out["time"] =
      entry.wall_ms == 0 ? nlohmann::ordered_json() : nlohmann::ordered_json(time_of(entry.wall_ms));
  out["regions"] = regions_of(cluster, entry);
  put_bytes(out, "value", entry.value);
  out["value_bytes"] = entry.value_bytes;
  if (!entry.lost || entry.shown_dot.counter > 0) {
    put_bytes(out, "shown", entry.shown);
    out["shown_bytes"] = entry.shown_bytes;
  }
  if (const crdt::Type shown = shown_collection(entry); shown != crdt::Type::none)
    out["shown_type"] = crdt::name_of(shown);
  if (!entry.context.empty()) out["context"] = base64(entry.context);
  return out;
}

std::string names_text(const std::set<std::string>& names) {
  const std::string out = joined(names, {}, " ");
  return out.empty() ? "-" : out;
}

}  // namespace atolldb::tools
