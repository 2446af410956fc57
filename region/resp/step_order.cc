#include "region/resp/step_order.h"

#include <algorithm>
#include <map>

namespace atolldb::resp {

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
  struct Writing {
    Step* step = nullptr;
    uint32_t since =
        UINT32_MAX;  // its first write; with entries, the first stored value or else the last entry
    uint32_t last_entry = 0;
  };
  std::vector<Writing> fixed, movable;
  for (Step& step : steps) {
    if (!step.writes || !step.has_key) continue;
    Writing writing{&step};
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
    // The order of the steps that commit a command on several groups keeps that command from losing data.
    const bool is_combined =
        std::ranges::any_of(step.pieces, [](const Piece& one) { return one.combined_keys > 0; });
    (step.entry == EntryKind::none || is_combined ? fixed : movable).push_back(writing);
  }
  std::ranges::stable_sort(fixed, {}, &Writing::since);
  std::ranges::stable_sort(movable, {}, &Writing::since);
  const Step* last = nullptr;  // the step that runs last among those that the next entry follows
  auto next = fixed.begin();
  for (const Writing& entry : movable) {
    for (; next != fixed.end() && next->since < entry.last_entry; ++next)
      if (last == nullptr || place_of(*last) < place_of(*next->step)) last = next->step;
    if (last != nullptr && place_of(*entry.step) <= place_of(*last)) delay(*entry.step, *last);
    last = entry.step;
  }
}

}  // namespace atolldb::resp
