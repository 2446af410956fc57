#include "crdt/encoding/fields.h"
#include "wan/core/message.h"

namespace atolldb::wan {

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

#define X(number, name, Message) \
  void encode(const Message& m, Bytes& out, crdt::DotForm dots) { crdt::encode_typed(number, m, out, dots); }
ATOLL_WAN_MESSAGES(X)
#undef X

bool is_unheard(BytesView message) { return type_of(message) == type(MessageType::unheard); }

bool is_of_confirmations(BytesView message) {
  const uint64_t found = type_of(message);
  return found == type(MessageType::await) || found == type(MessageType::reached);
}

bool is_of_detours(BytesView message) {
  const uint64_t found = type_of(message);
  return found == type(MessageType::via) || found == type(MessageType::probe);
}

Status dispatch(BytesView message, MessageHandler& handler) {
  crdt::Reader reader(message);
  const size_t elements = reader.array();
  const uint64_t number = reader.uint(255);
  if (!reader.ok()) return reader.error("message of another region");
  if (number == type(MessageType::unheard)) return ok();  // Callers detect this message with is_unheard().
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
