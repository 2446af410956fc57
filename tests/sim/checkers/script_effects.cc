// What the scripts of script_key.h promise, kind by kind:
//
//   tickets    All lists of takers are beginnings of one list, so no ticket is given twice.
//   lock       Its operations are linearizable, so it never has two holders.
//   sums       Each region's digit counts its answered increments, and no more than were sent.
//   transfer   The two fields cancel out wherever and whenever they are read.
//   copies     No copy is there without the write that it was made of.

#include <algorithm>
#include <iterator>
#include <set>
#include <sstream>

#include "tests/sim/checkers/linearizer.h"
#include "tests/sim/checkers/script_history.h"
#include "tests/sim/digits.h"

namespace atolldb::sim {

namespace {

constexpr uint64_t kLockSearchSteps = 100'000;

std::vector<Bytes> words_of(const Bytes& text) {
  std::istringstream stream(text);
  return {std::istream_iterator<Bytes>(stream), std::istream_iterator<Bytes>()};
}

std::map<Bytes, Bytes> fields_of(const Bytes& text) {
  const std::vector<Bytes> words = words_of(text);
  std::map<Bytes, Bytes> out;
  for (size_t i = 0; i + 1 < words.size(); i += 2) out[words[i]] = words[i + 1];
  return out;
}

// Checks that `names` has each write that the sight must show, and none that it cannot. `prefix` and a
// write's number make its name.
void check_names(const ScriptHistory& history, const KeySight& sight, std::multiset<Bytes> names,
                 const Bytes& prefix, Verdict& verdict) {
  for (const Operation* write : history.writes) {
    if (write->elements.empty()) continue;  // a script that copies has no name
    const bool shown =
        ScriptHistory::may_show(sight, *write) && !names.extract(prefix + std::to_string(write->id)).empty();
    if (!shown && history.must_show(sight, *write))
      verdict.fail("an answered write is lost: " + describe(*write) + "; then " + sight.source(),
                   {history.key});
  }
  if (!names.empty())
    verdict.fail("the write " + *names.begin() + " of " + history.key +
                     " counts twice, or though it was rejected or has failed: " + sight.source(),
                 {history.key});
}

// A script that nobody was answered for has taken a ticket, too, if its update took effect.
void check_unanswered_tickets(const ScriptHistory& history, const Bytes& longest, Verdict& verdict) {
  const Evidence& e = history.evidence;
  if (!e.converged) return;
  for (const uint32_t index : e.facts.of_key(history.key)) {
    const Update& update = e.facts.updates()[index];
    if (update.kind == UpdateKind::superseded || !e.had[raw(update.partition)].contains(update.dot)) continue;
    if (!longest.starts_with(update.value))
      verdict.fail("a ticket of " + history.key + " was taken twice: the update " + to_string(update.dot) +
                       " took effect beside the list of takers",
                   {history.key});
  }
}

// Returns how many increments of each region a sight shows. Nothing: it is no such number, a transfer is
// there in part, or a limiter lacks its start value.
std::optional<std::vector<uint32_t>> counts_in(const ScriptHistory& history, const KeySight& sight) {
  const Evidence& e = history.evidence;
  const ScriptKind kind = script_kind_of(history.key);
  if (sight.text.empty()) return std::vector<uint32_t>(e.regions);
  if (kind == ScriptKind::transfer) {
    auto fields = fields_of(sight.text);
    return fields["from"] == "-" + fields["to"] ? digits_of(fields["to"], e.regions) : std::nullopt;
  }
  auto counts = digits_of(sight.text, e.regions);
  if (!counts || kind != ScriptKind::limiter) return counts;
  // A second region's hits may reach a third one before the first region's start value does.
  if (counts->front() >= kLimiterStart)
    counts->front() -= kLimiterStart;
  else if (e.regions == 1 || (sight.by == nullptr && e.lost_regions.empty()))
    return std::nullopt;
  return counts;
}

bool increments(const Operation& o) {
  return o.op == region::Op::add || (o.op == region::Op::script && !o.elements.empty());
}

void check_digit(const ScriptHistory& history, const KeySight& sight, uint32_t region, uint32_t count,
                 Verdict& verdict) {
  uint32_t least = 0, most = 0;
  for (const Operation* write : history.writes) {
    if (write->region != region || !increments(*write)) continue;
    least += history.must_show(sight, *write) ? 1 : 0;
    most += ScriptHistory::may_show(sight, *write) ? 1 : 0;
  }
  if (count < least || count > most)
    verdict.fail(history.key + " counts " + std::to_string(count) + " increments of region r" +
                     std::to_string(region) + ", expected " + std::to_string(least) + " to " +
                     std::to_string(most) + ": " + sight.source(),
                 {history.key});
}

uint32_t token_in(const Bytes& text) {
  uint32_t token = 0;
  std::from_chars(text.data(), text.data() + text.size(), token);
  return token;
}

// One call on a lock. Token 0 is nobody's.
struct LockCall {
  Call call;
  const Operation* write = nullptr;
  std::optional<uint32_t> found;  // the holder that its answer names

