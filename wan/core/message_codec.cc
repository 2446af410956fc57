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

#define X(number, name, Message) \
  void encode(const Message& m, Bytes& out, crdt::DotForm dots) { crdt::encode_typed(number, m, out, dots); }
ATOLL_WAN_MESSAGES(X)
#undef X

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
#define X(number, name, Message) \
  case MessageType::name:        \
    return deliver<Message>(reader, elements, handler);
    ATOLL_WAN_MESSAGES(X)
#undef X
  }
  return ok();
}

}  // namespace atolldb::wan
