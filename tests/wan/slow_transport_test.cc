// What the transport reports of a real connection that a relay slows down.

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <catch2/catch.hpp>
#include <utility>

#include "tests/wan/free_port.h"
#include "tests/wan/transport_rig.h"

namespace atolldb::wan {
namespace {

// Stands before a port, and passes on the bytes of the latest connection when it is told to.
class Relay {
 public:
  explicit Relay(uint16_t target) : target_(target) {
    const sockaddr_in address = loopback(port);
    const int small = 16 << 10;
    setsockopt(listener_, SOL_SOCKET, SO_RCVBUF, &small, sizeof small);
    REQUIRE(bind(listener_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
    REQUIRE(listen(listener_, 4) == 0);
  }
  Relay(const Relay&) = delete;
  Relay& operator=(const Relay&) = delete;
  ~Relay() {
    for (const int fd : {listener_, near_, far_}) close(fd);
  }
  // Returns how many bytes have gone to the target.
  size_t pass(size_t most) {
    if (const int fd = accept(listener_, nullptr, nullptr); fd >= 0) {
      close(std::exchange(near_, fd));
      close(std::exchange(far_, socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)));
      const sockaddr_in address = loopback(target_);
      REQUIRE(connect(far_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
    }
    copy(far_, near_, SIZE_MAX);
    return copy(near_, far_, most);
  }

  const uint16_t port = free_port();

 private:
  static sockaddr_in loopback(uint16_t at) { return {AF_INET, htons(at), {htonl(INADDR_LOOPBACK)}, {}}; }
  static size_t copy(int from, int to, size_t most) {
    std::array<char, 4096> buffer{};
    size_t copied = 0;
    for (ssize_t size = 0;
         copied < most && (size = recv(from, buffer.data(), buffer.size(), MSG_DONTWAIT)) > 0;)
      copied += static_cast<size_t>(send(to, buffer.data(), static_cast<size_t>(size), MSG_NOSIGNAL));
    return copied;
  }

  const uint16_t target_;
  const int listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  int near_ = -1, far_ = -1;
};

TEST_CASE("transport: a frame crosses a slow link, both ends report it while it moves and not afterwards",
          "[wan]") {
  const Cluster cluster({1, 1});
  Relay relay(cluster.topology.nodes[1].peer.port);
  Cluster through_relay = cluster;
  through_relay.topology.nodes[1].peer.port = relay.port;
  Process a(through_relay, 1), b(cluster, 2);
  const auto quickly = [&](const std::function<bool()>& condition) {
    return eventually({&a, &b}, [&] { return relay.pass(SIZE_MAX), condition(); });
  };
  REQUIRE(quickly([&] { return a.up(b); }));
  REQUIRE(a.send(b, "small"));
  REQUIRE(quickly([&] { return b.received.size() == 1; }));
  std::vector<NodeNumber> arriving;
  std::vector<SlowSend> sending;
  const auto look = [&] {
    for (Process* end : {&a, &b}) end->transport().look(monotonic_now(), arriving, sending);
  };
  REQUIRE(a.send(b, Bytes(8u << 20, 'l')));
  Instant next = monotonic_now();
  REQUIRE(eventually({&a, &b}, [&] {
    if (monotonic_now() < next) return false;
    next = monotonic_now() + Duration::millis(10);
    relay.pass(8u << 10);
    look();
    return !arriving.empty() && !sending.empty();
  }));
  CHECK(arriving.front() == a.number());
  CHECK(sending.front().peer == b.number());
  REQUIRE(quickly([&] { return b.received.size() == 2; }));
  CHECK(quickly([&] {
    arriving.clear();
    sending.clear();
    look();
    return arriving.empty() && sending.empty();
  }));
}

TEST_CASE("transport: a large frame holds up a link, a copy passes it", "[wan]") {
  Cluster cluster({1, 1});
  cluster.topology.links.push_back({RegionId{0}, RegionId{1}, 0, 1'000});
  Process a(cluster, 1), b(cluster, 2);
  REQUIRE(eventually({&a, &b}, [&] { return a.up(b); }));
  REQUIRE(a.send(b, Bytes(1U << 20, 'l')));
  REQUIRE(eventually({&a, &b}, [&] {
    std::vector<NodeNumber> arriving;
    std::vector<SlowSend> sending;
    a.transport().look(monotonic_now(), arriving, sending);
    a.transport().send_copy(monotonic_now(), b.number(), "copy");
    return !b.received.empty();
  }));
  CHECK(b.received.front().frame == "copy");
}

}  // namespace
}  // namespace atolldb::wan
