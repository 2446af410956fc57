#include "region/services/pubsub/peer_messages.h"

#include <utility>

#include "crdt/encoding/fields.h"
#include "region/services/peer_port.h"

namespace atolldb::pubsub {

namespace {

template <typename One>
Result<PeerMessage> decode_as(crdt::Reader& reader, size_t elements) {
  One message;
  if (!crdt::decode_typed(reader, elements, message)) return reader.error("message of pub/sub");
  return PeerMessage(std::move(message));
}

}  // namespace

void encode(const PeerMessage& message, Bytes& out) {
  const auto type = static_cast<uint8_t>(services::message_type::published + message.index());
  std::visit([&](const auto& one) { crdt::encode_typed(type, one, out); }, message);
}

Result<PeerMessage> decode_peer_message(BytesView message) {
  crdt::Reader reader(message);
  const size_t elements = reader.array();
  const uint64_t type = reader.uint(UINT8_MAX);
  if (type == services::message_type::published) return decode_as<Published>(reader, elements);
  if (type == services::message_type::interests) return decode_as<Interests>(reader, elements);
  if (type == services::message_type::receipt) return decode_as<Receipt>(reader, elements);
  return {Errc::corrupt, "found the type " + std::to_string(type) + ", expected a message of pub/sub"};
}

}  // namespace atolldb::pubsub
