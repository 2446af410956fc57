#include "tools/atoll/transfer/redis/socket.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools::migration {
namespace {

constexpr Duration kHandshakeLimit = Duration::seconds(10);
// TCP keepalive detects a dead machine. The machine of a server that is only busy still answers the probes.
constexpr int kDeadPeerMs = 10'000, kKeepAliveSeconds = 2;
constexpr size_t kTransferBytesMax = 64u << 10;

bool await_event(int fd, short event, Instant until) {
  for (;;) {
    pollfd waiting{fd, event, 0};
    const int64_t ms = std::max<int64_t>(0, (until - monotonic_now()).as_millis());
    const int ready = ::poll(&waiting, 1, static_cast<int>(ms));
    if (ready >= 0 || errno != EINTR) return ready != 0;
  }
}

Result<Descriptor> connect_to(const sockaddr* target, socklen_t size, Duration limit) {
  Descriptor descriptor(::socket(target->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  const int fd = descriptor.get();
  int error = descriptor.valid() && ::connect(fd, target, size) == 0 ? 0 : errno;
  if (error == EINPROGRESS) {
    socklen_t error_size = sizeof error;
    error = ETIMEDOUT;
    if (await_event(fd, POLLOUT, monotonic_now() + limit))
      ::getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &error_size);
  }
  if (error != 0) return {Errc::unavailable, std::strerror(error)};
  const auto set = [fd](int level, int name, int value) {
    ::setsockopt(fd, level, name, &value, sizeof value);
  };
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, kKeepAliveSeconds);
  set(IPPROTO_TCP, TCP_KEEPINTVL, kKeepAliveSeconds);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, kDeadPeerMs);
  return descriptor;
}

Result<Descriptor> connect_to_path(const std::string& path, Duration limit) {
  sockaddr_un target{.sun_family = AF_UNIX};
  if (path.size() >= sizeof target.sun_path) return {Errc::invalid, std::strerror(ENAMETOOLONG)};
  path.copy(target.sun_path, path.size());
  return connect_to(reinterpret_cast<const sockaddr*>(&target), sizeof target, limit);
}

Result<Descriptor> connect_to_host(const std::string& host, uint16_t port, Duration limit) {
  const addrinfo hints{.ai_socktype = SOCK_STREAM};
  addrinfo* found = nullptr;
  if (const int error = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found); error != 0)
    return {Errc::unavailable, ::gai_strerror(error)};
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner(found, ::freeaddrinfo);
  for (const addrinfo* target = found;; target = target->ai_next) {
    auto descriptor = connect_to(target->ai_addr, target->ai_addrlen, limit);
    if (descriptor || target->ai_next == nullptr) return descriptor;
  }
}

std::string tls_reason() {
  const unsigned long code = ERR_get_error();
  if (ERR_SYSTEM_ERROR(code)) return std::strerror(ERR_GET_REASON(code));
  const char* const reason = ERR_reason_error_string(code);
  return reason != nullptr ? reason : "unknown TLS error";
}

// The OpenSSL of the release archive knows only Debian's paths, which other distributions do not have.
void trust_system_authorities(SSL_CTX* context) {
  SSL_CTX_set_default_verify_paths(context);
  for (const char* variable : {X509_get_default_cert_file_env(), X509_get_default_cert_dir_env()})
    if (std::getenv(variable) != nullptr) return;
  for (const char* path : {X509_get_default_cert_file(), X509_get_default_cert_dir()})
    if (::access(path, F_OK) == 0) return;
  for (const char* bundle : {"/etc/ssl/certs/ca-certificates.crt",
                             "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/ssl/ca-bundle.pem"})
    if (::access(bundle, R_OK) == 0 && SSL_CTX_load_verify_locations(context, bundle, nullptr) == 1) return;
}

Status load_tls_files(SSL_CTX* context, const TlsFiles& files) {
  const auto failure = [](const char* option, const std::string& path) {
    return Error{Errc::invalid, std::string(option) + ": cannot use " + path + ": " + tls_reason()};
  };
  if (files.authorities.empty())
    trust_system_authorities(context);
  else if (SSL_CTX_load_verify_locations(context, files.authorities.c_str(), nullptr) != 1)
    return failure("--cacert", files.authorities);
  if (files.certificate.empty()) return ok();
  if (SSL_CTX_use_certificate_chain_file(context, files.certificate.c_str()) != 1)
    return failure("--cert", files.certificate);
  const std::string& key = files.key.empty() ? files.certificate : files.key;
  if (SSL_CTX_use_PrivateKey_file(context, key.c_str(), SSL_FILETYPE_PEM) != 1)
    return failure("--cert-key", key);
  return ok();
}

}  // namespace

void Socket::FreeTls::operator()(ssl_st* tls) const { SSL_free(tls); }

