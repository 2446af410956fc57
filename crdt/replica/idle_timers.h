#pragma once
// A timer is *idle* if a concurrent update has deleted or overwritten a value that the timer names. A third
// region needs the timer until it has that update (rule 48 of docs/internals/replication.md). A delete leaves
// no timestamp, so the coordinator records when it has first found each timer idle. Forgetting a record only
// delays the timer's removal.

#include <map>
#include <tuple>

#include "crdt/rows/row.h"

namespace atolldb::crdt {

class IdleTimers {
 public:
  static constexpr size_t kMax = 1'024;

  // Begins the examination of a key. All regions have the updates that had arrived here before `spread_ms`.
  void begin(uint64_t key_hash, uint64_t now_ms, uint64_t spread_ms) {
    std::tie(key_hash_, now_ms_, spread_ms_, has_refused_) = std::tuple(key_hash, now_ms, spread_ms, false);
    if (found_ms_.size() == kMax)
      std::erase_if(found_ms_, [&](const auto& found) { return found.second + kStaleMs < spread_ms; });
  }

  // Returns whether the idle timer may be removed now. Otherwise the key must be examined again.
  bool release(const RowName& row, const Dot& timer) {
    const Id id{key_hash_, row, timer};
    if (const auto found = found_ms_.find(id); found != found_ms_.end() && found->second < spread_ms_) {
      found_ms_.erase(found);
      return true;
    }
    if (found_ms_.size() < kMax) found_ms_.try_emplace(id, now_ms_);
    has_refused_ = true;
    return false;
  }
  bool has_refused() const { return has_refused_; }

 private:
  using Id = std::tuple<uint64_t, RowName, Dot>;
  // A record is left over if another update has removed its timer.
  static constexpr uint64_t kStaleMs = 60'000;

  std::map<Id, uint64_t> found_ms_;
  uint64_t key_hash_ = 0, now_ms_ = 0, spread_ms_ = 0;
  bool has_refused_ = false;
};

}  // namespace atolldb::crdt
