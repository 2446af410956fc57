#include "region/services/feed/cut_rounds.h"

#include <algorithm>

namespace atolldb::region {

namespace {
// Two rounds must fit into the two seconds for which a backup's mark serves.
constexpr Duration kCutLeadMin = Duration::millis(400), kCutLeadMax = Duration::millis(800);
static_assert(kCutLeadMax < Duration::millis(kCutAheadMsMax));
// A round is given up this long after its cut, because a partition may be unavailable.
constexpr Duration kCutPatience = Duration::seconds(2);
constexpr uint32_t kFirstHoldMs = 100, kFailedBarriersMax = 6;

// A distant reader needs longer holds, because a hold has to last for a round trip.
uint32_t hold_ms_after(uint32_t failures) {
  return std::min(kFirstHoldMs << std::min(failures, kFailedBarriersMax), kHoldMsMax);
}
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

bool CutRounds::is_answered() const { return std::ranges::all_of(readers_, &Reader::has_answered); }

void CutRounds::note_complete(size_t reader, crdt::Hlc asked, const CutState& state, Instant now) {
  readers_[reader] = {state, now, stage_ == Stage::catching_up || (stage_ == Stage::closing && asked == cut_),
                      readers_[reader].hold};
}

void CutRounds::enter(Stage stage, Instant ends) {
  for (Reader& reader : readers_) {
    reader.has_answered = false;
    if (stage_ != Stage::holding) reader.hold = 0;
  }
  stage_ = stage;
  stage_ends_ = ends;
}

bool CutRounds::advance(Instant now) {
  if (stage_ != Stage::none && now < stage_ends_ && !is_answered()) return false;
  return demand_ == Demand::barriers || stage_ == Stage::holding ? advance_barrier(now) : advance_round(now);
}

// -- Rounds

bool CutRounds::advance_round(Instant now) {
  const bool was_in_round = stage_ != Stage::none;
  const bool has_succeeded = is_whole();
  if (was_in_round) {
    // A single failure can have many causes. Repeated failures suggest that the requests come too late.
    failed_rounds_ = has_succeeded ? 0 : failed_rounds_ + 1;
    if (failed_rounds_ != 1) lead_ = has_succeeded ? Duration{lead_.ns / 10 * 9} : lead_ * 2;
  }
  stage_ = Stage::none;
  // A round has no flow control, so a reader that has fallen behind first catches up with ordinary pages.
  const auto is_recent = [now](const Reader& reader) {
    return reader.state && now - reader.heard < kCutPatience;
  };
  const bool has_transactions = was_in_round && latest() > latest_before_;
  const bool is_needless = has_succeeded && !has_transactions && demand_ == Demand::none;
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
  enter(Stage::closing, now + lead_ + kCutPatience);
}

// -- Barriers

bool CutRounds::have_holds_lasted() const {
  return std::ranges::all_of(readers_, [](const Reader& reader) {
    return reader.hold != 0 && reader.state && reader.state->hold == reader.hold;
  });
}

bool CutRounds::are_barriers_futile() const {
  return failed_barriers_ >= kFailedBarriersMax || obstacle_ == Obstacle::older_node;
}

HoldStep CutRounds::hold_step(size_t reader) const {
  return {stage_ == Stage::holding ? hold_ms_after(failed_barriers_) : 0,
          stage_ == Stage::closing ? readers_[reader].hold : 0};
}

// A node that does not know holds answers with a page.
void CutRounds::note_hold(size_t reader, const Response& response) {
  if (stage_ != Stage::holding) return;
  const CutState state = response.outcome == Outcome::done ? cut_state_of(response) : CutState();
  readers_[reader].has_answered = true;
  readers_[reader].hold = state.hold;
  cut_ = std::max(cut_, state.latest);
  if (state.hold == 0 && refused_ != Obstacle::older_node)
    refused_ = response.values.empty() ? Obstacle::refusal : Obstacle::older_node;
}

bool CutRounds::advance_barrier(Instant now) {
  switch (stage_) {
    case Stage::none:
      if (now < stage_ends_) return false;
      enter(Stage::catching_up, now + kCutPatience);
      break;
    case Stage::catching_up:
      // After a slow pass, the partitions that have answered first would have many changes again.
      if (now >= stage_ends_) {
        enter(Stage::catching_up, now + kCutPatience);
        break;
      }
      cut_ = {};
      refused_ = Obstacle::none;
      enter(Stage::holding, now + Duration::millis(hold_ms_after(failed_barriers_)));
      break;
    case Stage::holding:
      if (!is_answered()) {
        end_barrier(Obstacle::delay, now);
        break;
      }
      // A cut is a whole millisecond. It is also requested after a refusal, because it ends the other holds.
      cut_ = crdt::Hlc::from_wall(cut_.wall_ms() + 1);
      enter(Stage::closing, now + kCutPatience);
      break;
    case Stage::closing:
      if (refused_ != Obstacle::none || has_moment())
        end_barrier(refused_, now);
      else
        end_barrier(have_holds_lasted() ? Obstacle::failed_cut : Obstacle::delay, now);
      break;
  }
  return true;
}

void CutRounds::end_barrier(Obstacle obstacle, Instant now) {
  enter(Stage::none, now + Duration::millis(hold_ms_after(failed_barriers_)) * (kHoldShare - 1));
  failed_barriers_ = obstacle == Obstacle::none ? 0 : failed_barriers_ + 1;
  obstacle_ = obstacle;
}

}  // namespace atolldb::region
