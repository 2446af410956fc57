#include "crdt/deltas/delta.h"

#include <algorithm>
#include <span>

#include "crdt/deltas/delta_codec.h"
#include "crdt/rows/extent_ids.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

// Which contexts of the two deltas a merged part speaks of, so that parts that shared one share one again.
class Contexts {
 public:
  Contexts(const Delta& first, const Delta& second) : first_(first), second_(second) {}

  uint32_t of(uint32_t a, uint32_t b) {
    if (a == Part::kNoContext && b == Part::kNoContext) return Part::kNoContext;
    for (const Joined& j : joined_)
      if (j.a == a && j.b == b) return j.index;
    DotSet set;
    if (a != Part::kNoContext) set = first_.contexts.at(a);
    if (b != Part::kNoContext) set.join(second_.contexts.at(b));
    const auto same = std::find(sets.begin(), sets.end(), set);
    const auto index = static_cast<uint32_t>(same - sets.begin());
    if (same == sets.end()) sets.push_back(std::move(set));
    joined_.push_back({a, b, index});
    return index;
  }

  std::vector<DotSet> sets;

 private:
  struct Joined {
    uint32_t a, b, index;
  };
  const Delta& first_;
  const Delta& second_;
  std::vector<Joined> joined_;
};

bool has_seen(const Delta& delta, const Part& part, const Dot& dot) {
  return part.extra.contains(dot) ||
         (part.context != Part::kNoContext && delta.contexts[part.context].contains(dot));
}

// Live in the one and not void in the other. A value is kept over a mere name of it.
void keep_live(const Part& from, const Delta& other, const Part& part, std::vector<Live>& live) {
  for (const Live& l : from.live) {
    if (has_seen(other, part, l.dot) && find(part.live, l.dot) == nullptr) continue;
    const auto held = std::find_if(live.begin(), live.end(), [&](const Live& h) { return h.dot == l.dot; });
    if (held == live.end())
      insert_sorted(live, l);
    else if (held->standing || l.overrides(*held))
      *held = l;
  }
}

// Keeps timers by the same rule as live dots.
void keep_timers(const Part& from, const Delta& other, const Part& part, std::vector<Timer>& timers) {
  for (const Timer& timer : from.timers) {
    const bool stands = find(part.live, timer.dot) != nullptr || find(part.timers, timer.dot) != nullptr;
    if (!stands && has_seen(other, part, timer.dot)) continue;
    if (const auto held = std::ranges::find(timers, timer.dot, &Timer::dot); held == timers.end())
      insert_sorted(timers, timer);
    else if (timer.is_closed())
      *held = timer;
  }
}

Part coalesce_parts(const Delta& first, const Part& p, const Delta& second, const Part& q, Contexts& contexts,
                    const DotSet& dots) {
  ensure(p.fences.empty() && q.fences.empty(), "deltas are coalesced before they get their fences");
  Part out;
  out.name = p.name;
  keep_live(p, second, q, out.live);
  keep_live(q, first, p, out.live);
  keep_timers(p, second, q, out.timers);
  keep_timers(q, first, p, out.timers);
  if (!out.timers.empty())
    std::erase_if(out.live, [&](const Live& l) { return find(out.timers, l.dot) != nullptr; });
  row_type(p.name.tag).coalesce(p, q, dots, out);
  if (!out.live.empty()) out.subject = p.subject.empty() ? q.subject : p.subject;
  out.context = contexts.of(p.context, q.context);
  out.extra = join(p.extra, q.extra);
  return out;
}

bool adds_record(const Part& part) { return part.name.tag == RowTag::journal && !part.live.empty(); }

}  // namespace

void let_stand(Part& part, const Dot& dot) {
  if (find(part.live, dot) == nullptr) insert_sorted(part.live, {.dot = dot, .standing = true});
}

void give_values_final_dot(Part& part, const Dot& first, const Dot& dot) {
  const auto is_provisional = [&](const Dot& d) {
    return d.actor == first.actor && d.counter >= first.counter;
  };
  for (Live& l : part.live) {
    if (!is_provisional(l.dot)) continue;
    l.dot = dot;
    l.started = std::min(l.started, dot.counter);
    for (BasisWrite& earlier : l.basis)
      if (is_provisional(earlier.dot)) earlier.dot = dot;
    if (part.name.tag != RowTag::scored) std::erase(l.basis, BasisWrite{dot});
  }
}

