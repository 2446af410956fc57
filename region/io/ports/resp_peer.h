#pragma once
// The connections of the port for Redis clients. Only RespServer and its parts use them.

#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "region/core/state/reply_to.h"
#include "region/io/security/certificate.h"
#include "region/io/security/tls_stream.h"
#include "region/resp/connection/connection.h"

namespace atolldb::region {

struct RespPeer {
  // Identifies a connection. A number is reused with another generation. Both fields fit into three bytes.
  struct Name {
    uint32_t number, generation;
    bool operator==(const Name&) const = default;
    uint64_t packed() const { return uint64_t{generation} << 32 | number; }
    static Name unpack(uint64_t both) {
      return {static_cast<uint32_t>(both), static_cast<uint32_t>(both >> 32)};
    }
  };
  // The connections that wait for their user's rate limit, by the time at which they may continue.
  using Slowed = std::multimap<Instant, Name>;

  // The reply so far to a command from another port (resp_relay.cc).
  struct Relayed {
    void note(const Response& part);
    void append(const std::vector<Bytes>& output);

    Bytes route;
    std::optional<ReplyTo> forwarded_by;  // This replaces `route` for a forwarded transaction.
    Response response;
    size_t reply_bytes = 0;
    bool is_in_session = false, writes = false;
  };

  // The subscription of a C++ client (resp_polls.cc).
  struct Polled {
    std::pair<uint32_t, uint64_t> name;  // the user, and the id that the client has chosen
    std::optional<Bytes> route;          // This is set while a poll waits for its reply.
    uint64_t correlation = 0, sequence = 0;
    bool may_have_missed = false;
  };

  RespPeer(int f, const Name& n, resp::Connection&& c) : fd(f), name(n), connection(std::move(c)) {}
  ~RespPeer() {
    if (is_open()) ::close(fd);
  }
  RespPeer(const RespPeer&) = delete;
  RespPeer& operator=(const RespPeer&) = delete;

  bool is_open() const { return fd >= 0; }
  size_t readable_bytes() const {
    int size = 0;
    return ioctl(fd, FIONREAD, &size) == 0 ? static_cast<size_t>(size) : 0;
  }
  // A paused socket is not read, so only poll() can tell whether its client has closed it.
  bool sends_no_more() const {
    pollfd state{fd, POLLRDHUP, 0};
    return has_ended || (paused && ::poll(&state, 1, 0) > 0);
  }

  int fd;  // It is -1 while the connection finishes its work after the socket was closed.
  // Each read begins in this buffer. It holds most requests, and costs an idle connection little.
  static constexpr size_t kFirstBytes = 2048;
  std::array<char, kFirstBytes> first;
  const Name name;
  resp::Connection connection;
  std::vector<resp::Connection::Asked> asked;  // The engine has the first `handed` of these requests.
  size_t handed = 0, handed_now = 0;           // `handed_now` counts those handed over in this round.
  std::vector<Bytes> writing;                  // the output that was taken from `connection`, in order
  size_t written = 0;                          // the sent bytes of the first buffer in `writing`
  size_t unwritten = 0;                        // the unsent bytes of all buffers in `writing`
  size_t input_bytes = 0, output_bytes = 0;    // this connection's share of the server's totals
  uint64_t commands = 0;
  Instant heard, wrote;
  uint32_t watched = 0;            // the events for which epoll watches the socket
  std::unique_ptr<TlsStream> tls;  // null if the connection is unencrypted
  ClientCertificate certificate;   // set if it has authenticated the connection
  Who certified;                   // the user of that certificate
  bool begun = false;              // The first byte has arrived.
  bool has_ended = false;          // The client sends no more.
  bool is_deaf = false;            // Writing has failed, and replies are dropped.
  std::optional<Instant> left;     // when the server closed its sending side, after the last reply
  bool waiting_to_write = false, queued = false, paused = false, ready = false;
  bool is_suspended = false;  // A request is deferred, and the later requests wait for it.
  Instant ready_since;
  Instant bulk_until{INT64_MIN};           // Until then, the connection counts as a bulk load (rule 77).
  std::optional<Slowed::iterator> slowed;  // its entry in RespServer::slowed_
  std::unique_ptr<Relayed> relayed;        // Such a connection never had a socket.
  std::unique_ptr<Polled> polled;          // Neither had such a connection.
};

// The table of connections, by number. A connection stays here after its socket is closed, until its work is
// finished. Invariant: each entry is counted as open or as closed, or else it is null and listed in `free_`.
class RespPeers {
 public:
  // Iteration includes the null entries.
  auto begin() const { return places_.begin(); }
  auto end() const { return places_.end(); }
  size_t open_count() const { return open_; }
  size_t closed_count() const { return places_.size() - free_.size() - open_; }

  // These return null if the connection has gone.
  RespPeer* at(uint32_t number) const { return number < places_.size() ? places_[number].get() : nullptr; }
  RespPeer* find(const RespPeer::Name& name) const {
    RespPeer* peer = at(name.number);
    return peer != nullptr && peer->name.generation == name.generation ? peer : nullptr;
  }

  // `connect` gets the new connection's Name, and returns its resp::Connection.
  template <typename Connect>
  RespPeer& add(int fd, const Connect& connect) {
    if (free_.empty()) {
      free_.push_back(static_cast<uint32_t>(places_.size()));
      places_.emplace_back();
    }
    generation_ = (generation_ + 1) & kGenerationMax;
    const RespPeer::Name name{free_.back(), generation_};
    free_.pop_back();
    if (fd >= 0) ++open_;
    return *(places_[name.number] = std::make_unique<RespPeer>(fd, name, connect(name)));
  }
  void close_socket(RespPeer& peer) {
    ::close(std::exchange(peer.fd, -1));
    --open_;
  }
  // Requires: the connection's socket is closed.
  void remove(uint32_t number) {
    places_[number].reset();
    free_.push_back(number);
  }

 private:
  static constexpr uint32_t kGenerationMax = (1u << 24) - 1;

  std::vector<std::unique_ptr<RespPeer>> places_;
  std::vector<uint32_t> free_;
  uint32_t generation_ = 0;
  size_t open_ = 0;
};

}  // namespace atolldb::region
