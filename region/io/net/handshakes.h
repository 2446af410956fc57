#pragma once
// Runs the TLS handshakes of one client port on a separate thread, because a handshake takes as long as ten
// requests and must not delay other clients. The port hands over each connection whose first byte starts a
// handshake, and gets the connection back once both ends have agreed on keys.
//
// Bounds (G9): each handshake has ten seconds. The port counts handshakes as connections, so its limit bounds
// their number; at that limit, the oldest handshake gives its place to a new connection.

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "crdt/base/log.h"
#include "crdt/base/time.h"
#include "region/io/net/tls_files.h"
#include "region/io/os/event_fd.h"
#include "region/io/security/tls_stream.h"
#include "wan/io/log_limit.h"

namespace atolldb::region {

// The first byte of a handshake; neither a command nor an HTTP request begins so.
inline constexpr char kHandshakeByte = 0x16;

class Handshakes {
 public:
  // An encrypted connection, which belongs to whoever takes it.
  struct Agreed {
    int fd = -1;
    std::string from;  // "HOST:PORT"
    std::unique_ptr<TlsStream> stream;
    ClientCertificate certificate;
    Bytes first;  // the plain text that the client has already sent
  };

  // `files` and `log` must outlive this object.
  Handshakes(TlsFiles& files, TlsDoor door, std::string node, EventLog& log);
  ~Handshakes();

  // Takes ownership of `fd`. `first` holds the bytes that were already read from it.
  void begin(int fd, std::string from, BytesView first);
  // The number of connections that begin() has received and take() has not returned yet.
  size_t count() const { return count_; }
  // Ends the oldest handshake soon. Returns false if there is none, or if many are about to end already.
  bool end_oldest();
  // Sets whether clients are asked for a certificate, which makes browsers prompt their users.
  void ask_for_certificates(bool ask);
  int64_t certificate_ends_s() const { return files_.ends_s(); }
  // Readable when there is something to take.
  int fd() const { return agreed_fd_.get(); }
  std::vector<Agreed> take();

 private:
  struct One {
    int fd;
    std::string from;
    std::unique_ptr<TlsStream> stream;
    Instant begun;
  };
  struct Arrived {
    int fd;
    std::string from;
    Bytes first;
  };
  void run();
  void take_arrived();
  void hear(One& one);
  void go_on(One& one, BytesView arrived);
  bool write(One& one);
  void end(One& one, const std::string& why);
  void expire();
  void note_expired(const Agreed& agreed);

  TlsFiles& files_;
  const TlsDoor door_;
  const std::string node_;
  EventLog& log_;
  const EventFd wake_fd_, agreed_fd_;
  std::vector<std::unique_ptr<One>> under_way_;  // oldest first
  Instant now_;
  wan::LogLimit failed_log_, expired_log_;
  std::atomic<size_t> count_{0}, to_end_{0};

  std::mutex mutex_;
  std::deque<Arrived> arrived_;
  std::vector<Agreed> agreed_;
  bool stopping_ = false, asks_ = false;
  std::thread thread_;
};

}  // namespace atolldb::region
