// Compares the containers of crdt/base with those of the standard library, under random operations.

#include <catch2/catch.hpp>
#include <map>
#include <memory>
#include <vector>

#include "crdt/base/fast_path_backoff.h"
#include "crdt/base/number_map.h"
#include "crdt/base/prng.h"
#include "crdt/base/small_vector.h"

using namespace atolldb;

TEST_CASE("small vector: random changes, it equals a vector and owns each element once", "[crdt]") {
  using Element = std::shared_ptr<uint64_t>;
  using Small = SmallVector<Element, 2>;
  const auto is_odd = [](const Element& element) { return *element % 2 == 1; };
  Prng dice(1);
  Small small;
  std::vector<Element> usual;
  for (uint64_t step = 0; step < 3000; ++step) {
    const auto at = static_cast<ptrdiff_t>(dice.below(usual.size() + 1));
    const uint64_t change = dice.below(10);
    if (change < 3) {
      small.insert(small.begin() + at, *usual.insert(usual.begin() + at, std::make_shared<uint64_t>(step)));
    } else if (change < 7 && at > 0) {
      const std::weak_ptr<uint64_t> erased = *(usual.begin() + at - 1);
      usual.erase(usual.begin() + at - 1);
      small.erase(small.begin() + at - 1);
      REQUIRE(erased.expired());
    } else if (change == 7) {
      std::erase_if(usual, is_odd);
      small.erase_if(is_odd);
    } else if (change == 8) {
      small.shrink_to_fit();
      REQUIRE((small.heap_bytes() == 0) == (usual.size() <= 2));
    } else {
      const Small moved(std::move(small));
      small = moved;
    }
    REQUIRE(std::ranges::equal(small, usual));
    REQUIRE(std::ranges::all_of(usual, [](const Element& element) { return element.use_count() == 2; }));
  }
}

TEST_CASE("number map: it grows and shrinks, it equals an ordered map", "[crdt]") {
  Prng dice(1);
  NumberMap<uint64_t> flat;
  std::map<uint64_t, uint64_t> usual;
  for (const size_t goal : {7U, 0U, 3000U, 5U}) {
    while (usual.size() != goal) {
      const uint64_t key = dice.next() | 1;
      if (usual.empty() || dice.chance(usual.size() < goal ? 3 : 1, 4)) {
        flat[key] += key / 2;
        usual[key] += key / 2;
        continue;
      }
      const auto taken = usual.extract(usual.lower_bound(std::min(key, usual.rbegin()->first)));
      REQUIRE(flat.take(taken.key()) == taken.mapped());
      REQUIRE(flat.find(taken.key()) == nullptr);
    }
    std::vector<uint64_t> odd;
    for (const auto& [key, value] : usual)
      if (value % 2 == 1) odd.push_back(key);
    CHECK(flat.keys_where([](uint64_t value) { return value % 2 == 1; }) == odd);
    CHECK(flat.size() == goal);
    CHECK(flat.find(0) == nullptr);
  }
}

TEST_CASE("fast path backoff: all tries fail, one in 32 is made until a try succeeds", "[crdt]") {
  FastPathBackoff backoff;
  const auto tries_among_320 = [&](bool succeed) {
    int tries = 0;
    for (int i = 0; i < 320; ++i) {
      if (!backoff.take_turn()) continue;
      ++tries;
      backoff.note_outcome(succeed);
    }
    return tries;
  };
  tries_among_320(false);
  CHECK(tries_among_320(false) == 10);
  CHECK(tries_among_320(true) > 320 - 32);
}
