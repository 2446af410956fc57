// Counts each node's attempts, errors and latencies.

#include "client/core.h"
#include "region/request/request_library.h"

namespace atolldb::client {

void Core::count_error(uint32_t link, const std::string& why) {
  NodeStatistics& counted = tally_of(link).counted;
  ++counted.errors;
  counted.last_error = why;
}

// A coordinator that only names its epoch or its time for a request id has not failed.
void Core::count_answer(Instant now, const Slot& slot, const region::Response& response) {
  if (!region::awaits_news(slot.request)) tally_of(slot.link).latencies.record(now - slot.sent_at);
  if (response.outcome != region::Outcome::done && (response.code != Errc::behind || response.behind))
    count_error(slot.link, response.message);
}

std::vector<NodeStatistics> Core::statistics() const {
  std::vector<NodeStatistics> all;
  for (const Tally& tally : tallies_) {
    NodeStatistics& one = all.emplace_back(tally.counted);
    one.latency_mean = std::chrono::nanoseconds(tally.latencies.mean().ns);
    one.latency_p50 = std::chrono::nanoseconds(tally.latencies.quantile(0.5).ns);
    one.latency_p99 = std::chrono::nanoseconds(tally.latencies.quantile(0.99).ns);
    one.latency_max = std::chrono::nanoseconds(tally.latencies.max().ns);
  }
  return all;
}

}  // namespace atolldb::client
