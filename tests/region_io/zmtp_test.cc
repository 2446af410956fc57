// The port for C++ clients below its requests: handshakes with libzmq, heartbeats, and frames that never end
// (G9, G11).

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>
#include <zmq.h>

#include <array>
#include <catch2/catch.hpp>
#include <functional>
#include <list>

#include "crdt/base/big_endian.h"
#include "region/io/net/zmtp_server.h"
#include "region/io/ports/client_server.h"
#include "tests/region_io/test_client.h"
#include "tests/wan/transport_rig.h"

namespace atolldb::region {
namespace {

using namespace std::string_literals;

Bytes zmtp_head(uint8_t flags, uint64_t bytes) {
  Bytes out(1, static_cast<char>(flags | 2));
  append_big_endian(out, bytes);
  return out;
}
Bytes zmtp_frame(uint8_t flags, const Bytes& body) { return zmtp_head(flags, body.size()) + body; }
Bytes zmtp_ping() { return zmtp_frame(4, "\4PING\0\0context"s); }

Bytes zmtp_greeting(Bytes mechanism = "NULL") {
  mechanism.resize(52);
  return "\xff\0\0\0\0\0\0\0\0\x7f\3\1"s + mechanism;
}
Bytes zmtp_handshake() { return zmtp_greeting() + zmtp_frame(4, "\5READY\13Socket-Type\0\0\0\6DEALER"s); }

bool comes_true(const std::function<bool()>& condition) {
  const Instant end = wan::monotonic_now() + wan::kHangAfter;
  while (!condition()) {
    if (wan::monotonic_now() > end) return false;
    poll(nullptr, 0, 1);
  }
  return true;
}

// A client that writes ZMTP by hand, and reads only when it is asked to.
class HandmadeClient {
 public:
  explicit HandmadeClient(uint16_t port) : fd_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    REQUIRE(connect(fd_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
    send(zmtp_handshake());
  }
  HandmadeClient(const HandmadeClient&) = delete;
  HandmadeClient& operator=(const HandmadeClient&) = delete;
  ~HandmadeClient() { close(fd_); }

  void send(const Bytes& bytes) const {
    REQUIRE(::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL) == std::ssize(bytes));
  }
  // Returns false if the server has closed the connection.
  bool read() {
    std::array<char, 4096> buffer{};
    const ssize_t size = recv(fd_, buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (size > 0) received.append(buffer.data(), static_cast<size_t>(size));
    return size > 0 || (size < 0 && errno == EAGAIN);
  }

  Bytes received;

 private:
  int fd_;
};

struct ZmtpPort {
  explicit ZmtpPort(const ZmtpLimits& limits = {})
      : server(Listener::open({address()}, "client").value(), std::nullopt, limits, "n", log) {}
  const topology::Address& address() const { return cluster.topology.nodes[0].client; }
  ZmtpServer::Message next() {
    std::optional<ZmtpServer::Message> message;
    REQUIRE(comes_true([&] { return (message = server.take()).has_value(); }));
    return std::move(message).value_or(ZmtpServer::Message{});
  }
  bool logs(LogLevel level, const std::string& text) const {
    return comes_true([&] { return log.count(level, text) > 0; });
  }

