#include "crdt/base/big_endian.h"
#include "crdt/encoding/fields.h"
#include "wan/core/message.h"

namespace atolldb::wan {

namespace {
template <typename Message>
Status deliver(crdt::Reader& reader, size_t elements, MessageHandler& handler) {
  Message message;
  if (!crdt::decode_typed(reader, elements, message)) return reader.error("message of another region");
  handler.on(message);
  return ok();
}
}  // namespace

#define ATOLL_WAN_MESSAGE(number, name, Message, ...) \
  void encode(const Message& m, Bytes& out, crdt::DotForm dots) { crdt::encode_typed(number, m, out, dots); }
#include "topology/peer_messages.def"

Bytes encode_around(const Parcel& parcel, Bytes&& batches) {
  constexpr size_t kEmptyBinBytes = 2;
  constexpr char kBin8 = '\xc4';  // MessagePack's bin 16 and bin 32 have the next two codes.
  Bytes head;
  encode(parcel, head);
  head.resize(head.size() - kEmptyBinBytes);
  const int width = batches.size() > UINT16_MAX ? 2 : static_cast<int>(batches.size() > UINT8_MAX);
  head += static_cast<char>(kBin8 + width);
  append_big_endian(head, batches.size(), 1 << width);
  return std::move(batches.insert(0, head));
}

bool each_batch(BytesView batches, const std::function<void(const Batch&, BytesView)>& visit) {
  Batch batch;  // The batches share the memory of its vector.
  for (crdt::Reader reader(batches); !reader.at_end();) {
    const BytesView rest = reader.rest();
    batch.held.clear();
    batch.was_wanted = false;
    const size_t elements = reader.array();
    if (reader.uint(255) != number_of(MessageType::batch) || !crdt::decode_typed(reader, elements, batch))
      return false;
    visit(batch, rest.substr(0, rest.size() - reader.rest().size()));
  }
  return true;
}

uint64_t type_of(BytesView message) {
  crdt::Reader reader(message);
  reader.array();
  const uint64_t found = reader.uint(255);
  return reader.ok() ? found : 0;
}

Status dispatch(BytesView message, MessageHandler& handler) {
  crdt::Reader reader(message);
  const size_t elements = reader.array();
  const uint64_t number = reader.uint(255);
  if (!reader.ok()) return reader.error("message of another region");
  if (number == number_of(MessageType::unheard)) return ok();  // The engine handles this message.
  switch (static_cast<MessageType>(number)) {
#define ATOLL_WAN_MESSAGE(number, name, Message, ...) \
  case MessageType::name:                             \
    return deliver<Message>(reader, elements, handler);
#include "topology/peer_messages.def"
  }
  return ok();
}

}  // namespace atolldb::wan
