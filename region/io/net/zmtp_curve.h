#pragma once
// The server's side of CurveZMQ (ZeroMQ RFC 26) for one connection, over libsodium's boxes:
//
//   client   HELLO     its key for this connection, and a proof that it knows the server's key
//   server   WELCOME   its key for this connection, and a cookie
//   client   INITIATE  the cookie, its permanent key, a proof that it holds that key, and its metadata
//   server   READY     its metadata
//   both     MESSAGE   one frame, under a nonce that rises
//
// The server keeps its state in memory, so its cookie is only a random value that has to come back.
// Commands go in and come out without their ZMTP frame header (zmtp_session.h).

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "crdt/base/bytes.h"

namespace atolldb::region {

// A CURVE key pair. The secret key is wiped from memory with the object.
struct CurveKeys {
  using Key = std::array<unsigned char, 32>;

  CurveKeys() = default;
  // `secret_z85` must be the text of a key.
  explicit CurveKeys(const std::string& secret_z85);
  CurveKeys(const CurveKeys&) = default;
  CurveKeys& operator=(const CurveKeys&) = default;
  ~CurveKeys();

  Key public_key{}, secret_key{};
};

class CurveServer {
 public:
  // What a MESSAGE command adds to a frame: its name, the nonce, the authenticator and the flags.
  static constexpr size_t kOverheadBytes = 8 + 8 + 16 + 1;

  struct Client {
    std::string public_key;  // Z85
    Bytes metadata;
  };

  CurveServer() = default;
  CurveServer(const CurveServer&) = delete;
  CurveServer& operator=(const CurveServer&) = delete;
  ~CurveServer();

  // Each of these three returns nothing if the command is malformed or does not verify. A failed welcome()
  // may be repeated with other permanent keys.
  std::optional<Bytes> welcome(BytesView hello, const CurveKeys& permanent);
  std::optional<Client> accept(BytesView initiate);
  // Replaces a MESSAGE command by its content, and returns its flags.
  std::optional<uint8_t> open(Bytes& message);

  Bytes ready(BytesView metadata);
  // Appends a MESSAGE command of `content.size() + kOverheadBytes` bytes.
  void seal(uint8_t flags, BytesView content, Bytes& out);

 private:
  bool is_fresh(BytesView short_nonce);
  void append_box(BytesView nonce_prefix, BytesView head, BytesView content, Bytes& out);

  CurveKeys transient_;
  CurveKeys::Key permanent_public_{}, client_transient_{}, shared_{};
  Bytes cookie_;
  uint64_t next_nonce_ = 1, client_nonce_ = 0;
};

}  // namespace atolldb::region
