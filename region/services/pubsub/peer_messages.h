#pragma once
// What the brokers of two nodes send each other, within a region and between regions
// (docs/internals/formats/peer.md). Their types lie in the range that region/core hands over unread. Views
// borrow from the frame.

#include <cstdint>
#include <variant>
#include <vector>

#include "region/services/pubsub/change_log.h"

namespace atolldb::pubsub {

// The counters are those of one direction between two processes.
struct Head {
  uint64_t process = 0;              // of the receiver
  uint64_t serial = 0;               // rises with every message
  uint64_t messages = 0, bytes = 0;  // published so far, including this one
  void fields(auto& io) { io(process, serial, messages, bytes); }
};

struct Published {
  Head head;
  Kind kind = Kind::channel;
  BytesView channel, payload;
  bool is_notification = false;
  void fields(auto& io) {
    io(head, kind, channel, payload);
    io.behind(is_notification, is_notification);
  }
};

// The sender's entries with versions above `from` and up to `to`.
struct Interests {
  Head head;
  uint64_t copy = 0;  // Another number tells the receiver to begin its copy again.
  uint64_t from = 0, to = 0;
  bool complete = false;  // The sender has no later entries.
  std::vector<Interest> interests;
  uint64_t expects = 0;  // one more than the last serial that the sender had taken; 0 from version 0.4
  void fields(auto& io) {
    io(head, copy, from, to, complete, interests);
    io.behind(expects != 0, expects);
  }
};

struct Receipt {
  Head head;
  uint64_t bytes = 0;  // from the last head that has arrived
  uint64_t copy = 0, version = 0;
  bool asks = false;  // The copy may be incomplete or outdated.
  void fields(auto& io) { io(head, bytes, copy, version, asks); }
};

// The order is that of the message types.
using PeerMessage = std::variant<Published, Interests, Receipt>;

void encode(const PeerMessage& message, Bytes& out);
// Errc::corrupt.
Result<PeerMessage> decode_peer_message(BytesView message);

}  // namespace atolldb::pubsub
