#pragma once
// Finds the keys of one partition that its cache may evict next (rule 106 of
// docs/internals/replication/caches.md). Rows lie in hash order, so neighbouring keys are a random sample.

#include <cstdint>
#include <deque>
#include <vector>

#include "region/core/quorum/term.h"

namespace atolldb::region {

class EvictionSample {
 public:
  // A sample is complete with kKeys candidates. One call of add_to() passes at most kRowsMax rows.
  static constexpr size_t kKeys = 8, kRowsMax = 256;

  struct Candidate {
    Bytes prefix;
    uint64_t used_ms = 0;  // Lower times go first.
    uint64_t bytes = 0;    // This is an estimate for a collection.
    bool has_many_rows = false;
  };
  struct Progress {
    size_t rows = 0;
    bool has_ended = false;  // The next call begins with the partition's first key again.
  };

  // Adds the partition's next keys until the sample is complete.
  Progress add_to(std::vector<Candidate>& sample, const Term& term, uint8_t database);
  // Keeps the key as a candidate for samples that find mostly fences, or the rows of other databases.
  void note_write(const Term& term, KeyView key);

 private:
  Bytes cursor_, index_cursor_;
  uint64_t usual_age_ms_ = 60'000;  // This is the age of the oldest key in the latest sample with timestamps.
  bool is_sparse_ = true;           // The latest call has passed kRowsMax rows.
  std::deque<Bytes> written_;
  size_t written_bytes_ = 0;
};

}  // namespace atolldb::region
