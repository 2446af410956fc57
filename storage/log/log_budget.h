#pragma once
// Decides how much log a store keeps for peers that lag. The log has a size limit, and gives way to the data
// when the disk runs short. It never gives up a floor for the data: a peer whose disk is full as well cannot
// stage a sync, and only recovers through the log. The class does no I/O.

#include <algorithm>
#include <cstdint>

#include "storage/files/file_system.h"

namespace atolldb::storage {

class LogBudget {
 public:
  struct Options {
    uint64_t bytes_max = 0;
    bool follows_disk = false;  // The limit is a fifth of the disk, if that exceeds `bytes_max`.
    uint64_t segment_bytes = 0;
    uint64_t step_bytes = 0;  // The log gives up this much each time that the data file finds no space.
  };
  // `disk` counts as free what the log has dropped already. `kept` is the size of the log.
  LogBudget(const Options& options, DiskSpace disk, uint64_t kept)
      : options_(options), disk_(disk), kept_(kept) {}

  // Returns the size limit, which a hold may exceed.
  uint64_t limit() const {
    return std::max(options_.bytes_max, options_.follows_disk ? disk_.total_bytes / kLimitShare : 0);
  }
  // Returns the size that leaves 15 % of the disk free, or the floor. A hold does not exceed this size.
  uint64_t allowed_by_disk() const {
    if (disk_.total_bytes == 0) return UINT64_MAX;
    const uint64_t usable = kept_ + disk_.free_bytes, margin = disk_.total_bytes / 100 * kFreePercent;
    // A twentieth of a large disk may be all that is left, so the data gets at least half of that space.
    const uint64_t share = std::min({disk_.total_bytes / kFloorShare, usable / 2, limit()});
    return std::max({usable - std::min(usable, margin), share, floor()});
  }
  // Returns the size to which the log shrinks after the data file has found no space for its reserve.
  uint64_t allowed_without_reserve() const {
    return std::max(floor(), kept_ - std::min(kept_, std::max(options_.step_bytes, options_.segment_bytes)));
  }
  // Returns what the log may take now, apart from holds.
  uint64_t allowed(bool has_reserve) const {
    return std::min({limit(), allowed_by_disk(), has_reserve ? UINT64_MAX : allowed_without_reserve()});
  }
  // Returns whether the log could give the data enough space to make it worth watching the disk.
  bool is_long() const { return kept_ > std::max(floor(), kFloorBytesMin); }

 private:
  static constexpr uint64_t kLimitShare = 5, kFloorShare = 20, kFreePercent = 15, kFloorSegments = 4;
  static constexpr uint64_t kFloorBytesMin = uint64_t{8} << 20, kFloorBytesMax = uint64_t{1} << 30;

  uint64_t floor() const {
    const uint64_t share = std::clamp(disk_.total_bytes / kFloorShare, kFloorBytesMin, kFloorBytesMax);
    return std::min(limit(), std::max(share, kFloorSegments * options_.segment_bytes));
  }

  Options options_;
  DiskSpace disk_;
  uint64_t kept_;
};

}  // namespace atolldb::storage
