#pragma once
// Writes that go on while a region's nodes change: keys that are written once, and counters. In the end each
// answer is held against what the cluster has.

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
#include "topology/topology.h"

namespace atolldb::tools {

struct MembersFigures {
  uint64_t done = 0;
  uint64_t errors = 0;  // rejected, or unknown
  client::Histogram latency;
  std::string first_error;
};

struct MembersFound {
  uint64_t writes = 0, increments = 0;  // that were acknowledged
  uint64_t lost = 0;                    // of both
  uint64_t doubled = 0;                 // increments
};

class MembersLoad {
 public:
  // The client is told of this topology, and of no later one.
  static Result<std::unique_ptr<MembersLoad>> open(const topology::Topology& topology,
                                                   const std::string& region);
  ~MembersLoad();

  // Values that are there to be moved.
  Status fill(uint64_t bytes, Progress& progress);
  void begin();
  // Returns when all that was sent is answered.
  void end();
  // Of what was answered since the last call.
  MembersFigures take_figures();
  // After end().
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
  const std::string prefix_;  // of all keys; another one for each drill
  std::atomic<bool> stopping_{false};
  std::array<std::vector<bool>, kWorkers> written_;  // by number; each belongs to its worker
  std::array<Counter, kCounters> counters_;
  std::mutex mutex_;
  MembersFigures figures_;  // guarded by mutex_
  std::vector<std::thread> workers_;
};

}  // namespace atolldb::tools
