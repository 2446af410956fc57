#include "crdt/causality/dot_set.h"

#include <algorithm>
#include <optional>

#include "crdt/base/int128.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kScannedMax = 8;  // A set with more entries is searched by bisection.

using Interval = DotSet::Interval;
using Entry = DotSet::Entry;
using Spans =
    DotSet::Intervals;  // sorted, disjoint, not adjacent: an entry with its base as a first interval

Spans spans_of(const Entry& entry) {
  Spans out;
  out.reserve(entry.above.size() + (entry.base > 0 ? 1 : 0));
  if (entry.base > 0) out.push_back({1, entry.base});
  for (const Interval& span : entry.above) out.push_back(span);
  return out;
}

void assign(Entry& entry, Spans spans) {
  entry.base = 0;
  if (!spans.empty() && spans.front().first == 1) {
    entry.base = spans.front().last;
    spans.erase(spans.begin());
  }
  entry.above = std::move(spans);
}

Spans unite(const Spans& a, const Spans& b) {
  Spans out;
  auto i = a.begin(), j = b.begin();
  while (i != a.end() || j != b.end()) {
    const bool left = j == b.end() || (i != a.end() && i->first <= j->first);
    const Interval next = left ? *i++ : *j++;
    if (!out.empty() && next.first <= out.back().last + 1)
      out.back().last = std::max(out.back().last, next.last);
    else
      out.push_back(next);
  }
  return out;
}

Spans common(const Spans& a, const Spans& b) {
  Spans out;
  for (auto i = a.begin(), j = b.begin(); i != a.end() && j != b.end();) {
    const Interval both{std::max(i->first, j->first), std::min(i->last, j->last)};
    if (both.first <= both.last) out.push_back(both);
    (i->last < j->last) ? ++i : ++j;
  }
  return out;
}

Spans without(const Spans& a, const Spans& b) {
  Spans out;
  auto j = b.begin();
  for (Interval rest : a) {
    while (j != b.end() && j->last < rest.first) ++j;
    for (auto k = j; k != b.end() && k->first <= rest.last; ++k) {
      if (k->first > rest.first) out.push_back({rest.first, k->first - 1});
      rest.first = k->last + 1;
    }
    if (rest.first <= rest.last) out.push_back(rest);
  }
  return out;
}

bool has(const Entry& entry, uint64_t counter) {
  if (counter <= entry.base) return counter > 0;
  const auto it = std::lower_bound(entry.above.begin(), entry.above.end(), counter,
                                   [](const Interval& i, uint64_t c) { return i.last < c; });
  return it != entry.above.end() && it->first <= counter;
}

// base + 1 is never in, so a longer prefix is never covered.
bool covers_entry(const Entry& a, const Entry& b) {
  if (b.base > a.base) return false;
  auto i = a.above.begin();
  for (const Interval& want : b.above) {
    if (want.last <= a.base) continue;
    while (i != a.above.end() && i->last < want.first) ++i;
    if (i == a.above.end() || i->first > want.first || i->last < want.last) return false;
  }
  return true;
}

// Most entries are one run of counters, and the next functions combine such entries without allocating.
std::optional<Interval> only_span(const Entry& entry) {
  if (entry.above.size() != (entry.base == 0 ? 1U : 0U)) return std::nullopt;
  return entry.base == 0 ? entry.above.front() : Interval{1, entry.base};
}

// The span may be empty.
void assign_span(Entry& entry, const Interval& span) {
  entry.above.clear();
  entry.base = span.first == 1 ? span.last : 0;
  if (span.first > 1 && span.first <= span.last) entry.above.push_back(span);
}

// In these two functions, `out` may be `a`.
void assign_common(Entry& out, const Entry& a, const Entry& b) {
  const std::optional<Interval> x = only_span(a), y = only_span(b);
  if (!x || !y) return assign(out, common(spans_of(a), spans_of(b)));
  assign_span(out, {std::max(x->first, y->first), std::min(x->last, y->last)});
}

void assign_without(Entry& out, const Entry& a, const Entry& b) {
  const std::optional<Interval> x = only_span(a), y = only_span(b);
  if (!x || !y || y->first > x->first) return assign(out, without(spans_of(a), spans_of(b)));
  assign_span(out, {std::max(x->first, y->last + 1), x->last});
}

