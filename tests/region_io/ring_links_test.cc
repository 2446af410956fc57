// Frames between the nodes of a region, over real sockets on loopback. Losing a frame is allowed, saying so
// wrongly, blocking or mistaking the sender is not.

#include "region/io/ring/ring_links.h"

#include <arpa/inet.h>
#include <malloc.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <deque>

#include "crdt/base/big_endian.h"
#include "region/core/cluster/link_lanes.h"
#include "tests/wan/free_port.h"
#include "tests/wan/transport_rig.h"

namespace atolldb::region {
namespace {

using wan::Cluster;
using wan::monotonic_now;
using wan::TcpClient;

// One process of the ring.
class Member {
 public:
  Member(const Cluster& cluster, uint16_t number) : number_(NodeNumber{number}) {
    auto opened = RingLinks::open(cluster.topology, *cluster.topology.find(number_),
                                  cluster.keys.at(number_).secret_key, log);
    if (!opened) FAIL(opened.error().message);
    links_ = std::move(*opened);
  }
  RingLinks& links() { return *links_; }
  NodeNumber number() const { return number_; }
  void pump() {
    if (!deaf) links_->receive(monotonic_now(), 64, received, changes);
  }
  bool send(const Member& to, BytesView frame) { return links_->send(to.number(), Bytes(frame)); }
  bool up(const Member& peer) const {
    const auto last = std::find_if(changes.rbegin(), changes.rend(),
                                   [&](const auto& change) { return change.peer == peer.number(); });
    return last != changes.rend() && last->up;
  }

  bool deaf = false;  // does not look at its connections
  std::vector<RingLinks::Received> received;
  std::vector<RingLinks::LinkChange> changes;
  wan::CapturingLog log;

