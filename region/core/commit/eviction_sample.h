#pragma once
// Chooses the next key that a cache evicts from one partition (rule 106 of
// docs/internals/replication/caches.md). Rows lie in hash order, so neighbouring keys are a random sample.

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "region/core/quorum/term.h"

namespace atolldb::region {

class EvictionSample {
 public:
  struct Candidate {
    Bytes prefix;
    uint64_t used_ms = 0;  // Lower times go first.
    uint64_t bytes = 0;    // This is an estimate for a collection.
  };

  // Passes a bounded number of rows, and returns the keys found, with the best victim first.
  std::vector<Candidate> take(const Term& term, uint8_t database);
  // Counts how often the samples have reached the partition's end.
  uint64_t rounds() const { return rounds_; }
  // Keeps the key as a candidate for samples that find only the rows of other databases.
  void note_write(const Term& term, KeyView key);

 private:
  Bytes cursor_;
  uint64_t rounds_ = 0;
  uint64_t usual_age_ms_ = 60'000;  // This is the age of the oldest key in the latest sample with timestamps.
  bool is_sparse_ = true;           // The latest sample was incomplete.
  std::deque<Bytes> written_;
  size_t written_bytes_ = 0;
};

}  // namespace atolldb::region
