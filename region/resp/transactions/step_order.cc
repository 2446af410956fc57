#include "region/resp/transactions/step_order.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <map>

#include "region/resp/transactions/left_out.h"

namespace atolldb::resp {

namespace {

bool has_combined_piece(const Step& step) {
  return std::ranges::any_of(step.pieces, [](const Piece& one) { return one.combined_keys > 0; });
}

bool is_writing_piece(const Piece& piece, const Command& command) {
  return piece.combined_keys > 0 ? writes_key_at(command, piece.key_word - 1) : command.has(Command::kWrite);
}

struct WritingStep {
  Step* step = nullptr;
  uint32_t since =
      UINT32_MAX;  // its first write; with entries, the first stored value or else the last entry
  uint32_t first_write = UINT32_MAX, last_entry = 0;
};

// Also sets Step::entry.
WritingStep note_writes(Step& step, const std::vector<QueuedCommand>& commands) {
  WritingStep writing{&step};
  if (!step.writes) return writing;
  uint32_t first_value = UINT32_MAX;
  for (const Piece& piece : step.pieces) {
    const Command& command = *commands[piece.command].command;
    if (!is_writing_piece(piece, command)) continue;
    writing.first_write = std::min(writing.first_write, piece.command);
    if (command.entry != EntryKind::none) {
      step.entry = command.entry;
      writing.last_entry = piece.command;
    } else if (BytesView(command.group) == "string" || BytesView(command.group) == "hash") {
      first_value = std::min(first_value, piece.command);
    }
  }
  writing.since =
      step.entry == EntryKind::none ? writing.first_write : std::min(first_value, writing.last_entry);
  return writing;
}

// Lets the steps of `chain` run in that order, and each behind the `fixed` steps that precede its last entry.
// Steps without entries that share a place may go on sharing it.
void delay_chain(std::span<const WritingStep> chain, std::span<WritingStep> fixed, const DelayStep& delay) {
  std::ranges::stable_sort(fixed, {}, &WritingStep::since);
  const Step* last = nullptr;  // the step that runs last among those that the next step follows
  auto next = fixed.begin();
  for (const auto& [step, since, first_write, last_entry] : chain) {
    for (; next != fixed.end() && next->since < last_entry; ++next)
      if (last == nullptr || place_of(*last) < place_of(*next->step)) last = next->step;
    if (last != nullptr && (step->entry == EntryKind::none ? place_of(*step) < place_of(*last)
                                                           : place_of(*step) <= place_of(*last)))
      delay(*step, *last);
    last = step;
  }
}

// Merges two sequences of steps, and keeps the order of each.
std::vector<WritingStep> interleave(std::span<WritingStep> combined, std::span<const WritingStep> entries) {
  // A step that follows one combined step also follows all earlier combined steps.
  for (size_t i = combined.size(); i > 1; --i)
    combined[i - 2].first_write = std::min(combined[i - 2].first_write, combined[i - 1].first_write);
  const auto precedes = [](const WritingStep& one, const WritingStep& entry) {
    if (entry.first_write < one.last_entry) return one.since < entry.since;
    return one.first_write < entry.last_entry || place_of(*one.step) < place_of(*entry.step);
  };
  std::vector<WritingStep> chain;
  auto next = combined.begin();
  for (const WritingStep& entry : entries) {
    for (; next != combined.end() && precedes(*next, entry); ++next) chain.push_back(*next);
    chain.push_back(entry);
  }
  chain.insert(chain.end(), next, combined.end());
  return chain;
}

// A transaction on more groups may delete and refill many keys. Locking all of them would take seconds, and
// fail under contention. A deletion stores no job, so entries are not hidden for its sake there.
constexpr ptrdiff_t kGroupsWithOrderedDeletesMax = 64;

// Holds the first write of each kind among some of a transaction's `steps`.
class FirstWrites {
 public:
  FirstWrites(const TransactionPlan& plan, const std::deque<Step>& steps)
      : plan_(plan),
        skips_deletes_(std::ranges::count_if(steps, &Step::has_key) > kGroupsWithOrderedDeletesMax) {
    clear();
  }

  void clear() { first_.fill(UINT32_MAX); }
  void add(const Step& step) {
    if (!step.writes) return;
    for (const Piece& piece : step.pieces) {
      if (skips_deletes_ && step.entry != EntryKind::none && key_use(command_of(piece)) == KeySpec::kDeletes)
        continue;
      uint32_t& first = first_.at(static_cast<size_t>(command_of(piece).entry));
      if (is_writing_piece(piece, command_of(piece))) first = std::min(first, piece.command);
    }
  }
  // Returns whether an entry of the step has to follow any of these writes.
  bool hold_up(const Step& step) const {
    return step.entry != EntryKind::none && std::ranges::any_of(step.pieces, [this](const Piece& piece) {
             const EntryKind own = command_of(piece).entry;
             for (size_t kind = 0; kind < kEntryKinds && own != EntryKind::none; ++kind)
               if (kind != static_cast<size_t>(own) && first_.at(kind) < piece.command) return true;
             return false;
           });
  }

