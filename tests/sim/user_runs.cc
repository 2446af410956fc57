#include "tests/sim/user_runs.h"

#include <algorithm>
#include <set>

#include "region/services/users/user_set.h"
#include "tests/sim/stage.h"
#include "tests/sim/user_history.h"

namespace atolldb::sim {
namespace {

// Three sets change, merge, merge old copies, and prune as early as they may.
void compare_users_with_history(uint64_t seed) {
  struct Copy {
    region::UserSet set;
    std::set<size_t> seen;
  };
  Prng dice(seed);
  UserHistory history;
  std::array<Copy, 3> nodes;
  std::vector<Copy> backups(1);
  region::UsersVersion stable;
  for (int step = 0; step < 120; ++step) {
    const uint64_t actor = dice.below(nodes.size());
    Copy& own = nodes[actor];
    if (dice.below(3) == 0) {
      const std::string before = history.digits(own.seen);
      const char fact = before == "-" ? '-' : "aabb-"[dice.below(5)];
      std::string after = before;
      if (std::erase(after, fact) == 0) after = fact == '-' ? "-" : after + fact;
      history.changes.push_back({fact, history.holds(fact, own.seen), own.seen});
      own.seen.insert(history.changes.size() - 1);
      own.set.apply(change_between(shop_with(before), shop_with(after)), actor);
      own.set.prune(stable, actor, 0);
      backups.push_back(own);
    } else {
      const Copy other = dice.below(6) == 0 ? backups[dice.below(backups.size())] : nodes[(actor + 1) % 3];
      own.set.merge(region::UserSet::decode(other.set.encode()).value());
      own.seen.insert(other.seen.begin(), other.seen.end());
    }
    const std::string found = digits_of_shop(own.set.rules());
    expect(found == history.digits(own.seen),
           "found the passwords '" + found + "', expected '" + history.digits(own.seen) + "'");
    if (nodes[0].seen != nodes[1].seen || nodes[0].seen != nodes[2].seen) continue;
    stable = own.set.version();
    for (const Copy& node : nodes) expect(node.set.encode() == own.set.encode(), "equal versions differ");
  }
}

class UsersStage : public Stage {
 public:
  UsersStage(uint64_t seed, uint32_t regions, uint32_t nodes, std::string_view digits = "ab")
      : Stage(seed, regions, nodes) {
    expect(merge(0, region::UserSet::founded(shop_with(digits), 1).encode()).values.empty(),
           "a node lacks the first users");
  }

