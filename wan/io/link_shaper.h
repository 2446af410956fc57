#pragma once
// Adds a delay (for dev clusters on one machine) and a bandwidth cap to the link to another region. Frames
// wait at the sender in a bounded queue, and are dropped if they do not fit. The caller supplies the time.
//
// Under a cap, a large frame is held for its whole transmission time, and the peers would take this node for
// dead meanwhile. So a frame of the size of a heartbeat overtakes the others if its peer has had nothing for
// a while.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "topology/topology.h"
#include "wan/io/frame.h"

namespace atolldb::wan {

class LinkShaper {
 public:
  struct Config {
    Duration delay;                     // one way
    uint64_t bytes_per_second_max = 0;  // the cap on this node's traffic over the link; 0 means no cap
    size_t bytes_max = 192u << 20;      // held at most
    friend bool operator==(const Config&, const Config&) = default;
  };
  struct Held {
    Instant due;
    NodeNumber to{};
    Bytes frame;
    Instant pushed;
    FrameKind kind = FrameKind::node;
  };

  explicit LinkShaper(const Config& config) : config_(config) {}
  // Takes over the frames of the link's previous shaper, and schedules them anew if the settings differ.
  void inherit(Instant now, LinkShaper&& previous);

  // Returns false if frames pass straight through, so that hold() need not be called.
  bool shapes() const { return config_.delay > Duration{} || config_.bytes_per_second_max > 0; }
  // Decides whether a frame passes those that wait. If so, the caller must hold the frame as `ahead`.
  bool overtakes(Instant now, NodeNumber to, size_t bytes);
  // Queues a frame, or drops it and returns false if there is no room. A frame that is `ahead` counts against
  // the cap, but does not wait for it.
  bool hold(Instant now, NodeNumber to, Bytes&& frame, bool ahead, FrameKind kind);
  // Drops the compressed frames for a peer, because their stream has ended. Returns how many these are.
  size_t drop_compressed(NodeNumber to);
  // The next frame whose time has come.
  std::optional<Held> pop(Instant now);
  Instant next_due() const { return held_.empty() ? Instant::never() : held_.front().due; }
  // How long the oldest frame has waited beyond the link's delay.
  Duration backlog(Instant now) const;
  // Drops all waiting frames when the link is cut, and returns their number.
  size_t clear();
  size_t bytes() const { return bytes_; }

 private:
  Config config_;
  std::deque<Held> held_;                    // in the order of their due times
  std::map<NodeNumber, Instant> overtaken_;  // when a frame for each peer last overtook
  size_t bytes_ = 0;
  Instant line_free_{INT64_MIN};  // when the last byte accepted so far has left, under the cap
};

// Returns a shaper for the link to each region, by region.
std::vector<LinkShaper> make_shapers(const topology::Topology& topology, RegionId own);

}  // namespace atolldb::wan
