// G4, increments: every acknowledged increment counts exactly once, an unknown one at most once. Counters of
// the load `counter` hold one digit for each region, so that a sum says how many adds of each it contains.

#include "crdt/types/counters/counters.h"
#include "tests/sim/checkers/checker.h"

namespace atolldb::sim {

namespace {

// A total that was overwritten unseen comes back once, however often a client asks for it.
void check_brought_back(const Evidence& e, const Judge& judge, Verdict& verdict) {
  std::map<std::pair<Bytes, std::pair<Actor, uint64_t>>, Int128> back;
  for (const Update& update : e.facts.updates()) {
    if (!update.brings_back || update.kind == UpdateKind::superseded) continue;
    if (!e.had[raw(update.partition)].contains(update.dot)) continue;
    const Update* last =
        e.facts.find_writer(update.key, crdt::total_row(update.brings_back->actor), *update.brings_back);
    if (last == nullptr) continue;
    ++verdict.judged;
    Int128& sum = back[{update.key, {last->dot.actor, last->started}}];
    sum += judge.amount(update);
    if (sum > last->total)
      verdict.fail("of a sum of " + std::to_string(static_cast<int64_t>(last->total)) + " at " + update.key +
                       ", " + std::to_string(static_cast<int64_t>(sum)) + " were brought back",
                   {update.key});
  }
}

}  // namespace

bool follows_lost_replacement(const Evidence& e, const KeyState& state) {
  return std::ranges::any_of(state.adds, [&e](const Update* add) {
    return std::ranges::any_of(e.facts.of_key(add->key), [&](uint32_t index) {
      const Update& other = e.facts.updates()[index];
      const bool replaces = other.kind == UpdateKind::set || other.kind == UpdateKind::del;
      return replaces && (other.region == add->region || e.is_lost(add->region)) && index < add->index &&
             add->started == add->dot.counter && e.exposed(other);
    });
  });
}

Verdict check_exactly_once(const Evidence& e) {
  Verdict verdict{"G4 increments"};
  std::map<Bytes, const Update*> by_id;
  for (const Update& update : e.facts.updates()) {
    if (update.kind != UpdateKind::add || update.request_id.empty()) continue;
    const auto [at, fresh] = by_id.emplace(update.request_id, &update);
    const Update& first = *at->second;
    const auto& had = e.had[raw(update.partition)];
    if (!fresh && e.converged && had.contains(first.dot) && had.contains(update.dot))
      verdict.fail("one increment of " + update.key + " was counted twice, as " + to_string(first.dot) +
                       " and " + to_string(update.dot),
                   {update.key});
  }
  if (!e.converged) return verdict;
  const Judge judge(e.facts);
  check_brought_back(e, judge, verdict);
  std::map<Bytes, std::pair<uint64_t, uint64_t>> expected;  // acknowledged, possible
  for (const Operation& o : e.history) {
    if (o.op != region::Op::add || o.rejected()) continue;
    ++verdict.judged;
    if (o.update < 0) continue;
    const Update& update = e.facts.updates()[static_cast<size_t>(o.update)];
    if (o.done() && update.kind == UpdateKind::add && judge.amount(update) != o.amount)
      verdict.fail("an increment of " + std::to_string(o.amount) + " was logged as another: " + describe(o),
                   {o.key});
  }
  for (const auto& [key, held] : e.held) {
    const KeyState state = judge.state(key, e.had[raw(e.partition_of(key))]);
    if (state.adds.empty() || follows_lost_replacement(e, state)) continue;
    const auto sum = judge.shown(state);
    if (sum && held.value != sum)
      verdict.fail(key + " shows " + held.value.value_or("nothing") + ", and its updates make " + *sum,
                   {key});
  }
  return verdict;
}

}  // namespace atolldb::sim
