#include "region/core/replica/predecessors.h"

#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

// Floors are left out. Every replica has their real updates, and a fold must not wait for its own fillers.
// A cluster without slots may have nodes of version 0.4 until it has agreed on groups.
crdt::DotSet Partition::uncommitted_arrivals() const {
  crdt::DotSet out;
  if (!node_.topology.placement.by_slots &&
      (!node_.compatibility.allows(Feature::groups) || canary("arrivals_named_only_with_slots")))
    return out;
  const crdt::DotSet& committed = commits.committed();
  for (const crdt::DotSet::Entry& entry : data_.clock().entries()) {
    if (entry.is_floor() || node_.region_of(entry.actor.node) == node_.region) continue;
    const crdt::DotSet::Entry* known = committed.find(entry.actor);
    if (known == nullptr || *known != entry) out.append(crdt::DotSet::Entry(entry));
  }
  out.subtract(committed);
  return out;
}

EarlierArrivals::EarlierArrivals(const Backlog& backlog, crdt::DotSet uncommitted, uint64_t first)
    : backlog_(backlog),
      earlier_(crdt::minus(uncommitted, backlog.dots())),
      later_(std::move(uncommitted)),
      next_(first) {
  later_.subtract(earlier_);
}

const crdt::DotSet& EarlierArrivals::up_to(uint64_t last) {
  for (; next_ <= last && !later_.empty(); ++next_) {
    const Dot dot = backlog_.at(next_).dot;
    if (!later_.contains(dot)) continue;
    later_.erase(dot);
    earlier_.insert(dot);
  }
  return earlier_;
}

void ArrivalGate::find_missing(std::span<const Entry> entries) {
  if (partition_.data().clock().covers(before_)) return;
  crdt::DotSet lacks = crdt::minus(before_, partition_.data().clock());
  for (const Entry& entry : entries)
    if (const auto head = crdt::decode_head(entry.delta)) lacks.erase(head->dot);
  lacks.each([this](const Dot& first) {
    missing_ = first;
    return false;
  });
}

std::optional<Dot> ArrivalGate::dot_if_awaited(const Entry& entry) const {
  const auto head = crdt::decode_head(entry.delta);
  if (!head || !before_.contains(head->dot) || partition_.data().clock().contains(head->dot))
    return std::nullopt;
  return head->dot;
}

// A full disk refuses the missing arrival until removals have made room, so it takes those at once. Without
// slots, arrivals keep no order among themselves.
bool ArrivalGate::must_follow(const Entry& entry) const {
  if (!entry.pending())
    return partition_.data().placement().by_slots && dot_if_awaited(entry) && !canary("arrival_logged_early");
  if (!store_.disk_full(storage::Room::plenty)) return !canary("pending_logged_early");
  const auto delta = crdt::decode_outline(entry.delta, 0);
  return !delta || !crdt::only_removes(*delta);
}

void ArrivalGate::note_refused(const Entry& entry) {
  if (!missing_ && !before_.empty()) missing_ = dot_if_awaited(entry);
}

}  // namespace atolldb::region