void insert_span(Entry& entry, uint64_t first, uint64_t last) {
  if (entry.above.empty() && first <= entry.base + 1) {
    entry.base = std::max(entry.base, last);
    return;
  }
  if (first > entry.last() + 1) {
    entry.above.push_back({first, last});
    return;
  }
  if (!entry.above.empty() && first >= entry.above.back().first) {
    entry.above.back().last = std::max(entry.above.back().last, last);
    return;
  }
  if (has(entry, first) && first == last) return;
  assign(entry, unite(spans_of(entry), {Interval{first, last}}));
}

void join_entry(Entry& a, const Entry& b) {
  if (a.above.empty() && b.above.empty())
    a.base = std::max(a.base, b.base);
  else if (b.base == 0 && b.above.size() == 1)  // mostly one dot
    insert_span(a, b.above.front().first, b.above.front().last);
  else if (!covers_entry(a, b))
    assign(a, unite(spans_of(a), spans_of(b)));
}

// Returns the first entry whose actor is not below `actor`. Most sets have a few entries that are not in the
// cache. A scan fetches those at once, while each step of a binary search would wait for its own cache miss.
template <typename Entries>
auto lower(Entries& entries, const Actor& actor) {
  if (entries.size() > kScannedMax) return std::ranges::lower_bound(entries, actor, {}, &Entry::actor);
  return entries.begin() +
         std::ranges::count_if(entries, [&](const Entry& one) { return one.actor < actor; });
}

// Requires: the entry's actor is not below `actor`.
bool reaches_down_to(const Entry& entry, const Actor& actor) {
  return entry.width != 0 && entry.actor.node == actor.node &&
         rank_of(entry.actor) - rank_of(actor) <= entry.width;
}

bool is_endless(const Interval& span) { return span.last == kDotCounterMax && span.first < span.last; }

// -- Sets with ranges

enum class Combined : uint8_t { either, both, first_only };

// Sets the counters of `out`. An entry without counters stands for an actor that a set lacks.
void combine_counters(const Entry& a, const Entry& b, Combined how, Entry& out) {
  const bool are_prefixes = a.above.empty() && b.above.empty();
  switch (how) {
    case Combined::either:
      if (!are_prefixes) return assign(out, unite(spans_of(a), spans_of(b)));
      out.base = std::max(a.base, b.base);
      return;
    case Combined::both:
      if (!are_prefixes) return assign_common(out, a, b);
      out.base = std::min(a.base, b.base);
      return;
    case Combined::first_only:
      if (!covers_entry(b, a)) assign_without(out, a, b);
      return;
  }
}

// Neighbouring actors with all their counters become one range.
void append_joined(DotSet::Entries& entries, Entry&& entry) {
  Entry* const before = entries.empty() ? nullptr : &entries.back();
  if (before == nullptr || before->base != kDotCounterMax || entry.base != kDotCounterMax ||
      before->actor.node != entry.actor.node || rank_of(before->actor) + 1 != rank_of(entry.first_actor()))
    return entries.push_back(std::move(entry));
  before->width += entry.width + 1;
  before->actor = entry.actor;
}

// The position of an actor among the actors of all nodes.
Uint128 position_of(const Actor& actor) { return Uint128{raw(actor.node)} << 64 | rank_of(actor); }

