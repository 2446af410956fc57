#include "region/core/quorum/sync_delegation.h"

#include <algorithm>
#include <string>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr Duration kAskSyncEvery = Duration::millis(100);
constexpr Duration kDelegationPatience = Duration::seconds(15);  // This allows two offers of a handover.
constexpr uint32_t kDelegationsMax = 3;
}  // namespace

std::vector<NodeNumber> SyncDelegation::able_followers() const {
  std::vector<NodeNumber> out;
  for (const Follower& follower : term_.quorum.followers()) {
    const Peer* peer = term_.node.peers.find(follower.node);
    if (peer != nullptr && peer->up && !peer->full && !peer->leaving && follower.counts != 0 &&
        follower.promise_counts && term_.node.peers.votes(follower.node))
      out.push_back(follower.node);
  }
  return out;
}

bool SyncDelegation::keeps_serving() const {
  const NodeState& node = term_.node;
  return term_.active && term_.verdicts.may_tell_outcomes() && node.region_serves() && !node.leaving &&
         !node.full;
}

bool SyncDelegation::is_possible() const {
  const Members& members = term_.quorum.members();
  return keeps_serving() && members.rings().size() == 1 && able_followers().size() >= members.w();
}

// A follower whose promise names missing updates becomes able only after this node has fetched them.
bool SyncDelegation::is_worth_waiting() const {
  const RingMembers& ring = term_.node.rings.target(term_.partition.id);
  const auto awaits_fetch = [this](const Follower& follower) {
    return follower.open_promise && term_.node.peers.up(follower.node);
  };
  return keeps_serving() && !is_possible() && ring.w < ring.n() && term_.quorum.reaches() &&
         std::ranges::none_of(term_.quorum.followers(), awaits_fetch) && !canary("sync_never_postponed");
}

bool SyncDelegation::begin(NodeNumber source, const crdt::DotSet& clock) {
  if (failures_ >= kDelegationsMax || !is_possible()) return false;
  source_ = source;
  goal_ = crdt::minus(clock, term_.partition.data().clock());
  states_.clear();
  progressed_ = term_.now();
  asked_ = progressed_ - kAskSyncEvery;
  if (is_running())
    term_.node.note(LogLevel::info,
                    "the followers fetch a long sync partition=" + std::to_string(raw(term_.partition.id)) +
                        " peer=" + term_.node.name_of(source));
  return true;
}

void SyncDelegation::on_offer(NodeNumber source) {
  if (term_.node.region_of(source) == term_.node.region_of(source_)) source_ = source;
}

// A follower gets more than was asked for if the source has taken writes since. The other followers need
// those updates as well, or the next coordinator could not commit them.
void SyncDelegation::on_state(NodeNumber from, const SyncState& state) {
  if (!is_running()) return;
  SyncState& known = states_[from];
  if (known.is_busy && known.chunks != state.chunks) progressed_ = term_.now();
  known = state;
  goal_.join(crdt::minus(state.clock, term_.partition.data().clock()));
}

AskSync SyncDelegation::question_for(NodeNumber follower, bool may_fetch) const {
  AskSync ask{term_.partition.id, term_.epoch};
  const auto own = states_.find(follower);
  if (own == states_.end() || own->second.is_busy) return ask;
  const crdt::DotSet lacks = crdt::minus(goal_, own->second.clock);
  for (const auto& [other, state] : states_) {
    if (state.is_busy || !state.clock.intersects(lacks)) continue;
    ask.source = other;
    ask.lacks = lacks;
    ask.lacks.intersect(state.clock);
    return ask;
  }
  return may_fetch ? AskSync{ask.partition, ask.epoch, source_, lacks} : ask;
}

// Each attempt chooses another follower to pull from the source, because one of them may be unable to reach
// it. The first attempt chooses the follower that is least likely to become the coordinator, and waits for
// any sync that an earlier coordinator has delegated (rule 96).
void SyncDelegation::tick() {
  if (!is_running() || term_.now() - asked_ < kAskSyncEvery) return;
  asked_ = term_.now();
  goal_.subtract(term_.partition.data().clock());
  const Peers& peers = term_.node.peers;
  const Duration delay = peers.find(source_) != nullptr ? peers.delay(term_.node.now, source_) : Duration{};
  const bool is_stuck =
      term_.now() - progressed_ > kDelegationPatience + delay && !canary("delegated_sync_awaited");
  if (is_stuck || !is_possible()) {
    ++failures_;
    return goal_.clear();
  }
  const std::vector<NodeNumber> able = able_followers();
  std::erase_if(states_, [&](const auto& one) { return std::ranges::count(able, one.first) == 0; });
  const bool may_fetch =
      failures_ > 0 || (states_.size() == able.size() &&
                        std::ranges::none_of(states_, [](const auto& one) { return one.second.is_busy; }));
  const NodeNumber fetcher = able[able.size() - 1 - failures_ % able.size()];
  for (const NodeNumber follower : able)
    term_.work.out.send(follower, question_for(follower, may_fetch && follower == fetcher));
}

bool SyncDelegation::holds_ring() const { return is_running() && !canary("ring_moves_during_sync"); }

std::optional<NodeNumber> SyncDelegation::heir() const {
  std::vector<NodeNumber> holders = able_followers();
  std::erase_if(holders, [this](NodeNumber node) {
    const auto at = states_.find(node);
    return at == states_.end() || at->second.is_busy || !at->second.clock.covers(goal_);
  });
  const size_t needed = canary("heir_alone_has_sync") ? 1 : term_.quorum.members().w();
  return holders.size() >= needed ? std::optional(holders.front()) : std::nullopt;
}

}  // namespace atolldb::region
