#include "region/services/pubsub/peer_messages.h"

#include <utility>

#include "crdt/encoding/fields.h"

namespace atolldb::pubsub {

namespace {

// The types follow the order of PeerMessage. On the wire: never renumber.
constexpr uint64_t kPublishedType = 100, kInterestsType = 101, kReceiptType = 102;

template <typename One>
Result<PeerMessage> decode_as(crdt::Reader& reader, size_t elements) {
  One message;
  if (!crdt::decode_typed(reader, elements, message)) return reader.error("message of pub/sub");
  return PeerMessage(std::move(message));
}

}  // namespace

void encode(const PeerMessage& message, Bytes& out) {
  const auto type = static_cast<uint8_t>(kPublishedType + message.index());
  std::visit([&](const auto& one) { crdt::encode_typed(type, one, out); }, message);
}

bool is_peer_message(BytesView message) {
  crdt::Reader reader(message);
  reader.array();
  const uint64_t type = reader.uint(UINT8_MAX);
  return reader.ok() && type >= kPublishedType && type <= kReceiptType;
}

Result<PeerMessage> decode_peer_message(BytesView message) {
  crdt::Reader reader(message);
  const size_t elements = reader.array();
  const uint64_t type = reader.uint(UINT8_MAX);
  if (type == kPublishedType) return decode_as<Published>(reader, elements);
  if (type == kInterestsType) return decode_as<Interests>(reader, elements);
  if (type == kReceiptType) return decode_as<Receipt>(reader, elements);
  return {Errc::corrupt, "found the type " + std::to_string(type) + ", expected a message of pub/sub"};
}

}  // namespace atolldb::pubsub
