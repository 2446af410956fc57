#include "region/services/audit/event_set.h"

#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/base/siphash.h"
#include "region/request/versioned.h"

namespace atolldb::audit {

namespace {
auto preference_of(const EventSet::Entry& entry) {
  const bool is_anonymous = entry.event.actor.user.empty() != canary("anonymous_event_wins");
  return std::tuple(is_anonymous, entry.event.time_ms, entry.hash);
}
}  // namespace

const EventSet::Times& EventSet::Shares::largest() const {
  const Times* most = &by_user.begin()->second;
  for (const auto& [user, times] : by_user) {
    const bool is_tie = times.size() == most->size() || canary("flood_drops_quiet_user");
    if (is_tie ? *times.begin() < *most->begin() : times.size() > most->size()) most = &times;
  }
  return *most;
}

// A user who has lost events is at most one event behind the user who has the most.
uint64_t EventSet::Shares::dropped_until() const {
  const size_t most = largest().size();
  uint64_t until_ms = 0;
  for (const auto& [user, times] : by_user)
    if (times.size() + 1 >= most) until_ms = std::max(until_ms, times.begin()->first);
  return until_ms;
}

bool EventSet::add(const Event& event) {
  Entry entry{event, siphash24({}, region::encode_versioned(0, event)), ++arrivals_};
  if (const auto known = entries_.find(event.id); known != entries_.end()) {
    if (preference_of(known->second) <= preference_of(entry)) return false;
    erase(event.id);
  }
  hashes_[event.id % kBuckets] ^= entry.hash;
  entries_.emplace(event.id, std::move(entry));
  Shares& shares = kinds_[event.kind];
  shares.by_user[event.actor.user].emplace(event.time_ms, event.id);
  if (++shares.count > events_of_kind_max_) erase(shares.largest().begin()->second);
  return entries_.contains(event.id);
}

void EventSet::erase(uint64_t id) {
  const Entry& entry = entries_.at(id);
  Shares& shares = kinds_[entry.event.kind];
  Times& times = shares.by_user[entry.event.actor.user];
  times.erase({entry.event.time_ms, id});
  if (times.empty()) shares.by_user.erase(entry.event.actor.user);
  --shares.count;
  hashes_[id % kBuckets] ^= entry.hash;
  entries_.erase(id);
}

Page EventSet::find(const Query& query) const {
  Page page;
  page.next.arrival = arrivals_;
  if (query.after.arrival >= arrivals_) return page;
  std::vector<const Event*> matches;
  for (const auto& [kind, shares] : kinds_) {
    if (!query.kinds.empty() && std::ranges::count(query.kinds, kind) == 0) continue;
    if (shares.count == events_of_kind_max_ && shares.dropped_until() >= query.since_ms)
      page.dropped.emplace_back(kind, shares.dropped_until());
    for (const auto& [user, times] : shares.by_user) {
      if (!query.user.empty() && user != query.user) continue;
      size_t taken = 0;
      for (auto at = times.rbegin(); at != times.rend() && at->first >= query.since_ms; ++at) {
        const Entry& entry = entries_.at(at->second);
        if (entry.arrival <= query.after.arrival) continue;
        if (!query.region.empty() && entry.event.region != query.region) continue;
        matches.push_back(&entry.event);
        if (++taken > query.limit) break;
      }
    }
  }
  std::ranges::sort(matches, [](const Event* a, const Event* b) { return is_earlier(*a, *b); });
  page.has_earlier = matches.size() > query.limit;
  for (size_t i = page.has_earlier ? matches.size() - query.limit : 0; i < matches.size(); ++i)
    page.events.push_back(*matches[i]);
  return page;
}

}  // namespace atolldb::audit
