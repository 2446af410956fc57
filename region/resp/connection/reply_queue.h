#pragma once
// Holds a connection's replies and messages until the socket takes them, and counts all unread bytes (G9).
// The size of a reply is unknown when its command begins. A connection therefore starts with a few commands
// in flight, and grows to as many as would fit if all their replies were like the largest recent reply.

#include <algorithm>
#include <vector>

#include "region/resp/protocol/parser.h"
#include "region/resp/waits/held_replies.h"

namespace atolldb::resp {

// A request with large values counts as one item for so many bytes, so a bulk load waits in its socket.
inline constexpr size_t kBytesOfItem = 512;
// While the commands of all connections hold this much, pipelines become shorter, so that the Room lasts.
inline constexpr size_t kTightRoomBytes = 128U << 20, kBytesOfItemInTightRoom = 8;

struct ConnectionLimits {
  ParserLimits parser;
  size_t pipeline_max = 1024;                 // commands in flight
  size_t pipeline_items_max = 16'384;         // their members and fields, which have to be served in time
  size_t pipeline_first = 4;                  // before any has been answered; one more with each answer
  size_t output_bytes_max = 1U << 20;         // waiting: no further command is begun
  size_t output_bytes_pressed = 64U << 10;    // the same, while all connections together have too much
  size_t input_bytes_max = 256U << 10;        // waiting whole: nothing more is read
  size_t message_bytes_max = 8U << 20;        // of published messages that wait, without the largest of them
  size_t input_bytes_unread_max = 32U << 20;  // the same, behind output that the client has to read first
};

class ReplyQueue {
 public:
  explicit ReplyQueue(const ConnectionLimits& limits) : limits_(limits) {}

  // The next reply is written here. Its writer calls recount() afterwards.
  Output& next() { return is_muted ? dropped_ : held.is_active() ? held.open_reply() : output_; }
  void recount() {
    if (is_muted) dropped_ = {};
    output_bytes_ = output_.size();
  }
  // Appends a part of a transaction's reply, which need not fit into memory as a whole. Every part
  // after the first consists of whole elements.
  void append_part(Output&& part);
  Output& output() { return output_; }
  bool has_output() const { return !output_.empty(); }
  std::vector<Bytes> take_output() {
    output_bytes_ = 0;
    return output_.take();
  }
  // Returns false if the subscriber has too many unread messages. A message that `must_wait` is held back.
  bool push(BytesView message, Session& session, bool must_wait);
  void release_messages(Session& session);

  const ConnectionLimits& limits() const { return limits_; }
  size_t queued_bytes() const { return output_bytes_ + early_bytes + held.bytes(); }
  size_t unread_bytes() const { return queued_bytes() + unwritten; }
  size_t readable_bytes() const { return output_bytes_ + unwritten; }
  size_t bytes_max() const { return is_pressed ? limits_.output_bytes_pressed : limits_.output_bytes_max; }
  // Replies that wait behind the oldest command do not count, because the client cannot read them yet.
  bool is_backed_up() const { return readable_bytes() + held.bytes() >= bytes_max(); }
  size_t expected_reply_bytes() const { return reply_bytes_; }
  size_t pipeline_max() const {
    const size_t fit = bytes_max() / reply_bytes_;
    return std::max<size_t>(1, std::min({limits_.pipeline_max, limits_.pipeline_first + answered_, fit}));
  }
  // Tracks the largest recent reply. The figure decays, so one large value slows a pipeline only for a while.
  void note_reply(size_t bytes) {
    answered_ = std::min(answered_ + 1, limits_.pipeline_max);
    reply_bytes_ = std::max({size_t{1}, bytes, reply_bytes_ - reply_bytes_ / 16});
  }

  HeldReplies held;
  bool is_muted = false;         // Replies are dropped. This changes only while no command is in flight.
  bool is_pressed = false;       // All connections together have too much unread output.
  bool has_passed_part = false;  // A part of a reply has been let out. Caching resets this flag.
  size_t unwritten = 0;          // The socket has taken so many bytes, and has not sent them yet.
  size_t early_bytes = 0;        // These bytes of finished replies wait for earlier commands.

 private:
  const ConnectionLimits limits_;
  Output output_, dropped_;
  size_t output_bytes_ = 0, answered_ = 0, reply_bytes_ = 1;
};

}  // namespace atolldb::resp
