#include "region/core/state/outgoing.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/state/large_answers.h"
#include "region/core/state/write_windows.h"
#include "region/request/request_codec.h"

namespace atolldb::region {

namespace {
// A frame that doubles its memory copies its messages each time. Large messages therefore get a frame of a
// fixed capacity, which the processor's cache can hold, and the next frame begins when that one is full.
constexpr size_t kLargeMessageBytes = 4U << 10, kFrameOfLargeBytes = 128U << 10;
// A replica serves its clients only between messages, so a StreamAppend ends at about this size.
constexpr size_t kStreamAppendBytes = 16U << 10;

storage::LogPosition gate_of_ack(storage::LogPosition after) {
  return canary("acknowledge_before_sync") ? storage::LogPosition{} : after;
}
}  // namespace

NumberRuns take_runs(std::vector<uint64_t>& numbers) {
  if (!std::ranges::is_sorted(numbers)) std::ranges::sort(numbers);
  NumberRuns runs;
  for (const uint64_t number : numbers) {
    if (!runs.empty() && (number - runs.back().second <= 1 || canary("stream_run_spans_gap")))
      runs.back().second = number;
    else
      runs.emplace_back(number, number);
  }
  numbers.clear();
  return runs;
}

Bytes& Outgoing::open_frame(NodeNumber to) {
  if (raw(to) >= frames_.size()) frames_.resize(size_t{raw(to)} + 1);
  Frames& frames = frames_[raw(to)];
  if (!std::exchange(frames.any, true)) {
    to_.push_back(to);
    frames.last.resize(head_bytes_);
  } else if (frames.last.size() - head_bytes_ >= kPeerFrameTargetBytes) {
    begin_next(frames);
  }
  return frames.last;
}

Bytes& Outgoing::frame_with_room(NodeNumber to, size_t bytes) {
  Bytes& frame = open_frame(to);
  if (frame.capacity() - frame.size() >= bytes) return frame;
  const bool is_large = bytes >= kLargeMessageBytes;
  if (is_large && frame.size() >= kFrameOfLargeBytes / 2) begin_next(frames_[raw(to)]);
  frame.reserve(std::max(frame.size() + bytes, is_large ? kFrameOfLargeBytes : 0));
  return frame;
}

void Outgoing::stream(NodeNumber to, uint64_t number, PartitionId partition, BytesView update) {
  open_frame(to);
  Frames& frames = frames_[raw(to)];
  if (number != frames.stream.first + frames.stream.partitions.size() ||
      frames.stream_updates.size() >= kStreamAppendBytes) {
    end_stream(to);
    frames.stream.first = number;
  }
  frames.stream.partitions.push_back(partition);
  frames.stream_updates.append(update);
}

void Outgoing::end_stream(NodeNumber to) {
  if (raw(to) >= frames_.size() || frames_[raw(to)].stream.partitions.empty()) return;
  Frames& frames = frames_[raw(to)];
  frames.stream.updates = frames.stream_updates;
  encode(frames.stream, open_frame(to));
  frames.stream.partitions.clear();
  frames.stream_updates.clear();
}

void Outgoing::send_first(NodeNumber to, const Waited& message) {
  Bytes& last = frame_for(to);
  const size_t end = last.size();
  encode(message, last);
  std::vector<Bytes>& full = frames_[raw(to)].full;
  const size_t bytes = last.size() - end;
  (full.empty() ? last : full.front()).insert(head_bytes_, last, end);
  last.resize(last.size() - bytes);
}

void Outgoing::begin_next(Frames& frames) {
  full_frame_bytes_ += frames.last.size() - head_bytes_;
  frames.full.push_back(std::exchange(frames.last, Bytes(head_bytes_, '\0')));
}

void Outgoing::forward(NodeNumber to, Forward message, const Request& request) {
  encode_forwarded(request, encoded_);
  message.request = encoded_;
  encode(message, frame_with_room(to, kForwardFixedBytes + encoded_.size()));
  if (encoded_.capacity() > kKeptMax) Bytes().swap(encoded_);
}

void Outgoing::ack_when(storage::LogPosition after, NodeNumber to, PartitionId partition, const Epoch& epoch,
                        crdt::DotSet&& dots, crdt::DotSet&& judged) {
  acks_.push_back({gate_of_ack(after), to, partition, epoch, std::move(dots), std::move(judged)});
}

void Outgoing::ack_number_when(storage::LogPosition after, const StreamSource& to, uint64_t number,
                               bool is_applied) {
  numbers_.push_back({gate_of_ack(after), to, number, is_applied});
}

// Acknowledges all durable numbers of the process that has waited longest.
void Outgoing::send_stream_ack(storage::LogPosition durable) {
  const StreamSource to = numbers_.front().to;
  std::erase_if(numbers_, [&](const PendingNumber& pending) {
    if (pending.after > durable || pending.to != to) return false;
    (pending.is_applied ? applied_ : logged_).push_back(pending.number);
    return true;
  });
  send(to.node, StreamAck{to.process, take_runs(logged_), take_runs(applied_)});
}

// Sends one acknowledgement for each coordinator and partition, of the latest epoch.
void Outgoing::send_acks(storage::LogPosition durable) {
  const auto channel = [](const PendingAck& pending) { return std::pair(pending.to, pending.partition); };
  const auto unripe = std::ranges::find_if(acks_, [&](const PendingAck& ack) { return ack.after > durable; });
  // Each number has a channel in its upper half, and an index of `acks_` in its lower half.
  std::vector<uint64_t> order;
  order.reserve(static_cast<size_t>(unripe - acks_.begin()));
  for (auto at = acks_.begin(); at != unripe; ++at)
    order.push_back(uint64_t{raw(at->to)} << 48U | uint64_t{raw(at->partition)} << 32U | order.size());
  std::ranges::sort(order);
  for (size_t i = 0; i < order.size(); ++i) {
    PendingAck& ack = acks_[static_cast<uint32_t>(order[i])];
    PendingAck* const next = i + 1 < order.size() ? &acks_[static_cast<uint32_t>(order[i + 1])] : nullptr;
    if (next == nullptr || channel(*next) != channel(ack)) {
      send(ack.to, Ack{ack.partition, ack.epoch, std::move(ack.dots), std::move(ack.judged)});
    } else if (next->epoch == ack.epoch) {
      next->dots.join(ack.dots);
      if (!ack.judged.empty()) next->judged.join(ack.judged);
    }
  }
  acks_.erase(acks_.begin(), unripe);
}

void Outgoing::open_gates(storage::LogPosition durable) {
  while (!gates_.empty() && gates_.front().after <= durable) {
    Gate gate = std::move(gates_.front());
    gates_.pop_front();
    if (gate.action)
      gate.action();
    else
      send_encoded(gate.to, gate.message);
  }
  if (!acks_.empty() && acks_.front().after <= durable) send_acks(durable);
  while (!numbers_.empty() && numbers_.front().after <= durable) send_stream_ack(durable);
}

void Outgoing::note_written(const ReplyTo& to) {
  if (Line* line = lines_.find(to.line)) line->written = std::max(line->written, to.turn);
}

bool Outgoing::is_overtaken(const ReplyTo& to) const {
  const Line* line = lines_.find(to.line);
  if (line == nullptr || canary("overtaken_request_runs")) return false;
  return line->written > to.turn || (to.writes && line->read > to.turn);
}

void Outgoing::give_room_back(const ReplyTo& to, const Response& response, size_t bytes) {
  if (answers_ == nullptr) return;
  if (to.load.kind == LoadTicket::Kind::write) return writes_->note_answered(to.load);
  answers_->note_reply(to, response.outcome == Outcome::done ? std::optional(bytes) : std::nullopt);
}

void Outgoing::reply(const ReplyTo& to, Response&& response) {
  if (to.job && (to.inquires || (response.outcome != Outcome::done && response.code == Errc::unavailable))) {
    for_router_.emplace_back(to.job, std::move(response));
    return;
  }
  response.correlation = to.correlation;
  if (tracer_ != nullptr) tracer_->note_answered(to.correlation, to.via, response.node, to.trace);
  if (to.unsure && response.outcome == Outcome::rejected) response.outcome = Outcome::unknown;
  if (to.token == 0) {
    if (Line* line = to.line != 0 ? lines_.find(to.line) : nullptr) {
      if (--line->unanswered == 0)
        lines_.take(to.line);
      else if (to.writes && response.outcome != Outcome::rejected)
        line->written = std::max(line->written, to.turn);
      else if (response.outcome == Outcome::done || response.code == Errc::wrong_type)
        line->read = std::max(line->read, to.turn);
    }
    if (to.reports_answer) answered_.emplace_back(to.turn, response.node);
    const size_t bytes = bytes_of_values(response);
    if (to.load.kind != LoadTicket::Kind::none || bytes >= LargeAnswers::kLargeBytes)
      give_room_back(to, response, bytes);
    if (to.is_of_settler) return for_settler_.push_back(std::move(response));
    reply_bytes_ += bytes;
    replies_.emplace_back(to.client, std::move(response));
    return;
  }
  const bool is_ignored = canary("late_return_is_overtaken") && refused_forwards_.overtakes(to) &&
                          !refused_forwards_.overtakes_after_wait(to);
  if (to.in_order && is_sent_back(response) && !is_ignored) refused_forwards_.note(to);
  encode_forwarded(response, encoded_);
  encode(ForwardReply{to.token, encoded_}, frame_with_room(to.via, kForwardFixedBytes + encoded_.size()));
  if (encoded_.capacity() > kKeptMax) Bytes().swap(encoded_);
}

std::vector<ClientReply> Outgoing::take_replies() {
  std::vector<ClientReply> out;
  if (replies_.empty()) return out;
  out.reserve(std::bit_ceil(replies_.size()));  // The next turn probably has as many replies.
  out.swap(replies_);
  reply_bytes_ = 0;
  return out;
}

void Outgoing::take_frames(const FrameHeader& header, std::vector<std::pair<NodeNumber, Bytes>>& out) {
  const Bytes head = encode_header(header);
  std::ranges::sort(to_);
  for (const NodeNumber to : to_) {
    end_stream(to);
    Frames& frames = frames_[raw(to)];
    for (Bytes& full : frames.full) out.emplace_back(to, std::move(full.replace(0, head_bytes_, head)));
    frames.full.clear();
    frames.last.replace(0, head_bytes_, head);
    out.emplace_back(to, frames.last.capacity() > kKeptMax ? std::exchange(frames.last, {}) : frames.last);
    frames.last.clear();
    frames.any = false;
  }
  to_.clear();
  full_frame_bytes_ = 0;
  head_bytes_ = head.size();
}

}  // namespace atolldb::region
