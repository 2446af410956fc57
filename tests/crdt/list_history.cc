#include "tests/crdt/list_history.h"

#include <algorithm>
#include <deque>
#include <set>
#include <stdexcept>

#include "crdt/base/prng.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/draft.h"
#include "crdt/types/lists/lists.h"
#include "tests/crdt/map_rows.h"

namespace atolldb::crdt {

namespace {

// All values differ. A pushed value is "p7;", and the values of one replacement are "r8.0;", "r8.1;" and so
// on.
class ListHistory {
 public:
  explicit ListHistory(uint64_t seed) : random_(seed) {
    for (uint16_t number = 0; number < 3; ++number)
      regions_.emplace_back(number, seed % 2 == 0 ? 1 : kClearedAtOnceMax);
  }

  void run() {
    constexpr uint64_t kCommands = 16;
    while (step_ < kCommands || !under_way_.empty())
      step_ < kCommands && (under_way_.empty() || random_.next() % 5 < 2) ? command() : deliver();
    for (Region& region : regions_) {
      while (region.replica.sweeping()) region.replica.sweep(100);
      require(region.replica.digest() == regions_.front().replica.digest(), "the regions differ");
    }
    check_nothing_lost(regions_.front().replica);
  }

 private:
  using Values = std::vector<Bytes>;
  using End = lists::End;
  struct Region {
    Region(uint16_t number, size_t cleared_at_once_max)
        : last{{static_cast<NodeNumber>(number + 1), 1, 7}, 0},
          replica(PartitionId{0}, {{1, 2}, 1}, rows, cleared_at_once_max) {
      replica.set_origin({.region = RegionId{number}, .regions = 3, .versions_lists = true});
    }
    Dot last;
    MapRows rows;
    Replica replica;
  };

  static void require(bool holds, const std::string& otherwise) {
    if (!holds) throw std::runtime_error(otherwise);
  }
  static Bytes writer_of(const Bytes& value) { return value.substr(0, value.find('.')); }

  static Values read(Replica& replica) {
    Values values;
    lists::Page page;
    do {
      page = *lists::page(replica, "k", {}, page.next, 2);
      values.insert(values.end(), page.items.begin(), page.items.end());
    } while (!page.next.empty());
    require(page.length == values.size(), "the length differs from the number of items");
    std::set<Bytes> replacements;
    int64_t index = -std::ssize(values);
    for (const Bytes& value : values) {
      require(*lists::get(replica, "k", index++) == value, "an index finds another item");
      if (value.front() == 'r') replacements.insert(writer_of(value));
    }
    require(replacements.size() <= 1, "a read mixes two replacements");
    return values;
  }

  Bytes fresh(const Bytes& value) { return *unread_.insert(value + ";").first; }
  End any_end() { return random_.next() % 2 == 0 ? End::left : End::right; }

  std::optional<Delta> push(Replica& replica, const lists::Writing& by, const Bytes& value,
                            Values& expected) {
    const End end = any_end();
    expected.insert(end == End::left ? expected.begin() : expected.end(), value);
    return lists::push(replica, by, end, {value})->delta;
  }

  std::optional<Delta> replace(Replica& replica, const lists::Writing& by, Values& expected) {
    Draft draft(replica, "k", by.dot, DotSharing::within_rows, [](BytesView, bool) { return true; });
    draft.data().set_origin(replica.origin());
    if (const auto deletion = draft.data().del("k", by.dot, by.hlc)->delta) draft.replace(*deletion);
    expected.clear();
    for (uint64_t left = random_.next() % 4; left > 0; --left) {
      const Bytes value = fresh("r" + std::to_string(step_) + "." + std::to_string(left));
      if (const auto pushed = push(draft.data(), {"k", draft.next_dot(), by.hlc, true}, value, expected))
        draft.apply(*pushed);
    }
    return draft.update();
  }

  // Returns a random update, and makes the same change to `expected`.
  std::optional<Delta> write(Replica& replica, const lists::Writing& by, Values& expected) {
    const uint64_t kind = random_.next() % 8;
    const Bytes step = std::to_string(step_);
    if (kind < 3) return replace(replica, by, expected);
    if (kind == 3 || expected.empty()) return push(replica, by, fresh("p" + step), expected);
    if (kind == 4) {
      expected.insert(expected.begin() + 1, fresh("p" + step));
      return lists::insert(replica, by, End::right, expected[0], expected[1])->delta;
    }
    if (kind == 5 && expected.back().front() == 'r') {
      expected.back() = fresh(expected.back() + step);
      return lists::set(replica, by, -1, expected.back())->delta;
    }
    const End end = any_end();
    expected.erase(end == End::left ? expected.begin() : expected.end() - 1);
    return lists::pop(replica, by, end, 1)->delta;
  }

  void command() {
    constexpr uint64_t kBeginMs = 1'800'000'000'000;
    Region& region = regions_[random_.next() % regions_.size()];
    const Hlc stamp{Hlc::from_wall(kBeginMs + random_.next() % 3).value + ++step_};
    const Values before = read(region.replica);
    Values expected = before;
    const auto delta =
        write(region.replica, {"k", {region.last.actor, region.last.counter + 1}, stamp}, expected);
    if (!delta) return;
    ++region.last.counter;
    region.replica.apply(*delta);
    require(read(region.replica) == expected, "a command has another result than in a single region");
    for (const Bytes& value : before)
      if (std::ranges::count(expected, value) == 0) unread_.erase(value);
    for (Region& other : regions_)
      if (&other != &region) under_way_.emplace_back(&other.replica, encode(*delta));
  }

  void deliver() {
    std::swap(under_way_[random_.next() % under_way_.size()], under_way_.back());
    Replica& replica = *under_way_.back().first;
    const Result<Delta> delta = decode_update(under_way_.back().second);
    require(delta.has_value(), "an update cannot be decoded");
    if (!replica.ready(*delta)) return;
    replica.apply(*delta);
    under_way_.pop_back();
    read(replica);
  }

  void check_nothing_lost(Replica& replica) {
    for (const Bytes& value : read(replica)) unread_.erase(value);
    Bytes listed;
    for (const auto& [key, place] : find_conflicts(replica, {}, {}, 1000).places)
      for (const Conflict& conflict : conflicts_at(replica, key, place)) listed += conflict.value;
    for (const Bytes& value : unread_)
      require(value.front() == 'r' && listed.find(value) != Bytes::npos, "the item " + value + " is lost");
  }

  Prng random_;
  uint64_t step_ = 0;
  std::deque<Region> regions_;
  std::vector<std::pair<Replica*, Bytes>> under_way_;
  std::set<Bytes> unread_;  // No client has removed these values while it could read them.
};

}  // namespace

std::string run_list_history(uint64_t seed) {
  try {
    ListHistory(seed).run();
  } catch (const std::runtime_error& fault) {
    return fault.what();
  }
  return {};
}

}  // namespace atolldb::crdt
