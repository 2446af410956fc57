#pragma once
// What every checker is given and what it says. A checker judges one promise by a run's history and facts; it
// says how much it had to judge, and a run whose checkers had nothing to judge has proved nothing.

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/facts.h"
#include "tests/sim/history.h"
#include "tests/sim/judge.h"

namespace atolldb::sim {

struct Violation {
  std::string property;  // "G4"
  std::string what;
  std::vector<Bytes> keys;
};

struct Verdict {
  std::string property;
  uint64_t judged = 0;
  std::optional<Violation> violation;

  void fail(std::string what, std::vector<Bytes> keys = {}) {
    if (!violation) violation = Violation{property, std::move(what), std::move(keys)};
  }
};

// All that one converged replica holds of a key.
struct HeldKey {
  struct Held {
    Dot dot;
    Bytes value;
  };
  std::optional<Bytes> value;
  std::vector<Held> siblings, journal;
  std::map<Bytes, std::vector<Dot>> elements;
  uint64_t element_count = 0;
  std::map<Bytes, Bytes> fields;  // with the values that they show
};

// A time in which nothing disturbed the inside of a region, but for one machine at the most.
struct Calm {
  uint32_t region = 0;
  Instant from, to;
  std::optional<uint32_t> but_for = {};  // whatever that one does, the others serve
};

// The event for which walks over a node's store passed the most entries, erased and hidden ones included.
struct LongestTurn {
  std::string node, event;  // "a tick", "a request: spop"
  uint64_t passed = 0;
};

struct Evidence {
  const History& history;
  const Facts& facts;
  uint32_t regions = 1, n = 1, w = 1;
  std::function<PartitionId(const Bytes&)> partition_of;
  // At the end: what every replica has, and what it holds of each key of the history.
  std::vector<crdt::DotSet> had;  // by partition
  std::map<Bytes, HeldKey> held;
  std::map<Bytes, HeldKey> scripted;     // the same for the keys of scripts
  std::vector<Operation> expiring;       // of keys that expire or have scripts; not in `history`
  std::vector<Operation> sorted;         // of the load `sorted_sets`, with the reads after the run
  std::vector<std::string> left_behind;  // of keys that expire, long after their deadlines
  // The most by which a coordinator's clock was off true time. Without it, nothing is judged by time.
  std::optional<Duration> clock_error;
  bool clocks_in_bounds = false;  // as far as stamps are believed
  bool converged = true;
  std::string not_converged;               // what differs
  std::vector<std::string> unequal;        // replicas with equal clocks and other rows, at any time
  uint64_t equal_pairs = 0;                // of replicas with equal clocks that were compared
  std::vector<uint32_t> lost_regions;      // for good
  std::vector<crdt::DotSet> kept;          // by partition, if any was lost: what others had settled of those
  std::map<uint32_t, Instant> safe_until;  // by region that was given up: earlier answers still hold
  bool has_recovered_region = false;       // Some region has lost W disks, and has recovered from the others.
  std::vector<Calm> calm;
  // Most machines' clocks are no further ahead of true time, and all can hear each other; nothing: who knows.
  std::optional<Duration> clocks_ahead_max;

  LongestTurn longest_turn;
  size_t walked_max = 0;  // entries that a node's walks pass at once

  bool is_lost(uint32_t region) const {
    for (const uint32_t lost : lost_regions)
      if (lost == region) return true;
    return false;
  }
  // Acknowledged, and gone with its region before it had reached another one: the exposure that the
  // guarantees speak of.
  bool exposed(const Update& update) const {
    const size_t partition = raw(update.partition);
    return is_lost(update.region) && !had[partition].contains(update.dot) &&
           (kept.empty() || !kept[partition].contains(update.dot));
  }
};

// An increment after a SET or DEL begins a new total, which replaces the actor's earlier total. The earlier
// increments therefore stay removed, even if the SET or DEL itself is lost with its region. Another
// region's SET or DEL is lost only if the increment's region is lost, too.
bool follows_lost_replacement(const Evidence& e, const KeyState& state);

using Check = Verdict (*)(const Evidence&);

Verdict check_durable(const Evidence& evidence);               // G1
Verdict check_available(const Evidence& evidence);             // G2
Verdict check_convergent(const Evidence& evidence);            // G3
Verdict check_nothing_lost(const Evidence& evidence);          // G4
Verdict check_exactly_once(const Evidence& evidence);          // G4, increments
Verdict check_expiry_loses_nothing(const Evidence& evidence);  // G4, keys with TTLs
Verdict check_causality(const Evidence& evidence);             // G5
Verdict check_no_resurrection(const Evidence& evidence);       // G6
Verdict check_linearizable(const Evidence& evidence);          // G7
Verdict check_counters(const Evidence& evidence);              // G7, counters
Verdict check_sessions(const Evidence& evidence);              // G8
Verdict check_unique_dots(const Evidence& evidence);           // G12
Verdict check_groups(const Evidence& evidence);                // G15
Verdict check_expiry(const Evidence& evidence);                // keys that expire
Verdict check_deadlines(const Evidence& evidence);             // when they do
Verdict check_rejected(const Evidence& evidence);              // a rejected write never happens
Verdict check_verdicts(const Evidence& evidence);              // conditional writes that hold form a chain
Verdict check_absences(const Evidence& evidence);              // one that was shown as absent never holds
Verdict check_scripts(const Evidence& evidence);               // a script is whole, and counts once
Verdict check_transactions(const Evidence& evidence);          // transactions are isolated, and watches hold
Verdict check_sorted_sets(const Evidence& evidence);           // ranges, pops and decimal sums
Verdict check_lists(const Evidence& evidence);                 // a queue keeps its order and its items
Verdict check_stamps(const Evidence& evidence);                // one clock that is ahead pins nothing
Verdict check_turns(const Evidence& evidence);                 // how much one event has to pass

const std::vector<Check>& all_checks();

}  // namespace atolldb::sim
