// The check with which a restore's read-back judges counters, against real replicas.

#include "tools/atoll/transfer/backup/saved_number.h"

#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "crdt/causality/floors.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/pieces.h"
#include "region/request/request_backup.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt::saved_number_tests {
namespace {

constexpr uint64_t kBackupMs = 50;

void restart(Site& site, bool folds) {
  DotSet floors;
  append_floor(floors, site.actor.node, site.actor.start);
  ++site.actor.start;
  site.counter = 0;
  if (!folds) return;
  Delta delta;
  delta.key = "k";
  delta.dots.insert(site.dot());
  delta.fold = std::make_shared<const Fold>(Fold{floors, beneath(site.replica.clock(), floors)});
  REQUIRE(site.replica.apply(delta));
  site.replica.note_stable_floors(floors);
}

Row counter_of(const Site& site, const Piece& saved) {
  const PieceType& type = piece_type(static_cast<Type>(saved.kind));
  const Row row = type.held(KeyState(site.replica, "k", KeyState::to_read), type.row_of(saved.items[0].name));
  return region::decode_counter(region::encode_counter(row)).value_or(Row());
}

}  // namespace

// The amounts are small, so that sums often cancel out.
TEST_CASE("saved number: any backup, delete and folds, exactly the wrong counters are found", "[tools]") {
  const bool in_field = GENERATE(false, true);
  constexpr uint64_t kSteps = 20;
  for (uint64_t seed = 0; seed < 300; ++seed) {
    CAPTURE(in_field, seed);
    Prng dice(seed);
    Site site(1);
    const auto add = [&](int64_t n) { return in_field ? site.hadd("k", "f", n) : site.add("k", n); };
    const uint64_t backup_step = 1 + dice.below(kSteps - 1), deleted_steps = dice.below(kSteps);
    Piece saved;
    Mutation removal;
    int64_t lost = 0;
    for (uint64_t step = 0; step < kSteps; ++step) {
      const uint64_t delete_arrives = std::max(backup_step, deleted_steps);
      if (step == backup_step) saved = dump_key(site.replica, "k", {}).value().pieces.at(0);
      if (step == deleted_steps) removal = *site.replica.del("k", {{NodeNumber{2}, 1, 1}, 1}, {});
      if (step == delete_arrives && removal.delta) site.take(removal);
      const bool may_fold = step < deleted_steps || step >= delete_arrives || deleted_steps == 0;
      if (dice.chance(1, 3)) restart(site, may_fold && dice.chance(1, 2));
      site.actor.random = dice.chance(1, 3) ? 11 : 7;
      site.counter = site.replica.clock().last_of(site.actor);
      const int64_t amount = static_cast<int64_t>(dice.below(5)) - 2;
      add(amount);
      if (step < std::min(backup_step, deleted_steps)) lost += amount;
    }
    const PieceItem& item = saved.items.at(0);
    const tools::backup::SavedNumber number{item.values.at(0).value, Hlc::from_wall(kBackupMs),
                                            decode_context(item.context, "k").value()};
    CHECK(number.is_wrong_in(counter_of(site, saved)) == (lost != 0));
    site.run(put_back(site.replica, {saved, PutBackMode::beneath_increments, kBackupMs}, site.dot(),
                      Hlc::from_wall(100)));
    add(1);
    Row restored = counter_of(site, saved);
    CHECK_FALSE(number.is_wrong_in(restored));
    const auto value = std::ranges::find(restored.live, Hlc{number.stamp.value - 1}, &Live::hlc);
    if (value == restored.live.end()) continue;
    value->value = "1000";
    CHECK(number.is_wrong_in(restored));
  }
}

}  // namespace atolldb::crdt::saved_number_tests
