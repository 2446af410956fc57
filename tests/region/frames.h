#pragma once
// What is in the frames that nodes send each other.

#include <cstdint>

#include "crdt/encoding/wire.h"
#include "region/core/formats/message.h"
#include "wan/core/message.h"

namespace atolldb::testing {

// Whether a frame has a message of this type: region::MessageType or wan::MessageType.
template <typename Type>
bool has(BytesView frame, Type type) {
  crdt::Reader reader(frame);
  reader.uint();  // version
  reader.skip();  // header
  while (reader.ok() && !reader.at_end()) {
    crdt::Reader message(reader.value());
    const size_t elements = message.array();
    const auto found = static_cast<region::MessageType>(message.uint());
    const auto wanted = static_cast<region::MessageType>(type);
    // The messages of a node stream also count as the messages that they abbreviate (rule 72).
    if (found == wanted || (found == region::MessageType::stream_ack && wanted == region::MessageType::ack) ||
        (found == region::MessageType::stream_append && wanted == region::MessageType::append) ||
        (found == region::MessageType::raise_all && wanted == region::MessageType::raise) ||
        (found == region::MessageType::chunk_part && wanted == region::MessageType::chunk) ||
        (found == region::MessageType::stream_commit && wanted == region::MessageType::progress))
      return true;
    // A parcel also counts as its batches (rule 97).
    if (static_cast<wan::MessageType>(found) == wan::MessageType::parcel &&
        static_cast<wan::MessageType>(type) == wan::MessageType::batch) {
      for (size_t field = 2; field < elements; ++field) message.skip();
      if (!message.bin().empty()) return true;
    }
  }
  return false;
}

}  // namespace atolldb::testing
