#pragma once
// Remembers which partitions a connection has written, so that ATOLL.WAIT and WAIT know what to wait for.

#include <array>
#include <cstdint>
#include <vector>

#include "crdt/base/big_endian.h"
#include "crdt/base/placement.h"
#include "region/request/arguments.h"

namespace atolldb::resp {

// Returns the request that waits until so many regions, or replicas, hold the partitions' earlier writes.
template <typename Partitions>
region::Request request_to_await(const Partitions& partitions, bool of_replicas, uint8_t copies,
                                 uint32_t ms) {
  region::Request request{.op = region::Op::await_copies, .deadline_ms = ms};
  for (const PartitionId partition : partitions) append_big_endian(request.value, raw(partition), 2);
  region::arg::OfReplicas::set(request, of_replicas);
  region::arg::Copies::set(request, copies);
  region::arg::WaitMs::set(request, ms);
  return request;
}

class WrittenPartitions {
 public:
  void add(PartitionId partition, uint32_t partitions) {
    if (marks_.empty()) marks_.resize(partitions);
    fresh_ += marks_[raw(partition)] != kFresh ? 1 : 0;
    marks_[raw(partition)] = kFresh;
  }
  bool empty() const { return marks_.empty(); }
  // Returns whether add() would change nothing.
  bool has_all(uint32_t partitions) const { return fresh_ == partitions; }

  // Returns the partitions whose writes are not known to have so many copies.
  std::vector<PartitionId> lacking(bool of_replicas, uint8_t copies) const {
    const uint8_t wanted = copies > known_.at(of_replicas ? 1 : 0) ? kWritten : unconfirmed(of_replicas);
    std::vector<PartitionId> out;
    for (size_t i = 0; i < marks_.size(); ++i)
      if ((marks_[i] & wanted) != 0) out.push_back(PartitionId{static_cast<uint16_t>(i)});
    return out;
  }
  // Records that the partitions of lacking() have `found` copies. Returns the count for all writes.
  uint8_t confirm(bool of_replicas, uint8_t copies, uint8_t found) {
    uint8_t& known = known_.at(of_replicas ? 1 : 0);
    if (found < copies) return found;
    known = copies > known ? found : std::min(known, found);
    for (uint8_t& mark : marks_) mark &= static_cast<uint8_t>(~unconfirmed(of_replicas));
    fresh_ = 0;
    return known;
  }

  bool has_weak_writes = false;  // No coordinator need know of such a write, so nobody can wait for it.

 private:
  static constexpr uint8_t kWritten = 1, kFresh = 7;
  static uint8_t unconfirmed(bool of_replicas) { return of_replicas ? 4 : 2; }

  std::vector<uint8_t> marks_;      // by partition
  uint32_t fresh_ = 0;              // This many partitions have all marks.
  std::array<uint8_t, 2> known_{};  // The confirmed writes have this many regions, and this many replicas.
};

}  // namespace atolldb::resp
