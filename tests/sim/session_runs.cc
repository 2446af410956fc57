#include "tests/sim/session_runs.h"

#include <algorithm>
#include <array>
#include <map>
#include <vector>

#include "tests/region/frames.h"
#include "tests/sim/replica_stage.h"
#include "wan/core/message.h"

namespace atolldb::sim {

namespace {
// Sessions begin in the first region, the *home*, and move to the second. Each region has three nodes.
class SessionStage : public Stage {
 public:
  using Op = region::Op;
  static constexpr std::array<uint32_t, 3> kHome{0, 1, 2}, kAway{3, 4, 5}, kThird{6, 7, 8};

  static WorldOptions layout(uint64_t seed, uint32_t regions = 2, uint32_t partitions = 1) {
    WorldOptions out = options(seed, regions, 3);
    out.partitions = partitions;
    return out;
  }
  explicit SessionStage(const WorldOptions& chosen) : Stage(chosen) { world.run_for(Duration::seconds(3)); }

  // Sends the first request of a new session as a Redis client does, so that followers answer reads.
  region::Response begin_session(uint32_t machine, Op op, const Bytes& key, BytesView value = {}) {
    region::Request request = ReplicaStage::request(op, key, value);
    request.session = request.by_user = true;
    return call(machine, std::move(request));
  }
  // Returns the replies of new sessions that read the key at each node of the home region.
  std::vector<region::Response> read_everywhere(const Bytes& key) {
    std::vector<region::Response> reads;
    for (int round = 0; round < 3; ++round) {
      world.run_for(Duration::millis(150));
      for (const uint32_t machine : kHome) reads.push_back(begin_session(machine, Op::get, key));
    }
    return reads;
  }
  // Returns whether a session with this timestamp of the home region may read the key at the machine.
  bool serves(uint32_t machine, const Bytes& key, uint64_t stamp) {
    region::Request request = ReplicaStage::request(Op::get, key);
    request.session = true;
    request.on_behind = region::OnBehind::refuse;
    if (stamp != 0) request.seen = {{RegionId{0}, stamp}};
    const auto answer = std::make_shared<std::optional<region::Response>>();
    world.request(machine, std::move(request), [answer](const region::Response* response) {
      if (response != nullptr) *answer = *response;
    });
    world.run_until([&] { return answer->has_value(); }, Duration::seconds(15), Duration::millis(1));
    expect(answer->has_value(), "a session's read gets no reply");
    expect((*answer)->outcome == region::Outcome::done || (*answer)->behind,
           "a session's read has failed: " + (*answer)->message);
    return (*answer)->outcome == region::Outcome::done;
  }
  // Sends a read of a session that waits for its writes. The reply advances `stamp`, as it does a token.
  void continue_session(uint32_t machine, const Bytes& key, const std::shared_ptr<uint64_t>& stamp) {
    region::Request request = ReplicaStage::request(Op::get, key);
    request.session = true;
    request.seen = {{RegionId{0}, *stamp}};
    world.request(machine, std::move(request), [stamp](const region::Response* response) {
      if (response != nullptr) *stamp = std::max(*stamp, response->seen);
    });
  }
  // Requires: the second region lacks the key's last update.
  void expect_readers_refused(const Bytes& key) {
    for (const region::Response& read : read_everywhere(key))
      expect(!serves(kAway[0], key, read.seen), "a session reads an older state of " + key);
  }
  // Makes the followers begin to answer reads, and lets the second region cover what they have shown.
  void warm_up() {
    read_everywhere("key");
    world.run_for(Duration::seconds(3));
  }

