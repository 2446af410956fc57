#include "crdt/rows/lifetimes.h"

#include <algorithm>
#include <optional>

#include "crdt/base/canary.h"

namespace atolldb::crdt {

namespace {

// Whether a value had not expired by then. What was given later is about another life of the key.
bool lived_at(Hlc stamp, const Live& l) { return l.until_ms == kNever || stamp < Hlc::from_wall(l.until_ms); }

bool names(const Timer& timer, const Dot& dot) { return std::ranges::binary_search(timer.names, dot); }

// The latest of the deadlines that were given at the same time stands.
void give(std::optional<uint64_t>& given, uint64_t until_ms) {
  given = std::max(given.value_or(0), until_ms);
}

}  // namespace

bool timers_outlive_writes() { return canary(Canary::timer_outlives_write); }

Lifetimes::Lifetimes(const Row& string, uint64_t now_ms) : now_ms_(now_ms), timers_(string.timers) {
  for (const Live& l : string.live) {
    const auto names_it = [&](const Timer& timer) { return names(timer, l.dot); };
    if (l.timed && std::ranges::none_of(string.timers, names_it))
      timers_.push_back({l.dot, l.hlc, l.until_ms, false, {l.dot}});
  }
  if (timers_.empty()) return;
  for (const Live& l : string.live) siblings_.push_back({l.dot, l.hlc, l.until_ms});
}

uint64_t Lifetimes::deadline_of(RowTag tag, const Live& l) const {
  if (timers_.empty() || tag == RowTag::journal) return l.until_ms;
  std::optional<uint64_t> given;
  if (tag == RowTag::string) {
    for (const Timer& timer : timers_)
      if (names(timer, l.dot)) give(given, timer.until_ms);
    return given.value_or(l.until_ms);
  }
  const auto applies = [&](const Timer& timer) {
    return timer.of_items == is_item(tag) && lived_at(timer.since, l);
  };
  const auto is_about = [&](const Timer& timer, const Sibling& sibling) {
    return lived_at(sibling.hlc, l) && names(timer, sibling.dot);
  };
  bool by_string = false;
  for (const Timer& timer : timers_) {
    if (!applies(timer)) continue;
    if (timer.names.empty()) {
      give(given, timer.until_ms);
    } else if (std::ranges::any_of(siblings_, [&](const Sibling& one) { return is_about(timer, one); })) {
      give(given, timer.until_ms);
      by_string = true;
    }
  }
  if (!given || is_item(tag) || (!by_string && timers_outlive_writes())) return given.value_or(l.until_ms);
  // A total lasts as long as a sibling that no timer had seen, but no longer than by itself. Otherwise the
  // EXPIRE of a counter would take increments from a concurrent SET for which TTL answers no deadline.
  for (const Sibling& one : siblings_) {
    const bool named = std::ranges::any_of(
        timers_, [&](const Timer& timer) { return applies(timer) && names(timer, one.dot); });
    if (!named && lived_at(one.hlc, l)) give(given, std::min(one.until_ms, l.until_ms));
  }
  return *given;
}

std::optional<uint64_t> Lifetimes::of_items() const {
  std::optional<uint64_t> given;
  for (const Timer& timer : timers_)
    if (timer.of_items) give(given, timer.until_ms);
  return given;
}

bool Lifetimes::items_are_over() const {
  const std::optional<uint64_t> given = of_items();
  return given && *given <= now_ms_;
}

void Lifetimes::note_passed(uint64_t until_ms) { passed_ = std::max(passed_, until_ms); }

bool Lifetimes::strip(const RowName& name, Row& row, const DotSet& clock) {
  bool changed = !row.timers.empty() || std::ranges::any_of(row.live, &Live::timed);
  const auto note_seen = [&](const Dot& dot) {
    if (!clock.contains(dot)) row.context.insert(dot);
  };
  for (const Timer& timer : row.timers) note_seen(timer.dot);
  row.timers.clear();
  for (Live& l : row.live) l.until_ms = deadline_of(name.tag, l);
  const auto has_expired = [&](const Live& l) {
    if (l.until_ms > now_ms_) return false;
    note_passed(l.until_ms);
    const Baseline observed{l.dot.counter, l.sum};
    if (!l.is_total())
      note_seen(l.dot);
    else if (is_item(name.tag))
      join_baseline(row.baselines, l.dot.actor, observed);
    else
      row.baseline = later(row.baseline, observed);
    return changed = true;
  };
  std::erase_if(row.live, has_expired);
  if (row.live.empty()) row.subject.clear();
  return changed;
}

}  // namespace atolldb::crdt
