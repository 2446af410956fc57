// Compressed frames between regions: the streams alone, and on real connections.

#include "wan/io/compression.h"

#include <catch2/catch.hpp>
#include <memory>
#include <string>

#include "tests/wan/transport_rig.h"

namespace atolldb::wan {
namespace {

constexpr NodeNumber kSenderNode{1}, kReceiverNode{2};

Bytes document(int number, size_t bytes = Compression::kBusyBytes) {
  Bytes out;
  while (out.size() < bytes) out += R"({"status": "shipped", "order": )" + std::to_string(number++) + "}";
  return out;
}

Bytes noise(Prng& dice, size_t bytes) {
  Bytes out(bytes, '\0');
  for (char& byte : out) byte = static_cast<char>(dice.next());
  return out;
}

struct CompressedLink {
  struct Packed {
    FrameKind kind;
    Bytes body;
  };
  Packed pack(Bytes frame) {
    const FrameKind kind = sender.pack(now, kReceiverNode, frame);
    return {kind, std::move(frame)};
  }
  // Refusals reach the sender at once.
  std::optional<Bytes> deliver(const Packed& packed) {
    if (packed.kind == FrameKind::node) return packed.body;
    Compression::Unpacked unpacked = receiver.unpack(kSenderNode, packed.kind, packed.body);
    if (!unpacked.refusal.empty()) sender.on_refusal(now, kReceiverNode, unpacked.refusal);
    return std::move(unpacked.frame);
  }
  bool carries(const Bytes& frame) { return deliver(pack(frame)) == frame; }

