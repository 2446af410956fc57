#pragma once
// Finds the regions whose latest writes a node may lack.

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::tools {

struct LaggingRegion {
  std::string name;
  bool is_cut = false;
  uint64_t behind_ms = 0;
};

// `report` is the node's reply to Op::status.
inline std::vector<LaggingRegion> lagging_regions(const std::string& report, uint64_t behind_ms_min) {
  const auto status = nlohmann::json::parse(report, nullptr, false);
  std::vector<LaggingRegion> found;
  if (!status.contains("regions")) return found;
  for (const auto& [name, link] : status["regions"].items()) {
    if (!link.is_object()) continue;
    const uint64_t behind_ms = link.value("behind_ms", uint64_t{0});
    const bool is_cut = !link.value("connected", true) || link.value("cut", false);
    if (is_cut || behind_ms >= behind_ms_min) found.push_back({name, is_cut, behind_ms});
  }
  return found;
}

}  // namespace atolldb::tools
