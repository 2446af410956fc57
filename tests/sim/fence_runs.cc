#include "tests/sim/fence_runs.h"

#include <algorithm>
#include <array>
#include <set>

#include "region/request/request_tracking.h"
#include "region/request/versioned.h"
#include "region/services/feed/changes.h"
#include "region/services/pubsub/key_events.h"
#include "tests/sim/fence_story.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/run.h"
#include "tests/sim/stage.h"
#include "topology/places.h"

namespace atolldb::sim {
namespace {

using region::Op;

// The deletes of database 0 win. Machine 0 is in the first region, and `far` is in the second.
class FenceStage : public Stage {
 public:
  FenceStage(uint64_t seed, uint32_t regions, uint32_t nodes, uint64_t cache_bytes = 0)
      : FenceStage(with_fences(seed, regions, nodes, cache_bytes)) {}
  explicit FenceStage(const WorldOptions& chosen) : Stage(chosen), far(chosen.nodes) {}

  // Returns the last word of the replies.
  Bytes run(uint32_t machine, const Bytes& lines) {
    const auto answer = std::make_shared<std::optional<RedisReply>>();
    client.send(machine, lines, [answer](const RedisReply& reply) { *answer = reply; });
    world.run_until([&] { return answer->has_value(); }, Duration::seconds(10), Duration::millis(1));
    const RedisReply reply = answer->value_or(RedisReply());
    expect(reply.is_done(), lines + " has failed: " + reply.error);
    return reply.words.empty() ? "" : reply.words.back();
  }
  void expect_everywhere(const Bytes& read, const Bytes& wanted) {
    for (uint32_t i = 0; i < world.machines(); ++i)
      if (world.running(i)) expect_reply(i, read, wanted);
  }
  void expect_reply(uint32_t machine, const Bytes& read, const Bytes& wanted) {
    const Bytes found = run(machine, read);
    expect(found == wanted,
           read + " yields '" + found + "' on " + world.name(machine) + ", not '" + wanted + "'");
  }
  void converge(Duration limit = kRepairedWithin) {
    expect(world.run_until([this] { return world.converged(); }, limit), "the regions do not converge");
  }
  // These three cut the last region off, and connect it again.
  void cut() { for_links(&World::cut); }
  void reconnect() { for_links(&World::join); }
  void heal(Duration limit = kRepairedWithin) {
    reconnect();
    converge(limit);
  }
  void await_removal() {
    expect(wait([this] { return total("fenced_keys") == 0 && world.converged(); }, Duration::seconds(60)),
           "fences remain for a minute");
  }
  void subscribe_to_key_events() {
    expect(world.subscriptions(0).add(pubsub::Kind::pattern, "__key*", 1).has_value(), "no subscription");
    call(0, {.op = Op::announce});
    call(0, {.op = Op::set_event_flags, .value = "KA"});
  }
  void leave_fences(int count) {
    for (int first = 0; first < count; first += 100) {
      Bytes command = "DEL";
      for (int i = first; i < first + 100; ++i) command += " {gone}" + std::to_string(i);
      run(0, command);
    }
  }
  void expect_lasting(const Bytes& read, const Bytes& wanted) {
    expect_everywhere(read, wanted);
    await_removal();
    expect_everywhere(read, wanted);
  }

  const uint32_t far;
  RedisClient client{world, world.topology().regions.front()};

  static WorldOptions with_fences(uint64_t seed, uint32_t regions, uint32_t nodes, uint64_t cache_bytes) {
    WorldOptions out = options(seed, regions, nodes);
    out.partitions = 1;
    out.by_slots = true;
    out.backlog_sync_bytes = 32U << 10;
    out.databases = {{0, cache_bytes, true}};
    return out;
  }
  // The nodes write the string fences of version 0.7, as they do during an upgrade.
  static WorldOptions in_upgrade(WorldOptions options) {
    options.written_format_max = region::format_of(region::Feature::key_fences) - 1;
    return options;
  }

