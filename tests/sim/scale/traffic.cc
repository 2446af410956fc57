#include "tests/sim/scale/traffic.h"

#include "crdt/encoding/wire.h"
#include "region/core/formats/message.h"
#include "topology/peer_messages.h"
#include "wan/core/message.h"

namespace atolldb::sim {

namespace {
Cause cause_of_region(region::MessageType type) {
  using Type = region::MessageType;
  switch (type) {
    case Type::append:
    case Type::stream_append:
    case Type::ack:
    case Type::stream_ack:
    case Type::send_again:
      return Cause::replicate;
    case Type::fenced:
    case Type::prepare:
    case Type::promise:
    case Type::late:
    case Type::handover:
      return Cause::takeover;
    case Type::confirm:
    case Type::stands:
      return Cause::read;
    case Type::progress:
    case Type::stream_commit:
    case Type::progress_lost:
      return Cause::progress;
    case Type::raise:
    case Type::raised:
      return Cause::marker;
    case Type::hello:
    case Type::position:
      return Cause::join;
    case Type::need_exchange:
    case Type::offer:
    case Type::pull:
    case Type::chunk:
    case Type::chunk_part:
    case Type::chunk_ack:
    case Type::ask_fetch:
    case Type::fetch_state:
    case Type::pull_gone:
      return Cause::exchange;
    case Type::forward:
    case Type::forward_reply:
    case Type::read_keys:
    case Type::keys_read:
      return Cause::forward;
    case Type::relay:
      return Cause::relay;
    case Type::ask_clock:
    case Type::clock_answer:
    case Type::witnessed:
    case Type::hearing:
    case Type::configuration:
      return Cause::beat;
    default:
      return Cause::other;
  }
}

Cause cause_of(uint64_t type) {
  if (!topology::is_passed_on(type)) return cause_of_region(static_cast<region::MessageType>(type));
  switch (static_cast<wan::MessageType>(type)) {
    case wan::MessageType::open:
    case wan::MessageType::unsent:
      return Cause::open;
    case wan::MessageType::batch:
    case wan::MessageType::parcel:
      return Cause::batch;
    case wan::MessageType::ack:
    case wan::MessageType::receipt:
      return Cause::acknowledge;
    case wan::MessageType::marker:
    case wan::MessageType::ask_marker:
    case wan::MessageType::await:
    case wan::MessageType::reached:
    case wan::MessageType::session_marker:
    case wan::MessageType::same_markers:
    case wan::MessageType::ask_committed:
    case wan::MessageType::committed:
      return Cause::marker;
    case wan::MessageType::exchange:
    case wan::MessageType::inventory:
    case wan::MessageType::holds:
      return Cause::exchange;
    case wan::MessageType::via:
    case wan::MessageType::probe:
      return Cause::relay;
    case wan::MessageType::shipped:  // It is only appended to frames that are sent anyway.
      return Cause::beat;
    case wan::MessageType::unheard:
      return Cause::other;
  }
  return Cause::other;
}

bool brings_data(uint64_t type) {
  return type == static_cast<uint64_t>(region::MessageType::append) ||
         type == static_cast<uint64_t>(region::MessageType::stream_append) ||
         type == static_cast<uint64_t>(region::MessageType::late) ||
         type == static_cast<uint64_t>(region::MessageType::chunk) ||
         type == static_cast<uint64_t>(region::MessageType::chunk_part) ||
         type == static_cast<uint64_t>(wan::MessageType::batch) ||
         type == static_cast<uint64_t>(wan::MessageType::parcel);
}
}  // namespace

std::string_view name_of(Cause cause) {
  static constexpr std::string_view kNames[] = {
      "heartbeats", "hello", "takeover", "append and ack", "progress", "confirmations", "forwarding",
      "open",       "batch", "ack",      "marker",         "relay",    "exchange",      "other"};
  static_assert(std::size(kNames) == kCauses);
  return kNames[static_cast<size_t>(cause)];
}

Tally Traffic::messages() const {
  Tally out;
  for (size_t i = 1; i < kCauses; ++i) out = out + of[i];
  return out;
}

Traffic operator-(const Traffic& a, const Traffic& b) {
  Traffic out;
  for (size_t i = 0; i < kCauses; ++i) out.of[i] = a.of[i] - b.of[i];
  out.frames = a.frames - b.frames;
  out.headers = a.headers - b.headers;
  return out;
}

void TrafficCounter::add(Instant now, BytesView frame) {
  crdt::Reader reader(frame);
  reader.uint();  // the protocol's version
  reader.skip();  // the header
  const size_t header = reader.offset();
  traffic_.frames = traffic_.frames + Tally{1, frame.size()};
  traffic_.headers = traffic_.headers + Tally{1, header};
  if (reader.at_end()) {
    Tally& beats = traffic_.of[static_cast<size_t>(Cause::beat)];
    beats = beats + Tally{1, header};
  }
  while (reader.ok() && !reader.at_end()) {
    const BytesView bytes = reader.value();
    crdt::Reader message(bytes);
    message.array();
    const uint64_t type = message.uint();
    const Cause cause = cause_of(type);
    Tally& tally = traffic_.of[static_cast<size_t>(cause)];
    tally = tally + Tally{1, bytes.size()};
    if (cause != Cause::beat) last_message_ = now;
    if (brings_data(type)) last_data_ = now;
  }
}

}  // namespace atolldb::sim
