#pragma once
// What leaves the node: frames for peers and responses for clients, gathered while events are handled and
// taken at the end. What must not be said before it is durable is put behind a log position and joins when
// the log is synced up to there; the rule stands in this one place.

#include <algorithm>
#include <deque>
#include <functional>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/number_map.h"
#include "crdt/causality/dot_set.h"
#include "region/core/formats/message.h"
#include "region/core/state/refused_forwards.h"
#include "region/core/state/reply_to.h"
#include "region/request/request.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class LargeAnswers;
class WriteWindows;

// The process that has numbered an update (rule 72).
struct StreamSource {
  NodeNumber node{};
  uint64_t process = 0;
  friend bool operator==(const StreamSource&, const StreamSource&) = default;
};

// Empties `numbers`, and returns them as runs.
NumberRuns take_runs(std::vector<uint64_t>& numbers);

class Outgoing {
 public:
  // At once.
  template <typename Message>
  void send(NodeNumber to, const Message& message) {
    encode(message, frame_for(to));
  }
  // This overload takes the size of the message, so that a growing frame does not move large messages.
  template <typename Message>
  void send(NodeNumber to, const Message& message, size_t bytes) {
    end_stream(to);
    encode(message, frame_with_room(to, bytes));
  }
  // Sends the message with the encoding of `request`.
  void forward(NodeNumber to, Forward message, const Request& request);
  // A sign of life: a frame goes out, if only its header.
  void beat(NodeNumber to) { frame_for(to); }
  void send_encoded(NodeNumber to, BytesView message) { frame_for(to).append(message); }
  // Puts the following messages into a new frame. Requires: such a message follows.
  void end_frame(NodeNumber to) {
    if (frame_for(to).size() > head_bytes_) begin_next(frames_[raw(to)]);
  }
  // Works like send_encoded(), but needs no further memory if the message has some spare capacity.
  void send_huge(NodeNumber to, Bytes&& message) {
    Bytes& frame = frame_for(to);
    frame = std::move(message.insert(0, frame));
  }
  // Adds an encoded StreamedUpdate to the peer's StreamAppend. Only forwarded requests and their replies can
  // overtake the update.
  void stream(NodeNumber to, uint64_t number, PartitionId partition, BytesView update);
  // Puts the message before all messages that wait for `to`.
  void send_first(NodeNumber to, const Waited& message);

  // Once the log is synced up to `after`.
  template <typename Message>
  void send_when(storage::LogPosition after, NodeNumber to, const Message& message) {
    Bytes bytes;
    encode(message, bytes);
    gates_.push_back({after, to, std::move(bytes), {}});
    want_sync(after);
  }
  // Acknowledgements for one coordinator that become durable together leave as one. An acknowledgement may
  // wait for a deferred sync, unless the caller also calls want_sync().
  void ack_when(storage::LogPosition after, NodeNumber to, PartitionId partition, const Epoch& epoch,
                crdt::DotSet&& dots, crdt::DotSet&& judged = {});
  // Works like ack_when() for a numbered update. All partitions share one message to each node.
  void ack_number_when(storage::LogPosition after, const StreamSource& to, uint64_t number, bool is_applied);
  void run_when(storage::LogPosition after, std::function<void()>&& action) {
    gates_.push_back({after, {}, {}, std::move(action)});
    want_sync(after);
  }
  // Asks the node to sync its log up to `end` now, even if the records there defer their sync.
  void want_sync(storage::LogPosition end) { wanted_sync_ = std::max(wanted_sync_, end); }
  storage::LogPosition wanted_sync() const { return wanted_sync_; }
  // The log is synced up to `durable`.
  void open_gates(storage::LogPosition durable);

  void reply(const ReplyTo& to, Response&& response);
  // From now on, each reply to a client gives back the room that its request has taken (rule 77).
  void report_to(LargeAnswers& answers, WriteWindows& writes) {
    answers_ = &answers;
    writes_ = &writes;
  }
  void set_tracer(slow::Observer* tracer) { tracer_ = tracer; }
  const RefusedForwards& refused_forwards() const { return refused_forwards_; }
  // The turns of the answered requests with ReplyTo::reports_answer, and the nodes that have served them.
  using Answered = std::vector<std::pair<uint64_t, NodeNumber>>;
  bool any_answered() const { return !answered_.empty(); }
  Answered take_answered() { return std::exchange(answered_, {}); }

