#pragma once
// Connects wan::Detours with the node: it answers what the node knows of its links, puts the messages of
// detours into frames, and wraps the node's own frames for peers that have a route. Owned by the engine.
//
// Every frame that this class makes takes the direct link to its receiver, and leaves with the next output.

#include <optional>
#include <utility>
#include <vector>

#include "region/core/node.h"
#include "region/node/cuts.h"
#include "region/node/engine.h"
#include "wan/core/detours.h"
#include "wan/core/reach.h"
#include "wan/core/streams.h"

namespace atolldb::node {

class DetourPort final : public wan::Detours::Port {
 public:
  // All four references outlive the object.
  DetourPort(region::Node& node, const wan::Reach& reach, wan::Streams& streams, const Cuts& cuts)
      : node_(node), reach_(reach), streams_(streams), cuts_(cuts) {}

  NodeNumber self() const override { return node_.state().self; }
  std::vector<NodeNumber> far_peers() const override;
  std::optional<wan::Detours::Link> link(NodeNumber peer) const override;
  Duration period() const override;
  void send(NodeNumber neighbour, const wan::Via& message) override { add_frame(neighbour, message, false); }
  void send(NodeNumber neighbour, const wan::Probe& message) override { add_frame(neighbour, message, true); }
  void send_heartbeat(NodeNumber neighbour) override { frames_.push_back({neighbour, node_.frame_header()}); }
  void keep_up(NodeNumber peer) override { node_.handle_unread(node_.state().now, peer); }
  void note_delay(NodeNumber peer, Duration delay) override {
    node_.handle_backlog(node_.state().now, peer, delay);
  }
  void reroute(NodeNumber peer, std::optional<NodeNumber> forwarder) override;

  // Unheard speaks of the direct link, so it must not wait behind a large frame on the detour.
  void send_unheard(NodeNumber neighbour) { add_frame(neighbour, wan::Unheard{}, true); }
  // The size of the frames that wait for take_frames().
  size_t bytes() const { return bytes_; }
  bool has_frames() const { return !frames_.empty(); }
  std::vector<PeerFrame> take_frames() {
    bytes_ = 0;
    return std::exchange(frames_, {});
  }

 private:
  template <typename Message>
  void add_frame(NodeNumber neighbour, const Message& message, bool urgent) {
    Bytes frame = node_.frame_header();
    encode(message, frame);
    bytes_ += frame.size();
    frames_.push_back({neighbour, std::move(frame), urgent});
  }

  region::Node& node_;
  const wan::Reach& reach_;
  wan::Streams& streams_;
  const Cuts& cuts_;
  std::vector<PeerFrame> frames_;
  size_t bytes_ = 0;
};

}  // namespace atolldb::node
