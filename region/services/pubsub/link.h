#pragma once
// Everything that one broker and one process of another node tell each other: published messages, and the
// copies of their subscriptions (rule 45 of docs/internals/replication.md, tests/model/pubsub_model.py). The
// broker replaces the link when either process is replaced.
//
// Invariants:
// - A message is taken only if its serial is higher than all before it. The link can therefore lose messages,
//   but it never repeats or reorders them. Published messages are not sent again.
// - The copy has the peer's entries up to the version copied_. Entries are sent again until the peer
//   acknowledges them (go-back-N).
// - Unless is_current(), the copy may lack names, and the broker sends the peer every message.
// - After the peer was down or this node has paused, only a chunk that answers a later message of this node
//   makes the copy current. Chunks that waited in a queue meanwhile say nothing about the present.
// - A link is silent until one of its nodes uses pub/sub, and again once everything is acknowledged.

#include <cstdint>

#include "region/services/pubsub/directory.h"
#include "region/services/pubsub/peer_messages.h"
#include "region/services/pubsub/port.h"

namespace atolldb::pubsub {

class Link {
 public:
  // The subscribers of a node that has been down for so long are forgotten.
  static constexpr Duration kForgetAfter = Duration::seconds(30);

  // The references outlive the link.
  Link(const Port::Peer& peer, Port& port, const Subscriptions& own, Directory& directory)
      : peer_(peer), port_(port), own_(own), directory_(directory) {}
  Link(const Link&) = delete;
  Link& operator=(const Link&) = delete;
  ~Link() { directory_.forget(peer_.node); }

  // Takes the peer's present state. Requires: the process is the same.
  void observe(Instant now, const Port::Peer& peer);
  // This node has not run for so long. The peer may have confirmed subscriptions without waiting for it.
  void note_own_pause(Instant now, Duration pause);
  // Returns false if the window is full, and the message is dropped.
  bool publish(Instant now, const Message& message);
  // Sends what is due. `wants_copy`: this node needs to know the peer's subscriptions.
  void flush(Instant now, bool wants_copy);

  // Returns false if the message has to be dropped. Otherwise it adds the published messages that were lost
  // before this one to `missed`.
  bool admit(const Head& head, bool is_published, uint64_t& missed);
  void on_interests(Instant now, const Interests& message);
  void on_receipt(Instant now, const Receipt& message);

  const Port::Peer& peer() const { return peer_; }
  bool is_current() const { return is_current_; }
  // The peer sends this node every message that matches the subscriptions of this version.
  bool has_acknowledged(uint64_t version) const { return acknowledged_ >= version; }

 private:
  // A node that receives this many bytes of messages acknowledges them without being asked.
  uint64_t receipt_bytes() const { return own_.limits().window_bytes / 32; }
  Duration retry_after() const;
  bool has_unacknowledged() const { return sent_ != acknowledged_ || out_.bytes != acknowledged_bytes_; }
  bool has_news() const;
  void send_interests(Instant now);
  void send_receipt(Instant now, bool asks);
  void send(const PeerMessage& message);
  Head next_head();
  void forget_copy();
  void outdate_copy(Instant now);
  bool is_up_to_date(Instant now, const Interests& message) const;

  Port::Peer peer_;
  Port& port_;
  const Subscriptions& own_;
  Directory& directory_;
  Instant last_up_{INT64_MIN / 2};

  // This node as the sender.
  Head out_;
  uint64_t acknowledged_bytes_ = 0;
  uint64_t sent_ = 0, acknowledged_ = 0;    // versions of this node's subscriptions
  uint64_t peers_copy_ = 0, began_at_ = 0;  // the number of the peer's copy, and the version when it began
  bool sent_all_ = true;                    // The last chunk was complete.
  bool owes_interests_ = false;
  Instant retry_at_;

  // This node as the receiver.
  Head in_;
  uint64_t receipted_bytes_ = 0;
  uint64_t copy_ = 0, copied_ = 0;
  bool is_current_ = false;
  uint64_t first_serial_since_ = 0;  // of this node's messages since the copy was outdated; 0: it never was
  Instant outdated_at_;
  bool owes_receipt_ = false;
  Instant ask_at_{INT64_MIN};
};

}  // namespace atolldb::pubsub
