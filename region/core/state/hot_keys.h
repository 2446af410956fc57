#pragma once
// Estimates which keys and partitions the clients of this node have used most in the last ten seconds. Owned
// by HotSurvey.
//
// Each second has a summary of its own. The first requests of a second are all counted, so that light traffic
// is exact. Each later request is sampled by an independent random choice, because a fixed stride would
// always or never see a key in a periodic workload.
//
// A summary is a set-associative form of Space-Saving (Metwally, Agrawal and El Abbadi, ICDT 2005): a new key
// replaces the lightest key of its set and inherits that key's weight. The inherited weight only protects the
// entry. Reports contain the key's own samples, so no rate includes requests for another key.
//
// Memory is bounded by kSeconds * kSets * kWays keys, and by two counters per second and partition.

#include <array>
#include <cstdint>
#include <vector>

#include "crdt/base/placement.h"
#include "crdt/base/time.h"
#include "region/request/hot_report.h"
#include "region/request/request.h"

namespace atolldb::region {

class HotKeys {
 public:
  static constexpr size_t kSeconds = 10, kSets = 32, kWays = 8;
  static constexpr uint32_t kCountedExactly = 32;  // Requests at the beginning of each second.
  static constexpr uint32_t kSampledOneIn = 16;
  static constexpr uint32_t kSamplesMin = 4;  // A key with fewer samples cannot be told from chance.
  static constexpr size_t kReportedMax = 256;
  // Reports shorten a longer key to this many bytes, three dots, and the key's hash in hexadecimal.
  static constexpr size_t kShownBytesMax = 1024;

  HotKeys(const Placement& placement, uint64_t seed) : placement_(placement), random_(seed) {}

  // Counts a request of a client.
  void count(const Request& request) {
    if (draw()) sample(request);
  }
  void count_read(KeyView key) {
    if (draw()) sample({.op = Op::get, .key = Key(key)});
  }
  // Begins the next summary when a second has passed. To be called several times a second.
  void tick(Instant now);
  // The report has no coordinators.
  HotReport report(Instant now) const;

 private:
  struct Counts {
    uint32_t reads = 0, writes = 0;
  };
  struct Entry {
    uint64_t hash = 0;
    uint32_t weight = 0, samples = 0;  // An entry without samples is free.
    Counts counts;
    uint8_t database = 0;
    Bytes key;  // It keeps its memory when the entry is reused.
  };
  struct Second {
    Instant began = Instant::never();
    uint32_t samples = 0;
    std::vector<Entry> entries;      // These two vectors are allocated with the first sample.
    std::vector<Counts> partitions;  // by PartitionId
  };

  // Decides whether to take a sample. That costs one step of a linear congruential generator (Knuth's MMIX),
  // of which only the high bits matter.
  bool draw() {
    random_ = random_ * 6364136223846793005U + 1442695040888963407U;
    return random_ <= sampled_up_to_;
  }
  void sample(const Request& request);
  static Entry& admit(Second& second, KeyView key, uint64_t hash);
  void add_keys(std::vector<const Entry*>& entries, HotReport& report) const;

  const Placement placement_;
  uint64_t random_;
  uint64_t sampled_up_to_ = UINT64_MAX;
  std::array<Second, kSeconds> seconds_;
  size_t current_ = 0;
};

}  // namespace atolldb::region
