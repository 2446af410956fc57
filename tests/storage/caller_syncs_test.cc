// Who waits for the log's thread may do its work.

#include <unistd.h>

#include <atomic>
#include <catch2/catch.hpp>
#include <chrono>
#include <functional>

#include "storage/files/worker_thread.h"
#include "tests/storage/disk_fixture.h"

namespace atolldb::storage::testing {
namespace {

using Clock = std::chrono::steady_clock;

bool within_a_minute(const std::function<bool()>& holds) {
  for (const auto end = Clock::now() + std::chrono::minutes(1); Clock::now() < end;)
    if (holds()) return true;
  return false;
}

// Has so many pieces to do. Each ends when it may.
struct Pieces final : Worker {
  bool begin(Instant) override { return left > 0; }
  void complete(Instant) override {
    by_caller = ::gettid() == caller;
    begun = true;
    begun.notify_all();
    may_end.wait(false);
    for (const auto end = Clock::now() + takes.load(); Clock::now() < end;) continue;
    --left;
    left.notify_all();
  }
  Instant wake_at() const override { return Instant::never(); }
  bool ended() const override { return stopped; }
  void stop() override { stopped = true; }

  const pid_t caller = ::gettid();
  std::atomic<int> left{0};
  std::atomic<bool> begun{false}, may_end{true}, by_caller{false}, stopped{false};
  std::atomic<Clock::duration> takes{Clock::duration::zero()};
};

}  // namespace

TEST_CASE("worker thread: who would wait for it does its pieces, unless they take long (hazard 81)",
          "[storage]") {
  Pieces worker;
  WorkerThread thread(worker, "pieces");
  thread.start();
  // On a busy machine the thread may have hold of the work for long, now and then, and does it itself.
  const auto eventually = [&](const std::function<bool()>& holds) {
    return within_a_minute([&] {
      worker.left = 3;
      thread.run_here();
      return holds();
    });
  };
  CHECK(eventually([&] { return worker.left == 0 && worker.by_caller; }));
  const auto is_quick = [&] { return thread.is_quick(); };  // by itself, when nothing is done
  CHECK(within_a_minute(is_quick));
  worker.takes = std::chrono::milliseconds(5);
  CHECK(eventually([&] { return !thread.is_quick(); }));
  CHECK(within_a_minute(is_quick));
  worker.stop();
  thread.join();
}

TEST_CASE("worker thread: what it has in hand for long, is not waited for", "[storage]") {
  Pieces worker;
  WorkerThread thread(worker, "pieces");
  thread.start();
  worker.may_end = false;
  worker.left = 1;
  thread.wake();
  worker.begun.wait(false);
  ++worker.left;
  thread.run_here();  // returns
  CHECK(worker.left == 2);
  worker.may_end = true;
  worker.may_end.notify_all();
  for (int left = worker.left; left > 0; left = worker.left) worker.left.wait(left);
  CHECK_FALSE(worker.by_caller);
  worker.stop();
  thread.join();
}

TEST_CASE("disk store: whoever syncs by itself, has it durable at once", "[storage][disk]") {
  TemporaryDirectory dir;
  DiskFaults faults;
  DiskStoreOptions options = small_options(dir.path());
  options.faults = &faults;
  auto store = must_recover(options);
  REQUIRE(store->commit({{"first"}, {}, {}}));
  wait_durable(*store);  // the first segment has been made
  uint64_t at_once = 0, n = 0;
  for (; n < 20'000 && at_once < 1'000; ++n) {
    REQUIRE(store->commit({{number_key(n)}, {put("a", number_key(n))}, {}}));
    if (n % 7 == 0)
      store->flush();  // the next sync() may find the thread at work
    else
      store->sync();
    const Events events = store->poll();
    REQUIRE_FALSE(events.failed);
    if (n % 7 != 0 && events.durable == store->log_end()) ++at_once;
  }
  CHECK(at_once == 1'000);
  wait_durable(*store);
  faults.fail_log_sync = true;
  REQUIRE(store->commit({{"unlucky"}, {}, {}}));
  store->sync();
  Events events = store->poll();
  while (!events.failed) events = wait_events(*store);
  CHECK(events.durable < store->log_end());
  store.reset();
  options.faults = nullptr;
  std::vector<Bytes> applied;
  must_recover(options, &applied);
  REQUIRE(applied.size() > n);
  for (uint64_t i = 0; i < n; ++i) REQUIRE(applied[i + 1] == number_key(i));
}

TEST_CASE("disk store: where many write, the caller may sync, but not much and not in between (hazard 81)",
          "[storage][disk]") {
  TemporaryDirectory dir;
  DiskStoreOptions options = small_options(dir.path());
  options.durability = GENERATE(Durability::strict, Durability::periodic);
  auto store = must_recover(options);
  const auto write = [&](size_t records, size_t bytes) {
    for (int sync = 0; sync < 3; ++sync) {
      wait_durable(*store);
      for (size_t n = 0; n < records; ++n) REQUIRE(store->commit({{Bytes(bytes, 'x')}, {}, {}}));
    }
  };
  const auto offered = [&](size_t records, size_t bytes) {
    write(records, bytes);
    return store->syncs_quickly();
  };
  // Behind a long sync it is the thread's for a while.
  const auto soon_offered = [&](size_t records, size_t bytes) {
    write(records, bytes);
    return within_a_minute([&] { return store->syncs_quickly(); });
  };
  if (options.durability == Durability::periodic) {
    CHECK_FALSE(offered(10, 100));
    return;
  }
  CHECK_FALSE(offered(5, 100));
  CHECK(soon_offered(10, 100));
  CHECK(soon_offered(3, 100));  // where many have just written
  const bool is_much_offered = offered(10, 40'000);
  // The log's thread may have synced a part of these records already.
  if (store->log_end().value - store->poll().durable.value > (256U << 10)) CHECK_FALSE(is_much_offered);
  CHECK_FALSE(offered(1, 100));
}

}  // namespace atolldb::storage::testing
