// Reports how far the regions lag behind each other (rule 99 of docs/internals/replication.md). Only a sender
// knows its oldest unacknowledged update, so the sender measures the lag and tells the receiving region.

#include <algorithm>
#include <set>
#include <utility>

#include "crdt/base/canary.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

namespace {
constexpr size_t kExtendedMax = 4u << 20;  // Larger frames get no Shipped: appending would copy them.
constexpr uint64_t kLimitedLagMs = 1'000;  // A shorter lag needs no explanation.
constexpr uint32_t kSweepsOfStart = 3;  // A node that has just started is about to take its partitions back.
constexpr Duration kSlowCommit = Duration::millis(500), kReportLagEvery = Duration::millis(300);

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

bool has_further_bits(BytesView bits, BytesView known) {
  for (size_t i = 0; i < bits.size(); ++i)
    if ((bits[i] & ~(i < known.size() ? known[i] : 0)) != 0) return true;
  return false;
}
}  // namespace

crdt::DotSet Streams::unacknowledged(PartitionId partition, RegionId region) const {
  crdt::DotSet lacks =
      crdt::minus(of_region(port_.entered(partition), port_.region()), port_.confirmed(partition));
  if (const auto at = sending_.find({partition, region}); at != sending_.end())
    lacks.subtract(at->second.stream.acked());
  return lacks;
}

// A replica cannot tell whether updates that it has got by a sync belong to moves, so all updates count here.
bool Streams::needs_sync(PartitionId partition, RegionId region) const {
  crdt::DotSet lacks = unacknowledged(partition, region);
  lacks.intersect(port_.committed(partition));
  return !port_.outbox(partition).can_deliver(lacks);
}

// Returns a time such that `region` has acknowledged all earlier writes of this region, or nothing. Updates
// that are uncommitted here count too, because an earlier coordinator may have acknowledged them to clients.
std::optional<uint64_t> Streams::shipped_until_ms(PartitionId partition, RegionId region) const {
  const uint64_t now_ms = port_.agreed_time_ms(now_);
  const bool is_idle =
      at_rest(partition, region) && port_.committed(partition).covers(port_.entered(partition));
  if (is_idle || canary("unsent_writes_are_safe")) return now_ms;
  const auto at = sending_.find({partition, region});
  const crdt::DotSet lacks = unacknowledged(partition, region);
  if (lacks.empty()) return now_ms;
  const storage::Outbox& outbox = port_.outbox(partition);
  const uint64_t first =
      at == sending_.end() ? outbox.begin() : outbox.end() - at->second.stream.behind(outbox);
  const auto oldest = canary("estimated_time_is_safe") ? port_.first_stamp(partition, lacks)
                                                       : read_oldest_stamp(port_, partition, lacks, first);
  return oldest ? std::optional(std::min(oldest->wall_ms(), now_ms)) : std::nullopt;
}

// Returns the age of the stream's oldest unacknowledged update. `until_ms` is the result of
// shipped_until_ms().
std::optional<uint64_t> Streams::lag_ms(const Key& key, std::optional<uint64_t> until_ms) const {
  // A new coordinator does not know what the region has until the region has had time to answer.
  const auto at = sending_.find(key);
  if (at == sending_.end() || (!at->second.open && now_.monotonic - at->second.created < kPatience))
    return std::nullopt;
  const uint64_t now_ms = port_.agreed_time_ms(now_);
  if (!until_ms) {
    crdt::DotSet lacks = of_region(port_.committed(key.first), port_.region());
    lacks.subtract(port_.confirmed(key.first));
    lacks.subtract(at->second.stream.acked());
    if (const auto oldest = port_.first_stamp(key.first, lacks)) until_ms = oldest->wall_ms();
  }
  return now_ms - std::min(now_ms, until_ms.value_or(now_ms));
}

