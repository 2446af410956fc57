// Adapts the streams when regions come and go (rules 27 to 29 of docs/internals/replication.md). A departed
// region cannot resend its updates, so each remaining region offers its copies to the other regions.

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

bool Streams::is_present(RegionId region) const { return std::ranges::count(port_.regions(), region) > 0; }

void Streams::handle_regions(Now now) {
  now_ = now;
  const auto has_departed = [this](const Key& key) { return !is_present(key.second); };
  std::erase_if(sending_, [&](const auto& stream) { return has_departed(stream.first); });
  std::erase_if(restless_, has_departed);
  silent_.forget_regions([this](RegionId region) { return !is_present(region); });
  for (const PartitionId partition : port_.coordinated()) {
    have_due_.insert(partition);
    for (const RegionId region : port_.regions()) {
      if (region == port_.region()) continue;
      Sending& stream = open_sending(partition, region);
      stream.exchange_asked = Instant{INT64_MIN / 2};
      wake({partition, region}, stream);
    }
  }
  next_tick_ = std::min(next_tick_, now.monotonic + kTickEvery);
}

// Offers the target the departed regions' updates that are committed here. Returns true if it has them all.
bool Streams::offer_departed(PartitionId partition, Sending& sending) {
  if (canary("departed_not_passed_on")) return true;
  const crdt::DotSet departed = crdt::restrict_to(port_.committed(partition), [this](const Actor& actor) {
    return !is_present(port_.region_of(actor.node));
  });
  if (sending.holds.covers(departed)) return true;
  send(sending.target, Exchange{partition, departed});
  return false;
}

void Streams::confirm_departed(const Exchange& offer) {
  const RegionId sender = port_.region_of(from_);
  if (of_region(offer.lacks, sender) != offer.lacks && port_.committed(offer.partition).covers(offer.lacks))
    send(from_, Holds{offer.partition, offer.lacks});
}

void Streams::on(const Holds& m) {
  const auto at = sending_.find({m.partition, port_.region_of(from_)});
  if (at != sending_.end()) at->second.holds.join(m.dots);
}

bool Streams::holds_departed(PartitionId partition) const {
  const auto has_departed = [this](const auto& parcel) {
    return !is_present(port_.region_of(parcel.id.from));
  };
  return std::ranges::any_of(inbound_.queue(), has_departed) ||
         std::ranges::any_of(backlog_.streams(), [&](const Key& key) {
           return key.first == partition && !is_present(key.second);
         });
}

}  // namespace atolldb::wan
