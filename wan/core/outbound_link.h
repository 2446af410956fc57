#pragma once
// The sender's end of the stream to one node of another region (rule 97 of docs/internals/replication.md).
// It numbers the parcels, and decides how many bytes may leave. Streams owns one object for each such node.
//
// Invariants:
// - A process never uses a number twice for one receiver.
// - The bytes in flight exceed the receiver's grant by at most one parcel, and the link's window by two.
// - The link never resends. A partition whose updates stay unacknowledged reads them from the log again.

#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "storage/interface/link_window.h"
#include "storage/interface/outbox.h"
#include "wan/core/message.h"

namespace atolldb::wan {

class OutboundLink {
 public:
  // These are the updates of one partition in a parcel.
  struct Part {
    PartitionId partition{};
    uint64_t generation = 0;  // See Streams::Sending::generation.
    crdt::DotSet dots;
  };

  // The partition has unsent updates from this position of the log on.
  struct Turn {
    PartitionId partition{};
    storage::LogPosition oldest;
  };

  void add_turn(const Turn& turn);
  bool has_turns() const { return !turns_.empty(); }
  // Returns the partition that sends next, and how many bytes it may send. Requires: has_turns().
  std::pair<PartitionId, uint64_t> take_turn();
  // Records that all parcels have left for which the link has room at present.
  void end_burst() { has_backlog_ = has_turns(); }

  // Returns the size of the next parcel, or 0 if nothing may leave.
  uint64_t room() const;
  uint64_t granted_window() const { return granted_window_; }
  Duration round_trip() const { return window_.round_trip(); }
  bool is_idle() const { return sent_.empty() && turns_.empty(); }
  // Returns whether an empty parcel has to measure the round trip, or to ask for a lost receipt. Frames
  // currently wait on the link for `delay`.
  bool needs_probe(Instant now, Duration delay) const;
  void ask_for_probe() { wants_probe_ = true; }
  // Returns whether large updates occupy the link for much longer than its window would allow.
  bool is_overfull() const { return in_flight_ > 2 * window_.bytes(); }
  // Records a parcel that leaves now, and fills in its `number` and `is_urgent`.
  void note_sent(Instant now, Parcel& parcel, uint64_t bytes, std::vector<Part>&& parts);
  // Returns the updates that the receiver's region has newly committed.
  std::vector<Part> note_receipt(Instant now, uint64_t agreed_ms, Duration own_stall, const Receipt& receipt);
  // Forgets the parcels in flight, because their connection or their receiver is gone.
  void reset();

  // Returns whether the update is in flight or waits at a receiver that has answered after `since`.
  bool carries(PartitionId partition, const Dot& dot, Instant since) const;
  // Removes the partition's updates that await their receipt from `dots`. Returns when the first of them
  // left.
  Instant subtract_sent(PartitionId partition, crdt::DotSet& dots) const;
  // Returns whether a parcel that had arrived by `since` is uncommitted, or the receiver's queue is filling
  // up.
  bool waits_for_receiver(Instant since) const {
    return (!sent_.empty() && sent_.front().received < since) || granted_room_ * 4 < granted_window_;
  }
  bool waits_for_link() const { return window_.room(in_flight_) == 0 || in_flight_ * 2 > granted_window_; }

 private:
  struct Sent {
    uint64_t number = 0, bytes = 0;
    uint64_t in_flight = 0;  // This is `in_flight_` directly after the parcel has left.
    Instant at;
    Instant received = Instant::never();
    std::vector<Part> parts;
  };

  storage::LinkWindow window_;
  std::deque<Turn> turns_;
  bool has_backlog_ = false, wants_probe_ = false;
  std::deque<Sent> sent_;  // These parcels may still be acknowledged by number. The oldest comes first.
  uint64_t last_number_ = 0, received_ = 0;
  uint64_t in_flight_ = 0;  // the bytes of the parcels above `received_`
  uint64_t granted_room_ = kGrantBytesMin, granted_window_ = kGrantBytesMin;
  Instant heard_{INT64_MIN / 2}, waits_since_;
};

}  // namespace atolldb::wan