  bool apply(uint32_t& holder) const {
    if (found && *found != holder) return false;
    const uint32_t before = holder;
    if (write != nullptr) {
      const uint32_t token = token_in(write->elements[1]);
      if (write->elements[0] == "acquire" && holder == 0) holder = token;
      if (write->elements[0] == "release" && holder == token) holder = 0;
    }
    return call.must || holder != before;  // the search need not try an open call that changes nothing
  }
};

std::vector<LockCall> calls_on_lock(const ScriptHistory& history) {
  std::vector<LockCall> out;
  for (const Operation* write : history.writes)
    if (write->open())
      out.push_back({{write->invoked, Instant::never(), false, {}, {}}, write, std::nullopt});
  const auto is_lost = [&](const Operation* write) { return history.evidence.is_lost(write->region); };
  for (const KeySight& sight : history.sights) {
    const Operation* by = sight.by;
    if (by != nullptr)
      out.push_back({{by->invoked, by->returned, true, {}, {}},
                     by->op == region::Op::script ? by : nullptr,
                     token_in(sight.text)});
    else if (std::ranges::none_of(history.writes, is_lost))
      out.push_back({{Instant::never(), Instant::never(), true, {}, {}}, nullptr, token_in(sight.text)});
  }
  std::ranges::stable_sort(out, {}, [](const LockCall& one) { return one.call.began.ns; });
  return out;
}

}  // namespace

void check_tickets(const ScriptHistory& history, Verdict& verdict) {
  if (history.sights.empty()) return;
  const KeySight& longest =
      *std::ranges::max_element(history.sights, {}, [](const KeySight& s) { return s.text.size(); });
  for (const KeySight& sight : history.sights) {
    ++verdict.judged;
    const std::vector<Bytes> takers = words_of(sight.text);
    const bool takes = sight.by != nullptr && sight.by->op == region::Op::script;
    if (!longest.text.starts_with(sight.text) ||
        (takes && (takers.empty() || takers.back() != std::to_string(sight.by->id))))
      verdict.fail(
          "a ticket of " + history.key + " was taken twice: " + sight.source() + "; and " + longest.source(),
          {history.key});
    check_names(history, sight, {takers.begin(), takers.end()}, "", verdict);
  }
  check_unanswered_tickets(history, longest.text, verdict);
}

void check_lock(const ScriptHistory& history, Verdict& verdict) {
  const std::vector<LockCall> on_lock = calls_on_lock(history);
  std::vector<Call> calls;
  calls.reserve(on_lock.size());
  for (const LockCall& one : on_lock) calls.push_back(one.call);
  Linearizer linearizer(calls, [&](uint32_t call, Linearizer::State& holder) {
    holder.resize(1);
    return on_lock[call].apply(holder.front());
  });
  const Linear answer = linearizer.search(kLockSearchSteps);
  if (answer != Linear::undecided) verdict.judged += history.sights.size();
  if (answer == Linear::no)
    verdict.fail("the operations on the lock " + history.key + " are not linearizable", {history.key});
}

void check_sums(const ScriptHistory& history, Verdict& verdict) {
  const uint32_t regions = history.evidence.regions;
  std::set<std::pair<uint32_t, uint32_t>> told;  // region and count, of answers to increments
  for (const KeySight& sight : history.sights) {
    ++verdict.judged;
    const auto digits = counts_in(history, sight);
    if (!digits)
      return verdict.fail(
          history.key + " shows '" + sight.text + "', which no whole scripts make: " + sight.source(),
          {history.key});
    for (uint32_t region = 0; region < regions; ++region)
      check_digit(history, sight, region, (*digits)[region], verdict);
    const Operation* by = sight.by;
    if (by != nullptr && increments(*by) && !told.emplace(by->region, (*digits)[by->region]).second)
      verdict.fail("two increments of a region were told the same count: " + sight.source(), {history.key});
  }
}

void check_copies(const ScriptHistory& history, Verdict& verdict) {
  const auto is_lost = [&](const Operation* write) { return history.evidence.is_lost(write->region); };
  for (const KeySight& sight : history.sights) {
    // Other regions may have got a copy before its original.
    if (sight.by == nullptr && std::ranges::any_of(history.writes, is_lost)) continue;
    ++verdict.judged;
    const auto fields = fields_of(sight.text);
    std::multiset<Bytes> originals;
    for (const auto& [field, value] : fields) {
      if (field.starts_with('w')) originals.insert(field);
      if (!fields.contains("w" + field.substr(1)))
        verdict.fail(
            "a script has copied write #" + field.substr(1) + ", which is not there: " + sight.source(),
            {history.key});
    }
    check_names(history, sight, std::move(originals), "w", verdict);
    for (const KeySight& earlier : history.sights) {
      const Operation* script = earlier.by;
      if (script == nullptr || script->op != region::Op::script || !history.must_show(sight, *script))
        continue;
      if (!std::ranges::includes(fields, fields_of(earlier.text)))
        verdict.fail("an answered write is lost: " + describe(*script) + "; then " + sight.source(),
                     {history.key});
    }
  }
}

}  // namespace atolldb::sim