  void link_regions(uint32_t a, uint32_t b, bool up) {
    for (uint32_t i = 0; i < 3; ++i)
      for (uint32_t j = 0; j < 3; ++j)
        up ? world.join(world.machine(a, i), world.machine(b, j))
           : world.cut(world.machine(a, i), world.machine(b, j));
  }
  void power_off(const std::array<uint32_t, 3>& machines) {
    for (const uint32_t machine : machines) world.kill(machine, true);
  }
  void reboot(const std::array<uint32_t, 3>& machines) {
    power_off(machines);
    power_on(machines);
    expect(wait([this] { return world.serving(); }), "a restarted region does not serve");
  }
  void power_on(const std::array<uint32_t, 3>& machines) {
    for (const uint32_t machine : machines) world.start(machine);
  }
  // Returns the timestamp of a session's write, whose watermark has had the time to spread.
  uint64_t write(const Bytes& key, BytesView value) {
    const uint64_t stamp = begin_session(0, Op::set, key, value).seen;
    world.run_for(Duration::seconds(3));
    return stamp;
  }
  void destroy_home() {
    power_off(kHome);
    for (const uint32_t machine : kHome) world.wipe(machine);
  }
  void rebuild_home() {
    power_on(kHome);
    expect(wait([this] {
             return std::ranges::all_of(kHome, [this](uint32_t one) { return world.has_vote(one); });
           }),
           "the region does not return");
    warm_up();
  }
  // The home region loses all its disks, while the link delivers watermarks but no updates. Returns the
  // timestamp of a lost write of the key.
  uint64_t destroy_write(const Bytes& key) {
    world.network().loses = [](uint32_t from, uint32_t to, BytesView frame) {
      return from < 3 && to >= 3 && testing::has(frame, wan::MessageType::batch);
    };
    const uint64_t lost = begin_session(0, Op::set, key, "lost").seen;
    world.run_for(Duration::millis(2'200));
    destroy_home();
    world.network().loses = {};
    return lost;
  }
  // Does the same, and lets the region recover.
  uint64_t lose_write(const Bytes& key) {
    const uint64_t lost = destroy_write(key);
    rebuild_home();
    expect(holders(key, "lost") == 0, "the write has survived");
    return lost;
  }
  uint32_t coordinator(uint32_t machine) {
    return world.machine(call(machine, ReplicaStage::request(Op::route, "key")).coordinator);
  }
};

// The timestamps in the votes of a frame.
struct VotedStamps final : region::MessageHandler {
  explicit VotedStamps(BytesView frame) {
    expect(region::decode_header(frame) && region::dispatch(frame, *this), "a frame cannot be read");
  }
  using region::MessageHandler::on;
  void on(const region::RaisedAll& m) override { raised = m.stamp; }
  void on(const region::Promise& m) override { promised = m.stamp; }
  std::optional<crdt::Hlc> raised, promised;
};
}  // namespace

// The partition has updates that never leave their region. Only the sessions that have seen them are refused.
void sessions_read_old_values(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed));
  for (const char* key : {"old", "gone", "changed", "deleted"}) s.set(0, key, "old");
  s.begin_session(0, region::Op::del, "gone");
  s.warm_up();
  s.link_regions(0, 1, false);
  s.set(0, "changed", "new");
  s.begin_session(0, region::Op::del, "deleted");
  s.begin_session(0, region::Op::add, "counted");
  for (const char* key : {"changed", "deleted", "counted"}) s.expect_readers_refused(key);
  for (const char* key : {"old", "gone", "absent"})
    for (const region::Response& read : s.read_everywhere(key))
      expect(s.serves(3, key, read.seen), std::string("a session is refused that has only read ") + key);
}

// After a restart, no node remembers when the key has changed.
void sessions_read_after_election(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed));
  s.set(0, "key", "old");
  s.warm_up();
  s.link_regions(0, 1, false);
  s.set(0, "key", "new");
  s.reboot(SessionStage::kHome);
  s.expect_readers_refused("key");
}

