#pragma once
// A story that runs beside a plan's clients, under the plan's faults (docs/internals/backup.md). All regions
// increment counters and fields throughout, partly with W = 1. At some moment, one region takes a backup of a
// key, and one region deletes most keys. The two are often concurrent, so that the delete sees only some of
// the backup's increments. Restores of a key begin at once, or much later, when its totals may have been
// folded. When the faults have ended, two regions restore every key at once.
//
// The judge sees only replies. Each increment adds its own power of 4, so the digits of a counter tell how
// often each increment counts. The last restores must leave exactly the increments of the backup together
// with those that the counter had just before.

#include <deque>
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
  // Gets the region that has answered.
  using Reply = std::function<void(const region::Response&, uint32_t)>;

  // A counter, or a field that is one. The numbers are sums of increments.
  struct Counter {
    std::optional<Bytes> field;
    int64_t next = 1;
    int64_t unsure = 0;                           // unanswered, or acknowledged by one replica alone
    std::map<uint32_t, int64_t> acknowledged_in;  // by region
    int64_t before_backup = 0;                    // acknowledged in the backup's region before it was read
    int64_t in_backup = 0;
    std::optional<int64_t> flushed = 0;  // nothing: the outcome of the delete is unknown
    int64_t before_restore = 0;          // what it showed before the last restores
    bool is_refused = false;             // The latest restore has said that it cannot add the saved number.
  };
  // A key with counters. A key without counters is a string that is written again after its delete.
  struct SavedKey {
    Bytes name;
    std::vector<Counter> counters;
    std::optional<crdt::Piece> piece;
    uint64_t backup_ms = 0;
    region::Seen token;
    std::optional<uint32_t> flushed_in, rewritten_in;
    size_t steps_open = 0;  // the backup and the delete
  };

  void send(uint32_t region, const region::Request& request, Reply reply);
  // Repeats a request that was rejected, in another region if its region is gone. With `is_idempotent`, it
  // repeats any request that is not done.
  void insist(uint32_t region, const region::Request& request, bool is_idempotent, const Reply& reply);
  void after(Duration delay, std::function<void()> step);
  bool serves(uint32_t region) const;
  uint32_t any_region();
  Instant at_percent(uint64_t percent) const;

  void increment(SavedKey& key, Counter& counter, uint32_t region, const std::function<void()>& then);
  void begin_accident(SavedKey& key);
  void back_up(SavedKey& key, uint32_t region);
  void flush(SavedKey& key);
  void end_step(SavedKey& key);
  void restore_now_and_then(SavedKey& key);
  void restore(SavedKey& key, uint32_t region);

  void check_once(const SavedKey& key, const Counter& counter, const Bytes& shown);
  void judge(const SavedKey& key, const Counter& counter, uint32_t region);
  region::Response call(uint32_t region, const region::Request& request, bool is_idempotent);
  void judge_longer_lived_sibling();
  void judge_text(const SavedKey& key, uint32_t region);
  region::Response read(uint32_t region, const Bytes& key, const std::optional<Bytes>& field);
  bool wait_until_quiet();

  World& world_;
  const Plan& plan_;
  Prng dice_;
  std::deque<SavedKey> keys_;
  size_t requests_open_ = 0;
  SavedKey with_sibling_;
  Verdict verdict_{"backup"};
};

}  // namespace atolldb::sim
