#include "tests/sim/user_story.h"

#include <algorithm>

#include "region/services/users/user_set.h"
#include "tests/sim/feed_load.h"
#include "tests/sim/user_history.h"

namespace atolldb::sim {

namespace {

class UserStory {
 public:
  UserStory(World& world, const Plan& plan, const Faults& faults)
      : world_(world), plan_(plan), faults_(faults), dice_(plan.seed ^ 0x75736572) {
    world_.on_users = std::bind_front(&UserStory::judge_stored, this);
    add_change('-', false);
    found_later();
    // Changes in quick succession are concurrent even without a fault.
    for (Instant at = kPlanBegins; at < plan.ends;) {
      world_.at(at, [this] { change(); });
      at = at + Duration::millis(static_cast<int64_t>(dice_.below(dice_.chance(1, 2) ? 50 : 5'000)));
    }
  }

  Verdict finish() {
    if (!world_.run_until([this] { return copies_in_use().size() == 1; }, Duration::seconds(60))) {
      verdict_.fail("the nodes have different users a minute after the last fault");
      return verdict_;
    }
    const Copy last = read(*copies_in_use().begin());
    for (size_t id = 0; id < fates_.size(); ++id) {
      const Fate& fate = fates_[id];
      const auto has_lost_it = [&](uint32_t machine) {
        return faults_.lost(world_.region_of(machine)) ||
               !read(world_.stored_users(machine)).changes.contains(id);
      };
      if (fate.outcome == region::Outcome::rejected && !fate.holders.empty())
        verdict_.fail(name_of_change(id) + " was rejected and stored");
      if (fate.outcome == region::Outcome::done && !last.changes.contains(id) &&
          std::ranges::none_of(fate.holders, has_lost_it))
        verdict_.fail(name_of_change(id) + " was acknowledged, and has left the cluster with its nodes");
    }
    return verdict_;
  }

 private:
  struct Fate {
    region::Outcome outcome = region::Outcome::unknown;
    std::set<uint32_t> holders;  // These machines have stored the change at some time.
  };
  struct Copy {
    std::string digits = "-";
    std::set<size_t> changes;
  };

  static std::string name_of_change(size_t id) { return "change " + std::to_string(id) + " of the users"; }

  static region::AccessRules with_witness(std::string_view digits, std::optional<size_t> change) {
    region::AccessRules rules = shop_with(digits);
    rules.users.emplace_back().name = "witness";
    if (!change) return rules;
    const std::string number = std::to_string(*change);
    rules.users.back().secrets.push_back("password:" + std::string(64 - number.size(), '0') + number);
    return rules;
  }

  static Copy read(BytesView stored) {
    if (stored.empty()) return {};
    region::AccessRules rules = region::UserSet::decode(stored).value().rules();
    Copy copy;
    for (const std::string& secret : rules.users.at(rules.users.size() - 1).secrets)
      copy.changes.insert(std::stoull(secret.substr(secret.find(':') + 1)));
    rules.users.pop_back();
    copy.digits = digits_of_shop(rules);
    return copy;
  }

  uint32_t any_machine() {
    return draw_machine_of(world_, static_cast<uint32_t>(dice_.below(plan_.world.regions)), dice_);
  }

  size_t add_change(char fact, bool revokes) {
    history_.changes.push_back({fact, revokes, {}});
    fates_.emplace_back();
    return fates_.size() - 1;
  }

  // A cluster refuses its first users unless all nodes are up.
  void found_later() {
    world_.at(world_.now() + Duration::millis(400), [this] {
      if (!fates_.front().holders.empty() || world_.now() >= plan_.ends) return;
      const Bytes first = region::UserSet::founded(with_witness("", 0), 1).encode();
      world_.request(any_machine(), {.op = region::Op::merge_users, .value = first},
                     [this](const region::Response*) { found_later(); });
    });
  }

  void change() {
    const uint32_t machine = any_machine();
    const bool exists = read(world_.stored_users(machine)).digits != "-";
    const char fact = exists ? "aaabb-"[dice_.below(6)] : '-';
    const bool revokes = fact == '-' ? exists : dice_.chance(2, 5);
    std::string before = fact == '-' ? "-" : "", after(fact == '-' ? 0 : 1, fact);
    if (revokes) std::swap(before, after);
    const size_t id = add_change(fact, revokes);
    world_.request(machine, change_users_request(with_witness(before, {}), with_witness(after, id)),
                   std::bind_front(&UserStory::judge_reply, this, id, machine));
  }

  void judge_reply(size_t id, uint32_t machine, const region::Response* response) {
    if (response == nullptr) return;
    Fate& fate = fates_[id];
    fate.outcome = response->outcome;
    if (fate.outcome != region::Outcome::done) return;
    world_.probes().hit(Probe::users_changed);
    // The reply names all peers that lack the change. One copy suffices only in a region of one node.
    const bool has_neighbour = std::ranges::any_of(response->values, [&](const Bytes& name) {
      return raw(world_.topology().find(name)->region) == world_.region_of(machine);
    });
    const bool is_named_rightly =
        world_.revision().number > 0 ||
        fate.holders.size() + response->values.size() >= world_.revision().file.nodes.size();
    if (fate.holders.size() < (has_neighbour ? 2U : 1U) || !is_named_rightly)
      verdict_.fail(name_of_change(id) + " is acknowledged with " + std::to_string(fate.holders.size()) +
                    " copies, and names " + std::to_string(response->values.size()) + " nodes without one");
  }

  void judge_stored(uint32_t machine, BytesView stored) {
    const Copy copy = read(stored);
    for (const size_t id : copy.changes) {
      // The author stores a change first, so this copy has what the author had seen.
      if (fates_.at(id).holders.empty()) history_.changes[id].after = copy.changes;
      if (fates_[id].holders.insert(machine).second)
        world_.on_line(world_.now(), machine, LogLevel::info, "stores " + name_of_change(id));
    }
    if (const std::string wanted = history_.digits(copy.changes); copy.digits != wanted)
      verdict_.fail(world_.name(machine) + " stores the passwords '" + copy.digits + "', expected '" +
                    wanted + "'");
    if (!std::ranges::includes(copy.changes, read(world_.stored_users(machine)).changes))
      verdict_.fail(world_.name(machine) + " forgets a change of the users");
    ++verdict_.judged;
  }

  // Returns the different copies that the members have in memory and on their disks.
  std::set<Bytes> copies_in_use() {
    std::set<Bytes> copies;
    for (uint32_t i = 0; i < world_.machines(); ++i)
      if (world_.running(i) && world_.belongs(i))
        copies.insert({world_.ask(i, region::Op::export_users), world_.stored_users(i)});
    return copies;
  }

  World& world_;
  const Plan& plan_;
  const Faults& faults_;
  Prng dice_;
  UserHistory history_;
  std::vector<Fate> fates_;  // This has an element for each change of the history.
  Verdict verdict_{"users"};
};

}  // namespace

std::function<Verdict()> begin_user_story(World& world, const Plan& plan, const Faults& faults) {
  return [story = std::make_shared<UserStory>(world, plan, faults)] { return story->finish(); };
}

}  // namespace atolldb::sim
