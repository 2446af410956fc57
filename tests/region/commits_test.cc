// Transactions on several groups, from the Redis port down to the replicas (rule 108).

#include "crdt/base/size_limits.h"
#include "region/request/request_commit.h"
#include "region/services/diagnosis/checks.h"
#include "tests/region/transaction_world.h"
#include "tests/resp/abilities.h"

namespace atolldb::testing::commit_tests {
namespace {

using region::CommitRole;
using region::Request;

bool decides(const Request& request) { return region::commit_step_of(request).role == CommitRole::decide; }
bool ends_lock(const Request& request) {
  return region::is_transaction(request.op) && !region::stays_open(request);
}

struct CommitWorld : TransactionWorld {
  explicit CommitWorld(uint32_t partitions = 4)
      : TransactionWorld(WorldOptions{.regions = 1, .partitions = partitions, .by_slots = true}) {}

  // Checks that the command gets this reply, and that no lock delays the command.
  void check_at_once(const Words& words, const Bytes& expected) {
    const Instant begun = now();
    CHECK(ask(rival, words) == expected);
    CHECK(now() - begun < Duration::millis(100));
  }

  RedisClient& client = connect(other);
  RedisClient& rival = connect(coordinator);
};

// Each group is then a participant, as before format 17, so that one coordinator has all participants.
void keep_groups_apart(RedisClient& client) {
  resp::set_ability(client.node(), resp::Ability::wide_updates, false);
}

const Commands kSetBoth{{"SET", "a", "new"}, {"SET", "b", "new"}};
constexpr const char* kTwoOks = "*2\r\n+OK\r\n+OK\r\n";

}  // namespace

TEST_CASE("commits: a transaction writes few or many keys, it waits for the same few commits", "[region]") {
  constexpr int64_t kSyncMs = 20;
  CommitWorld world;
  world.set_sync_time(Duration::millis(kSyncMs));
  for (const int keys : {2, 65, 500}) {
    Commands commands;
    for (int key = 0; key < keys; ++key) commands.push_back({"INCR", std::to_string(key)});
    world.run_for(Duration::seconds(2));
    const Instant begun = world.now();
    CHECK_THAT(world.exec(world.client, commands), Catch::EndsWith(":1\r\n"));
    // A commit may have to wait for syncs that have already begun.
    CAPTURE(keys);
    CHECK((world.now() - begun).as_millis() < 6 * kSyncMs);
  }
}

TEST_CASE("commits: transfers cross databases in both directions, each reader sees the total", "[region]") {
  CommitWorld world;
  const Words databases = GENERATE(Words{"0", "0"}, Words{"0", "1"}, Words{"2", "1"});
  const auto on_both = [&](const Bytes& to_a, const Bytes& to_b) {
    return Commands{
        {"SELECT", databases[0]}, {"INCRBY", "a", to_a}, {"SELECT", databases[1]}, {"INCRBY", "b", to_b}};
  };
  for (uint32_t i = 0; i < 6; ++i) world.connect(world.node(0, i % 3));
  for (int round = 0; round < 5; ++round) {
    for (size_t i = 0; i < world.clients.size(); ++i) {
      Commands commands = i % 2 == 0 ? on_both("3", "-3") : on_both("-2", "2");
      if (i % 4 == 3) commands[1] = {"GET", "a"}, commands[3] = {"GET", "b"};
      world.clients[i].send_transaction(commands);
    }
    for (RedisClient& client : world.clients) {
      const Bytes reply = world.reply(client);
      int64_t total = 0;
      for (size_t at = 0, end = 0; (end = reply.find('\r', at)) != Bytes::npos; at = end + 2)
        total +=
            resp::parse_number(reply.substr(at, end - at).erase(0, reply[at] == ':' ? 1 : 0)).value_or(0);
      INFO(reply);
      CHECK((reply.starts_with("*4\r\n") && total == 0));
    }
  }
  CHECK(world.exec(world.client, on_both("0", "0")) == "*4\r\n+OK\r\n:40\r\n+OK\r\n:-40\r\n");
}

TEST_CASE("commits: groups share a partition, each command still has only its own group", "[region]") {
  CommitWorld world(1);
  world.exec(world.client, {{"RPUSH", "{t}list", "1"}, {"SET", "{t}1", "one"}});
  const Bytes script = "redis.call('SET','{t}own',1) return redis.pcall('GET','a')";
  CHECK_THAT(world.exec(world.client, {{"SET", "a", "new"}, {"EVAL", script, "1", "{t}list"}}),
             Catch::Contains("CROSSSLOT"));
  CHECK(world.exec(world.client,
                   {{"SET", "a", "new"}, {"EVAL", "return redis.call('GET','{t}1')", "1", "{t}"}}) ==
        "*2\r\n+OK\r\n$3\r\none\r\n");
  // The flush runs before the commit, and spares only the keys that the transaction names.
  CHECK_THAT(world.exec(world.client,
                        {{"SORT", "{t}list", "GET", "{t}*", "STORE", "out"}, {"FLUSHDB"}, {"SET", "a", "1"}}),
             Catch::StartsWith("-EXECABORT") && Catch::Contains("NOPERM"));
}

TEST_CASE("commits: the groups of a partition exceed a limit only together, the transaction runs",
          "[region]") {
  CommitWorld world(1);
  const LoweredLimit lowered(SizeLimit::draft_keys, 3);
  CHECK(world.exec(world.client, {{"MSET", "a", "1", "b", "1", "c", "1", "d", "1", "e", "1"}}) ==
        "*1\r\n+OK\r\n");
  CHECK(world.ask(world.rival, {"EXISTS", "a", "b", "c", "d", "e"}) == ":5\r\n");
}

TEST_CASE("commits: a watched key changes after its lock was taken, nothing is done", "[region]") {
  CommitWorld world;
  const bool expires = GENERATE(false, true);
  world.ask(world.client, {"SET", "watched", "v", "PX", expires ? "500" : "99999"});
  world.ask(world.client, {"WATCH", "watched"});
  bool has_stalled = false;
  world.client.on_request = [&](const Request& request) {
    if (!ends_lock(request) || std::exchange(has_stalled, true)) return;
    if (expires) return world.run_for(Duration::seconds(1));
    const Instant begun = world.now();
    world.set(world.coordinator, "watched", "w");
    CHECK(world.now() - begun > Duration::seconds(1));  // The write waits until the lock expires.
  };
  CHECK(world.exec(world.client, kSetBoth) == kNullReply);
  CHECK(world.ask(world.rival, {"EXISTS", "a", "b"}) == ":0\r\n");
}

TEST_CASE("commits: one group is refused, no key changes or stays locked, and the database stays",
          "[region]") {
  CommitWorld world;
  const Words refused =
      GENERATE(Words{"SETRANGE", "b", "600000000", "x"}, Words{"SET", Bytes(65'520, 'k'), "v"});
  CHECK_THAT(world.exec(world.client,
                        {{"SELECT", "1"}, {"SET", "a", "v"}, {"SELECT", "0"}, refused, {"SET", "c", "v"}}),
             Catch::StartsWith("-EXECABORT nothing was done: TOOLARGE"));
  CHECK_THAT(world.ask(world.client, {"MSETNX", "c", Bytes(999'999, 'v'), Bytes(65'520, 'k'), "v"}),
             Catch::StartsWith("-TOOLARGE"));
  CHECK(world.ask(world.client, {"SETNX", "a", "0"}) == ":1\r\n");
  world.check_at_once({"MSETNX", "a", "1", "c", "1"}, ":0\r\n");
  world.check_at_once({"MOVE", "a", "1"}, ":1\r\n");
  world.check_at_once({"DBSIZE"}, ":1\r\n");
}

TEST_CASE("commits: a prepared update has several chunks, it survives the loss of all processes",
          "[region]") {
  CommitWorld world;
  const Bytes value(2'500'000, 'v');
  world.ask(world.client, {"HSET", "hash", "x", value, "y", "small"});
  REQUIRE(world.exec(world.client, {{"SET", "a", value}, {"SET", "b", value}, {"RENAME", "hash", "c"}}) ==
          "*3\r\n+OK\r\n+OK\r\n+OK\r\n");
  if (GENERATE(false, true)) {
    for (const NodeNumber node : world.all()) world.kill(node);
    world.start_all();
    REQUIRE(world.run_until([&] { return world.serving(); }));
  }
  for (const char* key : {"a", "b"}) CHECK((world.get(world.other, key).value == value));
  CHECK(world.ask(world.client, {"HSTRLEN", "c", "x"}) == ":2500000\r\n");
  CHECK(world.ask(world.client, {"DBSIZE"}) == ":4\r\n");
  CHECK(world.run_until([&] { return world.converged(); }));
}

TEST_CASE("commits: lists and conditions span groups, the replies are those of Redis", "[region]") {
  CommitWorld world;
  const Bytes x = "$1\r\nx\r\n", y = "$1\r\ny\r\n";
  for (const auto& [words, reply] :
       std::vector<std::pair<Words, Bytes>>{{{"RPOPLPUSH", "a", "first"}, "$-1\r\n"},
                                            {{"BLMOVE", "a", "b", "LEFT", "LEFT", "0.05"}, "*-1\r\n"},
                                            {{"RPUSH", "a", "x", "y"}, ":2\r\n"},
                                            {{"LMOVE", "a", "first", "LEFT", "LEFT"}, "-WRONGTYPE"},
                                            {{"BRPOPLPUSH", "a", "first", "0"}, "-WRONGTYPE"},
                                            {{"LMOVE", "a", "b", "LEFT", "RIGHT"}, x},
                                            {{"BRPOPLPUSH", "a", "b", "0"}, y},
                                            {{"LRANGE", "b", "0", "-1"}, "*2\r\n" + y + x},
                                            {{"MSETEX", "2", "a", "x", "b", "y", "NX", "EX", "99"}, ":0\r\n"},
                                            {{"MSETEX", "2", "a", "x", "c", "y", "NX", "EX", "99"}, ":1\r\n"},
                                            {{"MSETEX", "2", "a", "z", "d", "z", "XX"}, ":0\r\n"},
                                            {{"MGET", "a", "c", "d"}, "*3\r\n" + x + y + "$-1\r\n"},
                                            {{"TTL", "c"}, ":99\r\n"}}) {
    CAPTURE(words);
    CHECK_THAT(world.ask(world.client, words), Catch::StartsWith(reply));
  }
  CHECK(world.exec(world.client, {{"BLMOVE", "b", "e", "LEFT", "LEFT", "0"},
                                  {"BRPOPLPUSH", "d", "e", "0"}}) == "*2\r\n" + y + "$-1\r\n");
}

TEST_CASE("commits: workers wait to move jobs to other groups, each job is moved once", "[region]") {
  CommitWorld world;
  std::vector<RedisClient*> workers;
  for (const char* list : {"a", "z", "z"}) {
    workers.push_back(&world.connect(world.node(0, static_cast<uint32_t>(workers.size()))));
    workers.back()->send({"BLMOVE", "jobs", list, "LEFT", "RIGHT", "1"});
    world.run_until([&] { return workers.back()->pump(); }, Duration::millis(20));
  }
  world.exec(world.client, {{"SET", "data", Bytes(999, 'v')}, {"RPUSH", "jobs", "1", "2"}});
  CHECK(world.reply(*workers[0]) == "$1\r\n1\r\n");
  CHECK(world.reply(*workers[1]) == "$1\r\n2\r\n");
  CHECK(world.reply(*workers[2]) == "*-1\r\n");
  CHECK(world.exec(world.client, {{"LLEN", "a"}, {"LLEN", "jobs"}, {"LLEN", "z"}}) ==
        "*3\r\n:1\r\n:0\r\n:1\r\n");
}

TEST_CASE("commits: a blocking move meets a lock, the rest of its pipeline is not refused", "[region]") {
  CommitWorld world;
  world.ask(world.client, {"RPUSH", "jobs", "1"});
  world.rival.send_transaction({{"DEL", "a"}, {"DEL", "b"}});
  world.rival.pump();
  world.run_for(Duration::millis(10));
  world.client.send({"BRPOPLPUSH", "jobs", "a", "0"});
  world.client.send({"SADD", "queue", "job"});
  CHECK_FALSE(world.run_until([&] { return world.client.pump(); }, Duration::millis(100)));
  CHECK(world.reply(world.client) == "$1\r\n1\r\n:1\r\n");
}

TEST_CASE("commits: commands on all keys stand among several groups, they keep their places", "[region]") {
  CommitWorld world;
  world.ask(world.client, {"SADD", "a", "x"});
  if (GENERATE(false, true)) world.ask(world.client, {"WATCH", "a", "first"});
  CHECK(world.exec(world.client, {{"DBSIZE"},
                                  {"SMOVE", "a", "b", "x"},
                                  {"SET", "c", "v"},
                                  {"DBSIZE"},
                                  {"FLUSHDB"},
                                  {"SADD", "a", "y"},
                                  {"SUNIONSTORE", "d", "a", "b"},
                                  {"DBSIZE"}}) == "*8\r\n:2\r\n:1\r\n+OK\r\n:3\r\n+OK\r\n:1\r\n:1\r\n:2\r\n");
  CHECK(world.ask(world.rival, {"EXISTS", "first", "b", "c"}) == ":0\r\n");
}

TEST_CASE("commits: a command changes the connection between two writes, they commit together", "[region]") {
  CommitWorld world;
  const Words between = GENERATE(Words{"HELLO", "3"}, Words{"ATOLL.QUORUM", "0", "0"},
                                 Words{"ATOLL.TOKEN", "FAIL"}, Words{"SCRIPT", "FLUSH"});
  const Words first{"EVAL", "return redis.call('incr', KEYS[1])", "1", "a"};
  CHECK_THAT(world.exec(world.client, {first, between, {"SETRANGE", "b", "600000000", "x"}}),
             Catch::StartsWith("-EXECABORT nothing was done"));
  CHECK(world.ask(world.client, {"GET", "a"}) == "$-1\r\n");
  CHECK_THAT(world.exec(world.client, {{"GET", "b"}, first, between, {"INCR", "a"}, {"GET", "b"}}),
             Catch::StartsWith("*5\r\n$-1\r\n:1\r\n") &&
                 Catch::EndsWith(between[0] == "HELLO" ? ":2\r\n_\r\n" : ":2\r\n$-1\r\n"));
}

TEST_CASE("commits: the quorums change within a transaction, its commit has the largest", "[region]") {
  CommitWorld world;
  resp::Node& node = world.client.node();
  node.n = 3;
  node.r = node.w = 2;
  world.client.on_request = [](const Request& request) { CHECK((request.r == 0 && request.w == 3)); };
  CHECK(world.exec(world.client, {{"INCR", "a"},
                                  {"ATOLL.QUORUM"},
                                  {"ATOLL.QUORUM", "1", "3"},
                                  {"INCR", "b"},
                                  {"ATOLL.QUORUM", "1", "1"},
                                  {"INCR", "a"}}) ==
        "*6\r\n:1\r\n*2\r\n:2\r\n:2\r\n+OK\r\n:1\r\n+OK\r\n:2\r\n");
  CHECK(world.client.session().w == 1);
}

TEST_CASE("commits: a context is read between two writes of its key, several groups or a flush do nothing",
          "[region]") {
  CommitWorld world;
  const Words set{"SET", "a", "1"}, context{"ATOLL.CONTEXT", "a"};
  const Commands commands = GENERATE_COPY(Commands{{"MSETNX", "a", "1", "b", "2"}, context, {"INCR", "a"}},
                                          Commands{set, context, {"RENAME", "first", "a"}},
                                          Commands{set, context, {"FLUSHDB"}, {"SET", "b", "2"}});
  CHECK_THAT(world.exec(world.client, commands),
             Catch::StartsWith("-EXECABORT nothing was done: NOTOFFERED a command on siblings"));
  CHECK(world.ask(world.rival, {"KEYS", "*"}) == "*1\r\n$5\r\nfirst\r\n");
}

TEST_CASE("commits: ATOLL.CONFLICTS stands between commands on keys, they commit together", "[region]") {
  CommitWorld world;
  const Words list{"ATOLL.CONFLICTS"}, read{"GET", "a"}, write{"INCR", "a"};
  const Bytes none = "*2\r\n$1\r\n0\r\n*0\r\n", one = "$1\r\n1\r\n";
  Bytes order;
  world.client.on_request = [&order](const Request& request) {
    const char kind = request.op == region::Op::conflicts ? 'L' : 'T';
    if (kind == 'T' || !order.ends_with(kind)) order += kind;
  };
  CHECK(world.exec(world.client, {write, list, read}) == "*3\r\n:1\r\n" + none + one);
  CHECK(std::exchange(order, {}) == "TL");
  CHECK(world.exec(world.client, {read, list, write}) == "*3\r\n" + one + none + ":2\r\n");
  CHECK(order == "LT");
}

TEST_CASE("commits: a conflict is restored between reads, only the later reads see its value (G14)",
          "[region]") {
  TransactionWorld world(WorldOptions{.regions = 2, .partitions = 4, .by_slots = true});
  RedisClient &client = world.connect(world.other), &far = world.connect(world.node(1, 0));
  client.node().region_of = [](NodeNumber) { return "region"; };
  world.cut_regions(kEu, kUs);
  world.ask(client, {"SET", "k", "old"});
  world.run_for(Duration::seconds(1));
  world.ask(far, {"SET", "k", "new"});
  world.heal();
  REQUIRE(world.run_until([&] { return world.converged(); }));
  const Bytes listing = world.ask(client, {"ATOLL.CONFLICTS"});
  const size_t id_at = listing.find('\n', listing.find("\nid\r\n$") + 5) + 1;
  const Words restore{"ATOLL.CONFLICTS", "RESTORE", listing.substr(id_at, listing.find('\r', id_at) - id_at)};
  const Words read{"GET", "k"}, other{"EXISTS", "other"}, script{"EVAL_RO", "return 1", "1", "{k}s"};
  for (const Commands& refused : {Commands{read, restore, read}, Commands{read, restore, script},
                                  Commands{{"SET", "other", "v"}, restore, read}})
    CHECK_THAT(world.exec(client, refused), Catch::StartsWith("-EXECABORT nothing was done: NOTOFFERED"));
  if (GENERATE(false, true))
    CHECK(world.exec(client, {read, restore, other}) == "*3\r\n$3\r\nnew\r\n:1\r\n:0\r\n");
  else
    CHECK(world.exec(client, {other, restore, read}) == "*3\r\n:0\r\n:1\r\n$3\r\nold\r\n");
  CHECK(world.exec(client, {read, {"ATOLL.CONFLICTS", "DROP", restore[2]}, read}) ==
        "*3\r\n$3\r\nold\r\n:0\r\n$3\r\nold\r\n");
}

TEST_CASE("commits: a job follows a flush, the flush spares what a worker makes of the job", "[region]") {
  CommitWorld world;
  const Words before = GENERATE(Words{"PING"}, Words{"SELECT", "0"}, Words{"SET", "x", "v"},
                                Words{"EVAL", "return 1", "1", "x"});
  if (GENERATE(false, true)) world.ask(world.client, {"WATCH", "first"});
  world.rival.send({"BLMOVE", "jobs", "taken", "LEFT", "LEFT", "0"});
  world.client.on_request = [&](const Request&) {
    world.run_until([&] { return world.rival.pump(); }, Duration::millis(100));
  };
  CHECK_THAT(world.exec(world.client, {before, {"FLUSHDB"}, {"RPUSH", "jobs", "1"}}),
             Catch::EndsWith("+OK\r\n:1\r\n"));
  CHECK(world.reply(world.rival) == "$1\r\n1\r\n");
  CHECK(world.ask(world.rival, {"KEYS", "*"}) == "*1\r\n$5\r\ntaken\r\n");
}

TEST_CASE("commits: a script computes a key, it may follow a flush but not precede it", "[region]") {
  CommitWorld world;
  const Words script{"EVAL", "return redis.call('incr', KEYS[1] .. 'c')", "1", "{g}k"};
  CHECK_THAT(world.exec(world.client, {script, {"FLUSHDB"}, {"SET", "a", "v"}}),
             Catch::StartsWith("-EXECABORT nothing was done: NOPERM"));
  CHECK(world.ask(world.client, {"INCR", "{g}kc"}) == ":1\r\n");
  world.ask(world.client, {"WATCH", "{g}k"});
  CHECK(world.exec(world.client, {{"FLUSHDB"}, script}) == "*2\r\n+OK\r\n:1\r\n");
}

TEST_CASE("commits: a command on all keys precedes a script, the script may compute keys (G14)", "[region]") {
  CommitWorld world;
  const Words script{"EVAL", "return redis.call('incr', KEYS[1] .. 'c')", "1", "{g}k"};
  const Words before = GENERATE(Words{"GET", "first"}, Words{"SELECT", "0"}, Words{"DEL", "{g}k"},
                                Words{"ATOLL.TOKEN", "FAIL"});
  if (GENERATE(false, true)) world.ask(world.client, {"WATCH", "{g}k"});
  CHECK_THAT(world.exec(world.client, {before, {"DBSIZE"}, script, {"DBSIZE"}}),
             Catch::EndsWith("\r\n:1\r\n:1\r\n:2\r\n"));
  const Words reader{"EVAL_RO", "return redis.call('exists', KEYS[1] .. 'c')", "1", "{g}k"};
  CHECK(world.exec(world.client, {{"SET", "a", "v"}, {"FLUSHDB"}, reader}) == "*3\r\n+OK\r\n+OK\r\n:0\r\n");
}

TEST_CASE("commits: settings change before an early listing, a failed EXEC leaves none half done",
          "[region]") {
  CommitWorld world;
  resp::Node& node = world.client.node();
  node.n = 3;
  node.r = node.w = 2;
  const bool is_watch_broken = GENERATE(false, true);
  world.ask(world.client, {"ATOLL.QUORUM", "2", "3"});
  world.ask(world.client, {"WATCH", "watched"});
  world.ask(world.client, {"SELECT", "1"});
  if (is_watch_broken) world.set(world.coordinator, "watched", "v");
  CHECK_THAT(world.exec(world.client, {{"SELECT", "0"},
                                       {"ATOLL.QUORUM", "2", "2"},
                                       {"KEYS", "*"},
                                       {"EVAL", "return redis.call('incr', KEYS[1] .. 'c')", "1", "{g}k"},
                                       {"SETRANGE", "b", "600000000", "x"},
                                       {"SELECT", "1"},
                                       {"ATOLL.QUORUM", "2", "3"}}),
             Catch::Contains(is_watch_broken ? kNullReply : "-TOOLARGE"));
  CHECK(world.client.session().database == 1);
  CHECK(world.client.session().w == 3);
  CHECK(world.ask(world.rival, {"EXISTS", "{g}kc"}) == ":0\r\n");
}

TEST_CASE("commits: only reads precede a listing, they may compute keys", "[region]") {
  CommitWorld world;
  world.ask(world.client, {"SET", "{g}kc", "v"});
  const Words reader{"EVAL_RO", "return redis.call('get', KEYS[1] .. 'c')", "1", "{g}k"};
  CHECK(world.exec(world.client, {reader, {"DBSIZE"}, {"SET", "{g}x", "1"}, {"DBSIZE"}}) ==
        "*4\r\n$1\r\nv\r\n:2\r\n+OK\r\n:3\r\n");
  CHECK(world.exec(world.client, {{"FLUSHDB"}, reader, {"DBSIZE"}, {"SET", "{g}x", "1"}}) ==
        "*4\r\n+OK\r\n$-1\r\n:0\r\n+OK\r\n");
}

TEST_CASE("commits: hundreds of listings precede hundreds of writes, the transaction runs (G14)",
          "[region]") {
  constexpr int kEach = 400;
  static_assert(size_t{kEach - 1} * kEach > resp::kPassedGroupsMax);
  CommitWorld world;
  Commands commands{{"GET", "{g}0"}};
  Bytes listed, written;
  commands.insert(commands.end(), kEach, {"DBSIZE"});
  for (int i = 0; i < kEach; ++i) {
    commands.push_back({"SET", "{g}" + std::to_string(i), "v"});
    listed += ":1\r\n";
    written += "+OK\r\n";
  }
  commands.push_back({"DBSIZE"});
  CHECK(world.exec(world.client, commands) == "*802\r\n$-1\r\n" + listed + written + ":401\r\n");
}

TEST_CASE("commits: a quorum is lowered ahead of a commit, earlier commands keep theirs", "[region]") {
  CommitWorld world;
  resp::Node& node = world.client.node();
  node.n = 3;
  node.r = node.w = 2;
  world.ask(world.client, {"ATOLL.QUORUM", "2", "3"});
  std::vector<int> quorums;
  world.client.on_request = [&](const Request& request) {
    if (request.key.bytes() == "a") quorums.push_back(request.w);
  };
  world.exec(world.client,
             {{"SET", "a", "1"}, {"ATOLL.QUORUM", "2", "2"}, {"DBSIZE"}, {"EVAL", "return 1", "1", "a"}});
  REQUIRE(!quorums.empty());
  CHECK(quorums.back() == 3);
}

TEST_CASE("commits: a watched key changes during ATOLL.CONFLICTS, the connection keeps its database",
          "[region]") {
  CommitWorld world;
  world.ask(world.client, {"WATCH", "watched"});
  bool has_changed = false;
  world.client.on_request = [&](const Request&) {
    if (world.client.session().database == 2 && !std::exchange(has_changed, true))
      world.set(world.coordinator, "watched", "v");
  };
  CHECK(world.exec(world.client,
                   {{"SELECT", "2"}, {"ATOLL.CONFLICTS"}, {"SET", "a", "1"}, {"SELECT", "1"}}) == kNullReply);
  CHECK(world.client.session().database == 0);
}

TEST_CASE("commits: the quorums change before a flush, the flush and the commit obey them", "[region]") {
  CommitWorld world;
  resp::Node& node = world.client.node();
  node.n = 3;
  node.r = node.w = 2;
  const bool is_raised = GENERATE(false, true);
  world.ask(world.client, {"ATOLL.QUORUM", "2", is_raised ? "2" : "3"});
  std::vector<int> of_flush, of_commit;
  world.client.on_request = [&](const Request& request) {
    if (request.op == region::Op::keys) of_flush.push_back(request.w);
    if (request.key.bytes() == "b") of_commit.push_back(request.w);
  };
  CHECK(
      world.exec(world.client,
                 {{"INCR", "a"}, {"ATOLL.QUORUM", "2", is_raised ? "3" : "2"}, {"FLUSHDB"}, {"INCR", "b"}}) ==
      "*4\r\n:1\r\n+OK\r\n+OK\r\n:1\r\n");
  REQUIRE((!of_flush.empty() && !of_commit.empty()));
  CHECK((of_flush.front() == 3) == is_raised);
  CHECK(of_commit.back() == 3);
}

TEST_CASE("commits: a write behind a flush is refused, the connection returns to its database", "[region]") {
  CommitWorld world;
  CHECK_THAT(
      world.exec(world.client,
                 {{"SELECT", "1"}, {"FLUSHALL"}, {"SELECT", "0"}, {"SETRANGE", "b", "600000000", "x"}}),
      Catch::Contains("-TOOLARGE"));
  CHECK(world.client.session().database == 0);
}

// If each remaining SELECT examined all the others, this case would run for minutes.
TEST_CASE("commits: 100,000 SELECT commands follow a refused write, all of them run", "[region]") {
  CommitWorld world;
  std::vector<Words> commands{{"SELECT", "1"}, {"FLUSHALL"}, {"SETRANGE", "b", "600000000", "x"}};
  commands.insert(commands.end(), 100'000, {"SELECT", "2"});
  commands.push_back({"SELECT", "3"});
  CHECK(world.exec(world.client, commands).find("-TOOLARGE") != Bytes::npos);
  CHECK(world.client.session().database == 3);
}

TEST_CASE("commits: a watched key changes, EXEC returns null only if it has flushed nothing", "[region]") {
  CommitWorld world;
  const bool is_during_flush = GENERATE(false, true);
  const Bytes written = GENERATE("watched", "other");
  world.ask(world.client, {"WATCH", "watched"});
  bool has_changed = false;
  world.client.on_request = [&](const Request& request) {
    if ((!is_during_flush || request.op == region::Op::keys) && !std::exchange(has_changed, true))
      world.set(world.coordinator, "watched", "v");
  };
  CHECK_THAT(world.exec(world.client, {{"FLUSHDB"}, {"SET", written, "new"}}),
             Catch::Contains(is_during_flush ? "\r\n-BUSY a watched key has changed" : kNullReply));
  CHECK(world.ask(world.rival, {"GET", "watched"}) == "$1\r\nv\r\n");
  CHECK(world.ask(world.rival, {"DBSIZE"}) == (is_during_flush ? ":1\r\n" : ":2\r\n"));
}

TEST_CASE("commits: a token follows a write, its mode applies and a refusal drops it", "[region]") {
  CommitWorld world;
  world.client.node().open_token = [](BytesView) { return Result<region::Seen>(region::Seen{{kEu, 1}}); };
  world.client.on_request = [](const Request& request) {
    CHECK(request.on_behind == region::OnBehind::stale);
  };
  CHECK_THAT(world.exec(world.client, {{"SET", "a", "v"},
                                       {"ATOLL.TOKEN", region::token_text("token"), "STALE"},
                                       {"SETRANGE", "b", "600000000", "x"}}),
             Catch::StartsWith("-EXECABORT"));
  CHECK_FALSE(world.client.session().continued);
}

TEST_CASE("commits: many moves between two sets share their requests, and each member moves once",
          "[region]") {
  CommitWorld world;
  world.ask(world.client, {"SADD", "a", "1", "2", "3", "4", "5", "6"});
  Commands moves;
  for (const char* member : {"1", "2", "absent", "3", "2", "4", "5", "6"})
    moves.push_back({"SMOVE", "a", "b", member});
  int requests = 0;
  world.client.on_request = [&requests](const Request&) { ++requests; };
  CHECK(world.exec(world.client, moves) == "*8\r\n:1\r\n:1\r\n:0\r\n:1\r\n:0\r\n:1\r\n:1\r\n:1\r\n");
  CHECK(requests == 12);
  CHECK(world.exec(world.rival, {{"SCARD", "a"}, {"SCARD", "b"}}) == "*2\r\n:0\r\n:6\r\n");
}

TEST_CASE("commits: the client's node stops around the decision, the groups agree and are unlocked",
          "[region]") {
  CommitWorld world(1);
  const int64_t after_us = GENERATE(-1, 300, 1'000, 2'000, 20'000);
  world.ask(world.rival, {"MSET", "a", "old", "b", "old"});
  RedisClient doomed(world, world.other, 9);
  keep_groups_apart(doomed);
  bool has_decided = false;
  doomed.on_request = [&](const Request& request) {
    has_decided = decides(request);
    if (has_decided && after_us < 0) world.kill(world.other);
  };
  doomed.send_transaction(kSetBoth);
  while (!has_decided) {
    world.run_for(Duration::millis(1));
    REQUIRE_FALSE(doomed.pump());
  }
  if (after_us >= 0) {
    world.run_for(Duration::micros(after_us));
    world.kill(world.other);
  }
  const Bytes value = world.ask(world.rival, {"GETDEL", "b"});
  // The earliest stop may lose the request for the decision.
  if (after_us != 300) CHECK(value == (after_us < 0 ? "$3\r\nold\r\n" : "$3\r\nnew\r\n"));
  CHECK(world.ask(world.rival, {"GETDEL", "a"}) == value);
  world.check_at_once({"MSETNX", "a", "1", "b", "1"}, ":1\r\n");
  CHECK(world.ask(world.rival, {"DBSIZE"}) == ":3\r\n");
}

TEST_CASE("commits: a decision takes seconds, the status names the transaction and no message leaves",
          "[region]") {
  CommitWorld world(1);
  const auto remarks = [&] {
    return diagnosis::find_undecided_transactions(
        diagnosis::Reports(1, diagnosis::Json::parse(world.report(world.coordinator, region::Op::status))));
  };
  keep_groups_apart(world.client);
  bool has_decided = false;
  int prepares = 0;
  world.client.on_request = [&](const Request& request) {
    if (request.op == region::Op::publish) CHECK(has_decided);
    has_decided = has_decided || decides(request);
    if (region::commit_step_of(request).role != CommitRole::prepare || ++prepares != 2) return;
    CHECK(remarks().empty());
    for (int second = 0; second < 4; ++second) {
      world.run_for(Duration::seconds(1));
      world.client.tick();
      world.client.pump();
    }
    CHECK_THAT(remarks().at(0), Catch::Matches("transaction \\d+ has kept keys of partition 0 locked at .+ "
                                               "for [34] s, and waits for the decision of partition 0"));
  };
  CHECK(world.exec(world.client, {{"PUBLISH", "c", "m"}, {"MSET", "a", "1", "b", "1", "c", "1"}}) ==
        "*2\r\n:0\r\n+OK\r\n");
  world.run_for(Duration::millis(100));
  CHECK(remarks().empty());
}

TEST_CASE("commits: the cluster is older than format 16, jobs and destinations commit first (G14)",
          "[region]") {
  CommitWorld world;
  resp::set_ability(world.client.node(), resp::Ability::two_phase_commit, false);
  world.ask(world.client, {"SADD", "a", "x"});
  world.ask(world.client, {"SADD", "b", "y"});
  Bytes order;
  world.client.on_request = [&](const Request& request) {
    CHECK_FALSE(region::arg::HasCommitStep::of(request));
    if (ends_lock(request)) order += request.key.bytes() + " ";
  };
  CHECK(world.exec(world.client, {{"SMOVE", "a", "b", "x"},
                                  {"SMOVE", "b", "c", "y"},
                                  {"RPUSH", "job", "1"},
                                  {"SADD", "queue", "job"},
                                  {"EXPIRE", "job", "99"},
                                  {"SETNX", "data", "v"},
                                  {"STRLEN", "first"}}) ==
        "*7\r\n:1\r\n:1\r\n:1\r\n:1\r\n:1\r\n:1\r\n:1\r\n");
  CHECK(order == "first data c job queue b a ");
  CHECK(world.exec(world.client, kSetBoth) == kTwoOks);
  CHECK_THAT(world.ask(world.client, {"RPOPLPUSH", "job", "done"}), Catch::StartsWith("-CROSSSLOT"));
  CHECK_THAT(world.exec(world.client, {{"RENAME", "a", "t"}, {"RENAME", "b", "a"}, {"RENAME", "t", "b"}}),
             Catch::StartsWith("-EXECABORT nothing was done: NOTOFFERED"));
}

TEST_CASE("commits: many clients of a node write the same keys, they share their commits", "[region]") {
  CommitWorld world;
  const bool moves = GENERATE(false, true);
  std::vector<RedisClient*> crowd;
  int decisions = 0;
  for (int number = 0; number < 20; ++number) {
    world.ask(world.client, {"RPUSH", "a", std::to_string(number)});
    crowd.push_back(&world.connect_sharing());
    crowd.back()->on_request = [&decisions](const Request& request) {
      decisions += decides(request) ? 1 : 0;
    };
  }
  for (RedisClient* client : crowd)
    moves ? client->send({"LMOVE", "a", "b", "LEFT", "RIGHT"})
          : client->send_transaction({{"PING"}, {"LPOP", "a"}, {"MSET", "c", "v", "d", "v"}, {"INCR", "b"}});
  for (size_t number = 0; number < crowd.size(); ++number) {
    const Bytes item = std::to_string(number);
    const Bytes bulk = "$" + std::to_string(item.size()) + "\r\n" + item + "\r\n";
    CHECK(world.reply(*crowd[number]) ==
          (moves ? bulk : "*4\r\n+PONG\r\n" + bulk + "+OK\r\n:" + std::to_string(number + 1) + "\r\n"));
    // WAIT and the session's token have to cover the commit.
    CHECK(!crowd[number]->session().written.empty());
    CHECK(!crowd[number]->session().seen.empty());
  }
  CHECK(decisions == 2);
}

TEST_CASE("commits: an answered client returns at once, it joins the transaction that has waited",
          "[region]") {
  CommitWorld world;
  world.set_sync_time(Duration::millis(30));
  RedisClient &early = world.connect_sharing(), &late = world.connect_sharing();
  int decisions = 0;
  early.on_request = late.on_request = [&](const Request& request) { decisions += decides(request) ? 1 : 0; };
  early.send_transaction(kSetBoth);
  late.send_transaction(kSetBoth);
  CHECK(world.reply(early) == kTwoOks);
  CHECK(world.exec(early, kSetBoth) == kTwoOks);
  CHECK(world.reply(late) == kTwoOks);
  CHECK(decisions == 2);
}

TEST_CASE("commits: a group was busy a moment ago, it is locked first and decides", "[region]") {
  CommitWorld world;
  RedisClient& client = world.connect_sharing();
  world.rival.send_transaction(kSetBoth);
  world.rival.pump();
  world.run_for(Duration::millis(10));
  client.send_transaction(kSetBoth);
  world.run_until([&] { return client.pump(); }, Duration::millis(20));
  CHECK(world.reply(client) == kTwoOks);
  client.on_request = [](const Request& request) {
    CHECK_FALSE(region::arg::TriesLock::of(request));
    if (decides(request)) CHECK(request.key == KeyView("b"));  // Its partition comes first.
  };
  CHECK(world.exec(client, {{"SET", "b", "v"}, {"SET", "a", Bytes(9'999, 'v')}}) == kTwoOks);
}

TEST_CASE("commits: one transaction of a shared commit fails, the others are not affected", "[region]") {
  CommitWorld world;
  const Bytes value(2'000'000, 'v');
  world.ask(world.client, {"SET", "large", value});
  const auto [odd, expected] =
      GENERATE_COPY(std::pair<Words, Bytes>{{"SETRANGE", "c", "600000000", "x"}, "-EXECABORT"},
                    std::pair<Words, Bytes>{{"LPOP", "large"}, "*2\r\n-WRONGTYPE"},
                    std::pair<Words, Bytes>{{"GET", "large"}, "*2\r\n$2000000\r\nv"});
  std::vector<RedisClient*> crowd;
  for (int number = 0; number < 4; ++number) {
    crowd.push_back(&world.connect_sharing());
    crowd.back()->send_transaction({number == 2 ? odd : Words{"INCR", "b"}, {"INCR", "a"}});
  }
  for (RedisClient* client : crowd)
    CHECK(world.reply(*client).starts_with(client == crowd[2] ? expected : "*2\r\n:"));
  CHECK(world.ask(world.client, {"MGET", "a", "b"}) ==
        Bytes("*2\r\n$1\r\n") + (expected.starts_with('-') ? "3" : "4") + "\r\n$1\r\n3\r\n");
}

TEST_CASE("commits: a shared commit pushes to an awaited list, no member takes the item", "[region]") {
  CommitWorld world;
  world.rival.send({"BLPOP", "queue", "0"});
  world.ask(world.client, {"SET", "b", "0"});
  const Commands pop = GENERATE(Commands{{"LPOP", "queue"}, {"INCR", "a"}},
                                Commands{{"LPOP", "queue"}, {"INCR", "a"}, {"RPUSH", "log", "x"}});
  world.connect_sharing().send_transaction({{"INCR", "a"}, {"INCR", "b"}});
  world.connect_sharing().send_transaction({{"RPUSH", "queue", "job"}, {"INCR", "a"}});
  RedisClient& popper = world.connect_sharing();
  popper.send_transaction(pop);
  CHECK_THAT(world.reply(popper), Catch::Contains("$-1\r\n"));
  CHECK(world.reply(world.rival) == "*2\r\n$5\r\nqueue\r\n$3\r\njob\r\n");
}

TEST_CASE("commits: a transaction deletes what another has written, they share no commit", "[region]") {
  CommitWorld world;
  int decisions = 0;
  for (const Words& words : Commands{{"INCR", "b"}, {"SET", "k", "v"}, {"DEL", "k"}}) {
    RedisClient& client = world.connect_sharing();
    client.on_request = [&decisions](const Request& request) { decisions += decides(request) ? 1 : 0; };
    client.send_transaction({words, {"INCR", "a"}});
  }
  CHECK(world.reply(world.clients.back()) == "*2\r\n:1\r\n:3\r\n");
  CHECK(decisions == 3);
}

}  // namespace atolldb::testing::commit_tests
