#include "region/node/races/grant_log.h"

#include <algorithm>
#include <utility>

namespace atolldb::node {

namespace {
// Finds the grants of another region by their subjects.
class NoticeIndex {
 public:
  explicit NoticeIndex(const std::vector<GrantNotice>& notices) {
    for (const GrantNotice& notice : notices)
      for (const GrantNotice::Subject& subject : notice.subjects) all_.push_back({subject, &notice});
    std::ranges::stable_sort(all_, {}, &Remote::hash);
  }

  // A busy lock has many grants. Only the first grant that does not precede `grant` has to be checked.
  bool has_rival(const region::Grant& grant, const Dot& dot, const crdt::DotSet& seen) const {
    const auto precedes = [&](const Remote& other) {
      return seen.contains(other.notice->dot) || other.subject.until_ms < grant.from_ms;
    };
    const auto begin = std::ranges::lower_bound(all_, grant.subject, {}, &Remote::hash);
    const auto end = std::ranges::upper_bound(all_, grant.subject, {}, &Remote::hash);
    const auto first = std::partition_point(begin, end, precedes);
    return first != end && !first->notice->seen.contains(dot) && first->subject.from_ms <= grant.until_ms;
  }

 private:
  struct Remote {
    GrantNotice::Subject subject;
    const GrantNotice* notice = nullptr;
    uint64_t hash() const { return subject.hash; }
  };
  std::vector<Remote> all_;
};
}  // namespace

size_t GrantLog::Update::bytes() const {
  size_t sum = sizeof(Update) + grants.capacity() * sizeof(region::Grant);
  for (const region::Grant& grant : grants) sum += grant.key.size();
  for (const auto& entry : seen.entries())
    sum += sizeof(entry) + entry.above.size() * sizeof(crdt::DotSet::Interval);
  return sum;
}

void GrantLog::add(const Epoch& epoch, const Dot& dot, crdt::DotSet&& seen,
                   std::vector<region::Grant>&& grants) {
  follow_epoch(epoch);
  updates_.push_back({dot, std::move(seen), std::move(grants)});
  bytes_ += updates_.back().bytes();
}

void GrantLog::follow_epoch(const Epoch& epoch) {
  if (std::exchange(epoch_, epoch) == epoch) return;
  for (; updates_.size() > committed_; updates_.pop_back()) bytes_ -= updates_.back().bytes();
}

void GrantLog::note_committed(const Epoch& highest, const crdt::DotSet& committed) {
  follow_epoch(highest);
  while (committed_ < updates_.size() && committed.contains(updates_[committed_].dot)) ++committed_;
}

void GrantLog::shrink_to(size_t bytes_max) {
  for (; bytes_ > bytes_max; updates_.pop_front()) {
    bytes_ -= updates_.front().bytes();
    if (committed_ == 0) continue;
    --committed_;
    ++dropped_;
  }
}

size_t GrantLog::first_unannounced(RegionId to) const {
  const auto at = announced_.find(to);
  return at == announced_.end() ? 0 : std::max(at->second, dropped_) - dropped_;
}

std::vector<GrantNotice> GrantLog::take_notices(RegionId to, const crdt::DotSet& held) {
  std::vector<GrantNotice> notices;
  size_t next = first_unannounced(to);
  for (size_t grants = 0; next < committed_ && held.contains(updates_[next].dot); ++next) {
    if (grants >= kAnnouncedAtOnceMax) continue;
    const Update& update = updates_[next];
    notices.push_back({update.dot, update.seen, {}});
    for (const region::Grant& grant : update.grants)
      notices.back().subjects.push_back({grant.subject, grant.from_ms, grant.until_ms});
    grants += update.grants.size();
  }
  announced_[to] = dropped_ + next;
  return notices;
}

// The search skips the updates that the first notice had seen, so its cost follows the replication lag.
void GrantLog::report_races(const std::vector<GrantNotice>& notices,
                            const std::function<void(const region::Grant&)>& report) {
  if (notices.empty()) return;
  const auto was_seen = [&](const Update& update) { return notices.front().seen.contains(update.dot); };
  const auto end = updates_.begin() + static_cast<ptrdiff_t>(committed_);
  auto update = std::partition_point(updates_.begin(), end, was_seen);
  if (update == end) return;
  for (const NoticeIndex index(notices); update != end; ++update)
    for (size_t i = update->raced; i < update->grants.size(); ++i) {
      if (!index.has_rival(update->grants[i], update->dot, update->seen)) continue;
      report(update->grants[i]);
      std::swap(update->grants[i], update->grants[update->raced++]);
    }
}

}  // namespace atolldb::node
