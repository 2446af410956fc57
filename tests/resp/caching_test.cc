// Client-side caching on one connection. The test plays the coordinator, and sets the time.

#include "region/request/versioned.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

constexpr const char* kInvalidatesK = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";
constexpr const char* kInvalidatesAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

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

TEST_CASE("caching: an older node may run a script, the client drops everything after the reply", "[resp]") {
  CachingFixture f;
  f.node.has_format_15 = [] { return false; };
  f.send({"EVAL_RO", "return redis.call('exists', 'k')", "0"});
  CHECK(f.output().empty());
  f.answer_value(f.next(), ":1\r\n");
  CHECK(f.output() == Bytes(":1\r\n") + kInvalidatesAll);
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

TEST_CASE("caching: too many invalidations, the client drops everything", "[resp]") {
  CachingFixture f("BCAST PREFIX k");
  f.poll({{"k"}, {"other"}, {"k"}});
  CHECK(f.output() == kInvalidatesK);
  f.poll(std::vector<region::ChangedKey>(20, {Bytes(kKeyBytesMax, 'k')}));
  CHECK(f.output() == kInvalidatesAll);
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
