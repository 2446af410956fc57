#pragma once
// The server's side of one ZMTP 3 connection (ZeroMQ RFC 37) as a ROUTER, without its socket: bytes go in,
// and messages and bytes come out. The mechanism is NULL or CURVE.
//
// The session holds one frame at most. After the handshake it reports each frame's size before it takes
// memory for the frame, so that its owner can make the client wait. Of a message of several parts it keeps
// nothing.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "crdt/base/bytes.h"
#include "region/io/net/zmtp_curve.h"

namespace atolldb::region {

struct ZmtpSecurity {
  CurveKeys keys;
  // Returns the user id for a client's public key (Z85), or nothing if the client is refused.
  std::function<std::optional<std::string>(const std::string& address, const std::string& public_key)>
      authorize;
  // A client that does not know the node yet addresses its handshake to the cluster's key.
  std::optional<CurveKeys> cluster_keys = {};
};

class ZmtpSession {
 public:
  struct Client {
    std::string address;  // IP address, without the port
    std::string user;     // from ZmtpSecurity::authorize; empty without CURVE
    bool named = false;   // it has chosen a routing id
  };
  enum class Step : uint8_t {
    needs_input,
    opened,        // the handshake is complete, and client() is known
    frame_begins,  // a frame of frame_bytes() follows; the next read() takes memory for it
    message,       // the frame has ended a message: call take_message()
    heartbeat,     // the frame was a PING: answer_heartbeat() may be called
    ignored,       // the frame was another command, or a part that is not the last
    failed,        // see problem(); output() may hold last words
  };

  // `security` outlives the session; nullptr selects the NULL mechanism. The greeting is in output() at once.
  ZmtpSession(const ZmtpSecurity* security, std::string address, size_t frame_bytes_max);

  // Consumes `input` up to the next step. It has to be called until it returns needs_input or failed.
  Step read(BytesView& input);
  bool is_open() const { return state_ == State::open; }
  const Client& client() const { return client_; }
  // Empty if the client was refused by ZmtpSecurity::authorize.
  const std::string& problem() const { return problem_; }

  size_t frame_bytes() const { return frame_bytes_; }
  bool is_within_frame() const { return in_body_ || !head_.empty(); }
  size_t missing_bytes() const { return in_body_ ? frame_bytes_ - body_.size() : 0; }
  // Returns nothing if the message had several parts.
  std::optional<Bytes> take_message();

  void write(BytesView message) { write_frame(false, message); }
  void answer_heartbeat() { write_frame(true, "\4PONG" + heartbeat_context_); }
  // What is to be sent; the owner removes what it has sent.
  Bytes& output() { return output_; }

 private:
  enum class State : uint8_t { greeting, hello, initiate, ready, open, failed };

  Step read_greeting(BytesView& input);
  Step read_head(BytesView& input);
  Step end_frame();
  Step shake(BytesView command);
  Step accept(BytesView metadata);
  Step take_command(BytesView command);
  Step fail(std::string problem);
  void write_head(bool command, size_t bytes);
  void write_command(BytesView command);
  void write_frame(bool command, BytesView content);

  const ZmtpSecurity* const security_;
  const size_t frame_bytes_max_;
  std::optional<CurveServer> curve_;
  State state_ = State::greeting;
  Client client_;
  std::string problem_;
  Bytes head_, body_, output_, heartbeat_context_;
  size_t frame_bytes_ = 0;
  uint8_t flags_ = 0;
  bool in_body_ = false;
  bool several_parts_ = false;  // the current message has had a part before this frame
};

}  // namespace atolldb::region
