#pragma once
// Which keys and partitions get the most requests: the reply to Op::hot, and what each node contributes to
// that reply (region/core/hot_survey.h). The bytes are described in docs/internals/formats/reports.md.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/base/result.h"

namespace atolldb::region {

inline constexpr size_t kHotListedMax = 1024;  // The most keys, and partitions, in the report of a region.
inline constexpr size_t kHotListedDefault = 10;

// Requests per 1,000 seconds, which keeps fractions out of the protocol.
struct RequestRates {
  uint64_t reads = 0, writes = 0;

  uint64_t all() const { return reads + writes; }
  void add(const RequestRates& other) {
    reads += other.reads;
    writes += other.writes;
  }
  // Converts one of the rates to requests per second, with one decimal.
  static double per_second(uint64_t rate) {
    const uint64_t tenths = (rate + 50) / 100;
    return static_cast<double>(tenths) / 10;
  }
};

struct HotPartition {
  PartitionId partition{};
  std::string coordinator;  // The node's name, or empty if no coordinator is known.
  RequestRates rates;
  void fields(auto& io) { io(partition, coordinator, rates.reads, rates.writes); }
};

struct HotKey {
  Key key;
  PartitionId partition{};
  std::string coordinator;
  RequestRates rates;
  void fields(auto& io) { io(key, partition, coordinator, rates.reads, rates.writes); }
};

// A node of the region whose requests the report lacks.
struct UncountedNode {
  std::string node;
  std::string why;  // "down", "older" or "silent"
  void fields(auto& io) { io(node, why); }
};

struct HotReport {
  std::string region;
  uint64_t window_ms = 0;  // The rates are averages over this time.
  // Access::hide() clears these two for a user who may not see everything.
  bool has_all_keys = true, has_totals = true;
  std::vector<HotKey> keys;
  std::vector<HotPartition> partitions;
  RequestRates total;
  std::vector<UncountedNode> missing;

  // Keeps the `count` hottest partitions, and as many keys of the database, with the hottest first.
  void keep_hottest(size_t count, std::optional<uint8_t> database = std::nullopt);
  void fields(auto& io) {
    io(region, window_ms, has_all_keys, has_totals, keys, partitions, total.reads, total.writes, missing);
  }
};

// Adds up the reports of a region's nodes. Partitions without requests are left out.
HotReport sum_of(const std::vector<HotReport>& reports);

Bytes encode_hot_report(const HotReport& report);
// Errc::corrupt, Errc::version.
Result<HotReport> decode_hot_report(BytesView bytes);

}  // namespace atolldb::region
