#include "tools/atoll/connect/credential.h"

#include <sodium.h>
#include <zmq.h>

#include <algorithm>
#include <array>

#include "crdt/base/edited_line.h"
#include "topology/names.h"

namespace atolldb::tools {
namespace {

constexpr char kCredentialVersion = 1;
constexpr size_t kRawKeyBytes = 32, kCredentialCheckBytes = 4;
constexpr int kCredentialAlphabet = sodium_base64_VARIANT_URLSAFE_NO_PADDING;
constexpr std::array kCredentialKinds{kUserCredential, kJoinToken};

uint8_t* raw_bytes(Bytes& bytes) { return reinterpret_cast<uint8_t*>(bytes.data()); }

Bytes key_from_z85(const std::string& text) {
  ensure(topology::is_public_key(text), "the keys of a credential were checked");
  Bytes key(kRawKeyBytes, '\0');
  zmq_z85_decode(raw_bytes(key), text.c_str());
  return key;
}

std::string key_to_z85(Bytes key) {
  std::array<char, topology::kPublicKeyBytes + 1> text{};
  return zmq_z85_encode(text.data(), raw_bytes(key), key.size());
}

// The checksum tells a line that was damaged in copying from a key that the cluster refuses.
Bytes credential_checksum(Bytes content) {
  Bytes hash(crypto_hash_sha256_BYTES, '\0');
  crypto_hash_sha256(raw_bytes(hash), raw_bytes(content), content.size());
  return hash.substr(0, kCredentialCheckBytes);
}

Error wrong_credential(std::string_view found, const CredentialKind& kind) {
  return {Errc::invalid, "found " + std::string(found) + ", expected " + std::string(kind.name) +
                             ": the whole line that begins with \"" + std::string(kind.prefix) + "\", as `" +
                             std::string(kind.printed_by) + "` prints it"};
}

}  // namespace

std::string format_credential(const Credential& credential, const CredentialKind& kind) {
  const std::string head = std::string(kind.prefix) + credential.cluster + ":";
  Bytes body = kCredentialVersion + key_from_z85(credential.cluster_key) +
               key_from_z85(credential.secret_key) + credential.extra;
  body += credential_checksum(head + body);
  std::string text(sodium_base64_encoded_len(body.size(), kCredentialAlphabet), '\0');
  return head +
         sodium_bin2base64(text.data(), text.size(), raw_bytes(body), body.size(), kCredentialAlphabet);
}

Result<Credential> parse_credential(std::string_view text, const CredentialKind& kind) {
  text = edited_line(text);
  if (!text.starts_with(kind.prefix)) {
    for (const CredentialKind& other : kCredentialKinds)
      if (text.starts_with(other.prefix)) return wrong_credential(other.name, kind);
    return wrong_credential(text.empty() ? "nothing" : "other text", kind);
  }
  const Error damaged = wrong_credential("an incomplete or altered line", kind);
  const std::string head(text.substr(0, text.rfind(':') + 1));
  const std::string cluster = head.substr(kind.prefix.size(), head.size() - kind.prefix.size() - 1);
  text.remove_prefix(head.size());
  Bytes body(text.size(), '\0');
  size_t size = 0;
  if (sodium_base642bin(raw_bytes(body), body.size(), text.data(), text.size(), nullptr, &size, nullptr,
                        kCredentialAlphabet) != 0 ||
      size < 1 + 2 * kRawKeyBytes + kCredentialCheckBytes || !topology::is_name(cluster))
    return damaged;
  const Bytes checksum = body.substr(size - kCredentialCheckBytes, kCredentialCheckBytes);
  body.resize(size - kCredentialCheckBytes);
  if (checksum != credential_checksum(head + body)) return damaged;
  if (body.front() != kCredentialVersion)
    return {Errc::version, "found " + std::string(kind.name) + " of a later version: upgrade this program"};
  return Credential{cluster, key_to_z85(body.substr(1, kRawKeyBytes)),
                    key_to_z85(body.substr(1 + kRawKeyBytes, kRawKeyBytes)),
                    body.substr(1 + 2 * kRawKeyBytes)};
}

bool holds_credential(std::string_view text) {
  return std::ranges::any_of(kCredentialKinds, [text](const CredentialKind& kind) {
    const size_t at = text.find(kind.prefix);
    return at != std::string_view::npos && parse_credential(text.substr(at), kind);
  });
}

}  // namespace atolldb::tools
