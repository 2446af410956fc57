// The bounds of the audit trail, and its convergence over a network that loses and reorders messages (rule
// 63).

#include <catch2/catch.hpp>
#include <memory>

#include "crdt/base/prng.h"
#include "region/services/audit/gossip.h"
#include "tests/access/fake_peers.h"

namespace atolldb::audit {
namespace {

Trail trail_at(const uint64_t& now_ms, uint64_t process = 1) {
  return Trail({"eu-1", "eu", process << 32, [&now_ms] { return now_ms; }});
}

TEST_CASE("events: one user floods a kind, other users and kinds keep their events", "[audit]") {
  EventSet set(4);
  set.add({1, 1, Kind::flush, {"anna"}});
  set.add({2, 2, Kind::users, {"flood"}});
  CHECK(set.find({}).dropped.empty());
  for (uint64_t id = 3; id <= 20; ++id) set.add({id, id, Kind::flush, {"flood"}});
  std::vector<uint64_t> kept;
  for (const auto& [id, entry] : set.entries()) kept.push_back(id);
  CHECK(kept == std::vector<uint64_t>{1, 2, 18, 19, 20});
  CHECK(set.find({}).dropped == decltype(Page::dropped){{Kind::flush, 18}});
  CHECK(set.find({.since_ms = 19}).dropped.empty());
  CHECK(!set.add({3, 3, Kind::flush, {"flood"}}));
  const Page latest = set.find({.user = "flood", .limit = 2});
  CHECK((latest.has_earlier && latest.events.size() == 2 && latest.events[0].id == 19));
}

TEST_CASE("events: they arrive in any order, the sets drop the same ones", "[audit]") {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    Prng random(seed);
    std::vector<Event> all;
    for (uint64_t id = 1; id <= 20; ++id)
      all.push_back({id, random.below(9), Kind::flush, {std::to_string(random.below(7))}});
    EventSet forward(5), backward(5);
    for (size_t i = 0; i < all.size(); ++i) {
      forward.add(all[i]);
      backward.add(all[all.size() - 1 - i]);
    }
    REQUIRE(forward.hashes() == backward.hashes());
  }
}

TEST_CASE("events: two nodes record one revision, the record with the user stays", "[audit]") {
  EventSet set;
  CHECK(set.add({7, 1, Kind::topology}));
  CHECK(set.add({7, 2, Kind::topology, {"anna"}}));
  CHECK(!set.add({7, 1, Kind::topology}));
  CHECK(set.entries().at(7).event.actor.user == "anna");
}

TEST_CASE("trail: a burst is counted, but every change of users is kept", "[audit]") {
  uint64_t now_ms = 1;
  Trail trail = trail_at(now_ms);
  for (uint64_t i = 0; i < Trail::kBurstMax + 7; ++i)
    for (const Kind kind : {Kind::flush, Kind::users}) trail.record(kind, {"anna"}, "did it");
  trail.end_bursts();
  const Page before = trail.find({});
  CHECK(before.events.size() == 2 * Trail::kBurstMax + 7);
  now_ms += Trail::kBurstMs;
  trail.end_bursts();
  const Page news = trail.find({.after = before.next});
  REQUIRE(news.events.size() == 1);
  CHECK(news.events[0].text.starts_with("caused 7 more"));
  CHECK(trail.find({.after = {99, news.next.arrival}}).events.size() == before.events.size() + 1);
}

TEST_CASE("trail: texts have control characters and any length, they are escaped and cut", "[audit]") {
  const uint64_t now_ms = 1;
  Trail trail = trail_at(now_ms);
  trail.record({.actor = {"a\"\n"}, .text = "\x1b[2J\xff" + Bytes(9'000, 'x'), .key = Bytes(9'000, '\0')});
  const std::string json = json_of(trail.find({}).events.at(0));
  CHECK_THAT(json, Catch::Contains(R"("user":"a\"\\x0a")") && Catch::Contains(R"("text":"\\x1b[2J\\xffx)"));
  CHECK(json.size() < 2'000);
}

TEST_CASE("gossip: a node records before it hears a peer, the event is pushed later", "[audit]") {
  const uint64_t now_ms = 1;
  Trail trail = trail_at(now_ms);
  services::FakePeers port;
  port.others = {{.node = NodeNumber{2}}, {.node = NodeNumber{3}, .up = true, .keeps_trail = false}};
  Gossip gossip(trail, port);
  trail.record(Kind::start, {}, "eu-1 started");
  gossip.push();
  port.others[0].up = true;
  gossip.push();
  REQUIRE(port.sent.size() == 1);
  CHECK(port.sent[0].second.find("eu-1 started") != Bytes::npos);
}

class Network {
 public:
  explicit Network(uint64_t seed) : random_(seed) {
    for (uint16_t node = 0; node < kNodes; ++node) start_empty(node);
  }
  void start_empty(uint16_t node) {
    peers_[node] = {.node = NodeNumber{node}, .process = ++now_ms_, .up = true};
    trails_[node] = std::make_unique<Trail>(trail_at(now_ms_, now_ms_));
    gossips_[node] = std::make_unique<Gossip>(*trails_[node], ports_[node]);
  }
  Trail& trail(uint16_t node) { return *trails_[node]; }

  // Returns false if the nodes never fall silent.
  bool settle() {
    for (int round = 0; round < 200; ++round) {
      for (uint16_t node = 0; node < kNodes; ++node) {
        ports_[node].others = {peers_[(node + 1) % kNodes], peers_[(node + 2) % kNodes]};
        if (trail(node).has_unsent()) gossips_[node]->push();
        gossips_[node]->ask_next();
        for (const auto& [to, message] : std::exchange(ports_[node].sent, {}))
          flying_.push_back({NodeNumber{node}, to, message});
      }
      if (flying_.empty()) return true;
      for (const Flying& one : std::exchange(flying_, {})) {
        if (random_.below(4) == 0) flying_.push_back(one);
        if (random_.below(2) == 0) REQUIRE(gossips_[raw(one.to)]->handle_message(one.from, one.message));
      }
    }
    return false;
  }

 private:
  static constexpr uint16_t kNodes = 3;
  struct Flying {
    NodeNumber from, to;
    Bytes message;
  };
  Prng random_;
  uint64_t now_ms_ = 0;
  std::array<services::PeerPort::Peer, kNodes> peers_;
  std::array<services::FakePeers, kNodes> ports_;
  std::array<std::unique_ptr<Trail>, kNodes> trails_;
  std::array<std::unique_ptr<Gossip>, kNodes> gossips_;
  std::vector<Flying> flying_;
};

TEST_CASE("gossip: messages are lost and a disk is lost, all nodes get all events and fall silent",
          "[audit]") {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    Network network(seed);
    const size_t each =
        seed == 1 ? 400 : seed % 4 + 1;  // The first run needs several answers, and fills the kind.
    for (size_t i = 0; i < 3 * each; ++i)
      network.trail(i % 3).record(Kind::users, {std::to_string(i % 5)}, "x");
    REQUIRE(network.settle());
    network.start_empty(0);
    REQUIRE(network.settle());
    for (uint16_t node = 0; node < 3; ++node) {
      REQUIRE(network.trail(node).events().entries().size() ==
              std::min(3 * each, EventSet::kEventsOfKindMax));
      REQUIRE(network.trail(node).events().hashes() == network.trail(0).events().hashes());
    }
  }
}

}  // namespace
}  // namespace atolldb::audit
