#include "region/core/replica/staged_chunks.h"

#include <catch2/catch.hpp>

#include "tests/region/open_store.h"

using namespace atolldb;
using atolldb::testing::OpenStore;
using region::StagedChunks;

namespace {

struct Staged : OpenStore {
  Staged() { chunks.begin({}, {}); }
  void add(BytesView record, bool last) {
    storage::Batch batch;
    chunks.add(record, last, batch);
    commit(std::move(batch));
  }
  void remove_merged() {
    storage::Batch batch;
    chunks.remove_merged(batch);
    commit(std::move(batch));
  }
  Bytes read(uint32_t ahead = 0) {
    Bytes record;
    return chunks.read(record, ahead) ? record : "nothing";
  }
  size_t entries() {
    size_t count = 0;
    store.walk_meta("s", "t", [&](BytesView, BytesView) { return ++count > 0; });
    return count;
  }

  StagedChunks chunks{store, PartitionId{3}};
};

}  // namespace

TEST_CASE("StagedChunks: all chunks have come, they are merged in their order and leave nothing",
          "[region]") {
  Staged staged;
  staged.add("a", false);
  CHECK_FALSE(staged.chunks.complete());
  staged.add("b", true);
  CHECK(staged.chunks.complete());
  CHECK(staged.read() == "a");
  CHECK(staged.read(1) == "b");
  CHECK(staged.read(2) == "nothing");
  staged.remove_merged();
  CHECK(staged.read() == "b");
  CHECK(staged.chunks.left() == 1);
  staged.remove_merged();
  CHECK_FALSE(staged.chunks.any());
  CHECK_FALSE(staged.chunks.complete());
  CHECK(staged.entries() == 0);
}

TEST_CASE("StagedChunks: the exchange is given up, its chunks go", "[region]") {
  Staged staged;
  staged.add("a", false);
  staged.add("b", false);
  storage::Batch batch;
  staged.chunks.drop(batch);
  staged.commit(std::move(batch));
  CHECK_FALSE(staged.chunks.any());
  CHECK(staged.entries() == 0);
}

TEST_CASE("StagedChunks: a node restarts between two chunks, it goes on with the second", "[region]") {
  Staged staged;
  staged.add("a", false);
  staged.add("b", true);
  staged.remove_merged();
  StagedChunks restarted(staged.store, PartitionId{3});
  restarted.restore(StagedChunks::Image(staged.chunks.image()));
  Bytes record;
  REQUIRE(restarted.read(record));
  CHECK(record == "b");
  CHECK(restarted.complete());
  CHECK(restarted.left() == 1);
}