// The home region gets the third region's update by a sync, which names no keys.
void sessions_read_after_sync(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed, 3));
  s.world.use_old_clients();  // Guarded writes would share updates, and leave a small backlog.
  s.set(0, "key", "old");
  s.warm_up();
  s.link_regions(0, 1, false);
  s.link_regions(2, 1, false);
  s.link_regions(2, 0, false);
  s.world.run_for(Duration::seconds(12));
  for (int i = 0; i < 300; ++i) s.set(6, "key", std::to_string(i).append(200, 'v'));
  s.set(6, "key", "new");
  s.link_regions(2, 0, true);
  expect(s.wait([&] { return s.holders("key", "new") == 6; }), "the update does not arrive");
  s.world.run_for(Duration::seconds(2));
  s.expect_readers_refused("key");
}

// The surviving region recovers the watermarks first from its logs, and then from its checkpoints.
void sessions_outlast_restart(uint64_t seed) {
  WorldOptions options = SessionStage::layout(seed, 2, 4);
  options.disk.memtable_bytes = 64U << 10;
  SessionStage s(options);
  const uint64_t stamp = s.begin_session(0, region::Op::set, "key", "new").seen;
  s.world.run_for(Duration::seconds(1));
  s.power_off(SessionStage::kHome);
  s.world.run_for(Duration::millis(1'500));
  for (int restart = 0; restart < 2; ++restart) {
    s.reboot(SessionStage::kAway);
    for (int i = 0; i < 100; ++i) {
      expect(s.serves(3, std::to_string(i), stamp), "a restart makes a region refuse a session");
      s.set(3, std::to_string(i), Bytes(4'000, 'v'));
    }
  }
}

// The survivor's coordinator fails too, and one of its two followers has missed the watermarks.
void sessions_outlast_failover(uint64_t seed) {
  for (const uint32_t place : {1U, 2U}) {
    SessionStage s(SessionStage::layout(seed));
    const uint32_t first = s.coordinator(3), ignorant = 3 + (first + place) % 3;
    s.world.network().loses = [ignorant](uint32_t, uint32_t to, BytesView frame) {
      return to == ignorant && testing::has(frame, region::MessageType::covered);
    };
    s.world.run_for(Duration::seconds(1));
    const uint64_t stamp = s.begin_session(0, region::Op::set, "key", "new").seen;
    s.world.run_for(Duration::millis(700));
    s.power_off(SessionStage::kHome);
    s.world.kill(first, false);
    expect(s.serves(ignorant, "key", stamp), "a failover makes a region refuse a session");
  }
}

// The idle partitions have reached the watermarks that follow the lost write.
void sessions_notice_lost_disks(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed, 2, 4));
  const uint64_t delivered = s.write("key", "old"), lost = s.lose_write("key");
  for (const uint32_t machine : {0U, 3U}) {
    expect(!s.serves(machine, "key", lost), "a session does not read its write");
    expect(s.serves(machine, "key", delivered), "a session is refused whose write has survived");
  }
}

void sessions_notice_second_loss(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed, 2, 4));
  const uint64_t before = s.write("first", "old"), first_lost = s.lose_write("first");
  const uint64_t between = s.write("second", "old"), second_lost = s.lose_write("second");
  const uint64_t after = s.write("third", "new");
  for (const uint32_t machine : {0U, 3U}) {
    expect(!s.serves(machine, "first", first_lost), "a second loss hides the first loss from a session");
    expect(!s.serves(machine, "second", second_lost), "a session does not read its write");
    for (const uint64_t stamp : {before, between, after})
      expect(s.serves(machine, "first", stamp), "a session is refused whose write has survived");
  }
}

