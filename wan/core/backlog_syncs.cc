#include "wan/core/backlog_syncs.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

namespace {
constexpr int64_t kSurveyWalksOfTick = 2;
constexpr uint64_t kSyncBytesOfOffer = 512U << 10;  // A sync gets one more offer for each multiple of this.
// After a failed sync, the stream sends deltas for this long, since a flaky link may never complete a sync.
constexpr Duration kRestAfterFailedSync = Duration::seconds(60);
}  // namespace

void BacklogSyncs::begin(Instant now, const Stream& stream, const storage::DeltaStream& position,
                         const crdt::DotSet& own) {
  const auto unsent = unsent_there_.extract(stream);
  uint64_t offers = 0;
  if (const auto earlier = syncs_.find(stream); earlier != syncs_.end()) {
    const Sync& sync = earlier->second;
    if (sync.phase == Phase::failed && now - sync.offered < kRestAfterFailedSync) return;
    if (sync.phase != Phase::failed) offers = sync.offers;
    syncs_.erase(earlier);
  }
  const storage::Outbox& outbox = port_.outbox(stream.first);
  const uint64_t first = outbox.end() - position.behind(outbox), least = port_.backlog_sync_bytes();
  if (least == 0 || first == outbox.end() || outbox.bytes_between(first, outbox.end()) <= least) return;
  crdt::DotSet lacks = crdt::minus(own, position.acked());
  // A sync would bring an update's effects without its prerequisites.
  if (lacks.size() < BacklogSurvey::kLeastGain || port_.may_have_prerequisites(stream.first, lacks)) return;
  BacklogSurvey survey(port_, stream.first, std::move(lacks), first, unsent ? unsent.mapped() : 0);
  syncs_.emplace(stream, Sync{std::move(survey), Phase::surveying, offers, completed(stream.second)});
  if (std::ranges::find(surveying_, stream) == surveying_.end()) surveying_.push_back(stream);
}

void BacklogSyncs::note_acknowledged(const Stream& stream, const crdt::DotSet& acked) {
  const auto at = syncs_.find(stream);
  if (at == syncs_.end() || !acked.covers(at->second.survey.lacks())) return;
  if (at->second.phase == Phase::offering) ++completed_[stream.second];
  syncs_.erase(at);
}

void BacklogSyncs::tick() {
  for (auto steps = kSurveyWalksOfTick * static_cast<int64_t>(port_.walked_max()); !surveying_.empty();
       surveying_.pop_front()) {
    const auto at = syncs_.find(surveying_.front());
    if (at == syncs_.end() || at->second.phase != Phase::surveying) continue;
    const auto verdict = port_.coordinates(at->first.first) ? at->second.survey.go_on(port_, steps)
                                                            : BacklogSurvey::Verdict::stream;
    if (verdict == BacklogSurvey::Verdict::open) return;
    // The size is checked again, because the backlog may consist mostly of updates that other regions made.
    if (verdict == BacklogSurvey::Verdict::sync &&
        at->second.survey.backlog_bytes() > port_.backlog_sync_bytes())
      at->second.phase = Phase::offering;
    else
      syncs_.erase(at);
  }
}

bool BacklogSyncs::holds(const Stream& stream) const {
  const auto at = syncs_.find(stream);
  return at != syncs_.end() && at->second.phase != Phase::failed;
}

// Returns the updates to offer as a sync, if an offer is due. The other region pulls only a few partitions at
// a time, so any sync that it completes counts as progress and resets the count of offers.
const crdt::DotSet* BacklogSyncs::take_offer(Instant now, const Stream& stream, Duration delay) {
  const auto at = syncs_.find(stream);
  if (at == syncs_.end()) return nullptr;
  Sync& sync = at->second;
  if (sync.phase != Phase::offering || now - sync.offered < kOfferEvery + delay) return nullptr;
  if (port_.may_have_prerequisites(stream.first, sync.survey.lacks())) {
    syncs_.erase(at);
    return nullptr;
  }
  if (std::exchange(sync.completed_before, completed(stream.second)) != completed(stream.second))
    sync.offers = 0;
  sync.offered = now;
  if (++sync.offers <= kOffersMax + sync.survey.sync_bytes() / kSyncBytesOfOffer ||
      canary("backlog_sync_awaited"))
    return &sync.survey.lacks();
  sync.phase = Phase::failed;
  return nullptr;
}

uint64_t BacklogSyncs::completed(RegionId region) const {
  const auto at = completed_.find(region);
  return at == completed_.end() ? 0 : at->second;
}

// -- the methods of Streams that use backlog syncs

void Streams::offer_backlog(const Key& key, Sending& sending) {
  const crdt::DotSet* lacks =
      syncs_.take_offer(now_.monotonic, key, port_.delay(sending.target) + port_.sync_delay(sending.target));
  if (lacks == nullptr) return;
  port_.note_offered(key.first, *lacks);
  send(sending.target, Exchange{key.first, *lacks});
  if (canary("backlog_sync_assumed"))
    sending.stream.acknowledge(now_.monotonic, port_.outbox(key.first), *lacks);
}

// Answers an offer of updates that are already committed here. No batch may follow the offer, so nothing else
// would replace a lost Ack, or tell the sender of a new coordinator that has fetched those updates.
void Streams::acknowledge_again(const Exchange& offer) {
  const RegionId region = port_.region_of(from_);
  if (of_region(offer.lacks, region).empty() || !port_.committed(offer.partition).covers(offer.lacks)) return;
  Receiving& receiving = open_receiving(offer.partition, from_);
  receiving.told.clear();
  ack_soon({offer.partition, region}, receiving);
}

void Streams::tell_unsent(PartitionId partition) {
  if (port_.backlog_sync_bytes() == 0) return;
  crdt::DotSet unsent =
      crdt::minus(of_region(port_.committed(partition), port_.region()), port_.confirmed(partition));
  if (const auto at = sending_.find({partition, port_.region_of(from_)}); at != sending_.end())
    unsent.subtract(at->second.stream.acked());
  if (!unsent.empty()) send(from_, Unsent{partition, unsent.size()});
}

void Streams::on(const Unsent& m) {
  if (port_.coordinates(m.partition)) syncs_.note_unsent({m.partition, port_.region_of(from_)}, m.updates);
}

}  // namespace atolldb::wan
