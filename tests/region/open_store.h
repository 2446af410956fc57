#pragma once
// An empty store over a virtual disk, for tests of classes that keep meta entries.

#include <catch2/catch.hpp>
#include <utility>

#include "tests/storage/virtual_store.h"

namespace atolldb::testing {

struct OpenStore {
  OpenStore() {
    const auto ignore = [](storage::LogPosition, BytesView) { return true; };
    REQUIRE(store.recover(ignore, ignore));
  }
  void commit(storage::Batch&& batch) {
    const auto committed = store.commit(std::move(batch));
    REQUIRE(committed.has_value());
  }
  void fill_disk() { resize_disk(0, Instant{}); }
  // The store looks at a full disk again after a while.
  void free_disk() { resize_disk(UINT64_MAX, Instant{} + Duration::seconds(60)); }

  storage::VirtualDisk disk;
  storage::VirtualStore store{disk, {}, 1};

 private:
  void resize_disk(uint64_t bytes, Instant now) {
    disk.capacity_bytes = bytes;
    store.run(now);
    store.poll();
    REQUIRE(store.has_room() == (bytes > 0));
  }
};

}  // namespace atolldb::testing