// The home region is down again, so it cannot report its gap. The other region recovers the gap first from
// its logs, and then from its checkpoints.
void gap_outlasts_restart(uint64_t seed) {
  WorldOptions options = SessionStage::layout(seed, 2, 4);
  options.disk.memtable_bytes = 64U << 10;
  SessionStage s(options);
  s.write("key", "old");
  const uint64_t lost = s.lose_write("key"), later = s.write("other", "new");
  s.power_off(SessionStage::kHome);
  for (int restart = 0; restart < 2; ++restart) {
    s.reboot(SessionStage::kAway);
    expect(!s.serves(3, "key", lost), "a restart hides a loss from a session");
    expect(s.serves(3, "other", later), "a restart makes a region refuse a session");
    for (int i = 0; i < 100; ++i) s.set(3, std::to_string(i), Bytes(4'000, 'v'));
  }
}

// Only the second region has the write. It answers the new disks' first questions, and then fails, so the
// home region recovers from the third region.
void sessions_notice_missing_source(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed, 3, 4));
  const uint64_t delivered = s.write("key", "old");
  s.power_off(SessionStage::kThird);
  const uint64_t missing = s.write("key", "new");
  s.destroy_home();
  s.world.network().loses = [](uint32_t, uint32_t to, BytesView frame) {
    return to / 3 == 1 && testing::has(frame, region::MessageType::pull);
  };
  s.power_on(SessionStage::kThird);
  s.world.run_for(Duration::seconds(2));
  s.power_on(SessionStage::kHome);
  s.world.run_for(Duration::seconds(4));
  s.power_off(SessionStage::kAway);
  expect(s.wait([&] { return s.world.serving(); }), "the region does not recover from the third region");
  s.warm_up();
  for (const uint32_t machine : {0U, 6U}) {
    expect(s.call(machine, ReplicaStage::request(region::Op::get, "key")).value == "old",
           "the write has spread");
    expect(!s.serves(machine, "key", missing), "a session does not read its write");
    expect(s.serves(machine, "key", delivered), "a session is refused whose write has survived");
  }
}

// The session keeps trying while its region recovers, so some of its requests wait for the first coordinator.
void early_request_keeps_token(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed, 2, 4));
  s.write("key", "old");
  const auto stamp = std::make_shared<uint64_t>(s.destroy_write("key"));
  s.power_on(SessionStage::kHome);
  const auto has_recovered = [&] {
    for (const uint32_t machine : SessionStage::kHome) s.continue_session(machine, "key", stamp);
    return s.world.serving();
  };
  expect(s.world.run_until(has_recovered, kRepairedWithin), "the region does not return");
  s.warm_up();
  expect(!s.serves(0, "key", *stamp), "a request during the recovery hides the loss from its session");
}

// Each node has partitions of its own. The node of the lost write recovers last.
void sessions_await_last_recovery(uint64_t seed) {
  WorldOptions options = SessionStage::layout(seed, 2, 6);
  options.n = options.r = options.w = 1;
  SessionStage s(options);
  const uint32_t last = s.coordinator(0);
  int number = 0;
  while (s.set(0, std::to_string(number), "other") == last) ++number;
  const Bytes other = std::to_string(number);
  const uint32_t first = s.set(0, other, "other");
  const uint64_t delivered = s.write("key", "old");
  const auto stamp = std::make_shared<uint64_t>(s.destroy_write("key"));
  s.world.network().loses = [last](uint32_t from, uint32_t, BytesView frame) {
    return from == last && testing::has(frame, region::MessageType::pull);
  };
  s.power_on(SessionStage::kHome);
  expect(s.wait([&] { return s.world.has_vote(first); }), "a node does not recover by itself");
  s.begin_session(first, region::Op::get, other);
  s.continue_session(first, other, stamp);
  s.world.run_for(Duration::seconds(1));
  s.world.network().loses = {};
  expect(s.wait([&] { return s.world.serving(); }), "the region does not return");
  expect(!s.serves(0, "key", *stamp), "a request during the recovery hides the loss from its session");
  expect(s.serves(0, "key", delivered), "a session is refused whose write has survived");
}

