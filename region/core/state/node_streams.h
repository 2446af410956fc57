#pragma once
// Numbers the new updates that two nodes exchange, across all their partitions, so that one message can
// acknowledge or commit them all (docs/internals/replication.md, rule 72). Work owns this object.
//
// Invariants:
// - A process uses each number only once for each peer, so a number stands for one partition, epoch and dot.
// - A number may be forgotten at any time. Ack and Progress then say the same with version vectors.

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "region/core/formats/message.h"
#include "region/core/state/outgoing.h"

namespace atolldb::region {

// Returns whether the set has the dot, and all earlier dots of the same actor.
inline bool has_all_through(const crdt::DotSet& dots, const Dot& dot) {
  const crdt::DotSet::Entry* entry = dots.find(dot.actor);
  return entry != nullptr && entry->base >= dot.counter;
}

struct NumberedUpdate {
  uint64_t number = 0;
  Epoch epoch;
  Dot dot;
  PartitionId partition{};
  bool is_applied = false;  // The follower has acknowledged the update as applied.
};

// The ends of the list of one coordinator's numbers whose commits one follower has not been told.
struct UnreportedNumbers {
  uint64_t first = 0, last = 0;
};

class NodeStreams {
 public:
  static constexpr size_t kUpdatesMax = 8192;  // This bounds each direction of each stream.
  using Updates = std::vector<NumberedUpdate>;

  // -- The coordinators' side

  // Returns the update's number, or 0 if the peer has left too many numbers unanswered.
  uint64_t assign_number(NodeNumber to, NumberedUpdate update, UnreportedNumbers& unreported);
  // Queues the numbers that `committed` covers for the next report. Returns whether `dot` is among them.
  bool report(NodeNumber to, UnreportedNumbers& unreported, const crdt::DotSet& committed, const Dot& dot);
  // Sends the reports that can share a frame with new updates, or with `all`, every report.
  void send_reports(Outgoing& out, bool all);
  // Returns the updates that the message names, sorted by partition and number.
  Updates take_acknowledged(NodeNumber from, const StreamAck& ack);

  // -- The followers' side

  void note_received(const StreamSource& source, const NumberedUpdate& update);
  // Returns the updates that the message names, sorted by partition and number.
  Updates take_committed(const StreamSource& source, const StreamCommit& commit);

  // Forgets the numbers that are several seconds old.
  void tick_second();

 private:
  struct Slot {
    NumberedUpdate update;
    uint64_t next = 0;  // This links the list of UnreportedNumbers.
    uint32_t second = 0;
    bool awaits_commit = false, awaits_ack = false;
  };
  struct Window {
    std::deque<Slot> slots;
    uint64_t first = 1;  // This is the number of the first slot.

    uint64_t end() const { return first + slots.size(); }
    Slot* find(uint64_t number) { return number - first < slots.size() ? &slots[number - first] : nullptr; }
    void pop();
    void trim(uint32_t second);
    template <typename Visit>
    void each(const NumberRuns& runs, const Visit& visit);
  };
  struct Stream {
    Window sent, received;
    uint64_t process = 0;             // This process of the peer has assigned the numbers in `received`.
    uint64_t last_applied = 0;        // This is the highest number that the peer has applied.
    std::vector<uint64_t> committed;  // The next report names these numbers.
    bool has_appended = false;        // The frame that is being built has a numbered update.
  };

  std::map<NodeNumber, Stream> streams_;
  uint32_t second_ = 0;
};

}  // namespace atolldb::region
