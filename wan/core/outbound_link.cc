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
}  // namespace

uint64_t OutboundLink::room() const {
  if (in_flight_ >= granted_room_ && !canary("grant_ignored")) return 0;
  if (canary("link_not_paced")) return kParcelBytesMax;
  if (window_.room(in_flight_) == 0) return 0;
  return std::min(window_.bytes() / kParcelsOfWindow, kParcelBytesMax);
}

bool OutboundLink::needs_probe(Instant now, Duration delay) const {
  if (window_.is_measuring() && received_ == last_number_) return true;
  return !is_idle() && now - waits_since_ > kProbeLinkAfter + delay && (!sent_.empty() || room() == 0) &&
         !canary("lost_receipt_not_probed");
}

void OutboundLink::note_sent(Instant now, Parcel& parcel, uint64_t bytes, std::vector<Part>&& parts) {
  const bool is_probe = parts.empty(), is_alone = received_ == last_number_;
  if (is_probe || sent_.empty()) waits_since_ = now;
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
  // Each event loop can delay both the parcel and its receipt.
  const Duration stalls = (own_stall + Duration::millis(receipt.stall_ms)) * 2;
  for (Sent& sent : sent_) {
    if (sent.number <= received_ || sent.number > receipt.received) continue;
    in_flight_ -= sent.bytes;
    sent.received = now;
    if (sent.number == receipt.received)
      window_.note(now, agreed_ms,
                   {sent.at, now - sent.at - Duration::micros(receipt.delay_us), sent.in_flight, stalls});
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

bool OutboundLink::carries(PartitionId partition, const Dot& dot, Instant since) const {
  const auto has = [&](const Part& part) { return part.partition == partition && part.dots.contains(dot); };
  return heard_ >= since &&
         std::ranges::any_of(sent_, [&](const Sent& sent) { return std::ranges::any_of(sent.parts, has); });
}

}  // namespace atolldb::wan
