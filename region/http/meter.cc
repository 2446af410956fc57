#include "region/http/meter.h"

#include <algorithm>

namespace atolldb::http {

void Latencies::add(Duration time, uint64_t count) {
  const auto bucket = std::ranges::lower_bound(kLatencyBounds, time.as_seconds());
  counts[static_cast<size_t>(bucket - kLatencyBounds.begin())] += count;
  seconds += time.as_seconds() * static_cast<double>(count);
}

uint64_t Meter::mark(region::Op op, Instant now) {
  return static_cast<uint64_t>(now.ns / kNsPerUs) << kOpBits | static_cast<uint8_t>(op);
}

void Meter::answered(DoorKind door, uint64_t mark, const region::Response& response, Instant now) {
  // Each key of a shared read counts as a `get`. A declined key is counted when it is read again.
  const bool is_shared = op_of(mark) == region::Op::get_many;
  const uint64_t count = is_shared ? static_cast<uint64_t>(response.number) : 1;
  const auto op = static_cast<size_t>(is_shared ? region::Op::get : op_of(mark));
  const bool done = response.outcome == region::Outcome::done;
  const size_t code = done ? 0 : std::min<size_t>(static_cast<size_t>(response.code), kCodes - 1);
  const auto at = static_cast<size_t>(door);
  counts_->outcomes[at][static_cast<size_t>(response.outcome)][code] += count;
  if (op >= kOps || op == static_cast<size_t>(region::Op::await_items)) return;  // A wait is no latency.
  counts_->latencies[at][op].add(std::max(now - time_of(mark), Duration{}), count);
}

void Meter::count_slow(const slow::Waits& waits) {
  for (size_t cause = 0; cause < slow::kCauses; ++cause)
    if (slow::micros_of(waits.times[cause]) > 0) counts_->slow_waits[cause].add(waits.times[cause]);
}

}  // namespace atolldb::http
