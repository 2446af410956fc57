#include "region/core/cluster/link_lanes.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/request_codec.h"
#include "topology/peer_messages.h"

namespace atolldb::region {

namespace {
constexpr size_t kParcelOverheadBytes = 128;
constexpr uint64_t kCostOfSyncByte = 4;  // Each other busy lane gets this many times the bytes of the syncs.
constexpr Duration kBurstQueuesFor = Duration::millis(4), kLookAtBurstEvery = Duration::millis(1);

auto standing_in(const FrameHeader& header) {
  return std::tie(header.start, header.random, header.vote, header.joining);
}

bool have_same_meaning(const FrameHeader& a, const FrameHeader& b) {
  return standing_in(a) == standing_in(b) && a.leaving == b.leaving && a.revision == b.revision;
}

// Returns nothing for a *fence*, which keeps its place among both the requests and the updates.
std::optional<LinkLane> lane_of_type(BytesView message, bool is_small) {
  using topology::MessageLane;
  crdt::Reader reader(message);
  reader.array();
  const uint64_t type = reader.uint(UINT8_MAX);
  switch (topology::rules_of_message(type).lane) {
    case MessageLane::votes:
      return canary("vote_waits_in_line") ? LinkLane::large_replies : LinkLane::votes;
    case MessageLane::small_replies:
      return LinkLane::small_replies;
    case MessageLane::replies:
      return is_small && !canary("small_reply_waits") ? LinkLane::small_replies : LinkLane::large_replies;
    case MessageLane::requests:
      return is_small && canary("small_request_overtakes") ? LinkLane::small_replies : LinkLane::requests;
    case MessageLane::updates:
      return canary("any_message_is_fence") ? std::nullopt : std::optional(LinkLane::updates);
    case MessageLane::services:
      return LinkLane::services;
    case MessageLane::syncs:
      return LinkLane::syncs;
    case MessageLane::fence:
      break;
  }
  return std::nullopt;
}
}  // namespace

// -- The pace of syncs

size_t SyncBursts::room() const {
  return canary("sync_fills_link") ? SIZE_MAX : size_ - std::min(size_, sent_);
}

void SyncBursts::note_sent(size_t bytes) {
  sent_ += bytes;
  end_.reset();
}

// A busy node looks late, and then finds that the burst has arrived. Its bursts grow to match its pace.
void SyncBursts::observe(Instant now, const Delivery& delivery) {
  if (!end_) {
    end_ = delivery.sent_bytes;
    due_ = now + delivery.round_trip * 2 + kBurstQueuesFor;
  }
  if (delivery.arrived_bytes < *end_) {
    is_late_ = is_late_ || now >= due_;
    next_look_ = now + std::max(kLookAtBurstEvery, Duration{(now - due_).ns / 4});
    return;
  }
  const size_t next = std::exchange(is_late_, false) ? sent_ / 2 : std::max(size_, sent_ + sent_ / 2);
  size_ = std::clamp(next, kBytesMin, kBytesMax);
  sent_ = 0;
}

// -- Sorting messages into lanes

// Finds the updates that omit the value of a forwarded SET (rule 37), and the replies to those SETs. The
// receiver forgets the value when it gets the reply. An error does not wait, because errors keep their order.
class LinkLanes::Sorter final : public MessageHandler {
 public:
  explicit Sorter(const std::set<uint64_t>& queued) : queued_(queued) {}

  using MessageHandler::on;
  void on(const Append& m) override {
    if (m.value_of_forward != 0) borrowed.push_back(m.value_of_forward);
  }
  void on(const ForwardReply& m) override {
    if (!queued_.contains(m.token) || canary("reply_passes_its_update")) return;
    Response response;
    follows_update = decode_forwarded(m.response, response) && response.outcome == Outcome::done;
  }

  std::vector<uint64_t> borrowed;
  bool follows_update = false;

