#include "region/io/net/zmtp_session.h"

#include <strings.h>

#include <algorithm>

#include "crdt/base/big_endian.h"

namespace atolldb::region {
namespace {

constexpr uint8_t kZmtpMore = 1, kZmtpLong = 2, kZmtpCommand = 4;  // flags of a frame
constexpr uint8_t kCurveMore = 1, kCurveCommand = 2;               // flags inside a MESSAGE
constexpr size_t kGreetingBytes = 64, kSignatureBytes = 10, kMechanismAt = 12, kMechanismBytes = 20;
constexpr size_t kHandshakeFrameBytesMax = 8u << 10;
constexpr size_t kPropertyLengthBytes = 4;
constexpr BytesView kRouterMetadata{"\13Socket-Type\0\0\0\6ROUTER\10Identity\0\0\0\0", 35};

Bytes mechanism_field(bool curve) {
  Bytes name = curve ? "CURVE" : "NULL";
  name.resize(kMechanismBytes);
  return name;
}

// Moves bytes from `input` to `to` until that has `size` of them. Returns whether it has.
bool gather(BytesView& input, Bytes& to, size_t size) {
  const size_t count = std::min(input.size(), size - std::min(size, to.size()));
  to.append(input.substr(0, count));
  input.remove_prefix(count);
  return to.size() >= size;
}

struct ZmtpProperty {
  BytesView name, value;
  bool is(BytesView other) const {
    return name.size() == other.size() && strncasecmp(name.data(), other.data(), name.size()) == 0;
  }
};

// Requires: `metadata` is not empty. Returns nothing if the property is cut short.
std::optional<ZmtpProperty> take_property(BytesView& metadata) {
  const size_t name_bytes = static_cast<uint8_t>(metadata.front());
  const size_t value_at = 1 + name_bytes + kPropertyLengthBytes;
  if (metadata.size() < value_at) return std::nullopt;
  const uint64_t value_bytes = read_big_endian(metadata.substr(1 + name_bytes, kPropertyLengthBytes));
  if (metadata.size() - value_at < value_bytes) return std::nullopt;
  const ZmtpProperty property{metadata.substr(1, name_bytes), metadata.substr(value_at, value_bytes)};
  metadata.remove_prefix(value_at + value_bytes);
  return property;
}

}  // namespace

ZmtpSession::ZmtpSession(const ZmtpSecurity* security, std::string address, size_t frame_bytes_max)
    : security_(security), frame_bytes_max_(frame_bytes_max) {
  client_.address = std::move(address);
  if (security != nullptr) curve_.emplace();
  output_ = BytesView("\xff\0\0\0\0\0\0\0\1\x7f\3\1", kMechanismAt);  // the signature, and version 3.1
  output_ += mechanism_field(security != nullptr);
  output_ += static_cast<char>(security != nullptr ? 1 : 0);  // "as-server", which NULL does not use
  output_.resize(kGreetingBytes);
}

ZmtpSession::Step ZmtpSession::fail(std::string problem) {
  state_ = State::failed;
  problem_ = std::move(problem);
  return Step::failed;
}

ZmtpSession::Step ZmtpSession::read(BytesView& input) {
  Step step = state_ == State::failed ? Step::failed : Step::needs_input;
  while (step == Step::needs_input && (!input.empty() || (in_body_ && missing_bytes() == 0))) {
    if (state_ == State::greeting) {
      step = read_greeting(input);
    } else if (!in_body_) {
      step = read_head(input);
    } else {
      body_.reserve(frame_bytes_);
      if (gather(input, body_, frame_bytes_)) step = end_frame();
    }
  }
  return step;
}

// Other protocols and older versions wait for an answer before they have sent 64 bytes, so they are
// recognized early.
ZmtpSession::Step ZmtpSession::read_greeting(BytesView& input) {
  const bool whole = gather(input, head_, kGreetingBytes);
  const bool is_signed =
      head_.front() == '\xff' && (head_.size() < kSignatureBytes || (head_[kSignatureBytes - 1] & 1) != 0);
  if (!is_signed) return fail("found another protocol, expected ZeroMQ's ZMTP 3");
  if (head_.size() > kSignatureBytes && static_cast<uint8_t>(head_[kSignatureBytes]) < 3)
    return fail("found an older version of ZMTP, expected version 3 (ZeroMQ 4 or later)");
  if (!whole) return Step::needs_input;
  if (std::exchange(head_, {}).substr(kMechanismAt, kMechanismBytes) != mechanism_field(curve_.has_value()))
    return fail(curve_ ? "found a client without a key, expected the CURVE mechanism at this port"
                       : "found a client with a key or password, expected the NULL mechanism at this port");
  state_ = curve_ ? State::hello : State::ready;
  return Step::needs_input;
}

ZmtpSession::Step ZmtpSession::read_head(BytesView& input) {
  gather(input, head_, 1);
  flags_ = static_cast<uint8_t>(head_.front());
  if (!gather(input, head_, (flags_ & kZmtpLong) != 0 ? 1 + sizeof(uint64_t) : 2)) return Step::needs_input;
  const uint64_t bytes = read_big_endian(BytesView(head_).substr(1));
  head_.clear();
  const size_t most = is_open() ? frame_bytes_max_ : kHandshakeFrameBytesMax;
  if (bytes > most)
    return fail("found a frame of " + std::to_string(bytes) + " bytes, expected at most " +
                std::to_string(most));
  frame_bytes_ = bytes;
  in_body_ = true;
  return is_open() ? Step::frame_begins : Step::needs_input;
}

ZmtpSession::Step ZmtpSession::end_frame() {
  in_body_ = false;
  if (!is_open()) return shake(std::exchange(body_, {}));
  bool more = (flags_ & kZmtpMore) != 0, command = (flags_ & kZmtpCommand) != 0;
  if (curve_) {
    const auto flags = curve_->open(body_);
    if (!flags) return fail("found a frame that does not decrypt, or that was sent before");
    more = (*flags & kCurveMore) != 0;
    command = (*flags & kCurveCommand) != 0;
  }
  if (!command && !more) return Step::message;
  const Bytes dropped = std::move(body_);
  body_.clear();
  if (command) return take_command(dropped);
  several_parts_ = true;
  return Step::ignored;
}

std::optional<Bytes> ZmtpSession::take_message() {
  Bytes message = std::exchange(body_, {});
  if (std::exchange(several_parts_, false)) return std::nullopt;
  return message;
}

// A PING's time to live is ignored: TCP keepalive finds clients that are gone.
ZmtpSession::Step ZmtpSession::take_command(BytesView command) {
  constexpr BytesView kPing = "\4PING";
  constexpr size_t kContextAt = kPing.size() + 2, kContextBytesMax = 16;
  if (!command.starts_with(kPing)) return Step::ignored;
  if (command.size() < kContextAt) return fail("found a PING without its time to live");
  heartbeat_context_ = command.substr(kContextAt, kContextBytesMax);
  return Step::heartbeat;
}

ZmtpSession::Step ZmtpSession::shake(BytesView command) {
  constexpr BytesView kReady = "\5READY";
  if (!curve_)
    return command.starts_with(kReady) ? accept(command.substr(kReady.size()))
                                       : fail("found another command, expected READY");
  if (state_ == State::hello) {
    auto welcome = curve_->welcome(command, security_->keys);
    if (!welcome && security_->cluster_keys) welcome = curve_->welcome(command, *security_->cluster_keys);
    if (!welcome) return fail("found a HELLO that does not decrypt, expected one for this node's public key");
    write_command(*welcome);
    state_ = State::initiate;
    return Step::needs_input;
  }
  const auto client = curve_->accept(command);
  if (!client) return fail("found an INITIATE that does not verify");
  auto user = security_->authorize(client_.address, client->public_key);
  if (!user) {
    write_command("\5ERROR\003400");  // ZeroMQ reports this status to its caller as a refused key.
    return fail({});
  }
  client_.user = std::move(*user);
  return accept(client->metadata);
}

ZmtpSession::Step ZmtpSession::accept(BytesView metadata) {
  BytesView type;
  while (!metadata.empty()) {
    const auto property = take_property(metadata);
    if (!property) return fail("found metadata that is cut short");
    if (property->is("Socket-Type")) type = property->value;
    if (property->is("Identity")) client_.named = client_.named || !property->value.empty();
  }
  if (type != "DEALER" && type != "REQ" && type != "ROUTER")
    return fail("found another type of socket, expected a DEALER");
  write_command(curve_ ? curve_->ready(kRouterMetadata) : Bytes("\5READY").append(kRouterMetadata));
  state_ = State::open;
  return Step::opened;
}

void ZmtpSession::write_head(bool command, size_t bytes) {
  const bool is_long = bytes > UINT8_MAX;
  output_ += static_cast<char>((command ? kZmtpCommand : 0) | (is_long ? kZmtpLong : 0));
  append_big_endian(output_, bytes, is_long ? sizeof(uint64_t) : 1);
}

void ZmtpSession::write_command(BytesView command) {
  write_head(true, command.size());
  output_ += command;
}

// Under CURVE the command flag is inside the box: libzmq would take a MESSAGE that has it outside for a
// command.
void ZmtpSession::write_frame(bool command, BytesView content) {
  write_head(command && !curve_, content.size() + (curve_ ? CurveServer::kOverheadBytes : 0));
  if (curve_)
    curve_->seal(command ? kCurveCommand : 0, content, output_);
  else
    output_ += content;
}

}  // namespace atolldb::region
