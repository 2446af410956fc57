#pragma once
// Lets the HTTP workers share one answer for a short time, so that the cost of /v1/cluster does not grow with
// the number of open consoles. Nobody waits for another worker: two workers may make the answer at once.

#include <functional>
#include <mutex>

#include "region/http/protocol/call.h"
#include "region/io/os/clock.h"

namespace atolldb::region {

class SharedAnswer {
 public:
  static constexpr Duration kSharedFor = Duration::millis(500);

  // Returns the latest successful answer if it is recent, and otherwise what `make` returns.
  http::Answer get(const std::function<http::Answer()>& make) {
    const Instant now = system_now().monotonic;
    if (const std::lock_guard lock(mutex_); now < until_) return answer_;
    http::Answer made = make();
    if (made.status != 200) return made;
    const std::lock_guard lock(mutex_);
    answer_ = made;
    until_ = now + kSharedFor;
    return made;
  }

 private:
  std::mutex mutex_;
  http::Answer answer_;
  Instant until_{INT64_MIN};
};

}  // namespace atolldb::region
