// Delivers published messages to the subscribers at the port for Redis clients. A subscriber never silently
// misses a message that has reached its node: if the message does not fit, the subscriber is disconnected.

#include <algorithm>
#include <functional>
#include <utility>

#include "region/io/log/log_line.h"
#include "region/io/ports/resp_server.h"
#include "region/resp/cluster/sentinel.h"
#include "region/resp/commands/acl_rules.h"
#include "region/resp/dispatch/channels.h"

namespace atolldb::region {

namespace {
// One event copies a message for all subscribers. The copies may total this many times message_bytes_all_max.
constexpr size_t kCopiedByUnreadBytes = 8;
}  // namespace

// Writing and disconnecting change the subscriptions, so the subscribers are collected first.
void RespServer::deliver(const pubsub::Message& message, const pubsub::Subscriptions& subscriptions) {
  std::vector<std::pair<std::optional<Bytes>, std::vector<uint64_t>>> matches;
  subscriptions.topics().each_match(
      message.kind, message.channel, [&matches](const Bytes* pattern, const auto& subscribers) {
        matches.emplace_back(pattern != nullptr ? std::optional(*pattern) : std::nullopt,
                             std::vector<uint64_t>(subscribers.begin(), subscribers.end()));
      });
  size_t copied_bytes = 0;
  for (const auto& [pattern, handles] : matches) {
    Bytes rendered;
    for (const uint64_t handle : handles) {
      Peer* peer = peers_.find(Name::unpack(handle));
      if (peer == nullptr || peer->is_deaf) continue;
      if (message.notifier && !resp::gets_notification(node_, peer->connection.session(), message)) continue;
      if (copied_bytes >= kCopiedByUnreadBytes * limits_.message_bytes_all_max) {
        ++node_.subscriptions->counted.disconnected;
        disconnect_subscriber(*peer, "a message is too large for so many subscribers");
        continue;
      }
      if (rendered.empty()) rendered = resp::render_message(message, pattern ? &*pattern : nullptr);
      copied_bytes += rendered.size();
      push(*peer, rendered);
    }
  }
}

void RespServer::announce_sentinel_events() {
  for (const pubsub::Message& event : node_.sentinel->take_events()) {
    deliver(event, *node_.sentinel->subscriptions());
    if (node_.sentinel->is_for_applications(event, *node_.subscriptions)) deliver(event);
  }
}

void RespServer::push(Peer& peer, BytesView message) {
  if (peer.unwritten == 0) peer.wrote = now_;  // The timeout for unread output starts here.
  if (!peer.connection.push(message)) {
    ++node_.subscriptions->counted.disconnected;
    return disconnect_subscriber(peer, "it has too many unread messages");
  }
  ++node_.subscriptions->counted.delivered;
  took(peer);
  pushed_bytes_ += message.size();
  if (pushed_bytes_ >= limits_.message_bytes_all_max / 8) bound_unread_messages();
}

void RespServer::wake_caches() {
  for (const uint64_t handle : node_.tracker->take_woken()) {
    Peer* peer = peers_.find(Name::unpack(handle));
    if (peer == nullptr) {
      node_.tracker->close(handle);
      continue;
    }
    if (peer->unwritten == 0) peer->wrote = now_;
    const bool was_closing = peer->connection.closing();
    const bool is_in_time = peer->connection.wake(peer->asked);
    took(*peer);
    const resp::Session& session = peer->connection.session();
    const char* why_dropped = session.tracking->cache.why_dropped;
    if (why_dropped != nullptr && !was_closing)
      log_.write(log_.subscriber, now_, "subscriber disconnected",
                 [&] { return " client=" + session.endpoint.peer + log_field("reason", why_dropped); });
    if (is_in_time || peer->is_deaf) continue;
    why_dropped != nullptr ? close(*peer)
                           : disconnect_subscriber(*peer, "an unfinished reply delays its invalidations");
  }
}

void RespServer::feed_monitors() {
  for (auto next = node_.monitors.begin(); next != node_.monitors.end();) {
    const auto at = next++;
    Peer& peer = *peers_.find(Name::unpack(at->first));
    if (peer.connection.closing() || peer.has_ended) {
      node_.monitors.erase(at);
    } else if (!resp::may_monitor(*node_.access, peer.connection.session().who)) {
      disconnect_subscriber(peer, "its user has lost the permission for MONITOR");
    } else if (!at->second.lines.empty()) {
      if (peer.unwritten == 0) peer.wrote = now_;
      peer.connection.show(at->second)
          ? took(peer)
          : disconnect_subscriber(peer, "it has too many unread lines of MONITOR");
    }
  }
}

// Writes to the sockets. While the total is still above the limit, the slowest subscriber is disconnected.
void RespServer::bound_unread_messages() {
  pushed_bytes_ = 0;
  write();
  std::vector<std::pair<size_t, uint64_t>> unread;  // unread bytes, and the subscriber's packed Name
  size_t total = 0;
  for (const auto& peer : peers_) {
    const size_t bytes = peer && !peer->is_deaf ? peer->connection.unread_message_bytes() : 0;
    if (bytes > 0) unread.emplace_back(bytes, peer->name.packed());
    total += bytes;
  }
  if (total <= limits_.message_bytes_all_max) return;
  std::ranges::sort(unread, std::greater<>());
  for (auto next = unread.begin(); total > limits_.message_bytes_all_max; total -= next++->first) {
    ++node_.subscriptions->counted.disconnected;
    disconnect_subscriber(*peers_.find(Name::unpack(next->second)),
                          "unread messages fill this node's memory for them");
  }
  write();  // This frees the output of the disconnected subscribers.
}

void RespServer::dismiss_forbidden_subscribers() {
  for (const auto& peer : peers_)
    if (peer && !peer->is_deaf && !resp::may_stay_subscribed(*node_.access, peer->connection.session()))
      disconnect_subscriber(*peer, "its user has lost the permission for one of its channels");
}

void RespServer::dismiss_subscribers(const char* why) {
  for (const auto& peer : peers_)
    if (peer && !peer->is_deaf && peer->connection.session().subscriber) disconnect_subscriber(*peer, why);
}

// The client is not told why, because the error would be queued behind all the messages that it has not read.
void RespServer::disconnect_subscriber(Peer& peer, const char* why) {
  log_.write(log_.subscriber, now_, "subscriber disconnected", [&] {
    return " client=" + peer.connection.session().endpoint.peer + log_field("reason", why) +
           " unread_bytes=" + std::to_string(peer.connection.unread_message_bytes());
  });
  peer.connection.stop();
  close(peer);
}

}  // namespace atolldb::region
