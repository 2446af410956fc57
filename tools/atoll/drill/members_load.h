#pragma once
// Generates writes while nodes join and leave a region: it sets keys once each, and increments counters. At
// the end, it checks the acknowledged writes against the data in the cluster.

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "client/client.h"
#include "client/histogram.h"
#include "crdt/base/result.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

struct MembersFigures {
  uint64_t done = 0;
  uint64_t errors = 0;  // writes that were rejected, or whose outcome is unknown
  client::Histogram latency;
  std::string first_error;
};

struct MembersFound {
  uint64_t writes = 0, increments = 0;  // Only acknowledged requests count.
  uint64_t lost = 0;                    // acknowledged writes and increments that are missing
  uint64_t doubled = 0;                 // increments that were applied more than once
};

class MembersLoad {
 public:
  // The client gets only this topology. The load does not pass later topologies to it.
  static Result<std::unique_ptr<MembersLoad>> open(const KnownCluster& known, const std::string& region);
  ~MembersLoad();

  // Writes about `bytes` bytes of values, so that a topology change has data to move.
  Status fill(uint64_t bytes, Progress& progress);
  void begin();
  // Stops the load, and returns when all requests have been answered.
  void end();
  // Returns the statistics of the requests that were answered since the last call.
  MembersFigures take_figures();
  // Reads the data back, and counts lost and doubled writes. Requires: end() has been called.
  Result<MembersFound> compare(Progress& progress);
  uint64_t retries() const { return client_->retries(); }

 private:
  static constexpr size_t kWorkers = 16, kCounters = 64;

  struct Counter {
    std::atomic<uint64_t> done{0}, open{0};
  };

  explicit MembersLoad(std::unique_ptr<client::Client> client);
  void work(size_t worker);
  void note(Instant began, region::Outcome outcome, const std::string& message);
  Bytes key_of(size_t worker, size_t number) const;
  Bytes counter_of(size_t counter) const;

  const std::unique_ptr<client::Client> client_;
  const std::string prefix_;  // starts every key, and differs for each drill
  std::atomic<bool> stopping_{false};
  std::array<std::vector<bool>, kWorkers> written_;  // for each worker, which writes were acknowledged
  std::array<Counter, kCounters> counters_;
  std::mutex mutex_;
  MembersFigures figures_;  // guarded by mutex_
  std::vector<std::thread> workers_;
};

}  // namespace atolldb::tools
