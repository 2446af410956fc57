#include "wan/io/link_shaper.h"

#include <algorithm>
#include <utility>

namespace atolldb::wan {
namespace {
constexpr size_t kOvertakingBytesMax = 512;
constexpr Duration kOvertakeAfter = Duration::millis(450);  // a little below the heartbeat interval
}  // namespace

void LinkShaper::inherit(Instant now, LinkShaper&& previous) {
  if (config_ == previous.config_)
    *this = std::move(previous);
  else
    for (Held& held : previous.held_) hold(now, held.to, std::move(held.frame), false, held.kind);
}

// A small frame overtakes the queue only if its peer would otherwise receive nothing for a long time.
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

bool LinkShaper::hold(Instant now, NodeNumber to, Bytes&& frame, bool ahead, FrameKind kind) {
  if (bytes_ + frame.size() > config_.bytes_max) return false;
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
  held_.insert(place, {due, to, std::move(frame), now, kind});
  return true;
}

size_t LinkShaper::drop_compressed(NodeNumber to) {
  return std::erase_if(held_, [&](const Held& held) {
    if (held.to != to || held.kind == FrameKind::node) return false;
    bytes_ -= held.frame.size();
    return true;
  });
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

std::vector<LinkShaper> make_shapers(const topology::Topology& topology, RegionId own) {
  std::vector<LinkShaper> shapers;
  for (const auto& region : topology.regions) {
    LinkShaper::Config config;
    if (const topology::Link* link = topology.link(own, region.id)) {
      config.delay = Duration::millis(link->delay_ms);
      config.bytes_per_second_max = link->bytes_per_second_max;
    }
    shapers.emplace_back(config);
  }
  return shapers;
}

}  // namespace atolldb::wan
