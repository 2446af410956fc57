#pragma once
// Decides whether transactions that append unique names to lists, and that read whole lists, are strictly
// serializable. The longest read of a list gives the order of its versions. The history is correct if the
// dependencies between the transactions, together with their order in real time, have no cycle (Adya, "Weak
// Consistency", 1999; Kingsbury and Alvaro, "Elle", 2020).

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "region/request/request.h"
#include "tests/sim/event_queue.h"

namespace atolldb::sim {

struct ListTransaction {
  Bytes name;
  Instant invoked, returned;
  region::Outcome outcome = region::Outcome::unknown;
  std::vector<Bytes> appended_to = {};
  std::map<Bytes, std::vector<Bytes>> reads = {};  // Only a transaction that is done has reads.
};

// Returns why the history is not strictly serializable, or nothing.
std::optional<std::string> find_anomaly(std::span<const ListTransaction> history);

}  // namespace atolldb::sim
