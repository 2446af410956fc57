// A process that commits, checkpoints and is killed at random moments, many times on one directory: whatever
// it was told to be durable is there, nothing is torn, and rows, meta and records speak of one moment.

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <catch2/catch.hpp>
#include <map>
#include <new>

#include "crdt/base/prng.h"
#include "tests/storage/disk_fixture.h"

using namespace atolldb;
using namespace atolldb::storage;
using namespace atolldb::storage::testing;

namespace {

constexpr uint64_t kRows = 200;

// What the child tells the parent, in memory that outlives it.
struct Told {
  std::atomic<uint64_t> durable{0};      // updates up to this one
  std::atomic<uint64_t> position{0};     // the log position that was said to be durable
  std::atomic<uint64_t> checkpoints{0};  // over all rounds
  std::atomic<uint64_t> compactions{0};
};

uint64_t number(BytesView bytes) {
  uint64_t n = 0;
  for (size_t i = 0; i < 8; ++i) n = n << 8 | static_cast<uint8_t>(bytes.at(i));
  return n;
}

// Update n sets row n mod kRows to n. Its record is n and filler that depends on n.
Bytes record_of(uint64_t n) { return number_key(n) + Bytes(n * 37 % 5000, static_cast<char>(n)); }
Batch::Change row_of(uint64_t n) {
  return put(number_key(n % kRows) + "row", number_key(n) + Bytes(n % 700, static_cast<char>(n)));
}

void apply(Store& store, uint64_t n) {
  if (!store.commit({{}, {row_of(n)}, {put("last", number_key(n))}})) ::_exit(3);
}

// `bell` hears of it when so many steps are done: the start, commits, syncs and checkpoints.
[[noreturn]] void run_child(const DiskStoreOptions& options, Told& told, uint64_t steps, int bell,
                            bool compacts) {
  const auto step = [&] {
    if (compacts && told.compactions == 0) return;  // The first child lives until it has compacted once.
    if (steps-- == 0 && ::write(bell, "", 1) != 1) ::_exit(7);
  };
  auto store = DiskStore::open(options);
  if (!store) ::_exit(2);
  uint64_t n = 0;
  Bytes last;
  const Status recovered = (*store)->recover(nullptr, [&](LogPosition, BytesView record) {
    apply(**store, number(record));
    return true;
  });
  if (!recovered) ::_exit(4);
  if ((*store)->get_meta("last", last) == Found::yes) n = number(last);
  step();
  std::vector<std::pair<LogPosition, uint64_t>> waiting;
  for (;;) {
    if ((*store)->has_room()) {
      Batch batch;
      for (uint64_t group = 1 + n % 7; group > 0; --group) {
        ++n;
        batch.records.push_back(record_of(n));
        batch.rows.push_back(row_of(n));
      }
      batch.meta.push_back(put("last", number_key(n)));
      const auto at = (*store)->commit(std::move(batch));
      if (!at) ::_exit(5);
      waiting.emplace_back(at->back(), n);
      step();
      if (n % 3 == 0) (*store)->sync();  // as the loop does it now and then
    }
    if (const auto state = (*store)->compaction().state; compacts && state != Compaction::State::running) {
      if (state == Compaction::State::failed || !(*store)->begin_compaction()) ::_exit(8);
      told.compactions += state == Compaction::State::done ? 1 : 0;
    }
    if ((*store)->wants_checkpoint()) (*store)->begin_checkpoint({put("frozen at", number_key(n))});
    const Events events = (*store)->poll();
    if (events.failed) ::_exit(6);
    if (events.checkpoint_done) {
      told.checkpoints.fetch_add(1);
      step();
    }
    if (events.durable.value > told.position.load()) step();
    size_t done = 0;
    while (done < waiting.size() && waiting[done].first < events.durable)
      told.durable = waiting[done++].second;
    waiting.erase(waiting.begin(), waiting.begin() + static_cast<ptrdiff_t>(done));
    told.position = events.durable.value;
    if (n > 500)
      (*store)->release_log({events.durable.value - std::min<uint64_t>(events.durable.value, 200'000)});
  }
}

void check_after_crash(const DiskStoreOptions& options, const Told& told) {
  auto store = must_open(options);
  uint64_t n = 0;
  std::map<Bytes, Bytes> rows;
  Bytes bytes;
  if (store->get_meta("last", bytes) == Found::yes) {
    n = number(bytes);
    REQUIRE(store->get_meta("frozen at", bytes) == Found::yes);
    REQUIRE(number(bytes) == n);
  }
  // The rows are exactly those of the checkpoint.
  for (uint64_t i = n < kRows ? 1 : n - kRows + 1; i <= n; ++i) rows[row_of(i).key] = *row_of(i).value;
  REQUIRE(all_rows(*store) == std::vector<std::pair<Bytes, Bytes>>(rows.begin(), rows.end()));
  const Status status = store->recover(
      [&](LogPosition, BytesView record) { return Bytes(record) == record_of(number(record)); },
      [&](LogPosition, BytesView record) {
        ++n;
        return Bytes(record) == record_of(n);
      });
  if (!status) FAIL(status.error().message);
  CHECK(n >= told.durable.load());
  CHECK(store->log_end().value >= told.position.load());
  CHECK_FALSE(store->log_damaged());
}

TEST_CASE("disk store: killed at random moments, everything that was durable is there (hazard 26, G1)",
          "[storage][crash]") {
  TemporaryDirectory dir;
  DiskStoreOptions options = small_options(dir.path());
  options.memtable_bytes = 32u << 10;
  void* shared = ::mmap(nullptr, sizeof(Told), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  REQUIRE(shared != MAP_FAILED);
  Told& told = *new (shared) Told;
  const bool uses_side_trees = GENERATE(false, true);
  if (uses_side_trees) {
    options.sides = {.distance_min = 0, .rows_per_side_row = 2};
    must_open(options);
    REQUIRE(raise_directory_format(dir.path(), kDirectoryFormatMax));
  }
  Prng prng(uses_side_trees ? 2 : 1);
  uint64_t last = 0;
  for (int round = 0; round < 40; ++round) {
    // Most are killed at work, after so much of it and not after so much time: a child that gets no processor
    // would die before it had done anything. Some are killed while they start.
    const uint64_t steps = prng.below(300);
    const int patience_ms = prng.chance(1, 4) ? static_cast<int>(prng.below(10)) : 60'000;
    int bell[2];
    REQUIRE(::pipe2(bell, O_CLOEXEC) == 0);
    const pid_t child = ::fork();
    if (child == 0) run_child(options, told, steps, bell[1], round % 2 == 0);
    ::close(bell[1]);
    pollfd news{bell[0], POLLIN, 0};  // or the child has ended by itself
    REQUIRE(::poll(&news, 1, patience_ms) >= (patience_ms == 60'000 ? 1 : 0));
    ::kill(child, SIGKILL);
    int status = 0;
    REQUIRE(::waitpid(child, &status, 0) == child);
    ::close(bell[0]);
    INFO("round " << round << ", child ended with " << status);
    REQUIRE(WIFSIGNALED(status));
    CHECK(told.durable.load() >= last);
    last = told.durable.load();
    check_after_crash(options, told);
  }
  CHECK(told.durable.load() > 1000);
  CHECK(told.checkpoints.load() > 10);
  CHECK(told.compactions.load() > 0);
  ::munmap(shared, sizeof(Told));
}

}  // namespace