  region::Response merge(uint32_t machine, const Bytes& users) {
    return call(machine, {.op = region::Op::merge_users, .value = users});
  }
  std::string digits(uint32_t machine) {
    return digits_of_shop(region::decode_users(world.ask(machine, region::Op::users)).value());
  }
  region::Response change(uint32_t machine, std::string_view wanted) {
    return call(machine, change_users_request(shop_with(digits(machine)), shop_with(wanted)));
  }
  bool is_acknowledged(uint32_t machine, std::string_view wanted) {
    return !what_fails([&] { change(machine, wanted); });
  }
  bool all_have(const std::string& wanted) {
    for (uint32_t i = 0; i < world.machines(); ++i)
      if (world.running(i) && digits(i) != wanted) return false;
    return true;
  }
  void expect_soon(const std::string& wanted, const std::string& when) {
    expect(world.run_until([&] { return all_have(wanted); }, Duration::seconds(5)),
           "the nodes do not have exactly the passwords '" + wanted + "' " + when);
  }
  void isolate(uint32_t machine, bool is_cut) {
    for (uint32_t other = 0; other < world.machines(); ++other)
      if (other != machine) is_cut ? world.cut(machine, other) : world.join(machine, other);
  }
};

void revoke_beside_cut_region(uint64_t seed) {
  UsersStage stage(seed, 3, 1);
  const Bytes backup = stage.world.ask(0, region::Op::export_users);
  stage.isolate(2, true);
  const std::vector<Bytes> cut_off{stage.world.name(2)};
  expect(stage.change(0, "b").values == cut_off, "the reply does not name the node that lacks the change");
  expect(stage.digits(1) == "b", "a reachable region lacks an acknowledged revocation");
  stage.change(2, "b");
  stage.change(2, "abc");
  stage.world.run_for(Duration::seconds(3));
  expect(stage.status(0)["users_lagging"] == cut_off, "the status does not name the lagging node");
  stage.isolate(2, false);
  stage.expect_soon("bc", "after a concurrent grant");
  stage.merge(2, backup);
  stage.merge(2, region::UserSet::founded(shop_with("ab"), 2).encode());
  stage.expect_soon("bc", "after a restore and an import");
  stage.isolate(2, true);
  stage.change(0, "-");
  stage.change(0, "e");
  stage.change(2, "bcd");
  stage.isolate(2, false);
  stage.expect_soon("e", "after the user was removed and added again");
}

// The third region passes changes on by itself, but only the relay brings the confirmation back.
void revoke_over_relay(uint64_t seed) {
  UsersStage stage(seed, 3, 1);
  stage.world.cut(0, 2);
  stage.change(0, "b");
  expect(stage.all_have("b"), "a revocation waits for a broken link");
  stage.world.run_for(Duration::seconds(15));
  expect(stage.change(0, "c").values.empty(), "a relayed node has not confirmed a change");
}

void keep_users_across_disks(uint64_t seed) {
  UsersStage stage(seed, 1, 3);
  World& world = stage.world;
  const World::Image old = world.image(2);
  stage.change(2, "b");
  world.kill(2, true);
  world.restore(2, old);
  world.start(2);
  stage.change(2, "abc");
  stage.expect_soon("bc", "after a change on an old disk");
  for (const bool is_alone : {false, true}) {
    world.run_for(Duration::seconds(3));
    if (is_alone) stage.isolate(0, true);
    const std::string before = stage.digits(0), after = before.substr(1);
    const bool is_safe = stage.is_acknowledged(0, after);
    expect(is_safe || is_alone, "a healthy region refuses a change");
    for (uint32_t i = 0; i < (is_alone ? 3U : 1U); ++i) world.kill(i, true);
    world.wipe(0);
    if (is_alone) stage.isolate(0, false);
    is_alone ? world.start_all() : world.start(0);
    stage.expect_soon(is_safe ? after : before, "after the loss of a disk");
  }
}

// Each round revokes a password while links fail in one direction, and a node loses its power.
void revoke_during_faults(uint64_t seed) {
  UsersStage stage(seed, 2, 2, "01234f");
  World& world = stage.world;
  const auto any = [&] { return static_cast<uint32_t>(stage.dice.below(world.machines())); };
  std::set<std::pair<uint32_t, uint32_t>> cuts;
  for (const char digit : std::string_view("01234")) {
    for (int i = 0; i < 3; ++i)
      if (const uint32_t from = any(), to = any(); from != to && cuts.emplace(from, to).second)
        world.cut(from, to, false);
    const uint32_t asked = any(), victim = any();
    std::string wanted = stage.digits(asked);
    std::erase(wanted, digit);
    stage.is_acknowledged(asked, wanted);
    world.kill(victim, true);
    world.start(victim);
  }
  for (const auto& [from, to] : cuts) world.join(from, to, false);
  stage.expect_soon("f", "after the faults");
}

}  // namespace

std::optional<std::string> run_users(std::string_view name, uint64_t seed) {
  constexpr std::array<void (*)(uint64_t), kUserRuns.size()> kRuns{
      compare_users_with_history, revoke_beside_cut_region, revoke_over_relay, keep_users_across_disks,
      revoke_during_faults};
  for (size_t i = 0; i < kRuns.size(); ++i)
    if (name == kUserRuns[i]) return what_fails([&] { kRuns[i](seed); });
  return "there is no run named " + std::string(name);
}

}  // namespace atolldb::sim