// Returns the age of the stream's oldest update that has not left yet. An update that has left late, or for a
// second time, counts with its whole age, because its parcel may be lost again.
uint64_t Streams::unsent_ms(const Key& key, uint64_t unacknowledged_ms) const {
  if (unacknowledged_ms < kLimitedLagMs || canary("late_receipt_counts_as_lag")) return unacknowledged_ms;
  const Sending& sending = sending_.at(key);
  const auto link = outbound_.find(sending.target);
  if (link == outbound_.end()) return unacknowledged_ms;
  crdt::DotSet unsent = of_region(port_.committed(key.first), port_.region());
  unsent.subtract(port_.confirmed(key.first));
  unsent.subtract(sending.stream.acked());
  const Instant left = std::min(now_.monotonic, link->second.subtract_sent(key.first, unsent));
  const auto travelled_ms = static_cast<uint64_t>((now_.monotonic - left).as_millis());
  if (unacknowledged_ms > travelled_ms + kLimitedLagMs) return unacknowledged_ms;
  if (unsent.empty()) return 0;
  const storage::Outbox& outbox = port_.outbox(key.first);
  const auto oldest =
      read_oldest_stamp(port_, key.first, unsent, outbox.end() - sending.stream.behind(outbox));
  const uint64_t now_ms = port_.agreed_time_ms(now_);
  return oldest ? now_ms - std::min(now_ms, oldest->wall_ms()) : unacknowledged_ms;
}

void Streams::prepare_shipped() {
  if (port_.regions().size() < 2) return;
  const std::vector<PartitionId> coordinated = port_.coordinated();
  for (const RegionId region : port_.regions())
    if (region != port_.region()) prepare_shipped(region, coordinated);
}

// A lag can fall by many seconds within one second, so a lagging region does not wait for the next sweep.
void Streams::report_changing_lag() {
  if (lagging_.empty() || now_.monotonic < next_lag_report_) return;
  next_lag_report_ = now_.monotonic + kReportLagEvery;
  for (const RegionId region : std::exchange(lagging_, {})) {
    const auto listens = [&](const auto& report) {
      return port_.region_of(report.first) == region && port_.up(report.first) &&
             !port_.is_backed_up(report.first);
    };
    if (!is_present(region) || std::ranges::none_of(reported_lags_, listens)) continue;
    prepare_shipped(region, port_.coordinated());
    for (const auto& report : reported_lags_)
      if (listens(report)) port_.send(report.first, shipped_[region]);
  }
}

void Streams::prepare_shipped(RegionId region, const std::vector<PartitionId>& coordinated) {
  Bytes partitions;
  const uint64_t now_ms = port_.agreed_time_ms(now_);
  uint64_t until_ms = now_ms, longest_ms = 0, longest_unsent_ms = 0;
  bool is_partial = coordinated.empty() && sweeps_ < kSweepsOfStart;
  std::set<NodeNumber> sent_to;
  const uint64_t absent = port_.absent_regions(region);
  uint64_t passed_until_ms = now_ms;
  for (const PartitionId partition : coordinated) {
    passed_until_ms = std::min(passed_until_ms, pass_on({partition, region}, absent));
    const auto ms = shipped_until_ms(partition, region);
    const auto age_ms = lag_ms({partition, region}, ms);
    is_partial = is_partial || !age_ms;
    longest_ms = std::max(longest_ms, age_ms.value_or(0));
    if (age_ms && *age_ms > longest_unsent_ms) {
      const uint64_t unsent_age_ms = unsent_ms({partition, region}, *age_ms);
      longest_unsent_ms = std::max(longest_unsent_ms, unsent_age_ms);
      if (unsent_age_ms < *age_ms) sent_to.insert(sending_.at({partition, region}).target);
    }
    // The sync may still be scanning at the next sweep, and then brings the moves until that time too.
    if (!ms && needs_sync(partition, region))
      unordered_until_ms_[region] = now_ms + 2 * kSweepEvery.as_millis();
    if (!ms || !port_.leads_surely(partition)) continue;
    Shipments::add(partitions, partition);
    until_ms = std::min(until_ms, *ms);
  }
  Bytes& message = shipped_[region];
  message.clear();
  counted_[region].unacknowledged_ms = longest_ms;
  encode(Shipped{until_ms, partitions, canary("lag_not_reported") ? 0 : longest_ms, is_partial,
                 longest_unsent_ms < longest_ms ? now_ms - longest_unsent_ms : 0,
                 std::vector(sent_to.begin(), sent_to.end()), absent, passed_until_ms,
                 unordered_until_ms_[region]},
         message);
  if (longest_ms >= kLimitedLagMs || (absent != 0 && passed_until_ms == 0)) lagging_.insert(region);
}

