#include "region/node/races/race_records.h"

#include <algorithm>

#include "crdt/base/base64.h"
#include "crdt/base/printable.h"

namespace atolldb::node {

namespace {
constexpr ptrdiff_t kLocksOfFamilyMax = 2;

// Keys belong to one family if they differ only in their digits, or behind their last colon.
Bytes family_of_key(BytesView key) {
  constexpr size_t kComparedBytes = 64;
  Bytes family(key.substr(0, std::min(key.rfind(':'), kComparedBytes)));
  std::erase_if(family, [](char letter) { return letter >= '0' && letter <= '9'; });
  return family;
}
}  // namespace

void RaceRecords::add(Instant now, const region::Grant& grant, const std::string& other_region) {
  OfKind& kind = kinds_.at(static_cast<size_t>(grant.kind));
  ++kind.total;
  std::vector<Record>& recent = kind.recent;
  std::erase_if(recent, [now](const Record& one) { return one.has_ended(now); });
  auto record = std::ranges::find_if(recent, [&](const Record& one) { return one.key == grant.key; });
  if (record == recent.end()) {
    record = std::ranges::find_if(recent, [](const Record& one) { return !one.key; });
    // The many keys of a cache must not take the records of real locks.
    const Bytes family = family_of_key(grant.key.bytes());
    const bool is_common = grant.kind == region::Grant::Kind::lock &&
                           std::ranges::count(recent, family, &Record::family) >= kLocksOfFamilyMax;
    if (!is_common && recent.size() - (record == recent.end() ? 0 : 1) < kKeysOfKindMax)
      record = recent.insert(recent.end(), Record{grant.key, family});
    else if (record == recent.end())
      record = recent.insert(recent.end(), Record{});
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
