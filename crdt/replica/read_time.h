#pragma once
// The current time of a replica. Reads and writes see only values that are unexpired then (lifetimes.h).
//
// Invariants:
// - Unless dated() is true, no row of the partition has an expiry time, and readers skip all expiry checks.
// - The timers (EXPIRE records) of the last key read are cached for the current time. Code that changes a row
//   must call forget_key().

#include <algorithm>
#include <functional>
#include <utility>

#include "crdt/base/fast_path_backoff.h"
#include "crdt/causality/lead.h"
#include "crdt/rows/lifetimes.h"

namespace atolldb::crdt {

class Replica;

class ReadTime {
 public:
  // Sets the time to `at_ms` for the lifetime of this object. At the default time 0, nothing has expired.
  class Rewound {
   public:
    explicit Rewound(ReadTime& time, uint64_t at_ms = 0) : time_(time), now_ms_(time.now_ms_) { set(at_ms); }
    ~Rewound() { set(now_ms_); }
    Rewound(const Rewound&) = delete;
    Rewound& operator=(const Rewound&) = delete;

   private:
    void set(uint64_t now_ms) {
      time_.now_ms_ = now_ms;
      time_.forget_key();
    }
    ReadTime& time_;
    const uint64_t now_ms_;
  };

  void set(uint64_t now_ms) {
    if (now_ms != now_ms_) forget_key();
    now_ms_ = now_ms;
    passed_ = 0;
  }
  uint64_t now_ms() const { return now_ms_; }
  // Returns the latest expiry time of the values that reads have hidden as expired since set(), or 0.
  uint64_t passed() const { return passed_; }
  void note_passed(uint64_t until_ms) { passed_ = std::max(passed_, until_ms); }
  bool dated() const { return dated_; }
  // Records that a row has an expiry time. Checkpoints omit this flag, so set it again after a restart.
  void note_dated() { dated_ = true; }
  // While `allowed` returns false, writes use the format of version 0.4, and remove expired values.
  void keep_expired_if(std::function<bool()> allowed) { keeps_expired_ = std::move(allowed); }
  bool keeps_expired() const;
  // `lead` must outlive this object.
  void follow_lead(const Lead& lead) { lead_ = &lead; }
  const Lead& lead() const { return *lead_; }
  // Copies the time and settings of `base`, for a draft or snapshot of one key.
  void lay_over(const ReadTime& base);

  // Returns the expiry rules of the key with this prefix. `replica` must be the owner of this object.
  Lifetimes& lifetimes(const Replica& replica, BytesView prefix);
  // Caches the key's timers from its string row, which the caller has read already.
  void enter_key(const Replica& replica, BytesView prefix, const Row& string);
  bool has_cached_timers(BytesView prefix) const {
    return BytesView(prefix_) == prefix && !of_key_.timers().empty();
  }
  void forget_key() { prefix_.clear(); }
  // Removes what has expired or was cleared from a stored row. Returns whether the row has changed.
  bool strip(const Replica& replica, BytesView prefix, const RowName& name, Row& row);

  // A key with an expiry time is read twice if the fast path of GET or INCR is tried on it.
  FastPathBackoff plain_reads, plain_increments;

 private:
  static constexpr Lead kNoLead{};

  uint64_t now_ms_ = 0, passed_ = 0;
  const Lead* lead_ = &kNoLead;
  bool dated_ = false;
  std::function<bool()> keeps_expired_;  // If this is empty, writes always keep expired values.
  Bytes prefix_;                         // the prefix of the key whose timers are cached, or empty
  Lifetimes of_key_;
};

}  // namespace atolldb::crdt