// Sweeps over all actors, in stretches within which neither set changes.
DotSet::Entries combine(const DotSet::Entries& a, const DotSet::Entries& b, Combined how) {
  constexpr Uint128 kEnd = ~Uint128{0};
  const Entry none;
  DotSet::Entries out;
  Uint128 from = 0;
  for (auto i = a.begin(), j = b.begin(); i != a.end() || j != b.end();) {
    const Uint128 next_a = i == a.end() ? kEnd : std::max(from, position_of(i->actor) - i->width);
    const Uint128 next_b = j == b.end() ? kEnd : std::max(from, position_of(j->actor) - j->width);
    const bool in_a = next_a <= next_b, in_b = next_b <= next_a;
    const Uint128 last =
        std::min(in_a ? position_of(i->actor) : next_a - 1, in_b ? position_of(j->actor) : next_b - 1);
    Entry entry;
    entry.actor = actor_of_rank((in_a ? i : j)->actor.node, static_cast<uint64_t>(last));
    entry.width = static_cast<uint64_t>(last - std::min(next_a, next_b));
    combine_counters(in_a ? *i : none, in_b ? *j : none, how, entry);
    if (in_a && i->actor == entry.actor) ++i;
    if (in_b && j->actor == entry.actor) ++j;
    from = last + 1;
    if (entry.last() == 0) continue;
    if (out.empty()) out.reserve(std::max(a.size(), b.size()));
    append_joined(out, std::move(entry));
  }
  // A floor may have replaced hundreds of entries, and the set may live as long as the process.
  constexpr size_t kSpareEntriesMax = 8;
  if (out.capacity() > 2 * out.size() + kSpareEntriesMax) out.shrink_to_fit();
  return out;
}

}  // namespace

bool DotSet::has_ranges() const {
  return std::ranges::any_of(entries_, [](const Entry& entry) { return entry.width != 0; });
}

[[gnu::flatten]] const Entry* DotSet::find(const Actor& actor) const {
  if (entries_.size() == 1 && entries_.front().actor == actor) return entries_.begin();
  const auto it = lower(entries_, actor);
  return it != entries_.end() && (it->actor == actor || reaches_down_to(*it, actor)) ? &*it : nullptr;
}

[[gnu::flatten]] bool DotSet::contains(const Dot& dot) const {
  const Entry* entry = find(dot.actor);
  return entry != nullptr && has(*entry, dot.counter);
}

bool DotSet::covers(const DotSet& other) const {
  auto i = entries_.begin();
  for (const Entry& want : other.entries_) {
    while (i != entries_.end() && i->actor < want.actor) ++i;
    if (i == entries_.end() || (i->actor != want.actor && !reaches_down_to(*i, want.actor))) return false;
    if (!covers_entry(*i, want)) return false;
    if (want.width != 0 && !reaches_down_to(*i, want.first_actor()))  // Several entries may cover the range.
      return combine(other.entries_, entries_, Combined::first_only).empty();
  }
  return true;
}

bool DotSet::intersects(const DotSet& other) const {
  if (has_ranges() || other.has_ranges()) return !combine(entries_, other.entries_, Combined::both).empty();
  for (auto i = entries_.begin(), j = other.entries_.begin();
       i != entries_.end() && j != other.entries_.end();) {
    if (i->actor < j->actor) {
      ++i;
    } else if (j->actor < i->actor) {
      ++j;
    } else {
      if (i->base > 0 && j->base > 0) return true;
      if (!common(spans_of(*i), spans_of(*j)).empty()) return true;
      ++i, ++j;
    }
  }
  return false;
}

// Most dots continue the prefix of an actor in a small set.
void DotSet::insert(const Dot& dot) {
  if (entries_.size() <= kScannedMax && dot.counter <= kDotCounterMax)
    for (Entry& entry : entries_)
      if (entry.base + 1 == dot.counter && entry.actor == dot.actor && entry.above.empty()) {
        entry.base = dot.counter;
        return;
      }
  insert(dot.actor, dot.counter, dot.counter);
}

[[gnu::flatten]] void DotSet::insert(const Actor& actor, uint64_t first, uint64_t last) {
  ensure(first >= 1 && first <= last && last <= kDotCounterMax, "counters run from 1 to kDotCounterMax");
  auto it = lower(entries_, actor);
  if (it == entries_.end() || (it->actor != actor && !reaches_down_to(*it, actor)))
    it = entries_.insert(it, Entry{actor, 0, {}});
  insert_span(*it, first, last);
}

void DotSet::erase(const Dot& dot) {
  const Entry* entry = find(dot.actor);
  if (entry == nullptr || !has(*entry, dot.counter)) return;
  const auto it = entries_.begin() + (entry - &*entries_.begin());
  if (it->width != 0) {
    DotSet one;
    one.insert(dot);
    return subtract(one);
  }
  // A replication backlog erases its oldest dot for each update.
  if (it->above.empty() || dot.counter != it->above.front().first)
    assign(*it, without(spans_of(*it), {Interval{dot.counter, dot.counter}}));
  else if (dot.counter < it->above.front().last)
    ++it->above.front().first;
  else
    it->above.erase(it->above.begin());
  if (it->base == 0 && it->above.empty()) entries_.erase(it);
}

