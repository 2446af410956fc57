#include "region/resp/step_order.h"

#include <algorithm>
#include <map>

namespace atolldb::resp {

namespace {

struct WritingStep {
  Step* step = nullptr;
  uint32_t since =
      UINT32_MAX;  // its first write; with entries, the first stored value or else the last entry
  uint32_t last_entry = 0;
};

// Also sets Step::entry.
WritingStep note_writes(Step& step, const std::vector<QueuedCommand>& commands) {
  WritingStep writing{&step};
  if (!step.writes) return writing;
  uint32_t first_value = UINT32_MAX;
  for (const Piece& piece : step.pieces) {
    const Command& command = *commands[piece.command].command;
    if (command.entry != EntryKind::none) {
      step.entry = command.entry;
      writing.last_entry = piece.command;
    } else if ((command.flags & Command::kWrite) != 0) {
      writing.since = std::min(writing.since, piece.command);
      if (BytesView(command.group) == "string" || BytesView(command.group) == "hash")
        first_value = std::min(first_value, piece.command);
    }
  }
  if (step.entry != EntryKind::none) writing.since = std::min(first_value, writing.last_entry);
  return writing;
}

// Lets the steps of `chain` run in that order, and each behind the `fixed` steps that precede its last entry.
// Steps without entries that share a place may go on sharing it.
void delay_chain(std::span<const WritingStep> chain, std::span<WritingStep> fixed, const DelayStep& delay) {
  std::ranges::stable_sort(fixed, {}, &WritingStep::since);
  const Step* last = nullptr;  // the step that runs last among those that the next step follows
  auto next = fixed.begin();
  for (const auto& [step, since, last_entry] : chain) {
    for (; next != fixed.end() && next->since < last_entry; ++next)
      if (last == nullptr || place_of(*last) < place_of(*next->step)) last = next->step;
    if (last != nullptr && (step->entry == EntryKind::none ? place_of(*step) < place_of(*last)
                                                           : place_of(*step) <= place_of(*last)))
      delay(*step, *last);
    last = step;
  }
}

}  // namespace

bool delay_sources(std::span<const RenamedKey> renames, const DelayStep& delay) {
  std::map<const Step*, size_t> awaited;  // Each source waits for so many destinations to get their places.
  std::multimap<const Step*, Step*> sources;
  for (const auto& [source, destination] : renames) {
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
  return sources.empty();
}

void delay_entries(std::deque<Step>& steps, const std::vector<QueuedCommand>& commands,
                   const DelayStep& delay) {
  std::vector<WritingStep> fixed, combined, entries;
  for (Step& step : steps) {
    if (!step.has_key) continue;
    const WritingStep writing = note_writes(step, commands);
    if (std::ranges::any_of(step.pieces, [](const Piece& one) { return one.combined_keys > 0; }))
      combined.push_back(writing);
    else if (step.writes)
      (step.entry == EntryKind::none ? fixed : entries).push_back(writing);
  }
  // The order of the steps that commit a command on several groups keeps that command from losing data.
  std::ranges::stable_sort(combined, {}, [](const WritingStep& one) { return place_of(*one.step); });
  delay_chain(combined, fixed, delay);
  fixed.insert(fixed.end(), combined.begin(), combined.end());
  std::ranges::stable_sort(entries, {}, &WritingStep::since);
  delay_chain(entries, fixed, delay);
}

}  // namespace atolldb::resp
