// The ZMTP and CURVE parser of the port for C++ clients. The first byte of the input chooses one of three
// runs:
//
//   0   The rest is what a client without a key sends. It must mean the same however it is split.
//   1   The rest is sent to a port that wants a key. It must never get past the handshake.
//   2   A client with a key shakes hands, and the rest scripts its metadata, its frames and their damage.
//   Intact
//       frames must arrive unchanged, and the first damaged or repeated frame must end the session.

#include <sodium.h>

#include <optional>
#include <string>
#include <vector>

#include "crdt/base/big_endian.h"
#include "region/io/net/zmtp_session.h"
#include "tests/fuzz/input.h"
#include "wan/io/curve_keys.h"

namespace atolldb::fuzz {
namespace {

using region::CurveKeys;
using region::ZmtpSession;
using Step = ZmtpSession::Step;

constexpr size_t kFrameBytesMax = 600, kGreetingBytes = 64;
constexpr uint8_t kLongFrame = 2, kCommandFrame = 4;  // flags of a ZMTP frame
constexpr uint8_t kMorePart = 1, kCommandPart = 2;    // flags inside a MESSAGE

// Feeds a session as the server does, and records what the session reports.
struct Port {
  explicit Port(const region::ZmtpSecurity* security) : session(security, "127.0.0.1", kFrameBytesMax) {}

  void feed(BytesView input) {
    for (Step step{}; !failed && (step = session.read(input)) != Step::needs_input;) {
      steps.push_back(step);
      failed = step == Step::failed;
      check(failed || session.is_open(), "a frame is reported before the handshake has ended");
      check(step != Step::frame_begins || session.frame_bytes() <= kFrameBytesMax,
            "a frame is over the limit");
      if (step == Step::message) messages.push_back(session.take_message());
      if (step == Step::heartbeat) session.answer_heartbeat();
    }
    check(failed || input.empty(), "input is left over");
    check(!failed || (!session.is_open() && session.read(input) == Step::failed), "a failed session goes on");
  }

  ZmtpSession session;
  std::vector<Step> steps;
  std::vector<std::optional<Bytes>> messages;
  bool failed = false;
};

void without_key(Input& input) {
  const size_t piece = 1 + input.below(16);
  const BytesView bytes = input.rest();
  Port whole(nullptr), split(nullptr);
  whole.feed(bytes);
  for (size_t at = 0; at < bytes.size(); at += piece) split.feed(bytes.substr(at, piece));
  check(whole.steps == split.steps && whole.messages == split.messages &&
            whole.session.output() == split.session.output(),
        "the same bytes mean something else in pieces");
  check(!whole.failed || !whole.session.problem().empty(), "a failure without a sentence");
}

const unsigned char* octets(BytesView bytes) { return reinterpret_cast<const unsigned char*>(bytes.data()); }
Bytes bytes_of(const CurveKeys::Key& key) { return {key.begin(), key.end()}; }

const CurveKeys& keys_of(size_t who) {
  static const std::vector<CurveKeys> kKeys = [] {
    std::vector<CurveKeys> keys;
    for (const char filler : {'s', 'c', 't'}) keys.emplace_back(wan::key_text(Bytes(32, filler)));
    return keys;
  }();
  return kKeys[who];
}
const CurveKeys& server_keys() { return keys_of(0); }
const CurveKeys& client_keys() { return keys_of(1); }
const CurveKeys& transient_keys() { return keys_of(2); }

const region::ZmtpSecurity& security() {
  static const region::ZmtpSecurity kSecurity{
      server_keys(), [](const std::string&, const std::string& public_key) {
        check(public_key == wan::key_text(bytes_of(client_keys().public_key)),
              "a key is believed without a proof");
        return std::optional<std::string>("user");
      }};
  return kSecurity;
}

void with_unknown_key(Input& input) {
  Port port(&security());
  port.feed(input.rest());
  check(port.steps.size() == (port.failed ? 1 : 0), "a client without the key has been let in");
}

Bytes box(BytesView plain, const Bytes& nonce, BytesView receiver, const CurveKeys& sender) {
  Bytes out(plain.size() + crypto_box_MACBYTES, '\0');
  check(crypto_box_easy(reinterpret_cast<unsigned char*>(out.data()), octets(plain), plain.size(),
                        octets(nonce), octets(receiver), sender.secret_key.data()) == 0,
        "the client cannot encrypt");
  return out;
}

Bytes framed(uint8_t flags, const Bytes& body) {
  Bytes out(1, static_cast<char>(flags | kLongFrame));
  append_big_endian(out, body.size());
  return out + body;
}

// The client's side of CurveZMQ. Each method returns a command without its frame header.
class CurveClient {
 public:
  Bytes hello() {
    const Bytes nonce = next_nonce();
    return Bytes("\5HELLO\1\0", 8) + Bytes(72, '\0') + bytes_of(transient_keys().public_key) + nonce +
           box(Bytes(64, '\0'), "CurveZMQHELLO---" + nonce, bytes_of(server_keys().public_key),
               transient_keys());
  }