// Only one node of the home region finds the loss, and that node does not reach the third region.
void gap_takes_a_detour(uint64_t seed) {
  WorldOptions options = SessionStage::layout(seed, 3, 6);
  options.n = options.r = options.w = 1;
  SessionStage s(options);
  const uint32_t finder = s.coordinator(0);
  int number = 0;
  while (s.set(0, std::to_string(number), "other") == finder) ++number;
  s.write("key", "old");
  const uint64_t lost = s.destroy_write("key");
  s.world.network().loses = [finder](uint32_t from, uint32_t, BytesView frame) {
    return from == finder && testing::has(frame, region::MessageType::pull);
  };
  s.power_on(SessionStage::kHome);
  s.world.run_for(Duration::seconds(8));
  s.world.network().loses = [finder](uint32_t from, uint32_t to, BytesView frame) {
    return from == finder && to >= 6 && testing::has(frame, region::MessageType::configuration);
  };
  expect(s.world.run_until([&] { return s.world.serving(); }, kRepairedWithin), "the region does not return");
  s.write(std::to_string(number), "new");
  expect(!s.serves(6, "key", lost), "a region has the watermarks after a loss, and lacks the gap");
}

// The home region's clocks differ when its disks are new. Its nodes first report different gaps, and then
// take over the earliest.
void shortened_gap_outlasts_restart(uint64_t seed) {
  WorldOptions options = SessionStage::layout(seed, 3, 4);
  options.clocks_ahead_ms = {0, 400, 800};
  SessionStage s(options);
  const uint64_t read = s.begin_session(0, region::Op::get, "absent").seen;
  const uint64_t written = s.write("key", "new");
  for (const uint64_t stamp : {read, written}) expect(s.serves(3, "key", stamp), "a session is refused");
  s.power_off(SessionStage::kHome);
  s.reboot(SessionStage::kAway);
  for (const uint64_t stamp : {read, written})
    expect(s.serves(3, "key", stamp), "a restart makes a region refuse a session");
}

// One replica of the second region misses a write. The other two replicas lose their disks while the home
// region is down, and recover from that replica and from the third region, which lacks the write, too.
void watermark_needs_its_data(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed, 3));
  const uint64_t delivered = s.write("key", "old");
  const uint32_t first = s.coordinator(3), lagging = 3 + (first + 1) % 3;
  s.power_off(SessionStage::kThird);
  s.world.network().loses = [lagging](uint32_t, uint32_t to, BytesView frame) {
    return to == lagging && frame.find("precious") != BytesView::npos;
  };
  const uint64_t lost = s.write("key", "precious");
  expect(s.serves(first, "key", lost), "a lagging replica makes its region refuse a session");
  s.power_off(SessionStage::kHome);
  s.power_off(SessionStage::kAway);
  s.world.network().loses = {};
  for (const uint32_t machine : SessionStage::kAway)
    if (machine != lagging) s.world.wipe(machine);
  s.power_on(SessionStage::kThird);
  s.power_on(SessionStage::kAway);
  expect(s.wait([&] { return s.world.serving(); }), "the region does not recover");
  expect(!s.serves(3, "key", lost), "a session does not read its write");
  expect(s.serves(3, "key", delivered), "a session is refused whose write has survived");
  s.power_on(SessionStage::kHome);
  expect(s.wait([&] { return s.serves(3, "key", lost); }), "a session is refused after its region's return");
  expect(s.call(3, ReplicaStage::request(region::Op::get, "key")).value == "precious",
         "the write stays lost");
}

// The second region's followers never have all that their coordinator has, because that region keeps writing.
void busy_followers_get_watermarks(uint64_t seed) {
  WorldOptions options = SessionStage::layout(seed);
  options.sync_time = Duration::millis(20);
  SessionStage s(options);
  const uint32_t first = s.coordinator(3);
  const uint64_t stamp = s.begin_session(0, region::Op::set, "key", "new").seen;
  s.world.use_old_clients();  // A guarded write would enter the version vector only with its commit.
  for (int i = 0; i < 400; ++i) {
    s.world.request(first, ReplicaStage::request(region::Op::set, std::to_string(i)),
                    [](const region::Response*) {});
    s.world.run_for(Duration::millis(5));
  }
  s.power_off(SessionStage::kHome);
  s.world.kill(first, false);
  expect(s.serves(3 + (first + 1) % 3, "key", stamp), "a failover makes a busy region refuse a session");
}

