#include "crdt/encoding/fields.h"
#include "wan/core/message.h"

namespace atolldb::wan {

using crdt::encode_typed;

template <typename Io>
void fields(Io& io, Open& m) {
  io(m.partition);
  io.behind(m.reads_changes, m.reads_changes);
}
template <typename Io>
void fields(Io& io, Batch& m) {
  io(m.partition, m.deltas);
}
template <typename Io>
void fields(Io& io, Ack& m) {
  io(m.partition, m.coordinator, m.committed);
  io.behind(m.again || m.held != Held::no || m.changes, m.again);
  io.behind(m.held != Held::no || m.changes, m.held);
  io.behind(m.changes, m.changes);
}
template <typename Io>
void fields(Io& io, Marker& m) {
  io(m.partition, m.stamp, m.clock);
}
template <typename Io>
void fields(Io& io, Exchange& m) {
  io(m.partition);
  io.behind(!m.lacks.empty(), m.lacks);
}
template <typename Io>
void fields(Io& io, Unsent& m) {
  io(m.partition, m.updates);
}
template <typename Io>
void fields(Io& io, AskMarker& m) {
  io(m.partition, m.stamp);
}
template <typename Io>
void fields(Io& io, SessionMarker& m) {
  io(m.partition, m.stamp, m.clock);
}
template <typename Io>
void fields(Io& io, SameMarkers& m) {
  io(m.from, m.to, m.partitions);
}
template <typename Io>
void fields(Io& io, Inventory& m) {
  io(m.partition, m.clock, m.silent, m.answer);
}
template <typename Io>
void fields(Io& io, Holds& m) {
  io(m.partition, m.dots);
}
template <typename Io>
void fields(Io& io, Shipped& m) {
  io(m.until_ms, m.partitions);
}
template <typename Io>
void fields(Io&, Unheard&) {}
template <typename Io>
void fields(Io& io, Via& m) {
  io(m.from, m.to, m.frame);
}
template <typename Io>
void fields(Io& io, Probe& m) {
  io(m.from, m.to, m.kind, m.delay_ms);
}

namespace {
constexpr uint8_t type(MessageType t) { return static_cast<uint8_t>(t); }

// Returns the message's type number, or 0 if the message is too malformed to have one.
uint64_t type_of(BytesView message) {
  crdt::Reader reader(message);
  reader.array();
  const uint64_t found = reader.uint(255);
  return reader.ok() ? found : 0;
}

template <typename Message>
Status deliver(crdt::Reader& reader, size_t elements, MessageHandler& handler) {
  Message message;
  if (!crdt::decode_typed(reader, elements, message)) return reader.error("message of another region");
  handler.on(message);
  return ok();
}
}  // namespace

void encode(const Open& m, Bytes& out) { encode_typed(type(MessageType::open), m, out); }
void encode(const Batch& m, Bytes& out) { encode_typed(type(MessageType::batch), m, out); }
void encode(const Ack& m, Bytes& out, crdt::DotForm dots) {
  encode_typed(type(MessageType::ack), m, out, dots);
}
void encode(const Marker& m, Bytes& out, crdt::DotForm dots) {
  encode_typed(type(MessageType::marker), m, out, dots);
}
void encode(const Exchange& m, Bytes& out, crdt::DotForm dots) {
  encode_typed(type(MessageType::exchange), m, out, dots);
}
void encode(const Unsent& m, Bytes& out) { encode_typed(type(MessageType::unsent), m, out); }
void encode(const AskMarker& m, Bytes& out) { encode_typed(type(MessageType::ask_marker), m, out); }
void encode(const SessionMarker& m, Bytes& out, crdt::DotForm dots) {
  encode_typed(type(MessageType::session_marker), m, out, dots);
}
void encode(const SameMarkers& m, Bytes& out) { encode_typed(type(MessageType::same_markers), m, out); }
void encode(const Inventory& m, Bytes& out, crdt::DotForm dots) {
  encode_typed(type(MessageType::inventory), m, out, dots);
}
void encode(const Holds& m, Bytes& out, crdt::DotForm dots) {
  encode_typed(type(MessageType::holds), m, out, dots);
}
void encode(const Shipped& m, Bytes& out) { encode_typed(type(MessageType::shipped), m, out); }

void encode(const Unheard& m, Bytes& out) { encode_typed(type(MessageType::unheard), m, out); }

void encode(const Via& m, Bytes& out) { encode_typed(type(MessageType::via), m, out); }
void encode(const Probe& m, Bytes& out) { encode_typed(type(MessageType::probe), m, out); }

bool is_unheard(BytesView message) { return type_of(message) == type(MessageType::unheard); }

bool is_of_detours(BytesView message) {
  const uint64_t found = type_of(message);
  return found == type(MessageType::via) || found == type(MessageType::probe);
}

Status dispatch(BytesView message, MessageHandler& handler) {
  crdt::Reader reader(message);
  const size_t elements = reader.array();
  const uint64_t number = reader.uint(255);
  if (!reader.ok()) return reader.error("message of another region");
  switch (static_cast<MessageType>(number)) {
    case MessageType::open:
      return deliver<Open>(reader, elements, handler);
    case MessageType::batch:
      return deliver<Batch>(reader, elements, handler);
    case MessageType::ack:
      return deliver<Ack>(reader, elements, handler);
    case MessageType::marker:
      return deliver<Marker>(reader, elements, handler);
    case MessageType::exchange:
      return deliver<Exchange>(reader, elements, handler);
    case MessageType::unsent:
      return deliver<Unsent>(reader, elements, handler);
    case MessageType::ask_marker:
      return deliver<AskMarker>(reader, elements, handler);
    case MessageType::session_marker:
      return deliver<SessionMarker>(reader, elements, handler);
    case MessageType::same_markers:
      return deliver<SameMarkers>(reader, elements, handler);
    case MessageType::inventory:
      return deliver<Inventory>(reader, elements, handler);
    case MessageType::via:
      return deliver<Via>(reader, elements, handler);
    case MessageType::probe:
      return deliver<Probe>(reader, elements, handler);
    case MessageType::holds:
      return deliver<Holds>(reader, elements, handler);
    case MessageType::shipped:
      return deliver<Shipped>(reader, elements, handler);
    case MessageType::unheard:  // Callers detect this message with is_unheard().
      break;
  }
  return ok();
}

}  // namespace atolldb::wan
