#pragma once
// Defines the messages between a partition's coordinators in two regions (docs/internals/formats/peer.md).
// Their type numbers begin at 32, because they share frames with the messages of region/core, which passes
// them on unread. Views borrow from the frame.

#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"

namespace atolldb::wan {

// These numbers are part of the wire format, and are never reused.
enum class MessageType : uint8_t {
  open = 32,
  batch = 33,
  ack = 34,
  marker = 35,
  exchange = 36,
  ask_marker = 37,
  session_marker = 38,
  same_markers = 39,
  inventory = 40,
  unheard = 42,
  via = 43,
  probe = 44,
  unsent = 113,
  holds = 50,
  shipped = 51
};

struct Open {  // Asks which updates of the sender's region the receiver has. An Ack answers.
  PartitionId partition{};
  bool reads_changes = false;  // Later Acks need only name what has changed.
};
struct Batch {
  PartitionId partition{};
  std::vector<BytesView> deltas;  // committed in the sender's region; in counter order for each actor
};
// Says whether received updates still wait to enter the partition, or to be requested again.
enum class Held : uint8_t {
  no,
  some,  // The stream's sender should keep waiting.
  much   // The sender should also slow down, because the room for waiting updates is running out.
};
struct Ack {
  PartitionId partition{};
  NodeNumber coordinator{};  // the acknowledging region's coordinator, to which the stream should go
  crdt::DotSet committed;    // updates of the receiver's region that W replicas of the sender's have logged
  bool again = false;        // Updates were dropped, and there is room now, so the rest should be resent.
  Held held = Held::no;
  bool changes = false;  // `committed` names only the actors that have changed since the last Ack.
};
// A watermark. Every update of the sender's region that entered the partition up to `stamp` is in `clock`, or
// has been acknowledged.
struct Marker {
  PartitionId partition{};
  crdt::Hlc stamp;
  crdt::DotSet clock;
};
struct Exchange {  // Asks the receiver to pull the partition, as updates that it lacks have left the backlog.
  PartitionId partition{};
  crdt::DotSet lacks;
};

// Precedes the answer to an Open. It counts the updates of the sender's region that the receiver may lack.
struct Unsent {
  PartitionId partition{};
  uint64_t updates = 0;
};

struct AskMarker {  // A session at the sender waits for a watermark of the receiver's region at `stamp`.
  PartitionId partition{};
  crdt::Hlc stamp;
};
// A watermark for sessions. `clock` has every update, of any region, that has entered or will ever enter the
// sender's partition with a timestamp up to `stamp`.
struct SessionMarker {
  PartitionId partition{};
  crdt::Hlc stamp;
  crdt::DotSet clock;
};

// For each of these partitions, the version vector of the session watermark at `from` is also valid for a
// watermark at `to`.
struct SameMarkers {
  crdt::Hlc from, to;
  std::vector<PartitionId> partitions;
};

struct Inventory {  // These regions have long been silent at the sender. The receiver pulls what it lacks.
  PartitionId partition{};
  crdt::DotSet clock;  // the sender's version vector, with the updates of all regions
  // The silent regions, each with the timestamp up to which the sender covers its watermarks.
  std::vector<std::pair<RegionId, crdt::Hlc>> silent;
  bool answer = false;  // This message answers an Inventory that lacked something.
};
// Answers an Exchange that offers updates of departed regions. The sender's region has committed `dots`.
struct Holds {
  PartitionId partition{};
  crdt::DotSet dots;
};
// The receiver's region has acknowledged every write that the sender's region made in these partitions before
// `until_ms`.
struct Shipped {
  uint64_t until_ms = 0;  // by the sender's wall clock
  BytesView partitions;   // a bit for each partition
};
struct Unheard {};  // The sender hears nothing from the receiver, whose connection is dead (reach.h).

// A frame of node `from` for node `to`, which a node of a third region passes on unchanged (detours.h).
struct Via {
  NodeNumber from{}, to{};
  BytesView frame;
};
// Tests a detour. It travels like a Via, but it does not count as a frame of node `from`.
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
};

void encode(const Open& message, Bytes& out);
void encode(const Batch& message, Bytes& out);
void encode(const Ack& message, Bytes& out, crdt::DotForm dots = crdt::DotForm::plain);
void encode(const Marker& message, Bytes& out, crdt::DotForm dots = crdt::DotForm::plain);
void encode(const Exchange& message, Bytes& out, crdt::DotForm dots = crdt::DotForm::plain);
void encode(const Unsent& message, Bytes& out);
void encode(const AskMarker& message, Bytes& out);
void encode(const SessionMarker& message, Bytes& out, crdt::DotForm dots = crdt::DotForm::plain);
void encode(const SameMarkers& message, Bytes& out);
void encode(const Inventory& message, Bytes& out, crdt::DotForm dots = crdt::DotForm::plain);
void encode(const Holds& message, Bytes& out, crdt::DotForm dots = crdt::DotForm::plain);
void encode(const Shipped& message, Bytes& out);
void encode(const Unheard& message, Bytes& out);
void encode(const Via& message, Bytes& out);
void encode(const Probe& message, Bytes& out);
bool is_unheard(BytesView message);
bool is_of_detours(BytesView message);  // Returns whether the message is a Via or a Probe.

class MessageHandler {
 public:
  virtual ~MessageHandler() = default;
  virtual void on(const Open&) {}
  virtual void on(const Batch&) {}
  virtual void on(const Ack&) {}
  virtual void on(const Marker&) {}
  virtual void on(const Exchange&) {}
  virtual void on(const Unsent&) {}
  virtual void on(const AskMarker&) {}
  virtual void on(const SessionMarker&) {}
  virtual void on(const SameMarkers&) {}
  virtual void on(const Inventory&) {}
  virtual void on(const Via&) {}
  virtual void on(const Probe&) {}
  virtual void on(const Holds&) {}
  virtual void on(const Shipped&) {}
};

// Dispatches one message, and skips unknown types. Fails with Errc::corrupt if the message is broken.
Status dispatch(BytesView message, MessageHandler& handler);

}  // namespace atolldb::wan