// One node issues a token every 10 ms, until its region fails.
void tokens_hurry_rounds(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed, 2, 12));
  struct Written {
    Bytes key;
    uint64_t stamp = 0;
    Instant at;
  };
  std::vector<Written> writes;
  size_t single_raises = 0;
  s.world.network().loses = [&](uint32_t, uint32_t, BytesView frame) {
    single_raises += testing::has(frame, region::MessageType::raised) ? 1 : 0;
    return false;
  };
  for (uint64_t left = 150 + s.dice.below(100); left > 0; --left) {
    const Bytes key = std::to_string(left);
    writes.push_back({key, s.begin_session(0, region::Op::set, key, "new").seen, s.world.now()});
    s.world.issue_token(0, writes.back().stamp);
    s.world.run_for(Duration::millis(10));
  }
  s.power_off(SessionStage::kHome);
  s.world.network().loses = {};
  s.world.run_for(Duration::seconds(1));
  expect(single_raises <= 12, "the partitions raise their timestamps one by one");
  std::optional<Instant> first_refused;
  for (const Written& write : writes) {
    const bool has_arrived = s.call(3, ReplicaStage::request(region::Op::get, write.key)).found;
    const bool is_served = s.serves(3, write.key, write.stamp);
    expect(has_arrived || !is_served, "a session does not read its write");
    if (!has_arrived || is_served) continue;
    if (!first_refused) first_refused = write.at;
    expect(write.at - *first_refused <= Duration::millis(200), "needless refusals span more than 200 ms");
  }
}

// The former coordinator does not know of its successor, and makes rounds with the third replica.
void round_of_deposed_coordinator(uint64_t seed) {
  using Type = region::MessageType;
  SessionStage s(SessionStage::layout(seed));
  const uint32_t former = s.set(0, "key", "old");
  s.warm_up();
  s.world.network().loses = [former](uint32_t from, uint32_t to, BytesView) {
    if (from >= 3 || to >= 3) return from < 3 && from != former;
    return from == former || to == former;
  };
  s.world.run_for(Duration::seconds(4));
  const uint32_t other = (former + 1) % 3, successor = s.coordinator(other), third = 3 - former - successor;
  expect(successor != former, "no other replica takes over");
  const uint64_t stamp = s.begin_session(successor, region::Op::set, "key", "new").seen;
  s.world.run_for(Duration::seconds(3));
  s.world.network().loses = [=](uint32_t from, uint32_t to, BytesView frame) {
    if (from >= 3 || to >= 3) return from < 3 && from != former;
    if (from != former && to != former) return false;
    const auto is_in_frame = [frame](Type type) { return testing::has(frame, type); };
    return (from != third && to != third) ||
           std::ranges::any_of(std::array{Type::fenced, Type::handover, Type::prepare, Type::hearing},
                               is_in_frame);
  };
  for (int i = 0; i < 20; ++i) {
    s.world.run_for(Duration::millis(100));
    s.world.issue_token(former, stamp + crdt::Hlc::from_wall(5'000).value);
  }
  expect(!s.serves(3, "key", stamp), "a session does not read its write");
}

// Nothing but a round raises the timestamp, and later promises have to report it.
void round_outlasts_power_loss(uint64_t seed) {
  SessionStage s(SessionStage::layout(seed));
  std::map<uint32_t, crdt::Hlc> raised;
  size_t promises = 0;
  bool has_fallen = false;
  s.world.network().loses = [&](uint32_t from, uint32_t to, BytesView frame) {
    if (from >= 3 || to >= 3) return false;
    const VotedStamps votes(frame);
    if (votes.raised) raised[from] = *votes.raised;
    if (votes.promised && raised.contains(from)) {
      ++promises;
      has_fallen = has_fallen || *votes.promised < raised[from];
    }
    return false;
  };
  s.warm_up();
  s.reboot(SessionStage::kHome);
  s.world.network().loses = {};
  expect(promises > 0 && !has_fallen, "a promise does not report the timestamp of an earlier round");
}

}  // namespace atolldb::sim