 private:
  void for_links(void (World::*change)(uint32_t, uint32_t, bool)) {
    const uint32_t last = world.machines() - far;
    for (uint32_t i = 0; i < last * far; ++i) (world.*change)(i / far, last + i % far, true);
  }
};

void check_logouts(const WorldOptions& options) {
  FenceStage s(options);
  s.run(0, "MSET a 1 b 1 c 1 {d} 1 e 1");
  s.converge();
  s.cut();
  s.run(0, "DEL a absent\nGETDEL b\nEXPIRE c -1\nRENAME {d} {d}new\nUNLINK e");
  s.world.run_for(Duration::seconds(40));
  s.run(s.far, "SET a 2\nSET absent 2 NX\nAPPEND b 2\nSET c 2 EX 900\nSET {d} 2 XX\nSET e 2\nEXPIRE e 900");
  s.heal();
  s.expect_lasting("EXISTS a absent b c {d} e", "0");
  expect(s.world.rows_stored(0) == 1, "deleted keys leave rows");
}

void logouts_across_cut(uint64_t seed) { check_logouts(FenceStage::with_fences(seed, 2, 1, 0)); }

void check_refill(const WorldOptions& options) {
  FenceStage s(options);
  s.cut();
  s.run(0, "DEL k");
  s.run(0, "SET k new");
  s.expect_reply(0, "GET k", "new");
  s.run(0, "MULTI\nDEL both\nSET both new\nEXEC");
  s.run(s.far, "MSET k stale both stale");
  s.heal();
  s.expect_lasting("GET k", "new");
  s.expect_everywhere("GET both", "new");
}

void refill_behind_fence(uint64_t seed) { check_refill(FenceStage::with_fences(seed, 2, 1, 0)); }

// The later writes make a checkpoint, so the node cannot take the fence from its log.
void fences_after_restart(uint64_t seed) {
  FenceStage s(seed, 2, 1);
  s.cut();
  s.run(0, "DEL stored");
  for (int i = 0; i < 30; ++i) s.set(0, "filler" + std::to_string(i), Bytes(100'000, 'v'));
  s.run(0, "DEL logged");
  s.world.kill(0, true);
  s.world.start(0);
  s.world.run_for(Duration::seconds(15));
  expect(s.total("fenced_keys") == 2, "a restart changes the number of fences");
  s.run(0, "SET stored new");
  s.run(s.far, "MSET stored stale logged stale");
  s.heal();
  s.expect_lasting("GET stored", "new");
  s.expect_everywhere("EXISTS logged", "0");
}

void fences_after_failover(uint64_t seed) {
  FenceStage s(seed, 2, 3);
  const uint32_t first = s.set(0, "k", "old");
  s.cut();
  s.run(first, "DEL k gone");
  s.world.kill(first, false);
  s.world.run_for(Duration::seconds(5));
  s.run((first + 1) % 3, "SET k new");
  s.run(s.far, "MSET k stale gone stale");
  s.world.start(first);
  s.heal();
  s.expect_lasting("GET k", "new");
  s.expect_everywhere("EXISTS gone", "0");
}

// The last replica of a region writes without a coordinator.
void fences_of_weak_writes(uint64_t seed) {
  FenceStage s(seed, 2, 3);
  s.cut();
  s.run(0, "DEL k");
  s.world.run_for(Duration::seconds(1));
  for (const uint32_t machine : {1U, 2U}) s.world.kill(machine, false);
  s.world.run_for(Duration::seconds(5));
  s.run(0, "ATOLL.QUORUM 1 1\nSET k new\nDEL gone");
  s.run(s.far, "MSET k stale gone stale");
  s.world.start_all();
  s.heal();
  s.expect_lasting("GET k", "new");
  s.expect_everywhere("EXISTS gone", "0");
}

// An isolated replica takes a weak write, and its region takes that replica out of the ring.
void fences_await_excluded_node(uint64_t seed) {
  WorldOptions options = FenceStage::with_fences(seed, 2, 3, 0);
  options.nodes = 5;
  options.out_after = Duration::seconds(5);
  FenceStage s(options);
  const uint32_t isolated = s.set(0, "k", "old");
  s.converge();
  for (uint32_t other = 0; other < s.world.machines(); ++other)
    if (other != isolated) s.world.cut(isolated, other);
  s.world.run_for(Duration::seconds(4));
  s.run(isolated, "ATOLL.QUORUM 1 1\nSET k stale");
  s.run(s.far, "DEL k");
  s.world.run_for(Duration::seconds(40));
  expect(s.world.revision().is_out(s.world.node(isolated)), "the isolated node is still in the ring");
  for (uint32_t other = 0; other < s.world.machines(); ++other)
    if (other != isolated) s.world.join(isolated, other);
  s.world.run_for(Duration::seconds(30));
  s.expect_lasting("EXISTS k", "0");
}

// The second region is cut off, so the backlog keeps all updates, as it does after a restart.
void new_replica_gets_rows(uint64_t seed) {
  WorldOptions options = FenceStage::with_fences(seed, 2, 3, 0);
  options.nodes = 4;
  options.keep_facts = true;
  FenceStage s(options);
  s.cut();
  const uint32_t coordinator = s.set(0, "k", "old");
  s.run(0, "DEL k\nSADD k new");
  s.world.run_for(Duration::seconds(1));
  s.world.kill(coordinator, false);
  s.world.run_for(Duration::seconds(3));
  expect(s.world.set_out({{s.world.node(coordinator), true}}, seed), "the node stays in the ring");
  s.world.apply_again();
  s.world.run_for(Duration::seconds(20));
  expect(!s.world.facts().brought_by_syncs(0, PartitionId{0}).empty(),
         "a new replica has got old fences as updates");
  s.heal();
  s.expect_everywhere("SMEMBERS k", "new");
}

// The second region is down, so that no removal of a fence can make up for a faulty sync.
void check_sync(const WorldOptions& options) {
  FenceStage s(options);
  s.world.kill(1, false);
  s.cut();
  s.world.run_for(Duration::seconds(12));
  for (int i = 0; i < 2'000; ++i) {
    s.set(0, "busy", Bytes(500, 'v'));
    if (i == 1'000) s.run(0, "DEL k gone\nSET k new");
  }
  s.run(2, "MSET k stale gone stale");
  s.heal(Duration::seconds(15));
  s.expect_everywhere("EXISTS gone", "0");
  s.world.start(1);
  s.converge();
  s.expect_lasting("GET k", "new");
  s.expect_everywhere("EXISTS gone", "0");
  uint64_t syncs = 0;
  for (const uint32_t machine : {0U, 2U})
    for (const auto status = s.status(machine); const auto& other : status["regions"])
      syncs += other["backlog_syncs"].get<uint64_t>();
  expect(syncs > 0, "the backlog has not travelled as a sync");
}

void fences_in_sync(uint64_t seed) { check_sync(FenceStage::with_fences(seed, 3, 1, 0)); }

// The replica that has made a sloppy write loses its disk, and the stand-ins are down for a while.
void fences_await_stand_in(uint64_t seed) {
  WorldOptions options = FenceStage::with_fences(seed, 2, 3, 0);
  options.nodes = 4;
  FenceStage s(options);
  std::vector<uint32_t> replicas;
  for (const NodeNumber node : s.world.ring(0).replicas(PartitionId{}))
    replicas.push_back(s.world.machine(node));
  uint32_t stand_in = 0;
  while (std::ranges::count(replicas, stand_in) > 0) ++stand_in;
  s.cut();
  s.run(s.far, "DEL k");
  for (const uint32_t machine : {replicas[0], replicas[1]}) s.world.kill(machine, false);
  s.world.run_for(Duration::seconds(2));
  s.call(replicas[2], {.op = Op::set, .key = "k", .value = "stale", .w = 2 + region::kSloppy});
  for (const uint32_t machine : {replicas[2], stand_in}) s.world.kill(machine, true);
  s.world.wipe(replicas[2]);
  for (const uint32_t machine : replicas) s.world.start(machine);
  s.reconnect();
  s.world.run_for(Duration::seconds(60));
  s.world.start(stand_in);
  s.world.run_for(Duration::seconds(15));
  s.expect_lasting("EXISTS k", "0");
}

void hidden_bitmap_is_collected(uint64_t seed) {
  FenceStage s(seed, 2, 1);
  s.cut();
  s.run(0, "DEL k");
  for (int i = 1; i <= 20; ++i) s.run(s.far, "SETBIT k " + std::to_string(i * 100'000) + " 1");
  expect(s.world.rows_stored(s.far) > 20, "the bitmap has no extents");
  s.heal();
  s.expect_lasting("EXISTS k", "0");
  expect(s.wait([&s] { return s.world.rows_stored(0) + s.world.rows_stored(s.far) == 0; }),
         "a hidden bitmap leaves rows");
}

// Without the delete, the bits of both regions would merge.
void bitmap_behind_fence(uint64_t seed) {
  FenceStage s(seed, 2, 1);
  s.cut();
  s.run(0, "DEL k");
  s.run(0, "SETBIT k 200000 1");
  s.run(s.far, "SETBIT k 100000 1");
  s.heal();
  s.expect_lasting("BITPOS k 1", "200000");
  s.world.run_for(Duration::seconds(60));
  s.expect_everywhere("BITPOS k 1", "200000");
}

void fences_of_dead_region(uint64_t seed) {
  FenceStage s(seed, 3, 1);
  s.run(2, "DEL theirs");
  s.converge();
  s.world.kill(2, true);
  s.run(0, "DEL ours\nSET theirs new");
  s.run(1, "SET ours stale");
  s.world.run_for(Duration::seconds(40));
  expect(s.total("fenced_keys") >= 2, "fences do not wait for an absent region");
  topology::Topology file = s.world.revision().target();
  vacate(file, RegionId{2});
  expect(s.world.apply(file, seed, {RegionId{2}}), "the region cannot be given up");
  region::RegionProgress steps;
  const auto has_left = [&] {
    region::RegionReports reports;
    for (const uint32_t machine : {0U, 1U})
      reports[s.world.node(machine)] = s.world.report_on_regions(machine);
    if (const auto next = steps.note(s.world.revision(), reports)) s.world.take(*next, 0);
    s.world.apply_again();
    return !s.world.revision().changes_regions();
  };
  expect(s.wait(has_left), "the region does not leave");
  s.expect_lasting("GET theirs", "new");
  s.expect_everywhere("EXISTS ours", "0");
}

// The far coordinator has logged the save before the delete arrives, but its followers do not get the save.
void save_pending_in_horizon(uint64_t seed) {
  FenceStage s(seed, 2, 3);
  const uint32_t coordinator = s.set(s.far, "k", "old");
  s.converge();
  s.world.network().loses = [](uint32_t, uint32_t, BytesView frame) {
    return frame.find("pending-save") != BytesView::npos;
  };
  s.client.send(coordinator, "SET k pending-save XX", [](const RedisReply&) {});
  s.run(0, "DEL k");
  s.world.run_for(Duration::seconds(8));
  s.world.network().loses = {};
  s.converge();
  s.expect_lasting("EXISTS k", "0");
}

// The far region changes each key while the first region evicts that key.
void cached_keys_stay_whole(uint64_t seed) {
  FenceStage s(seed, 2, 1, 64U << 10);
  s.run(0, "MSET number 1000 text " + Bytes(5'000, 't'));
  s.run(0, "HSET hash base 1\nSADD set base\nZADD zset 1 base\nRPUSH list base\nXADD stream * base 1");
  s.converge();
  s.cut();
  s.run(s.far, "INCR number\nSETBIT text 20000 1\nHINCRBY hash n 1\nSADD set a\nZADD zset 2 a");
  s.run(s.far, "RPUSH list a\nXADD stream * a 1");
  s.world.run_for(Duration::seconds(1));
  for (int i = 0; i < 100; ++i) s.set(0, "page" + std::to_string(i), Bytes(8'000, 'p'));
  s.expect_reply(0, "EXISTS number text hash set zset list stream", "0");
  s.run(0, "FLUSHDB");
  s.heal();
  s.expect_lasting("EXISTS number hash set zset list stream", "0");
  s.expect_everywhere("GETRANGE text 0 1", "tt");
}

// Without a fence, the increment would outlive the new value's TTL.
void replaced_number_stays_whole(uint64_t seed) {
  FenceStage s(seed, 2, 1, 64U << 10);
  s.run(0, "SET k 1000");
  s.converge();
  s.cut();
  s.run(s.far, "INCR k");
  s.run(0, "SET k 1000 PX 100");
  s.world.run_for(Duration::seconds(1));
  s.heal();
  s.expect_lasting("EXISTS k", "0");
}

// The eviction of text leaves no fence, so the change of a number into text has to leave one.
void appended_number_stays_whole(uint64_t seed) {
  FenceStage s(seed, 2, 1, 64U << 10);
  s.run(0, "MSET {n}1 1000 {n}2 1000");
  s.converge();
  s.cut();
  s.run(s.far, "INCR {n}1\nINCR {n}2");
  s.run(0, "APPEND {n}1 x\nSETBIT {n}2 0 1");
  s.world.run_for(Duration::seconds(1));
  for (int i = 0; i < 100; ++i) s.set(0, "page" + std::to_string(i), Bytes(8'000, 'p'));
  s.expect_reply(0, "EXISTS {n}1 {n}2", "0");
  s.heal();
  s.expect_lasting("EXISTS {n}1 {n}2", "0");
}

// The first region has no room for the fence of "k" during the outage.
void fences_of_long_outage(uint64_t seed) {
  FenceStage s(seed, 2, 1, 64U << 10);
  s.run(0, "HSET k base 1");
  s.converge();
  s.cut();
  s.run(s.far, "HSET k change 1");
  s.run(0, "DEL k");
  for (int i = 0; i < 2'000; ++i) {
    s.run(0, "DEL page:" + std::to_string(i));
    s.world.run_for(Duration::millis(10));
  }
  s.world.run_for(Duration::seconds(5));
  expect(s.total("fenced_keys") < 500 && s.world.rows_stored(0) < 500, "the fences exceed half of the cache");
  s.run(0, "SET new value");
  s.heal();
  s.expect_lasting("EXISTS k", "0");
  s.expect_everywhere("GET new", "value");
}

region::TrackingNews poll_invalidations(FenceStage& s, const region::TrackingPoll& poll) {
  const Bytes news = s.call(0, {.op = Op::track,
                                .value = region::encode_versioned(region::kTrackingVersion, poll),
                                .args = {Bytes(sizeof(uint64_t), '\0')}})
                         .value;
  return region::decode_versioned<region::TrackingNews>(region::kTrackingVersion, news, "news").value();
}

region::ChangePage read_feed(FenceStage& s, uint32_t machine, const Bytes& cursor) {
  return region::change_page_of(s.call(machine, region::changes_request("k", {.cursor = cursor}))).value();
}

// No update names the keys of a range, but each observer has to learn that they are gone.
void observers_of_erased_range(uint64_t seed) {
  WorldOptions options = FenceStage::with_fences(seed, 2, 1, 64U << 10);
  options.feed_bytes_max = 16U << 20;
  options.backlog_sync_bytes = wan::kBacklogSyncBytes;
  FenceStage s(options);
  std::set<Key> notified, invalidated, erased;
  s.world.on_message = [&notified](uint32_t, const pubsub::Message& message) {
    if (message.payload == "del") notified.emplace(pubsub::notified_key(message));
  };
  s.subscribe_to_key_events();
  s.cut();
  region::TrackingPoll poll;
  for (int i = 0; i < 20; ++i) {
    s.set(0, poll.keys.emplace_back("ours" + std::to_string(i)).bytes(), "v");
    s.set(s.far, "theirs" + std::to_string(i), "v");
  }
  Bytes cursor = read_feed(s, s.far, read_feed(s, s.far, "").cursor).cursor;
  s.world.run_for(Duration::seconds(5));
  for (int i = 0; i < 1'500; ++i) {
    s.run(0, "DEL gone" + std::to_string(i));
    const region::TrackingNews news =
        poll_invalidations(s, i == 0 ? poll : region::TrackingPoll{.cursor = poll.cursor});
    expect(i == 0 || !news.has_gap, "the log of invalidations has a gap");
    poll.cursor = news.cursor;
    for (const region::ChangedKey& changed : news.changed) invalidated.insert(changed.key);
  }
  s.world.run_for(Duration::seconds(2));
  for (const region::ChangedKey& changed : poll_invalidations(s, {.cursor = poll.cursor}).changed)
    invalidated.insert(changed.key);
  for (const Key& key : poll.keys)
    if (s.run(0, "EXISTS " + key.bytes()) == "0") erased.insert(key);
  expect(!erased.empty(), "no range is erased");
  expect(invalidated == erased, "the invalidations differ from the erased keys");
  expect(notified == erased, "the keyspace events differ from the erased keys");
  s.world.on_message = {};
  s.heal();
  region::ChangePage page{.cursor = std::move(cursor)};
  while (!page.complete && page.reset == region::ResetCause::none) page = read_feed(s, 0, page.cursor);
  expect(page.reset == region::ResetCause::synced, "a reader of the feed keeps the far region's erased keys");
}

// The other region's range arrives while a set in that range is half merged, and keyspace events are on.
void erase_range_during_merge(uint64_t seed) {
  WorldOptions options = FenceStage::with_fences(seed, 2, 1, 64U << 10);
  options.backlog_sync_bytes = wan::kBacklogSyncBytes;
  options.clears.merged_at_once_max = options.clears.merged_a_step = 1;
  FenceStage s(options);
  s.subscribe_to_key_events();
  s.cut();
  for (int i = 0; i < 20; ++i) s.set(s.far, "key" + std::to_string(i), "v");
  s.world.run_for(Duration::seconds(5));
  for (int i = 0; i < 1'500; ++i) s.run(s.far, "DEL gone" + std::to_string(i));
  Bytes key;
  for (int i = 0; i < 20 && key.empty(); ++i)
    if (s.run(s.far, "EXISTS key" + std::to_string(i)) == "0") key = "key" + std::to_string(i);
  expect(!key.empty(), "no range is erased");
  Bytes command = "SADD " + key;
  for (int i = 0; i < 40; ++i) command += " " + std::to_string(i);
  s.run(0, command);
  s.reconnect();
  for (const Instant began = s.world.now(); s.run(0, command) == "0";)
    expect(s.world.now() - began < Duration::seconds(60), "the range does not arrive");
  s.converge();
  s.expect_everywhere("SCARD " + key, s.run(0, "SCARD " + key));
}

// The followers' disks stall before the coordinator notices the outage, and begins to erase ranges.
void read_awaits_range(uint64_t seed) {
  FenceStage s(seed, 2, 3, 64U << 10);
  std::vector<Bytes> keys;
  uint32_t leader = 0;
  for (int i = 0; i < 20; ++i) leader = s.set(0, keys.emplace_back("k" + std::to_string(i)), "v");
  s.converge();
  s.cut();
  for (int i = 0; i < 1'500; ++i)
    s.world.request(leader, {.op = Op::del, .key = "gone" + std::to_string(i)},
                    [](const region::Response*) {});
  s.world.run_for(Duration::millis(500));
  for (const uint32_t follower : {leader + 1, leader + 2})
    s.world.set_sync_time(follower % 3, Duration::seconds(60));
  const auto is_erased = [&](const Bytes& key) {
    return nlohmann::json::parse(s.world.ask(leader, Op::inspect, key)).value("value", "") != "v";
  };
  expect(std::ranges::none_of(keys, is_erased), "a range is erased while all nodes are up");
  expect(s.world.run_until([&] { return std::ranges::any_of(keys, is_erased); }, Duration::seconds(10),
                           Duration::millis(20)),
         "no range is erased");
  const auto has_missed = std::make_shared<bool>();
  s.world.request(leader, {.op = Op::get, .key = *std::ranges::find_if(keys, is_erased)},
                  [has_missed](const region::Response* response) {
                    *has_missed =
                        response != nullptr && response->outcome == region::Outcome::done && !response->found;
                  });
  s.world.run_for(Duration::seconds(1));
  expect(!*has_missed, "a read shows the effect of an uncommitted range");
}

// A sample passes hundreds of fences for each entry of the cache. The expiry index is no help either, because
// most of its entries belong to another database.
void check_eviction_among_fences(uint64_t seed, bool is_volatile) {
  WorldOptions options = FenceStage::with_fences(seed, 2, 1, 1U << 20);
  options.databases.front().evicts_volatile = is_volatile;
  FenceStage s(options);
  s.cut();
  s.leave_fences(is_volatile ? 12'000 : 5'000);
  const auto fill = [&s](const Key& key, size_t bytes) {
    s.call(0, {.op = Op::set,
               .key = key,
               .value = Bytes(bytes, 'v'),
               .expiry = {region::Expiry::Kind::in, 3'600'000}});
  };
  for (int i = 0; is_volatile && i < 3'000; ++i) fill(Key(std::to_string(i), 1), 1);
  for (int i = 0; i < 3; ++i) fill("{hot}" + std::to_string(i), 1);
  for (int i = 0; i < 60; ++i) {
    fill("page" + std::to_string(i), 100'000);
    if (is_volatile) continue;
    s.world.run_for(Duration::millis(50));
    expect(s.run(0, "MGET {hot}0 {hot}1 {hot}2\nEXISTS {hot}0 {hot}1 {hot}2") == "3",
           "a busy key is evicted");
  }
  expect(s.total("evicted") > 40, "the cache has outgrown its size");
}

void eviction_among_fences(uint64_t seed) { check_eviction_among_fences(seed, false); }
void volatile_cache_among_fences(uint64_t seed) { check_eviction_among_fences(seed, true); }

// Each node of the first region invalidates a tag of which that region has no entries.
void invalidations_of_absent_tags(uint64_t seed) {
  WorldOptions options = FenceStage::with_fences(seed, 2, 3, 1U << 20);
  options.databases.front().evicts_volatile = true;
  FenceStage s(options);
  s.set(0, "warm", "v");
  s.converge();
  s.cut();
  for (uint32_t machine = 0; machine < s.far; ++machine) {
    const Bytes tag = "{t}" + std::to_string(machine);
    s.run(s.far, "SADD " + tag + " entry\nSET entry v EX 900");
    s.run(machine, "SMEMBERS " + tag);
    s.run(machine, "DEL " + tag + " entry");
  }
  s.heal();
  s.expect_lasting("EXISTS {t}0 {t}1 {t}2", "3");
  s.expect_everywhere("EXISTS entry", "0");
}

void string_fences(uint64_t seed) {
  check_logouts(FenceStage::in_upgrade(FenceStage::with_fences(seed, 2, 1, 0)));
  check_refill(FenceStage::in_upgrade(FenceStage::with_fences(seed, 2, 1, 0)));
}

void string_fences_in_sync(uint64_t seed) {
  check_sync(FenceStage::in_upgrade(FenceStage::with_fences(seed, 3, 1, 0)));
}

void string_fences_leave_room(uint64_t seed) {
  FenceStage s(FenceStage::in_upgrade(FenceStage::with_fences(seed, 2, 1, 64U << 10)));
  s.cut();
  for (int i = 0; i < 2'000; ++i) {
    s.run(0, "DEL page:" + std::to_string(i));
    s.world.run_for(Duration::millis(10));
  }
  s.world.run_for(Duration::seconds(5));
  s.run(0, "SET k new");
  s.world.run_for(Duration::seconds(2));
  s.expect_reply(0, "GET k", "new");
  expect(s.total("fences_dropped") > 1'000 && s.total("fences_dropped") + s.total("fenced_keys") == 2'000,
         "the dropped fences are not counted");
  s.run(s.far, "SET page:1999 stale");
  s.heal();
  s.expect_lasting("EXISTS page:1999", "0");
}

// The story of the general seeds runs under random faults, with almost no other load.
void fence_story_alone(uint64_t seed) {
  Scenario scenario;
  scenario.regions = {2, 3};
  scenario.nodes = {1, 3};
  scenario.partitions = scenario.operations_per_second = {1, 1};
  scenario.seconds = {8, 20};
  scenario.fault_every_ms = {300, 2'000};
  scenario.by_slots = true;
  scenario.loads = {Load{}};
  Plan plan = make_plan(scenario, seed);
  plan_fence_story(plan);
  const RunResult result = run(plan, {.keep_lines = Stage::trace_to != nullptr});
  for (const auto& [at, text] : result.lines) *Stage::trace_to << at.ns / 1'000'000 << ' ' << text << '\n';
  if (result.violation) expect(false, result.violation->property + ": " + result.violation->what);
}

// In this history, a follower repairs a damaged row, and counts a fence that it no longer has.
void tally_after_repair(uint64_t) { fence_story_alone(107); }

struct FenceRun {
  std::string_view name;
  void (*run)(uint64_t seed);
};

constexpr std::array kFenceRuns{
    FenceRun{"fences: story", fence_story_alone},
    FenceRun{"fences: tally after repair", tally_after_repair},
    FenceRun{"fences: logouts", logouts_across_cut},
    FenceRun{"fences: refill", refill_behind_fence},
    FenceRun{"fences: restart", fences_after_restart},
    FenceRun{"fences: failover", fences_after_failover},
    FenceRun{"fences: weak writes", fences_of_weak_writes},
    FenceRun{"fences: excluded node", fences_await_excluded_node},
    FenceRun{"fences: new replica", new_replica_gets_rows},
    FenceRun{"fences: sync", fences_in_sync},
    FenceRun{"fences: hidden bitmap", hidden_bitmap_is_collected},
    FenceRun{"fences: new bitmap", bitmap_behind_fence},
    FenceRun{"fences: dead region", fences_of_dead_region},
    FenceRun{"fences: pending save", save_pending_in_horizon},
    FenceRun{"fences: whole keys", cached_keys_stay_whole},
    FenceRun{"fences: replacement", replaced_number_stays_whole},
    FenceRun{"fences: appended number", appended_number_stays_whole},
    FenceRun{"fences: long outage", fences_of_long_outage},
    FenceRun{"fences: stand-in", fences_await_stand_in},
    FenceRun{"fences: erased range", observers_of_erased_range},
    FenceRun{"fences: range during a merge", erase_range_during_merge},
    FenceRun{"fences: uncommitted range", read_awaits_range},
    FenceRun{"fences: sparse cache", eviction_among_fences},
    FenceRun{"fences: volatile cache", volatile_cache_among_fences},
    FenceRun{"fences: tag sets", invalidations_of_absent_tags},
    FenceRun{"fences: strings of 0.7", string_fences},
    FenceRun{"fences: sync of 0.7", string_fences_in_sync},
    FenceRun{"fences: full cache of 0.7", string_fences_leave_room},
};

}  // namespace

std::vector<std::string> fence_runs() {
  std::vector<std::string> names;
  names.reserve(kFenceRuns.size());
  for (const FenceRun& one : kFenceRuns) names.emplace_back(one.name);
  return names;
}

std::optional<std::string> run_fences(std::string_view name, uint64_t seed) {
  const auto* found = std::ranges::find(kFenceRuns, name, &FenceRun::name);
  if (found == kFenceRuns.end()) return "there is no run named " + std::string(name);
  return what_fails([&] { found->run(seed); });
}

}  // namespace atolldb::sim
