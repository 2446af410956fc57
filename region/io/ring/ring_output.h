#pragma once
// The sending side of one connection within a region, which RingLinks owns. A frame of moderate size goes
// straight into a socket that has room. Other frames wait in lanes (region/core/cluster/link_lanes.h).
//
// No message can overtake another in the kernel, so the kernel gets only as many unsent bytes as the link
// carries in a few milliseconds, or until the event loop returns to the socket.

#include <cstddef>
#include <memory>
#include <optional>

#include "crdt/base/time.h"
#include "region/core/cluster/link_lanes.h"
#include "region/io/ring/ring_session.h"
#include "wan/io/frame.h"
#include "wan/io/send_backlog.h"

namespace atolldb::region {

inline constexpr size_t kRingLengthBytes = 4, kRingHeadBytes = kRingLengthBytes + wan::kFrameHeadBytes;

class RingOutput {
 public:
  // The socket and the session outlive this object.
  RingOutput(int fd, RingSession& session) : fd_(fd), session_(session) {}

  // Requires: the peer reads segments. Until this call, all frames leave whole and in order.
  void use_lanes();
  // These two return 0, EAGAIN if flush() must be called when the socket has room, or the socket's error.
  int send(Bytes&& frame);
  int flush();
  // Returns when flush() must be called, because a sync waits for its turn.
  Instant next_deadline() const {
    return lanes_ && !is_blocked_ ? lanes_->bursts().next_look() : Instant::never();
  }

  size_t unsent() const { return encrypted() + (lanes_ ? lanes_->bytes() : 0); }
  size_t unsent_without_syncs() const { return encrypted() + (lanes_ ? lanes_->bytes_without_syncs() : 0); }
  // Returns how long data has waited, if the link is slow and has made progress since the last call.
  std::optional<Duration> look(Instant now);

 private:
  size_t encrypted() const { return session_.output().size() - sent_; }
  void encrypt(wan::FrameKind kind, size_t size, BytesView head, BytesView body);
  int send_whole(BytesView frame);
  int send_segments();
  int write_to_socket();
  void observe_burst(Instant now);
  void limit_kernel(size_t bytes);

  const int fd_;
  RingSession& session_;
  std::unique_ptr<LinkLanes> lanes_;
  size_t sent_ = 0;                     // the sent bytes of the session's output
  uint64_t written_ = 0, counted_ = 0;  // bytes given to the socket; bytes that `backlog_` knows of
  size_t kernel_bytes_max_ = 0;         // TCP_NOTSENT_LOWAT
  bool is_blocked_ = false;
  Instant blocked_at_;
  wan::SendBacklog backlog_;
  Bytes scratch_;
};

}  // namespace atolldb::region
