#include "region/node/races/race_records.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "crdt/base/base64.h"
#include "crdt/base/printable.h"

namespace atolldb::node {

namespace {
constexpr ptrdiff_t kLocksOfFamilyMax = 2;
}  // namespace

RaceRecords::Record& RaceRecords::OfKind::unnamed() {
  const auto found = std::ranges::find_if(recent, [](const Record& one) { return !one.key; });
  return found != recent.end() ? *found : recent.emplace_back();
}

bool RaceRecords::OfKind::make_room_for(const KeyFamily& family) {
  // Counts the named records of a family, and those of its database.
  const auto share_of = [this](const KeyFamily& wanted) {
    std::pair<size_t, size_t> share;
    for (const Record& one : recent) {
      if (one.key && one.family == wanted) ++share.first;
      if (one.key && one.family.database == wanted.database) ++share.second;
    }
    return share;
  };
  const auto is_named = [](const Record& one) { return one.key.has_value(); };
  if (std::cmp_less(std::ranges::count_if(recent, is_named), kKeysOfKindMax)) return true;
  const auto commonest = std::ranges::max_element(recent, {}, [&](const Record& one) {
    return std::tuple(is_named(one), share_of(one.family), UINT64_MAX - one.count);
  });
  const auto [of_family, of_database] = share_of(family);
  if (share_of(commonest->family) <= std::pair(of_family + 1, of_database + 1)) return false;
  Record displaced = std::move(*commonest);
  recent.erase(commonest);
  Record& rest = unnamed();
  rest.last = rest.count == 0 ? displaced.last : std::max(rest.last, displaced.last);
  rest.count += displaced.count;
  rest.other_regions.merge(displaced.other_regions);
  return true;
}

void RaceRecords::add(Instant now, const region::Grant& grant, const std::string& other_region) {
  OfKind& kind = kinds_.at(static_cast<size_t>(grant.kind));
  ++kind.total;
  std::vector<Record>& recent = kind.recent;
  std::erase_if(recent, [now](const Record& one) { return one.has_ended(now); });
  const auto found = std::ranges::find_if(recent, [&](const Record& one) { return one.key == grant.key; });
  Record* record = found != recent.end() ? &*found : nullptr;
  if (record == nullptr) {
    const KeyFamily family = KeyFamily::of(grant.key.database(), grant.key.bytes());
    const auto is_related = [&family](const Record& one) { return one.key && one.family == family; };
    // Each named key becomes a series of a metric, and applications create very many keys with SET NX.
    const bool is_common = grant.kind == region::Grant::Kind::lock &&
                           std::ranges::count_if(recent, is_related) >= kLocksOfFamilyMax;
    record = !is_common && kind.make_room_for(family) ? &recent.emplace_back(Record{grant.key, family})
                                                      : &kind.unnamed();
  }
  ++record->count;
  record->last = now;
  record->other_regions.insert(other_region);
}

void RaceRecords::add_to_status(Instant now, nlohmann::json& status) const {
  nlohmann::json recent = nlohmann::json::array();
  for (const OfKind& kind : kinds_) {
    status["races"][kind.name] = kind.total;
    for (const Record& record : kind.recent) {
      if (record.has_ended(now)) continue;
      recent.push_back({{"kind", kind.name},
                        {"count", record.count},
                        {"age_ms", (now - record.last).as_millis()},
                        {"other_regions", record.other_regions}});
      if (!record.key) continue;
      recent.back()["key"] = printable_name(record.key->bytes());
      recent.back()["database"] = record.key->database();
      if (!is_long(*record.key)) recent.back()["key_base64"] = base64(record.key->bytes());
    }
  }
  status["recent_races"] = std::move(recent);
}

}  // namespace atolldb::node
