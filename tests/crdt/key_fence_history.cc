#include "tests/crdt/key_fence_history.h"

#include <algorithm>
#include <array>
#include <deque>
#include <set>
#include <stdexcept>

#include "crdt/base/prng.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/counters/plain_add.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/plain_items.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "crdt/types/zsets/zsets.h"
#include "tests/crdt/key_counts.h"
#include "tests/crdt/map_rows.h"

namespace atolldb::crdt {
namespace {

constexpr uint8_t kHalfOfAllHashes = 63;
constexpr size_t kFencedWriters = 3;
constexpr Placement kFencedPlacement{{1, 2}, 1};

void require_of_fences(bool holds, const std::string& what) {
  if (!holds) throw std::runtime_error(what);
}

struct FencingSite {
  FencingSite(uint16_t node, size_t cleared_at_once_max)
      : actor{NodeNumber{node}, 1, 7}, replica(PartitionId{0}, kFencedPlacement, rows, cleared_at_once_max) {
    replica.set_origin({.records_basis = true, .has_extents = true, .has_patches = true});
    replica.follow_settings([] { return uint16_t{1}; });
  }

  MapRows rows;
  Actor actor;
  uint64_t counter = 0, skew_ms = 0;
  size_t first_offered = 0;  // After a lost disk, the earlier updates arrive only by a sync.
  Replica replica;
};

// Lists what counts in a replica: its live dots with their sums, and its timers.
std::map<Bytes, Bytes> contents_of(const FencingSite& site) {
  std::map<Bytes, Bytes> out;
  for (const auto& [row_key, bytes] : site.rows.rows) {
    const std::optional<RowKeyParts> parts = parse_row_key(row_key);
    if (!parts || row_key >= partition_end(PartitionId{0})) continue;
    Row row = decode_stored(parts->name, bytes);
    site.replica.sweeps().strip(parts->prefix, parts->name, row);
    if (row.live.empty() && row.timers.empty()) continue;
    const auto counts = [&row](const Actor& actor, const Baseline& baseline) {
      return std::ranges::any_of(row.live, [&](const Live& l) {
        return l.is_total() && l.dot.actor == actor && l.started <= baseline.counter;
      });
    };
    if (row.baseline && !counts(actor_of(parts->name), *row.baseline)) row.baseline.reset();
    std::erase_if(row.baselines, [&](const ActorBaseline& one) { return !counts(one.actor, one.baseline); });
    row.context.clear();
    out[row_key] = encode(row, parts->name);
  }
  return out;
}

class KeyFenceHistory {
 public:
  explicit KeyFenceHistory(uint64_t seed) : dice_(seed), is_cache_(seed % 4 != 0) {
    for (uint16_t node = 1; node <= kFencedWriters + 1; ++node)
      sites_.emplace_back(node, dice_.chance(1, 2) ? 1 : kClearedAtOnceMax).skew_ms = dice_.below(40);
    for (const char* name : {"a", "b", "c"})
      if (keys_.empty() || dice_.chance(1, 2)) keys_.emplace_back(name);
    if (dice_.chance(1, 4)) keys_.emplace_back(Bytes(kShortKeyBytesMax + 1, 'k'));
    for (const char type : {'n', 'h', 'e', 'z', 'l', 'x'})
      if (dice_.chance(1, 3)) types_.push_back(type);
    if (types_.empty()) types_ = "h";
  }

  void run() {
    const uint64_t deliveries = 4 + dice_.below(40);
    for (int left = 200; left > 0 && log_.size() < 45; --left, ++now_ms_) {
      FencingSite& site = sites_[dice_.below(sites_.size())];
      const uint64_t move = dice_.below(16 + deliveries);
      if (move < 8 && &site != &sites_.back()) write(site);
      if (move == 8) sync(sites_[dice_.below(kFencedWriters)], site);
      if (move == 9) take_horizon();
      if (move == 10 || move == 11) forget(site);
      if (move == 12 && site.replica.sweeping()) site.replica.sweep(2);
      if (move == 13) restart(site);
      if (move == 14 && dice_.chance(1, 2)) lose_disk(sites_.back());
      if (move >= 15) deliver(site);
      if (site.first_offered == 0) judge(site);
    }
    finish();
  }

