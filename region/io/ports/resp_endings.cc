// Ends the connections of Redis clients. A client that is gone gets no replies, but the commands that it has
// sent completely are carried out, as in Redis, and a transaction that has begun is finished. The exceptions
// are a command that waits for its user's rate limit, and a blocking pop. These are dropped together with all
// later commands.

#include <sys/socket.h>

#include <algorithm>

#include "region/io/log/log_line.h"
#include "region/io/net/client_socket.h"
#include "region/io/ports/resp_server.h"

namespace atolldb::region {

namespace {
constexpr Duration kTlsRestsAfter = Duration::seconds(1);
// A stopping node finishes its transactions, but waits only this long for a client that does not read.
constexpr Duration kUnreadWhileStopping = Duration::seconds(2);
// A stopping node waits this long for the ends of pipelines. A shared connection may never fall silent.
constexpr Duration kPipelinesWhileStopping = Duration::seconds(5);
// The rest of a longer pipeline is then answered with errors, for at most this long.
constexpr Duration kRefusalsWhileStopping = Duration::seconds(3);
// A retransmission or the client's other threads can delay a piece of a large pipeline. The last replies wait
// as long, so this must stay below the usual timeouts of clients.
constexpr Duration kLargePipelineGapMax = Duration::millis(500);
// A rate-limited client that has closed its sending side may still wait for replies, or may have timed out
// and gone. Its connection is ended if its next command would have to wait longer than this.
constexpr Duration kSlowedAfterEndMax = Duration::seconds(2);

bool listens_silently(const resp::Session& session, const resp::Node& node) {
  if (node.monitors.contains(session.endpoint.handle)) return true;
  return session.tracking && (session.tracking->is_on() || session.tracking->cache.is_target);
}

std::string seconds_of(Duration duration) { return std::to_string(duration.as_millis() / 1000); }
}  // namespace

// A client that has closed its sending side may still wait for the replies, as `printf ... | nc` does.
void RespServer::end_reading(Peer& peer, ssize_t result) {
  if (result != 0 || peer.left || peer.is_deaf) return close(peer);
  peer.has_ended = true;
  if (!watch(peer)) return close(peer);
  peer.connection.end_input();
  took(peer);
}

// Discards the output after a failed write. Reading continues, because the kernel may still hold commands.
void RespServer::drop_output(Peer& peer) {
  peer.is_deaf = true;
  const std::vector<Bytes> output = peer.connection.take_output();
  if (peer.relayed) peer.relayed->append(output);
  peer.writing.clear();
  peer.written = peer.unwritten = 0;
  peer.waiting_to_write = false;
  peer.connection.set_unwritten(0, false, peer.asked);
  took(peer);
  if (peer.connection.finished() || (peer.is_open() && (peer.has_ended || !watch(peer)))) close(peer);
}

// Closing a socket with unread input resets the connection, and the client would lose its unread replies.
// This function therefore closes only the sending side, and discards further input.
void RespServer::leave(Peer& peer) {
  if (peer.left) return;
  peer.left = now_;
  if (peer.tls) {  // The socket has room for these few bytes, because all other output has left.
    peer.tls->end();
    const Bytes& last = peer.tls->output();
    static_cast<void>(::send(peer.fd, last.data(), last.size(), MSG_DONTWAIT | MSG_NOSIGNAL));
  }
  if (peer.has_ended || ::shutdown(peer.fd, SHUT_WR) != 0) close(peer);
}

// Sends the replies of the commands in flight, and then the reason as an error. Further input is discarded.
void RespServer::end(Peer& peer, const std::string& why) {
  log_.write(log_.ended, now_, "client connection ended", [&] {
    return " client=" + peer.connection.session().endpoint.peer + log_field("reason", why) +
           " unread_bytes=" + std::to_string(peer.output_bytes);
  });
  peer.wrote = now_;
  peer.connection.end("ERR " + why);
  took(peer);
}

// Closes the socket. The Peer object stays until the connection has finished its commands.
void RespServer::close(Peer& peer) {
  if (peer.polled) end_polls(peer);
  if (peer.is_open()) {
    peers_.close_socket(peer);
    peer.watched = 0;
    peer.has_ended = peer.is_deaf = true;
    peer.waiting_to_write = false;
    peer.connection.end_input();
    if (!node_.access->knows(peer.connection.session().who)) peer.connection.stop();
  }
  note_slowed(peer);
  if (!peer.connection.finished()) return queue(peer);
  if (peer.relayed) end_relay(peer);
  input_.count(peer, 0);
  output_bytes_ -= peer.output_bytes;
  node_.room->set_unread(output_bytes_);
  node_.monitors.erase(peer.name.packed());
  peers_.remove(peer.name.number);
}

void RespServer::look_after(Peer& peer) {
  if (peer.tls && now_ - peer.heard > kTlsRestsAfter) peer.tls->rest();
  if (!is_welcome(peer)) {  // As in Redis, no error is sent, because client libraries would misread it.
    peer.connection.stop();
    return took(peer);
  }
  if (const auto& until = peer.connection.slowed_until();
      until && *until - now_ > kSlowedAfterEndMax && peer.sends_no_more())
    return end(
        peer,
        "the client closed the connection while its user was over a rate limit: the remaining commands "
        "were not carried out; keep the connection open until all replies have arrived");
  if (peer.connection.is_waiting()) {
    peer.heard = now_;  // The time for which a client waits for an item is not idle time.
    if (peer.sends_no_more()) peer.connection.end_input();
    took(peer);
  }
  const bool holds_up_stop =
      draining_ && peer.unwritten > 0 && (peer.connection.is_half_done() || peer.connection.holds_replies());
  if (holds_up_stop && now_ - peer.wrote > kUnreadWhileStopping) return close(peer);
  if (peer.left) {
    if (now_ - *peer.left > limits_.leave_max) close(peer);
  } else if (peer.unwritten > 0) {
    if (now_ - peer.wrote > limits_.unread_max) peer.wrote = std::max(peer.wrote, last_transmission(peer.fd));
    if (now_ - peer.wrote <= limits_.unread_max) return;
    // A client whose connection is already closing gets more time as long as it is still sending.
    if (peer.connection.closing() && now_ - peer.heard <= limits_.unread_max) return;
    if (peer.connection.closing()) return close(peer);
    end(peer,
        "the client did not read its answers for " + seconds_of(limits_.unread_max) +
            " s: commands behind them were not carried out; read while you write, or send fewer at once");
  } else if (!peer.connection.has_output() && peer.connection.is_half_sent()) {
    if (now_ - peer.heard <= limits_.half_sent_max) return;
    if (peer.paused && peer.readable_bytes() > 0) return;  // The server is the one that is not reading.
    end(peer, "the rest of a command did not come for " + seconds_of(limits_.half_sent_max) + " s");
  } else if (!peer.connection.has_output() && peer.connection.idle() &&
             !listens_silently(peer.connection.session(), node_) && now_ - peer.heard > limits_.idle_max) {
    leave(peer);
  }
}

void RespServer::begin_drain() {
  draining_ = true;
  pipelines_until_.reset();
  for (const auto& peer : peers_) {
    if (!peer || peer->relayed || peer->connection.closing()) continue;
    peer->connection.stop();
    took(*peer);
  }
}

void RespServer::drain_after_pipelines(Instant now) {
  if (std::exchange(draining_, true)) return;
  now_ = now;
  pipelines_until_ = now + kPipelinesWhileStopping + kRefusalsWhileStopping;
  stop_finished_pipelines();
}

void RespServer::stop_finished_pipelines() {
  if (pipelines_until_ <= now_) return begin_drain();
  const bool is_overdue = pipelines_until_ <= now_ + kRefusalsWhileStopping;
  bool are_all_stopped = true;
  for (const auto& peer : peers_) {
    if (!peer || peer->relayed || peer->connection.closing()) continue;
    resp::Connection& connection = peer->connection;
    const Duration gap = connection.is_in_large_write() ? kLargePipelineGapMax : kPipelineGapMax;
    const bool is_finished =
        connection.idle() && now_ - peer->heard >= gap && (!peer->is_open() || peer->readable_bytes() == 0);
    if (is_finished || connection.session().subscriber) {
      connection.stop();
      took(*peer);
    } else if (is_overdue || connection.is_waiting()) {
      connection.interrupt();
      took(*peer);
    }
    are_all_stopped = are_all_stopped && connection.closing();
  }
  if (are_all_stopped) pipelines_until_.reset();
}

void RespServer::end_drain() {
  draining_ = false;
  redirecting_.reset();
  pipelines_until_.reset();
  for (const auto& peer : peers_) {
    if (!peer) continue;
    if (peer->connection.is_interrupted()) peer->connection.stop();
    took(*peer);
  }
}

// A reply that has waited for other regions may carry removed data, so the node stays until it is written.
bool RespServer::is_finishing() const {
  const auto is_half_done = [](const auto& peer) {
    return peer && (peer->relayed || peer->is_suspended || peer->connection.is_half_done() ||
                    (peer->connection.holds_replies() && peer->is_open() &&
                     (peer->unwritten > 0 || peer->connection.has_output())));
  };
  return pipelines_until_ || has_requests() || std::ranges::any_of(peers_, is_half_done);
}

}  // namespace atolldb::region