  Instant now;
  Compression sender{1}, receiver{2};
};

TEST_CASE("compression: frames of every size, each arrives as it was sent", "[wan]") {
  CompressedLink link;
  Prng dice(1);
  for (const size_t bytes : {size_t{20'000}, size_t{0}, size_t{1}, size_t{131'072}, size_t{131'073},
                             kCompressedFrameBytesMax, kCompressedFrameBytesMax + 1, size_t{3}}) {
    CHECK(link.carries(document(0, bytes).substr(0, bytes)));
    CompressedLink fresh;
    CHECK(fresh.carries(noise(dice, bytes)));
  }
}

TEST_CASE("compression: a frame repeats an earlier one, it takes a few bytes", "[wan]") {
  CompressedLink link;
  Prng dice(1);
  const Bytes frame = noise(dice, 1000);
  REQUIRE((link.carries(document(0)) && link.carries(frame)));
  CHECK(link.pack(frame).body.size() < 40);
}

TEST_CASE("compression: two peers get the same updates, they share the result unless a stream gains more",
          "[wan]") {
  const bool repeats = GENERATE(false, true);
  CompressedLink link;
  Prng dice(1);
  const Bytes repeated = noise(dice, 20'000);
  int shared = 0;
  for (int i = 0; i < 50; ++i) {
    const Bytes updates = (repeats ? repeated : noise(dice, 20'000)) + Bytes(20'000, 'v');
    Bytes frame = "one header" + updates, other = "another header" + updates;
    link.sender.announce({frame, other});
    const FrameKind kind = link.sender.pack(link.now, kReceiverNode, frame, true);
    CHECK(link.sender.pack(link.now, NodeNumber{3}, other, false) != FrameKind::shared_end);
    if (kind == FrameKind::shared_end) {
      ++shared;
      CHECK(link.receiver.unpack(kSenderNode, kind, frame.substr(0, dice.below(frame.size()))).is_damaged);
    }
    REQUIRE(link.deliver({kind, frame}) == "one header" + updates);
  }
  CHECK(shared == (repeats ? 1 : 36));
}

TEST_CASE("compression: large frames do not shrink, most of them are not tried", "[wan]") {
  CompressedLink link;
  Prng dice(1);
  int tried = 0;
  for (int i = 0; i < 90; ++i) tried += link.pack(noise(dice, 10'000)).kind == FrameKind::node ? 0 : 1;
  CHECK(tried == 10);
}

TEST_CASE("compression: frames are lost, repeated and late, none is altered and the stream recovers",
          "[wan]") {
  CompressedLink link;
  Prng dice(GENERATE(1U, 2U, 3U));
  std::vector<std::pair<Bytes, CompressedLink::Packed>> sent;
  for (int i = 0; i < 300; ++i) {
    const Bytes frame = document(i, i == 0 ? Compression::kBusyBytes : 200);
    sent.emplace_back(frame, link.pack(frame));
    if (dice.chance(1, 20)) link.sender.restart(kReceiverNode);
    if (dice.chance(1, 10)) continue;
    const auto& [plain, packed] = dice.chance(1, 10) ? sent[dice.below(sent.size())] : sent.back();
    CHECK(link.deliver(packed).value_or(plain) == plain);
  }
  link.carries("this one may be refused");
  CHECK(link.carries(document(1)));
  CHECK(link.pack(document(2)).kind == FrameKind::next_compressed);
}

TEST_CASE("compression: a frame is garbage, nothing larger than its limit comes out (G9, G10)", "[wan]") {
  Prng dice(1);
  for (int i = 0; i < 300; ++i) {
    CompressedLink link;
    CompressedLink::Packed packed = link.pack(document(i));
    if (i % 3 == 0) packed.body[dice.below(packed.body.size())] ^= static_cast<char>(1 + dice.below(255));
    if (i % 3 == 1) packed.body.resize(dice.below(packed.body.size()));
    if (i % 3 == 2) packed.body = packed.body.substr(0, dice.below(20)) + noise(dice, 100);
    const std::optional<Bytes> frame = link.deliver(packed);
    CHECK((i % 3 == 0 ? frame.value_or("").size() <= kCompressedFrameBytesMax : !frame));
    link.carries("this one may be refused");
    if (!frame) CHECK(link.carries(document(i)));
  }
}

TEST_CASE("compression: a frame holds more than it says or wants a large window, it is refused (G9)",
          "[wan]") {
  constexpr size_t kSizeAt = 4, kWindowAt = 12;
  CompressedLink link;
  CompressedLink::Packed packed = link.pack(Bytes(kCompressedFrameBytesMax, 'z'));
  SECTION("a smaller size") { packed.body[kSizeAt] = 1; }
  SECTION("a size above the limit") { packed.body[kSizeAt] = '\x7f'; }
  SECTION("a window of 1 MiB") { packed.body[kWindowAt] = (20 - 10) << 3; }
  CHECK(link.receiver.unpack(kSenderNode, packed.kind, packed.body).is_damaged);
  CHECK(link.receiver.decompressors() == 0);
}

TEST_CASE("compression: more peers than streams, memory is bounded and quiet streams make room (G9)",
          "[wan]") {
  CompressedLink link;
  for (uint16_t peer = 10; peer < 110; ++peer) {
    Bytes frame = document(peer);
    link.sender.pack(link.now, NodeNumber{peer}, frame);
    link.receiver.unpack(NodeNumber{peer}, FrameKind::first_compressed, Compressor(0).compress("frame"));
  }
  CHECK(link.sender.compressors() == Compression::kCompressorsMax);
  CHECK(link.receiver.decompressors() == Compression::kDecompressorsMax);
  CHECK(link.pack(document(0)).kind == FrameKind::node);
  const auto pass_periods = [&link](Compression& end) {
    for (int i = 0; i < 3; ++i) end.tick(link.now = link.now + Compression::kPeriod);
  };
  pass_periods(link.sender);
  CHECK(link.sender.compressors() == 0);
  CHECK_FALSE(link.carries(document(0)));  // The receiver has no room.
  CHECK(link.pack(document(0)).kind == FrameKind::node);
  pass_periods(link.receiver);
  CHECK(link.receiver.decompressors() == 0);
}

// Sends documents until one arrives, and then a hundred more. Returns whether these were compressed.
bool sends_compressed(Process& from, Process& to) {
  for (const auto& [a, b] : {std::pair(&to, &from), std::pair(&from, &to)}) {
    b->received.clear();
    REQUIRE(eventually({a, b}, [&, one = a, other = b] {
      return (!other->received.empty() && one->up(*other)) || (one->send(*other, document(0)), false);
    }));
  }
  const TransportStats before = from.transport().stats();
  for (int i = 1; i <= 100; ++i) REQUIRE(from.send(to, document(i)));
  REQUIRE(eventually({&from, &to}, [&] { return to.received.back().frame == document(100); }));
  REQUIRE(to.received.size() > 100);
  for (int i = 1; i <= 100; ++i) CHECK(to.received.end()[i - 101].frame == document(i));
  const TransportStats after = from.transport().stats();
  return 4 * (after.bytes_sent - before.bytes_sent) < after.plain_bytes_sent - before.plain_bytes_sent;
}

TEST_CASE("transport: the peer restarts with and without compression, it gets what it reads", "[wan]") {
  Cluster cluster({1, 1});
  if (GENERATE(false, true)) cluster.delay(RegionId{0}, RegionId{1}, 5);
  cluster.compresses = true;
  Process a(cluster, 1);
  for (const bool reads : {true, true, false, true}) {
    cluster.compresses = reads;
    auto b = std::make_unique<Process>(cluster, 2);
    CHECK(sends_compressed(a, *b) == reads);
    CHECK(sends_compressed(*b, a) == reads);
    CHECK(b->transport().stats().invalid == 0);
    a.changes.clear();
    b.reset();
    REQUIRE(eventually({&a}, [&] { return !a.changes.empty(); }));
  }
}

TEST_CASE("transport: one end cuts a compressed link and heals it, frames flow again", "[wan]") {
  Cluster cluster({1, 1});
  cluster.compresses = true;
  cluster.delay(RegionId{0}, RegionId{1}, 5);
  Process a(cluster, 1), b(cluster, 2);
  REQUIRE(sends_compressed(a, b));
  const bool at_sender = GENERATE(false, true);
  Process& cutter = at_sender ? a : b;
  const uint64_t dropped = cutter.transport().stats().dropped;
  REQUIRE(a.send(b, document(-1)));
  cutter.transport().set_cut({at_sender ? RegionId{1} : RegionId{0}});
  REQUIRE(eventually({&a, &b}, [&] { return cutter.transport().stats().dropped > dropped; }));
  cutter.transport().set_cut({});
  REQUIRE(a.send(b, "next"));
  CHECK(eventually({&a, &b}, [&] { return b.received.back().frame == "next"; }));
}

TEST_CASE("transport: a compressed frame is garbage, it is counted and logged, and the link lives on",
          "[wan]") {
  Cluster cluster({1, 1});
  cluster.compresses = true;
  Process a(cluster, 1);
  const RawPeer::Keys keys{cluster.topology.nodes[0].public_key, cluster.keys.at(kReceiverNode)};
  RawPeer b(cluster.topology.nodes[0], &keys);
  REQUIRE(eventually({&a}, [&] { return b.send({"\1\2 no zstd at all"}); }));
  for (const char* frame : {"\1\3 nor this", "\1\2", "\1\4", "\1\4 refusal", "\1\1good"})
    REQUIRE(b.send({frame}));
  REQUIRE(eventually({&a}, [&] { return !a.received.empty(); }));
  CHECK(a.received[0].frame == "good");
  CHECK(a.transport().stats().invalid == 2);
  CHECK(a.log.count(LogLevel::error, "a damaged compressed frame") > 0);
}

}  // namespace
}  // namespace atolldb::wan
