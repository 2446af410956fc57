// Exact dumps and put-backs of strings in extents, while regions change and fold those strings.
#include <catch2/catch.hpp>
#include <set>

#include "tests/sim/extent_regions.h"

namespace atolldb::sim {
namespace {

class SavedStrings : ExtentRegions {
 public:
  using ExtentRegions::ExtentRegions;

  void compare_with_copy() {
    const size_t length = dice_.chance(1, 2) ? 10 : 5'000;
    for (uint64_t left = 2 + dice_.below(8); left > 0; --left) {
      run(dice_.below(3), {draw_write(length)});
      if (dice_.chance(1, 8)) settle();
    }
    settle();
    const std::vector<crdt::PutBack> saved = save();
    SavedStrings copy(1);
    copy.now_ms_ = now_ms_;
    for (const crdt::PutBack& put : saved) copy.send(0, put);
    copy.settle();
    for (const crdt::PutBack& put : saved) CHECK(copy.send(1, put) != crdt::PutBackResult::written);
    CHECK(copy.save().size() == saved.size());
    for (int step = 0; step < 4; ++step) {
      REQUIRE(brief(copy.value()) == brief(value()));
      tick(kLifeMs + 1'000);
      copy.tick(kLifeMs + 1'000);
    }
  }

  // The bitmap may exist before the restore, or begin between any two of its pieces.
  void unite_with_busy_bitmap() {
    std::set<uint64_t> ones;
    const auto set_any_bit = [&](size_t at) { run(at, {bit(*ones.insert(dice_.below(60'000)).first)}); };
    for (int i = 0; i < 20; ++i) set_any_bit(0);
    const uint64_t cleared = *ones.begin();
    const std::vector<crdt::PutBack> saved = save();
    run(0, {dice_.chance(1, 4) ? of(Op::set, Bytes(5'000, '\0')) : of(Op::del)});
    settle();
    if (dice_.chance(1, 4))
      for (const bool is_one : {true, false}) {
        run(1, {bit(cleared, is_one)});
        dice_.chance(1, 2) ? settle() : deliver_all();
      }
    const size_t restorer = dice_.below(3);
    for (const crdt::PutBack& put : saved) {
      if (dice_.chance(1, 2)) set_any_bit(dice_.below(3));
      for (uint64_t left = dice_.below(12); left > 0; --left) deliver(dice_.below(3), dice_.chance(3, 4));
      clean_up(0);
      send(restorer, put);
    }
    settle();
    for (const uint64_t one : ones) REQUIRE(has_bit(one));
    CHECK(read(of(Op::bitcount)).number == std::ssize(ones));
    CHECK(conflicts().empty());
    run(2, {bit(cleared, false)});
    settle();
    CHECK(!has_bit(cleared));
    send(restorer, saved.at(0));
    send(restorer, saved.at(1));
    run((restorer + 1) % 3, {of(Op::del)});
    tick(crdt::kStagedLayerMs);  // An emptied staged layer stays this long.
    settle();
    CHECK((value().empty() && extent_rows() == 0));
  }

  void keep_fields_apart(bool is_field_saved) {
    const auto write = [this](bool has_field) {
      run(0, {of(Op::del), bit(has_field ? 50'000 : 9)});
      if (has_field) run(0, {range(1, "\1")});
      run(0, {bit(50'001)});
    };
    write(is_field_saved);
    const std::vector<crdt::PutBack> saved = save();
    write(!is_field_saved);
    const Bytes before = value();
    for (const crdt::PutBack& put : saved) send(0, put);
    CHECK(brief(value()) == brief(before));
  }

 private:
  static constexpr uint64_t kLifeMs = 100'000;

  Request draw_write(size_t length) {
    Request start = of(Op::set, Bytes(length, dice_.chance(1, 2) ? '.' : '\0'));
    const Request timer = expire(kLifeMs * (1 + dice_.below(3)));
    if (dice_.chance(1, 4)) start.value += 'x';
    if (dice_.chance(2, 3)) start.expiry = timer.expiry;
    const std::array writes{start,
                            start,
                            start,
                            timer,
                            of(Op::del),
                            of(Op::append, "x"),
                            range(length - 1, "r"),
                            bit(dice_.below(8 * length)),
                            bit(8 * length + 1)};
    return writes.at(dice_.below(writes.size()));
  }

  // Each extent gets a request of its own.
  std::vector<crdt::PutBack> save() {
    std::vector<crdt::PutBack> saved;
    const auto dumped = crdt::dump_key(sites_[0].data, "k", {}, crdt::DumpForm::exact_without_losses);
    for (const crdt::Piece& piece : dumped->pieces)
      for (size_t i = 0; i < piece.items.size(); ++i) {
        crdt::PutBack& put = saved.emplace_back(crdt::PutBack{.piece = piece, .time_ms = now_ms_});
        if (piece.kind != crdt::Piece::Kind::extents) continue;
        const uint64_t stamp = piece.items.front().values.front().stamp;
        put.piece.items = {piece.items[i]};
        put.piece.items.front().values.front().stamp = stamp;
        put.context_items = {
            crdt::SavedPortion{std::to_string(stamp), i, i + 1 == piece.items.size()}.item()};
      }
    return saved;
  }

  crdt::PutBackResult send(size_t at, const crdt::PutBack& put) {
    const auto write = crdt::put_back(sites_[at].data, crdt::PutBack(put), sites_[at].next, tick());
    expect(write.has_value(), write ? "" : write.error().message);
    publish(at, write->delta);
    const auto result = static_cast<crdt::PutBackResult>(write->count);
    return result == crdt::PutBackResult::again ? send(at, put) : result;
  }
};

TEST_CASE("saved strings: random rivals and TTLs, a restored copy reads like the original at all times") {
  const uint64_t seed = GENERATE(range(1, 1'500));
  CAPTURE(seed);
  SavedStrings(seed).compare_with_copy();
}

TEST_CASE("saved strings: a bitmap is restored among writes and folds, all bits count") {
  const uint64_t seed = GENERATE(range(1, 200));
  CAPTURE(seed);
  SavedStrings(seed).unite_with_busy_bitmap();
}

TEST_CASE("saved strings: a bitmap meets a string with a wider write, no bits are mixed") {
  SavedStrings(1).keep_fields_apart(GENERATE(false, true));
}

}  // namespace
}  // namespace atolldb::sim
