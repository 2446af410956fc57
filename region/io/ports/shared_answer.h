#pragma once
// Lets the HTTP workers share one answer for a short time, so that the cost of /v1/cluster does not grow with
// the number of open consoles. Nobody waits for another worker: two workers may make the answer at once.

#include <functional>
#include <map>
#include <mutex>

#include "region/http/protocol/call.h"
#include "region/io/os/clock.h"
#include "region/request/request_access.h"

namespace atolldb::region {

class SharedAnswer {
 public:
  static constexpr Duration kSharedFor = Duration::millis(500);

  // Returns the latest successful answer if it is recent, and otherwise what `make` returns. An answer
  // may name keys, so only callers with the same `reader` share it.
  http::Answer get(Who reader, const std::function<http::Answer()>& make) {
    const Instant now = system_now().monotonic;
    {
      const std::lock_guard lock(mutex_);
      std::erase_if(recent_, [now](const auto& one) { return now >= one.second.until; });
      if (const auto at = recent_.find(reader.number); at != recent_.end()) return at->second.answer;
    }
    http::Answer made = make();
    if (made.status != 200) return made;
    const std::lock_guard lock(mutex_);
    recent_[reader.number] = {made, now + kSharedFor};
    return made;
  }

 private:
  struct Recent {
    http::Answer answer;
    Instant until;
  };

  std::mutex mutex_;
  std::map<uint32_t, Recent> recent_;
};

}  // namespace atolldb::region
