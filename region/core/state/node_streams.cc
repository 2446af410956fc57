#include "region/core/state/node_streams.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr uint32_t kNumberKeptSeconds = 4;
// Fewer commits wait for the tick, so that applying them does not delay the next write of a lone client.
constexpr size_t kCommitsWorthReport = 8;
constexpr size_t kUsualUpdatesPerMessage = 16;

void sort_by_partition(NodeStreams::Updates& updates) {
  std::sort(updates.begin(), updates.end(), [](const NumberedUpdate& a, const NumberedUpdate& b) {
    return a.partition != b.partition ? a.partition < b.partition : a.number < b.number;
  });
}
}  // namespace

void NodeStreams::Window::pop() {
  slots.pop_front();
  ++first;
}

// An unacknowledged number stays until the window is full, because an update can take minutes on a slow link.
void NodeStreams::Window::trim(uint32_t second) {
  const auto is_needed = [second](const Slot& slot) {
    return slot.awaits_ack || (slot.awaits_commit && second - slot.second < kNumberKeptSeconds);
  };
  while (!slots.empty() && !is_needed(slots.front())) pop();
}

// No slot is visited twice, whatever runs a peer sends.
template <typename Visit>
void NodeStreams::Window::each(const NumberRuns& runs, const Visit& visit) {
  uint64_t number = first;
  const uint64_t limit = end();
  for (const auto& run : runs)
    for (number = std::max(number, run.first); number <= run.second && number < limit; ++number)
      visit(slots[number - first]);
}

uint64_t NodeStreams::assign_number(NodeNumber to, NumberedUpdate update, UnreportedNumbers& unreported) {
  Stream& stream = streams_[to];
  Window& sent = stream.sent;
  if (sent.slots.size() == kUpdatesMax) {
    // If later updates have overtaken the oldest update, only that update's partition is stuck.
    const bool is_overtaken = stream.last_applied >= sent.first;
    if (!is_overtaken && second_ - sent.slots.front().second < kNumberKeptSeconds) return 0;
    sent.pop();
  }
  update.number = sent.end();
  (sent.find(unreported.first) != nullptr ? sent.find(unreported.last)->next : unreported.first) =
      update.number;
  unreported.last = update.number;
  sent.slots.push_back({update, 0, second_, true, true});
  stream.has_appended = true;
  return update.number;
}

bool NodeStreams::report(NodeNumber to, UnreportedNumbers& unreported, const crdt::DotSet& committed,
                         const Dot& dot) {
  if (unreported.first == 0) return false;
  Stream& stream = streams_[to];
  bool has_dot = false;
  while (Slot* slot = stream.sent.find(unreported.first)) {
    if (!has_all_through(committed, slot->update.dot) && !canary("stream_commits_all_sent")) break;
    has_dot = has_dot || slot->update.dot == dot;
    slot->awaits_commit = false;
    stream.committed.push_back(std::exchange(unreported.first, slot->next));
  }
  return has_dot;
}

void NodeStreams::send_reports(Outgoing& out, bool all) {
  for (auto& [peer, stream] : streams_) {
    const bool shares_frame =
        std::exchange(stream.has_appended, false) && stream.committed.size() >= kCommitsWorthReport;
    if (shares_frame || (all && !stream.committed.empty()))
      out.send(peer, StreamCommit{take_runs(stream.committed)});
  }
}

NodeStreams::Updates NodeStreams::take_acknowledged(NodeNumber from, const StreamAck& ack) {
  Stream& stream = streams_[from];
  Updates out;
  out.reserve(kUsualUpdatesPerMessage);
  stream.sent.each(ack.applied, [&](Slot& slot) {
    slot.awaits_ack = false;
    stream.last_applied = std::max(stream.last_applied, slot.update.number);
    out.emplace_back(slot.update).is_applied = true;
  });
  stream.sent.each(ack.logged, [&](const Slot& slot) {
    out.emplace_back(slot.update).is_applied = canary("stream_logged_is_applied");
  });
  stream.sent.trim(second_);
  sort_by_partition(out);
  return out;
}

void NodeStreams::note_received(const StreamSource& source, const NumberedUpdate& update) {
  Stream& stream = streams_[source.node];
  Window& received = stream.received;
  if (std::exchange(stream.process, source.process) != source.process) received.slots.clear();
  if (!received.slots.empty() && update.number < received.first) return;
  while (!received.slots.empty() && update.number - received.first >= kUpdatesMax) received.pop();
  if (received.slots.empty()) received.first = update.number;
  while (received.slots.size() <= update.number - received.first) received.slots.emplace_back();
  received.slots[update.number - received.first] = {update, 0, second_, true, false};
}

NodeStreams::Updates NodeStreams::take_committed(const StreamSource& source, const StreamCommit& commit) {
  Stream& stream = streams_[source.node];
  Updates out;
  if (stream.process != source.process) return out;
  out.reserve(kUsualUpdatesPerMessage);
  stream.received.each(commit.committed, [&](Slot& slot) {
    if (std::exchange(slot.awaits_commit, false)) out.push_back(slot.update);
  });
  stream.received.trim(second_);
  sort_by_partition(out);
  return out;
}

void NodeStreams::tick_second() {
  ++second_;
  for (auto& [peer, stream] : streams_) {
    stream.sent.trim(second_);
    stream.received.trim(second_);
  }
}

}  // namespace atolldb::region
