#pragma once
// The sockets of a port for C++ clients. To its clients it is a ZeroMQ ROUTER, but it does not use libzmq's,
// which cannot be bounded (G9): libzmq keeps any number of half-sent frames and of message parts, and aborts
// the process on a heartbeat that it finds behind a full queue of a broken connection.
//
// A frame is charged to the input budget from its header on, until the loop takes it. A frame for which there
// is no room is not read, so TCP holds its client back. A client that holds room and does not finish its
// frame is disconnected.
//
// A separate thread does all socket I/O, encryption and handshakes, so these never wait for the event loop.
// Only the event loop calls the public methods.

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "crdt/base/log.h"
#include "crdt/base/time.h"
#include "region/io/net/listener.h"
#include "region/io/net/zmtp_session.h"
#include "region/io/os/epoll.h"
#include "region/io/os/event_fd.h"
#include "region/request/allowance.h"
#include "wan/io/counted_message.h"
#include "wan/io/log_limit.h"

namespace atolldb::region {

struct ZmtpLimits {
  size_t connections_max = 10'000;
  size_t descriptors_max = SIZE_MAX;  // With this many descriptors open, only a few clients are admitted.
  size_t input_bytes_max = 256u << 20;
  Duration handshake_max = Duration::seconds(3);
  Duration half_sent_max = Duration::seconds(30);  // the longest silence within a frame
  // This limit applies instead while other frames wait for memory. A minimum rate then applies too.
  Duration half_sent_pressed_max = Duration::seconds(2);
};

class ZmtpServer {
 public:
  // One connection whose handshake is complete.
  struct Peer {
    uint64_t id = 0;  // never reused
    ZmtpSession::Client client;
    std::atomic<bool> gone{false};
    std::weak_ptr<Seat> seat;  // The loop uses it, and it expires when the connection ends.
  };
  struct Message {
    std::shared_ptr<const Peer> from;
    std::optional<Bytes> bytes;  // empty if the message had several parts
    Instant arrived = {};
  };

  // `node` is the node's name. `log` must outlive the server. Only `security` enables authentication.
  ZmtpServer(Listener listener, std::optional<ZmtpSecurity> security, const ZmtpLimits& limits,
             std::string node, EventLog& log);
  ZmtpServer(const ZmtpServer&) = delete;
  ZmtpServer& operator=(const ZmtpServer&) = delete;
  ~ZmtpServer();

  // Readable while messages wait.
  int fd() const { return arrived_fd_.get(); }
  std::optional<Message> take();
  // Queues a message, and counts it in `waiting` until it is sent. Returns false if the connection has ended.
  bool send(const Peer& to, Bytes&& message, const std::shared_ptr<wan::ByteGauge>& waiting);
  // Wakes the thread to send the queued messages.
  void flush() const;
  // Sets how long the destructor waits for queued messages to be sent.
  void set_linger(Duration linger) { linger_ = linger; }
  // Returns the bytes charged for incomplete frames, and for messages that the loop has not taken.
  size_t input_bytes() const { return input_->load(); }

 private:
  // Counts bytes in a gauge for as long as it lives.
  class Charge {
   public:
    Charge() = default;
    Charge(std::shared_ptr<wan::ByteGauge> gauge, size_t bytes) : gauge_(std::move(gauge)), bytes_(bytes) {
      gauge_->add(bytes);
    }
    Charge(Charge&& other) noexcept = default;
    Charge& operator=(Charge other) noexcept {
      std::swap(gauge_, other.gauge_);
      std::swap(bytes_, other.bytes_);
      return *this;
    }
    ~Charge() {
      if (gauge_) gauge_->subtract(bytes_);
    }
    size_t bytes() const { return gauge_ ? bytes_ : 0; }

   private:
    std::shared_ptr<wan::ByteGauge> gauge_;
    size_t bytes_ = 0;
  };
  struct Incoming {
    Message message;
    Charge charge;
  };
  struct Outgoing {
    uint64_t to = 0;
    Bytes bytes;
    Charge charge;
  };
  struct Connection;

  void run();
  bool turn();
  void watch(int fd, uint64_t id, int operation, uint32_t events) const;
  void watch(Connection& connection) const;
  void accept();
  void read(Connection& connection);
  void consume(Connection& connection, BytesView input);
  bool admit(Connection& connection);
  void answer_heartbeat(Connection& connection);
  void resume();
  void hand_over();
  void take_outgoing();
  void write(Connection& connection);
  void expire();
  void expire(Connection& connection, bool pressed);
  void end(Connection& connection, const std::string& why);
  void log(LogLevel level, wan::LogLimit& limit, const std::string& phrase, const std::string& fields);
  void part();

  const std::optional<ZmtpSecurity> security_;
  const ZmtpLimits limits_;
  const std::string node_;
  EventLog& log_;
  const Descriptor epoll_ = make_epoll();
  const EventFd wake_fd_, arrived_fd_;
  const std::shared_ptr<wan::ByteGauge> input_ = std::make_shared<wan::ByteGauge>();
  Duration linger_;  // Only the event loop uses this.
  std::atomic<bool> some_paused_{false};

  std::mutex mutex_;
  std::deque<Incoming> inbox_;      // guarded by mutex_
  std::vector<Outgoing> outbox_;    // guarded by mutex_
  std::optional<Instant> stop_by_;  // guarded by mutex_

  // Only the port's thread uses these members.
  Listener listener_;
  bool accepting_ = true;
  std::map<uint64_t, std::unique_ptr<Connection>> connections_;
  std::vector<uint64_t> paused_, ended_;  // connections that wait for room, in order; those to be removed
  std::vector<Incoming> arrived_;         // the messages read in this iteration
  uint64_t last_id_;
  Instant now_, next_expiry_;
  std::optional<Instant> ends_;
  Bytes scratch_;
  wan::LogLimit refused_log_, ended_log_, full_log_, heartbeat_log_;
  std::thread thread_;
};

}  // namespace atolldb::region
