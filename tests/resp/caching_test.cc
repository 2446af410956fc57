// Client-side caching on one connection. The test plays the coordinator, and sets the time.

#include "region/request/versioned.h"
#include "tests/resp/abilities.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

constexpr const char* kInvalidatesK = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";

Bytes invalidation_of(const std::vector<Bytes>& keys) { return ">2\r\n$10\r\ninvalidate\r\n" + encode(keys); }

struct CachingFixture : Fixture {
  explicit CachingFixture(const Bytes& options = {}) {
    get().receive("HELLO 3\nCLIENT TRACKING ON " + options + "\n", asked);
    if (options.starts_with("BCAST")) {
      answer(next(), {});
      CHECK_FALSE(output().ends_with("+OK\r\n"));
      poll();
    }
    REQUIRE(output().ends_with("+OK\r\n"));
  }
  std::vector<tracking::Tracker::Poll> pass(Duration time) {
    node.statistics->set_now(now = now + time);
    auto polls = node.tracker->advance(now);
    wake();
    return polls;
  }
  void wake() {
    while (!node.tracker->take_woken().empty()) is_connected = get().wake(asked);
  }
  void poll(std::vector<region::ChangedKey> changed = {}) {
    node.tracker->handle_nudge({});
    const auto polls = pass(Duration::millis(2));
    REQUIRE(polls.size() == 1);
    position += changed.size();
    const region::TrackingNews news{{1, position}, std::move(changed), false, false, UINT32_MAX};
    node.tracker->handle_reply(now, polls[0].id, &news);
    wake();
  }
  void reply(const tracking::Tracker::Poll& to, region::TrackingNews news = {}) {
    if (news.cursor.log == 0) news.cursor = {1, position};
    news.next_expiry_ms = UINT32_MAX;
    node.tracker->handle_reply(now, to.id, &news);
    wake();
  }
  // Tracks the keys as if the client had read them.
  void track(const std::vector<Bytes>& keys) {
    for (const Bytes& key : keys) node.tracker->track(*node.tracker->find(0), {}, key, 0);
    for (auto polls = pass({}); !polls.empty(); polls = pass(Duration::millis(5)))
      for (const auto& one : polls) reply(one);
  }
  void lose_log() {
    node.tracker->handle_nudge({});
    reply(pass(Duration::millis(200)).at(0), {.cursor = {2, 0}, .has_gap = true});
  }
  void cache_k() {
    send({"GET", "k"});
    REQUIRE(asked.empty());
    poll();
    answer_value(next(), "v");
    REQUIRE(output() == "$1\r\nv\r\n");
  }
  void write_k(uint64_t writer, const Bytes& pipelined = {}) {
    get().receive("SET k w\n" + pipelined, asked);
    const region::WriteMark mark{{}, {1, position + 1}, writer};
    answer(next(), {.number = 1, .token = region::encode_versioned(region::kTrackingVersion, mark)});
  }

  Instant now{1};
  uint64_t position = 0;
  bool is_connected = true;
};

TEST_CASE("caching: a key changes during its read, the invalidation follows the reply", "[resp]") {
  CachingFixture f;
  f.cache_k();
  f.send({"GET", "k"});
  f.poll({{"k"}});
  CHECK(f.output().empty());
  if (GENERATE(false, true)) {
    f.pass(Duration::millis(300));
    CHECK(f.output() == kInvalidatesK);
  }
  f.answer_value(f.next(), "v");
  CHECK(f.output() == Bytes("$1\r\nv\r\n") + kInvalidatesK);
}

TEST_CASE("caching: a deferred reply is followed by a blocking pop, its invalidation is repeated", "[resp]") {
  CachingFixture f("OPTOUT");
  f.cache_k();
  f.node.tracker->handle_nudge({});
  const auto earlier = f.pass(Duration::millis(2)).at(0);
  f.write_k(7, "GET k\nBLPOP list 0\n");
  f.answer_value(f.next(), "w");
  f.reply(earlier, {.cursor = {1, 2}, .changed = {{"k"}}});
  const auto awaited = f.pass(Duration::millis(300)).at(0);
  CHECK(f.output() == kInvalidatesK);
  f.reply(awaited, {.cursor = {1, 2}});
  f.pass(Duration::millis(300));
  CHECK(f.output() == Bytes("+OK\r\n$1\r\nw\r\n") + kInvalidatesK);
}

TEST_CASE("caching: many reads are refused, further commands wait for their registrations", "[resp]") {
  CachingFixture f("OPTOUT");
  Bytes commands;
  for (int i = 0; i < 300; ++i) commands += "GETRANGE k" + std::to_string(i) + " no number\n";
  f.get().receive(commands + "PING\n", f.asked);
  CHECK_FALSE(f.output().ends_with("+PONG\r\n"));
  f.poll();
  CHECK(f.output().ends_with("+PONG\r\n"));
}

