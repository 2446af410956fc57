#include "region/io/ring/ring_output.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "crdt/base/big_endian.h"
#include "region/io/os/clock.h"
#include "topology/tcp_progress.h"

namespace atolldb::region {
namespace {

constexpr size_t kOneRecordBytes = 16U << 10;     // Up to this size, head and body share one TLS record.
constexpr size_t kRingPortionBytes = 256U << 10;  // encrypted between two writes to the socket
constexpr size_t kKeptOutputBytes = 1U << 20;     // An emptied output keeps its memory up to this size.
// This is less than a chunk of a sync, because syncs are paced even if the socket has room.
constexpr size_t kWholeFrameBytesMax = 192U << 10;
constexpr size_t kKernelBytesMin = 32U << 10, kKernelBytesMax = 4U << 20;
constexpr Duration kKernelQueuesFor = Duration::millis(3);

}  // namespace

void RingOutput::use_lanes() {
  if (lanes_) return;
  lanes_ = std::make_unique<LinkLanes>();
  limit_kernel(kWholeFrameBytesMax);
}

void RingOutput::limit_kernel(size_t bytes) {
  bytes = std::clamp(bytes, kKernelBytesMin, kKernelBytesMax);
  if (std::exchange(kernel_bytes_max_, bytes) == bytes) return;
  const auto value = static_cast<int>(bytes);
  static_cast<void>(setsockopt(fd_, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &value, sizeof value));
}

int RingOutput::send(Bytes&& frame) {
  const bool may_bypass = !lanes_ || (lanes_->empty() && !is_blocked_ &&
                                      frame.size() <= std::min(kernel_bytes_max_, kWholeFrameBytesMax));
  if (may_bypass || !lanes_->add(system_now().monotonic, frame)) return send_whole(frame);
  return is_blocked_ ? EAGAIN : send_segments();
}

int RingOutput::flush() {
  if (!lanes_) return write_to_socket();
  if (is_blocked_) {
    const auto progress = topology::tcp_progress(fd_);
    if (!progress || progress->unsent_bytes == 0)
      limit_kernel(kernel_bytes_max_ * 2);  // The link has run dry.
    else if (system_now().monotonic - blocked_at_ > kKernelQueuesFor)
      limit_kernel(kernel_bytes_max_ / 2);
  }
  const int error = write_to_socket();
  return error != 0 ? error : send_segments();
}

// Encrypts the beginning of a frame of `size` bytes.
void RingOutput::encrypt(wan::FrameKind kind, size_t size, BytesView head, BytesView body) {
  scratch_.clear();
  append_big_endian(scratch_, wan::kFrameHeadBytes + size, kRingLengthBytes);
  scratch_ += {static_cast<char>(wan::kFrameVersion), static_cast<char>(kind)};
  if (!head.empty()) scratch_ += head;
  const bool is_small = scratch_.size() + body.size() <= kOneRecordBytes;
  if (is_small) scratch_ += body;
  session_.write(scratch_);
  if (!is_small) session_.write(body);
}

// While the socket takes each portion, all portions pass through the same memory. Memory for the whole of a
// large frame would cost a page fault for each page.
int RingOutput::send_whole(BytesView frame) {
  BytesView portion = frame.substr(0, kRingPortionBytes);
  encrypt(wan::FrameKind::node, frame.size(), {}, portion);
  while (true) {
    frame.remove_prefix(portion.size());
    const int error = is_blocked_ ? EAGAIN : write_to_socket();
    if (frame.empty() || (error != 0 && error != EAGAIN) || session_.broken()) return error;
    portion = is_blocked_ ? frame : frame.substr(0, kRingPortionBytes);
    session_.write(portion);
  }
}

int RingOutput::send_segments() {
  const size_t segment_bytes = std::clamp(kernel_bytes_max_ / 2, kSegmentBytesMin, kRingPortionBytes);
  while (true) {
    const Instant now = system_now().monotonic;
    if (lanes_->bursts().is_in_flight()) observe_burst(now);
    while (encrypted() < segment_bytes && !session_.broken()) {
      const auto segment = lanes_->take(now, segment_bytes);
      if (!segment) break;
      encrypt(wan::FrameKind::segment, segment->head.size() + segment->body.size(), segment->head,
              segment->body);
    }
    if (encrypted() == 0) return 0;
    if (const int error = write_to_socket(); error != 0) return error;
  }
}

// If the system cannot tell what has arrived, syncs are not paced.
void RingOutput::observe_burst(Instant now) {
  int unacknowledged = 0;
  static_cast<void>(ioctl(fd_, TIOCOUTQ, &unacknowledged));
  const auto progress = unacknowledged > 0 ? topology::tcp_progress(fd_) : std::nullopt;
  lanes_->bursts().observe(now, {written_, written_ - static_cast<uint64_t>(unacknowledged),
                                 progress ? progress->least_round_trip : Duration{}});
}

int RingOutput::write_to_socket() {
  Bytes& output = session_.output();
  while (sent_ < output.size()) {
    const ssize_t size = ::send(fd_, output.data() + sent_, output.size() - sent_, MSG_NOSIGNAL);
    if (size >= 0) {
      sent_ += static_cast<size_t>(size);
      written_ += static_cast<uint64_t>(size);
      continue;
    }
    if (errno == EINTR) continue;
    if (errno != EAGAIN) return errno;
    if (sent_ >= output.size() / 2) output.erase(0, std::exchange(sent_, 0));
    is_blocked_ = true;
    blocked_at_ = system_now().monotonic;
    return EAGAIN;
  }
  output.clear();
  sent_ = 0;
  is_blocked_ = false;
  if (output.capacity() > kKeptOutputBytes) output.shrink_to_fit();
  return 0;
}

std::optional<Duration> RingOutput::look(Instant now) {
  const uint64_t handed = written_ + encrypted(), added = handed - std::exchange(counted_, handed);
  backlog_.add(added);
  const auto progress = backlog_.is_worth_a_look() ? topology::tcp_progress(fd_) : std::nullopt;
  if (!progress) return std::nullopt;
  const std::optional<Duration> in_kernel = backlog_.look(now, progress->acknowledged_bytes);
  if (!lanes_ || lanes_->empty() || (!in_kernel && added < kSegmentBytesMin)) return in_kernel;
  return in_kernel.value_or(Duration{}) + lanes_->waited(now);
}

}  // namespace atolldb::region
