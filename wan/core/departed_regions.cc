// Adapts the streams when regions come and go (rules 27 to 29 of docs/internals/replication.md). A departed
// region cannot resend its updates, so each remaining region offers its copies to the other regions.

#include <algorithm>
#include <set>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

namespace {
constexpr size_t kExtendedMax = 4u << 20;  // Larger frames get no Shipped: appending would copy them.

// Returns the timestamp of the oldest update of `dots`, which is the lowest dot of one of their actors.
// Returns nothing unless the backlog has all those dots within a stream's window from the sequence number
// `first`.
std::optional<crdt::Hlc> read_oldest_stamp(const Port& port, PartitionId partition, const crdt::DotSet& dots,
                                           uint64_t first) {
  std::set<Dot> lowest;
  for (const crdt::DotSet::Entry& entry : dots.entries()) {
    crdt::DotSet of_actor;
    of_actor.append(crdt::DotSet::Entry(entry));
    of_actor.each([&](const Dot& dot) {
      lowest.insert(dot);
      return false;
    });
  }
  const storage::Outbox& outbox = port.outbox(partition);
  const uint64_t last = std::min(outbox.end(), first + storage::DeltaStream::kWindowEntries);
  crdt::Hlc oldest{UINT64_MAX};
  for (uint64_t sequence = first; sequence < last && !lowest.empty(); ++sequence) {
    const storage::Outbox::Entry entry = outbox.at(sequence);
    if (lowest.erase(entry.dot) == 0) continue;
    const std::optional<crdt::Hlc> stamp = port.read_stamp(partition, entry);
    if (!stamp) return std::nullopt;
    oldest = std::min(oldest, *stamp);
  }
  return lowest.empty() ? std::optional(oldest) : std::nullopt;
}
}  // namespace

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
  return std::ranges::any_of(
      backlog_.streams(), [&](const Key& key) { return key.first == partition && !is_present(key.second); });
}

// -- the time up to which this region's writes have reached each other region

// Returns a time such that `region` has acknowledged all earlier writes of this region, or nothing. Updates
// that are uncommitted here count too, because an earlier coordinator may have acknowledged them to clients.
std::optional<uint64_t> Streams::shipped_until_ms(PartitionId partition, RegionId region) const {
  const uint64_t now_ms = port_.agreed_time_ms(now_);
  const bool is_idle =
      at_rest(partition, region) && port_.committed(partition).covers(port_.entered(partition));
  if (is_idle || canary("unsent_writes_are_safe")) return now_ms;
  const auto at = sending_.find({partition, region});
  crdt::DotSet lacks =
      crdt::minus(of_region(port_.entered(partition), port_.region()), port_.confirmed(partition));
  if (at != sending_.end()) lacks.subtract(at->second.stream.acked());
  if (lacks.empty()) return now_ms;
  const storage::Outbox& outbox = port_.outbox(partition);
  const uint64_t first =
      at == sending_.end() ? outbox.begin() : outbox.end() - at->second.stream.behind(outbox);
  const auto oldest = canary("estimated_time_is_safe") ? port_.first_stamp(partition, lacks)
                                                       : read_oldest_stamp(port_, partition, lacks, first);
  return oldest ? std::optional(std::min(oldest->wall_ms(), now_ms)) : std::nullopt;
}

void Streams::prepare_shipped() {
  if (port_.regions().size() < 2) return;
  const std::vector<PartitionId> coordinated = port_.coordinated();
  for (const RegionId region : port_.regions()) {
    if (region == port_.region()) continue;
    Bytes partitions;
    uint64_t until_ms = UINT64_MAX;
    for (const PartitionId partition : coordinated) {
      const auto ms = port_.leads_surely(partition) ? shipped_until_ms(partition, region) : std::nullopt;
      if (!ms) continue;
      Shipments::add(partitions, partition);
      until_ms = std::min(until_ms, *ms);
    }
    Bytes& message = shipped_[region];
    message.clear();
    if (!partitions.empty()) encode(Shipped{until_ms, partitions}, message);
  }
}

void Streams::append_shipped(NodeNumber to, Bytes& frame) {
  const RegionId region = port_.region_of(to);
  if (region == port_.region() || frame.size() > kExtendedMax) return;
  if (shipped_to_.size() <= raw(to)) shipped_to_.resize(size_t{raw(to)} + 1);
  if (std::exchange(shipped_to_[raw(to)], sweeps_) != sweeps_) frame += shipped_[region];
}

void Streams::on(const Shipped& m) { shipments_.note(port_.region_of(from_), m); }

}  // namespace atolldb::wan
