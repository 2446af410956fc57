#include "region/core/coordinator/disk_watch.h"

#include <utility>

namespace atolldb::region {

namespace {
constexpr Duration kFullAfter = Duration::seconds(3);  // longer than memtables wait for a checkpoint
}  // namespace

bool DiskWatch::look() {
  const Instant now = node_.now.monotonic;
  const bool slept = now - std::exchange(looked_, now) > Duration::seconds(1);  // the process was stopped
  if (std::exchange(synced_, node_.journal.durable) != node_.journal.durable ||
      node_.journal.durable >= node_.store.log_end() || slept)
    synced_at_ = now;
  const bool hangs = now - synced_at_ > kFullAfter;
  // A merge in steps can fill the memtable, but ends soon.
  const bool merges = !node_.held.half_merged.empty() && !node_.store.disk_full();
  if ((node_.store.has_room() || merges) && !hangs)
    room_lost_.reset();
  else if (!room_lost_)
    room_lost_ = hangs ? synced_at_ : now;
  const bool full = room_lost_ && now - *room_lost_ > kFullAfter;
  if (std::exchange(full_, full) == full) return false;
  if (!full)
    node_.note(LogLevel::info, "there is room for writes again");
  else if (hangs)
    node_.note(LogLevel::error,
               "the disk has not synced the log for some seconds: this node reads on, and others coordinate; "
               "look at the disk");
  else
    node_.note(LogLevel::error,
               "there has been no room for writes for some seconds: the disk is full, or checkpoints cannot "
               "keep up; this node reads on, and others coordinate");
  return true;
}

}  // namespace atolldb::region
