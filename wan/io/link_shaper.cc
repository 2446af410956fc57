#include "wan/io/link_shaper.h"

#include <algorithm>
#include <utility>

namespace atolldb::wan {
namespace {
constexpr size_t kOvertakingBytesMax = 512;
constexpr Duration kOvertakeAfter = Duration::millis(450);  // a little below the distance of heartbeats
}  // namespace

// Only a frame that would leave its peer without news for long overtakes.
bool LinkShaper::overtakes(Instant now, NodeNumber to, size_t bytes) {
  if (bytes > kOvertakingBytesMax || line_free_ < now + kOvertakeAfter) return false;
  const Instant due = now + config_.delay;
  Instant& overtaken = overtaken_.try_emplace(to, Instant{INT64_MIN / 2}).first->second;
  if (now - overtaken < kOvertakeAfter) return false;
  for (const Held& held : held_) {
    if (held.due > due + kOvertakeAfter) break;
    if (held.to == to && held.due >= due) return false;
  }
  overtaken = now;
  return true;
}

bool LinkShaper::push(Instant now, NodeNumber to, Bytes&& frame, bool urgent) {
  if (bytes_ + frame.size() > config_.bytes_max) return false;
  const bool ahead = urgent || overtakes(now, to, frame.size());
  Instant sent = now;
  if (config_.bytes_per_second_max > 0) {
    // A frame is at most kPeerFrameBytesMax, so the product stays within 64 bits.
    const auto transmission =
        static_cast<int64_t>(frame.size() * 1'000'000'000 / config_.bytes_per_second_max);
    sent = line_free_ = std::max(now, line_free_) + Duration::nanos(transmission);
  }
  bytes_ += frame.size();
  const Instant due = (ahead ? now : sent) + config_.delay;
  const auto place = ahead ? std::ranges::upper_bound(held_, due, {}, &Held::due) : held_.end();
  held_.insert(place, {due, to, std::move(frame), now});
  return true;
}

Duration LinkShaper::backlog(Instant now) const {
  if (config_.bytes_per_second_max == 0) return {};
  // Frames that have overtaken are due after the delay alone, and say nothing of the queue.
  const auto oldest =
      std::ranges::find_if(held_, [&](const Held& held) { return held.due > held.pushed + config_.delay; });
  return oldest == held_.end() ? Duration{} : std::max(Duration{}, now - oldest->pushed - config_.delay);
}

std::optional<LinkShaper::Held> LinkShaper::pop(Instant now) {
  if (held_.empty() || held_.front().due > now) return std::nullopt;
  Held held = std::move(held_.front());
  held_.pop_front();
  bytes_ -= held.frame.size();
  return held;
}

size_t LinkShaper::clear() {
  const size_t count = held_.size();
  held_.clear();
  bytes_ = 0;
  line_free_ = Instant{INT64_MIN};
  return count;
}

}  // namespace atolldb::wan
