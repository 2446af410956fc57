// The sockets of the client: what ZeroMQ has no room for leaves as soon as it has, whole and in order.

#include "client/links.h"

#include <sys/eventfd.h>
#include <unistd.h>
#include <zmq.h>

#include <catch2/catch.hpp>
#include <string>
#include <vector>

#include "tests/wan/name_server.h"

namespace atolldb::client {
namespace {

constexpr LinkId kLink{0};

struct Heard : Links::Handler {
  void on_up(LinkId) override { up = true; }
  void on_down(LinkId, const Error& why) override { down = why.message; }
  void on_frame(LinkId, BytesView frame) override { frames.emplace_back(frame); }
  void on_writable(LinkId) override { ++writable; }
  bool up = false;
  std::string down;
  std::vector<Bytes> frames;
  int writable = 0;
};

// A node's socket that is read when the test says so.
struct Router {
  explicit Router(const std::string& at = "127.0.0.1")
      : context(zmq_ctx_new()), socket(zmq_socket(context, ZMQ_ROUTER)), host(at) {
    const int few = 1, patience_ms = 60'000, zero = 0, ipv6 = at.starts_with('[') ? 1 : 0;
    zmq_setsockopt(socket, ZMQ_IPV6, &ipv6, sizeof ipv6);
    zmq_setsockopt(socket, ZMQ_RCVHWM, &few, sizeof few);
    zmq_setsockopt(socket, ZMQ_RCVTIMEO, &patience_ms, sizeof patience_ms);
    zmq_setsockopt(socket, ZMQ_LINGER, &zero, sizeof zero);
    REQUIRE(zmq_bind(socket, ("tcp://" + host + ":*").c_str()) == 0);
    char name[64];
    size_t size = sizeof name;
    REQUIRE(zmq_getsockopt(socket, ZMQ_LAST_ENDPOINT, name, &size) == 0);
    endpoint = name;
  }
  ~Router() {
    zmq_close(socket);
    zmq_ctx_term(context);
  }
  Bytes receive() const {
    Bytes bytes(2u << 20, '\0');
    const int size = zmq_recv(socket, bytes.data(), bytes.size(), 0);
    REQUIRE(size >= 0);
    bytes.resize(static_cast<size_t>(size));
    return bytes;
  }
  void* const context;
  void* const socket;
  const std::string host;
  topology::Address address() const {
    return {host, static_cast<uint16_t>(std::stoi(endpoint.substr(endpoint.rfind(':') + 1)))};
  }
  std::string endpoint;
};

struct LinkSide {
  ~LinkSide() { close(wake); }
  const int wake = eventfd(0, EFD_NONBLOCK);
  zmq::context_t context;
  Links links{context, 1};
};

}  // namespace

TEST_CASE("links: a node reads late, what was stuck leaves in order", "[client]") {
  const Router router;
  LinkSide side;
  Heard heard;
  side.links.open(kLink, router.address());
  while (!heard.up) side.links.poll(side.wake, Duration::seconds(10), heard);

  size_t sent = 0;
  while (!side.links.stuck(kLink)) {
    REQUIRE(sent < 10'000);
    side.links.send(kLink, std::to_string(sent++) + Bytes(1u << 20, 'x'));
  }
  CHECK(heard.writable == 0);
  const auto expect = [&](size_t number) {
    router.receive();  // the route
    CHECK(router.receive() == std::to_string(number) + Bytes(1u << 20, 'x'));
  };
  for (size_t i = 0; i + 1 < sent; ++i) expect(i);
  while (side.links.stuck(kLink)) side.links.poll(side.wake, Duration::seconds(10), heard);
  expect(sent - 1);
  CHECK(heard.writable == 1);
  CHECK(heard.down.empty());
}

TEST_CASE("links: no sockets are left, the link is down and says why", "[client]") {
  LinkSide side;
  Heard heard;
  side.context.set(zmq::ctxopt::max_sockets, 1);
  side.links.open(kLink, {"127.0.0.1", 1});
  side.links.poll(side.wake, Duration{}, heard);
  CHECK(heard.down == zmq_strerror(EMFILE));
}

TEST_CASE("links: a node at an IPv6 address, reached", "[client]") {
  const Router router("[::1]");
  LinkSide side;
  Heard heard;
  side.links.open(kLink, router.address());
  while (!heard.up && heard.down.empty()) side.links.poll(side.wake, Duration::seconds(10), heard);
  CHECK(heard.down.empty());
}

TEST_CASE("links: there is no such host, the link is down and says so", "[client]") {
  LinkSide side;
  Heard heard;
  side.links.open(kLink, {NameServer::kUnanswered, 1});
  while (heard.down.empty()) side.links.poll(side.wake, Duration::seconds(10), heard);
  CHECK(heard.down.find(std::string("host \"") + NameServer::kUnanswered + "\" cannot be resolved") == 0);
}

}  // namespace atolldb::client
