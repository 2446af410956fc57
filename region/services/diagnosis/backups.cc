#include "region/services/diagnosis/backups.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <ranges>

#include "region/services/diagnosis/checks.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

uint64_t setting_of(const Json& node) {
  return node.value("backups", Json::object()).value("stored_setting", uint64_t{0});
}

std::string describe_restorable(const Json& folder) {
  const Json age = folder.value("restorable_age_ms", Json());
  return age.is_number() ? "the latest time that can be restored was " + rounded_duration(age) + " ago"
                         : "no time is known that can be restored";
}

}  // namespace

// A node that has missed a change of the setting is ignored. If the other nodes disagree, as they do across a
// cut, the state that most of them report counts.
Json survey_backups(const Reports& nodes) {
  uint64_t setting = 0;
  for (const Json& node : nodes) setting = std::max(setting, setting_of(node));
  std::map<std::string, std::vector<Json>> views;
  for (const Json& node : nodes) {
    if (setting_of(node) != setting) continue;
    for (const Json& folder : node.value("backups", Json::object()).value("folders", Json::array()))
      views[folder.value("location", "")].push_back(folder);
  }
  const auto state_of = [](const Json& folder) { return folder.value("state", ""); };
  Json folders = Json::array();
  for (const auto& of_folder : std::views::values(views))
    folders.push_back(std::ranges::min(of_folder, {}, [&](const Json& view) {
      return std::pair(-std::ranges::count(of_folder, state_of(view), state_of),
                       view.value("report_age_ms", UINT64_MAX));
    }));
  return folders;
}

Lines find_late_backups(const Json& folders) {
  Lines lines;
  for (const Json& folder : folders) {
    const std::string state = folder.value("state", "ok"), error = folder.value("error", "");
    if (state == "ok") continue;
    const std::string silence = rounded_duration(folder.value("report_age_ms", int64_t{0}));
    lines.push_back("the backup to " + folder.value("location", "") +
                    (state == "silent" ? " has not reported for " + silence : " is " + state) + ": " +
                    describe_restorable(folder));
    const Json writer = folder.value("writer", Json());
    if (!error.empty())
      lines.push_back("  The last error" + (writer.is_string() ? " on " + writer.get<std::string>() : "") +
                      " was: " + error);
    lines.emplace_back(
        folder.value("by_cluster", false)
            ? "  The nodes keep trying. `atoll backup start` changes the folder or the credentials."
            : "  Check the machine that runs `atoll backup`. If that backup is no longer needed, run "
              "`atoll backup forget`.");
  }
  return lines;
}

Lines find_torn_backups(const Json& folders) {
  Lines lines;
  for (const Json& folder : folders) {
    if (!folder.value("torn", false)) continue;
    lines.push_back("the latest backup to " + folder.value("location", "") +
                    " is no snapshot, so its keys can be from different moments");
    lines.push_back("  The cause was: " + folder.value("torn_because", ""));
  }
  return lines;
}

}  // namespace atolldb::diagnosis
