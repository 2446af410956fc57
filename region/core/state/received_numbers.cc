#include "region/core/state/received_numbers.h"

#include <utility>

namespace atolldb::region {

void ReceivedNumbers::trim(NumberWindow<Slot>& slots) const {
  constexpr uint32_t kKeptSeconds = 4;
  while (!slots.empty() && (!slots.front().awaits_commit || second_ - slots.front().second >= kKeptSeconds))
    slots.pop();
}

void ReceivedNumbers::add(const StreamSource& source, const NumberedUpdate& update) {
  auto& [process, slots] = streams_[source.node];
  if (std::exchange(process, source.process) != source.process) slots.restart(update.number);
  if (!slots.empty() && update.number < slots.first()) return;
  while (!slots.empty() && update.number - slots.first() >= kStreamUpdatesMax) slots.pop();
  if (slots.empty()) slots.restart(update.number);
  while (slots.size() <= update.number - slots.first()) slots.push().awaits_commit = false;
  *slots.find(update.number) = {update, second_, true};
}

std::span<const NumberedUpdate> ReceivedNumbers::take_committed(const StreamSource& source,
                                                                const StreamCommit& commit) {
  Stream& stream = streams_[source.node];
  if (stream.process != source.process) return {};
  committed_.clear();
  stream.slots.each(commit.committed, [this](Slot& slot) {
    if (std::exchange(slot.awaits_commit, false)) committed_.push_back(slot.update);
  });
  trim(stream.slots);
  return committed_;
}

void ReceivedNumbers::tick_second() {
  ++second_;
  committed_ = std::vector<NumberedUpdate>();
  for (auto& [peer, stream] : streams_) {
    trim(stream.slots);
    stream.slots.shrink();
  }
}

}  // namespace atolldb::region
