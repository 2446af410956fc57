#pragma once
// Decides in which order a backed-up connection within a region sends its messages (rule 80 of
// docs/internals/replication.md). The messages wait in *lanes*, and leave in small *segments*, so that a
// large message delays the other lanes by only one segment. The lanes share the link by start-time fair
// queueing (Goyal et al., 1996). The daemon and the simulator both keep these objects for the life of one
// connection.
//
// Invariants:
// - Each lane keeps its order, and only votes overtake a small reply.
// - A handover or a topology file keeps its place among all requests and updates.
// - The receiver never sees an older header after a newer one. Each message arrives under the incarnation and
//   standing with which it was sent. Only votes and small replies may arrive under an earlier topology
//   revision, or before the receiver hears that the sender is leaving.

#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <vector>

#include "crdt/base/time.h"
#include "region/core/formats/message.h"

namespace atolldb::region {

// The numbers are part of the wire format.
enum class LinkLane : uint8_t { votes, small_replies, requests, updates, large_replies, services, syncs };
inline constexpr size_t kLinkLanes = 7;
inline constexpr size_t kSmallReplyBytesMax = 16U << 10, kSegmentBytesMin = 16U << 10;

// Keeps syncs from filling the buffers of the network, in which no message can overtake them. A sync sends
// one burst, and waits until that burst has arrived. The bursts grow for as long as they arrive promptly.
class SyncBursts {
 public:
  struct Delivery {
    uint64_t sent_bytes = 0, arrived_bytes = 0;  // These count all bytes of the connection.
    Duration round_trip;                         // This is measured without queues.
  };

  // Returns how many bytes the present burst has left.
  size_t room() const;
  void note_sent(size_t bytes);
  // While this is true, the owner calls observe() after sending, and at next_look().
  bool is_in_flight() const { return sent_ > 0; }
  void observe(Instant now, const Delivery& delivery);
  Instant next_look() const { return is_in_flight() ? next_look_ : Instant::never(); }

 private:
  static constexpr size_t kBytesMin = 32U << 10, kBytesMax = 4U << 20;

  size_t size_ = kBytesMin, sent_ = 0;
  std::optional<uint64_t> end_;  // The burst has arrived when `arrived_bytes` reaches this count.
  Instant due_, next_look_;
  bool is_late_ = false;
};

class LinkLanes {
 public:
  // The segment's bytes are `head` followed by `body`. The view is valid until the next call of the lanes.
  struct Segment {
    Bytes head;
    BytesView body;
  };

  explicit LinkLanes(size_t small_bytes_max = kSmallReplyBytesMax) : small_bytes_max_(small_bytes_max) {}

  // Takes the frame's messages. Returns false, and leaves the frame alone, if its header cannot be read.
  bool add(Instant now, Bytes& frame);
  // Returns the next segment, or nothing if no message may leave now.
  std::optional<Segment> take(Instant now, size_t body_bytes_max);
  SyncBursts& bursts() { return bursts_; }

  // A frame may bypass the lanes only while they are empty.
  bool empty() const { return periods_.empty(); }
  size_t bytes() const { return bytes_; }
  size_t bytes_without_syncs() const { return bytes_ - lanes_.back().bytes; }
  // Returns the age of the oldest message.
  Duration waited(Instant now) const;

 private:
  class Sorter;
  // Holds some messages of one frame and one lane, which the receiver gets together.
  struct Parcel {
    Bytes bytes;
    size_t sent = 0;  // The unsent messages begin at this offset.
    uint64_t number = 0, frame = 0;
    uint64_t follows = 0;  // This parcel of the opposite lane (requests or updates) must leave first.
    Instant since;
    std::vector<uint64_t> borrowed;  // the tokens of the forwarded SETs whose values the messages omit
  };
  struct Lane {
    std::deque<Parcel> parcels;
    size_t bytes = 0;
    uint64_t served_until = 0;  // in virtual time
  };
  // Describes consecutive frames whose headers give their messages the same meaning.
  struct Period {
    FrameHeader header;  // the latest header
    uint64_t last_frame = 0;
    size_t parcels = 0;
  };

  Lane& at(LinkLane lane) { return lanes_[static_cast<size_t>(lane)]; }
  const Lane& at(LinkLane lane) const { return lanes_[static_cast<size_t>(lane)]; }
  Parcel& parcel_for(Instant now, LinkLane lane, bool is_fence, size_t bytes);
  const Period& last_open_period() const;
  bool may_send(LinkLane lane) const;
  std::optional<LinkLane> next_lane() const;
  Bytes head_of(Instant now, LinkLane lane, size_t bytes_left) const;
  void finish_first(Lane& lane);

  const size_t small_bytes_max_;
  std::array<Lane, kLinkLanes> lanes_;
  std::deque<Period> periods_;
  std::set<uint64_t> borrowed_;  // of all parcels
  SyncBursts bursts_;
  Bytes finished_;  // The latest segment may point into these bytes.
  uint64_t frames_ = 0, parcels_ = 0, last_update_ = 0, last_fence_ = 0, virtual_time_ = 0;
  size_t bytes_ = 0;
};

// Turns the segments of one connection back into frames.
class SegmentReader {
 public:
  struct Arrival {
    Bytes frame;      // This is a heartbeat unless the segment completes some messages.
    Duration waited;  // LinkLanes::waited() at the sender
  };

  // Returns nothing if the segment is malformed. The connection must then end.
  std::optional<Arrival> read(BytesView segment, size_t frame_bytes_max);

 private:
  struct Partial {
    Bytes frame;
    size_t header_bytes = 0, bytes_left = 0;
  };
  std::array<Partial, kLinkLanes> partial_;
};

}  // namespace atolldb::region
