#include <cmath>
#include <cstdint>
#include <map>

#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {

namespace {

constexpr size_t kSuspectersNamed = 4;
// Nodes do not start at the same moment, so a peer that was never heard is not reported for this long.
constexpr int64_t kStartsWithinMs = 10'000;

std::string strength_of(const Json& suspicion) {
  const std::string reason = suspicion.value("reason", "");
  if (reason == "never_heard") return "never heard";
  if (reason == "does_not_hear") return "it does not hear that node";
  return "phi " + std::to_string(std::lround(suspicion.value("phi", 0.0)));
}

}  // namespace

Lines find_suspected(const Reports& nodes) {
  std::map<std::string, std::vector<std::string>> suspecters;
  for (const Json& node : nodes)
    for (const Json& one : node.value("suspicions", Json::array())) {
      const int64_t for_ms = one.value("for_ms", int64_t{0});
      if (one.value("reason", "") == "never_heard" && for_ms < kStartsWithinMs) continue;
      suspecters[one.value("peer", "")].push_back(node.value("node", "") + " for " +
                                                  rounded_duration(for_ms) + " (" + strength_of(one) + ")");
    }
  Lines lines;
  for (const auto& [peer, all] : suspecters) {
    std::string& line = lines.emplace_back(peer + " is suspected to be down by ");
    for (size_t i = 0; i < std::min(all.size(), kSuspectersNamed); ++i) line += (i > 0 ? ", " : "") + all[i];
    if (all.size() > kSuspectersNamed)
      line += " and " + std::to_string(all.size() - kSuspectersNamed) + " more";
  }
  return lines;
}

}  // namespace atolldb::diagnosis
