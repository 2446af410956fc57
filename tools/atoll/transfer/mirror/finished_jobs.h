#pragma once
// Tells the keys of finished jobs from lost keys (docs/internals/import.md). Owned by LossGuard.
//
// The *id* of a name is its part after the last colon, and the rest is its *family*. A lost key is a finished
// job if, at about the same time, an item with its id leaves a list or sorted set that goes on existing. A
// queue that vanishes proves nothing, because an accident deletes the queue together with its jobs.
//
// A mirror sees only some states of a queue, and never the departure of the last items. Each finished job
// therefore excuses a few more keys of its family. A table that overflows forgets, and so excuses fewer keys.

#include <array>
#include <cstdint>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "tools/atoll/transfer/mirror/loss_ledger.h"

namespace atolldb::tools::migration {

class FinishedJobs {
 public:
  using Id = uint32_t;
  static constexpr size_t kQueuedMax = 1'000'000;
  static Id id_of(BytesView name) {
    return static_cast<Id>(std::hash<BytesView>()(name.substr(name.rfind(':') + 1)));
  }

  // The excused keys are taken out of the ledger's losses.
  explicit FinishedJobs(LossLedger& ledger) : ledger_(ledger) {}

  // Takes each key that is copied. `ids` is empty unless the key is a list or a sorted set.
  void note_items(KeyView key, std::vector<Id> ids, uint64_t now_ms);
  // Takes each key that the ledger has counted as lost, with the end that the key had.
  void note_loss(KeyView key, uint64_t end, uint64_t now_ms);
  // Takes each young key that goes, because the id of a young job must not excuse an unrelated key.
  void note_removal(KeyView key, uint64_t now_ms);

 private:
  using Family = size_t;  // The lowest bit of this hash is set for keys without a TTL.
  static constexpr Family kUncounted = 0;
  struct Period {
    std::unordered_set<Id> dequeued;
    std::unordered_map<Id, Family> lost;
    std::unordered_map<Family, uint64_t> excuses;
  };

  void advance(uint64_t now_ms);
  void note_dequeued(Id id);
  // Uses up the departure of the key's id and returns true, or else remembers the key.
  bool match(KeyView key, Family family);
  void excuse(Family family, bool has_finished_job);

  LossLedger& ledger_;
  std::unordered_map<size_t, std::vector<Id>> queues_;  // These are the sorted ids, by the hash of the key.
  size_t queued_ = 0;
  std::unordered_map<Family, uint64_t> unexcused_;
  std::array<Period, 2> periods_;  // The present period comes first.
  uint64_t period_began_ms_ = 0;
};

}  // namespace atolldb::tools::migration
