// The encrypted connections of Redis clients. They use the same port as unencrypted connections, and are
// recognized by their first byte.

#include <fcntl.h>
#include <sys/socket.h>

#include <array>
#include <ctime>

#include "region/io/net/client_socket.h"
#include "region/io/ports/resp_server.h"

namespace atolldb::region {

namespace {
constexpr BytesView kFarAway =
    "-DENIED unencrypted connections are taken from the node's own machine only\r\n";
}  // namespace

void RespServer::encrypt(TlsFiles& files) {
  handshakes_ = std::make_unique<Handshakes>(files, TlsDoor::resp, node_.name, log_.events);
  handshakes_->ask_for_certificates(node_.access->knows_certificates());
  ensure_epoll_ctl(epoll_, EPOLL_CTL_ADD, handshakes_->fd(), {EPOLLIN, {.u64 = kHandshakes}});
}

// Returns false if the Peer was closed, because its socket went to the TLS handshake thread, or because this
// client may not connect without encryption.
bool RespServer::begins_plain(Peer& peer, BytesView first) {
  const resp::Endpoint& endpoint = peer.connection.session().endpoint;
  if (handshakes_ && first.front() == kHandshakeByte) {
    // Closing peer.fd does not unregister the socket while its duplicate is open, so it is removed here.
    try_epoll_ctl(epoll_, EPOLL_CTL_DEL, peer.fd);
    const int fd = ::fcntl(peer.fd, F_DUPFD_CLOEXEC, 0);
    if (fd >= 0) handshakes_->begin(fd, endpoint.peer, first);
  } else if (may_come(endpoint)) {
    return true;
  } else {
    static_cast<void>(::send(peer.fd, kFarAway.data(), kFarAway.size(), MSG_DONTWAIT | MSG_NOSIGNAL));
    let_answers_arrive({peer.fd}, Duration{});
  }
  close(peer);
  return false;
}

void RespServer::take_agreed() {
  for (Handshakes::Agreed& one : handshakes_->take()) {
    Peer* peer = welcome(one.fd, one.from, std::move(one.stream));
    if (peer == nullptr) continue;
    if (const auto who =
            node_.access->who_has(kCertificateSecret, one.certificate.digest_at(std::time(nullptr)))) {
      peer->connection.sign_in(*who);
      peer->certificate = std::move(one.certificate);
      peer->certified = *who;
    }
    if (one.first.empty()) continue;
    peer->connection.receive(one.first, peer->asked);
    took(*peer);
  }
}

// No event reports the plain text that remains in the TLS stream, so this function takes all of it.
void RespServer::take_encrypted(Peer& peer, BytesView bytes) {
  peer.tls->receive(bytes);
  std::array<char, TlsStream::kReadMax> plain;
  for (size_t size = 1; size > 0 && peer.tls->may_have_more();) {
    size = peer.tls->read(plain.data(), plain.size());
    if (size > 0) peer.connection.receive({plain.data(), size}, peer.asked);
  }
  if (!peer.tls->output().empty()) {  // TLS has a message of its own to send, as after a key update.
    peer.unwritten += peer.tls->output().size();
    peer.writing.push_back(std::exchange(peer.tls->output(), {}));
    queue(peer);
  }
  if (peer.tls->has_ended() || peer.tls->has_failed()) peer.connection.end_input();
}

}  // namespace atolldb::region
