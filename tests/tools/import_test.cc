// The parts of the imports from Redis that need no server. tests/cluster/import_test.py has the rest.

#include <catch2/catch.hpp>

#include "tools/atoll/transfer/mirror/finished_jobs.h"
#include "tools/atoll/transfer/mirror/large_keys.h"
#include "tools/atoll/transfer/mirror/loss_ledger.h"
#include "tools/atoll/transfer/redis/address.h"
#include "tools/atoll/transfer/redis/backlog.h"

namespace atolldb::tools::migration {

TEST_CASE("import: URLs of every form, are parsed", "[tools]") {
  const auto parsed = [](const std::string& url, const std::optional<std::string>& password = {}) {
    const auto address = parse_address(url, password);
    if (!address) return address.error().message;
    return address->user + " " + address->password.value_or("-") + " " + address->text() +
           (address->database ? " db" + std::to_string(*address->database) : "") +
           (address->uses_tls ? " tls" : "");
  };
  CHECK(parsed("redis://localhost") == " - localhost:6379");
  CHECK(parsed("valkeys://ada:p%40%zz@/:x@127.0.0.1:1/15") == "ada p@%zz@/:x 127.0.0.1:1 db15 tls");
  CHECK(parsed("redis://secret%21@[::1]/") == " secret! [::1]:6379");
  CHECK(parsed("redis://ada@[::1]:2", "secret") == "ada secret [::1]:2");
  CHECK(parsed("unix://:secret@/run/redis.sock") == " secret /run/redis.sock");
  for (const char* wrong : {"http://:secret@h", "redis://:secret@", "redis://:secret@h:0",
                            "redis://:secret@h/16", "redis://h?password=secret", "redis://ada:secret"}) {
    CHECK(parsed(wrong).starts_with("found a URL with"));
    CHECK(parsed(wrong).find("secret") == std::string::npos);
  }
  CHECK_FALSE(is_url("dumps/redis://x"));
}

TEST_CASE("import: the backlog overflows, it fails instead of forgetting a key", "[tools]") {
  Backlog backlog(1000);
  backlog.reset(1);
  for (int i = 0; i < 100; ++i) backlog.add("the same key");
  CHECK(backlog.take()->names.size() == 1);
  CHECK(backlog.lag().keys == 1);
  for (int i = 0; i < 100; ++i) backlog.add(std::to_string(i));
  CHECK(backlog.take().error().code == Errc::busy);
  CHECK(backlog.lag().is_broken);
}

TEST_CASE("import: a large key keeps changing, it is postponed until it rests or its pause is over",
          "[tools]") {
  const auto at = [](int64_t ms) { return Instant() + Duration::millis(ms); };
  LargeKeys large;
  const auto due = [&](std::vector<Bytes> changed, int64_t ms) {
    large.sort_out(changed, at(ms - 100), at(ms), false);
    return changed;
  };
  large.note_copy("large", Duration::seconds(2), at(0));
  CHECK(due({"large", "small"}, 500) == std::vector<Bytes>{"small"});
  CHECK(due({"large"}, 1000).empty());
  CHECK(large.postponed() == 1);
  CHECK(large.complete_until() == at(400));
  const bool rests = GENERATE(false, true);
  CHECK((rests ? due({}, 2000) : due({"large"}, 8000)) == std::vector<Bytes>{"large"});
  CHECK(large.complete_until() == Instant::never());
}

TEST_CASE("import: keys expire, change their TTLs and grow old, only real losses count", "[tools]") {
  constexpr uint64_t kHour = 3'600'000;
  uint64_t now = kHour;
  LossLedger ledger(100, 0);
  ledger.begin_following(now);
  const auto lost_after = [&](size_t key, uint64_t before, uint64_t after) {
    ledger.note(key, before, after, now);
    return ledger.balance().lost;
  };
  SECTION("an expiry at the copied time, and a slightly shorter TTL, are no loss") {
    CHECK(lost_after(1, now + 1000, kAbsent) == 0);
    CHECK(lost_after(2, now + kHour, now + kHour * 2 / 3) == 0);
  }
  SECTION("a key that is cut short counts once, until it gets its life back") {
    CHECK(lost_after(1, kPermanent, now + kHour) == 1);
    CHECK(lost_after(1, now + kHour, now + 60'000) == 1);
    CHECK(lost_after(2, now + kHour, now + 60'000) == 2);
    CHECK(lost_after(1, now + 60'000, kAbsent) == 2);
    CHECK(lost_after(2, now + 60'000, now + kHour) == 1);
  }
  SECTION("a new key replaces a lost one while it is young, and then counts like any other") {
    for (const size_t key : {1, 2}) lost_after(key, kPermanent, kAbsent);
    for (const size_t key : {3, 4}) lost_after(key, kAbsent, kPermanent);
    CHECK(ledger.balance().replaced == 2);
    CHECK(lost_after(3, kPermanent, kAbsent) == 2);
    CHECK(ledger.balance().replaced == 1);
    ledger.advance(now += LossLedger::kYouthMs);
    CHECK(ledger.balance().lost == 1);
    CHECK(lost_after(4, kPermanent, kAbsent) == 2);
  }
  SECTION("a key that comes of age in a quiet time makes up for no later loss") {
    lost_after(1, kAbsent, kPermanent);
    now += LossLedger::kYouthMs;
    CHECK(lost_after(1, kPermanent, kAbsent) == 1);
  }
  SECTION("a lost key counts until it would have expired") {
    lost_after(1, kPermanent, kAbsent);
    for (const size_t hours : {2, 3, 4}) lost_after(hours, now + hours * kHour, kAbsent);
    lost_after(5, kAbsent, now + 9 * kHour);
    for (const uint64_t lost : {3, 3, 2, 1, 1}) {
      ledger.advance(now += kHour);
      CHECK(ledger.balance().lost == lost);
    }
  }
  SECTION("the jobs of the first copy are forgotten once, if other jobs have replaced them") {
    const auto lost_after_turnover = [&](size_t key) {
      now += LossLedger::kYouthMs / 2;
      lost_after(key, kPermanent, kAbsent);
      lost_after(key + 1, kAbsent, kPermanent);
      now += LossLedger::kYouthMs / 2;
      return lost_after(key + 1, kPermanent, kAbsent);
    };
    SECTION("without evictions") {
      CHECK(lost_after_turnover(1) == 0);
      ledger.begin_following(now);
      CHECK(lost_after_turnover(3) == 1);
    }
    SECTION("after evictions") {
      ledger.forgo_settlement();
      CHECK(lost_after_turnover(1) == 1);
    }
  }
}

TEST_CASE("import: keys vanish beside a queue, only finished jobs are excused", "[tools]") {
  uint64_t now = 3'600'000;
  LossLedger ledger(1000, 0);
  FinishedJobs jobs(ledger);
  Bytes queue = "queue", before_id, after_id;
  bool is_list = true;
  bool may_be_popped = true;
  const auto unexcused = [&ledger] {
    const LossLedger::Balance balance = ledger.balance();
    return balance.lost - balance.excused;
  };
  const auto queue_from = [&](int first) {
    FinishedJobs::Items items;
    for (int id = first; id < 100; ++id)
      items.add(queue, is_list, Bytes(before_id).append(std::to_string(id)).append(after_id));
    jobs.note_items(Key(queue), items);
    jobs.judge_departures(may_be_popped, now);
    return unexcused();
  };
  const auto lose = [&](const std::string& family, int first, int end) {
    for (int id = first; id < end; ++id) {
      const Key key(family + std::to_string(id));
      REQUIRE(ledger.note(KeyHash()(key), kPermanent, kAbsent, now));
      jobs.note_loss(key, kPermanent, now);
    }
    return unexcused();
  };
  queue_from(0);
  SECTION("the queue may be read before or after its jobs") {
    CHECK(lose("job:", 0, 10) == 10);
    CHECK(queue_from(50) == 0);
    CHECK(lose("job:", 10, 100) == 0);
  }
  SECTION("a queue that shrinks or vanishes without a pop excuses nothing") {
    const unsigned left = GENERATE(90U, 100U);
    may_be_popped = GENERATE(false, true);
    queue_from(static_cast<int>(left));
    CHECK(lose("job:", 0, static_cast<int>(left)) == (may_be_popped ? 0 : left));
  }
  SECTION("finished jobs count as lost until the operator confirms them") {
    queue_from(50);
    lose("job:", 0, 50);
    lose("user:", 100, 105);
    CHECK(ledger.balance().lost == 55);
    ledger.forget_excused();
    CHECK(ledger.balance().lost == 5);
  }
  SECTION("finished jobs that new keys have made up for excuse no later loss") {
    queue_from(50);
    lose("job:", 0, 50);
    for (size_t hash = 0; hash < 50; ++hash) ledger.note(hash, kAbsent, kPermanent, now);
    CHECK(ledger.balance().lost == 0);
    CHECK(lose("user:", 100, 120) == 20);
  }
  SECTION("a sorted set stands only for the keys of its own program") {
    queue = "bull:mail:delayed";
    is_list = false;
    queue_from(0);
    queue_from(50);
    CHECK(lose("user:", 0, 50) == 50);
    CHECK(lose("bull:mail:", 0, 50) == 50);
  }
  SECTION("a message stands for each random id in it") {
    const std::string uuid = "0b5e77a1-93c4-4d1e-8f60-5a2c9d7e31";
    queue = "messages";
    before_id = R"({"reply":"5f0c1a9e7b3d2c4a6e8f0b1d","id":")" + uuid;
    after_id = R"(","at":1})";
    queue_from(10);
    queue_from(50);
    CHECK(lose("task-meta-" + uuid, 10, 50) == 0);
  }
  SECTION("a job excuses two more keys, of its own family") {
    queue_from(10);
    CHECK(lose("job:", 0, 10) == 0);
    CHECK(lose("user:", 0, 5) == 5);
    CHECK(lose("job:", 10, 100) == 75);
  }
  SECTION("the id of a young job excuses no other key") {
    jobs.note_removal("job:0", now);
    queue_from(2);
    jobs.note_removal("job:1", now);
    CHECK(lose("user:", 0, 2) == 2);
  }
  SECTION("old evidence excuses nothing") {
    queue_from(50);
    lose("job:", 0, 10);
    now += 2 * LossLedger::kYouthMs;
    CHECK(lose("job:", 10, 20) == 10);
  }
}

}  // namespace atolldb::tools::migration