  // The responses of local coordinators that go to the router instead of the client (ReplyTo::job).
  using ForRouter = std::vector<std::pair<std::shared_ptr<Job>, Response>>;
  bool any_for_router() const { return !for_router_.empty(); }
  ForRouter take_for_router() { return std::exchange(for_router_, {}); }

  bool any_for_settler() const { return !for_settler_.empty(); }
  std::vector<Response> take_for_settler() { return std::exchange(for_settler_, {}); }

  // Tracks a request with a ReplyTo::line until its reply. Returns whether it is its line's only request.
  bool note_begun(const ReplyTo& to) { return ++lines_[to.line].unanswered == 1; }
  // Records that the write may have taken effect. reply() does so, too.
  void note_written(const ReplyTo& to);
  // Returns whether a later write of the same connection and key may have taken effect. A write is also
  // overtaken by a later read that has been answered.
  bool is_overtaken(const ReplyTo& to) const;

  // This node's votes do not count any more: what was about to be said is not.
  void drop_votes() {
    acks_.clear();
    numbers_.clear();
    std::erase_if(gates_, [](const Gate& gate) { return !gate.action; });
  }

  bool gates_empty() const { return gates_.empty() && acks_.empty() && numbers_.empty(); }

  std::vector<ClientReply> take_replies();
  bool has_frames() const { return !to_.empty(); }
  // What the values in replies and the full frames take that wait to be taken.
  size_t bytes() const { return reply_bytes_ + full_frame_bytes_; }
  // Full and last frames, in order.
  void take_frames(const FrameHeader& header, std::vector<std::pair<NodeNumber, Bytes>>& out);

 private:
  struct Gate {
    storage::LogPosition after;
    NodeNumber to{};
    Bytes message;
    std::function<void()> action;
  };
  struct PendingAck {
    storage::LogPosition after;
    NodeNumber to{};
    PartitionId partition{};
    Epoch epoch;
    crdt::DotSet dots, judged;
  };
  struct PendingNumber {
    storage::LogPosition after;
    StreamSource to;
    uint64_t number = 0;
    bool is_applied = false;
  };
  struct Line {
    size_t unanswered = 0;
    uint64_t written = 0;  // the latest turn of a write that may have taken effect
    uint64_t read = 0;     // the latest turn of any other request whose reply has shown the key
  };
  static constexpr size_t kKeptMax = 64u << 10;  // of what a frame's messages took, for the next ones
  // Each frame begins with head_bytes_ of room for its header, so that its messages need not be moved.
  struct Frames {
    bool any = false;
    std::vector<Bytes> full;
    Bytes last;
    StreamAppend stream;  // This message follows `last`.
    Bytes stream_updates;
  };
  Bytes& frame_for(NodeNumber to) {
    end_stream(to);
    return open_frame(to);
  }
  void end_stream(NodeNumber to);
  Bytes& open_frame(NodeNumber to);
  Bytes& frame_with_room(NodeNumber to, size_t bytes);
  void give_room_back(const ReplyTo& to, const Response& response, size_t bytes);
  void begin_next(Frames& frames);
  void send_acks(storage::LogPosition durable);
  void send_stream_ack(storage::LogPosition durable);

  std::vector<Frames> frames_;  // by node number; kept for their capacity
  std::vector<NodeNumber> to_;  // those that have any
  // The next three queues are in the order of their log positions.
  std::deque<Gate> gates_;
  std::deque<PendingAck> acks_;
  std::vector<PendingNumber> numbers_;
  std::vector<uint64_t> logged_, applied_;  // send_stream_ack() reuses their capacity.
  storage::LogPosition wanted_sync_;
  std::vector<ClientReply> replies_;
  size_t reply_bytes_ = 0, full_frame_bytes_ = 0;
  size_t head_bytes_ = 0;  // The size of the last header, which the next one usually has, too.
  RefusedForwards refused_forwards_;
  slow::Observer* tracer_ = nullptr;
  LargeAnswers* answers_ = nullptr;
  WriteWindows* writes_ = nullptr;
  Answered answered_;
  ForRouter for_router_;
  std::vector<Response> for_settler_;
  NumberMap<Line> lines_;
  Bytes encoded_;  // Forwarded requests and their replies reuse this buffer.
};

}  // namespace atolldb::region
