#include "region/io/net/zmtp_curve.h"

#include <sodium.h>
#include <zmq.h>

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"
#include "wan/io/curve_keys.h"

namespace atolldb::region {
namespace {

constexpr size_t kBoxKeyBytes = 32, kBoxMacBytes = crypto_box_MACBYTES;
constexpr size_t kShortNonceBytes = 8, kLongNonceBytes = 16, kCookieBytes = 96;

const unsigned char* octets(BytesView bytes) { return reinterpret_cast<const unsigned char*>(bytes.data()); }
unsigned char* octets_at(Bytes& bytes, size_t at) {
  return reinterpret_cast<unsigned char*>(bytes.data() + at);
}
BytesView view_of(const CurveKeys::Key& key) {
  return {reinterpret_cast<const char*>(key.data()), key.size()};
}

// Takes the next field off a command whose length has been checked.
BytesView take_field(BytesView& command, size_t bytes) {
  const BytesView field = command.substr(0, bytes);
  command.remove_prefix(bytes);
  return field;
}

Bytes random_octets(size_t count) {
  Bytes out(count, '\0');
  randombytes_buf(out.data(), count);
  return out;
}

using BoxNonce = std::array<unsigned char, crypto_box_NONCEBYTES>;

BoxNonce box_nonce(BytesView prefix, BytesView rest) {
  BoxNonce nonce{};
  ensure(prefix.size() + rest.size() == nonce.size(), "a nonce has 24 bytes");
  std::ranges::copy(rest, std::ranges::copy(prefix, nonce.begin()).out);
  return nonce;
}

std::optional<Bytes> open_box(BytesView box, const BoxNonce& nonce, BytesView sender, const CurveKeys& own) {
  Bytes plain(box.size() - kBoxMacBytes, '\0');
  if (crypto_box_open_easy(octets_at(plain, 0), octets(box), box.size(), nonce.data(), octets(sender),
                           own.secret_key.data()) != 0)
    return std::nullopt;
  return plain;
}

}  // namespace

CurveKeys::CurveKeys(const std::string& secret_z85) {
  ensure(sodium_init() >= 0, "libsodium has a source of random bytes");
  ensure(secret_z85.size() == wan::kCurveKeyCharacters &&
             zmq_z85_decode(secret_key.data(), secret_z85.c_str()) != nullptr &&
             crypto_scalarmult_base(public_key.data(), secret_key.data()) == 0,
         "a node's secret key was checked");
}

CurveKeys::~CurveKeys() { sodium_memzero(secret_key.data(), secret_key.size()); }
CurveServer::~CurveServer() { sodium_memzero(shared_.data(), shared_.size()); }

// A client's nonces rise, so a command that is replayed is refused.
bool CurveServer::is_fresh(BytesView short_nonce) {
  const uint64_t nonce = read_big_endian(short_nonce);
  if (nonce <= client_nonce_) return false;
  client_nonce_ = nonce;
  return true;
}

std::optional<Bytes> CurveServer::welcome(BytesView hello, const CurveKeys& permanent) {
  constexpr BytesView kNameAndVersion{"\5HELLO\1\0", 8};
  constexpr size_t kHelloBytes = 200, kPaddingBytes = 72;
  if (hello.size() != kHelloBytes || !hello.starts_with(kNameAndVersion)) return std::nullopt;
  hello.remove_prefix(kNameAndVersion.size() + kPaddingBytes);
  const BytesView client = take_field(hello, kBoxKeyBytes), short_nonce = take_field(hello, kShortNonceBytes);
  if (!open_box(hello, box_nonce("CurveZMQHELLO---", short_nonce), client, permanent)) return std::nullopt;
  permanent_public_ = permanent.public_key;
  client_nonce_ = read_big_endian(short_nonce);
  std::ranges::copy(client, client_transient_.begin());
  crypto_box_keypair(transient_.public_key.data(), transient_.secret_key.data());
  if (crypto_box_beforenm(shared_.data(), client_transient_.data(), transient_.secret_key.data()) != 0)
    return std::nullopt;
  cookie_ = random_octets(kCookieBytes);

  const Bytes long_nonce = random_octets(kLongNonceBytes),
              plain = Bytes(view_of(transient_.public_key)) + cookie_;
  Bytes out = "\7WELCOME" + long_nonce;
  const size_t at = out.size();
  out.resize(at + kBoxMacBytes + plain.size());
  if (crypto_box_easy(octets_at(out, at), octets(plain), plain.size(),
                      box_nonce("WELCOME-", long_nonce).data(), client_transient_.data(),
                      permanent.secret_key.data()) != 0)
    return std::nullopt;
  return out;
}

std::optional<CurveServer::Client> CurveServer::accept(BytesView initiate) {
  constexpr BytesView kName = "\10INITIATE";
  constexpr size_t kVouchBytes = kBoxMacBytes + 2 * kBoxKeyBytes;
  constexpr size_t kLeastBytes = kName.size() + kCookieBytes + kShortNonceBytes + kBoxMacBytes +
                                 kBoxKeyBytes + kLongNonceBytes + kVouchBytes;
  if (initiate.size() < kLeastBytes || take_field(initiate, kName.size()) != kName) return std::nullopt;
  if (take_field(initiate, kCookieBytes) != cookie_) return std::nullopt;
  const BytesView short_nonce = take_field(initiate, kShortNonceBytes);
  const auto plain =
      open_box(initiate, box_nonce("CurveZMQINITIATE", short_nonce), view_of(client_transient_), transient_);
  if (!plain || !is_fresh(short_nonce)) return std::nullopt;

  // The vouch binds the client's permanent key to this connection and to this server.
  BytesView rest = *plain;
  const BytesView client = take_field(rest, kBoxKeyBytes), long_nonce = take_field(rest, kLongNonceBytes);
  const auto vouch =
      open_box(take_field(rest, kVouchBytes), box_nonce("VOUCH---", long_nonce), client, transient_);
  if (vouch != Bytes(view_of(client_transient_)).append(view_of(permanent_public_))) return std::nullopt;
  transient_ = {};
  return Client{wan::key_text(client), Bytes(rest)};
}

// Appends the next short nonce, and a box that holds `head` and `content`.
void CurveServer::append_box(BytesView nonce_prefix, BytesView head, BytesView content, Bytes& out) {
  append_big_endian(out, next_nonce_++, kShortNonceBytes);
  const BoxNonce nonce = box_nonce(nonce_prefix, BytesView(out).substr(out.size() - kShortNonceBytes));
  const size_t mac = out.size(), text = mac + kBoxMacBytes;
  out.append(kBoxMacBytes, '\0').append(head).append(content);
  ensure(crypto_box_detached_afternm(octets_at(out, text), octets_at(out, mac), octets_at(out, text),
                                     out.size() - text, nonce.data(), shared_.data()) == 0,
         "libsodium encrypts a frame");
}

Bytes CurveServer::ready(BytesView metadata) {
  Bytes out = "\5READY";
  append_box("CurveZMQREADY---", {}, metadata, out);
  return out;
}

void CurveServer::seal(uint8_t flags, BytesView content, Bytes& out) {
  const char head = static_cast<char>(flags);
  out += "\7MESSAGE";
  append_box("CurveZMQMESSAGES", {&head, 1}, content, out);
}

std::optional<uint8_t> CurveServer::open(Bytes& message) {
  constexpr BytesView kName = "\7MESSAGE";
  constexpr size_t kMacAt = kName.size() + kShortNonceBytes, kTextAt = kMacAt + kBoxMacBytes;
  if (message.size() < kOverheadBytes || !message.starts_with(kName)) return std::nullopt;
  const BytesView short_nonce = BytesView(message).substr(kName.size(), kShortNonceBytes);
  unsigned char* const text = octets_at(message, kTextAt);
  if (crypto_box_open_detached_afternm(text, text, octets_at(message, kMacAt), message.size() - kTextAt,
                                       box_nonce("CurveZMQMESSAGEC", short_nonce).data(),
                                       shared_.data()) != 0 ||
      !is_fresh(short_nonce))
    return std::nullopt;
  const uint8_t flags = *text;
  message.erase(0, kOverheadBytes);
  return flags;
}

}  // namespace atolldb::region
