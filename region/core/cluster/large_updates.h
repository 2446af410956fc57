#pragma once
// Remembers the largest update that is on its way through the cluster. A replica may need seconds to merge
// the update of a large transaction, and is slow to answer meanwhile. A node that holds
// such an update says so in its frames, and all nodes then wait longer before they replace a silent peer.
// Only availability depends on this (docs/internals/replication.md, rule 24).

#include <algorithm>
#include <cstdint>

#include "crdt/base/time.h"

namespace atolldb::region {

class LargeUpdates {
 public:
  // A transaction can name about a million members. Only SPOP and the deletion of a hash add more rows.
  static constexpr uint64_t kRowsMax = 2'200'000;
  static constexpr uint64_t kRowsMin = 30'000;        // Smaller updates are merged between two heartbeats.
  static constexpr size_t kBytesMin = 10 * kRowsMin;  // No encoded update of that many rows is shorter.
  static constexpr size_t kBytesLikeRow = 100;        // So many bytes of a long update cost as much as a row.

  void note(Instant now, uint64_t rows) {
    if (rows < kRowsMin) return;
    rows_ = std::max(this->rows(now), std::min(rows, kRowsMax));
    until_ = std::max(until_, now + pause_for(std::min(rows, kRowsMax)) + kUsualPatience);
  }
  // The size of that update, or 0.
  uint64_t rows(Instant now) const { return now < until_ ? rows_ : 0; }
  // The time for which a node may be silent because it merges that update.
  Duration pause(Instant now) const { return pause_for(rows(now)); }

 private:
  // The pause counts on top of the usual time for which a peer may be silent.
  static constexpr Duration kUsualPatience = Duration::seconds(3);

  // A row takes about 3 microseconds on an idle machine.
  static Duration pause_for(uint64_t rows) { return Duration::micros(20 * static_cast<int64_t>(rows)); }

  uint64_t rows_ = 0;
  Instant until_{INT64_MIN};
};

}  // namespace atolldb::region
