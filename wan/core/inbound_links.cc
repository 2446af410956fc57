#include "wan/core/inbound_links.h"

#include <algorithm>
#include <iterator>

#include "crdt/base/canary.h"
#include "storage/interface/link_window.h"

namespace atolldb::wan {

namespace {
// All senders together get this much on top of their smallest grants.
constexpr uint64_t kSharedGrantBytes = 16U << 20;
constexpr uint64_t kQueuedParcelBytesMax = 64U << 20;  // The last parcel may exceed this bound.
// A parcel that is not committed after this time is left to the version vectors of its partitions.
constexpr Duration kParcelTrackedFor = Duration::seconds(2);
// Receipts repeat the newest runs, so a lost receipt causes no resend.
constexpr size_t kRepeatedRunsMax = 4;

void add_to_runs(ParcelRuns& runs, uint64_t number) {
  auto at = runs.insert(std::ranges::lower_bound(runs, std::pair(number, number)), {number, number});
  if (at != runs.begin() && (at[-1].second + 1 >= number || canary("parcel_run_spans_gap"))) {
    at[-1].second = std::max(at[-1].second, number);
    at = runs.erase(at) - 1;
  }
  if (at + 1 != runs.end() && at->second + 1 >= at[1].first) {
    at->second = at[1].second;
    runs.erase(at + 1);
  }
}
}  // namespace

bool InboundLinks::note_arrival(Instant now, NodeNumber from, const Parcel& parcel) {
  Sender& sender = senders_[from];
  if (sender.process != parcel.process) sender = {.process = parcel.process};
  busy_.insert(from);
  sender.has_news = true;
  sender.is_urgent = sender.is_urgent || parcel.is_urgent;
  if (parcel.number > sender.received) {
    sender.received = parcel.number;
    sender.received_at = now;
  }
  if (parcel.batches.empty()) add_to_runs(sender.committed, parcel.number);
  if (parcel.batches.empty() || queued_bytes_ >= kQueuedParcelBytesMax ||
      !sender.open.emplace(parcel.number, OpenParcel{parcel.batches.size(), parcel.is_urgent, now}).second)
    return false;
  sender.queued_bytes += parcel.batches.size();
  return true;
}

void InboundLinks::enqueue(const Id& id, BytesView batches) {
  queued_bytes_ += batches.size();
  queue_.insert(canary("newest_parcel_first") ? queue_.begin() : queue_.end(), {id, Bytes(batches)});
}

InboundLinks::Queued InboundLinks::dequeue() {
  Queued oldest = std::move(queue_.front());
  queue_.pop_front();
  queued_bytes_ -= oldest.batches.size();
  return oldest;
}

void InboundLinks::note_admitted(Instant now, const Id& id, Contents&& contents) {
  Sender& sender = senders_.at(id.from);
  const auto at = sender.open.find(id.number);
  if (sender.process != id.process || at == sender.open.end() || at->second.admitted != Instant::never())
    return;
  OpenParcel& parcel = at->second;
  sender.queued_bytes -= parcel.bytes;
  sender.has_news = true;
  sender.is_urgent = sender.is_urgent || parcel.is_urgent;
  if (contents.empty()) {
    sender.open.erase(at);
    return;
  }
  sender.admitted_bytes.add(now, parcel.bytes);
  admitted_bytes_.add(now, parcel.bytes);
  parcel.admitted = now;
  parcel.contents = std::move(contents);
}

Duration InboundLinks::longest_wait(Instant now, NodeNumber from) const {
  const auto sender = senders_.find(from);
  if (sender == senders_.end() || sender->second.open.empty()) return {};
  return now - sender->second.open.begin()->second.arrived;
}

void InboundLinks::repeat_receipts(Instant since) {
  for (auto& [from, sender] : senders_) {
    if (sender.received_at < since || !port_.is_backed_up(from)) continue;
    sender.has_news = true;
    busy_.insert(from);
  }
}

void InboundLinks::collect_committed(Instant now, Sender& sender, bool only_urgent, Contents& out) const {
  const auto is_committed = [this](const auto& part) {
    const auto& [partition, dots] = part;
    return port_.coordinates(partition) &&
           (canary("uncommitted_parcel_acknowledged") || port_.committed(partition).covers(dots));
  };
  const auto is_urgent = [](const auto& open) { return open.second.is_urgent; };
  if (only_urgent && !sender.is_urgent && std::ranges::none_of(sender.open, is_urgent)) return;
  for (auto at = sender.open.begin(); at != sender.open.end();) {
    OpenParcel& parcel = at->second;
    const bool is_admitted = parcel.admitted != Instant::never();
    if (is_admitted && std::ranges::all_of(parcel.contents, is_committed)) {
      add_to_runs(sender.committed, at->first);
      std::ranges::move(parcel.contents, std::back_inserter(out));
    } else if (only_urgent) {
      break;  // Parcels commit nearly in order, and the periodic receipt finds the exceptions.
    } else if (!is_admitted || now - parcel.admitted < kParcelTrackedFor) {
      ++at;
      continue;
    }
    sender.has_news = sender.is_urgent = true;
    at = sender.open.erase(at);
  }
}

// The window follows the rate at which this node admits the sender's updates. It thus covers the round trip
// of a fast link, while a parcel waits for only about a second at a receiver that cannot keep up.
Receipt InboundLinks::receipt_for(Instant now, const Sender& sender) const {
  const uint64_t own = sender.admitted_bytes.sum(now);
  const uint64_t all = std::max({own, admitted_bytes_.sum(now), kSharedGrantBytes});
  const uint64_t window = kGrantBytesMin + own * kSharedGrantBytes / all;
  const int64_t delay_us = std::clamp<int64_t>((now - sender.received_at).ns / 1'000, 0, UINT32_MAX);
  return {.process = sender.process,
          .received = sender.received,
          .first_open = sender.open.empty() ? sender.received + 1 : sender.open.begin()->first,
          .committed = sender.committed,
          .window_bytes = window,
          .room_bytes = window - std::min(window, sender.queued_bytes),
          .delay_us = static_cast<uint32_t>(delay_us),
          .arrived_ms = storage::LinkWindow::reading_ms(sender.received_at)};
}

std::vector<InboundLinks::Answer> InboundLinks::take_receipts(Instant now, bool only_urgent) {
  std::vector<Answer> answers;
  std::erase_if(busy_, [&](NodeNumber from) {
    Sender& sender = senders_.at(from);
    Contents committed;
    collect_committed(now, sender, only_urgent, committed);
    if (only_urgent ? sender.is_urgent : sender.has_news) {
      answers.push_back({from, receipt_for(now, sender), std::move(committed)});
      sender.has_news = sender.is_urgent = false;
      if (ParcelRuns& runs = sender.committed; runs.size() > kRepeatedRunsMax)
        runs.erase(runs.begin(), runs.end() - kRepeatedRunsMax);
    }
    return !sender.has_news && sender.open.empty();
  });
  return answers;
}

}  // namespace atolldb::wan
