#include "region/io/config/token_key.h"

#include <fcntl.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zmq.h>

#include <cerrno>
#include <cstring>

#include "crdt/base/big_endian.h"
#include "crdt/base/edited_line.h"
#include "crdt/base/ensure.h"
#include "crdt/encoding/digest.h"
#include "region/io/config/hmac.h"
#include "region/io/config/secret_file.h"
#include "region/io/os/descriptor.h"
#include "storage/files/error_reason.h"
#include "topology/names.h"

namespace atolldb::region {
namespace {

constexpr size_t kSecretBytesMin = 32, kSecretBytesMax = 4096;
// A token does not name its secret, so a node cannot tell another secret's token from an altered one.
constexpr const char* kRefusalWithSecret =
    "token: found one that does not match this node's token.key. Either its node has another token.key or "
    "none, "
    "which `atoll status` shows, or no node of this cluster has made it; begin a new session";
constexpr const char* kRefusalWithoutSecret =
    "token: this node has no token.key, and cannot verify the tokens of nodes that have one; `atoll status` "
    "names them. If there are none, no node of this cluster has made this token; begin a new session";

BytesView bytes_of(const std::array<unsigned char, 32>& array) {
  return {reinterpret_cast<const char*>(array.data()), array.size()};
}

// Quotes are part of a secret that would be too short without them.
BytesView secret_of(BytesView text) {
  const BytesView line = edited_line(text);
  return line.size() < kSecretBytesMin ? without_blanks(without_mark(text)) : line;
}

std::string why_no_secret(BytesView text, size_t size) {
  const std::string cause = size < kSecretBytesMin || size > kSecretBytesMax ? "" : cause_of_damage(text);
  return cause.empty() ? std::to_string(size) + " bytes that are no token secret" : cause;
}

}  // namespace

TokenKey::TokenKey(const topology::Topology& topology, BytesView secret)
    : regions_(topology.regions.size()), has_secret_(!secret.empty()) {
  Bytes message = "atoll token key 1\n" + topology.cluster + "\n";
  append_big_endian(message, topology.placement.seed.k0, 8);
  append_big_endian(message, topology.placement.seed.k1, 8);
  key_ = hmac(secret, message);
}

std::array<char, TokenPiece::kMacBytes> TokenKey::mac_of(const SeenIn& seen) const {
  Bytes message;
  message.push_back(static_cast<char>(kTokenVersion));
  append_big_endian(message, raw(seen.region), 2);
  append_big_endian(message, seen.stamp, 8);
  const auto whole = hmac(bytes_of(key_), message);
  std::array<char, TokenPiece::kMacBytes> out{};
  std::memcpy(out.data(), whole.data(), out.size());
  return out;
}

std::string TokenKey::fingerprint() const {
  if (!has_secret_) return {};
  const auto mac = hmac(bytes_of(key_), "fingerprint");
  return crdt::to_hex({read_big_endian(bytes_of(mac).substr(0, 8)), 0}).substr(0, 8);
}

std::string TokenKey::cluster_secret_key() const {
  if (!has_secret_) return {};
  const auto key = hmac(bytes_of(key_), "atoll cluster key 1");
  std::array<char, topology::kPublicKeyBytes + 1> text{};
  return zmq_z85_encode(text.data(), key.data(), key.size());
}

std::string TokenKey::cluster_public_key() const {
  if (!has_secret_) return {};
  std::array<char, topology::kPublicKeyBytes + 1> text{};
  ensure(zmq_curve_public(text.data(), cluster_secret_key().c_str()) == 0, "libzmq has CURVE");
  return text.data();
}

Bytes TokenKey::make(const Seen& seen) const {
  std::vector<std::array<char, TokenPiece::kMacBytes>> macs;
  std::vector<TokenPiece> pieces;
  macs.reserve(seen.size());
  for (const SeenIn& one : seen) {
    macs.push_back(mac_of(one));
    pieces.push_back({one, BytesView(macs.back().data(), macs.back().size())});
  }
  return format_token(pieces);
}

Result<Seen> TokenKey::open(BytesView token) const {
  const auto pieces = parse_token(token);
  if (!pieces) return pieces.error();
  Seen out;
  for (const TokenPiece& piece : *pieces) {
    const auto mac = mac_of(piece.seen);
    if (CRYPTO_memcmp(mac.data(), piece.mac.data(), mac.size()) != 0)
      return {Errc::corrupt, has_secret_ ? kRefusalWithSecret : kRefusalWithoutSecret};
    if (raw(piece.seen.region) >= regions_)
      return {Errc::invalid, "token: found region number " + std::to_string(raw(piece.seen.region)) +
                                 ", but the topology has " + std::to_string(regions_) + " regions"};
    out.push_back(piece.seen);
  }
  return out;
}

Result<TokenSecret> read_token_secret(const std::string& path) {
  Bytes buffer(kSecretBytesMax + 1, '\0');
  const Descriptor fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!fd.valid() && errno == ENOENT) return TokenSecret{};
  const ssize_t size = fd.valid() ? ::read(fd.get(), buffer.data(), buffer.size()) : -1;
  struct stat info {};
  if (size < 0 || ::fstat(fd.get(), &info) != 0)
    return {Errc::io, "the token secret " + path + " cannot be read: " + storage::reason_of(errno)};
  buffer.resize(static_cast<size_t>(size));
  const Bytes secret(secret_of(buffer));
  const bool is_line = secret.find('\n') == Bytes::npos && secret.find('\0') == Bytes::npos;
  if (secret.size() < kSecretBytesMin || secret.size() > kSecretBytesMax || !is_line)
    return {Errc::invalid, path + ": found " + why_no_secret(buffer, secret.size()) +
                               ", expected one line of " + std::to_string(kSecretBytesMin) + " to " +
                               std::to_string(kSecretBytesMax) +
                               " characters, the same on every node of the cluster"};
  return TokenSecret{secret, is_readable_by_others(info)};
}

}  // namespace atolldb::region