 private:
  const NodeNumber number_;
  std::unique_ptr<RingLinks> links_;
};

// Drives the members until the condition holds; false when it does not within kHangAfter.
bool eventually(const std::vector<Member*>& members, const std::function<bool()>& condition) {
  const Instant end = monotonic_now() + wan::kHangAfter;
  while (true) {
    for (Member* member : members) member->pump();
    if (condition()) return true;
    if (monotonic_now() > end) return false;
    std::vector<pollfd> fds;
    for (Member* member : members)
      if (!member->deaf) fds.push_back({member->links().fd(), POLLIN, 0});
    poll(fds.data(), fds.size(), 2);  // conditions may depend on what the test's own sockets see, too
  }
}

bool connected(Member& a, Member& b) {
  return eventually({&a, &b}, [&] { return a.up(b) && b.up(a); });
}

TEST_CASE("ring links: frames of every size flow both ways, whole and in order", "[region]") {
  const Cluster cluster({3});
  Member a(cluster, 1), b(cluster, 2), c(cluster, 3);
  REQUIRE(eventually({&a, &b, &c}, [&] { return a.up(b) && b.up(a) && c.up(a) && a.up(c); }));
  std::vector<Bytes> frames{"", Bytes("\0\xff\0", 3), Bytes(wan::kPeerFrameBytesMax, 'x')};
  for (size_t size : {1u, 16'377u, 16'378u, 16'379u, 70'000u, 300'000u}) frames.emplace_back(size, 'y');
  for (int i = 0; i < 500; ++i) frames.push_back("frame " + std::to_string(i));
  // Large frames are sent in portions, so these frames differ from portion to portion.
  for (const size_t size : {256U << 10, (256U << 10) + 1, 20U << 20}) {
    Bytes& frame = *frames.emplace(frames.begin());
    while (frame.size() < size) frame += std::to_string(frame.size());
    frame.resize(size);
  }
  for (const Bytes& frame : frames) REQUIRE(a.send(b, frame));
  for (int i = 0; i < 500; ++i) REQUIRE(b.send(a, std::to_string(i)));
  REQUIRE(c.send(a, "c"));
  eventually({&a, &b, &c}, [&] { return b.received.size() == frames.size() && a.received.size() == 501; });
  CAPTURE(a.received.size(), b.received.size(), frames.size(), a.log.all(), b.log.all(), c.log.all());
  REQUIRE(eventually({&a, &b, &c},
                     [&] { return b.received.size() == frames.size() && a.received.size() == 501; }));
  for (size_t i = 0; i < frames.size(); ++i) {
    CHECK((b.received[i].frame == frames[i]));
    CHECK(b.received[i].from == NodeNumber{1});
  }
  std::erase_if(a.received, [](const auto& one) { return one.from == NodeNumber{3} && one.frame == "c"; });
  REQUIRE(a.received.size() == 500);
  for (size_t i = 0; i < 500; ++i) CHECK(a.received[i].frame == std::to_string(i));
  CHECK(b.links().stats().bytes_received == a.links().stats().bytes_sent);
}

TEST_CASE("ring links: frame that takes long to arrive, its sender is known to be at work", "[region]") {
  const Cluster cluster({2});
  Member a(cluster, 1), b(cluster, 2);
  REQUIRE(connected(a, b));
  b.links().take_arriving();
  REQUIRE(a.send(b, Bytes(64u << 20, 'x')));
  bool known = false;
  REQUIRE(eventually({&a, &b}, [&] {
    const auto arriving = b.links().take_arriving();
    known = known || (b.received.empty() && arriving == std::vector{a.number()});
    return !b.received.empty();
  }));
  CHECK(known);
  for (int i = 0; i < 5; ++i) b.pump();
  CHECK(b.links().take_arriving().empty());
}

TEST_CASE("ring links: large messages fill the socket, a small reply passes them", "[region]") {
  const Cluster cluster({2});
  Member a(cluster, 1), b(cluster, 2);
  REQUIRE(connected(a, b));
  a.links().use_lanes();
  const Bytes heartbeat = encode_header({});
  Bytes value, large = heartbeat, chunk = heartbeat, small = heartbeat;
  while (value.size() < (16U << 20)) value += std::to_string(value.size()) + Bytes(1'000, '.');
  encode(ForwardReply{1, value}, large);
  encode(Chunk{.units = value}, chunk);
  encode(ForwardReply{2, "small"}, small);
  for (const Bytes* frame : {&chunk, &large, &small}) REQUIRE(a.send(b, *frame));
  REQUIRE(eventually({&a, &b}, [&] {
    std::erase_if(b.received, [&](const auto& one) { return one.frame == heartbeat; });
    return b.received.size() == 3;
  }));
  CHECK((b.received[0].frame == small));
  CHECK((b.received[1].frame == large));
  CHECK((b.received[2].frame == chunk));
}

TEST_CASE("ring links: a malformed segment, it is refused", "[region]") {
  SegmentReader reader;
  const auto reads = [&](uint64_t lane, uint64_t left, BytesView body) {
    Bytes segment;
    for (const uint64_t number : {lane, left, uint64_t{0}}) crdt::Writer(segment).uint(number);
    crdt::Writer(segment).bin("header");
    return reader.read(segment.append(body), 100).has_value();
  };
  CHECK_FALSE(reader.read("", 100).has_value());
  CHECK_FALSE(reads(kLinkLanes, 0, "body"));
  CHECK_FALSE(reads(1, UINT64_MAX, "body"));
  CHECK_FALSE(reads(1, 97, "body"));
  CHECK(reads(1, 96, "body"));
  CHECK_FALSE(reads(1, 0, "body"));
}

Cluster two_sites() {
  Cluster cluster({3});
  for (topology::Node& node : cluster.topology.nodes) node.zone = node.number == NodeNumber{3} ? "us" : "eu";
  cluster.topology.regions[0].zone_delay_ms = 5;
  return cluster;
}

TEST_CASE("site shaper: events from another site, they leave in order after the delay", "[region]") {
  const Cluster cluster = two_sites();
  SiteShaper shaper;
  shaper.adopt(cluster.topology, cluster.topology.nodes[0]);
  CHECK_FALSE(shaper.delays(NodeNumber{2}));
  CHECK(shaper.delays(NodeNumber{3}));
  const auto at = [](int64_t ms) { return Instant{} + Duration::millis(ms); };
  shaper.hold(at(0), SiteShaper::Received{NodeNumber{3}, "last words"});
  shaper.hold(at(1), SiteShaper::LinkChange{NodeNumber{3}, false});
  std::deque<SiteShaper::Received> frames;
  std::vector<SiteShaper::LinkChange> changes;
  for (const int64_t ms : {4, 5, 6}) {
    shaper.release(at(ms), frames, changes);
    CHECK(frames.empty() == (ms < 5));
    CHECK(changes.empty() == (ms < 6));
  }
  CHECK((shaper.next_deadline() == Instant::never()));
}

TEST_CASE("ring links: a cut from a site ends, the sender learns that frames were lost", "[region]") {
  const Cluster cluster = two_sites();
  Member a(cluster, 1), far(cluster, 3);
  REQUIRE(connected(a, far));
  a.links().set_cut({"us"});
  CHECK_FALSE(a.send(far, "refused"));
  REQUIRE(far.send(a, "lost"));
  a.pump();
  far.changes.clear();
  a.links().set_cut({});
  REQUIRE(connected(a, far));
  CHECK_FALSE(far.changes.front().up);
  REQUIRE(far.send(a, "after"));
  REQUIRE(eventually({&a, &far}, [&] { return !a.received.empty(); }));
  CHECK(a.received[0].frame == "after");
}

TEST_CASE("ring links: no such node, itself, one of another region or too large, refused", "[region]") {
  const Cluster cluster({2, 1});
  Member a(cluster, 1), b(cluster, 2);
  REQUIRE(connected(a, b));
  for (const uint16_t other : {1, 3, 77}) {
    CHECK_FALSE(a.links().has(NodeNumber{other}));
    CHECK_FALSE(a.links().send(NodeNumber{other}, "x"));
  }
  CHECK_FALSE(a.send(b, Bytes(wan::kPeerFrameBytesMax + 1, 'x')));
  CHECK(a.links().stats().dropped == 4);
  REQUIRE(a.send(b, "after"));
  REQUIRE(eventually({&a, &b}, [&] { return !b.received.empty(); }));
  CHECK(b.received[0].frame == "after");
}

// Hazard 25: what is sent to a node that is away must not wait and arrive out of date.
TEST_CASE("ring links: node away, send says so; it comes back and is heard again (hazard 25)", "[region]") {
  const Cluster cluster({2});
  Member a(cluster, 1);
  a.pump();
  CHECK_FALSE(a.links().send(NodeNumber{2}, "too early"));
  for (const std::string word : {"first", "second", "third"}) {
    Member b(cluster, 2);
    REQUIRE(connected(a, b));
    REQUIRE(a.send(b, word));
    REQUIRE(b.send(a, word));
    REQUIRE(eventually({&a, &b}, [&] { return !b.received.empty() && !a.received.empty(); }));
    CHECK(b.received[0].frame == word);
    CHECK(std::exchange(a.received, {})[0].frame == word);
    CHECK(b.received.size() == 1);
  }
  REQUIRE(eventually({&a}, [&] { return !a.changes.back().up; }));
  CHECK_FALSE(a.links().send(NodeNumber{2}, "too late"));
}

// Every queue has a bound, and what was taken arrives in order once there is room.
TEST_CASE("ring links: node that does not read, at most 192 MiB wait for it (G9)", "[region]") {
  for (int attempt = 1;; ++attempt) {
    const Cluster cluster({2});
    Member a(cluster, 1), b(cluster, 2);
    REQUIRE(connected(a, b));
    b.deaf = true;
    size_t taken = 0;
    while (taken < 264 && a.send(b, Bytes(1 << 20, static_cast<char>('a' + taken % 26)))) ++taken;
    CHECK(taken >= 191);
    CHECK(taken < 234);
    b.deaf = false;
    size_t arrived = 0;
    const auto all_arrive = [&] {
      for (const auto& one : b.received) {
        CHECK(one.frame[0] == static_cast<char>('a' + arrived % 26));
        ++arrived;
      }
      b.received.clear();
      return arrived == taken || !a.changes.back().up;
    };
    REQUIRE(eventually({&a, &b}, all_arrive));
    if (arrived == taken) {
      CHECK(a.send(b, "there is room again"));
      return;
    }
    REQUIRE(attempt < 5);  // a busy machine took 4 s for it, and the system ended the connection
  }
}

// What is sent is forgotten, also where the queue is never empty.
TEST_CASE("ring links: node that is always a little behind, memory stays what it is", "[region]") {
  const Cluster cluster({2});
  Member a(cluster, 1), b(cluster, 2);
  REQUIRE(connected(a, b));
  const auto used = [] {
    const auto info = mallinfo2();
    return info.uordblks + info.hblkhd;
  };
  const size_t before = used();
  const Bytes frame(1 << 20, 'x');
  size_t sent = 0, arrived = 0, most = 0;
  while (arrived < 500) {
    while (sent < arrived + 20) {
      REQUIRE(a.send(b, frame));
      ++sent;
    }
    a.pump();
    b.pump();
    arrived += std::exchange(b.received, {}).size();
    most = std::max(most, used());
  }
  CHECK((most - before) >> 20 < 100);
}

TEST_CASE("ring links: host name or IPv6 address, found", "[region]") {
  Cluster cluster({2});
  const std::string host = GENERATE("localhost", "::1");
  for (auto& node : cluster.topology.nodes) node.ring.host = host;
  Member a(cluster, 1), b(cluster, 2);
  REQUIRE(connected(a, b));
}

TEST_CASE("ring links: host name that nobody knows, logged", "[region]") {
  Cluster cluster({2});
  cluster.topology.nodes[1].ring.host = "no-such-host.invalid";
  Member a(cluster, 1);
  CHECK(eventually({&a}, [&] { return a.log.count(LogLevel::warn, "peer address unknown") == 1; }));
}

TEST_CASE("ring links: key that is not the topology's, refused on both sides while others go on (G11)",
          "[region]") {
  const Cluster cluster({3});
  Cluster forged = cluster;
  forged.keys[NodeNumber{3}] = wan::make_keys();
  Member a(cluster, 1), b(cluster, 2), stranger(forged, 3);
  REQUIRE(connected(a, b));
  REQUIRE(eventually({&a, &b, &stranger}, [&] {
    return a.links().stats().refused >= 2 && stranger.log.count(LogLevel::warn, "peer handshake failed") >= 1;
  }));
  CHECK(a.log.count(LogLevel::warn, "connection refused") >= 1);
  CHECK(stranger.changes.empty());
  CHECK_FALSE(a.up(stranger));
  REQUIRE(b.send(a, "peer"));
  REQUIRE(eventually({&a, &b, &stranger}, [&] { return !a.received.empty(); }));
  CHECK(a.received[0].frame == "peer");
}

// Hazard 33: handshakes that do not finish.
TEST_CASE(
    "ring links: 200 connections that say nothing or nonsense, the nodes connect and talk all the same"
    " (hazard 33)",
    "[region]") {
  const Cluster cluster({2});
  Member a(cluster, 1);
  a.pump();
  const uint16_t port = cluster.topology.nodes[0].ring.port;
  const auto closed = [](const auto& one) { return one.closed_by_peer(); };
  size_t all_strangers = 0;
  // The strangers are closed after 3 s. If the machine has taken that long, they have not been in the way.
  for (bool in_the_way = false; !in_the_way;) {
    REQUIRE(all_strangers < 2'000);
    std::vector<TcpClient> strangers;
    for (int i = 0; i < 200; ++i) strangers.emplace_back(port, i % 10 == 0 ? "GET / HTTP/1.1\r\n\r\n" : "");
    all_strangers += strangers.size();
    a.received.clear();
    Member b(cluster, 2);
    REQUIRE(connected(a, b));
    REQUIRE(b.send(a, "hello"));
    REQUIRE(eventually({&a, &b}, [&] { return !a.received.empty(); }));
    in_the_way = !std::ranges::all_of(strangers, closed);
    CHECK(eventually({&a, &b}, [&] { return std::ranges::all_of(strangers, closed); }));
    CHECK(a.links().stats().refused == all_strangers);
    CHECK(b.up(a));
  }
}

TEST_CASE("ring links: node that connects again and again keeps a few connections at most", "[region]") {
  const Cluster cluster({2});
  Member a(cluster, 1);
  std::deque<Cluster> elsewhere;
  std::vector<std::unique_ptr<Member>> clones;  // each has node 2's key
  for (int i = 0; i < 8; ++i) {
    elsewhere.push_back(cluster);
    elsewhere.back().topology.nodes[1].ring.port = wan::free_port();
    clones.push_back(std::make_unique<Member>(elsewhere.back(), 2));
    REQUIRE(eventually({&a, clones.back().get()}, [&] { return clones.back()->up(a); }));
    REQUIRE(clones.back()->send(a, std::to_string(i)));
    REQUIRE(eventually({&a}, [&] { return a.received.size() == static_cast<size_t>(i) + 1; }));
  }
  std::vector<Member*> all{&a};
  for (const auto& clone : clones) all.push_back(clone.get());
  CHECK(eventually(all, [&] {
    return std::ranges::any_of(clones, [&](const auto& one) { return one->changes.size() > 1; });
  }));
}

TEST_CASE("ring links: address in use, the message names port and remedy", "[region]") {
  const Cluster cluster({1});
  Member a(cluster, 1);
  wan::CapturingLog log;
  const auto second = RingLinks::open(cluster.topology, cluster.topology.nodes[0],
                                      cluster.keys.at(NodeNumber{1}).secret_key, log);
  REQUIRE_FALSE(second.has_value());
  CHECK(second.error().code == Errc::io);
  const std::string port = std::to_string(cluster.topology.nodes[0].ring.port);
  CHECK_THAT(second.error().message, Catch::Contains("ring address 127.0.0.1:" + port + " is in use"));
}

// A connection that the test speaks itself, with the keys of a node.
TEST_CASE("ring links: frame of another version dropped, one of a mad length ends the connection",
          "[region]") {
  const Cluster cluster({2});
  Member a(cluster, 1);
  const topology::Node& other = cluster.topology.nodes[1];
  const RingKeys keys(cluster.topology, other, cluster.keys.at(other.number).secret_key);
  RingSession session(keys, NodeNumber{1});
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(cluster.topology.nodes[0].ring.port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  REQUIRE(connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0);
  bool closed = false;
  const auto exchange = [&] {
    Bytes& output = session.output();
    if (!output.empty())
      REQUIRE(send(fd, output.data(), output.size(), 0) == static_cast<ssize_t>(output.size()));
    output.clear();
    char input[4096], nothing;
    const ssize_t got = recv(fd, input, sizeof input, MSG_DONTWAIT);
    closed = closed || got == 0;
    if (got > 0) session.receive({input, static_cast<size_t>(got)});
    if (got > 0) session.read(&nothing, 1);
  };
  const auto frame = [](uint32_t length, char version, const std::string& body) {
    Bytes out;
    append_big_endian(out, length, 4);
    return out + Bytes{version, 1} + body;
  };
  REQUIRE(eventually({&a}, [&] { return exchange(), session.is_open(); }));
  session.write(frame(5, 9, "new") + frame(5, 1, "old"));
  REQUIRE(eventually({&a}, [&] { return exchange(), !a.received.empty(); }));
  CHECK(a.received[0].frame == "old");
  CHECK(a.links().stats().invalid == 1);
  CHECK(a.log.count(LogLevel::error, "found=9/1 expected=1/1") == 1);
  session.write(frame(0xffffffff, 1, "?"));
  CHECK(eventually({&a}, [&] { return exchange(), closed; }));
  CHECK(a.log.count(LogLevel::warn, "a frame of 4294967295 bytes") == 1);
  close(fd);
}

}  // namespace
}  // namespace atolldb::region
