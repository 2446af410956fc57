#pragma once
// Counts the races that this node has found, and remembers the keys of recent races for its status
// (docs/internals/formats/reports.md).
//
// A key keeps its record until it has had no race for kShownFor. Further keys share one record without a
// name, so that short-lived keys cannot flood a monitoring system with series. A key gives up its record
// early only if that spreads the records more evenly over families and databases.

#include <array>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "crdt/base/key_family.h"
#include "crdt/base/time.h"
#include "region/core/state/grant.h"

namespace atolldb::node {

class RaceRecords {
 public:
  static constexpr Duration kShownFor = Duration::seconds(900);
  static constexpr size_t kKeysOfKindMax = 8;

  void add(Instant now, const region::Grant& grant, const std::string& other_region);
  // Adds the fields `races` and `recent_races`.
  void add_to_status(Instant now, nlohmann::json& status) const;

 private:
  struct Record {
    std::optional<Key> key;
    KeyFamily family = {};
    uint64_t count = 0;
    Instant last = {};
    std::set<std::string> other_regions = {};
    bool has_ended(Instant now) const { return now - last >= kShownFor; }
  };
  struct OfKind {
    const char* name;
    uint64_t total = 0;
    std::vector<Record> recent = {};
    Record& unnamed();
    // Returns whether a further key of the family gets a record, which another key may have to give up.
    bool make_room_for(const KeyFamily& family);
  };

  std::array<OfKind, 3> kinds_{{{"pop"}, {"lock"}, {"delivery"}}};  // The index is a Grant::Kind.
};

}  // namespace atolldb::node