 private:
  const Command& command_of(const Piece& piece) const { return *plan_.commands()[piece.command].command; }

  const TransactionPlan& plan_;
  const bool skips_deletes_;
  std::array<uint32_t, kEntryKinds> first_{};
};

// A flush would wait for the transaction's own locks, and a locked group may have another step behind a
// barrier.
bool ends_hiding(const Step& step, const TransactionPlan& plan) {
  if (step.kind != Step::Kind::command || step.has_key) return false;
  return step.is_barrier || flushes_keys(plan.commands()[step.pieces.front().command]);
}

// Sets Step::hides of the steps whose entries have to follow a later step. Returns whether there are any.
bool mark_early_entries(std::deque<Step>& steps, const TransactionPlan& plan) {
  FirstWrites later(plan, steps);
  for (auto step = steps.rbegin(); step != steps.rend(); ++step) {
    step->hides = later.hold_up(*step);
    later.add(*step);
    if (ends_hiding(*step, plan)) later.clear();
  }
  return std::ranges::any_of(steps, &Step::hides);
}

// Puts a `combine` step before the hidden steps, unless `run` begins with one, and an `unhold` step behind
// the last step that they may have to follow.
void enclose_hidden(std::vector<Step>& run, bool may_hide) {
  const bool combines = run.front().kind == Step::Kind::combine;
  const auto first = combines ? 0 : std::ranges::find_if(run, &Step::hides) - run.begin();
  uint32_t hidden_until = 0;
  auto end = run.begin();
  for (auto step = run.begin(); step != run.end(); ++step) {
    if ((step->writes && step->pieces.front().command < hidden_until) || has_combined_piece(*step))
      end = step + 1;
    if (step->hides) hidden_until = std::max(hidden_until, step->pieces.back().command);
  }
  if (hidden_until == 0) return;
  if (!may_hide || static_cast<size_t>(std::ranges::count_if(run.begin() + first, end, &Step::has_key)) >
                       kHidingGroupsMax) {
    for (Step& step : run) step.hides = false;
    return;
  }
  if (end != run.end()) end->joins = false;
  run.insert(end, Step{.kind = Step::Kind::unhold});
  (combines ? run.begin() : run.insert(run.begin() + first, Step{.kind = Step::Kind::combine}))->hides = true;
}

uint32_t last_write_of(const Step& step, const TransactionPlan& plan) {
  uint32_t last = 0;
  for (const Piece& piece : step.pieces)
    if (step.writes && is_writing_piece(piece, *plan.commands()[piece.command].command)) last = piece.command;
  return last;
}

// Sets Step::needs_dry_run, and returns the first command of each such group. A group that combines keys runs
// its commands before all commits. Only its update can still be refused, which its `combine` step tries.
std::vector<uint32_t> mark_overtaken(std::deque<Step>& steps, const TransactionPlan& plan) {
  std::vector<uint32_t> marked;
  uint32_t written_until = 0;
  Step* combining = nullptr;
  const auto is_overtaken = [&](const Piece& piece) { return piece.command < written_until; };
  for (auto first = steps.begin(), end = first; first != steps.end(); first = end) {
    end = std::ranges::find_if_not(first + 1, steps.end(), &Step::joins);
    if (end - first > 1 && std::ranges::any_of(first, end, &Step::writes))
      written_until = std::max(written_until, (end - 1)->position);
    for (auto step = first; step != end; ++step) {
      if (step->kind == Step::Kind::combine) combining = &*step;
      if (!step->has_key || std::ranges::none_of(step->pieces, is_overtaken)) continue;
      step->needs_dry_run = !has_combined_piece(*step);
      if (step->needs_dry_run)
        marked.push_back(step->pieces.front().command);
      else if (step->writes && combining != nullptr)
        combining->needs_dry_run = true;
    }
    for (auto step = first; step != end; ++step)
      written_until = std::max(written_until, last_write_of(*step, plan));
  }
  return marked;
}

// Returns the sources, by their destinations, that get no place because they follow a cycle.
std::multimap<const Step*, Step*> place_sources(std::span<const RenamedKey> renames, const DelayStep& delay) {
  std::map<const Step*, size_t> awaited;  // Each source waits for so many destinations to get their places.
  std::multimap<const Step*, Step*> sources;
  for (const auto& [source, destination, command] : renames) {
    source->is_renamed = true;
    ++awaited[source];
    sources.emplace(destination, source);
  }
  std::vector<const Step*> placed;
  for (const RenamedKey& rename : renames)
    if (!rename.destination->is_renamed) placed.push_back(rename.destination);
  for (size_t i = 0; i < placed.size(); ++i) {
    const auto [begin, end] = sources.equal_range(placed[i]);
    for (auto at = begin; at != end; at = sources.erase(at)) {
      if (place_of(*at->second) <= place_of(*placed[i])) delay(*at->second, *placed[i]);
      if (--awaited[at->second] == 0) placed.push_back(at->second);
    }
  }
  return sources;
}

}  // namespace

void add_copies(std::vector<RenamedKey>& renames, std::span<const RenamedKey> copies) {
  std::vector<RenamedKey> all = renames;
  for (const RenamedKey& copy : copies)
    if (copy.source != copy.destination && copy.source->writes && copy.source->position >= copy.command)
      all.push_back(copy);
  if (all.size() == renames.size()) return;
  const auto unplaced = place_sources(all, [](Step&, const Step&) {});
  for (const RenamedKey& copy : std::span(all).subspan(renames.size())) {
    copy.source->is_renamed = false;
    if (!unplaced.contains(copy.destination)) renames.push_back(copy);
  }
}

bool delay_sources(std::span<const RenamedKey> renames, const DelayStep& delay) {
  return place_sources(renames, delay).empty();
}

void delay_entries(std::deque<Step>& steps, const std::vector<QueuedCommand>& commands,
                   const DelayStep& delay) {
  std::vector<WritingStep> fixed, combined, entries;
  for (Step& step : steps) {
    if (!step.has_key) continue;
    const WritingStep writing = note_writes(step, commands);
    if (has_combined_piece(step))
      combined.push_back(writing);
    else if (step.writes)
      (step.entry == EntryKind::none ? fixed : entries).push_back(writing);
  }
  // The order of the steps that commit a command on several groups keeps that command from losing data.
  std::ranges::stable_sort(combined, {}, [](const WritingStep& one) { return place_of(*one.step); });
  std::ranges::stable_sort(entries, {}, &WritingStep::since);
  delay_chain(interleave(combined, entries), fixed, delay);
}

void guard_entries(std::deque<Step>& steps, const TransactionPlan& plan, bool may_hide) {
  const bool has_early = mark_early_entries(steps, plan);
  FirstWrites running(plan, steps);
  for (Step& step : steps) {
    step.joins = step.joins && (step.hides || !running.hold_up(step));
    if (!step.joins) running.clear();
    running.add(step);
  }
  if (!has_early) return;
  std::deque<Step> rest = std::exchange(steps, {});
  for (auto first = rest.begin(), end = first; first != rest.end(); first = end) {
    end = std::find_if(first + 1, rest.end(), [&](const Step& step) {
      return step.kind == Step::Kind::combine || ends_hiding(step, plan);
    });
    std::vector<Step> run(std::make_move_iterator(first), std::make_move_iterator(end));
    enclose_hidden(run, may_hide);
    std::ranges::move(run, std::back_inserter(steps));
  }
}

// Dry runs follow the flushes and barriers before their commands. The transaction has no locks there.
void add_dry_runs(std::deque<Step>& steps, const TransactionPlan& plan) {
  std::vector<uint32_t> marked = mark_overtaken(steps, plan);
  std::ranges::sort(marked);
  uint32_t before = UINT32_MAX;
  for (auto at = steps.end(); !marked.empty(); at -= marked.empty() ? 0 : 1) {
    if (at != steps.begin() && !ends_hiding(*(at - 1), plan)) continue;
    const uint32_t from = at == steps.begin() ? 0 : (at - 1)->position;
    if (marked.back() >= from) at = steps.insert(at, {.kind = Step::Kind::dry_run, .position = before});
    marked.erase(std::ranges::lower_bound(marked, from), marked.end());
    before = from;
  }
}

bool uses_unlocked_keys(const std::deque<Step>& steps, const TransactionPlan& plan) {
  bool has_locks = false;
  for (const Step& step : steps) {
    has_locks = step.hides || (has_locks && step.kind != Step::Kind::unhold);
    if (has_locks && step.kind == Step::Kind::command && !step.has_key &&
        !plan.keys_of(step.pieces.front().command).empty())
      return true;
  }
  return false;
}

bool writes_unlocked_keys(const std::deque<Step>& steps, const TransactionPlan& plan) {
  bool has_locks = false;
  for (auto step = steps.rbegin(); step != steps.rend(); ++step) {
    has_locks = step->kind != Step::Kind::combine && (has_locks || has_combined_piece(*step));
    if (has_locks && step->kind == Step::Kind::command && !step->has_key && step->writes &&
        plan.commands()[step->pieces.front().command].command->has(Command::kEachKey))
      return true;
  }
  return false;
}

}  // namespace atolldb::resp
