#include "region/core/replica/epochs.h"

#include <catch2/catch.hpp>

using atolldb::Epoch;
using atolldb::NodeNumber;
using atolldb::region::Epochs;

namespace {
constexpr Epoch epoch(uint64_t number) { return {number, NodeNumber{1}, 1}; }
}  // namespace

TEST_CASE("Epochs: a higher epoch is heard of and not promised, a coordinator here gives way to it",
          "[region]") {
  Epochs epochs;
  epochs.promise(epoch(2));
  CHECK(epochs.highest() == epoch(2));
  epochs.hear(epoch(5));
  epochs.hear(epoch(4));
  CHECK(epochs.promised() == epoch(2));
  CHECK(epochs.highest() == epoch(5));
}

TEST_CASE("Epochs: an update entered under an epoch, only a higher one raises the promise", "[region]") {
  Epochs epochs;
  CHECK(epochs.promise_at_least(epoch(3)));
  CHECK_FALSE(epochs.promise_at_least(epoch(3)));
  CHECK_FALSE(epochs.promise_at_least(epoch(2)));
  CHECK(epochs.promised() == epoch(3));
  epochs.enter(epoch(3));
  epochs.enter(epoch(1));
  CHECK(epochs.entered() == epoch(3));
}
