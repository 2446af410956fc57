#include "crdt/encoding/fields.h"
#include "region/core/formats/message.h"
#include "topology/peer_messages.h"

namespace atolldb::region {

using crdt::decode_typed;
using crdt::encode_typed;

namespace {
bool deliver_updates(const StreamAppend& stream, MessageHandler& handler) {
  crdt::Reader reader(stream.updates);
  Append append{.entries = {Entry()}, .number = stream.first};
  for (const PartitionId partition : stream.partitions) {
    StreamedUpdate update;
    crdt::FieldsIn(reader, 0)(update);
    if (!reader.ok()) return false;
    update.entry.epoch = update.entry.judged = update.implied_epoch();
    append.partition = partition;
    append.epoch = update.epoch;
    append.entries.front() = update.entry;
    append.over = update.over;
    append.replaced = update.replaced;
    append.value_of_forward = update.value_of_forward;
    if (!append.before.empty() || !update.before.empty()) append.before = std::move(update.before);
    handler.on(append);
    ++append.number;
  }
  return reader.done();
}

template <typename Message>
bool deliver(crdt::Reader& reader, size_t elements, MessageHandler& handler) {
  constexpr size_t kUsualPartitions = 32;
  Message message;
  if constexpr (std::is_same_v<Message, StreamAppend> || std::is_same_v<Message, AskReadPoints>)
    message.partitions.reserve(kUsualPartitions);
  if constexpr (std::is_same_v<Message, ReadPoints>) message.points.reserve(kUsualPartitions);
  if (!decode_typed(reader, elements, message)) return false;
  handler.on(message);
  if constexpr (std::is_same_v<Message, StreamAppend>)
    if (!deliver_updates(message, handler)) reader.fail("an update of a node stream is malformed");
  return reader.ok();
}

// Decodes one message and passes it to the handler. Returns false if the message is malformed.
bool dispatch_one(crdt::Reader& reader, BytesView whole, MessageHandler& handler) {
  const size_t elements = reader.array();
  const uint64_t number = reader.uint(255);
  if (!reader.ok() || elements == 0) return false;
  switch (static_cast<MessageType>(number)) {
#define ATOLL_CORE_MESSAGE(number, name, Message, ...) \
  case MessageType::name:                              \
    return deliver<Message>(reader, elements, handler);
#include "topology/peer_messages.def"
  }
  // Any other type belongs to wan/core, or is from a newer version and is skipped.
  for (size_t i = 1; i < elements && reader.ok(); ++i) reader.skip();
  if (reader.ok() && topology::is_passed_on(number))
    handler.on_wan(whole.substr(0, whole.size() - reader.rest().size()));
  return reader.ok();
}
}  // namespace

#define ATOLL_CORE_MESSAGE(number, name, Message, ...) \
  void encode(const Message& message, Bytes& out) { encode_typed(number, message, out); }
#include "topology/peer_messages.def"

void encode(const StreamedUpdate& update, Bytes& out) { crdt::FieldsOut{out}(update); }

[[gnu::flatten]] Bytes encode_header(const FrameHeader& header) {
  Bytes out;
  out.reserve(64);
  crdt::Writer(out).uint(kPeerProtocolVersion);
  encode_typed(0, header, out);
  return out;
}

Result<FrameHeader> decode_header(BytesView& frame) {
  crdt::Reader reader(frame);
  const uint64_t version = reader.uint();
  if (!reader.ok()) return {Errc::corrupt, "a peer's frame does not begin with a protocol version"};
  if (version != kPeerProtocolVersion)
    return {Errc::version, "a peer speaks protocol version " + std::to_string(version) +
                               ", this node speaks " + std::to_string(kPeerProtocolVersion)};
  FrameHeader header;
  const size_t elements = reader.array();
  if (reader.uint(0) != 0 || !reader.ok() || !decode_typed(reader, elements, header))
    return reader.error("frame header");
  frame = reader.rest();
  return header;
}

Status dispatch(BytesView messages, MessageHandler& handler) {
  return dispatch_some(messages, SIZE_MAX, handler);
}

Status dispatch_some(BytesView& messages, size_t bytes, MessageHandler& handler) {
  crdt::Reader reader(messages);
  while (reader.ok() && !reader.at_end() && messages.size() - reader.rest().size() < bytes)
    if (!dispatch_one(reader, reader.rest(), handler)) return reader.error("message of a peer");
  messages = reader.ok() ? reader.rest() : BytesView();
  return ok();
}

}  // namespace atolldb::region
