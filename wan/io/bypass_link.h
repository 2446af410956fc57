#pragma once
// A second connection to a node of another region, on which copies of acknowledgements pass a backlog
// (docs/internals/formats/transport.md). The connection opens on demand, and closes when it is idle. Nothing
// depends on a copy, so failures are not reported. The transport owns one such object for each peer.

#include <functional>
#include <memory>
#include <utility>

#include "crdt/base/time.h"
#include "wan/io/peer_link.h"

namespace atolldb::wan {

class BypassLink {
 public:
  using Open = std::function<Result<std::unique_ptr<PeerLink>>()>;

  BypassLink() = default;  // Such an object drops all frames.
  explicit BypassLink(Open open) : open_(std::move(open)) {}

  // Returns false if the frame is dropped.
  bool send(BytesView frame) {
    is_used_ = true;
    return link_ && link_->send(frame, FrameKind::copy);
  }

  // Opens and closes the connection. Call this a few times a second.
  void tick(Instant now) {
    const bool is_used = std::exchange(is_used_, false);
    if (is_used) idle_at_ = now + kIdleAfter;
    if (link_ &&
        (now >= idle_at_ || link_->next_event().value_or(PeerLink::Event::up) != PeerLink::Event::up))
      link_.reset();
    if (link_ || !is_used || !open_ || now < retry_at_) return;
    retry_at_ = now + kRetryAfter;
    if (auto opened = open_()) link_ = std::move(*opened);
  }

 private:
  static constexpr Duration kIdleAfter = Duration::seconds(60), kRetryAfter = Duration::seconds(1);

  Open open_;
  std::unique_ptr<PeerLink> link_;
  bool is_used_ = false;  // send() was called since the last tick.
  Instant idle_at_, retry_at_;
};

}  // namespace atolldb::wan
