#include "wan/core/acknowledgement_copies.h"

#include "crdt/base/canary.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

bool is_acknowledgement(BytesView message) {
  const uint64_t type = type_of(message);
  return type == number_of(MessageType::ack) || type == number_of(MessageType::unsent) ||
         type == number_of(MessageType::receipt) ||
         (type == number_of(MessageType::reached) && !canary("confirmation_not_copied"));
}

// An Ack has no copy if it left before the link counted as slow, or before the second connection was open.
void Streams::repeat_acknowledgements() {
  constexpr Duration kRepeatedFor = Duration::seconds(6);
  if (canary("queued_ack_not_repeated")) return;
  inbound_.repeat_receipts(now_.monotonic - kRepeatedFor);
  for (auto& [key, receiving] : receiving_) {
    if (now_.monotonic - receiving.heard > kRepeatedFor || !port_.is_backed_up(receiving.sender)) continue;
    receiving.told.clear();
    ack_soon(key, receiving);
  }
}

}  // namespace atolldb::wan
