#include "tools/atoll/transfer/files/encryption.h"

#include <set>

#include "crdt/base/printable.h"
#include "topology/wording.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kStreamHeaderBytes = crypto_secretstream_xchacha20poly1305_HEADERBYTES;
constexpr size_t kFileKeyBytes = crypto_secretstream_xchacha20poly1305_KEYBYTES;
constexpr size_t kSealedBoxBytes = kFileKeyBytes + crypto_box_SEALBYTES;

const unsigned char* octets_in(BytesView bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}
unsigned char* octets_for(Bytes& bytes) { return reinterpret_cast<unsigned char*>(bytes.data()); }

Error missing_secret_key(const std::string& file, const Seal& seal, const Keyring& keys) {
  Recipients given;
  for (const BackupSecretKey& key : keys) {
    if (seal.key_ids.find(key.public_key.id()) != std::string::npos)
      return {Errc::corrupt, file + " is damaged: its header names the key " + key.public_key.id() +
                                 ", which does not decrypt it"};
    given.push_back(key.public_key);
  }
  return {Errc::forbidden, file + " is encrypted to " + printable(seal.key_ids) +
                               (given.empty() ? "" : ", but --decrypt-with has only " + key_ids_of(given)) +
                               ": pass --decrypt-with FILE, where FILE holds a secret key with such an id"};
}

}  // namespace

std::string key_ids_of(const Recipients& recipients) {
  std::set<std::string> ids;
  for (const BackupPublicKey& key : recipients) ids.insert(key.id());
  return joined(ids);
}

CipherStream CipherStream::create(const Recipients& recipients, Seal& seal) {
  start_sodium();
  std::array<unsigned char, kFileKeyBytes> key{};
  crypto_secretstream_xchacha20poly1305_keygen(key.data());
  seal = {key_ids_of(recipients), Bytes(kStreamHeaderBytes, '\0')};
  CipherStream stream;
  crypto_secretstream_xchacha20poly1305_init_push(&stream.state_, octets_for(seal.boxes), key.data());
  for (const BackupPublicKey& recipient : recipients) {
    Bytes box(kSealedBoxBytes, '\0');
    const int sealed = crypto_box_seal(octets_for(box), key.data(), key.size(), recipient.bytes.data());
    ensure(sealed == 0, "a public key is checked when it is parsed");
    seal.boxes += box;
  }
  sodium_memzero(key.data(), key.size());
  return stream;
}

Result<CipherStream> CipherStream::open(const std::string& file, const Seal& seal, const Keyring& keys) {
  std::array<unsigned char, kFileKeyBytes> key{};
  for (size_t at = kStreamHeaderBytes; at + kSealedBoxBytes <= seal.boxes.size(); at += kSealedBoxBytes)
    for (const BackupSecretKey& own : keys) {
      if (crypto_box_seal_open(key.data(), octets_in(seal.boxes) + at, kSealedBoxBytes,
                               own.public_key.bytes.data(), own.bytes.data()) != 0)
        continue;
      CipherStream stream;
      crypto_secretstream_xchacha20poly1305_init_pull(&stream.state_, octets_in(seal.boxes), key.data());
      sodium_memzero(key.data(), key.size());
      return stream;
    }
  return missing_secret_key(file, seal, keys);
}

CipherStream::~CipherStream() { sodium_memzero(&state_, sizeof state_); }

void CipherStream::bind_to(BytesView header_line) {
  header_hash_.resize(crypto_hash_sha256_BYTES);
  crypto_hash_sha256(octets_for(header_hash_), octets_in(header_line), header_line.size());
}

Bytes CipherStream::encrypt(BytesView message, BytesView context) {
  const Bytes bound = header_hash_ + Bytes(context);
  Bytes encrypted(message.size() + kBytesAddedToMessage, '\0');
  // After a rekeying, the memory of a running follower no longer holds the key of the earlier messages.
  crypto_secretstream_xchacha20poly1305_push(&state_, octets_for(encrypted), nullptr, octets_in(message),
                                             message.size(), octets_in(bound), bound.size(),
                                             crypto_secretstream_xchacha20poly1305_TAG_REKEY);
  return encrypted;
}

std::optional<Bytes> CipherStream::decrypt(BytesView encrypted, BytesView context) {
  if (encrypted.size() < kBytesAddedToMessage) return std::nullopt;
  const Bytes bound = header_hash_ + Bytes(context);
  Bytes message(encrypted.size() - kBytesAddedToMessage, '\0');
  if (crypto_secretstream_xchacha20poly1305_pull(&state_, octets_for(message), nullptr, nullptr,
                                                 octets_in(encrypted), encrypted.size(), octets_in(bound),
                                                 bound.size()) != 0)
    return std::nullopt;
  return message;
}

ScratchCipher::ScratchCipher() {
  start_sodium();
  crypto_stream_chacha20_keygen(key_.data());
}

void ScratchCipher::apply(uint64_t offset, Bytes& bytes) const {
  constexpr size_t kCipherBlockBytes = 64;
  constexpr std::array<unsigned char, crypto_stream_chacha20_NONCEBYTES> kNonce{};
  const size_t padding = offset % kCipherBlockBytes;
  bytes.insert(0, padding, '\0');
  crypto_stream_chacha20_xor_ic(octets_for(bytes), octets_in(bytes), bytes.size(), kNonce.data(),
                                offset / kCipherBlockBytes, key_.data());
  bytes.erase(0, padding);
}

}  // namespace atolldb::tools::backup
