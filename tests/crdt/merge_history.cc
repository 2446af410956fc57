#include "tests/crdt/merge_history.h"

#include <array>
#include <deque>
#include <sstream>

#include "crdt/base/prng.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/expiry.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/strings/strings.h"
#include "crdt/types/zsets/zsets.h"
#include "tests/crdt/map_rows.h"

namespace atolldb::crdt {

namespace {

// Each letter is a command on a string or field: Set, Keep the TTL, Increment, set if Not present, Delete,
// Expire, expire Later, Persist. R receives the first update. Brackets enclose a transaction.
struct FirstTtlStory {
  BytesView before, in_eu, in_us;
  bool expires;
};
constexpr auto kFirstTtlStories = std::to_array<FirstTtlStory>({
    {"S", "E", "K", true},      {"SKK", "E", "KK", true},  {"S", "LE", "[KK]", true},
    {"[SK]", "E", "K", true},   {"S", "KE", "K", true},    {"S", "EKK", "K", true},
    {"S", "[KE]", "K", true},   {"S", "E", "KI", true},    {"II", "E", "K", true},
    {"SLP", "E", "K", true},    {"SLPK", "EK", "K", true}, {"S", "E", "SK", false},
    {"S", "E", "[SK]", false},  {"S", "E", "DK", false},   {"S", "E", "LPK", false},
    {"S", "E", "[KLP]", false}, {"S", "EP", "K", false},   {"S", "SE", "K", false},
    {"", "KE", "K", true},      {"", "KEK", "KK", true},   {"", "[KE]", "[KK]", true},
    {"", "SLE", "K", true},     {"", "IE", "K", true},     {"", "KE", "KRK", true},
    {"", "IE", "KRK", true},    {"", "KE", "S", false},    {"", "KE", "KLP", false},
    {"", "KEP", "K", false},    {"", "KED", "K", false},   {"K", "E", "DK", false},
});

// In these stories, the TTL is that of a hash. The letters f to h set a field, and F to H remove it.
constexpr auto kHashTtlStories = std::to_array<FirstTtlStory>({
    {"f", "E", "f", true},
    {"f", "Ef", "g", true},
    {"f", "E", "gF", true},
    {"f", "E", "[gF]", true},
    {"", "fEf", "g", true},
    {"fDf", "E", "f", true},
    {"f", "[DfE]f", "g", true},
    {"f", "E", "Df", false},
    {"f", "E", "Ff", false},
    {"f", "E", "[fFf]", false},
    {"f", "E", "[gDf]", false},
    {"f", "E", "SDf", false},
});

// The third region receives the EXPIRE, but not the `late` value, and then runs `in_ap`.
struct ClosingStory {
  bool of_field;
  BytesView before, late, in_ap, in_eu = "E";
};
constexpr auto kClosingStories = std::to_array<ClosingStory>({
    {false, "f", "g", "D"},    {false, "f", "g", "Dh"},      {false, "", "g", "hDhDh"},
    {false, "", "g", "S"},     {false, "f", "g", "[Dh]"},    {false, "f", "g", "D[hDh]"},
    {false, "f", "g", "EDh"},  {false, "f", "g", "[DhE]Dh"}, {false, "f", "g", "[EFh]Dh"},
    {false, "f", "g", "FhDh"}, {false, "I", "I", "DI"},      {false, "", "I", "SI"},
    {false, "", "I", "[SE]S"}, {false, "S", "I", "DI"},      {false, "S", "I", "SK"},
    {false, "S", "S", "DS"},   {true, "", "S", "S"},         {true, "", "S", "SSK"},
    {true, "S", "S", "F"},     {true, "S", "S", "FI"},       {true, "", "I", "S"},
    {true, "g", "S", "D"},     {true, "g", "S", "DhDS"},     {true, "g", "S", "[DS]"},
    {true, "", "S", "S[DS]"},  {true, "S", "S", "[ES]"},     {true, "", "S", "SES"},
    {true, "", "S", "[SE]D"},  {true, "", "S", "D", "[gE]"}, {true, "", "S", "[Dh]", "[gE]"},
});

// A digit selects a region, "<n" delivers update n to it, "*" delivers all updates everywhere, and "+" lets
// 500 ms pass. The value of the given update must then expire at `end_ms`, before and after a removal.
struct LivesStory {
  const char* steps;
  size_t update;
  uint64_t end_ms;
};
constexpr auto kLivesStories = std::to_array<LivesStory>({
    {"1 IE + 0 [SE] + 1 I + E 0 I", 5, 2'501},     // An earlier life's timer ends the anchor.
    {"1 [SE] + + IL 0 [SE] I", 4, 4'001},          // One timer skips a total that another revives.
    {"1 fE + + gL 0 hE", 4, 4'001},                // The same happens to a field.
    {"2 IE + + 1 [SE] * E", 0, 2'001},             // EXPIRE follows a transaction that revives a total.
    {"1 gEgL 2 <3 hD 0 hE + + * E", 2, 2'001},     // A closed timer keeps a field alive.
    {"1 IEIL 2 <3 ID 0 IE + + * E", 2, 2'001},     // A closed timer keeps a total alive.
    {"1 gfL 2 <2 hD 0 hE + + <0 <4 E", 0, 2'001},  // The closed timer is still early.
    {"1 gEgL 2 <3 hD 0 hE + + * L", 2, 4'001},     // EXPIRE extends a field through a closed timer.
    {"1 IEIL 2 <3 ID 0 IE + + * P + + + + L", 2, 6'001},
    {"2 IL 0 <1 S 1 SE", 0, 3'001},  // An open timer must not lift a closed timer's TTL.
});

class MergeHistory {
 public:
  explicit MergeHistory(uint64_t seed) : dice_(seed), is_field_(seed % 2 == 0) {
    for (uint16_t number = 0; number < 3; ++number) regions_.emplace_back(number);
    set_time(1);
  }

  std::string run_first_ttl(const FirstTtlStory& story) {
    Region &eu = regions_[0], &us = regions_[1];
    run(eu, story.before);
    converge();
    run(eu, story.in_eu);
    run(us, story.in_us);
    converge();
    expect(life(us).until_ms == (story.expires ? 1 + kShortMs : kNever), "the TTL is wrong");
    set_time(1 + kShortMs);
    expect(life(us).present != story.expires, "the value ignores a TTL, or has a foreign one");
    if (!story.expires) return fault_;
    run(us, "N");
    const auto all = is_field_ ? maps::siblings(us.replica, "k", "f") : strings::siblings(us.replica, "k");
    expect(all->values.size() == 1, "a new life brings the expired value back");
    remove_all_expired(eu);
    expect(!life(eu).present, "a removal brings the expired value back");
    expect(!conflicts_at(eu.replica, "k", journal_place()).empty(), "the journal lacks the expired value");
    return fault_;
  }

  std::string run_hash_ttl(const FirstTtlStory& story) {
    is_field_ = false;
    Region &eu = regions_[0], &us = regions_[1];
    run(us, story.before);
    converge();
    run(eu, story.in_eu);
    run(us, story.in_us);
    converge();
    drop_marks(us);
    expect(life(us).until_ms == (story.expires ? 1 + kShortMs : kNever), "the TTL of the hash is wrong");
    set_time(1 + kShortMs);
    if (story.expires) run(us, "hH");
    expect(life(us).present != story.expires, "a field ignores a TTL, or has a foreign one");
    remove_all_expired(us);
    expect(life(us).present != story.expires, "a removal changes the hash");
    expect(conflicts_at(us.replica, "k", journal_place()).empty() != story.expires, "the journal is wrong");
    drop_marks(us);
    expect(KeyState(us.replica, "k", KeyState::to_read).totals().empty(), "a delete mark stays");
    return fault_;
  }

  // The region with the shorter TTL deletes the anchor of the longer TTL.
  std::string run_two_ttls() {
    Region &eu = regions_[0], &us = regions_[1];
    const auto set_field = [this](Region& region) {
      commit(region,
             dated(region.replica, maps::set(region.replica, "k", {{"f", "1"}}, region.next, stamp())));
    };
    set_field(eu);
    converge();
    run(eu, "L");
    run(us, "D");
    set_field(us);
    run(us, "E");
    converge();
    set_time(1 + kShortMs);
    remove_all_expired(eu);
    expect(life(eu).until_ms == 1 + kLongMs, "the hash has lost the longer TTL");
    set_time(1 + kLongMs);
    remove_all_expired(eu);
    expect(!life(eu).present && inspect(eu.replica, "k", 0).timers.empty(), "the hash is not removed");
    return fault_;
  }

  // The third region receives the EXPIRE before the value, and makes writes that keep a TTL in Redis.
  std::string run_early_ttl(BytesView value, BytesView writes) {
    Region &eu = regions_[0], &us = regions_[1], &ap = regions_[2];
    run(us, value);
    run(eu, "RE");
    merge(ap, updates_.back());
    run(ap, writes);
    converge();
    set_time(1 + kShortMs);
    expect(!life(ap).present, "a write cancels an EXPIRE that has overtaken its value");
    return fault_;
  }

  std::string run_closing(const ClosingStory& story) {
    is_field_ = story.of_field;
    Region &eu = regions_[0], &us = regions_[1], &ap = regions_[2];
    run(eu, story.before);
    converge();
    run(us, story.late);
    const Delta late = updates_.back();
    merge(eu, late);
    run(eu, story.in_eu);
    const Delta expire = updates_.back();
    merge(ap, expire);
    run(ap, story.in_ap);
    const Delta last = updates_.back();
    const bool is_present = life_of(ap.replica, "k").present;
    expect(life(ap).until_ms == kNever, "a TTL outlives a delete or overwrite");
    remove_all_expired(ap);
    merge(us, last);  // The closed timer overtakes the EXPIRE.
    converge();
    expect(end_of_value(us, late) == 1 + kShortMs, "a late value has lost its TTL");
    expect(end_of_value(us, last) == (is_present ? kNever : 0), "a closed timer ends a later value");
    expect(end_of_value(us, expire) == 0, "a value with the dot of a closed timer survives a delete");
    set_time(1 + kShortMs);
    remove_all_expired(eu);
    converge();
    const KeyRows key(us.replica, "k");
    expect(end_of_value(us, late) == 0 && life_of(us.replica, "k").present == is_present,
           "the removal takes the wrong values");
    expect(key.stored(string_row()).timers.empty() && !any_field_ttl(key.stored(field_row("f")).live),
           "a closed timer stays");
    return fault_.empty() ? "" : fault_ + " after " + Bytes(story.in_ap) + "; ";
  }

  // An earlier life of the key still awaits its removal. `before` may give that value an own TTL.
  std::string run_expire_beside_closed(BytesView before, BytesView late) {
    Region &eu = regions_[0], &us = regions_[1], &ap = regions_[2];
    run(us, late);
    merge(eu, updates_.back());
    run(eu, "E");
    merge(us, updates_.back());
    merge(ap, updates_.back());
    set_time(1 + kShortMs);
    run(us, before);
    run(us, late);
    const Delta value = updates_.back();
    for (const Delta& update : updates_) merge(eu, update);
    run(eu, "L");
    merge(ap, updates_.back());
    run(ap, Bytes(late) + "D");
    converge();
    set_time(1 + 2 * kShortMs);
    run(ap, "E");
    expect(end_of_value(ap, value) == 1 + 3 * kShortMs,
           "an EXPIRE beside a closed timer gives the wrong TTL");
    return fault_;
  }

  std::string run_lives(const LivesStory& story) {
    Region* region = &regions_[0];
    std::istringstream steps(story.steps);
    for (std::string step; steps >> step;) {
      if (step == "+")
        set_time(region->replica.time() + kShortMs / 2);
      else if (step == "*")
        converge();
      else if (step[0] == '<')
        merge(*region, updates_.at(std::stoul(step.substr(1))));
      else if (step[0] <= '2')
        region = &regions_[std::stoul(step)];
      else
        run(*region, step);
    }
    converge();
    expect(end_of_value(*region, updates_.at(story.update)) == story.end_ms, "the TTL is wrong");
    set_time(story.end_ms - 1);
    remove_all_expired(*region);
    expect(end_of_value(*region, updates_[story.update]) == story.end_ms, "a removal changes the TTL");
    set_time(story.end_ms);
    remove_all_expired(*region);
    expect(end_of_value(*region, updates_[story.update]) == 0, "an expired value stays");
    return fault_.empty() ? "" : fault_ + " after " + story.steps + "; ";
  }

  std::string run_count_during_clear() {
    run(regions_[0], "S");
    converge();
    run(regions_[0], "gE");
    run(regions_[1], "D");
    MapRows rows;
    Replica sweeping(PartitionId{0}, {{1, 2}, 1}, rows, 0);
    sweeping.set_time(1);
    for (const Delta& update : updates_) sweeping.apply(update);
    expect(KeyRows(sweeping, "k").count_items(RowTag::field) == 1, "a deleted field with a timer is counted");
    return fault_;
  }

  // The hash looks empty in the third region, which lacks the only field that is left.
  std::string run_early_ttl_without_anchor() {
    Region &eu = regions_[0], &us = regions_[1], &ap = regions_[2];
    run(us, "f");
    converge();
    run(us, "g");
    merge(eu, updates_.back());
    run(eu, "EF");
    for (const size_t update : {2U, 3U}) merge(ap, updates_[update]);
    run(ap, "h");
    expect(life(ap).until_ms == kNever, "a new hash has a TTL");
    converge();
    set_time(1 + kShortMs);
    expect(!maps::lives(ap.replica, "k", {"g"})->front().present, "a late field has lost its TTL");
    return fault_;
  }

  // The third region's removal reaches the region of the EXPIRE before the concurrent delete or overwrite.
  std::string run_idle_timer(uint64_t removal_ms) {
    Region &eu = regions_[0], &us = regions_[1], &ap = regions_[2];
    run(us, is_field_ ? "gS" : "S");
    converge();
    run(eu, "E");
    run(us, is_field_ ? "F" : "S");
    for (const Delta& update : updates_) merge(ap, update);
    IdleTimers idle;
    const auto remove_up_to = [&](uint64_t spread_ms) {
      set_time(spread_ms);
      idle.begin(0, spread_ms + 1, spread_ms);
      return commit(ap, remove_expired(ap.replica, "k", ap.next, &idle).delta);
    };
    if (remove_up_to(removal_ms)) merge(eu, updates_.back());
    set_time(1 + kShortMs);
    expect(!life(eu).present, "a removal takes the TTL from a value whose delete is under way");
    converge();
    expect(idle.has_refused() && remove_up_to(kLongMs), "an idle timer stays");
    return fault_;
  }

  // Whatever has arrived, each command has the effect that it has in Redis.
  std::string run_random_ttls() {
    for (int step = 0; step < kSteps && fault_.empty(); ++step) {
      Region& region = regions_[dice_.below(3)];
      if (dice_.chance(1, 8)) set_time(region.replica.time() + kShortMs / 2);
      for (const Delta& update : updates_)
        if (dice_.chance(1, 3)) merge(region, update);
      const Life before = life(region);
      const char command = "SKKKKKELPD"[dice_.below(10)];
      run(region, {&command, 1});
      const Life after = life(region);
      // A value without a TTL may gain that of an EXPIRE which the region has received before the write (G5).
      if (command == 'K' && (before.until_ms != kNever || !has_open_early_timer(region, after.until_ms)))
        expect(after.present && after.until_ms == before.until_ms, "a write changes the TTL");
      if (command == 'S' || command == 'P') expect(after.until_ms == kNever, "a TTL stays");
    }
    converge();
    Region& eu = regions_[0];
    for (int round = 0; round < 4; ++round) {
      set_time(eu.replica.time() + kShortMs);
      const Life before = life(eu);
      remove_all_expired(eu);
      expect(life(eu).present == before.present && life(eu).until_ms == before.until_ms,
             "a removal changes the TTL");
    }
    return fault_;
  }

  // No command is a PERSIST, so a value that an EXPIRE has found must have a TTL for as long as it exists.
  std::string run_random_deletes() {
    // A concurrent write that keeps "no TTL" may extend increments (rule 11), so a run has only one of the
    // two.
    const std::vector<BytesView> of_field{"S",   dice_.chance(1, 2) ? "K" : "I", "g", "D", "[DS]", "[SE]",
                                          "[gE]"},
        of_hash{"f", "g", "h", "D", "[Dg]", "[DfE]", "[fF]"}, of_counter{"I", "I", "D", "[DI]", "[IE]"};
    const std::vector<BytesView>& writes = is_field_ ? of_field : dice_.chance(1, 2) ? of_hash : of_counter;
    std::vector<Delta> found;
    for (int step = 0; step < kSteps / 2; ++step) {
      Region& region = regions_[dice_.below(3)];
      for (const Delta& update : updates_)
        if (dice_.chance(1, 3)) merge(region, update);
      const bool expires = dice_.chance(1, 3);
      run(region, expires ? "E" : writes[dice_.below(writes.size())]);
      for (const Delta& update : updates_)
        if (expires && update.parts.size() == 1 && end_of_value(region, update) == 1 + kShortMs)
          found.push_back(update);
    }
    converge();
    for (const Delta& update : found)
      expect(end_of_value(regions_[0], update) != kNever, "a value has lost its TTL");
    return fault_;
  }

  // All commands move the score in one direction, so no update may move it back.
  std::string run_random_scores(double direction) {
    Region& eu = regions_[0];
    commit(eu, zsets::set(eu.replica, "k", {{"m", 0}}, {}, false, eu.next, stamp())->delta);
    converge();
    for (int step = 0; step < kSteps; ++step) {
      Region& region = regions_[dice_.below(3)];
      const double before = score(region.replica);
      if (dice_.chance(1, 3))
        move_score(region, direction);
      else
        merge(region, updates_[updates_.size() - 1 - dice_.below(std::min<size_t>(5, updates_.size()))]);
      expect(direction * (score(region.replica) - before) >= 0, "a score moves back");
    }
    converge();
    const double shown = score(eu.replica);
    Siblings all = *maps::siblings(eu.replica, "k", "m", RowTag::scored);
    expect(all.values.size() == 1, "bounds are in conflict");
    std::erase_if(all.context.dots, [](const auto& named) { return named.total_started.has_value(); });
    commit(eu, maps::set_with_context(eu.replica, "k", {"m", all.values[0]}, all.context, eu.next, stamp(),
                                      RowTag::scored)
                   ->delta);
    expect(score(eu.replica) == shown, "writing the winning value again changes the score");
    return fault_;
  }

 private:
  static constexpr uint64_t kShortMs = 1'000, kLongMs = 3'000;
  static constexpr int kSteps = 40;

  struct Region {
    explicit Region(uint16_t number) : next{{NodeNumber{number}, 1, 1}, 1} {
      replica.set_origin({.region = RegionId{number}, .regions = 3, .records_basis = true});
    }
    Dot next;
    MapRows rows;
    Replica replica{PartitionId{0}, {{1, 2}, 1}, rows};
  };

  void expect(bool holds, const char* otherwise) {
    if (!holds && fault_.empty()) fault_ = otherwise;
  }
  Hlc stamp() { return {Hlc::from_wall(regions_[0].replica.time()).value + ++stamps_}; }
  void set_time(uint64_t now_ms) {
    for (Region& region : regions_) region.replica.set_time(now_ms);
  }

  static void merge(Region& region, const Delta& update) {
    if (region.replica.ready(update) && !region.replica.clock().covers(update.dots))
      region.replica.apply(update);
  }
  bool commit(Region& region, const std::optional<Delta>& update) {
    if (!update) return false;
    ++region.next.counter;
    merge(region, updates_.emplace_back(*decode_update(encode(*update))));
    return true;
  }
  void converge() {
    for (Region& region : regions_) {
      for (const Delta& update : updates_) merge(region, update);
      expect(region.replica.digest() == regions_[0].replica.digest(), "the regions differ");
    }
  }
  void remove_all_expired(Region& region) {
    while (commit(region, remove_expired(region.replica, "k", region.next).delta)) continue;
  }

  // Nodes do this when all concurrent updates have arrived.
  static void drop_marks(Region& region) {
    const KeyState key(region.replica, "k", KeyState::to_write);
    for (const HeldRow& mark : key.totals()) region.replica.drop_baselines(mark.row_key, mark.old_baselines);
  }

  static Draft draft_of(Region& region) {
    return {region.replica, "k", region.next, DotSharing::within_rows, [](BytesView, bool) { return true; }};
  }
  static Delta dated(Replica& data, Result<Mutation> made) {
    mark_if_emptied(data, made->update());
    date(data, made->update(), {}, false);
    return made->update();
  }

  static double score(Replica& data) { return zsets::scores(data, "k", {"m"})->front().value_or(0); }

  // One update holds up to three increments and bounds.
  void move_score(Region& region, double direction) {
    Draft draft = draft_of(region);
    Replica& data = draft.data();
    data.set_origin(region.replica.origin());
    const zsets::Conditions bound{.only_greater = direction > 0, .only_less = direction < 0};
    double wanted = score(data);
    for (uint64_t left = 1 + dice_.below(3); left > 0; --left) {
      const double amount = direction * static_cast<double>(1 + dice_.below(100));
      wanted += amount;
      draft.apply(
          dated(data, dice_.chance(1, 2)
                          ? zsets::add(data, "k", {"m", amount}, {}, draft.next_dot(), stamp())
                          : zsets::set(data, "k", {{"m", wanted}}, bound, false, draft.next_dot(), stamp())));
    }
    commit(region, draft.update());
    expect(score(region.replica) == wanted, "a command gives another score than in Redis");
  }

  static bool has_open_early_timer(const Region& region, uint64_t until_ms) {
    const KeyRows key(region.replica, "k");
    const auto is_missing = [&](const Dot& dot) { return !key.clock().contains(dot); };
    for (const Row field = key.stored(field_row("f")); const Live& l : field.live)
      if (l.is_field_timer && !l.is_closed_timer() && l.field_until_ms == until_ms &&
          std::ranges::any_of(names_in(l), is_missing))
        return true;
    return std::ranges::any_of(key.stored(string_row()).timers, [&](const Timer& timer) {
      return !timer.is_closed() && timer.until_ms == until_ms && std::ranges::any_of(timer.names, is_missing);
    });
  }

  // Returns the expiry time of the value that the update has written, or 0 if the value is not stored.
  static uint64_t end_of_value(const Region& region, const Delta& update) {
    const KeyRows key(region.replica, "k");
    for (const Part& part : update.parts)
      for (const Row row = key.stored(part.name); const Live& l : row.live)
        if (l.dot == update.dot() && part.name.tag != RowTag::journal && !l.is_field_timer)
          return key.lifetimes().expiry_of(part.name.tag, row, l).until_ms;
    return 0;
  }

  Life life(Region& region) const {
    if (!is_field_) return life_of(region.replica, "k");
    const maps::FieldLife field = maps::lives(region.replica, "k", {"f"})->front();
    return {field.present, field.until_ms};
  }

  std::optional<Delta> update_of(Replica& data, char command, const Dot& dot) {
    if (command == 'E' || command == 'L' || command == 'P') {
      const uint64_t until_ms = command == 'P' ? kNever : data.time() + (command == 'E' ? kShortMs : kLongMs);
      return is_field_ ? maps::expire(data, "k", {"f"}, until_ms, dot, stamp())->delta
                       : set_deadline(data, "k", until_ms, dot, stamp())->delta;
    }
    if (command >= 'f' && command <= 'h')
      return dated(data, maps::set(data, "k", {{Bytes(1, command), "1"}}, dot, stamp()));
    if (command >= 'F' && command <= 'H')
      return dated(data,
                   maps::remove(data, "k", {Bytes(1, static_cast<char>(command - 'F' + 'f'))}, dot, stamp()));
    if (command == 'I')
      return dated(data, is_field_ ? maps::add(data, "k", "f", 1, dot, stamp())
                                   : counters::add(data, "k", 1, dot, stamp()));
    const std::optional<uint64_t> until_ms = command == 'K' ? std::nullopt : std::optional(kNever);
    Result<Mutation> made = command == 'D' ? data.del("k", dot, stamp())
                            : is_field_
                                ? maps::set(data, "k", {{"f", "1"}}, dot, stamp(), RowTag::field, until_ms)
                                : strings::set(data, "k", "1", dot, stamp());
    if (!made->delta) return std::nullopt;
    if (command == 'N') spare_expired(data, made->update());
    date(data, made->update(), until_ms, false);
    if (command == 'K') mark_kept_ttl(data, made->update());
    return made->delta;
  }

  void run(Region& region, BytesView commands) {
    if (const size_t open = commands.find('['); open != 0 && open != BytesView::npos) {
      run(region, commands.substr(0, open));
      commands.remove_prefix(open);
    }
    if (!commands.starts_with('[')) {
      for (const char command : commands)
        if (command == 'R')
          merge(region, updates_.front());
        else
          commit(region, update_of(region.replica, command, region.next));
      return;
    }
    Draft draft = draft_of(region);
    for (const char command : commands.substr(1, commands.find(']') - 1)) {
      draft.data().set_origin(region.replica.origin());
      const Delta write = update_of(draft.data(), command, draft.next_dot()).value_or(Delta());
      if (write.dots.empty()) continue;
      (command == 'D' || (!is_field_ && command == 'K')) ? draft.replace(write) : draft.apply(write);
    }
    commit(region, draft.update());
    run(region, commands.substr(commands.find(']') + 1));
  }

  Prng dice_;
  bool is_field_;
  std::deque<Region> regions_;
  std::vector<Delta> updates_;
  uint64_t stamps_ = 0;
  std::string fault_;
};

std::string run_overtaking_stories() {
  constexpr uint64_t kOfKey = 1, kOfField = 2;
  std::string faults =
      MergeHistory(kOfKey).run_early_ttl("f", "g") + MergeHistory(kOfKey).run_early_ttl_without_anchor() +
      MergeHistory(kOfField).run_idle_timer(500) + MergeHistory(kOfField).run_count_during_clear();
  for (const uint64_t kind : {kOfKey, kOfField}) {
    faults += MergeHistory(kind).run_idle_timer(1'001);
    for (const BytesView value : {"S", "I"})
      for (const BytesView writes : {"I", "KK", "[KK]"})
        faults += MergeHistory(kind).run_early_ttl(value, writes);
  }
  for (const ClosingStory& story : kClosingStories) faults += MergeHistory(kOfKey).run_closing(story);
  for (const BytesView late : {"g", "I"})
    faults += MergeHistory(kOfKey).run_expire_beside_closed("", late) +
              MergeHistory(kOfKey).run_expire_beside_closed(Bytes(late) + "E", late);
  for (const LivesStory& story : kLivesStories) faults += MergeHistory(kOfKey).run_lives(story);
  return faults;
}

}  // namespace

std::string run_merge_history(uint64_t seed) {
  MergeHistory history(seed);
  if (seed == 1) return history.run_two_ttls() + run_overtaking_stories();
  if (const uint64_t story = seed / 2 - 1; story < kFirstTtlStories.size())
    return history.run_first_ttl(kFirstTtlStories.at(story));
  if (const uint64_t story = seed - 2 * (kFirstTtlStories.size() + 1); story < kHashTtlStories.size())
    return history.run_hash_ttl(kHashTtlStories.at(story));
  if (seed % 4 < 2)
    if (std::string fault = MergeHistory(seed).run_random_deletes(); !fault.empty()) return fault;
  return seed % 4 < 2 ? history.run_random_ttls() : history.run_random_scores(seed % 2 == 0 ? 1 : -1);
}

}  // namespace atolldb::crdt
