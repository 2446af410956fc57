#include "tools/atoll/conflicts/conflict_text.h"

#include <ctime>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "tools/atoll/base/json_bytes.h"

namespace atolldb::tools {

using region::ConflictEntry;
using topology::Topology;

std::set<std::string> regions_of(const Topology& topology, const ConflictEntry& entry) {
  return region::regions_of(entry, [&](NodeNumber node) { return topology.region_of(node); });
}

nlohmann::ordered_json conflict_json(const Topology& topology, const ConflictEntry& entry) {
  nlohmann::ordered_json out;
  out["id"] = entry.id;
  put_bytes(out, "key", entry.key.bytes());
  if (entry.key.database() > 0) out["database"] = entry.key.database();
  out["state"] = entry.lost ? "lost" : "open";
  out["type"] = kind_of(entry);
  if (entry.in_field) put_bytes(out, "field", entry.field);
  out["time"] =
      entry.wall_ms == 0 ? nlohmann::ordered_json() : nlohmann::ordered_json(time_of(entry.wall_ms));
  out["regions"] = regions_of(topology, entry);
  put_bytes(out, "value", entry.value);
  out["value_bytes"] = entry.value_bytes;
  if (!entry.lost || entry.shown_dot.counter > 0) {
    put_bytes(out, "shown", entry.shown);
    out["shown_bytes"] = entry.shown_bytes;
  }
  if (!entry.context.empty()) out["context"] = base64(entry.context);
  return out;
}

std::string names_text(const std::set<std::string>& names) {
  std::string out;
  for (const std::string& name : names) out += (out.empty() ? "" : " ") + name;
  return out.empty() ? "-" : out;
}

std::string time_of(uint64_t wall_ms) {
  const auto seconds = static_cast<time_t>(wall_ms / 1000);
  std::tm parts{};
  char text[32];
  if (wall_ms == 0 || gmtime_r(&seconds, &parts) == nullptr ||
      std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts) == 0)
    return "-";
  return text;
}

uint64_t span_ms(const std::string& text) {
  if (text.size() < 2 || text.size() > 8) return 0;
  const std::string digits = text.substr(0, text.size() - 1);
  if (digits.find_first_not_of("0123456789") != std::string::npos) return 0;
  const uint64_t number = std::stoull(digits);
  switch (text.back()) {
    case 's':
      return number * 1'000;
    case 'm':
      return number * 60'000;
    case 'h':
      return number * 3'600'000;
    case 'd':
      return number * 86'400'000;
    default:
      return 0;
  }
}

}  // namespace atolldb::tools
