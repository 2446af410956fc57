#include "region/services/feed/cut_rounds.h"

#include <algorithm>

namespace atolldb::region {

namespace {
// Two rounds must fit into the two seconds for which a backup's mark serves.
constexpr Duration kCutLeadMin = Duration::millis(400), kCutLeadMax = Duration::millis(800);
static_assert(kCutLeadMax < Duration::millis(kCutAheadMsMax));
// A round is given up this long after its cut, because a partition may be unavailable.
constexpr Duration kCutPatience = Duration::seconds(2);
}  // namespace

crdt::Hlc CutRounds::latest() const {
  crdt::Hlc latest;
  for (const Reader& reader : readers_)
    if (reader.state) latest = std::max(latest, reader.state->latest);
  return latest;
}

bool CutRounds::is_whole() const {
  return std::ranges::all_of(readers_, [last = latest()](const Reader& reader) {
    return reader.state && last <= reader.state->closed;
  });
}

bool CutRounds::is_round_answered() const {
  return cut_ != crdt::Hlc{} &&
         std::ranges::all_of(readers_, [this](const Reader& reader) { return reader.answered == cut_; });
}

void CutRounds::note_complete(size_t reader, crdt::Hlc asked, const CutState& state, Instant now) {
  readers_[reader] = {state, asked, now};
}

bool CutRounds::advance(Instant now) {
  const bool was_in_round = cut_ != crdt::Hlc{};
  if (was_in_round && now < round_ends_ && !is_round_answered()) return false;
  const bool has_succeeded = is_whole();
  if (was_in_round) {
    // A single failure can have many causes. Repeated failures suggest that the requests come too late.
    failed_rounds_ = has_succeeded ? 0 : failed_rounds_ + 1;
    if (failed_rounds_ != 1) lead_ = has_succeeded ? Duration{lead_.ns / 10 * 9} : lead_ * 2;
  }
  cut_ = {};
  // A round has no flow control, so a reader that has fallen behind first catches up with ordinary pages.
  const auto is_recent = [now](const Reader& reader) {
    return reader.state && now - reader.heard < kCutPatience;
  };
  const bool has_transactions = was_in_round && latest() > latest_before_;
  const bool is_needless = has_succeeded && !has_transactions && !is_demanded_;
  if (is_needless || !std::ranges::all_of(readers_, is_recent)) return was_in_round;
  begin_round(now);
  return true;
}

// The time of the fastest clock counts, because one early timestamp would end the cut's wait too soon.
void CutRounds::begin_round(Instant now) {
  lead_ = std::clamp(lead_, kCutLeadMin, kCutLeadMax);
  uint64_t now_ms = 0;
  for (const Reader& reader : readers_)
    if (reader.state && reader.state->now != crdt::Hlc{})
      now_ms = std::max(
          now_ms, reader.state->now.wall_ms() + static_cast<uint64_t>((now - reader.heard).as_millis()));
  cut_ = crdt::Hlc::from_wall(now_ms + static_cast<uint64_t>(lead_.as_millis()));
  latest_before_ = latest();
  round_ends_ = now + lead_ + kCutPatience;
}

}  // namespace atolldb::region