// Mostly this set has an entry for each of the other set's actors, and changes in place.
void DotSet::join(const DotSet& other) {
  auto i = entries_.begin();
  for (const Entry& more : other.entries_) {
    while (i != entries_.end() && i->actor < more.actor) ++i;
    if (i == entries_.end() || i->actor != more.actor || more.width > i->width) return join_by_merging(other);
    join_entry(*i, more);
  }
}

void DotSet::join_by_merging(const DotSet& other) {
  if (entries_.empty()) {
    entries_ = other.entries_;
  } else if (has_ranges() || other.has_ranges()) {
    entries_ = combine(entries_, other.entries_, Combined::either);
  } else {
    DotSet::Entries out;
    out.reserve(entries_.size() + other.entries_.size());
    auto i = entries_.begin();
    for (const Entry& more : other.entries_) {
      while (i != entries_.end() && i->actor < more.actor) out.push_back(std::move(*i++));
      if (i == entries_.end() || i->actor != more.actor) {
        out.push_back(more);
        continue;
      }
      join_entry(*i, more);
      out.push_back(std::move(*i++));
    }
    std::move(i, entries_.end(), std::back_inserter(out));
    entries_ = std::move(out);
  }
}

void DotSet::subtract(const DotSet& other) {
  if (entries_.empty() || other.entries_.empty()) return;
  if (has_ranges() || other.has_ranges()) {
    entries_ = combine(entries_, other.entries_, Combined::first_only);
    return;
  }
  auto j = other.entries_.begin();
  entries_.erase_if([&](Entry& entry) {
    while (j != other.entries_.end() && j->actor < entry.actor) ++j;
    if (j == other.entries_.end() || j->actor != entry.actor) return false;
    if (covers_entry(*j, entry)) return true;
    assign_without(entry, entry, *j);
    return false;
  });
}

void DotSet::intersect(const DotSet& other) {
  if (has_ranges() || other.has_ranges()) {
    entries_ = combine(entries_, other.entries_, Combined::both);
    return;
  }
  auto j = other.entries_.begin();
  entries_.erase_if([&](Entry& entry) {
    while (j != other.entries_.end() && j->actor < entry.actor) ++j;
    if (j == other.entries_.end() || j->actor != entry.actor) return true;
    if (covers_entry(*j, entry)) return false;
    assign_common(entry, entry, *j);
    return entry.base == 0 && entry.above.empty();
  });
}

uint64_t DotSet::last_of(const Actor& actor) const {
  const Entry* entry = find(actor);
  return entry == nullptr ? 0 : entry->last();
}

uint64_t DotSet::size() const {
  uint64_t total = 0;
  const auto add = [&total](uint64_t n) { total = total > UINT64_MAX - n ? UINT64_MAX : total + n; };
  for (const Entry& entry : entries_) {
    if (!is_endless({1, entry.base})) add(entry.base);
    for (const Interval& i : entry.above)
      if (!is_endless(i)) add(i.last - i.first + 1);
  }
  return total;
}

bool DotSet::is_one_dot() const {
  if (entries_.size() != 1) return false;
  const Entry& entry = entries_.front();
  if (entry.above.empty()) return entry.base == 1;
  return entry.base == 0 && entry.above.front().first == entry.above.back().last;
}

void DotSet::each(const std::function<bool(const Dot&)>& visit) const {
  for (const Entry& entry : entries_)
    for (size_t i = 0; i <= entry.above.size(); ++i) {
      const Interval span = i == 0 ? Interval{1, entry.base} : entry.above[i - 1];
      for (uint64_t counter = span.first; counter <= span.last && !is_endless(span); ++counter)
        if (!visit({entry.actor, counter})) return;
    }
}

DotSet join(DotSet a, const DotSet& b) {
  a.join(b);
  return a;
}

DotSet minus(DotSet a, const DotSet& b) {
  a.subtract(b);
  return a;
}

}  // namespace atolldb::crdt
