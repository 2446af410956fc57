#include "region/services/diagnosis/races.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <tuple>

#include "crdt/base/base64.h"
#include "crdt/base/key_family.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

constexpr size_t kRacedKeysShownMax = 5;
constexpr const char* kRemedyForRaces =
    "use each queue or lock in only one region, or move it to a stretched cluster "
    "(docs/operations/stretched.md)";

struct RaceWording {
  const char *kind, *finding, *noun;
};
constexpr RaceWording kRaceWordings[] = {
    {"pop", "several regions have popped the same items, so jobs may have run twice", "pop"},
    {"lock",
     "several regions have each created the same keys with SET NX or a similar command, which is harmless "
     "for a cache (see `atoll topology database --cache`), but gives a lock two holders",
     "creation"},
    {"delivery", "several regions have delivered the same stream entries to a consumer group", "read"}};

using CountsByRegion = std::map<std::string, uint64_t>;

uint64_t highest_of(const CountsByRegion& counts) {
  uint64_t highest = 0;
  for (const auto& [region, count] : counts) highest = std::max(highest, count);
  return highest;
}

uint64_t highest_regional_sum(const Reports& nodes, const char* field) {
  CountsByRegion counts;
  for (const Json& node : nodes) counts[node.value("region", "")] += node.value(field, uint64_t{0});
  return highest_of(counts);
}

// Nodes know only the types of the conflicts that have arisen since they started.
bool may_have_lost_strings(const Reports& nodes) {
  std::set<std::string> types;
  for (const Json& node : nodes)
    for (const Json& kind : node.value("conflicts", Json::array())) types.insert(kind.value("type", ""));
  return types.empty() || types.contains("string");
}

struct RaceSum {
  Json race;
  CountsByRegion counts;
  std::set<std::string> regions;
  int64_t age_ms = INT64_MAX;
};

std::string describe_race(const Json& race, const std::string& noun) {
  return "key \"" + race.value("key", "") + "\" of database " + std::to_string(race.value("database", 0)) +
         ": at least " + counted(race.value("count", uint64_t{0}), "duplicate " + noun) + " in " +
         joined(race.value("regions", Lines())) + ", the latest found " +
         rounded_duration(race.value("age_ms", int64_t{0})) + " ago";
}

}  // namespace

Json recent_races(const Reports& nodes) {
  std::map<std::tuple<std::string, int, std::string>, RaceSum> sums;
  for (const Json& node : nodes)
    for (const Json& race : node.value("recent_races", Json::array())) {
      RaceSum& sum = sums[{race.value("kind", ""), race.value("database", -1), race.value("key", "")}];
      sum.race = race;
      sum.counts[node.value("region", "")] += race.value("count", uint64_t{0});
      sum.regions.insert(node.value("region", ""));
      for (const std::string& other : race.value("other_regions", Lines())) sum.regions.insert(other);
      sum.age_ms = std::min(sum.age_ms, race.value("age_ms", int64_t{0}));
    }
  std::vector<Json> races;
  for (auto& [name, sum] : sums) {
    Json& race = races.emplace_back(std::move(sum.race));
    race.erase("other_regions");
    race["count"] = highest_of(sum.counts);
    race["age_ms"] = sum.age_ms;
    race["regions"] = sum.regions;
    race["remedy"] = kRemedyForRaces;
  }
  std::stable_sort(races.begin(), races.end(),
                   [](const Json& a, const Json& b) { return a["count"] > b["count"]; });
  return races;
}

Lines find_races(const Reports& nodes) {
  const Json races = recent_races(nodes);
  Lines lines;
  for (const RaceWording& wording : kRaceWordings) {
    size_t found = 0;
    std::vector<const Json*> named;
    std::vector<KeyFamily> families;
    for (const Json& race : races) {
      if (race.value("kind", "") != wording.kind) continue;
      if (found++ == 0) lines.push_back(std::string(wording.finding) + "; " + kRemedyForRaces);
      if (!race.contains("key")) continue;
      named.push_back(&race);
      families.push_back(KeyFamily::of(race.value("database", 0), race.value("key", "")));
    }
    const std::vector<size_t> shown = choose_in_turns(families, kRacedKeysShownMax);
    for (const size_t i : shown) lines.push_back("  " + describe_race(*named[i], wording.noun));
    if (found > shown.size())
      lines.emplace_back("  some keys are not named, because there are too many or you may not read them");
  }
  return lines;
}

uint64_t open_conflicts(const Reports& nodes) { return highest_regional_sum(nodes, "conflicts_open"); }
uint64_t lost_conflicts(const Reports& nodes) { return highest_regional_sum(nodes, "conflicts_lost"); }

Lines find_open_conflicts(const Reports& nodes) {
  const uint64_t open = open_conflicts(nodes);
  if (open == 0) return {};
  return {"concurrent writes have left " + counted(open, "open conflict") + "; see `atoll conflicts`"};
}

Lines find_lost_conflicts(const Reports& nodes) {
  const uint64_t lost = lost_conflicts(nodes);
  if (lost == 0) return {};
  Lines lines{"concurrent writes have left at least " + counted(lost, "lost value") +
              "; see `atoll conflicts --lost`, and end this remark with `atoll conflicts drop`"};
  if (may_have_lost_strings(nodes))
    lines.emplace_back(
        "  if several regions APPEND to one string, such as a log, use a list (RPUSH) or a stream (XADD), "
        "which keep the entries of all regions");
  return lines;
}

// This function runs in the event loop, so it parses only a status that has races.
void hide_keys_of_races(std::string& status, const std::function<bool(std::string_view key)>& may_read) {
  if (status.find(R"("recent_races":[{)") == std::string::npos) return;
  Json report = Json::parse(status, nullptr, false);
  if (!report.is_object()) report = Json::object();
  for (Json& race : report["recent_races"]) {
    if (!race.is_object()) continue;
    const Json& encoded = race["key_base64"];
    const auto key = encoded.is_string() ? base64_decoded(encoded.get<std::string>()) : std::nullopt;
    if (key && may_read(*key)) continue;
    for (const char* field : {"key", "key_base64", "database"}) race.erase(field);
  }
  status = report.dump();
}

}  // namespace atolldb::diagnosis