 private:
  struct Logged {
    Bytes bytes;
    Delta delta;
    std::optional<KeyFence> fence;
    std::set<size_t> fences_had;  // These entries have the fences of the key that the writer had heard of.
  };

  // -- Writes

  // Each letter of `types_` has commands that create and change a key of that type.
  Result<Mutation> change(Replica& data, const Key& key, const Dot& dot, Hlc hlc) {
    const Bytes item(1, static_cast<char>('f' + dice_.below(3)));
    const uint64_t choice = dice_.below(3);
    switch (types_[dice_.below(types_.size())]) {
      case 'n':
        return counters::add(data, key, 1, dot, hlc);
      case 'h':
        if (choice == 0) return maps::add(data, key, item, 1, dot, hlc);
        return choice == 1 ? maps::set(data, key, {{item, "1"}, {"i", "2"}}, dot, hlc)
                           : maps::remove(data, key, {item}, dot, hlc);
      case 'e':
        return choice == 0 ? sets::remove(data, key, {item}, dot, hlc)
                           : sets::add(data, key, {item, "i"}, dot, hlc);
      case 'z':
        return choice == 0 ? zsets::add(data, key, {item, 1}, {}, dot, hlc)
                           : zsets::set(data, key, {{item, 2}}, {}, false, dot, hlc);
      case 'l':
        return choice == 0 ? lists::pop(data, {key, dot, hlc}, lists::End::left, 1)
                           : lists::push(data, {key, dot, hlc}, lists::End::right, {item, "i"});
      default:
        return append(KeyState(data, key, KeyState::to_read), dot, hlc);
    }
  }

