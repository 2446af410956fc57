#pragma once
// Decides whether a PING fails, so that the failover clients of Redis leave a region that cannot serve them
// (rule 109 of docs/internals/replication.md). Those clients check a server with three PINGs. Connection
// pools send one or two PINGs before their commands, and must not fail, because no health state refuses a
// command on data. Each Session has one PingCheck.

#include <algorithm>
#include <cstdint>

#include "region/request/health.h"

namespace atolldb::resp {

class PingCheck {
 public:
  void note_other_command() { in_a_row_ = 0; }
  // Counts a PING, and returns whether it fails.
  bool note_ping(region::HealthState state, region::PingMode mode) {
    const bool is_check = mode == region::PingMode::strict ||
                          (state == region::HealthState::down ? total_ : in_a_row_) == kPingsOfPools;
    total_ = std::min<uint8_t>(total_ + 1, kPingsOfPools);
    in_a_row_ = std::min<uint8_t>(in_a_row_ + 1, kPingsOfPools);
    return is_check && mode != region::PingMode::always && region::HealthSigns{state}.is_out();
  }

 private:
  static constexpr uint8_t kPingsOfPools = 2;  // Celery sends two.

  uint8_t total_ = 0, in_a_row_ = 0;  // Both counts stop at kPingsOfPools.
};

}  // namespace atolldb::resp
