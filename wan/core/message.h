#pragma once
// What coordinators of one partition in two regions say to each other (docs/internals/formats/peer.md). Types
// begin at 32: a frame carries these beside the messages of region/core, which hands them over unread. Views
// borrow from the frame.

#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"

namespace atolldb::wan {

// Persistent on the wire: numbers are never reused.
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

struct Open {  // what do you have of my region's? Answered by an Ack.
  PartitionId partition{};
  bool reads_changes = false;  // later ones need only name what has changed
};
struct Batch {
  PartitionId partition{};
  std::vector<BytesView> deltas;  // committed in the sender's region; an actor's in counter order
};
// Whether something that came has yet to enter, or to be asked for again.
enum class Held : uint8_t {
  no,
  some,  // be patient
  much   // and send less at a time: there will soon be no room for what waits
};
struct Ack {
  PartitionId partition{};
  NodeNumber coordinator{};  // of the acknowledging region: whom to send to
  crdt::DotSet committed;    // of the actors of the receiver's region: logged by W replicas over there
  bool again = false;        // something was dropped, and there is room for it now: send the rest again
  Held held = Held::no;
  bool changes = false;  // `committed` names only actors of which something has come since the last one
};
struct Marker {  // all that entered the sender's partition up to this stamp is in this clock, or was
                 // acknowledged
  PartitionId partition{};
  crdt::Hlc stamp;
  crdt::DotSet clock;
};
struct Exchange {  // what you lack has left my region's outbox: pull the partition from me
  PartitionId partition{};
  crdt::DotSet lacks;
};

// Goes ahead of the answer to an Open: the sender's region has so many updates that the receiver's may lack.
struct Unsent {
  PartitionId partition{};
  uint64_t updates = 0;
};

struct AskMarker {  // a session waits here for all of your region up to this stamp
  PartitionId partition{};
  crdt::Hlc stamp;
};
struct SessionMarker {  // all that entered the sender's partition up to this stamp, whoever issued it, or
                        // will ever enter with such a stamp, is in this clock
  PartitionId partition{};
  crdt::Hlc stamp;
  crdt::DotSet clock;
};

struct SameMarkers {  // of each of these partitions, the clock of its session marker at `from` is also that
                      // of one at `to`
  crdt::Hlc from, to;
  std::vector<PartitionId> partitions;
};

struct Inventory {  // these regions have been silent here for long: take what you lack of them
  PartitionId partition{};
  crdt::DotSet clock;  // the sender's, of all regions
  // And the stamps up to which the sender covers their markers.
  std::vector<std::pair<RegionId, crdt::Hlc>> silent;
  bool answer = false;  // to one that lacked something
};
// Answers an Exchange that offers updates of departed regions: the sender's region has committed these.
struct Holds {
  PartitionId partition{};
  crdt::DotSet dots;
};
// The receiver's region has acknowledged all that the sender's region wrote in these partitions before a
// time.
struct Shipped {
  uint64_t until_ms = 0;  // by the sender's wall clock
  BytesView partitions;   // a bit for each partition
};
struct Unheard {};  // the sender hears nothing of the receiver: its connection carries nothing (reach.h)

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
bool is_of_detours(BytesView message);  // a Via or a Probe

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

// One message. Types that this version does not know are passed over. Errc::corrupt.
Status dispatch(BytesView message, MessageHandler& handler);

}  // namespace atolldb::wan