template <typename Call>
Result<size_t> Socket::repeat(short event, Duration patience, const Call& call) {
  for (const Instant until = monotonic_now() + patience;;) {
    ERR_clear_error();
    errno = 0;
    const int count = call();
    if (count > 0) return static_cast<size_t>(count);
    const int error = errno, tls_error = tls_ ? SSL_get_error(tls_.get(), count) : SSL_ERROR_NONE;
    if (tls_error == SSL_ERROR_WANT_READ || tls_error == SSL_ERROR_WANT_WRITE) {
      event = tls_error == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT;
    } else if (tls_ || (error != EAGAIN && error != EINTR)) {
      const std::string reason = tls_error == SSL_ERROR_SSL ? tls_reason()
                                 : error != 0               ? std::strerror(error)
                                                            : "the server has closed it";
      is_broken_ = true;
      return {Errc::unavailable, "the connection to " + peer_ + " broke: " + reason};
    }
    if (!await_event(descriptor_.get(), event, until)) return size_t{0};
  }
}

Result<Socket> Socket::connect(const Address& address) {
  auto descriptor = address.host.empty() ? connect_to_path(address.socket_path, address.connect_limit)
                                         : connect_to_host(address.host, address.port, address.connect_limit);
  if (!descriptor)
    return {descriptor.error().code,
            "cannot connect to " + address.text() + ": " + descriptor.error().message};
  Socket connected(std::move(*descriptor), address.text());
  if (Status started = address.uses_tls ? connected.start_tls(address) : ok(); !started)
    return started.error();
  return connected;
}

Status Socket::start_tls(const Address& address) {
  ERR_clear_error();
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_client_method()),
                                                                  SSL_CTX_free);
  if (!context) return {Errc::io, "cannot use TLS: " + tls_reason()};
  SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  SSL_CTX_set_verify(context.get(), SSL_VERIFY_PEER, nullptr);
  if (Status loaded = load_tls_files(context.get(), address.tls); !loaded) return loaded;
  tls_.reset(SSL_new(context.get()));
  SSL* const tls = tls_.get();
  const std::string& name = address.tls.name.empty() ? address.host : address.tls.name;
  const bool is_ready =
      tls != nullptr && SSL_set_fd(tls, descriptor_.get()) == 1 &&
      (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), name.c_str()) == 1 ||
       (SSL_set1_host(tls, name.c_str()) == 1 && SSL_set_tlsext_host_name(tls, name.c_str()) == 1));
  if (!is_ready) return {Errc::io, "cannot use TLS: " + tls_reason()};

  const auto shaken = repeat(POLLIN, kHandshakeLimit, [tls] { return SSL_connect(tls); });
  if (const long verdict = SSL_get_verify_result(tls); verdict != X509_V_OK) {
    const bool has_other_name =
        verdict == X509_V_ERR_HOSTNAME_MISMATCH || verdict == X509_V_ERR_IP_ADDRESS_MISMATCH;
    return {Errc::forbidden, "cannot trust the certificate of " + peer_ + ": " +
                                 X509_verify_cert_error_string(verdict) +
                                 (has_other_name ? "; pass the name that the certificate has with --tls-name"
                                                 : "; --cacert names the certificate authority")};
  }
  if (shaken && *shaken > 0) return ok();
  return {Errc::unavailable,
          (shaken ? peer_ + " does not answer the TLS handshake" : shaken.error().message) +
              "; a server without TLS needs redis:// instead of rediss://"};
}

Status Socket::send(BytesView bytes, Duration patience) {
  while (!bytes.empty()) {
    const size_t size = std::min(bytes.size(), kTransferBytesMax);
    const auto sent = repeat(POLLOUT, patience, [&] {
      return tls_ ? SSL_write(tls_.get(), bytes.data(), static_cast<int>(size))
                  : static_cast<int>(::send(descriptor_.get(), bytes.data(), size, MSG_NOSIGNAL));
    });
    if (!sent) return sent.error();
    if (*sent == 0) return {Errc::unavailable, peer_ + " has stopped reading commands"};
    bytes.remove_prefix(*sent);
  }
  return ok();
}

Result<bool> Socket::receive(Bytes& out, Duration patience) {
  std::array<char, kTransferBytesMax> chunk;
  const auto got = repeat(POLLIN, patience, [&] {
    return tls_ ? SSL_read(tls_.get(), chunk.data(), static_cast<int>(chunk.size()))
                : static_cast<int>(::recv(descriptor_.get(), chunk.data(), chunk.size(), 0));
  });
  if (!got) return got.error();
  out.append(chunk.data(), *got);
  return *got > 0;
}

void Socket::shut_down() const { ::shutdown(descriptor_.get(), SHUT_RDWR); }

}  // namespace atolldb::tools::migration