TEST_CASE("caching: polls get no reply, the keys are invalidated and later reads do not wait", "[resp]") {
  CachingFixture f;
  f.cache_k();
  f.pass(tracking::Tracker::kLease);
  CHECK(f.output() == kInvalidatesK);
  f.send({"GET", "k"});
  f.answer_value(f.next(), "v");
  CHECK(f.output() == Bytes("$1\r\nv\r\n") + kInvalidatesK);
}

TEST_CASE("caching: a read comes with the handshake, only its invalidation is repeated", "[resp]") {
  CachingFixture f("\nGET k");
  f.poll();
  f.answer_value(f.next(), "v");
  for (const char* repeated : {kInvalidatesK, ""}) {
    f.poll({{"k"}});
    CHECK(f.output().ends_with(kInvalidatesK));
    f.pass(Duration::millis(600));
    CHECK(f.output() == repeated);
    f.cache_k();
  }
}

TEST_CASE("caching: the client writes a cached key, the reply comes with the invalidation", "[resp]") {
  CachingFixture f;
  f.cache_k();
  f.write_k(7);
  CHECK(f.output().empty());
  f.poll({{"k", 7}});
  CHECK(f.output() == Bytes("+OK\r\n") + kInvalidatesK);
}

TEST_CASE("caching: a large reply waits behind an own write, it counts as unread output", "[resp]") {
  CachingFixture f;
  f.cache_k();
  f.write_k(7, "GET k\n");
  const Bytes value(100'000, 'v');
  f.answer_value(f.next(), value);
  CHECK(f.output().empty());
  CHECK(f.get().output_bytes() >= value.size());
  f.poll({{"k", 7}});
  CHECK((f.output() == "+OK\r\n$100000\r\n" + value + "\r\n" + kInvalidatesK));
}

TEST_CASE("caching: the large reply of an own write waits, it counts as unread output", "[resp]") {
  CachingFixture f;
  f.cache_k();
  f.send({"GETSET", "k", "w"});
  Response old;
  old.found = true;
  old.value = Bytes(100'000, 'v');
  old.token = region::encode_versioned(region::kTrackingVersion, region::WriteMark{{}, {1, 1}, 7});
  f.answer(f.next(), std::move(old));
  CHECK(f.output().empty());
  CHECK(f.get().output_bytes() >= 100'000);
  f.poll({{"k", 7}});
  CHECK(f.output().ends_with(kInvalidatesK));
  CHECK(f.get().output_bytes() == 0);
}

TEST_CASE("caching: NOLOOP, only an own write after the last read is omitted", "[resp]") {
  const bool is_own = GENERATE(false, true);
  const bool reads_again = GENERATE(false, true);
  CachingFixture f("NOLOOP");
  f.cache_k();
  f.write_k(7);
  if (reads_again) {
    f.send({"GET", "k"});
    f.answer_value(f.next(), "w");
  }
  f.output();
  f.poll({{"k", is_own ? 7U : 6U}});
  CHECK(f.output() == (is_own && !reads_again ? "" : kInvalidatesK));
}

TEST_CASE("caching: OPTIN and OPTOUT, CLIENT CACHING concerns one command", "[resp]") {
  const bool opts_in = GENERATE(false, true);
  CachingFixture f(opts_in ? "OPTIN" : "OPTOUT");
  f.send({"CLIENT", "CACHING", opts_in ? "YES" : "NO"});
  for (const bool is_tracked : {opts_in, !opts_in}) {
    f.send({"GET", is_tracked ? "k" : "other"});
    REQUIRE(f.asked.empty() == is_tracked);
    if (is_tracked) f.poll();
    f.answer_value(f.next(), "v");
  }
  CHECK(f.node.tracker->key_count() == 1);
}

TEST_CASE("caching: the session reads one replica, a cacheable read uses the quorum", "[resp]") {
  CachingFixture f;
  f.node.n = 3;
  f.node.r = f.node.w = 1;
  f.send({"GET", "k"});
  f.poll();
  CHECK(f.next().request.needs_quorum);
}

TEST_CASE("caching: an older node may run a script, the connection closes after the reply", "[resp]") {
  CachingFixture f;
  set_ability(f.node, Ability::format_15, false);
  f.send({"EVAL_RO", "return redis.call('exists', 'k')", "0"});
  CHECK(f.output().empty());
  f.answer_value(f.next(), ":1\r\n");
  f.wake();
  CHECK(f.output() == ":1\r\n");
  CHECK(f.get().finished());
}

TEST_CASE("caching: the reply to EXEC stalls halfway, the client is disconnected", "[resp]") {
  CachingFixture f;
  f.cache_k();
  f.get().receive("MULTI\nSET a 1\nSET b 1\nEXEC\n", f.asked);
  f.answer(f.next(), {.number = 1});
  REQUIRE(f.output().ends_with("*2\r\n+OK\r\n"));
  f.poll({{"k"}});
  CHECK(f.is_connected);
  f.pass(Duration::seconds(1));
  CHECK(f.output().empty());
  CHECK_FALSE(f.is_connected);
}

TEST_CASE("caching: several keys change at once, each message names one key", "[resp]") {
  CachingFixture f("OPTOUT");
  f.track({"a", "b"});
  f.poll({{"a"}, {"b"}});
  CHECK(f.output() == invalidation_of({"a"}) + invalidation_of({"b"}));
}

TEST_CASE("caching: BCAST, each message names the keys of one prefix", "[resp]") {
  CachingFixture f("BCAST PREFIX a PREFIX b");
  f.poll({{"a1"}, {"b1"}, {"other"}, {"a2"}, {"a1"}});
  CHECK(f.output() == invalidation_of({"a1", "a2"}) + invalidation_of({"b1"}));
}

TEST_CASE("caching: tracking is lost, the client gets each key as fast as it reads", "[resp]") {
  CachingFixture f("OPTOUT");
  std::vector<Bytes> keys;
  Bytes expected, received;
  for (int i = 1000; i < 4000; ++i)
    expected += invalidation_of({keys.emplace_back(std::to_string(i) + Bytes(1000, 'k'))});
  f.track(keys);
  f.lose_log();
  f.send({"PING"});
  while (f.get().has_output()) {
    CHECK(f.get().output_bytes() < f.limits.output_bytes_max + (64U << 10));
    received += f.output();
  }
  CHECK((received == expected + "+PONG\r\n"));
}

TEST_CASE("caching: BCAST, the connection closes only if changes are lost", "[resp]") {
  CachingFixture f("BCAST");
  f.node.tracker->handle_reply(f.now, f.pass(tracking::Tracker::kPollEvery).at(0).id, nullptr);
  f.poll({{"k"}});
  CHECK(f.output() == kInvalidatesK);
  CHECK_FALSE(f.get().closing());
  GENERATE(false, true) ? f.lose_log() : void(f.pass(tracking::Tracker::kLease));
  CHECK(f.output().empty());
  CHECK(f.get().finished());
}

TEST_CASE("caching: the target of a redirection does not read, both connections close", "[resp]") {
  CachingFixture f("BCAST");
  tracking::Tracker& tracker = *f.node.tracker;
  const tracking::Cache& bystander = tracker.open(2);
  tracker.redirect(*tracker.find(0), 1);
  const std::vector<region::ChangedKey> changed(64, {Bytes(kKeyBytesMax, 'k')});
  for (size_t bytes = 0; bytes < tracking::Tracker::kQueueBytesMax; bytes += changed.size() * kKeyBytesMax) {
    REQUIRE_FALSE(f.get().closing());
    f.poll(changed);
  }
  CHECK(f.get().finished());
  CHECK(tracker.find(1)->why_dropped != nullptr);
  CHECK(bystander.why_dropped == nullptr);
}

TEST_CASE("caching: the source of a redirection ends, its target gets the tracked keys", "[resp]") {
  CachingFixture f;
  tracking::Tracker& tracker = *f.node.tracker;
  tracker.redirect(tracker.open(1), 0);
  tracker.track(*tracker.find(1), {}, "k", 1);
  tracker.close(1);
  f.wake();
  CHECK(f.output() == kInvalidatesK);
}

TEST_CASE("caching: a miss arrives during another miss, it does not wait for that registration", "[resp]") {
  CachingFixture f("OPTOUT");
  f.cache_k();
  f.send({"GET", "a"});
  const auto first = f.pass({}).at(0);
  f.send({"GET", "b"});
  const auto side = f.pass(Duration::millis(5)).at(0);
  CHECK(side.value.keys == std::vector<Key>{"b"});
  CHECK(f.asked.empty());
  SECTION("each read leaves with its own registration") {
    f.reply(first);
    CHECK(f.next().request.key == Key("a"));
    CHECK(f.asked.empty());
    f.reply(side);
  }
  SECTION("the reads keep their order") {
    f.reply(side);
    CHECK(f.asked.empty());
    f.reply(first);
    CHECK(f.next().request.key == Key("a"));
  }
  SECTION("the key is registered again if the main poll has read past its registration") {
    f.reply(first, {.cursor = {1, 1}, .changed = {{"b"}}});
    f.next();
    f.reply(side);
    CHECK(f.asked.empty());
    const auto again = f.pass({}).at(0);
    CHECK(again.value.keys == std::vector<Key>{"b"});
    f.reply(again, {.cursor = {1, 1}});
  }
  CHECK(f.next().request.key == Key("b"));
}

TEST_CASE("caching: another read is in flight, the invalidation of an answered read does not wait",
          "[resp]") {
  CachingFixture f("OPTOUT");
  f.get().receive("GET k\nGET other\n", f.asked);
  f.poll();
  f.answer_value(f.next(), "v");
  f.poll({{"k"}});
  CHECK(f.output() == Bytes("$1\r\nv\r\n") + kInvalidatesK);
}

TEST_CASE("caching: the connection ends, the node stops polling", "[resp]") {
  CachingFixture f;
  f.cache_k();
  f.connection.reset();
  CHECK(f.pass(tracking::Tracker::kPollEvery).empty());
  CHECK(f.node.tracker->is_idle());
}

}  // namespace
}  // namespace atolldb::resp
