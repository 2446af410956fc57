#pragma once
// Carries the chunks of all syncs between this node and a node of another region as one paced stream of bytes
// (docs/internals/replication.md, rule 94). Exchanges owns both ends.
//
// A chunk travels in parts that are small against the link's window, so other messages never wait for a whole
// chunk. Lost parts are sent again (go-back-N). Chunks are still lost when a stream is given up, so the
// safety of a sync does not depend on these classes.

#include <deque>
#include <functional>
#include <map>

#include "region/core/state/node_state.h"
#include "storage/interface/link_window.h"

namespace atolldb::region {

class ChunkSender {
 public:
  ChunkSender(const NodeState& node, Work& work) : node_(node), work_(work) {}

  // Returns whether the link would run empty without a further chunk.
  bool has_room(NodeNumber to) const;
  // Queues the chunk, which leaves once all that this node has logged so far is synced.
  void send(NodeNumber to, const Chunk& chunk);
  // Returns whether a chunk of the pull has yet to reach the receiver.
  bool is_under_way(NodeNumber to, uint64_t pull) const;
  // Returns the age of the oldest chunk that has not arrived.
  Duration delay(NodeNumber to) const;
  bool idle() const { return bytes_ == 0; }

  void on_ack(NodeNumber from, const ChunkAck& ack);
  void tick();
  void drop(NodeNumber to);
  void drop_all();

 private:
  struct Queued {
    Bytes bytes;
    uint64_t end = 0, pull = 0;
    storage::LogPosition after;
    Instant since;
  };
  struct Flight {
    uint64_t end = 0, in_flight = 0;
    Instant sent;
  };
  // Invariant: acked <= sent <= end, and `chunks` holds all bytes from `acked` to `end`.
  struct Link {
    uint64_t stream = 0, round = 0, acked = 0, sent = 0, end = 0;
    uint64_t grant = storage::LinkWindow::kBytesAtFirst;
    std::deque<Queued> chunks;
    std::deque<Flight> flights;
    storage::LinkWindow window;
    Instant progressed, probed;
  };

  static uint64_t room_of(const Link& link);
  void flush(NodeNumber to, Link& link);
  void advance(Link& link, const ChunkAck& ack);

  const NodeState& node_;
  Work& work_;
  std::map<NodeNumber, Link> links_;
  uint64_t bytes_ = 0;  // This is the size of all queued chunks.
};

class ChunkReceiver {
 public:
  // Returns false if the chunk has to wait for the disk. The sender's grant shrinks meanwhile.
  using Take = std::function<bool(NodeNumber, const Chunk&)>;

  ChunkReceiver(const NodeState& node, Work& work, Take take)
      : node_(node), work_(work), take_(std::move(take)) {}

  // Returns whether chunks of the node are arriving, or wait for the disk.
  bool is_busy(NodeNumber from) const;
  bool holds_chunks(NodeNumber from) const;
  // Returns whether the part has brought new bytes.
  bool on_part(NodeNumber from, const ChunkPart& part);
  void tick();

 private:
  struct Link {
    uint64_t stream = 0, round = 0, received = 0, waiting_bytes = 0;
    Bytes partial;
    std::deque<Bytes> waiting;
    Instant heard, progressed{INT64_MIN / 2};
  };

  bool deliver(NodeNumber from, Link& link);
  void acknowledge(NodeNumber from, const Link& link, bool has_gap);

  const NodeState& node_;
  Work& work_;
  Take take_;
  std::map<NodeNumber, Link> links_;
};

}  // namespace atolldb::region
