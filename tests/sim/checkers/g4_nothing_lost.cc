// G4: every acknowledged set and sadd is visible or a listed sibling in the end, or was superseded by an
// update whose coordinator showed it or which wrote it back, or stands in the conflict journal.

#include <algorithm>

#include "crdt/types/sets/sets.h"
#include "tests/sim/checkers/checker.h"
#include "tests/sim/field_key.h"

namespace atolldb::sim {

namespace {

bool contains(const std::vector<HeldKey::Held>& held, const Dot& dot) {
  return std::any_of(held.begin(), held.end(), [&](const HeldKey::Held& h) { return h.dot == dot; });
}

// It stands, and is held.
void check_standing(const Evidence& e, const Judge& judge, const Bytes& key, const HeldKey& held,
                    Verdict& verdict) {
  const KeyState state = judge.state(key, e.had[raw(e.partition_of(key))]);
  for (const Update* sibling : state.siblings)
    if (!contains(held.siblings, sibling->dot))
      verdict.fail("the set " + to_string(sibling->dot) + " of " + key + " ('" +
                       sibling->value.substr(0, 20) +
                       "') is gone, and nothing that the replicas have supersedes it",
                   {key});
  const bool all_listed = held.elements.size() == held.element_count;
  for (const auto& [row, adds] : state.elements) {
    const auto listed =
        std::find_if(held.elements.begin(), held.elements.end(),
                     [&, id = row](const auto& item) { return crdt::element_row(item.first).id == id; });
    for (const Update* add : adds)
      if (listed == held.elements.end()
              ? all_listed
              : std::find(listed->second.begin(), listed->second.end(), add->dot) == listed->second.end())
        verdict.fail("an element of " + key + " that " + to_string(add->dot) +
                         " added is gone, and nothing that the replicas have removes it",
                     {key});
  }
  if (state.elements.size() != held.element_count && !all_listed)
    verdict.fail(key + " has " + std::to_string(held.element_count) + " elements, and its updates make " +
                     std::to_string(state.elements.size()),
                 {key});
}

// The first update in the end state that had seen `update`, or nullptr.
const Update* successor(const Evidence& e, const Update& update) {
  const auto& had = e.had[raw(update.partition)];
  for (const uint32_t index : e.facts.of_key(update.key)) {
    const Update& next = e.facts.updates()[index];
    if (had.contains(next.dot) && next.saw(crdt::string_row(), update)) return &next;
  }
  return nullptr;
}

// Whether `update` overwrote anything: it is in the end state, or a successor is. A write that nobody has
// answered may go with its coordinator's disk after it was overwritten in turn.
bool took_effect(const Evidence& e, const Update& update) {
  return e.had[raw(update.partition)].contains(update.dot) || successor(e, update) != nullptr;
}

// Whether the record that `update` made is gone with every region that had it: its own, and another one that
// overwrote it before the rest could fetch it. A region's own successor waits for the record instead.
bool record_burnt(const Evidence& e, const Update& update) {
  if (!e.is_lost(update.region) || e.had[raw(update.partition)].contains(update.dot)) return false;
  const Update* next = successor(e, update);
  return next == nullptr || (next->region != update.region && e.is_lost(next->region));
}

// A value that shares its dot with a total is journalled under an actor id that differs in the last bit.
bool is_journalled(const Update& set, const HeldKey& held) {
  Dot beside_total = set.dot;
  if (set.followers > 0) beside_total.actor.random ^= 1;
  return std::ranges::any_of(held.journal, [&](const HeldKey::Held& record) {
    return (record.dot == set.dot || record.dot == beside_total) && set.value.starts_with(record.value);
  });
}

// A string that equals the winning value needs no record. A field of a hash still needs one.
bool was_value_shown(const Evidence& e, const Judge& judge, const Update& set, const Update& by) {
  if (judge.was_shown(set, by)) return true;
  return !is_field_key(set.key) && std::ranges::any_of(e.facts.of_key(set.key), [&](uint32_t index) {
    const Update& other = e.facts.updates()[index];
    return other.kind == UpdateKind::set && other.value == set.value && judge.was_shown(other, by);
  });
}

// It was overwritten by one that had been shown it, or there is a record.
bool overwritten_seen(const Evidence& e, const Judge& judge, const Update& set, const HeldKey& held) {
  if (is_journalled(set, held)) return true;
  for (const uint32_t index : e.facts.of_key(set.key)) {
    if (index < set.index) continue;  // it cannot have seen it
    const Update& by = e.facts.updates()[index];
    if ((by.kind != UpdateKind::set && by.kind != UpdateKind::del) || !by.saw(crdt::string_row(), set))
      continue;
    const bool restored = by.kind == UpdateKind::set && by.value == set.value;
    if (record_burnt(e, by) || (took_effect(e, by) && (restored || was_value_shown(e, judge, set, by))))
      return true;
  }
  return false;
}

}  // namespace

Verdict check_nothing_lost(const Evidence& e) {
  Verdict verdict{"G4"};
  if (!e.converged) return verdict;
  const Judge judge(e.facts);
  for (const auto& [key, held] : e.held) check_standing(e, judge, key, held, verdict);
  for (const Operation& o : e.history) {
    if (!o.done() || o.update < 0) continue;
    if (o.op == region::Op::sadd) ++verdict.judged;
    if (o.op != region::Op::set && o.op != region::Op::restore) continue;
    const Update& set = e.facts.updates()[static_cast<size_t>(o.update)];
    if (set.kind != UpdateKind::set || e.exposed(set)) continue;                // a sum was brought back
    if (o.is_weak() && !e.had[raw(set.partition)].contains(set.dot)) continue;  // G1 judges its loss
    ++verdict.judged;
    const HeldKey& held = e.held.at(o.key);
    if (!contains(held.siblings, set.dot) && !overwritten_seen(e, judge, set, held))
      verdict.fail(
          "lost without a record: " + describe(o) + ", dot " + to_string(set.dot) +
              "; it is no sibling, was never shown to one that overwrote it, and is not in the journal",
          {o.key});
  }
  return verdict;
}

}  // namespace atolldb::sim
