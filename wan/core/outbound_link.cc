#include "wan/core/outbound_link.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::wan {

namespace {
constexpr uint64_t kParcelBytesMax = 64U << 10;
// A frame arrives only as a whole. With several parcels in a window, the link stays busy during a receipt.
constexpr uint64_t kParcelsOfWindow = 4;
constexpr Duration kProbeLinkAfter = Duration::seconds(1);
constexpr uint64_t kRoundRobinEvery = 3;  // parcels
constexpr uint64_t kWindowsOfRound = 4;   // One turn of each partition fills at most this many windows.
}  // namespace

void OutboundLink::add_turn(const Turn& turn) { turns_.push_back(turn); }

// Sending the oldest updates first keeps the lag short. Some parcels go round the partitions instead, so that
// the backlog of one partition does not hold up the new updates of the other partitions.
std::pair<PartitionId, uint64_t> OutboundLink::take_turn() {
  const bool goes_round = (last_number_ % kRoundRobinEvery == 0 && !canary("partition_keeps_link")) ||
                          canary("oldest_update_not_preferred");
  const auto next =
      has_backlog_ && !goes_round ? std::ranges::min_element(turns_, {}, &Turn::oldest) : turns_.begin();
  const std::pair turn(next->partition, 1 + window_.bytes() * kWindowsOfRound / turns_.size());
  turns_.erase(next);
  return turn;
}

uint64_t OutboundLink::room() const {
  if (in_flight_ >= granted_room_ && !canary("grant_ignored")) return 0;
  if (canary("link_not_paced")) return kParcelBytesMax;
  // A second parcel may always follow a large update, or the link would idle during the update's receipt.
  const bool is_second = last_number_ == received_ + 1 && !window_.is_measuring();
  if (window_.room(in_flight_) == 0 && !is_second) return 0;
  return std::min(window_.bytes() / kParcelsOfWindow, kParcelBytesMax);
}

bool OutboundLink::needs_probe(Instant now, Duration delay) const {
  if ((window_.is_measuring() || wants_probe_) && received_ == last_number_) return true;
  return !is_idle() && now - waits_since_ > kProbeLinkAfter + delay && (!sent_.empty() || room() == 0) &&
         !canary("lost_receipt_not_probed");
}

void OutboundLink::note_sent(Instant now, Parcel& parcel, uint64_t bytes, std::vector<Part>&& parts) {
  const bool is_probe = parts.empty(), is_alone = received_ == last_number_;
  if (is_probe || sent_.empty()) waits_since_ = now;
  wants_probe_ = false;
  in_flight_ += bytes;
  parcel.number = ++last_number_;
  parcel.is_urgent = parcel.is_urgent || is_probe || window_.is_measuring() ||
                     in_flight_ * 2 >= std::min(window_.bytes(), granted_room_);
  if (!is_probe || is_alone)  // Probes that a silent receiver never answers must not pile up.
    sent_.push_back({parcel.number, bytes, in_flight_, now, Instant::never(), std::move(parts)});
}

std::vector<OutboundLink::Part> OutboundLink::note_receipt(Instant now, uint64_t agreed_ms,
                                                           Duration own_stall, const Receipt& receipt) {
  if (receipt.received < received_ || receipt.received > last_number_) return {};
  heard_ = waits_since_ = now;
  granted_room_ = receipt.room_bytes;
  granted_window_ = receipt.window_bytes;
  const Duration stalls = own_stall + Duration::millis(receipt.stall_ms);
  for (Sent& sent : sent_) {
    if (sent.number <= received_ || sent.number > receipt.received) continue;
    in_flight_ -= sent.bytes;
    sent.received = now;
    if (sent.number == receipt.received)
      window_.note(now, agreed_ms,
                   {sent.at, now - sent.at - Duration::micros(receipt.delay_us), sent.in_flight,
                    receipt.arrived_ms, stalls});
  }
  received_ = receipt.received;
  std::vector<Part> committed;
  std::erase_if(sent_, [&](Sent& sent) {
    if (sent.number > received_) return false;
    const auto names = [&](const auto& run) { return run.first <= sent.number && sent.number <= run.second; };
    if (std::ranges::none_of(receipt.committed, names)) return sent.number < receipt.first_open;
    std::ranges::move(sent.parts, std::back_inserter(committed));
    return true;
  });
  return committed;
}

void OutboundLink::reset() {
  sent_.clear();
  received_ = last_number_;
  in_flight_ = 0;
  granted_room_ = granted_window_ = kGrantBytesMin;
}

Instant OutboundLink::subtract_sent(PartitionId partition, crdt::DotSet& dots) const {
  Instant first = Instant::never();
  for (const Sent& sent : sent_)
    for (const Part& part : sent.parts) {
      if (part.partition != partition) continue;
      dots.subtract(part.dots);
      first = std::min(first, sent.at);
    }
  return first;
}

bool OutboundLink::carries(PartitionId partition, const Dot& dot, Instant since) const {
  const auto has = [&](const Part& part) { return part.partition == partition && part.dots.contains(dot); };
  return heard_ >= since &&
         std::ranges::any_of(sent_, [&](const Sent& sent) { return std::ranges::any_of(sent.parts, has); });
}

}  // namespace atolldb::wan