  wan::Cluster cluster{{1}};
  wan::CapturingLog log;
  ZmtpServer server;
};

// Feeds a session, and returns its last step other than needs_input.
ZmtpSession::Step last_step(ZmtpSession& session, BytesView input) {
  using Step = ZmtpSession::Step;
  Step last = Step::needs_input;
  for (Step step{}; last != Step::failed && (step = session.read(input)) != Step::needs_input;) last = step;
  return last;
}

TEST_CASE("ZMTP session: bytes arrive one by one, the messages are the same", "[region]") {
  ZmtpSession session(nullptr, "127.0.0.1", 1000);
  std::vector<std::optional<Bytes>> messages;
  const Bytes stream = zmtp_handshake() + zmtp_frame(0, "") + zmtp_ping() + zmtp_frame(1, "part") +
                       zmtp_frame(0, "last") + "\0\5short"s;
  for (const char& byte : stream)
    if (last_step(session, {&byte, 1}) == ZmtpSession::Step::message)
      messages.push_back(session.take_message());
  CHECK(messages == std::vector<std::optional<Bytes>>{"", std::nullopt, "short"});
  CHECK_FALSE(session.is_within_frame());
}

TEST_CASE("ZMTP session: malformed input, the session fails and says why (G10)", "[region]") {
  const auto [input, why] = GENERATE(table<Bytes, std::string>({
      {"GET / HTTP/1.1", "another protocol"},
      {"\xff\0\0\0\0\0\0\0\0\x7f\1"s, "older version"},
      {zmtp_greeting("CURVE"), "expected the NULL mechanism"},
      {zmtp_greeting() + zmtp_head(4, 1u << 20), "expected at most 8192"},
      {zmtp_greeting() + zmtp_frame(4, "\5READY\13Socket-Type\0\0\1\0DEALER"s), "cut short"},
      {zmtp_greeting() + zmtp_frame(4, "\5READY\13Socket-Type\0\0\0\3PUB"s), "expected a DEALER"},
      {zmtp_handshake() + zmtp_head(0, UINT64_MAX), "expected at most 1000"},
      {zmtp_handshake() + zmtp_frame(4, "\4PING"), "time to live"},
  }));
  ZmtpSession session(nullptr, "127.0.0.1", 1000);
  CHECK(last_step(session, input) == ZmtpSession::Step::failed);
  CHECK_THAT(session.problem(), Catch::Contains(why));
}

TEST_CASE("ZMTP session: a client skips the CURVE handshake, the session fails (G11)", "[region]") {
  const ZmtpSecurity security{CurveKeys(wan::make_keys().secret_key), nullptr};
  const Bytes input = GENERATE(zmtp_handshake(), zmtp_greeting("CURVE") + zmtp_frame(4, "\5READY"),
                               zmtp_greeting("CURVE") + zmtp_frame(4, "\5HELLO\1"s + Bytes(193, '\0')));
  ZmtpSession session(&security, "127.0.0.1", 1000);
  CHECK(last_step(session, input) == ZmtpSession::Step::failed);
}

TEST_CASE("ZMTP port: half-sent frames, their memory is bounded, they are ended, and others are served (G9)",
          "[region]") {
  ZmtpLimits limits;
  limits.input_bytes_max = 10u << 20;
  limits.half_sent_pressed_max = Duration::millis(500);
  ZmtpPort port(limits);
  std::list<HandmadeClient> halves;
  for (int i = 0; i < 4; ++i) halves.emplace_back(port.address().port).send(zmtp_head(0, 4u << 20) + "begun");
  REQUIRE(port.logs(LogLevel::warn, "client frames wait for memory"));
  CHECK(port.server.input_bytes() <= limits.input_bytes_max);
  HandmadeClient small(port.address().port);
  small.send(zmtp_frame(0, "small"));
  CHECK(port.next().bytes == "small");
  CHECK(port.logs(LogLevel::warn, "came too slowly"));
  halves.clear();
  TestClient large(port.address());
  large.send({Bytes(9u << 20, 'l')});
  CHECK(port.next().bytes.value_or("").size() == 9u << 20);
  CHECK(comes_true([&] { return port.server.input_bytes() == 0; }));
}

TEST_CASE("ZMTP port: the rest of a frame never comes, the connection is ended (G9)", "[region]") {
  ZmtpLimits limits;
  limits.half_sent_max = Duration::millis(1);
  ZmtpPort port(limits);
  HandmadeClient half(port.address().port);
  half.send(zmtp_head(0, 100) + "begun");
  CHECK(comes_true([&] { return !half.read(); }));
  CHECK(port.logs(LogLevel::warn, "the rest of a frame did not come"));
}

TEST_CASE("ZMTP port: a message has ever more parts, none is kept (G9)", "[region]") {
  ZmtpPort port;
  HandmadeClient client(port.address().port);
  for (int i = 0; i < 200; ++i) client.send(zmtp_frame(1, Bytes(100'000, 'p')));
  client.send(zmtp_ping());
  REQUIRE(comes_true([&] { return client.read() && client.received.ends_with("\4PONGcontext"); }));
  CHECK(port.server.input_bytes() == 0);
  client.send(zmtp_frame(0, "last"));
  CHECK_FALSE(port.next().bytes.has_value());
}

// libzmq aborts the process in this situation.
TEST_CASE("ZMTP port: a connection breaks with heartbeats behind a full queue, the port lives on (hazard 61)",
          "[region]") {
  ZmtpPort port;
  {
    HandmadeClient client(port.address().port);
    Bytes burst;
    for (int i = 0; i < 200; ++i) burst += zmtp_frame(0, "request") + zmtp_ping();
    client.send(burst);
    REQUIRE(comes_true([&] { return port.server.input_bytes() >= 256u << 10; }));
    CHECK(port.server.input_bytes() < 270u << 10);
  }  // It closes with unread input, which resets the connection.
  HandmadeClient next(port.address().port);
  next.send(zmtp_frame(0, "next"));
  while (port.next().bytes != "next") continue;
}

TEST_CASE("ZMTP port: a client sends heartbeats and does not read, one answer waits (G9)", "[region]") {
  ZmtpPort port;
  HandmadeClient client(port.address().port);
  client.send(zmtp_frame(0, "request"));
  const auto waiting = std::make_shared<wan::ByteGauge>();
  REQUIRE(port.server.send(*port.next().from, Bytes(30u << 20, 'r'), waiting));
  port.server.flush();
  REQUIRE(comes_true([&] { return client.read() && client.received.ends_with("rrrr"); }));
  client.send(zmtp_ping() + zmtp_ping());
  CHECK(port.logs(LogLevel::info, "client heartbeat not answered"));
}

TEST_CASE("ZMTP port: more connections than its limit, the rest is refused (G9)", "[region]") {
  ZmtpLimits limits;
  limits.connections_max = 1;
  ZmtpPort port(limits);
  HandmadeClient first(port.address().port);
  const wan::TcpClient second(port.address().port, "");
  CHECK(port.logs(LogLevel::warn, "client refused"));
  first.send(zmtp_frame(0, "first"));
  CHECK(port.next().bytes == "first");
}

// A node's port for clients with keys. It lets in the keys of the cluster's nodes.
struct KeyedPort {
  KeyedPort() {
    client_keys.set_nodes(cluster.topology, {});
    server = ClientServer::open_keyed(client_keys, node(), {}, log, {node().client},
                                      cluster.keys.at(node().number).secret_key)
                 .value();
  }
  const topology::Node& node() const { return cluster.topology.nodes[0]; }
  std::map<int, std::string> options(const wan::KeyPair& keys) const {
    return {{ZMQ_CURVE_SERVERKEY, node().public_key},
            {ZMQ_CURVE_PUBLICKEY, keys.public_key},
            {ZMQ_CURVE_SECRETKEY, keys.secret_key}};
  }
  // Answers each request with its value, until the condition holds.
  bool echoes_until(TestClient& client, const std::function<bool()>& condition) {
    return comes_true([&] {
      std::vector<ClientServer::Accepted> requests;
      server->receive(wan::monotonic_now(), 16, requests);
      for (auto& accepted : requests) {
        ++served;
        CHECK(accepted.who == kOtherNode);
        Response response;
        response.value = std::move(accepted.request.value);
        server->reply(accepted.client, std::move(response));
      }
      server->flush(wan::monotonic_now());
      client.take();
      return condition();
    });
  }

  wan::Cluster cluster{{2}};
  const wan::KeyPair known = cluster.keys.at(NodeNumber{2});
  wan::CapturingLog log;
  ClientKeys client_keys{log, "node=eu-1"};
  std::unique_ptr<ClientServer> server;
  size_t served = 0;
};

TEST_CASE("keyed port: libzmq's client with heartbeats, messages of all sizes pass both ways (G11)",
          "[region]") {
  KeyedPort port;
  auto options = port.options(port.known);
  const int every_ms = 1, never_ms = 600'000;
  options[ZMQ_HEARTBEAT_IVL].assign(reinterpret_cast<const char*>(&every_ms), sizeof every_ms);
  options[ZMQ_HEARTBEAT_TIMEOUT].assign(reinterpret_cast<const char*>(&never_ms), sizeof never_ms);
  TestClient client(port.node().client, options);
  for (const size_t bytes : {1, 200, 230, 255, 70'000, 3'000'000}) {
    client.responses.clear();
    client.send({request(1, Op::set, "k", Bytes(bytes, 'v'))});
    REQUIRE(port.echoes_until(client, [&] { return !client.responses.empty(); }));
    CHECK((client.responses.front().value == Bytes(bytes, 'v')));
  }
  CHECK(port.log.count(LogLevel::warn, "") == 0);
}

TEST_CASE("keyed port: a client has a wrong key, nothing of it is served (G11)", "[region]") {
  KeyedPort port;
  const wan::KeyPair stranger = wan::make_keys();
  auto options = port.options(port.known);
  std::string why = "the key belongs to no user";
  SECTION("an unknown key") { options = port.options(stranger); }
  SECTION("a known public key without its secret") {
    options[ZMQ_CURVE_SECRETKEY] = stranger.secret_key;
    why = "INITIATE that does not verify";
  }
  SECTION("another server's key") {
    options[ZMQ_CURVE_SERVERKEY] = stranger.public_key;
    why = "HELLO that does not decrypt";
  }
  TestClient client(port.node().client, options);
  CHECK(port.echoes_until(client, [&] { return port.log.count(LogLevel::warn, why) > 0; }));
  CHECK(port.server->stats().frames_received == 0);
}

TEST_CASE("keyed port: a client chooses its routing id, it is refused whatever the id begins with",
          "[region]") {
  KeyedPort port;
  auto options = port.options(port.known);
  options[ZMQ_ROUTING_ID] = GENERATE("abcde"s, "\0abcd"s);
  TestClient client(port.node().client, options);
  client.send({request(1)});
  REQUIRE(port.echoes_until(client, [&] { return !client.responses.empty(); }));
  CHECK(client.responses.front().code == Errc::forbidden);
  CHECK(port.served == 0);
}

}  // namespace
}  // namespace atolldb::region