void Streams::append_shipped(NodeNumber to, Bytes& frame) {
  const RegionId region = port_.region_of(to);
  if (region == port_.region() || frame.size() > kExtendedMax) return;
  if (shipped_to_.size() <= raw(to)) shipped_to_.resize(size_t{raw(to)} + 1);
  if (std::exchange(shipped_to_[raw(to)], sweeps_) != sweeps_) frame += shipped_[region];
}

void Streams::on(const Shipped& m) {
  shipments_.note(port_.region_of(from_), m);
  const uint64_t now_ms = port_.agreed_time_ms(now_);
  // An older program reports only a time, which it has determined up to one sweep earlier.
  const uint64_t since_ms = now_ms - std::min<uint64_t>(now_ms, m.until_ms + kSweepEvery.as_millis());
  ReportedLag& report = reported_lags_[from_];
  if (m.is_partial && report.ms >= std::max(m.lag_ms, kLimitedLagMs)) return;
  report.ms = m.lag_ms == Shipped::kUnknownLag ? since_ms : m.lag_ms;
  report.heard = now_.monotonic;
  // A sender that counts this node as down forgets its parcels, although they have arrived.
  if (m.sent_until_ms >= report.sent_until_ms || m.is_partial ||
      has_further_bits(m.partitions, report.partitions) || canary("forgotten_parcels_count_as_lag")) {
    report.sent_until_ms = m.sent_until_ms;
    report.partitions = m.partitions;
    report.sent_to = m.sent_to;
  }
  // This region notices the failure of its node seconds before the sender does.
  const auto has_failed = [this](NodeNumber node) { return node != port_.self() && !port_.up(node); };
  if (std::ranges::any_of(report.sent_to, has_failed) && !canary("failed_node_gets_parcels"))
    report.sent_until_ms = 0;
  if (report.sent_until_ms == 0) return;
  // The sender waits for receipts, which may be queued in the opposite direction.
  const auto waited_ms = static_cast<uint64_t>(inbound_.longest_wait(now_.monotonic, from_).as_millis());
  report.ms = std::min(report.ms, now_ms - std::min(now_ms, report.sent_until_ms) + waited_ms);
}

// The report of a failed node stops counting once other nodes of its region have had time to take over.
void Streams::forget_replaced_senders() {
  std::map<RegionId, Instant> last_heard;
  for (const auto& [node, report] : reported_lags_) {
    Instant& last = last_heard.try_emplace(port_.region_of(node), report.heard).first->second;
    last = std::max(last, report.heard);
  }
  std::erase_if(reported_lags_, [&](const auto& one) {
    return !port_.up(one.first) &&
           last_heard.at(port_.region_of(one.first)) - one.second.heard > kSweepEvery * 2;
  });
}

// A report grows older while the next report is overdue, or while its whole region is silent.
uint64_t Streams::behind_ms(RegionId region) const {
  const bool is_any_up = std::ranges::any_of(reported_lags_, [&](const auto& one) {
    return port_.region_of(one.first) == region && port_.up(one.first);
  });
  uint64_t longest_ms = 0;
  for (const auto& [node, report] : reported_lags_) {
    if (port_.region_of(node) != region) continue;
    const bool was_due = report.ms >= kLimitedLagMs && now_.monotonic - report.heard > kSweepEvery;
    const bool is_overdue = !is_any_up || (port_.up(node) && (was_due || port_.delay(node) >= kSweepEvery));
    const auto age_ms =
        static_cast<uint64_t>(std::max<int64_t>(0, (now_.monotonic - report.heard).as_millis()));
    longest_ms = std::max(longest_ms, report.ms + (is_overdue ? age_ms : 0));
  }
  return longest_ms;
}

uint64_t Streams::round_trip_ms(RegionId region) const {
  uint64_t longest_ms = 0;
  for (const auto& [node, link] : outbound_)
    if (port_.region_of(node) == region && port_.up(node) && link.round_trip() > Duration{})
      longest_ms = std::max<uint64_t>(longest_ms, std::max<int64_t>(1, link.round_trip().as_millis()));
  return longest_ms;
}

