// How the port for Redis clients applies the users file: authentication, rate limits and admission.

#include <ctime>

#include "region/io/log/log_line.h"
#include "region/io/net/client_socket.h"
#include "region/io/ports/resp_server.h"
#include "region/io/security/access_rules.h"
#include "region/resp/commands/commands_client.h"

namespace atolldb::region {

namespace {
constexpr Duration kSignIn = Duration::seconds(10);
}  // namespace

void RespServer::set_access(std::shared_ptr<const Access> access, bool awaits_users) {
  node_.access = std::move(access);
  node_.awaits_users = awaits_users;
  if (handshakes_) handshakes_->ask_for_certificates(node_.access->knows_certificates());
  resume_slowed(Instant::never());  // The new file may have raised the users' rate limits.
  dismiss_forbidden_subscribers();
}

// Updates the connection's entry in `slowed_`. If a rate-limited client is gone, its waiting commands are
// dropped. Such connections would otherwise pile up, and their late writes would replace newer values.
void RespServer::note_slowed(Peer& peer) {
  if (peer.connection.slowed_until() && peer.is_deaf) peer.connection.stop();
  const std::optional<Instant> until = peer.connection.resumes_at();
  if (peer.slowed && (*peer.slowed)->first != until) slowed_.erase(*std::exchange(peer.slowed, std::nullopt));
  if (until && !peer.slowed) peer.slowed = slowed_.emplace(*until, peer.name);
}

// A connection that has to wait again is listed again, and is not resumed twice by one call.
void RespServer::resume_slowed(Instant until) {
  set_now(now_);
  std::vector<Name> due;
  for (; !slowed_.empty() && slowed_.begin()->first <= until; slowed_.erase(slowed_.begin()))
    due.push_back(slowed_.begin()->second);
  for (const Name& name : due) {
    Peer* peer = peers_.find(name);
    if (peer == nullptr) continue;
    peer->slowed.reset();
    peer->heard = now_;  // The wait for the rate limit does not count as idle time.
    peer->connection.resume(peer->asked);
    took(*peer);
  }
}

// TLS handshakes count as connections. At the limit, a new connection replaces a connection that is already
// half closed, or else the oldest unauthenticated connection, or else the oldest handshake.
bool RespServer::make_room() {
  const auto is_at_limit = [this] {
    return peers_.open_count() + (handshakes_ ? handshakes_->count() : 0) >= limits_.connections_max;
  };
  if (peers_.closed_count() >= limits_.connections_max) return false;
  if (!is_at_limit()) return true;
  Peer* oldest = nullptr;
  for (const auto& peer : peers_) {
    if (!peer || !peer->is_open()) continue;
    // A half-closed connection goes first, because its client cannot be told from a client that is gone.
    if (peer->has_ended || peer->left) return close(*peer), true;
    const resp::Session& session = peer->connection.session();
    if (!node_.access->knows(session.who) &&
        (oldest == nullptr || session.since < oldest->connection.session().since))
      oldest = peer.get();
  }
  if (oldest != nullptr) return close(*oldest), true;
  return handshakes_ && handshakes_->end_oldest();
}

bool RespServer::may_come(const resp::Endpoint& endpoint) const {
  return endpoint.encrypted || node_.access->takes_far_plain() || is_local(endpoint.peer, endpoint.local);
}

// Returns why an open connection must end, or an empty string if it may stay.
std::string RespServer::why_unwelcome(const Peer& peer) const {
  const resp::Session& session = peer.connection.session();
  if (peer.begun && !may_come(session.endpoint))
    return "unencrypted connections are taken from the node's own machine only";
  if (session.who == peer.certified && peer.certificate.has_expired(std::time(nullptr)))
    return "the certificate that this connection authenticated with has expired";
  if (node_.access->knows(session.who)) return "";
  if (session.who.number != 0)
    return "the credential that authenticated this connection was removed or has expired";
  return now_ - session.since > kSignIn && !session.endpoint.admits_anybody
             ? "the client did not authenticate within 10 s"
             : "";
}

// Returns whether the connection may stay, and runs once a second. It logs dismissed clients, and clients
// that still rely on the user `default`, because an operator has to find them before removing that user.
bool RespServer::is_welcome(const Peer& peer) {
  const resp::Session& session = peer.connection.session();
  if (node_.access->is_open() || session.closing) return true;
  const std::string why = why_unwelcome(peer);
  if (!why.empty()) {
    log_.write(log_.ended, now_, "client dismissed",
               [&] { return " client=" + session.endpoint.peer + log_field("reason", why); });
  } else if (session.is_default && session.who == Who{} && !session.endpoint.admits_anybody) {
    const auto client = [&] { return " client=" + session.endpoint.peer; };
    log_.write(log_.anonymous, now_, "a client does not sign in", client, LogLevel::info);
  }
  return why.empty();
}

// As in Redis, ACL LOG omits the commands of clients that have yet to authenticate.
void RespServer::note_refused(const resp::Session& session, BytesView command, const resp::Denial& denial) {
  const User* user = node_.access->user_of(session.who);
  if (user != nullptr || session.endpoint.admits_anybody)
    node_.acl_log->add(denial, user != nullptr ? BytesView(user->name) : BytesView(kDefaultUser),
                       resp::describe_client(node_, session, command), node_.wall_us() / 1000);
  log_.write(log_.forbidden, now_, "command refused", [&] {
    return log_field("user", user != nullptr ? user->name : "") + " command=" + Bytes(command) +
           " client=" + session.endpoint.peer;
  });
}

// The text log names neither the user nor the password, because people type one where the other belongs.
std::optional<Who> RespServer::sign_in(const resp::Session& session, BytesView user, BytesView password) {
  const auto who = node_.access->sign_in(user, password_secret(password));
  if (who || node_.awaits_users) return who;
  node_.acl_log->add({"auth", "toplevel", "AUTH"}, user, resp::describe_client(node_, session, "auth"),
                     node_.wall_us() / 1000);
  log_.write(log_.wrong_password, now_, "wrong name or password",
             [&] { return " client=" + session.endpoint.peer; });
  return std::nullopt;
}

}  // namespace atolldb::region
