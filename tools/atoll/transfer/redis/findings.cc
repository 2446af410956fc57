#include "tools/atoll/transfer/redis/findings.h"

#include "tools/atoll/base/clock.h"
#include "topology/wording.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kExamplesMax = 20;

std::string example_of(const rdb::Entry* entry, const rdb::Unfit& unfit) {
  if (entry == nullptr) return unfit.detail;
  return entry->text() + (unfit.detail.empty() ? "" : " (" + unfit.detail + ")");
}

}  // namespace

void Findings::add(const rdb::Entry* entry, const rdb::Unfit& unfit) {
  if (entry != nullptr && entry->has_expired(wall_now_ms())) return;
  Group& group = groups_[unfit.obstacle];
  if (++group.count <= kExamplesMax && (entry != nullptr || !unfit.detail.empty()))
    group.examples.push_back(example_of(entry, unfit));
}

uint64_t Findings::keys() const {
  uint64_t all = 0;
  for (const auto& [obstacle, group] : groups_) all += obstacle < rdb::Obstacle::functions ? group.count : 0;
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

std::string unfit_text(const rdb::Entry& entry, const rdb::Unfit& unfit) {
  return "Atoll cannot hold the key " + example_of(&entry, unfit) + ", because it supports no " +
         heading_of(unfit.obstacle);
}

Error appeared_unfit(const rdb::Entry& entry, const rdb::Unfit& unfit) {
  return {Errc::refused,
          unfit_text(entry, unfit) + ". Delete the key at the source, or pass --skip-unsupported."};
}

}  // namespace atolldb::tools::migration