  static Result<Mutation> append(const KeyState& key, const Dot& dot, Hlc hlc) {
    if (key.is_other_than(Type::string)) return wrong_type();
    ExtentWriter writer(key, dot, hlc);
    if (Status opened = strings::open_in_extents(key, writer); !opened) return opened.error();
    writer.append(Bytes(1'500, 'x'));
    return Mutation{writer.finish()};
  }

  // The commands are Change, Set, Delete and Expire.
  std::optional<Delta> run_command(char command, Replica& data, const Key& key, const Dot& dot) {
    const Hlc hlc{Hlc::from_wall(data.time()).value + dot.counter};
    const uint64_t until_ms = data.time() + 5 + dice_.below(100);
    Result<Mutation> done = command == 'C' ? change(data, key, dot, hlc)
                            : command == 'S'
                                ? strings::set(data, key, dice_.chance(1, 2) ? "7" : "text", dot, hlc)
                            : command == 'D' ? data.del(key, dot, hlc)
                                             : set_deadline(data, key, until_ms, dot, hlc);
    if (done && command == 'D') ask_for_fence(data, key, dot, *done);
    if (!done || !done->delta) return std::nullopt;
    if (command == 'S' && is_cache_) fence_replacement(data, done->update());
    mark_if_emptied(data, done->update());
    if (command == 'S') date(data, done->update(), dice_.chance(1, 2) ? until_ms : kNever, false);
    if (command == 'C' || command == 'D') date(data, done->update(), std::nullopt, false);
    return std::move(done->delta);
  }

  std::optional<Delta> transact(Replica& data, const Key& key, const Dot& dot) {
    Draft draft(data, key, dot, DotSharing::within_rows, [](BytesView, bool) { return true; });
    draft.data().set_origin(data.origin());
    constexpr std::array<BytesView, 4> kTransactions{"DC", "CDCE", "SC", "CC"};
    for (const char command : kTransactions.at(dice_.below(4)))
      if (const std::optional<Delta> delta = run_command(command, draft.data(), key, draft.next_dot()))
        command == 'D' || command == 'S' ? draft.replace(*delta) : draft.apply(*delta);
    return draft.update(dot);
  }

  void write(FencingSite& site) {
    Replica& data = site.replica;
    const Key& key = keys_[dice_.below(keys_.size())];
    const Dot dot{site.actor, site.counter + 1};
    data.set_time(now_ms_ + site.skew_ms);
    const char command = BytesView("CCCCCCCCCCSDDETTVR").at(dice_.below(is_cache_ ? 18 : 16));
    std::optional<Delta> update = command == 'T'   ? transact(data, key, dot)
                                  : command == 'V' ? evict_by_fence(data, key, dot)
                                  : command == 'R' ? fence_range(data, key, kHalfOfAllHashes, dot)
                                                   : run_command(command, data, key, dot);
    if (!update) return;
    Logged entry{.fences_had = fences_known(data.clock(), key)};
    if (data.fences().latest_stamp(0) != 0 || command != 'C') carry_key_fences(data, is_cache_, *update);
    entry.bytes = encode(*update);
    Result<Delta> sent = decode_update(entry.bytes);
    require_of_fences(sent.has_value(), "an update cannot be read");
    entry.delta = std::move(*sent);
    if (const Part* part = find_fence_part(entry.delta.parts))
      for (const KeyFence& fence : part->key_fences)
        if (fence.dot == dot) entry.fence = fence;
    require_of_fences(entry.fence || BytesView("DVR").find(command) == BytesView::npos,
                      "a delete leaves no fence");
    for (const size_t earlier : entry.fences_had)
      require_of_fences(!entry.fence || fence_at(earlier).is_before(*entry.fence),
                        "a fence precedes its cause");
    if (entry.fence) entry.fences_had.insert(log_.size());
    ++site.counter;
    data.apply(entry.delta);
    log_.push_back(std::move(entry));
  }

  // -- Replication

  bool deliver(FencingSite& site) {
    Replica& data = site.replica;
    std::vector<const Logged*> ready;
    for (size_t i = site.first_offered; i < log_.size(); ++i)
      if (!data.clock().covers(log_[i].delta.dots) && data.ready(log_[i].delta)) ready.push_back(&log_[i]);
    if (ready.empty()) return false;
    const Logged& entry = *ready[dice_.chance(1, 2) ? 0 : dice_.below(ready.size())];
    const auto ignore = [](const SectionView&, bool) {};
    const uint64_t path = dice_.below(4);
    if (auto add = counters::prepare_plain(data, entry.bytes)) {
      PlainRow row = counters::enter_plain(data, std::move(*add));
      site.rows.put(row.key, std::move(row.row), false);
    } else if (path == 0 && data.may_merge_in_steps(entry.delta)) {
      data.begin_steps(entry.delta, SharedBytes::copy_of(entry.bytes), ignore);
      note_horizons(site);
      while (data.is_half_merged()) data.take_step(1, ignore);
    } else if (path == 1) {
      data.apply_in_portions(entry.delta, entry.bytes, 1, ignore);
    } else {
      PlainItems::apply(data, entry.delta, entry.bytes, {});
    }
    return true;
  }

  // Updates keep arriving between the chunks.
  void sync(FencingSite& from, FencingSite& to) {
    if (&from == &to) return;
    Difference difference;
    if (dice_.chance(1, 2)) {
      difference.had = to.replica.clock();
      difference.sums = to.replica.sums();
      difference.equal = from.replica.equal_leaves(difference.sums);
    }
    const Replica::Scan scan = from.replica.begin_scan(difference);
    to.replica.begin_pull(scan.clock, difference);
    const bool is_staged = dice_.chance(1, 2);
    for (Bytes cursor; to.replica.pulling();) {
      if (dice_.chance(1, 4)) deliver(to);
      const Replica::Chunk chunk = from.replica.scan(scan.number, cursor, 1 + dice_.below(300));
      require_of_fences(to.replica.receive(cursor, chunk, is_staged).has_value(), "a chunk cannot be read");
      cursor = chunk.next;
    }
    from.replica.end_scan(scan.number);
    to.first_offered = 0;
  }

  void take_horizon() {
    DotSet seen = sites_.front().replica.clock(), issued;
    for (const FencingSite& site : sites_) seen.intersect(site.replica.clock());
    for (const Logged& entry : log_) issued.join(entry.delta.dots);
    horizons_.emplace_back(std::move(seen), std::move(issued));
  }

  void note_horizons(FencingSite& site) {
    for (const auto& [seen, issued] : horizons_)
      if (site.replica.clock().covers(issued)) site.replica.note_passed_fences(seen);
  }

  void forget(FencingSite& site) {
    note_horizons(site);
    for (const Key& key : keys_)
      site.replica.drop_baselines(row_key(KeyRows(site.replica, key).prefix(), fence_row()), 0);
  }

  static void restart(FencingSite& site) {
    require_of_fences(site.replica.restore(site.replica.encode_state()).has_value(),
                      "a checkpoint cannot be read");
  }

  // The updates that all replicas have acknowledged are not sent again.
  void lose_disk(FencingSite& site) const {
    site.rows.rows.clear();
    site.replica.reset();
    site.first_offered = log_.size();
  }

  // -- The oracle

  const KeyFence& fence_at(size_t index) const {
    const std::optional<KeyFence>& fence = log_[index].fence;
    if (!fence) throw std::logic_error("an entry without a fence");
    return *fence;
  }

  std::set<size_t> fences_known(const DotSet& clock, const Key& key) const {
    const auto half_of = [](const Key& one) { return kFencedPlacement.place(one).hash >> kHalfOfAllHashes; };
    std::set<size_t> known;
    for (const Logged& entry : log_) {
      if (!clock.covers(entry.delta.dots)) continue;
      for (const size_t index : entry.fences_had)
        if (const Key& fenced = log_[index].delta.key;
            fence_at(index).is_range() ? half_of(fenced) == half_of(key) : fenced == key)
          known.insert(index);
    }
    return known;
  }

  bool lacks(const Logged& write, const KeyFence& fence) const {
    return std::ranges::none_of(write.fences_had, [&](size_t index) {
      const KeyFence& had = fence_at(index);
      const bool is_of_its_kind = had.kind == fence.kind && (is_cache_ || had.dot.actor == fence.dot.actor);
      return !had.is_before(fence) && (had.is_range() || is_of_its_kind);
    });
  }

  void judge(const FencingSite& site) const {
    const DotSet& clock = site.replica.clock();
    std::map<Key, std::set<size_t>> known;
    for (const Key& key : keys_) known[key] = fences_known(clock, key);
    FencingSite expected(9, kClearedAtOnceMax);
    expected.replica.follow_settings({});
    for (const Logged& entry : log_) {
      if (!clock.covers(entry.delta.dots)) continue;
      const bool is_dropped = std::ranges::any_of(
          known[entry.delta.key], [&](size_t index) { return lacks(entry, fence_at(index)); });
      Delta plain = entry.delta;
      std::erase_if(plain.parts, [is_dropped](const Part& part) {
        return part.name == fence_row() || (is_dropped && part.name.tag != RowTag::journal);
      });
      expected.replica.apply(plain);
    }
    require_of_fences(contents_of(site) == contents_of(expected),
                      "node " + to_string(site.actor) + " has other rows than its updates imply");
  }

  void finish() {
    sync(sites_.front(), sites_.back());
    for (FencingSite& site : sites_) {
      while (deliver(site)) judge(site);
      while (site.replica.sweeping()) site.replica.sweep(2);
    }
    take_horizon();
    for (FencingSite& site : sites_) {
      forget(site);
      judge(site);
      require_of_fences(site.replica.digest() == sites_.front().replica.digest(), "the digests differ");
      require_of_fences(counts_its_keys(site.replica, site.rows), "a key count is wrong");
      require_of_fences(site.replica.check(SIZE_MAX, SIZE_MAX).differing.empty(), "a digest is wrong");
      const auto has_fences = [&site](const Key& key) { return site.replica.is_fenced(key); };
      require_of_fences(site.replica.is_quiet(keys_.front()) && std::ranges::none_of(keys_, has_fences),
                        "a fence remains");
    }
  }

  Prng dice_;
  const bool is_cache_;
  uint64_t now_ms_ = 1'000;
  std::deque<FencingSite> sites_;
  std::vector<Key> keys_;
  Bytes types_;
  std::vector<Logged> log_;
  std::vector<std::pair<DotSet, DotSet>>
      horizons_;  // Each has the dots that all have seen, and all issued dots.
};

}  // namespace

std::string run_key_fence_history(uint64_t seed) {
  try {
    KeyFenceHistory(seed).run();
  } catch (const std::runtime_error& error) {
    return error.what();
  }
  return "";
}

}  // namespace atolldb::crdt
