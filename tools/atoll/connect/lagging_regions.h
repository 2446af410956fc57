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
inline std::vector<LaggingRegion> lagging_regions(const std::string& report) {
  constexpr uint64_t kBehindMsMin = 5'000;
  const auto status = nlohmann::json::parse(report, nullptr, false);
  std::vector<LaggingRegion> found;
  if (!status.contains("regions")) return found;
  for (const auto& [name, link] : status["regions"].items()) {
    if (!link.is_object()) continue;
    const uint64_t behind_ms = link.value("behind_ms", uint64_t{0});
    const bool has_detour = !link.value("via", nlohmann::json::array()).empty();
    const bool is_cut = !link.value("connected", true) || (link.value("cut", false) && !has_detour);
    if (is_cut || behind_ms >= kBehindMsMin) found.push_back({name, is_cut, behind_ms});
  }
  return found;
}

}  // namespace atolldb::tools
