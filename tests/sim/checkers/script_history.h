#pragma once
// The operations on one key of the load `scripts`, and what they have shown of it. The checkers of scripts
// share this view.

#include <optional>
#include <string>
#include <vector>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/script_key.h"

namespace atolldb::sim {

// The key as an answer has shown it, or as the replicas hold it in the end.
struct KeySight {
  const Operation* by = nullptr;  // nullptr: in the end
  Bytes text;                     // a string's value, or a map's fields and values between spaces

  std::string source() const { return by == nullptr ? "the replicas in the end" : describe(*by); }
};

struct ScriptHistory {
  const Evidence& evidence;
  Bytes key;
  std::vector<const Operation*> writes;  // those that were neither rejected nor ended by an error
  std::vector<KeySight> sights;

  // Whether the write was answered, and the sight has to show it: it is that answer, a later one of the same
  // region, or the end of a run in which that region was not lost.
  bool must_show(const KeySight& sight, const Operation& write) const {
    if (!write.done()) return false;
    if (sight.by == nullptr) return !evidence.is_lost(write.region);
    return sight.by == &write || (sight.by->region == write.region && write.returned < sight.by->invoked);
  }
  static bool may_show(const KeySight& sight, const Operation& write) {
    return sight.by == nullptr || write.invoked <= sight.by->returned;
  }
};

void check_tickets(const ScriptHistory& history, Verdict& verdict);
void check_lock(const ScriptHistory& history, Verdict& verdict);
void check_sums(const ScriptHistory& history, Verdict& verdict);
void check_copies(const ScriptHistory& history, Verdict& verdict);

}  // namespace atolldb::sim