std::optional<uint64_t> Streams::excess_lag_ms(RegionId region) const {
  std::optional<Instant> heard;
  for (const auto& [node, report] : reported_lags_)
    if (port_.region_of(node) == region) heard = std::max(heard.value_or(report.heard), report.heard);
  if (!heard) return std::nullopt;
  // Just after a cut, the region is up again, but its latest report is from before the cut.
  const Duration overdue = std::max(now_.monotonic - *heard - kSweepEvery * 2, Duration{});
  const uint64_t ms = std::max(behind_ms(region), static_cast<uint64_t>(overdue.as_millis()));
  return ms - std::min(ms, round_trip_ms(region));
}

bool Streams::reports_backlog(RegionId region, Duration age) const {
  const uint64_t least_ms = kLimitedLagMs + round_trip_ms(region);
  return std::ranges::any_of(reported_lags_, [&](const auto& one) {
    const ReportedLag& report = one.second;
    return port_.region_of(one.first) == region && report.ms >= least_ms &&
           now_.monotonic - report.heard + Duration::millis(static_cast<int64_t>(report.ms)) >= age;
  });
}

// A receiver also sends Acks with `held` while a large frame arrives, so a backed-up link is checked first.
Streams::Limit Streams::limit_of(RegionId region) const {
  bool is_link_busy = false;
  for (const NodeNumber node : busy_links_) {
    if (port_.region_of(node) != region) continue;
    if (port_.is_backed_up(node)) return Limit::link;
    if (outbound_.at(node).waits_for_receiver(now_.monotonic - kSlowCommit)) return Limit::receiver;
    is_link_busy = is_link_busy || outbound_.at(node).waits_for_link();
  }
  if (is_link_busy) return Limit::link;
  const bool is_blocked = std::ranges::any_of(sending_, [&](const auto& stream) {
    return stream.first.second == region && now_.monotonic - stream.second.blocked < kSweepEvery * 2;
  });
  return is_blocked ? Limit::receiver : Limit::none;
}

Streams::Lag Streams::lag(RegionId region) const {
  Lag lag = counted_.contains(region) ? counted_.at(region) : Lag();
  lag.backlog_syncs = syncs_.completed(region);
  lag.behind_ms = behind_ms(region);
  if (lag.unacknowledged_ms >= kLimitedLagMs) lag.limit = limit_of(region);
  lag.round_trip_ms = round_trip_ms(region);
  for (const PartitionId partition : port_.coordinated()) {
    ++lag.partitions;
    const auto at = sending_.find({partition, region});
    crdt::DotSet ours = of_region(port_.committed(partition), port_.region());
    // Until the region answers, only updates that all regions have confirmed count as delivered. The backlog
    // is not used for this count, because it may have dropped updates.
    if (at == sending_.end() || !at->second.open) ours = crdt::minus(ours, port_.confirmed(partition));
    if (at == sending_.end()) {
      lag.dots += ours.size();
      continue;
    }
    if (at->second.open && port_.up(at->second.target)) ++lag.partitions_open;
    lag.dots += crdt::minus(ours, at->second.stream.acked()).size();
  }
  if (lag.dots == 0) lag.unacknowledged_ms = 0;
  return lag;
}

bool Streams::are_all_open() const {
  const auto is_open = [this](const auto& stream) {
    return stream.second.open && port_.coordinates(stream.first.first);
  };
  return static_cast<size_t>(std::ranges::count_if(sending_, is_open)) ==
         port_.coordinated().size() * (port_.regions().size() - 1);
}

Streams::Alone Streams::alone() const {
  Alone out;
  if (port_.regions().size() < 2) return out;
  for (const PartitionId partition : port_.coordinated()) {
    crdt::DotSet ours =
        crdt::minus(of_region(port_.committed(partition), port_.region()), port_.confirmed(partition));
    for (const RegionId region : port_.regions())
      if (const auto at = sending_.find({partition, region}); at != sending_.end())
        ours = crdt::minus(ours, at->second.stream.acked());
    if (ours.empty()) continue;
    out.dots += ours.size();
    const auto oldest = port_.first_stamp(partition, ours);
    if (oldest && (!out.oldest || *oldest < *out.oldest)) out.oldest = oldest;
  }
  return out;
}

}  // namespace atolldb::wan
