// Passes on the updates of silent regions, which have not answered for long, to other regions that may lack
// them (rule 19 of docs/internals/replication.md). A silent region cannot resend its updates itself. A
// returning region asks for such updates at once (rule 109).

#include "wan/core/silent_regions.h"

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

namespace {
constexpr Duration kOfferEvery = Duration::millis(500), kRelayRoundEvery = Duration::seconds(2);
}  // namespace

void Streams::tell_of_silent_regions() {
  for (const PartitionId partition : silent_.partitions()) {
    // A partition that is being synced is skipped, because the sync may bring everything that is missing.
    if (!port_.coordinates(partition) || port_.pulls(partition)) continue;
    const std::vector<RegionId> silent = silent_.of(partition, now_.monotonic);
    if (silent.empty() || canary("silent_region_forgotten")) continue;
    std::vector<NodeNumber> others;
    for (const RegionId region : port_.regions())
      if (const auto at = sending_.find({partition, region}); at != sending_.end() && at->second.open)
        others.push_back(at->second.target);
    const crdt::DotSet has = crdt::restrict_to(port_.clock(partition), [&](const Actor& actor) {
      return std::find(silent.begin(), silent.end(), port_.region_of(actor.node)) != silent.end();
    });
    if (const auto place = silent_.next(partition, has, others.size(), now_.monotonic))
      send(others[*place], inventory(partition, silent));
  }
}

// Offers a returning region the updates of `regions`. Returns a time such that the region has all those
// updates that were committed here by then, or 0. Each round offers a fixed set, so a third region that goes
// on writing cannot delay the return. Further rounds follow, because the region may have had another short
// outage.
uint64_t Streams::pass_on(const Key& key, uint64_t regions) {
  const auto at = sending_.find(key);
  if (at == sending_.end() || !at->second.open) return 0;
  Sending& sending = at->second;
  Relay& relay = sending.relay;
  const auto is_requested = [&](const Actor& actor) {
    const RegionId writer = port_.region_of(actor.node);
    return writer != port_.region() && (Shipments::bit_of(writer) & regions) != 0;
  };
  const uint64_t before = std::exchange(relay.regions, regions);
  const bool has_grown = (regions & ~before) != 0;
  if (has_grown) {
    relay.passed_ms = 0;
    // The first offer waits, because the connections of a new process come up one after the other.
    relay.next_offer = now_.monotonic + kOfferEvery;
  } else if (regions != before) {
    relay.offered = crdt::restrict_to(relay.offered, is_requested);
  }
  if (regions == 0) return 0;
  if (has_grown || (relay.passed_ms == relay.round_ms && now_.monotonic >= relay.next_round)) {
    relay.offered = crdt::restrict_to(port_.committed(key.first), is_requested);
    relay.round_ms = port_.agreed_time_ms(now_);
    relay.next_round = now_.monotonic + kRelayRoundEvery;
  }
  if (sending.holds.covers(relay.offered)) {
    relay.passed_ms = relay.round_ms;
  } else if (now_.monotonic >= relay.next_offer) {
    relay.next_offer = now_.monotonic + kOfferEvery;
    send(sending.target, Exchange{key.first, relay.offered});
  }
  return relay.passed_ms;
}

// The version vector includes uncommitted updates, because a new coordinator may report watermarks as covered
// whose updates it has yet to commit.
Inventory Streams::inventory(PartitionId partition, const std::vector<RegionId>& silent) const {
  Inventory out{partition, port_.clock(partition), {}};
  for (const RegionId region : silent) out.silent.emplace_back(region, port_.covered(partition, region));
  return out;
}

// Pulls only the updates of regions that are silent for this node, too. A region that answers sends its
// updates itself, and a complete sync for each of its updates would cost too much.
void Streams::on(const Inventory& m) {
  if (relay_elsewhere(m.partition)) return;
  const std::vector<RegionId> silent = silent_.of(m.partition, now_.monotonic);
  crdt::DotSet lacks;
  bool has_more = false;
  for (const auto& [region, stamp] : m.silent) {
    if (std::find(silent.begin(), silent.end(), region) == silent.end()) continue;
    const crdt::DotSet theirs = of_region(m.clock, region);
    const crdt::DotSet ours = of_region(port_.clock(m.partition), region);
    const crdt::Hlc covered = port_.covered(m.partition, region);
    lacks.join(crdt::minus(theirs, ours));
    has_more = has_more || !theirs.covers(ours) || covered > stamp;
    if (stamp <= covered) continue;
    const Key key{m.partition, region};
    port_.heard_marker(region, stamp);
    known_.insert(m.partition);
    receiving_[key].told_elsewhere = SessionMark{stamp, m.clock};
    uncovered_.insert(key);
    look_if_covered(key);
  }
  if (!lacks.empty() && !port_.pulls(m.partition)) port_.pull(m.partition, from_, std::move(lacks));
  if (!has_more || m.answer) return;
  Inventory answer = inventory(m.partition, silent);
  answer.answer = true;
  send(from_, answer);
}

}  // namespace atolldb::wan
