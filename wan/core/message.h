#pragma once
// Defines the messages between a partition's coordinators in two regions (docs/internals/formats/peer.md).
// They share frames with the messages of region/core, and topology/peer_messages.def lists both kinds. A
// BytesView in a decoded message points into the received frame.

#include <functional>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"

namespace atolldb::wan {

enum class MessageType : uint8_t {
#define ATOLL_WAN_MESSAGE(number, name, Message, ...) name = (number),
#include "topology/peer_messages.def"
};

struct Open {  // Asks which updates of the sender's region the receiver has. An Ack answers.
  PartitionId partition{};
  bool reads_changes = false;  // Later Acks need only name the version vector entries that have changed.
  void fields(auto& io) {
    io(partition);
    io.behind(reads_changes, reads_changes);
  }
};
struct Batch {
  PartitionId partition{};
  std::vector<BytesView> deltas;  // committed in the sender's region; in counter order for each actor
  // With slots, these are the unconfirmed updates of its region that the sender holds. A delta has to follow
  // those of them that it had seen (rule 48).
  crdt::DotSet held = {};
  bool was_wanted = false;  // The batch answers Ack::wanted, and the stream then starts again.
  void fields(auto& io) {
    io(partition, deltas);
    io.behind(!held.empty() || was_wanted, held, was_wanted);
  }
};
// A numbered part of the stream between two nodes (rule 97). A parcel without batches asks for a Receipt.
struct Parcel {
  uint64_t process = 0;  // The numbers belong to this process of the sender.
  uint64_t number = 0;
  uint64_t commit_bytes = 0;  // The sender's own clients have recently put up to this much into one commit.
  bool is_urgent = false;     // The sender's window is filling up, so receipts should not be delayed.
  BytesView batches = {};     // These are encoded Batch messages. encode_around() needs this field last.
  void fields(auto& io) { io(process, commit_bytes, is_urgent, number, batches); }
};
using ParcelRuns = std::vector<std::pair<uint64_t, uint64_t>>;  // Each run has its first and its last number.
inline constexpr uint64_t kGrantBytesMin = 1U << 20;  // This is the window before the first Receipt.
struct Receipt {
  uint64_t process = 0;     // This repeats Parcel::process.
  uint64_t received = 0;    // the highest number that has arrived
  uint64_t first_open = 0;  // Lower numbers that are not in `committed` are lost, or get an Ack instead.
  ParcelRuns committed;     // W replicas of the receiving region have logged all updates of these parcels.
  uint64_t window_bytes = 0;
  uint64_t room_bytes = 0;  // The parcels above `received` may have this many bytes.
  uint32_t delay_us = 0;    // the time since the parcel `received` has arrived
  uint32_t arrived_ms = 0;  // when that parcel has arrived, by the receiver's monotonic clock
  uint32_t stall_ms = 0;    // The receiver's event loop has recently been this late.
  void fields(auto& io) {
    io(process, received, first_open, committed, window_bytes, room_bytes, delay_us, arrived_ms, stall_ms);
  }
};
// Says whether the receiver of a stream has updates that it could not apply yet, and has queued or dropped.
enum class Held : uint8_t {
  no,
  some,  // The stream's sender should keep waiting.
  much   // The sender should also slow down, because the receiver's queue is filling up.
};
struct Ack {
  PartitionId partition{};
  NodeNumber coordinator{};  // the acknowledging region's coordinator, to which the stream should go
  crdt::DotSet committed;    // the stream's updates that W replicas of the acknowledging region have logged
  bool again = false;  // The sender should resend: updates were dropped, and there is room for them now.
  Held held = Held::no;
  bool changes = false;  // `committed` has only the version vector entries that changed since the last Ack.
  crdt::DotSet wanted =
      {};  // The receiver has refused deltas, and needs these updates out of turn (rule 48).
  void fields(auto& io) {
    io(partition, coordinator, committed);
    const bool says_changes = changes || !wanted.empty();
    io.behind(again || held != Held::no || says_changes, again);
    io.behind(held != Held::no || says_changes, held);
    io.behind(says_changes, changes);
    io.behind(!wanted.empty(), wanted);
  }
};
// A watermark. Every update that the sender's region made in the partition with a timestamp up to `stamp` is
// in the version vector `clock`, or has already been acknowledged by the receiver. Only programs before
// format 16 read it, to report their lag.
struct Marker {
  PartitionId partition{};
  crdt::Hlc stamp;
  crdt::DotSet clock;
  void fields(auto& io) { io(partition, stamp, clock); }
};
struct Exchange {  // Asks the receiver to pull the updates `lacks`, and others, by an anti-entropy sync.
  PartitionId partition{};
  crdt::DotSet lacks;
  void fields(auto& io) {
    io(partition);
    io.behind(!lacks.empty(), lacks);
  }
};

// Precedes the Ack that answers an Open. It counts the sending region's updates that the receiver may lack.
struct Unsent {
  PartitionId partition{};
  uint64_t updates = 0;
  void fields(auto& io) { io(partition, updates); }
};

struct AskMarker {  // Requests a watermark at or above `stamp`, for which a session at the sender waits.
  PartitionId partition{};
  crdt::Hlc stamp;
  void fields(auto& io) { io(partition, stamp); }
};
// A watermark for sessions. The version vector `clock` has every update, of any region, that the sender's
// partition has logged or will ever log with a timestamp up to `stamp`.
struct SessionMarker {
  PartitionId partition{};
  crdt::Hlc stamp;
  crdt::DotSet clock;
  void fields(auto& io) { io(partition, stamp, clock); }
};

// Advances the session watermark of each of these partitions from timestamp `from` to timestamp `to`, with an
// unchanged version vector.
struct SameMarkers {
  crdt::Hlc from, to;
  std::vector<PartitionId> partitions;
  void fields(auto& io) { io(from, to, partitions); }
};

struct Inventory {  // Lets the receiver pull updates of regions that the sender has long not heard from.
  PartitionId partition{};
  crdt::DotSet clock;  // the sender's version vector, with the updates of all regions
  // The silent regions, each with the timestamp up to which the sender has all of that region's updates.
  std::vector<std::pair<RegionId, crdt::Hlc>> silent;
  bool answer = false;  // This replies to an Inventory whose sender lacked something, and gets no reply.
  void fields(auto& io) { io(partition, clock, silent, answer); }
};
// Answers an Exchange that offers updates of third regions. The sender's region has committed `dots`.
struct Holds {
  PartitionId partition{};
  crdt::DotSet dots;
  void fields(auto& io) { io(partition, dots); }
};
// The receiver's region has acknowledged every write that the sender's region made in these partitions before
// `until_ms`.
struct Shipped {
  uint64_t until_ms = 0;  // by the sender's wall clock
  BytesView partitions;   // a bit for each partition
  // This is the age of the sender's oldest update that the receiver's region has not acknowledged (rule 99).
  uint64_t lag_ms = kUnknownLag;
  bool is_partial = false;  // The lag may be longer, because some of the sender's streams are still opening.
  // All updates from before this agreed time are acknowledged, or have left in parcels for `sent_to`.
  uint64_t sent_until_ms = 0;
  std::vector<NodeNumber> sent_to = {};
  // The receiver has all updates of the third regions `passed_on` that the sender had at this agreed time.
  uint64_t passed_on = 0;
  uint64_t passed_until_ms = 0;
  // Up to this agreed time, the receiver may get updates by a sync, which does not order moves (rule 117).
  uint64_t unordered_until_ms = 0;
  static constexpr uint64_t kUnknownLag = UINT64_MAX;  // The sender is older than format 16.
  void fields(auto& io) {
    io(until_ms, partitions);
    io.behind(lag_ms != kUnknownLag, lag_ms, is_partial);
    io.behind(sent_until_ms != 0 || passed_on != 0 || unordered_until_ms != 0, sent_until_ms, sent_to);
    io.behind(passed_on != 0 || unordered_until_ms != 0, passed_on, passed_until_ms);
    io.behind(unordered_until_ms != 0, unordered_until_ms);
  }
};
// Asks for a Reached as soon as the receiver's region has committed `dots` (confirmations.h).
struct Await {
  PartitionId partition{};
  bool of_all_regions = false;  // Otherwise both messages name only updates of the asking region.
  crdt::DotSet dots;
  void fields(auto& io) { io(partition, of_all_regions, dots); }
};
struct Reached {
  PartitionId partition{};
  bool of_all_regions = false;
  crdt::DotSet committed;
  void fields(auto& io) { io(partition, of_all_regions, committed); }
};
// Asks a partition's coordinator for updates of `region` that are prerequisites (awaited_updates.h).
struct AskCommitted {
  PartitionId partition{};
  RegionId region{};
  crdt::DotSet dots;
  void fields(auto& io) { io(partition, region, dots); }
};
// Within a region, `dots` are the committed updates of `region`. That region itself names the lost updates.
struct Committed {
  PartitionId partition{};
  RegionId region{};
  crdt::DotSet dots;
  crdt::Hlc stamp;              // This is the sender's present time.
  crdt::DotSet unordered = {};  // See Port::unordered().
  void fields(auto& io) {
    io(partition, region, dots, stamp);
    io.behind(!unordered.empty(), unordered);
  }
};
struct Unheard {  // Says that the sender hears nothing on the receiver's connection (reach.h).
  void fields(auto&) {}
};

// A frame of node `from` for node `to`, which a node of a third region passes on unchanged (detours.h).
struct Via {
  NodeNumber from{}, to{};
  BytesView frame;
  void fields(auto& io) { io(from, to, frame); }
};
// Tests a route through a third region. It travels like a Via, but does not count as a frame of node `from`.
struct Probe {
  enum class Kind : uint8_t {
    question,
    answer,
    delayed,     // The forwarder answers for `from`, because its link with that node is slow.
    unreachable  // The forwarder answers for `from`, because it cannot reach that node.
  };
  NodeNumber from{}, to{};
  Kind kind = Kind::question;
  uint32_t delay_ms = 0;  // How long messages queue between the forwarder and `from`. The forwarder sets it.
  void fields(auto& io) { io(from, to, kind, delay_ms); }
};

// Appends the encoded message to `out`. Its version vectors, if it has any, are written in the form `dots`.
#define ATOLL_WAN_MESSAGE(number, name, Message, ...) \
  void encode(const Message& message, Bytes& out, crdt::DotForm dots = crdt::DotForm::plain);
#include "topology/peer_messages.def"
// Encodes the parcel with these batches, in their memory. Requires: `parcel.batches` is empty.
Bytes encode_around(const Parcel& parcel, Bytes&& batches);
// Visits each batch of a parcel, together with its encoding. Returns false if it meets anything else.
bool each_batch(BytesView batches, const std::function<void(const Batch&, BytesView)>& visit);
constexpr uint8_t number_of(MessageType type) { return static_cast<uint8_t>(type); }
// Returns the message's type number, or 0 if the message is too malformed to have one.
uint64_t type_of(BytesView message);

class MessageHandler {
 public:
  virtual ~MessageHandler() = default;
#define ATOLL_WAN_MESSAGE(number, name, Message, ...) \
  virtual void on(const Message&) {}
#include "topology/peer_messages.def"
};

// Dispatches one message, and skips unknown types. Fails with Errc::corrupt if the message is broken.
Status dispatch(BytesView message, MessageHandler& handler);

}  // namespace atolldb::wan
