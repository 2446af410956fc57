#pragma once
// Finds the lost keys that look like finished jobs (docs/internals/import.md). Owned by LossGuard.
//
// A key's name has an *id*, and the part before the id is the key's *family*. A lost key is a finished job
// if, at about the same time, an item with its id leaves a list or sorted set. A purge of keys and of their
// index can look the same, so an excuse only lets the mirror go on, and permits no deletion.
//
// A mirror sees only some states of a queue, and a job may have several keys. Each finished job therefore
// excuses a few more keys of its family. A table that overflows forgets, and so excuses fewer keys.

#include <array>
#include <cstdint>
#include <map>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "tools/atoll/transfer/mirror/loss_ledger.h"

namespace atolldb::tools::migration {

class FinishedJobs {
 public:
  using Id = uint32_t;
  static constexpr size_t kQueuedMax = 1'000'000;
  struct Items {
    uint64_t count = 0;
    std::vector<Id> ids = {};

    void add(BytesView queue, bool is_list, BytesView item);
  };

  // The excused keys are reported to the ledger.
  explicit FinishedJobs(LossLedger& ledger) : ledger_(ledger) {}

  // Takes each key that is copied. `items` is empty unless the key is a list or a sorted set.
  void note_items(KeyView key, Items items);
  std::vector<Key> queues() const;
  bool has_departures() const { return !departures_.empty(); }
  // Judges the items that have left their queues since the last call. They count only if they may have been
  // popped.
  void judge_departures(bool may_be_popped, uint64_t now_ms);
  // Takes each key that the ledger has counted as lost, with the end that the key had.
  void note_loss(KeyView key, uint64_t end, uint64_t now_ms);
  // Takes each young key that goes, because the id of a young job must not excuse an unrelated key.
  void note_removal(KeyView key, uint64_t now_ms);

 private:
  using Family = size_t;  // The lowest bit of this hash is set for keys without a TTL.
  static constexpr Family kUncounted = 0;
  struct Period {
    std::unordered_multiset<Id> dequeued;
    std::unordered_multimap<Id, Family> lost;
    std::unordered_map<Family, uint64_t> excuses;
  };

  void advance(uint64_t now_ms);
  void note_dequeued(Id id);
  // Uses up the departure of the key's id and returns true, or else remembers the key.
  bool match(KeyView key, Family family);
  void excuse(Family family, bool has_finished_job);

  LossLedger& ledger_;
  std::map<Key, Items, KeyLess> queues_;  // The ids of each queue are sorted.
  size_t queued_ = 0;                     // This counts the ids and the bytes of the names in `queues_`.
  std::vector<Id> departures_;
  std::unordered_map<Family, uint64_t> unexcused_;
  std::array<Period, 2> periods_;  // The present period comes first.
  uint64_t period_began_ms_ = 0;
};

}  // namespace atolldb::tools::migration
