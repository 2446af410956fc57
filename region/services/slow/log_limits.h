#pragma once
// The two settings of the slow log, which have the meanings and the defaults of Redis.

#include <cstdint>

namespace atolldb::slow {

struct Limits {
  static constexpr int64_t kEntriesMost = 16'384;

  int64_t threshold_us = 10'000;  // Requests are logged from this duration on. With -1, none is.
  int64_t entries_max = 128;
};

}  // namespace atolldb::slow
