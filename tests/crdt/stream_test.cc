#include "crdt/types/streams/stream.h"

#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "tests/crdt/stream_history.h"
#include "tests/crdt/stream_regions.h"

namespace atolldb::crdt {

namespace {

// A region loses the entry 2-0, uses that id again, and gets the lost entry back.
class ReusedStreamId : public StreamRegions {
 public:
  ReusedStreamId() {
    rewind(eu_);
    add_at(eu_, 1);
    updates_.push_back(update_of(eu_, addition(2)).value_or(Delta()));
    eu_.fail_over();
    write(eu_, [](auto& stream) { stream.add({2, 0}, fields_of(0)).value(); });
    work(eu_);
    for (Region& region : regions_) hear_all(region);
  }

 protected:
  void restore_lost_entry(Region& region, bool is_journalled) {
    const std::vector<Conflict> all = conflicts(region);
    REQUIRE(all.size() == 1);
    CHECK(all[0].value == fields_of(2));
    CHECK(all[0].lost == is_journalled);
    restore_conflict(region, all[0]);
  }

  Region &eu_ = regions_[0], &us_ = regions_[1];
};

}  // namespace

TEST_CASE_METHOD(ReusedStreamId, "stream: a hidden entry is restored twice, both entries stay once",
                 "[crdt]") {
  CHECK(dump_key(eu_.replica, key_, {})->pieces.back().state == Piece::State::hidden);
  restore_lost_entry(eu_, false);
  restore_lost_entry(us_, false);
  hear_all(eu_);
  CHECK(conflicts(eu_).empty());
  CHECK(finish_with(eu_, 3).empty());
}

TEST_CASE_METHOD(ReusedStreamId, "stream: a hidden entry is removed, the journal keeps it", "[crdt]") {
  write(eu_, [](auto& stream) { stream.trim({.max_length = 0}); });
  restore_lost_entry(eu_, true);
  CHECK(finish_with(eu_, 1).empty());
  merge(us_, us_.replica.del(key_, us_.next_dot(), Hlc{++time_})->update());
  restore_lost_entry(us_, true);
}

TEST_CASE("stream: ids of any size, their rows keep their order", "[crdt]") {
  Prng dice(1);
  const auto number = [&dice] {
    const uint64_t near_power = (uint64_t{1} << dice.below(64)) - dice.below(2);
    return dice.below(4) == 0 ? ~near_power : near_power;
  };
  const auto row = [](const streams::Id& id) { return streams::row_named(streams::positioned(1, id)); };
  for (int i = 0; i < 5'000; ++i) {
    const streams::Id any{number(), number()}, other{dice.below(2) == 0 ? any.ms : number(), number()};
    REQUIRE((streams::id_in(row(any).id) == any) == check_id(any).has_value());
    if (check_id(other)) REQUIRE((row(other) < row(any)) == (other < any));
  }
}

TEST_CASE("stream: updates in any order and lost regions or writes, a group misses no entry", "[crdt]") {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    const std::string fault = run_stream_history(seed);
    INFO("seed " << seed << ": " << fault);
    REQUIRE(fault.empty());
  }
}

TEST_CASE("stream: entries that only put-backs have brought, none is doubled or stays pending", "[crdt]") {
  for (const uint64_t seed : {973U, 1147U}) CHECK(run_stream_history(seed).empty());
}

}  // namespace atolldb::crdt