void sort_parts(std::vector<Part>& parts) {
  constexpr size_t kManyParts = 256;
  const auto by_name = [](const Part& a, const Part& b) { return a.name < b.name; };
  if (parts.size() >= kManyParts) {
    // A clear lists its items in order and its header last, which is a worst case for std::sort().
    const auto is_of_item = [](const Part& part) { return is_item(part.name.tag); };
    std::rotate(parts.begin(), std::find_if(parts.rbegin(), parts.rend(), is_of_item).base(), parts.end());
    std::sort(parts.begin(), std::ranges::find_if(parts, is_of_item), by_name);
    if (std::ranges::is_sorted(parts, by_name)) return;
  }
  std::sort(parts.begin(), parts.end(), by_name);
}

Part* find_part(Delta& delta, const RowName& name) {
  const auto at = std::ranges::find(delta.parts, name, &Part::name);
  return at == delta.parts.end() ? nullptr : &*at;
}

Dot Delta::dot() const {
  ensure(dots.is_one_dot(), "a coalesced delta has no dot of its own");
  const DotSet::Entry& entry = dots.entries().front();
  return {entry.actor, entry.last()};
}

bool Delta::has_key(KeyView wanted) const {
  return key == wanted || std::ranges::binary_search(more, wanted, KeyLess(), &Section::key);
}

std::vector<Key> Delta::more_keys() const {
  std::vector<Key> keys;
  keys.reserve(more.size());
  for (const Section& one : more) keys.push_back(one.key);
  return keys;
}

Delta join_sections(std::vector<Delta>&& of_keys) {
  ensure(!of_keys.empty(), "an update has a key");
  std::ranges::sort(of_keys, KeyLess(), &Delta::key);
  Delta out = std::move(of_keys.front());
  out.more.reserve(of_keys.size() - 1);
  std::vector<uint32_t> indexes;
  for (Delta& one : std::span(of_keys).subspan(1)) {
    ensure(one.dots == out.dots && one.more_elements.empty() && out.more_elements.empty() && one.more.empty(),
           "only whole deltas of one update are joined");
    ensure(one.key.database() == out.key.database() && one.key != out.section(out.more.size()).key,
           "the sections of an update have different keys of one database");
    indexes.clear();
    for (DotSet& context : one.contexts) {
      const auto same = std::ranges::find(out.contexts, context);
      indexes.push_back(static_cast<uint32_t>(same - out.contexts.begin()));
      if (same == out.contexts.end()) out.contexts.push_back(std::move(context));
    }
    for (Part& part : one.parts)
      if (part.context != Part::kNoContext) part.context = indexes.at(part.context);
    for (PackedItems& block : one.packed) {
      block.section = 1 + out.more.size();
      block.context = indexes.at(block.context);
      out.packed.push_back(std::move(block));
    }
    out.omitted += one.omitted;
    out.after.join(one.after);
    out.more.push_back({std::move(one.key), std::move(one.parts)});
  }
  return out;
}

Delta coalesce(const Delta& first, const Delta& second) {
  ensure(first.omitted + second.omitted == 0, "outlines are not coalesced");
  ensure(!first.fold && !second.fold, "folds are not coalesced");
  ensure(first.key == second.key && first.more.empty() && second.more.empty(),
         "only deltas of one key are coalesced");
  Delta out;
  out.key = first.key;
  out.dots = join(first.dots, second.dots);
  Contexts contexts(first, second);
  auto p = first.parts.begin(), q = second.parts.begin();
  while (p != first.parts.end() || q != second.parts.end()) {
    if (q == second.parts.end() || (p != first.parts.end() && p->name < q->name)) {
      out.parts.emplace_back(*p).context = contexts.of(p->context, Part::kNoContext);
      ++p;
    } else if (p == first.parts.end() || q->name < p->name) {
      out.parts.emplace_back(*q).context = contexts.of(Part::kNoContext, q->context);
      ++q;
    } else {
      out.parts.push_back(coalesce_parts(first, *p, second, *q, contexts, out.dots));
      ++p, ++q;
    }
  }
  out.contexts = std::move(contexts.sets);
  out.after = join(first.after, second.after);
  out.after.subtract(out.dots);
  return out;
}

bool journals(const Delta& delta) { return delta.any_part(adds_record); }
bool journals(const std::vector<Part>& parts) { return std::ranges::any_of(parts, adds_record); }

bool only_removes(const Delta& delta) {
  return !delta.any_part([](const Part& part) {
    const auto adds = [&part](const Live& l) { return l.is_added() && !records_removal(part.name, l); };
    return part.name.tag != RowTag::journal && (part.adds_timer() || std::ranges::any_of(part.live, adds));
  });
}

}  // namespace atolldb::crdt
