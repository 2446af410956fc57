// Large drafts, packed items, and merges that span checkpoints. The thresholds are low, so the keys are
// small.

#include "crdt/base/size_limits.h"
#include "crdt/deltas/packed_items.h"
#include "crdt/rows/spilled_items.h"
#include "tests/region/transaction_world.h"

namespace atolldb::testing {
namespace {

// In database 0, each key is a group of its own. Database 1 is one group.
struct CopyWorld : TransactionWorld {
  explicit CopyWorld(int database, uint32_t regions = 1)
      : TransactionWorld(WorldOptions{.regions = regions,
                                      .nodes = 2,
                                      .n = 2,
                                      .r = 1,
                                      .w = 2,
                                      .partitions = 1,
                                      .by_slots = true,
                                      .memtable_bytes = 64U << 10,
                                      .clears = {.merged_at_once_max = 20, .merged_a_step = 16}}) {
    call({"SELECT", std::to_string(database)});
  }

  Bytes call(const Words& words) { return ask(client, words); }
  void fill(const Bytes& command, int count) {
    const Bytes script =
        "local k = KEYS[1] for i = ARGV[1] + 1, ARGV[1] + 300 do redis.call(" + command + ") end";
    for (int done = 0; done < count; done += 300)
      REQUIRE(call({"EVAL", script, "1", "source", std::to_string(done)}) == "$-1\r\n");
    run_for(Duration::seconds(1));  // The replicas count the items.
  }
  void await_convergence() {
    REQUIRE(run_until([this] { return serving() && converged(); }, Duration::seconds(60)));
  }

