#include "region/core/replica/journalled.h"

#include <catch2/catch.hpp>

namespace atolldb::region {

TEST_CASE("journalled: a sync lists more long keys than fit, each key keeps its predecessor",
          "[region][G4]") {
  constexpr size_t kKeys = 200, kListedMax = 10'000;
  const auto key = [](size_t i) {
    return Key(std::to_string(i / 2) + Bytes(65'000, 'k') + std::to_string(i), 3);
  };
  const auto dot = [](size_t i) { return Dot{{NodeNumber{1}, 1, 1}, i + 1}; };
  Journalled sender, receiver;
  for (size_t i = 0; i < kKeys; ++i) sender.note(key(i), dot(i), {}, {});
  size_t weight = 0;
  crdt::DotSet all;
  for (const auto& [listed, dots] : sender.list(kListedMax)) {
    receiver.join(listed, dots);
    all.join(dots);
    weight += key_weight(listed);
  }
  CHECK(weight <= kListedMax);
  for (size_t i = 0; i < kKeys; ++i) {
    REQUIRE(receiver.unconfirmed(key(i), {}).contains(dot(i)));
    const crdt::DotSet* before = receiver.prune(key(i), {});
    REQUIRE((before != nullptr && before->contains(dot(i))));
    REQUIRE(receiver.prune(key(i), all) == nullptr);
  }
}

}  // namespace atolldb::region
