#include "tools/atoll/import/source/findings.h"

#include "region/request/request_own_keys.h"
#include "tools/atoll/base/clock.h"
#include "topology/wording.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kExamplesMax = 20;

std::string heading_of(Obstacle obstacle) {
  switch (obstacle) {
    case Obstacle::stream:
      return "streams";
    case Obstacle::array:
      return "arrays";
    case Obstacle::module_type:
      return "values of modules";
    case Obstacle::unknown_type:
      return "values of a type or encoding that this program does not know";
    case Obstacle::field_ttl:
      return "hashes whose fields have TTLs";
    case Obstacle::database:
      return "keys in databases above " + std::to_string(kDatabases - 1);
    case Obstacle::long_key:
      return "keys of more than " + std::to_string(kKeyBytesMax) + " bytes";
    case Obstacle::reserved_key:
      return "keys with the reserved prefix \"" + std::string(region::kOwnKeys) + "\"";
    case Obstacle::long_name:
      return "members or field names of more than " + std::to_string(kElementBytesMax >> 20) + " MiB";
    case Obstacle::large_value:
      return "values of more than " + std::to_string(crdt::kValueBytesMax >> 20) +
             " MiB, or less in a cluster of more than seven regions";
    case Obstacle::late_expiry:
      return "expiry times after the year 10889";
    case Obstacle::moving_slot:
      return "unfinished copies of keys whose slots were moving to this node, while another node owned them";
    case Obstacle::functions:
      return "libraries of functions";
    case Obstacle::module_data:
      break;
  }
  return "data that modules keep outside of keys";
}

std::string example_of(const Entry* entry, const Unfit& unfit) {
  if (entry == nullptr) return unfit.detail;
  return entry->text() + (unfit.detail.empty() ? "" : " (" + unfit.detail + ")");
}

}  // namespace

void Findings::add(const Entry* entry, const Unfit& unfit) {
  if (entry != nullptr && entry->has_expired(wall_now_ms())) return;
  Group& group = groups_[unfit.obstacle];
  if (++group.count <= kExamplesMax && (entry != nullptr || !unfit.detail.empty()))
    group.examples.push_back(example_of(entry, unfit));
}

uint64_t Findings::keys() const {
  uint64_t all = 0;
  for (const auto& [obstacle, group] : groups_) all += obstacle < Obstacle::functions ? group.count : 0;
  return all;
}

Status Findings::judge(const backup::Arguments& arguments, const std::string& source, bool skips) const {
  if (groups_.empty()) return ok();
  std::string list;
  for (const auto& [obstacle, group] : groups_) {
    list += "\n  " + heading_of(obstacle) + ": " + std::to_string(group.count);
    for (const std::string& example : group.examples) list += "\n    " + example;
    if (group.count > group.examples.size() && !group.examples.empty())
      list += "\n    and " + std::to_string(group.count - group.examples.size()) + " more";
  }
  if (!skips)
    return {Errc::refused, source + " has content that Atoll cannot hold:" + list +
                               "\nPass --skip-unsupported to import the rest."};
  arguments.warn("skipping the content of " + source + " that Atoll cannot hold:" + list);
  return ok();
}

std::string unfit_text(const Entry& entry, const Unfit& unfit) {
  return "Atoll cannot hold the key " + example_of(&entry, unfit) + ", because it supports no " +
         heading_of(unfit.obstacle);
}

Error appeared_unfit(const Entry& entry, const Unfit& unfit) {
  return {Errc::refused,
          unfit_text(entry, unfit) + ". Delete the key at the source, or pass --skip-unsupported."};
}

}  // namespace atolldb::tools::migration
