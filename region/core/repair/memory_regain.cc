// Decides from which replicas a node with an empty or outdated disk pulls, and when it votes again (rule 16).

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/repair/memory.h"

namespace atolldb::region {

bool Memory::is_alone(const Partition& partition) const {
  return std::ranges::all_of(partition.members().all(),
                             [this](NodeNumber node) { return node == node_.self; });
}

std::vector<NodeNumber> Memory::witnesses(const Partition& partition) const {
  std::vector<NodeNumber> out;
  for (const NodeNumber replica : partition.members().all())
    if (replica != node_.self) out.push_back(replica);
  if (!out.empty()) return out;
  // This node was the only replica. Only the replicas of the target ring can tell whether they have taken the
  // partition over since.
  out = far_witnesses(partition);
  if (node_.rings.moves(partition.id))
    for (const NodeNumber replica : node_.rings.target(partition.id).nodes)
      if (replica != node_.self) out.push_back(replica);
  return out;
}

// Returns one replica per other region to recover from: one that was already pulled, or else the first that
// is up and answers. Nodes still fetching data are skipped, or two new regions would wait for each other.
std::vector<NodeNumber> Memory::far_witnesses(const Partition& partition) const {
  const auto done = exchanged_.find(partition.id);
  const auto gave = [&](NodeNumber n) { return done != exchanged_.end() && done->second.any.contains(n); };
  const auto up = [&](NodeNumber n) {
    return peers_.up(n) && (peers_.find(n)->vote || peers_.find(n)->joining);
  };
  const auto answers = [&](NodeNumber n) { return up(n) && exchanges_.answers(partition.id, n); };
  std::vector<NodeNumber> out;
  for (const topology::Region& region : node_.topology.regions) {
    if (region.id == node_.region) continue;
    const auto& replicas = node_.rings.replicas(region.id, partition.id);
    auto witness = std::find_if(replicas.begin(), replicas.end(), gave);
    if (witness == replicas.end()) witness = std::find_if(replicas.begin(), replicas.end(), answers);
    if (witness == replicas.end()) witness = std::find_if(replicas.begin(), replicas.end(), up);
    if (witness != replicas.end()) out.push_back(*witness);
  }
  return out;
}

// Returns the replicas of all other regions if all of them run and are recovering too. No region would ever
// have a voter to recover from, so each region takes what the others have left (rule 101).
std::vector<NodeNumber> Memory::far_replicas_if_all_lost(const Partition& partition) const {
  std::vector<NodeNumber> out;
  if (is_of_new_region_ || node_.step == topology::RegionStep::arriving || canary("lost_regions_deadlock"))
    return out;
  for (const topology::Region& region : node_.topology.regions) {
    if (region.id == node_.region) continue;
    for (const NodeNumber replica : node_.rings.replicas(region.id, partition.id)) {
      if (!peers_.up(replica) || peers_.find(replica)->vote || peers_.find(replica)->joining) return {};
      out.push_back(replica);
    }
  }
  return out;
}

bool Memory::can_regain_now(const Partition& partition) const {
  const auto has_it = [this](NodeNumber node) { return peers_.up(node) && peers_.votes(node); };
  const std::vector<NodeNumber> others = witnesses(partition);
  return std::any_of(others.begin(), others.end(), has_it) || too_few_kept_theirs(partition);
}

// Returns how many other replicas of the ring a recovering node has to pull from.
uint32_t Memory::needed(const RingMembers& ring, NodeNumber self) {
  const uint32_t others = ring.n() - (ring.has(self) ? 1 : 0);
  return std::min(others, canary("memory_from_one") ? 1 : ring.alone());
}

bool Memory::has_enough(const Partition& partition, const std::set<NodeNumber>& given_back) const {
  const auto has = [&](NodeNumber node) { return given_back.contains(node); };
  const auto is_given_back = [&](const RingMembers& ring) {
    return std::ranges::count_if(ring.nodes, has) >= needed(ring, node_.self);
  };
  const Members& members = partition.members();
  if (!is_alone(partition)) return std::ranges::all_of(members.rings(), is_given_back);
  const auto far = far_witnesses(partition);
  // A node without data needs a source to recover from, or it would report existing keys as absent.
  const bool may_do_without = !node_.has_other_regions() || !partition.data().clock().empty();
  const bool has_source = !far_replicas_if_all_lost(partition).empty() ? has_far_data(partition)
                          : far.empty()                                ? may_do_without
                                                                       : std::ranges::any_of(far, has);
  return has_source && (!node_.rings.moves(partition.id) || is_given_back(node_.rings.target(partition.id)));
}

// Returns whether all other replicas are up, but too few of them vote for an ordinary recovery. An update
// that was only on W lost disks is gone, and waiting does not bring it back. Only the data of the remaining
// replicas and of the other regions can be recovered (docs/internals/replication.md, rule 16).
//
// A node of a new region has never acknowledged anything, so it needs only W replicas to be up. The other
// replicas will start as voters without data, and are too few to elect a coordinator among themselves.
bool Memory::too_few_kept_theirs(const Partition& partition) const {
  if (is_alone(partition)) return false;
  const auto is_there = [this](NodeNumber node) {
    return node == node_.self || dead_.contains(node) || (peers_.up(node) && !peers_.find(node)->joining);
  };
  const auto has_gathered = [&](const RingMembers& ring) {
    return std::ranges::count_if(ring.nodes, is_there) >= (is_of_new_region_ ? ring.w : ring.n());
  };
  return std::ranges::all_of(partition.members().rings(), has_gathered) &&
         !has_enough(partition, voting_replicas(partition));
}

// Returns the other replicas that are up and are voting members.
std::set<NodeNumber> Memory::voting_replicas(const Partition& partition) const {
  std::set<NodeNumber> out;
  for (const NodeNumber replica : partition.members().all())
    if (const Peer* peer = peers_.find(replica); peer != nullptr && peer->up && !peer->joining && peer->vote)
      out.insert(replica);
  return out;
}

// Any N-W+1 voting replicas together hold every committed update. Other regions then have nothing to add, and
// waiting for those regions could deadlock, because they may be waiting for this node to vote again.
bool Memory::hold_all_committed(const Partition& partition, const std::set<NodeNumber>& voters) const {
  const auto is_covered = [&](const RingMembers& ring) {
    const auto counts = [&ring](NodeNumber node) { return ring.counts(node); };
    return std::ranges::count_if(voters, counts) >= ring.promises();
  };
  return !is_of_new_region_ && std::ranges::all_of(partition.members().rings(), is_covered);
}

bool Memory::regained(const Partition& partition) const {
  const auto at = exchanged_.find(partition.id);
  const Done done = at == exchanged_.end() ? Done{} : at->second;
  if (has_enough(partition, done.with_vote)) return true;
  if (!too_few_kept_theirs(partition)) return false;
  const auto have = [&](NodeNumber node) { return done.any.contains(node); };
  const auto is_done = [&](NodeNumber node) {
    return have(node) || dead_.contains(node) || (is_of_new_region_ && !peers_.up(node));
  };
  if (!std::ranges::all_of(witnesses(partition), is_done)) return false;
  return hold_all_committed(partition, done.with_vote) || has_far_data(partition);
}

bool Memory::has_far_data(const Partition& partition) const {
  const auto done = exchanged_.find(partition.id);
  const auto gave = [&](NodeNumber n) { return done != exchanged_.end() && done->second.any.contains(n); };
  if (const auto lost = far_replicas_if_all_lost(partition); !lost.empty())
    return std::ranges::all_of(lost, gave);
  const auto far = far_witnesses(partition);
  return std::ranges::all_of(far, gave) && (!far.empty() || !node_.has_other_regions());
}

// Tries to get the other regions' data from a local replica. Returns false if this node has to fetch it.
bool Memory::share_fetch(const Partition& partition) {
  const SharedFetches::Outcome outcome = shared_.advance(partition);
  Done& done = exchanged_[partition.id];
  done.any.insert(outcome.sources.begin(), outcome.sources.end());
  done.with_vote.insert(outcome.sources.begin(), outcome.sources.end());
  done.covered = std::max(done.covered, outcome.covered);
  return !outcome.must_fetch;
}

void Memory::on_ask_fetch(NodeNumber from, const AskFetch& ask, const Partition& partition) {
  const bool is_fetching = own_.joining || (regaining() && !has_far_data(partition) && !regained(partition));
  shared_.on_ask(from, ask, partition, is_fetching);
}

void Memory::on_exchanged(const Partition& partition, const Exchanges::Pulled& pulled) {
  shared_.on_pulled(partition, pulled);
  Done& done = exchanged_[pulled.partition];
  done.any.insert(pulled.from);
  if (pulled.vote) done.with_vote.insert(pulled.from);
  done.covered = std::max(done.covered, pulled.covered);
}

// Lets the history gap (rule 18) begin where the data ends that other regions have given back. A token stands
// for all partitions, so the partition that lags most decides. Before format 17, syncs name no watermarks.
void Memory::widen_gap() {
  if (!node_.has_other_regions() || !node_.compatibility.allows(Feature::node_watermarks) ||
      canary("gap_begins_at_heard_watermark"))
    return;
  HistoryGap gap{own_.gap.before, own_.gap.before};
  for (const Partition* partition : partitions_()) {
    const Done& done = exchanged_[partition->id];
    const bool is_from_replicas = !is_alone(*partition) && (has_enough(*partition, done.with_vote) ||
                                                            hold_all_committed(*partition, done.with_vote));
    if (!is_from_replicas) gap.after = std::min(gap.after, done.covered);
  }
  if (work_.lost_history.add({node_.region, gap})) pass_on_gap(node_.region);
}

void Memory::regain() {
  bool all = true, has_loss = false;
  uint64_t ids_forgotten_ms = 0;
  for (Partition* partition : partitions_()) {
    const bool last_resort = too_few_kept_theirs(*partition);
    if (last_resort || is_alone(*partition))  // The request ids of increments may be lost.
      ids_forgotten_ms =
          std::max(work_.hlc.highest().wall_ms(), node_.data_time_ms()) + crdt::HybridClock::kDriftMaxMs;
    const bool needs_far = last_resort && !hold_all_committed(*partition, voting_replicas(*partition));
    has_loss = has_loss || may_have_lost_writes(*partition);
    if (regained(*partition)) continue;
    all = false;
    const Done& done = exchanged_[partition->id];
    const auto want = [&](const std::vector<NodeNumber>& nodes, bool votes_only) {
      for (const NodeNumber node : nodes) {
        const Peer& peer = *peers_.find(node);
        if (peer.up && (peer.vote || !votes_only) && !(votes_only ? done.with_vote : done.any).contains(node))
          exchanges_.want(partition->id, node, true);
      }
    };
    want(witnesses(*partition), !last_resort);
    // A replica that was pulled before it became a voter may have been empty then, so it is pulled again.
    if (last_resort && !needs_far) want(witnesses(*partition), true);
    if (needs_far && !share_fetch(*partition)) want(far_witnesses(*partition), true);
    if (needs_far || is_alone(*partition)) want(far_replicas_if_all_lost(*partition), false);
  }
  is_held_by_loss_ = is_held_by_loss_ && has_loss;
  if (has_loss) note_loss();
  if (!all || is_held_by_loss_ || regaining_done_ || !node_.held.damaged.empty() || !node_.store.has_room())
    return;
  regaining_done_ = true;
  forked_.clear();
  if (own_.loss == WriteLoss::accepted) own_.loss = WriteLoss::none;
  RegainedRecord regained;
  regained.ids_forgotten_ms = ids_forgotten_ms;
  for (Partition* partition : partitions_()) {
    partition->request_ids.note_regained(partition->promised().number, ids_forgotten_ms);
    regained.lost_epochs.emplace_back(partition->id, partition->request_ids.lost_epoch());
  }
  storage::Batch batch;
  widen_gap();
  log_gaps(batch);
  batch.records.push_back(to_bytes(regained));
  batch.records.push_back(to_bytes(standing_with_loss(Standing::vote)));
  journal_.commit(std::move(batch));
  own_.logged.standing = Standing::vote;
  work_.out.run_when(node_.store.log_end(), [this, start = own_.start] {
    if (start != own_.start) return;  // The node has lost its state again.
    lost_ = is_of_new_region_ = false;
    own_.standing = Standing::vote;
    node_.note(LogLevel::info, "memory regained start=" + std::to_string(own_.start));
  });
}

}  // namespace atolldb::region
