#include "storage/tables/prefetcher.h"

#include <catch2/catch.hpp>
#include <semaphore>

#include "storage/tables/row_checks.h"

using namespace atolldb;
using namespace atolldb::storage;

namespace {

// A prefetcher whose disk answers when the test allows it.
struct HeldDisk {
  // One second passes, with so many requests and faults.
  void pass_second(uint64_t requests, uint64_t faults) {
    for (uint64_t i = 0; i < requests; ++i) prefetcher.fetch("warm");
    now = now + Duration::seconds(1);
    prefetcher.note_faults(now, all_faults += faults);
  }
  void finish_fetch() {
    prefetcher.submit();
    answers.release();
    woken.acquire();
    REQUIRE(prefetcher.take_finished());
  }

  std::counting_semaphore<> answers{0}, woken{0};
  Instant now;
  uint64_t all_faults = 0;
  Prefetcher prefetcher{[this](BytesView, Detail) { answers.acquire(); }, [this] { woken.release(); },
                        [](BytesView head, Detail) { return head.starts_with("cached"); }};
};

}  // namespace

TEST_CASE("prefetcher: faults are rare, no request waits", "[storage]") {
  HeldDisk disk;
  disk.pass_second(100, 3);
  CHECK_FALSE(disk.prefetcher.fetch("cold"));
  disk.pass_second(100'000, 100);
  CHECK_FALSE(disk.prefetcher.fetch("cold"));
}

TEST_CASE("prefetcher: faults are frequent, a key waits once and other keys do not wait for it",
          "[storage]") {
  HeldDisk disk;
  disk.pass_second(1'000, 100);
  REQUIRE(disk.prefetcher.fetch("warm"));
  disk.finish_fetch();
  CHECK(disk.prefetcher.fetch("cold"));
  CHECK(disk.prefetcher.fetch("cold"));
  CHECK_FALSE(disk.prefetcher.take_finished());
  CHECK_FALSE(disk.prefetcher.fetch("warm"));
  disk.finish_fetch();
  CHECK_FALSE(disk.prefetcher.fetch("cold"));
  CHECK(disk.prefetcher.fetches() == 2);

  for (int second = 0; second < 11; ++second) disk.pass_second(1'000, 0);
  CHECK_FALSE(disk.prefetcher.fetch("other"));
}

TEST_CASE("prefetcher: many keys are submitted at once, the loop is woken until it has all of them",
          "[storage]") {
  constexpr int kKeys = 150;
  HeldDisk disk;
  disk.pass_second(1'000, 100);
  const auto waiting = [&] {
    int count = 0;
    for (int key = 0; key < kKeys; ++key) count += disk.prefetcher.fetch(std::to_string(key)) ? 1 : 0;
    return count;
  };
  REQUIRE(waiting() == kKeys);
  disk.answers.release(kKeys);
  disk.prefetcher.submit();
  while (waiting() > 0) {
    REQUIRE(disk.woken.try_acquire_for(std::chrono::seconds(30)));
    disk.prefetcher.take_finished();
  }
  CHECK(disk.prefetcher.fetches() == kKeys);
}

TEST_CASE("prefetcher: two keys enter a full bucket in one second, both are remembered", "[storage]") {
  constexpr size_t kBuckets = 1U << 16, kKeysOfBucket = 4;
  HeldDisk disk;
  disk.pass_second(1'000, 100);
  std::vector<Bytes> keys;
  for (int number = 0; keys.size() < kKeysOfBucket + 2; ++number) {
    const Bytes key = std::to_string(number);
    if (std::hash<BytesView>()(key) % kBuckets != 0) continue;
    REQUIRE(disk.prefetcher.fetch(key));
    disk.finish_fetch();
    keys.push_back(key);
  }
  CHECK_FALSE(disk.prefetcher.fetch(keys[kKeysOfBucket]));
  CHECK_FALSE(disk.prefetcher.fetch(keys.back()));
}

TEST_CASE("prefetcher: most keys are in memory, only the others wait until the loop faults", "[storage]") {
  HeldDisk disk;
  disk.pass_second(1'000, 100);
  for (int key = 0; key < 100; ++key) REQUIRE(disk.prefetcher.fetch("cached" + std::to_string(key)));
  disk.pass_second(0, 15);
  for (int key = 100; key < 200; ++key) REQUIRE_FALSE(disk.prefetcher.fetch("cached" + std::to_string(key)));
  CHECK(disk.prefetcher.fetch("cold"));
  disk.pass_second(0, 15);
  CHECK(disk.prefetcher.fetch("cached"));
}

TEST_CASE("prefetcher: a key's summaries were fetched, a read of its rows still waits", "[storage]") {
  HeldDisk disk;
  disk.pass_second(1'000, 100);
  REQUIRE(disk.prefetcher.fetch("set", Detail::summaries));
  disk.finish_fetch();
  REQUIRE(disk.prefetcher.fetch("read"));
  disk.finish_fetch();
  for (const char* key : {"set", "read"}) CHECK_FALSE(disk.prefetcher.fetch(key, Detail::summaries));
  CHECK(disk.prefetcher.fetch("set"));
}

TEST_CASE("prefetcher: many fetches cause no fault, no further request waits", "[storage]") {
  HeldDisk disk;
  disk.pass_second(1'000, 100);
  for (int key = 0; key < 1'000; ++key) REQUIRE(disk.prefetcher.fetch(std::to_string(key)));
  disk.pass_second(0, 0);
  CHECK_FALSE(disk.prefetcher.fetch("other"));
}

TEST_CASE("row checks: a large row beside a search, it is verified if its key may be the sought one",
          "[storage]") {
  const Bytes head = "0123456789", payload(5'000, 'v');
  Bytes stored(stored_size(RowKind::whole, payload.size()), '\0');
  encode_row(stored.data(), head + "key", {RowKind::whole, payload});
  CHECK(RowChecks(head).is_other_row(head + "key", stored));
  CHECK_FALSE(RowChecks(head).is_other_row("0123456xyzkey", stored));
  CHECK(RowChecks(head).is_other_row("0123uvwxyzkey", stored));
  CHECK_FALSE(RowChecks("").is_other_row("0123uvwxyzkey", stored));
}
