#include "region/core/quorum/verdicts.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/causality/restrict.h"

namespace atolldb::region {

namespace {
constexpr Duration kSendEvery = Duration::millis(500), kSendPauseMax = Duration::seconds(16);
constexpr size_t kSendBytes = 1u << 20;  // limits one message of resent conditional writes

struct Holding {
  Dot dot;
  const ConditionalWrites::Pending* write = nullptr;
  KeyView group;
  bool is_wide = false;
};

crdt::Delta delta_of(const ConditionalWrites::Pending& write) {
  auto delta = crdt::decode_update(write.delta);
  ensure(delta.has_value(), "a conditional write was decoded before it was kept");
  return std::move(*delta);
}

// A delta without a causal context counts as having seen `other`, since both writes may be acknowledged.
bool may_have_seen(const crdt::Delta& delta, const Dot& other) {
  return delta.contexts.empty() ||
         std::ranges::any_of(delta.contexts, [&](const crdt::DotSet& seen) { return seen.contains(other); });
}

// Two writes of one group are rivals if neither has seen the other. A wide write belongs to every group. With
// slots, the writes of one epoch are exempt: they are on different keys, and both may be acknowledged (rule
// 47). Adds to `losers` each write that has a rival which a higher epoch has allowed to take effect.
void find_losers(std::vector<Holding>& of_group, bool by_slots, std::set<Dot>& losers) {
  const auto are_isolated = [by_slots](const Holding& a, const Holding& b) {
    return by_slots && a.write->epoch == b.write->epoch && !canary("rivals_within_epoch");
  };
  const auto share_group = [](const Holding& a, const Holding& b) {
    return a.is_wide || b.is_wide || a.group == b.group;
  };
  std::ranges::sort(of_group, std::greater<>{}, [](const Holding& one) { return one.write->judged; });
  if (of_group.front().write->judged == of_group.back().write->judged ||
      std::ranges::all_of(of_group, std::bind_front(are_isolated, of_group.front())))
    return;
  std::vector<crdt::Delta> deltas;
  deltas.reserve(of_group.size());
  for (const Holding& one : of_group) deltas.push_back(delta_of(*one.write));
  for (size_t low = 0; low < of_group.size(); ++low)
    for (size_t high = 0; of_group[high].write->judged > of_group[low].write->judged; ++high) {
      if (!share_group(of_group[low], of_group[high]) || are_isolated(of_group[low], of_group[high]) ||
          may_have_seen(deltas[high], of_group[low].dot) || may_have_seen(deltas[low], of_group[high].dot))
        continue;
      losers.insert(of_group[low].dot);
      break;
    }
}
}  // namespace

// Returns the pending writes that a later election has missed. Every election sees every committed write, so
// these were never committed. A write was missed if a higher epoch has begun to serve without deciding it, or
// has allowed a concurrent write of the same group to take effect.
std::set<Dot> Verdicts::never_committed() const {
  std::set<Dot> out;
  const Placement& placement = node_.topology.placement;
  std::vector<Holding> undecided;
  for (const auto& [dot, write] : partition_.conditional.pending()) {
    if (write.verdict == Verdict::superseded) continue;
    if (write.judged < partition_.epochs.entered() && !canary("takeover_gives_no_verdict"))
      out.insert(dot);
    else
      undecided.push_back(
          {dot, &write, canary("rivals_by_key") ? KeyView(write.key) : placement.stored_group_of(write.key),
           placement.is_wide(write.key, write.more_keys) && !canary("wide_write_has_one_group")});
  }
  if (!rivals_are_judged()) return out;
  const bool has_wide = std::ranges::any_of(undecided, &Holding::is_wide);
  std::map<KeyView, std::vector<Holding>> by_group;
  for (const Holding& one : undecided) by_group[has_wide ? KeyView() : one.group].push_back(one);
  for (auto& [group, writes] : by_group) find_losers(writes, placement.by_slots, out);
  return out;
}

// A write that may have been committed may also have been acknowledged, so it keeps its earlier decision.
bool Verdicts::judge_all() {
  const std::set<Dot> superseded = never_committed();
  std::vector<Dot> unjudged;
  for (const auto& [dot, pending] : partition_.conditional.pending())
    if (pending.judged != epoch_) unjudged.push_back(dot);
  for (const Dot& dot : unjudged) {
    const ConditionalWrites::Pending pending = *partition_.conditional.find_pending(dot);
    Entry entry = pending.entry();
    if (superseded.contains(dot)) entry.verdict = Verdict::superseded;
    entry.judged = epoch_;
    if (partition_.merge(epoch_, entry, delta_of(pending)) != Merged::merged) return false;
    if (entry.verdict != pending.verdict) ++work_.counted.superseded;
    quorum_.forget_durable(dot);  // Only the new record counts, not that of the earlier coordinator.
    work_.effects.logged(node_.store.log_end(), partition_.id, dot);
  }
  return true;
}

// The late write must not take effect even if its condition is true. Otherwise a later election would see it
// as concurrent with an acknowledged write, and could cancel the acknowledged write.
void Verdicts::judge_late(Entry& entry, const crdt::Delta& delta) const {
  ensure(entry.pending() && partition_.conditional.find_pending(delta.dot()) == nullptr,
         "a late write waits for its verdict, and the takeover has not judged it");
  if (!canary("late_condition_holds")) entry.verdict = Verdict::superseded;
  entry.judged = epoch_;
}

void Verdicts::begin() {
  // The backlog of an absent region can list millions of guarded writes, which W replicas have long had.
  const auto is_held = [this](const crdt::DotSet& span) {
    return quorum_.holds(span) || partition_.commits.applied_by_quorum().covers(span);
  };
  const Backlog& backlog = partition_.backlog;
  backlog.visit_needed(backlog.begin(), is_held, [this](const Backlog::Entry& entry, uint64_t) {
    if (entry.conditional && !quorum_.holds(entry.dot)) open_.insert(entry.dot);
    return true;
  });
  for (const auto& [dot, pending] : partition_.conditional.pending()) open_.insert(dot);
  if (!partition_.conditional.pending().empty() && outcomes_enter_epochs())
    opening_key_ = partition_.conditional.pending().begin()->second.key;
  if (!canary("dropped_outcomes_ignored")) {
    unlisted_ = crdt::restrict_to(partition_.data().clock(), [this](const Actor& actor) {
      return node_.region_of(actor.node) == node_.region;
    });
    unlisted_.subtract(partition_.backlog.dots());
    unlisted_.subtract(partition_.backlog.confirmed());
    unlisted_.subtract(partition_.commits.applied_by_quorum());
    unlisted_.subtract(quorum_.held_among(unlisted_));
  }
  said_held_ = released_ = open_.empty() && unlisted_.empty();
}

// The loop stops at the first write that lacks a quorum, because this runs for every acknowledged write.
void Verdicts::forget_held() {
  while (!open_.empty() && quorum_.holds(*open_.begin())) open_.erase(open_.begin());
  if (!unlisted_.empty()) unlisted_.subtract(quorum_.held_among(unlisted_));
  if (opening_key_ && opening_ && quorum_.holds(*opening_)) opening_key_.reset();
}

bool Verdicts::all_held() const {
  return std::ranges::all_of(open_, [this](const Dot& dot) { return quorum_.holds(dot); }) &&
         (unlisted_.empty() || quorum_.held_among(unlisted_).covers(unlisted_));
}

// The log can drop a listed update at any time, because the updates of other regions go on arriving.
bool Verdicts::waits_for_exchange() const {
  return !unlisted_.empty() || (!canary("late_drop_ignored") && (!open_.empty() || opening_key_));
}

void Verdicts::note_all_held() {
  forget_held();
  said_held_ = true;
}

const Key* Verdicts::opening_due() const {
  return opening_key_ && !opening_ && all_held() ? &*opening_key_ : nullptr;
}

bool Verdicts::has_opened() const {
  return all_held() && (!opening_key_ || (opening_ && quorum_.holds(*opening_)));
}

bool Verdicts::may_tell_outcomes() const { return has_opened() || canary("takeover_opens_early"); }

std::vector<Dot> Verdicts::take_released() {
  std::vector<Dot> out;
  if (released_ || !has_opened()) return out;
  released_ = true;
  forget_held();
  for (Follower& follower : quorum_.followers()) follower.stream.forget_received();
  for (const auto& [dot, pending] : partition_.conditional.pending()) out.push_back(dot);
  return out;
}

size_t Verdicts::missing() const {
  const auto listed = std::ranges::count_if(open_, [this](const Dot& dot) { return !quorum_.holds(dot); });
  return static_cast<size_t>(listed) + unlisted_.size();
}

bool Verdicts::has(const Dot& dot, const Epoch& judged) const {
  const auto* here = partition_.conditional.find_pending(dot);
  return here != nullptr ? here->judged >= judged : partition_.data().clock().contains(dot);
}

void Verdicts::note_acknowledged(Follower& follower, const crdt::DotSet& dots) const {
  follower.pending_pause = kSendEvery;
  follower.judged.join(dots);
  follower.judged.subtract(follower.stream.acked());
  // No conditional write is applied before all are replicated, so logged ones must leave the stream's window.
  if (!released_) follower.stream.note_received(node_.now.monotonic, dots);
}

void Verdicts::send_again(Follower& follower) const {
  const Instant now = node_.now.monotonic;
  if (!partition_.conditional.has_indexed()) return;  // A write that is stuck gets indexed by a recount.
  if (now - follower.pending_sent < follower.pending_pause + node_.peers.delay(node_.now, follower.node))
    return;
  follower.pending_sent = now;
  Append append{partition_.id, epoch_, {}};
  size_t bytes = 0;
  for (const auto& [dot, pending] : partition_.conditional.pending()) {
    if (bytes > kSendBytes) break;
    if (pending.judged != epoch_ || partition_.backlog.dots().contains(dot)) continue;
    if (follower.judged.contains(dot) || follower.stream.acked().contains(dot)) continue;
    append.entries.push_back(pending.entry());
    bytes += pending.bytes();
  }
  if (append.entries.empty()) return;
  follower.pending_pause = std::min(std::max(follower.pending_pause * 2, kSendEvery), kSendPauseMax);
  append.before = partition_.uncommitted_arrivals();
  work_.out.send(follower.node, append);
}

}  // namespace atolldb::region
