#pragma once
// One end of a TLS 1.3 connection (RFC 8446) without its socket: bytes in, bytes out. Whom a connection is
// with, and how that is proved, stands in its context.

#include <openssl/types.h>

#include <cstdint>
#include <memory>

#include "crdt/base/bytes.h"

namespace atolldb::region {

class TlsStream {
 public:
  enum class Part : uint8_t { connects, listens };
  // Keeps the context alive.
  TlsStream(ssl_ctx_st* context, Part part);
  ~TlsStream();
  TlsStream(const TlsStream&) = delete;
  TlsStream& operator=(const TlsStream&) = delete;

  // What the connection brought. shake() and read() until they give nothing before `arrived` goes or more is
  // received: what OpenSSL has left of it by then, it has kept.
  void receive(BytesView arrived) { input_ = arrived; }
  // Goes on with the handshake. True: it is done, and read() and write() may follow.
  bool shake();
  // At most `size` bytes of what the other end said; 0: more has to be received first, or the end is here.
  size_t read(char* to, size_t size);
  // All that arrived.
  Bytes read_all();
  // At most so much comes with one read().
  static constexpr size_t kReadMax = 16u << 10;
  // Whether read() may give something yet.
  bool may_have_more() const;
  // Gives back 33 KB, which the next read() and write() take again. For connections that are silent.
  void rest();
  void write(BytesView plain);
  // What is written from now on is encrypted with other keys; write() sees to it when it is time.
  void change_keys();
  // Tells the other end that this was all.
  void end();

  // For the connection; whoever has sent it takes it away.
  Bytes& output() { return output_; }
  // The other end has said that it sends no more.
  bool has_ended() const { return ended_; }
  // The connection is of no more use; OpenSSL's queue of errors says why until the next call.
  bool has_failed() const { return failed_; }
  ssl_st* session() const { return session_.get(); }

 private:
  friend struct TlsBytes;
  struct End {
    void operator()(ssl_st* session) const;
  };
  void note(int result);

  BytesView input_;
  Bytes output_;
  bool ended_ = false, failed_ = false;
  uint64_t records_ = 0;  // written under the current keys
  std::unique_ptr<ssl_st, End> session_;
};

// What OpenSSL says of the last failure, for the log. "": it says nothing.
const char* tls_problem();

}  // namespace atolldb::region
