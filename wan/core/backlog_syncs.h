#pragma once
// Lets a backlog of overwrites travel as its result (docs/internals/replication.md, rule 42). When a stream
// opens with a large backlog, the stream is held while the backlog is surveyed. If a sync is much smaller,
// the other region is asked to pull the partition, and the stream stays held. Owned by Streams.
//
// Invariants:
// - Only the other region's acknowledgements take updates out of the backlog, so a failed sync loses nothing.
// - Every hold ends: with the survey, with the acknowledgement, or after offers that brought no progress.

#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "storage/interface/delta_stream.h"
#include "wan/core/backlog_survey.h"

namespace atolldb::wan {

class BacklogSyncs {
 public:
  using Stream = std::pair<PartitionId, RegionId>;
  static constexpr Duration kOfferEvery = Duration::seconds(2);
  static constexpr uint64_t kOffersMax = 5;

  explicit BacklogSyncs(Port& port) : port_(port) {}

  // The other region is about to open the stream, and has so many updates that this region may lack.
  void note_unsent(const Stream& stream, uint64_t updates) { unsent_there_[stream] = updates; }
  // The stream has opened. `own`: this region's committed updates.
  void begin(Instant now, const Stream& stream, const storage::DeltaStream& position,
             const crdt::DotSet& own);
  void note_acknowledged(const Stream& stream, const crdt::DotSet& acked);
  // Surveys for a bounded time.
  void tick();

  bool empty() const { return syncs_.empty(); }
  bool is_surveying() const { return !surveying_.empty(); }
  bool holds(const Stream& stream) const;
  // Returns the updates to offer now, or nullptr. `delay`: what messages spend queued on a slow link.
  const crdt::DotSet* take_offer(Instant now, const Stream& stream, Duration delay);
  // How many syncs have replaced a backlog since the process began.
  uint64_t completed(RegionId region) const;

  template <typename Which>  // bool(Stream)
  void forget(const Which& which) {
    std::erase_if(syncs_, [&](const auto& sync) { return which(sync.first); });
    std::erase_if(unsent_there_, [&](const auto& unsent) { return which(unsent.first); });
  }

 private:
  enum class Phase : uint8_t { surveying, offering, failed };
  struct Sync {
    BacklogSurvey survey;
    Phase phase = Phase::surveying;
    uint64_t offers = 0;            // since the last progress
    uint64_t completed_before = 0;  // completed() at the last offer
    Instant offered{INT64_MIN / 2};
  };

  Port& port_;
  std::map<Stream, Sync> syncs_;
  std::deque<Stream> surveying_;  // in the order of their turns; some may have been forgotten
  std::map<Stream, uint64_t> unsent_there_;
  std::map<RegionId, uint64_t> completed_;
};

}  // namespace atolldb::wan