 private:
  const std::set<uint64_t>& queued_;
};

bool LinkLanes::add(Instant now, Bytes& frame) {
  BytesView rest = frame;
  auto header = decode_header(rest);
  if (!header) return false;
  const bool is_change =
      !empty() && !have_same_meaning(periods_.back().header, *header) && !canary("header_overtakes");
  if (empty() || is_change) periods_.emplace_back();
  periods_.back().header = *std::move(header);
  periods_.back().last_frame = ++frames_;
  // This empty parcel delivers the new header, even if all messages of its period leave under the old header.
  if (is_change) parcel_for(now, LinkLane::updates, false, 0);
  if (rest.empty()) parcel_for(now, LinkLane::votes, false, 0);
  // A large message that fills most of the frame takes over the frame's memory, instead of being copied.
  Parcel* heir = nullptr;
  size_t end_of_heir = 0;
  while (!rest.empty()) {
    BytesView message = rest;
    Sorter sorter(borrowed_);
    if (!dispatch_some(rest, 1, sorter)) rest = {};  // The receiver reports a malformed message.
    message.remove_suffix(rest.size());
    const bool is_small = message.size() <= small_bytes_max_;
    const auto lane = sorter.follows_update ? LinkLane::updates : lane_of_type(message, is_small);
    Parcel& parcel = parcel_for(now, lane.value_or(LinkLane::requests), !lane, message.size());
    parcel.borrowed.insert(parcel.borrowed.end(), sorter.borrowed.begin(), sorter.borrowed.end());
    borrowed_.insert(sorter.borrowed.begin(), sorter.borrowed.end());
    if (is_small || message.size() <= frame.size() / 2) {
      parcel.bytes += message;
      continue;
    }
    heir = &parcel;
    end_of_heir = frame.size() - rest.size();
    parcel.sent = end_of_heir - message.size();
  }
  if (heir != nullptr) {
    frame.resize(end_of_heir);
    heir->bytes.swap(frame);
  }
  return true;
}

// Returns the parcel for the next message, and counts the message's bytes. Only small messages share a
// parcel.
LinkLanes::Parcel& LinkLanes::parcel_for(Instant now, LinkLane lane, bool is_fence, size_t bytes) {
  std::deque<Parcel>& parcels = at(lane).parcels;
  const uint64_t follows = is_fence ? last_update_ : lane == LinkLane::updates ? last_fence_ : 0;
  const auto has_room = [&](const Parcel& last) {
    return last.frame == frames_ && last.follows == follows && last.sent == 0 &&
           last.bytes.size() + bytes <= small_bytes_max_;
  };
  if (parcels.empty() || !has_room(parcels.back())) {
    parcels.push_back({{}, 0, ++parcels_, frames_, follows, now, {}});
    ++periods_.back().parcels;
    bytes += kParcelOverheadBytes;
  }
  at(lane).bytes += bytes;
  bytes_ += bytes;
  if (is_fence) last_fence_ = parcels.back().number;
  if (lane == LinkLane::updates) last_update_ = parcels.back().number;
  return parcels.back();
}

// -- Sending

// Returns the last period whose votes and small replies may leave. A vote under an earlier revision promises
// less than the sender knows, which is safe.
const LinkLanes::Period& LinkLanes::last_open_period() const {
  const auto is_closed = [this](const Period& period) {
    return standing_in(period.header) != standing_in(periods_.front().header) || canary("vote_awaits_header");
  };
  return *(std::find_if(periods_.begin() + 1, periods_.end(), is_closed) - 1);
}

bool LinkLanes::may_send(LinkLane lane) const {
  if (at(lane).parcels.empty()) return false;
  const Parcel& first = at(lane).parcels.front();
  if (lane == LinkLane::votes || lane == LinkLane::small_replies)
    return first.frame <= last_open_period().last_frame;
  if (first.frame > periods_.front().last_frame) return false;
  const auto& replies = at(LinkLane::small_replies).parcels;
  if (!replies.empty() && replies.front().frame <= first.frame) return false;
  if (lane == LinkLane::syncs) return bursts_.room() > 0;
  const auto& opposite = at(lane == LinkLane::updates ? LinkLane::requests : LinkLane::updates).parcels;
  return opposite.empty() || opposite.front().number > first.follows || canary("fence_is_passed");
}

std::optional<LinkLane> LinkLanes::next_lane() const {
  if (may_send(LinkLane::votes)) return LinkLane::votes;
  const auto start_of = [this](LinkLane lane) { return std::max(at(lane).served_until, virtual_time_); };
  std::optional<LinkLane> best;
  for (size_t i = 1; i < kLinkLanes; ++i) {
    const auto lane = static_cast<LinkLane>(i);
    if (may_send(lane) && (!best || (start_of(lane) < start_of(*best) && !canary("last_lane_starves"))))
      best = lane;
  }
  return best;
}

std::optional<LinkLanes::Segment> LinkLanes::take(Instant now, size_t body_bytes_max) {
  Bytes().swap(finished_);
  const std::optional<LinkLane> chosen = next_lane();
  if (!chosen) return std::nullopt;
  Lane& lane = at(*chosen);
  Parcel& parcel = lane.parcels.front();
  const bool is_sync = *chosen == LinkLane::syncs;
  if (is_sync) body_bytes_max = std::min(body_bytes_max, std::max(bursts_.room(), kSegmentBytesMin));
  const size_t begin = parcel.sent, size = std::min(parcel.bytes.size() - begin, body_bytes_max);
  parcel.sent += size;
  lane.bytes -= size;
  bytes_ -= size;
  if (is_sync) bursts_.note_sent(size);
  if (*chosen != LinkLane::votes) {
    virtual_time_ = std::max(virtual_time_, lane.served_until);
    lane.served_until = virtual_time_ + size * (is_sync ? kCostOfSyncByte : 1);
  }
  const size_t left = parcel.bytes.size() - parcel.sent;
  Bytes head = head_of(now, *chosen, left);
  if (left > 0) return Segment{std::move(head), BytesView(parcel.bytes).substr(begin, size)};
  finish_first(lane);
  return Segment{std::move(head), BytesView(finished_).substr(begin)};
}

Bytes LinkLanes::head_of(Instant now, LinkLane lane, size_t bytes_left) const {
  FrameHeader header = last_open_period().header;  // A vote needs its synced position and `forgot`.
  header.leaving = periods_.front().header.leaving;
  header.revision = periods_.front().header.revision;
  header.wall_ms = periods_.back().header.wall_ms;
  header.time = periods_.back().header.time;
  Bytes head;
  crdt::Writer out(head);
  out.uint(static_cast<uint64_t>(lane));
  out.uint(bytes_left);
  out.uint(std::min<uint64_t>(static_cast<uint64_t>(waited(now).as_millis()), UINT32_MAX));
  out.bin(encode_header(header));
  return head;
}

void LinkLanes::finish_first(Lane& lane) {
  for (const uint64_t token : lane.parcels.front().borrowed) borrowed_.erase(token);
  --std::ranges::lower_bound(periods_, lane.parcels.front().frame, {}, &Period::last_frame)->parcels;
  finished_ = std::move(lane.parcels.front().bytes);
  lane.parcels.pop_front();
  lane.bytes -= kParcelOverheadBytes;
  bytes_ -= kParcelOverheadBytes;
  if (periods_.front().parcels == 0) periods_.pop_front();
}

Duration LinkLanes::waited(Instant now) const {
  Duration longest;
  for (const Lane& lane : lanes_)
    if (!lane.parcels.empty()) longest = std::max(longest, now - lane.parcels.front().since);
  return longest;
}

// -- Receiving

std::optional<SegmentReader::Arrival> SegmentReader::read(BytesView segment, size_t frame_bytes_max) {
  constexpr size_t kHeaderGrowthBytes = 32;
  crdt::Reader in(segment);
  const uint64_t lane = in.uint(kLinkLanes - 1), left = in.uint(frame_bytes_max);
  const Duration waited = Duration::millis(static_cast<int64_t>(in.uint(UINT32_MAX)));
  const BytesView header = in.bin();
  if (!in.ok() || header.empty()) return std::nullopt;
  const BytesView body = in.rest();
  Partial& partial = partial_[lane];
  if (partial.bytes_left == 0) {
    if (body.size() + left > frame_bytes_max) return std::nullopt;
    partial.frame.reserve(header.size() + kHeaderGrowthBytes + body.size() + left);
    partial.frame = header;
    partial.header_bytes = header.size();
  } else if (partial.bytes_left != body.size() + left) {
    return std::nullopt;
  }
  partial.frame += body;
  partial.bytes_left = left;
  if (left > 0) return Arrival{Bytes(header), waited};
  partial.frame.replace(0, partial.header_bytes, header);
  return Arrival{std::exchange(partial.frame, {}), waited};
}

}  // namespace atolldb::region
