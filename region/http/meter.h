#pragma once
// Counts what the node was asked and how long answers took, by door and operation. One thread; nothing is
// allocated while it counts.

#include <array>
#include <cstdint>
#include <memory>

#include "crdt/base/time.h"
#include "region/request/request.h"
#include "region/services/slow/waits.h"

namespace atolldb::http {

// Returns whether the operation serves backups, feed readers, or restores of keys and of lost values. These
// requests are so many that they would hide the requests of applications.
constexpr bool is_bulk_transfer(const region::OpInfo& info) {
  using namespace region::op_table;
  return (info.traits & kAudited) != 0 && (info.traits & (kReadsPartition | kNamesDatabase)) != 0;
}

enum class DoorKind : uint8_t { client = 0, resp = 1, http = 2 };
inline constexpr size_t kDoors = 3;
// One more than the highest number of an operation.
inline constexpr size_t kOps = [] {
  size_t end = region::kOperations.size();
  while (!region::is_known(static_cast<region::Op>(end - 1))) --end;
  return end;
}();
inline constexpr size_t kCodes = 17;  // of Errc
inline constexpr size_t kOutcomes = 3;

// Upper bounds of a histogram's buckets, in seconds; the last bucket has none.
inline constexpr std::array<double, 15> kLatencyBounds{
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5};

struct Latencies {
  void add(Duration time, uint64_t count = 1);

  std::array<uint64_t, kLatencyBounds.size() + 1> counts{};
  double seconds = 0;
};

struct Counts {
  std::array<std::array<Latencies, kOps>, kDoors> latencies{};
  std::array<Latencies, slow::kCauses> slow_waits{};
  // By door, outcome and code; the code of what is done is 0.
  std::array<std::array<std::array<uint64_t, kCodes>, kOutcomes>, kDoors> outcomes{};
};

class Meter {
 public:
  // A mark that names the operation and the time, for Request::correlation.
  static uint64_t mark(region::Op op, Instant now);
  static region::Op op_of(uint64_t mark) { return static_cast<region::Op>(static_cast<uint8_t>(mark)); }
  static Instant time_of(uint64_t mark) { return {static_cast<int64_t>(mark >> kOpBits) * kNsPerUs}; }
  // The answer to a request that was marked.
  void answered(DoorKind door, uint64_t mark, const region::Response& response, Instant now);
  void count_slow(const slow::Waits& waits);
  const Counts& counts() const { return *counts_; }

 private:
  static constexpr int kOpBits = 8;
  static constexpr int64_t kNsPerUs = 1000;

  std::unique_ptr<Counts> counts_ = std::make_unique<Counts>();
};

}  // namespace atolldb::http
