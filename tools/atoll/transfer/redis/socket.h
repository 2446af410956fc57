#pragma once
// A client's byte stream to a server, over TCP, TLS or a Unix socket. Every wait has a time limit. A failure
// that reconnecting may cure is reported as Errc::unavailable.

#include <memory>

#include "crdt/base/bytes.h"
#include "crdt/base/time.h"
#include "region/io/os/descriptor.h"
#include "tools/atoll/transfer/redis/address.h"

struct ssl_st;

namespace atolldb::tools::migration {

class Socket {
 public:
  // With TLS, the server's certificate must be trusted and must name the server.
  static Result<Socket> connect(const Address& address);

  Status send(BytesView bytes, Duration patience);
  // Appends what has arrived. Returns false if nothing arrives within the time.
  Result<bool> receive(Bytes& out, Duration patience);
  // Interrupts another thread that is waiting on this socket.
  void shut_down() const;
  // Returns whether the connection was closed or has failed. A timeout does not break it.
  bool is_broken() const { return is_broken_; }

 private:
  struct FreeTls {
    void operator()(ssl_st* tls) const;
  };

  Socket(Descriptor descriptor, std::string peer)
      : descriptor_(std::move(descriptor)), peer_(std::move(peer)) {}
  Status start_tls(const Address& address);
  // Repeats a non-blocking call until it returns a positive count. Returns 0 on a timeout.
  template <typename Call>
  Result<size_t> repeat(short event, Duration patience, const Call& call);

  Descriptor descriptor_;
  std::string peer_;
  std::unique_ptr<ssl_st, FreeTls> tls_;
  bool is_broken_ = false;
};

}  // namespace atolldb::tools::migration