  Bytes initiate(BytesView welcome, BytesView metadata) {
    constexpr size_t kNonceAt = 8, kBoxAt = 24, kPlainBytes = 128;
    Bytes plain(kPlainBytes, '\0');
    check(welcome.size() == kBoxAt + crypto_box_MACBYTES + kPlainBytes &&
              crypto_box_open_easy(reinterpret_cast<unsigned char*>(plain.data()),
                                   octets(welcome.substr(kBoxAt)), welcome.size() - kBoxAt,
                                   octets("WELCOME-" + Bytes(welcome.substr(kNonceAt, 16))),
                                   server_keys().public_key.data(), transient_keys().secret_key.data()) == 0,
          "the WELCOME does not decrypt");
    server_ = plain.substr(0, 32);
    const Bytes nonce = next_nonce(), long_nonce(16, 'n');
    const Bytes vouch = box(bytes_of(transient_keys().public_key) + bytes_of(server_keys().public_key),
                            "VOUCH---" + long_nonce, server_, client_keys());
    return "\10INITIATE" + plain.substr(32) + nonce +
           box(bytes_of(client_keys().public_key) + long_nonce + vouch + Bytes(metadata),
               "CurveZMQINITIATE" + nonce, server_, transient_keys());
  }

  Bytes message(uint8_t flags, const Bytes& content) {
    const Bytes nonce = next_nonce();
    return "\7MESSAGE" + nonce +
           box(static_cast<char>(flags) + content, "CurveZMQMESSAGEC" + nonce, server_, transient_keys());
  }

 private:
  Bytes next_nonce() {
    Bytes nonce;
    append_big_endian(nonce, ++nonce_);
    return nonce;
  }

  Bytes server_;  // its key for this connection
  uint64_t nonce_ = 0;
};

// Flips a bit of the command or cuts it short, if the input asks for that. Returns whether it did.
bool damage(Input& input, Bytes& command) {
  const size_t how = input.below(8);
  if (how == 1) command[input.below(command.size())] ^= 1;
  if (how == 2) command.resize(input.below(command.size()));
  return how == 1 || how == 2;
}

bool shake_hands(Input& input, Port& port, CurveClient& client) {
  Bytes greeting("\xff\0\0\0\0\0\0\0\0\x7f\3\1CURVE", 17);
  greeting.resize(kGreetingBytes);
  Bytes hello = client.hello();
  const bool is_hello_damaged = damage(input, hello);  // Its padding is not authenticated.
  port.feed(greeting + framed(kCommandFrame, hello));
  check(!port.failed || is_hello_damaged, "a correct HELLO is refused");
  if (port.failed) return false;
  Bytes initiate =
      client.initiate(BytesView(port.session.output()).substr(kGreetingBytes + 2), input.text(60));
  const bool is_damaged = damage(input, initiate);
  port.feed(framed(kCommandFrame, initiate));
  check(port.failed || !is_damaged, "a damaged INITIATE is accepted");
  check(port.failed || port.session.client().user == "user", "the session has no user");
  return !port.failed;
}

void with_key(Input& input) {
  Port port(&security());
  CurveClient client;
  if (!shake_hands(input, port, client)) return;
  std::vector<std::optional<Bytes>> expected;
  bool has_earlier_part = false;
  for (Bytes previous; !input.at_end() && !port.failed;) {
    const auto flags = static_cast<uint8_t>(input.below(4));
    const Bytes content = input.text(40);
    const bool repeats = input.below(8) == 1 && !previous.empty();
    Bytes command = repeats ? previous : client.message(flags, content);
    const bool is_wrong = repeats || damage(input, command);
    port.feed(framed(0, command));
    const bool is_command = (flags & kCommandPart) != 0;
    check(is_wrong ? port.failed : !port.failed || is_command, "a frame is judged wrongly");
    previous = std::move(command);
    if (port.failed || is_command) continue;
    const bool more = (flags & kMorePart) != 0;
    if (!more) expected.push_back(has_earlier_part ? std::nullopt : std::optional(content));
    has_earlier_part = more;
  }
  check(port.messages == expected, "other messages arrive than were sent");
}

}  // namespace
}  // namespace atolldb::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace atolldb::fuzz;
  Input input(data, size);
  switch (input.below(3)) {
    case 0:
      without_key(input);
      break;
    case 1:
      with_unknown_key(input);
      break;
    default:
      with_key(input);
  }
  return 0;
}
