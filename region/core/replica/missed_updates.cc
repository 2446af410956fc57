#include "region/core/replica/missed_updates.h"

#include <algorithm>
#include <utility>

namespace atolldb::region {

namespace {
constexpr Duration kAskAgainEvery = Duration::millis(200);  // This is well above a local round trip.
constexpr uint32_t kAsksMax = 6;                            // The pause doubles after each request.
constexpr Duration kRemovesEvery = Duration::seconds(1), kRemovesEveryMax = Duration::seconds(16);
}  // namespace

bool MissedUpdates::is_missing(const First& first) {
  const Partition& partition = *first.partition;
  return partition.promised() <= first.what.epoch && !partition.data().clock().contains(first.what.dot) &&
         (first.what.carried_out || partition.conditional.find_pending(first.what.dot) == nullptr);
}

const MissedUpdates::First* MissedUpdates::on_its_way(const Partition& partition, const Epoch& epoch) const {
  if (!asked_.contains(partition.id)) return nullptr;
  const First& asked = asked_.at(partition.id);
  if (asked.what.epoch != epoch || !is_missing(asked)) return nullptr;
  return &asked;
}

// If a resend is outstanding, its update remains the first missed one, since the dropped update may be newer.
void MissedUpdates::dropped(const Partition& partition, const Missed& what) {
  const First* earlier = on_its_way(partition, what.epoch);
  const First first = earlier != nullptr ? *earlier : First{&partition, what, {}, 0};
  First& noted = missed_.emplace(partition.id, first).first->second;
  if (noted.what.epoch != what.epoch) noted = first;
}

void MissedUpdates::out_of_order(const Partition& partition, const Missed& what) {
  if (on_its_way(partition, what.epoch) == nullptr)
    missed_.try_emplace(partition.id, First{&partition, what, {}, 0});
}

void MissedUpdates::ask_where_there_is_room() {
  if (!store_.has_room()) return;
  removes_every_ = kRemovesEvery;
  ask_for_all();
}

// The dropped updates may include deletes, which a full disk accepts. But each request makes the sender
// resend everything from the first dropped update on, so the interval doubles while no update is merged.
void MissedUpdates::ask_for_removes() {
  if (missed_.empty() || now_.monotonic - removes_asked_ < removes_every_) return;
  removes_every_ =
      std::exchange(taken_, false) ? kRemovesEvery : std::min(removes_every_ * 2, kRemovesEveryMax);
  removes_asked_ = now_.monotonic;
  ask_for_all();
}

void MissedUpdates::ask_again(PartitionId id) {
  const auto at = asked_.find(id);
  if (at == asked_.end() || !is_missing(at->second)) return;
  at->second.asks = 0;
  ask(at->second);
}

void MissedUpdates::ask_for_all() {
  for (auto& [id, first] : std::exchange(missed_, {})) {
    first.asks = 0;
    ask(asked_.insert_or_assign(id, first).first->second);
  }
}

void MissedUpdates::ask(First& first) {
  ++first.asks;
  first.asked = now_.monotonic;
  const Epoch& epoch = first.what.epoch;
  if (first.partition->promised() <= epoch) out_.send(epoch.node, SendAgain{first.partition->id, epoch});
}

// The request may be lost, and so may the resent updates. The pause grows, because frequent requests would
// make a slow sender even slower.
void MissedUpdates::repeat(Duration distance) {
  if (!store_.has_room()) return;
  std::erase_if(asked_,
                [](const auto& asked) { return asked.second.asks == kAsksMax || !is_missing(asked.second); });
  for (auto& [id, first] : asked_)
    if (!missed_.contains(id) &&
        now_.monotonic - first.asked >= (kAskAgainEvery + distance) * (int64_t{1} << (first.asks - 1)))
      ask(first);
}

}  // namespace atolldb::region
