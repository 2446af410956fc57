#pragma once
// A story that runs beside a plan's clients, under the plan's faults (docs/internals/backup.md). All regions
// increment counters and fields throughout. One region takes a backup, and one region then deletes every key.
// From then on, restores begin in all regions, and most of them stop halfway. When the faults have ended, two
// regions restore at once.
//
// The judge sees only replies. Each increment adds its own power of 4, so the digits of a counter tell how
// often each increment counts.

#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "region/request/request_backup.h"
#include "tests/sim/checkers/checker.h"
#include "tests/sim/plan.h"

namespace atolldb::sim {

class BackupStory {
 public:
  // Both outlive the story.
  BackupStory(World& world, const Plan& plan);

  // Runs the last restores, and judges what every region shows. Requires: the faults have ended.
  Verdict finish();

 private:
  using Reply = std::function<void(const region::Response&)>;

  // A counter, or a field that is one. The numbers are sums of increments.
  struct Counter {
    Bytes key;
    std::optional<Bytes> field;
    int64_t next = 1;
    int64_t acknowledged = 0, unknown = 0;
    std::map<uint32_t, int64_t> acknowledged_in;  // by region
    int64_t before_backup = 0;                    // acknowledged in the backup's region before it began
    int64_t in_backup = 0;
    std::optional<int64_t> flushed;  // nothing: the outcome of the delete is unknown
  };
  // A string that is written before the backup, and again after the flush.
  struct Text {
    Bytes key;
    bool has_newer_value = false;
  };

  void send(uint32_t region, const region::Request& request, Reply reply);
  // Repeats a request that was rejected. With `is_idempotent`, it repeats any request that is not done.
  void insist(uint32_t region, const region::Request& request, bool is_idempotent, const Reply& reply);
  uint32_t any_region() { return static_cast<uint32_t>(dice_.below(world_.options().regions)); }
  Instant at_percent(uint64_t percent) const;

  void increment(size_t counter);
  void begin_backup();
  void dump(size_t partition, const Bytes& cursor);
  void flush();
  void flush_counters(const Bytes& key, uint32_t region);
  void note_flushed();
  void restore_now_and_then();
  void restore(uint32_t region, size_t next, size_t end);
  void check_once(const Counter& counter, const Bytes& shown);
  void judge(const Counter& counter, uint32_t region);
  region::Response read(uint32_t region, const Bytes& key, const std::optional<Bytes>& field);
  bool wait_until_quiet();

  World& world_;
  const Plan& plan_;
  Prng dice_;
  std::vector<Counter> counters_;
  std::vector<Text> texts_;
  const std::vector<Key> routing_keys_;
  uint32_t backup_region_ = 0;
  uint64_t backup_ms_ = 0;
  region::Seen token_;
  std::vector<crdt::Piece> backup_;
  size_t flushes_open_ = 0;
  bool has_flushed_ = false;
  size_t requests_open_ = 0;
  Verdict verdict_{"backup"};
};

}  // namespace atolldb::sim
