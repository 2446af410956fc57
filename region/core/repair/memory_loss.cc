// Handles the losses that need an operator, and the rollback of a running node (rules 100 to 102).

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/repair/memory.h"

namespace atolldb::region {

namespace {
constexpr const char* kNoRoomForConsent = "the node's disk is full; give the disk more space";
}  // namespace

// Returns whether the replicas that have kept their disks may all lack a committed update.
bool Memory::may_have_lost_writes(const Partition& partition) const {
  if (is_of_new_region_ || node_.step == topology::RegionStep::arriving || regaining_done_) return false;
  return is_alone(partition) ||
         (too_few_kept_theirs(partition) && !hold_all_committed(partition, voting_replicas(partition)));
}

StandingRecord Memory::standing_with_loss(Standing standing) const {
  return {static_cast<uint8_t>(standing), 0, EarlierDisk::unsaid, true, own_.logged.gap, own_.loss};
}

void Memory::log_loss(WriteLoss loss) {
  own_.loss = loss;
  is_held_by_loss_ = false;
  journal_.commit_from_reserve({.records = {to_bytes(standing_with_loss(own_.logged.standing))}});
}

void Memory::note_loss() {
  if (own_.loss == WriteLoss::none && !canary("loss_goes_unreported")) log_loss(WriteLoss::unaccepted);
  if (own_.loss != WriteLoss::unaccepted) return;
  if (!std::exchange(told_too_few_, true))
    node_.note(LogLevel::error,
               "too many replicas have lost their disks: what only they had acknowledged is lost, the rest "
               "comes from all that are left and from other regions");
  if (node_.has_other_regions() || canary("only_region_serves_after_loss")) return;
  if (!std::exchange(is_held_by_loss_, true))
    node_.note(LogLevel::error,
               "this node waits until the loss of writes is accepted remedy=\"atoll node "
               "forget-disk " +
                   node_.name_of(node_.self) + "\"");
}

// Returns whether the disk has lost writes that no other node can supply. The node would answer with older
// values, so it does not join until an operator accepts the loss.
bool Memory::awaits_consent_to_loss() const {
  if (joined_ || !lost_ || is_loss_accepted_ || !node_.held.damaged.empty()) return false;
  return std::ranges::any_of(partitions_(), [this](const Partition* one) { return !can_regain(*one); });
}

Result<bool> Memory::forget_earlier_disk() {
  if (awaits_consent_to_loss()) {
    is_loss_accepted_ = true;
    return true;
  }
  if (joined_ && own_.loss != WriteLoss::none) {
    if (!node_.store.has_reserve()) return {Errc::full, kNoRoomForConsent};
    log_loss(regaining() ? WriteLoss::accepted : WriteLoss::none);
    node_.note(LogLevel::warn, "an operator has accepted the loss of acknowledged writes");
    // The rest of a recovery still has to allow for the earlier disk.
    if (own_.joining || own_.standing != Standing::vote || !own_.earlier_disk_may_return) return true;
  }
  if (!own_.earlier_disk_may_return) return false;
  if (own_.joining || own_.standing != Standing::vote)
    return {Errc::unavailable,
            "the node is still fetching its data, and may yet need its earlier disk; try again when `atoll "
            "status` shows the state vote"};
  if (!node_.store.has_reserve()) return {Errc::full, kNoRoomForConsent};
  log_earlier_disk(EarlierDisk::forgotten);
  node_.note(LogLevel::info, "an operator has ruled out that an earlier disk of this node comes back");
  return true;
}

bool Memory::are_local_peers_dead() const {
  return std::ranges::all_of(
      peers_.all(), [this](const auto& one) { return !one.second.local || dead_.contains(one.first); });
}

// Returns the nodes of the region whose answers this node needs in order to join, and could do without.
std::set<NodeNumber> Memory::awaited_to_join() const {
  std::set<NodeNumber> nodes;
  const bool has_witness = regions_.contains(node_.region);
  if (node_.now.monotonic - began_ < kTellAfter || is_to_be_told() || (!has_witness && disk_start_ == 0))
    return nodes;
  const bool needs_all = (!has_witness && has_local_peers()) || !missing_at_first_start().empty();
  for (const auto& [node, peer] : peers_.all())
    if (peer.local && !agreed_.contains(node) && (needs_all || is_awaited_when_down(node)))
      nodes.insert(node);
  return nodes;
}

Memory::Needs Memory::needs() const {
  Needs out{.consent = is_held_by_loss_ || awaits_consent_to_loss()};
  if (!joined_) out.nodes = awaited_to_join();
  if (regaining() && !is_of_new_region_)
    for (const Partition* partition : partitions_()) {
      if (regained(*partition)) continue;
      if (may_have_lost_writes(*partition))
        out.regions |= node_.has_other_regions() && far_witnesses(*partition).empty() &&
                       far_replicas_if_all_lost(*partition).empty();
      else if (!has_enough(*partition, voting_replicas(*partition)))
        for (const NodeNumber replica : partition->members().all()) out.nodes.insert(replica);
    }
  std::erase_if(out.nodes, [this](NodeNumber node) {
    return node == node_.self || peers_.up(node) || dead_.contains(node);
  });
  return out;
}

Result<bool> Memory::forget_dead_peer(const std::string& name) {
  const topology::Node* peer = node_.topology.find(name);
  if (peer == nullptr) return {Errc::invalid, "this node's topology has no node of that name"};
  if (peer->number == node_.self || peers_.up(peer->number))
    return {Errc::refused, "this node still hears " + name + "; stop that node first, or leave out --dead"};
  if (!needs().nodes.contains(peer->number)) return false;
  if (!node_.store.has_reserve()) return {Errc::full, kNoRoomForConsent};
  if (joined_) log_loss(WriteLoss::accepted);
  if (!canary("dead_replica_is_awaited")) dead_.insert(peer->number);
  node_.note(LogLevel::warn, "an operator has given up the disk of a dead peer peer=" + name);
  return true;
}

bool Memory::on_witnessed(NodeNumber from, const Witnessed& message) {
  if (!rollbacks_.hear(*peers_.find(from), message)) return false;
  node_.note(LogLevel::error,
             "this node was rolled back while it ran, and recovers as from an outdated disk "
             "witness=" +
                 node_.name_of(from));
  const auto is_own = [this](const crdt::DotSet::Entry& entry) {
    return entry.actor.node == node_.self && entry.actor.start == own_.start;
  };
  for (const Partition* partition : partitions_())
    if (std::ranges::any_of(partition->data().clock().entries(), is_own)) forked_.insert(partition->id);
  work_.out.drop_votes();
  is_rolled_back_ = own_.joining = own_.earlier_disk_may_return = true;
  return true;
}

// Returns whether the peer has yet to say what it knows of the used disk with which this node has joined.
// After a recovery, the age of that disk no longer matters.
bool Memory::is_late_witness(const Peer& peer) const {
  return peer.local && peer.up && !lost_ && !regaining_done_ && disk_start_ != 0 &&
         !agreed_.contains(peer.node) && has_feature(peer, Feature::rollback_checks);
}

// The node has voted without its later writes, so clients may have missed them even if they return now.
bool Memory::on_late_position(NodeNumber from, const Position& position) {
  if (own_.joining || position.random != own_.random || !is_late_witness(*peers_.find(from)) ||
      !node_.store.has_reserve())
    return false;
  agreed_.insert(from);
  if (position.known_start >= own_.start || canary("late_witness_ignored") ||
      std::pair(position.known_start, position.known_position) <= std::pair(disk_start_, disk_position_))
    return false;
  node_.note(LogLevel::error,
             "this node has served from an outdated disk, and recovers now witness=" + node_.name_of(from));
  log_loss(WriteLoss::unaccepted);
  work_.out.drop_votes();
  is_rolled_back_ = own_.joining = own_.earlier_disk_may_return = true;
  return true;
}

// A restart would take a new incarnation number, and hide that this process has served from an older disk.
void Memory::note_refused(NodeNumber from) {
  if (is_late_witness(*peers_.find(from)) && node_.store.has_reserve()) log_loss(WriteLoss::unaccepted);
}

// A sync skips the updates whose dots this node has reused, so only an empty partition gets them back. The
// other replicas may have been rolled back too, so the copy stays until enough of them have answered as
// voters.
bool Memory::take_if_forked(const Partition& partition) {
  if (!forked_.contains(partition.id) || is_alone(partition) || canary("forked_copy_stays") ||
      !has_enough(partition, exchanged_[partition.id].with_vote))
    return false;
  forked_.erase(partition.id);
  node_.note(LogLevel::warn,
             "a partition may hold writes from after the rollback, and is fetched again as if it "
             "were damaged partition=" +
                 std::to_string(raw(partition.id)));
  return true;
}

}  // namespace atolldb::region
