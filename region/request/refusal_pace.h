#pragma once
// Reading and refusing a request costs about a quarter as much as serving it, and a refused client soon sends
// again. An overloaded queue therefore refuses only a few requests at a time, and lets the others wait
// longer.

#include <algorithm>
#include <cstddef>
#include <iterator>

#include "region/request/overload.h"

namespace atolldb::region {

// Returns the wait after which an overloaded queue refuses any number of requests. That wait is short once
// the arrivals have dropped to a third, so that the node recovers quickly. `waited` returns the wait of an
// entry. Requires: the queue is not empty, and is in the order of arrival.
template <typename Queue, typename Waited>
Duration wait_of_unpaced_refusals(const Queue& queue, const Waited& waited) {
  constexpr Duration kRecent = Duration::millis(500), kUnderLoad = Duration::seconds(4);
  const std::ptrdiff_t usual = std::ssize(queue) * kRecent.ns / std::max(waited(queue.front()), kRecent).ns;
  return waited(*std::next(queue.rbegin(), usual / 3)) > kRecent ? OverloadWatch::kLongWait : kUnderLoad;
}

}  // namespace atolldb::region
