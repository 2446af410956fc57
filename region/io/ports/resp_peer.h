#pragma once
// One connection of the port for Redis clients; only the files of RespServer include this.

#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <array>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "region/io/ports/resp_server.h"
#include "region/io/security/tls_stream.h"

namespace atolldb::region {

// In the set of descriptors; no connection has these names.
inline constexpr uint64_t kListener = UINT64_MAX, kHandshakes = UINT64_MAX - 1;

struct RespServer::Peer {
  Peer(int f, const Name& n, resp::Connection&& c) : fd(f), name(n), connection(std::move(c)) {}
  ~Peer() {
    if (is_open()) ::close(fd);
  }
  Peer(const Peer&) = delete;
  Peer& operator=(const Peer&) = delete;

  bool is_open() const { return fd >= 0; }
  size_t readable_bytes() const {
    int size = 0;
    return ioctl(fd, FIONREAD, &size) == 0 ? static_cast<size_t>(size) : 0;
  }
  // A paused socket is not read, so only the system knows whether its client has closed it.
  bool sends_no_more() const {
    pollfd state{fd, POLLRDHUP, 0};
    return has_ended || (paused && ::poll(&state, 1, 0) > 0);
  }

  int fd;  // -1: the socket is closed, and the connection finishes its work
  // What comes next begins here: most of what comes at once, and little where a connection idles.
  static constexpr size_t kFirstBytes = 2048;
  std::array<char, kFirstBytes> first;
  const Name name;
  resp::Connection connection;
  std::vector<resp::Connection::Asked> asked;  // from `handed` on: not handed over yet
  size_t handed = 0, handed_now = 0;           // those of this round
  std::vector<Bytes> writing;                  // taken from the connection, in order
  size_t written = 0;                          // of the first one
  size_t unwritten = 0;                        // bytes
  size_t input_bytes = 0, output_bytes = 0;    // as counted in the server's sums
  uint64_t commands = 0;
  Instant heard, wrote;
  uint32_t watched = 0;            // events
  std::unique_ptr<TlsStream> tls;  // none: unencrypted
  ClientCertificate certificate;   // set if it has authenticated the connection
  Who certified;                   // the user of that certificate
  bool begun = false;              // its first byte has come
  bool has_ended = false;          // the client sends no more
  bool is_deaf = false;            // writing has failed, and replies are dropped
  std::optional<Instant> left;     // all that there will be is written
  bool waiting_to_write = false, queued = false, paused = false, ready = false;
  std::optional<Slowed::iterator> slowed;  // its entry in RespServer::slowed_
};

}  // namespace atolldb::region
