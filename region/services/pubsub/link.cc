#include "region/services/pubsub/link.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::pubsub {

namespace {
constexpr Duration kRetryNear = Duration::millis(250), kRetryFar = Duration::seconds(1);
// Changes are sent without waiting for receipts, up to this many. The chunks of a large table wait.
constexpr uint64_t kChangesInFlightMax = 1024;
constexpr size_t kHeadBytes = 32;  // of a published message, in the window
}  // namespace

Duration Link::retry_after() const {
  return (peer_.local ? kRetryNear : kRetryFar) + peer_.delay + peer_.distance;
}

// A peer that this node takes for down may have confirmed subscriptions without waiting for this node.
void Link::observe(Instant now, const Port::Peer& peer) {
  const bool was_up = std::exchange(peer_, peer).up;
  if (peer.up) {
    last_up_ = now;
    // The messages of an outage must not keep the window shut until a receipt says that they are lost.
    if (!was_up) acknowledged_bytes_ = out_.bytes;
    return;
  }
  if (!canary("outdated_copy_is_current")) outdate_copy(now);
  if (copied_ != 0 && now - last_up_ >= kForgetAfter) forget_copy();
}

// The pause does not count as time for which the peer has been down.
void Link::note_own_pause(Instant now, Duration pause) {
  last_up_ = last_up_ + pause;
  if (!canary("pause_outdates_no_copy")) outdate_copy(now);
}

void Link::outdate_copy(Instant now) {
  is_current_ = false;
  first_serial_since_ = out_.serial + 1;
  outdated_at_ = ask_at_ = now;
}

void Link::forget_copy() {
  directory_.forget(peer_.node);
  copied_ = 0;
  is_current_ = false;
}

Head Link::next_head() {
  out_.process = peer_.process;
  ++out_.serial;
  return out_;
}

void Link::send(const PeerMessage& message) {
  Bytes bytes;
  encode(message, bytes);
  port_.send(peer_.node, bytes);
}

// -- as the sender

bool Link::publish(Instant now, const Message& message) {
  if (out_.bytes - acknowledged_bytes_ >= own_.limits().window_bytes) return false;
  if (!has_unacknowledged()) retry_at_ = now + retry_after();
  ++out_.messages;
  out_.bytes += kHeadBytes + message.channel.size() + message.payload.size();
  send(Published{next_head(), message.kind, message.channel, message.payload, message.notifier.has_value()});
  return true;
}

bool Link::has_news() const {
  const uint64_t version = own_.log().version();
  if (version == ChangeLog::kUnchanged || version == sent_) return false;
  return sent_ == acknowledged_ || (sent_all_ && sent_ - acknowledged_ < kChangesInFlightMax);
}

// A repeated chunk, even an empty one, also makes the peer acknowledge the published messages before it.
void Link::flush(Instant now, bool wants_copy) {
  const bool asks = peer_.up && wants_copy && !is_current_ && now >= ask_at_;
  if (asks || owes_receipt_) send_receipt(now, asks);
  if (!peer_.up) return;
  if (has_unacknowledged() && now >= retry_at_) {
    sent_ = acknowledged_;
    retry_at_ = now + retry_after();
    owes_interests_ = true;
  }
  if (std::exchange(owes_interests_, false) || has_news()) send_interests(now);
}

// A copy cannot be continued once a tombstone that it needs has been dropped. The tombstones from before its
// beginning are of names that it never had.
void Link::send_interests(Instant now) {
  const ChangeLog& log = own_.log();
  if (!has_unacknowledged()) retry_at_ = now + retry_after();
  const bool lacks_tombstone = log.floor() > std::max(sent_, began_at_);
  if (peers_copy_ == 0 || (lacks_tombstone && !canary("copy_skips_tombstones"))) {
    sent_ = acknowledged_ = 0;
    began_at_ = log.version();
    ++peers_copy_;
  }
  ChangeLog::Chunk chunk = log.after(sent_, own_.limits().chunk_bytes);
  const uint64_t from = std::exchange(sent_, chunk.to);
  sent_all_ = chunk.to == log.version();
  send(Interests{next_head(), peers_copy_, from, chunk.to, sent_all_, std::move(chunk.interests),
                 in_.serial + 1});
}

void Link::on_receipt(Instant now, const Receipt& message) {
  if (message.bytes > out_.bytes || message.version > own_.log().version()) return;
  acknowledged_bytes_ = std::max(acknowledged_bytes_, message.bytes);
  const uint64_t version = message.copy == peers_copy_ ? message.version : 0;
  // Receipts for published messages must not put off the repetition of a chunk that was lost.
  if (version > acknowledged_ || sent_ == acknowledged_) retry_at_ = now + retry_after();
  acknowledged_ = version;
  sent_ = message.asks ? acknowledged_ : std::max(sent_, acknowledged_);
  owes_interests_ = owes_interests_ || message.asks;
}

// -- as the receiver

bool Link::admit(const Head& head, bool is_published, uint64_t& missed) {
  const bool is_late = head.serial <= in_.serial && !canary("late_message_delivered");
  if (is_late || head.process != port_.process()) return false;
  const uint64_t expected = in_.messages + (is_published ? 1 : 0);
  missed += std::max(head.messages, expected) - expected;
  in_ = head;
  owes_receipt_ = owes_receipt_ || in_.bytes - receipted_bytes_ >= receipt_bytes();
  return true;
}

// Whether the peer has sent the chunk after the copy was outdated. Version 0.4 does not say what it had
// heard, so its chunks count once the queues have had time to drain.
bool Link::is_up_to_date(Instant now, const Interests& message) const {
  if (first_serial_since_ == 0 || canary("queued_chunk_is_current")) return true;
  if (message.expects == 0) return now - outdated_at_ >= retry_after();
  return message.expects > first_serial_since_;
}

void Link::on_interests(Instant now, const Interests& message) {
  owes_receipt_ = true;
  if (std::exchange(copy_, message.copy) != message.copy) forget_copy();
  if (message.from > copied_ && !canary("copy_takes_any_chunk")) return;
  for (const Interest& interest : message.interests)
    if (!directory_.set(peer_.node, interest)) return forget_copy();
  copied_ = std::max(copied_, message.to);
  // A name that was subscribed before `to` may have changed again, and is then in a later chunk.
  is_current_ = message.complete && is_up_to_date(now, message);
  if (is_current_ || !message.complete) ask_at_ = now + retry_after();
}

void Link::send_receipt(Instant now, bool asks) {
  if (asks) ask_at_ = now + retry_after();
  owes_receipt_ = false;
  receipted_bytes_ = in_.bytes;
  send(Receipt{next_head(), in_.bytes, copy_, copied_, asks});
}

}  // namespace atolldb::pubsub