  RedisClient& client = connect(other);
};

}  // namespace

TEST_CASE("large copies: RENAME and COPY of each type, all replicas get the content and the TTL",
          "[region]") {
  CopyWorld world(GENERATE(0, 1), 2);
  for (const char* write :
       {"'SADD', k, i", "'HSET', k, i, 'v'", "'HINCRBY', k, i, i", "'ZINCRBY', k, -i, i", "'RPUSH', k, i",
        "'XADD', k, i, 'f', 'v'", "'HSETEX', k, 'EX', 9999, 'FIELDS', 1, i, 'v'"}) {
    INFO(write);
    world.fill(write, 300);
    world.call({"EXPIRE", "source", "9999"});
    const Bytes content = world.call({"DUMP", "source"}), expiry = world.call({"PEXPIRETIME", "source"});
    CHECK(world.call({"COPY", "source", "copy", "REPLACE"}) == ":1\r\n");
    CHECK(world.call({"RENAME", "source", "renamed"}) == "+OK\r\n");
    CHECK(world.call({"EXISTS", "source"}) == ":0\r\n");
    for (const char* key : {"copy", "renamed"}) {
      CHECK((world.call({"DUMP", key}) == content));
      CHECK(world.call({"PEXPIRETIME", key}) == expiry);
    }
    world.await_convergence();
  }
}

TEST_CASE("large copies: another region increments a field during a RENAME, only that increment stays",
          "[region]") {
  CopyWorld world(0, 2);
  RedisClient& far = world.connect(world.node(1, 0));
  world.ask(far, {"EVAL", "for i = 1, 1100 do redis.call('HINCRBY', KEYS[1], i, 5) end", "1", "{k}a"});
  world.await_convergence();
  world.run_for(Duration::seconds(1));
  far.send({"HINCRBY", "{k}a", "7", "1"});
  CHECK(world.call({"RENAME", "{k}a", "{k}b"}) == "+OK\r\n");
  world.await_convergence();
  CHECK(world.call({"HGETALL", "{k}a"}) == "*2\r\n$1\r\n7\r\n$1\r\n1\r\n");
  CHECK(world.call({"HLEN", "{k}b"}) == ":1100\r\n");
}

TEST_CASE("large copies: the power fails during the merge, the start finishes the update", "[region]") {
  CopyWorld world(1);
  world.fill("'HINCRBY', k, i, i", 4'200);  // The update has more than kUnpackedItemsMax items.
  const Bytes content = world.call({"DUMP", "source"});
  REQUIRE(world.call({"RENAME", "source", "renamed"}) == "+OK\r\n");
  world.run_for(Duration::millis(GENERATE(0, 150, 400)));
  for (const NodeNumber node : {world.coordinator, world.other}) world.kill(node);
  world.start_all();
  world.await_convergence();
  CHECK(world.call({"EXISTS", "source"}) == ":0\r\n");
  CHECK((world.call({"DUMP", "renamed"}) == content));
}

TEST_CASE("large copies: a result needs portions, it is stored whole or refused without a change",
          "[region]") {
  CopyWorld world(GENERATE(0, 1));
  world.fill("'ZADD', k, i, i", 4'200);
  world.call({"SET", "copy", "old"});
  for (const Words& words : Commands{{"ZUNIONSTORE", "copy", "1", "source"},
                                     {"SORT", "source", "STORE", "copy"},
                                     {"RENAME", "source", "copy"}}) {
    const LoweredLimit lowered(SizeLimit::stored_members, 4'199);
    CHECK_THAT(world.call(words),
               Catch::Matches("-TOOLARGE .*key '(copy|source)' exceeds the 2200000 items.*\r\n"));
  }
  {
    const LoweredLimit bytes(SizeLimit::read_bytes, 12'000), items(SizeLimit::taken_items, 1);
    CHECK_THAT(world.call({"ZINTERSTORE", "copy", "2", "source", "source"}), Catch::Contains("112 MiB"));
    for (const char* command : {"ZPOPMIN", "ZRANDMEMBER"})
      CHECK_THAT(world.call({command, "source", "2"}), Catch::EndsWith("(key 'source')\r\n"));
  }
  CHECK(world.call({"GET", "copy"}) == "$3\r\nold\r\n");
  world.client.on_request = [](const region::Request& request) { CHECK(request.op != region::Op::zreplace); };
  CHECK(world.call({"ZRANGESTORE", "copy", "source", "0", "-1"}) == ":4200\r\n");
  CHECK(world.exec(world.client, {{"ZUNIONSTORE", "other", "2", "source", "absent"}}) == "*1\r\n:4200\r\n");
  CHECK((world.call({"DUMP", "copy"}) == world.call({"DUMP", "source"})));
}

TEST_CASE("large copies: the sizes of the sources exceed the limit, the sources are not read", "[region]") {
  CopyWorld world(1);
  world.fill("'SADD', k, i", 4'200);
  REQUIRE(world.call({"ZUNIONSTORE", "sorted", "1", "source"}) == ":4200\r\n");
  world.call({"SADD", "one", "1"});
  const LoweredLimit items(SizeLimit::stored_members, 4'199);
  for (const Words& words : Commands{{"SUNIONSTORE", "copy", "one", "source"},
                                     {"SDIFFSTORE", "copy", "source", "absent"},
                                     {"SINTERSTORE", "copy", "source"},
                                     {"ZUNIONSTORE", "copy", "2", "one", "sorted"},
                                     {"ZRANGESTORE", "copy", "sorted", "0", "-1"},
                                     {"SORT", "source", "STORE", "copy"}}) {
    INFO(words.front());
    // A source has 15,693 bytes, or 19,893 with its scores. The first page of a range has nearly all of them.
    const LoweredLimit bytes(SizeLimit::read_bytes, words.front() == "ZRANGESTORE" ? 19'800 : 15'000);
    CHECK_THAT(world.call(words), Catch::Contains("key 'copy' exceeds the 2200000 items"));
  }
  CHECK(world.call({"SDIFFSTORE", "copy", "source", "one"}) == ":4199\r\n");
  CHECK(world.call({"SINTERSTORE", "copy", "source", "one"}) == ":1\r\n");
  CHECK(world.call({"ZRANGESTORE", "copy", "sorted", "0", "1", "BYSCORE", "LIMIT", "1", "-1"}) ==
        ":4199\r\n");
  CHECK(world.call({"SORT", "source", "LIMIT", "0", "9", "STORE", "copy"}) == ":9\r\n");
}

TEST_CASE("large copies: a commit outlasts the timeout, only an update of 20 MiB gets more time",
          "[region]") {
  const bool is_large = GENERATE(false, true);
  CopyWorld world(1);
  const Bytes value(is_large ? 10U << 20 : 9U << 20, 'v');
  resp::GroupCall call(BytesView("hash"), true);
  for (const BytesView field : {"a", "b"}) call.add(std::vector<BytesView>{"HSET", "hash", field, value}, 0);
  region::Request request = call.next_request();
  request.deadline_ms = 400;
  request.by_user = true;
  world.clog(world.other, Duration::millis(300));
  const uint64_t sent = world.send(world.coordinator, std::move(request), "cli1999");
  REQUIRE(world.run_until([&] { return world.response(sent).has_value(); }));
  const region::Response response = world.response(sent).value();
  INFO(response.message);
  CHECK(response.outcome == (is_large ? region::Outcome::done : region::Outcome::unknown));
}

TEST_CASE("packed items: a byte of a block changes, the update is refused", "[region]") {
  const Dot dot{{NodeNumber{1}, 1, 7}, 1}, provisional{dot.actor, 99};
  crdt::Delta delta{.key = "k", .contexts = {crdt::DotSet()}};
  delta.dots.insert(dot);
  crdt::ItemPacker packer;
  for (char id = 0; id < 9; ++id)
    packer.try_add(
        {.name = {crdt::RowTag::item, {id}}, .context = 0, .live = {{.dot = provisional, .value = "v"}}},
        provisional);
  const size_t unpacked_bytes = encode(delta).size();
  packer.move_into(delta);
  const Bytes bytes = encode(delta);
  CHECK(crdt::decode_head(bytes)->rows == 8);
  CHECK(crdt::decode_update(bytes)->parts.at(7).live.at(0).dot == dot);
  for (size_t at = 0; at < bytes.size() - unpacked_bytes; ++at) {
    Bytes changed = bytes;
    changed[at] ^= 1;
    CHECK_FALSE(crdt::decode_outline(changed, 0));
  }
}

TEST_CASE("spilled items: random changes, walks in both directions match a map", "[region]") {
  Prng random(1);
  crdt::SpilledItems spilled("p");
  std::map<Bytes, Bytes> model;
  const auto any_key = [&random] { return Bytes(14, 'p') + std::to_string(1'000 + random.below(400)); };
  for (int round = 0; round < 600; ++round) {
    const Bytes key = any_key(), from = any_key(), to = std::max(from, any_key());
    REQUIRE(spilled.take(key).has_value() == (model.erase(key) > 0));
    if (random.chance(3, 4))
      spilled.put(key, {"", model[key] = Bytes(random.below(random.chance(1, 9) ? 4'000 : 40), key.back())});
    std::vector<std::pair<Bytes, Bytes>> found, expected(model.lower_bound(from), model.lower_bound(to));
    if (round % 2 == 0) std::ranges::reverse(expected);
    const auto collect = [&found](BytesView name, BytesView row) {
      found.emplace_back(name, row);
      return true;
    };
    spilled.walk(from, to, round % 2 == 0, collect, [](const crdt::Rows::Visitor&) {});
    REQUIRE((found == expected));
  }
}

}  // namespace atolldb::testing
