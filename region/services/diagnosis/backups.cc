#include "region/services/diagnosis/backups.h"

#include <algorithm>
#include <cstdint>
#include <map>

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

// A node that has missed a change of the setting, such as a node that is cut off, is ignored.
Json survey_backups(const Reports& nodes) {
  uint64_t setting = 0;
  for (const Json& node : nodes) setting = std::max(setting, setting_of(node));
  const auto age_of = [](const Json& folder) { return folder.value("report_age_ms", UINT64_MAX); };
  std::map<std::string, Json> latest;
  for (const Json& node : nodes) {
    if (setting_of(node) != setting) continue;
    for (const Json& folder : node.value("backups", Json::object()).value("folders", Json::array()))
      if (Json& known = latest.try_emplace(folder.value("location", ""), folder).first->second;
          age_of(folder) < age_of(known))
        known = folder;
  }
  Json folders = Json::array();
  for (auto& [location, folder] : latest) folders.push_back(std::move(folder));
  return folders;
}

Lines find_late_backups(const Json& folders) {
  Lines lines;
  for (const Json& folder : folders) {
    const std::string state = folder.value("state", "ok"), error = folder.value("error", "");
    if (state == "ok") continue;
    const std::string silence = rounded_duration(folder.value("report_age_ms", int64_t{0}));
    lines.push_back("the backup to " + folder.value("location", "") +
                    (state == "silent" ? " has not reported for " + silence : " is behind") + ": " +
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

}  // namespace atolldb::diagnosis
