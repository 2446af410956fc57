#include "region/core/replica/request_ids.h"

#include <catch2/catch.hpp>

#include "tests/region/open_store.h"

using namespace atolldb;
using atolldb::testing::OpenStore;
using region::RequestIds;

namespace {

constexpr Dot dot_of(uint64_t counter) { return {{NodeNumber{1}, 1, 1}, counter}; }

Bytes id_made_at(uint64_t made_ms, uint64_t nonce = 0) {
  region::RequestId id;
  id.made_ms = made_ms;
  id.nonce = nonce;
  return RequestIds::encode(id);
}

struct Ids : OpenStore {
  void remember(uint64_t made_ms) {
    storage::Batch batch;
    ids.remember(id_made_at(made_ms), dot_of(made_ms), batch);
    commit(std::move(batch));
  }
  uint64_t forget_old(Instant now, uint64_t highest_ms, size_t count_max = 100) {
    storage::Batch batch;
    const uint64_t count = ids.forget_old(now, crdt::Hlc::from_wall(highest_ms), count_max, batch);
    commit(std::move(batch));
    return count;
  }
  bool knows(uint64_t made_ms) const { return ids.find(id_made_at(made_ms)).has_value(); }

  uint64_t of_node = 0;
  RequestIds ids{store, PartitionId{3}, of_node};
};

}  // namespace

TEST_CASE("RequestIds: ten minutes after a stamp, the ids that were made up to it are forgotten",
          "[region]") {
  Ids kept;
  const Instant begin{0};
  kept.remember(1'000);
  kept.remember(2'000);
  CHECK(kept.ids.find(id_made_at(2'000)) == dot_of(2'000));
  CHECK(kept.forget_old(begin, 1'500) == 0);
  CHECK(kept.forget_old(begin + RequestIds::kKept - Duration::seconds(1), 9'000) == 0);
  CHECK(kept.forget_old(begin + RequestIds::kKept, 9'000) == 1);
  CHECK_FALSE(kept.knows(1'000));
  CHECK(kept.knows(2'000));
  CHECK(kept.ids.forgotten_ms() == 1'000);
  CHECK(kept.ids.count() == 1);
  CHECK(kept.of_node == 1);
}

TEST_CASE("RequestIds: more ids are due than one second may take, the next seconds take the rest",
          "[region]") {
  Ids kept;
  for (uint64_t made_ms = 1; made_ms <= 5; ++made_ms) kept.remember(made_ms);
  const Instant due = Instant{0} + RequestIds::kKept;
  CHECK(kept.forget_old(Instant{0}, 100) == 0);
  CHECK(kept.forget_old(due, 100, 3) == 3);
  CHECK(kept.forget_old(due, 100, 0) == 0);
  CHECK(kept.forget_old(due, 100, 3) == 2);
  CHECK(kept.forget_old(due, 100, 3) == 0);
  CHECK(kept.of_node == 0);
}

TEST_CASE("RequestIds: ids of an age may be forgotten, none of that age is remembered", "[region]") {
  Ids kept;
  kept.ids.note_forgotten(1'000);
  kept.ids.note_forgotten(500);
  kept.remember(1'000);
  kept.remember(1'001);
  CHECK_FALSE(kept.knows(1'000));
  CHECK(kept.knows(1'001));
}

TEST_CASE("RequestIds: an exchange and a delta bring the same id, it is counted once", "[region]") {
  Ids from, to;
  from.remember(1'000);
  from.ids.walk({}, [&](BytesView id, BytesView entry) {
    storage::Batch batch;
    to.ids.adopt({{id, entry}}, batch);
    to.commit(std::move(batch));
    return true;
  });
  to.remember(1'000);
  CHECK(to.knows(1'000));
  CHECK(to.ids.count() == 1);
}
