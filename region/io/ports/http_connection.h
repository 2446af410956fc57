#pragma once
// One connection of the HTTP port; of http_server.cc and http_connections.cc alone.

#include <unistd.h>

#include <cerrno>

#include "crdt/base/time.h"
#include "region/http/protocol/request_reader.h"
#include "region/io/ports/http_server.h"
#include "region/io/security/tls_stream.h"

namespace atolldb::region {

inline bool would_block() { return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR; }

// Whether the call asks about the node itself. Such calls have their own workers, and no user's limits apply.
bool asks_for_node(const http::Call& call);
// Whether the call is a health check or a scrape. Such calls are served beyond the connection limit.
bool is_probe(const http::Call& call);
// Returns whether the call reads /healthz or /readyz.
bool is_health_check(const http::Call& call);

struct HttpServer::Connection {
  enum class State : uint8_t {
    read,    // waits for a request, or is in it
    work,    // a worker's, or on its way to one
    flush,   // has something to write
    late,    // waits with its answer: the password was wrong
    linger,  // has written its last, and listens for the other end's
    gone,
  };

  Connection(int f, const HttpLimits& limits) : fd(f), reader(limits.head_bytes_max, limits.body_bytes_max) {}
  ~Connection() { ::close(fd); }
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  const int fd;
  State state = State::read;
  http::RequestReader reader;
  http::Call call;  // in work
  Bytes output;
  size_t written = 0;              // of `output`
  size_t output_bytes = 0;         // of the answer, as counted in the sum of all
  size_t body_bytes = 0;           // of the request, as counted in the sum of all
  bool known = false;              // somebody has signed in
  bool surplus = false;            // does not count as one of HttpLimits::connections_max
  bool far = false;                // comes from another machine
  bool answered = false;           // it has had an answer
  bool begun_once = false;         // its first byte has come
  std::unique_ptr<TlsStream> tls;  // none: unencrypted
  ClientCertificate certificate;
  Seat seat;           // among the connections of the user who called last
  std::string from;    // "HOST:PORT"
  Instant late_until;  // the answer leaves then; 0: at once
  bool close = false;  // once `output` is written
  Instant opened;
  Instant begun;  // the request's first byte, or the state
  Instant heard;  // the last progress
};

}  // namespace atolldb::region
