#include "region/http/meter.h"

#include <algorithm>

namespace atolldb::http {

void Latencies::add(Duration time) {
  const auto bucket = std::ranges::lower_bound(kLatencyBounds, time.as_seconds());
  ++counts[static_cast<size_t>(bucket - kLatencyBounds.begin())];
  seconds += time.as_seconds();
}

uint64_t Meter::mark(region::Op op, Instant now) {
  return static_cast<uint64_t>(now.ns / kNsPerUs) << kOpBits | static_cast<uint8_t>(op);
}

void Meter::answered(DoorKind door, uint64_t mark, const region::Response& response, Instant now) {
  const auto op = static_cast<size_t>(op_of(mark));
  const bool done = response.outcome == region::Outcome::done;
  const size_t code = done ? 0 : std::min<size_t>(static_cast<size_t>(response.code), kCodes - 1);
  const auto at = static_cast<size_t>(door);
  ++counts_->outcomes[at][static_cast<size_t>(response.outcome)][code];
  if (op >= kOps || op == static_cast<size_t>(region::Op::await_items)) return;  // A wait is no latency.
  counts_->latencies[at][op].add(std::max(now - time_of(mark), Duration{}));
}

void Meter::count_slow(const slow::Waits& waits) {
  for (size_t cause = 0; cause < slow::kCauses; ++cause)
    if (slow::micros_of(waits.times[cause]) > 0) counts_->slow_waits[cause].add(waits.times[cause]);
}

}  // namespace atolldb::http
