#include "region/core/moves.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "topology/region_steps.h"

namespace atolldb::region {

namespace {
constexpr Duration kTellRevisionEvery = Duration::millis(200);
}  // namespace

void Moves::tell_revision(NodeNumber to) {
  Peer& peer = *peers_.find(to);
  if (node_.now.monotonic - peer.told_revision < kTellRevisionEvery) return;
  peer.told_revision = node_.now.monotonic;
  work_.out.send(to, Revised{node_.revision});
}

void Moves::on_revised(NodeNumber from, const Revised& m) {
  // The rest of the frame would come from a node that is unknown by then. Another peer tells the revision.
  if (m.revision.has_left(from) && !m.revision.has_left(node_.self)) return;
  const Status taken = adopt(m.revision);
  if (!taken && taken.error().code != Errc::full)  // else it is told again, and has said so
    node_.note(LogLevel::error, "a peer's topology file was refused peer=" + node_.name_of(from) + " why=\"" +
                                    taken.error().message + "\"");
}

Status Moves::adopt(const topology::Revision& revision) {
  if (revision.number <= node_.revision.number) return ok();
  if (revision.file.digest != node_.topology.digest) return {Errc::refused, "it is another cluster's"};
  if (topology::has_split(node_.revision, node_.region, revision))
    return {Errc::refused, "it belongs to regions that have split from this one"};
  const bool has_left = revision.has_left(node_.self);
  const topology::Topology nodes = revision.with_leaving();
  if (!has_left && nodes.find(node_.self) == nullptr) return {Errc::refused, "it does not have this node"};
  if (Status kept = node_.host.keep_file(revision); !kept) return kept;
  // An operator's file does not show the places of removed regions, so a new node may have the wrong id.
  work_.starts_again = !has_left && nodes.find(node_.self)->region != node_.region;
  if (work_.starts_again) return ok();
  const uint64_t file_before = node_.configurations.own().file;
  adopt_(revision);
  // A steward proposes nothing while a peer's last report names another file, so the next tick reports again.
  if (node_.configurations.own().file != file_before)
    for (auto& [node, peer] : peers_.all()) peer.told_configuration = Instant{INT64_MIN / 2};
  revised_ = true;
  if (has_left) {
    uint64_t kept = 0;
    for (const auto& [id, partition] : partitions_.all()) kept += partition->weak_writes().dots.size();
    for (const auto& [id, held] : hints_.store().all()) kept += held.hints.size();
    if (kept > 0)
      node_.note(LogLevel::error,
                 "this node was removed before it could hand off its weak writes and hints; they may be lost "
                 "count=" +
                     std::to_string(kept));
    if (!node_.leaving) drain_();
    return ok();
  }
  partitions_.hold_own();
  node_.note(LogLevel::info, "goes by another topology file number=" + std::to_string(revision.number) +
                                 " topology=" + node_.revision.file.file_digest());
  partitions_.wake_all();
  return ok();
}

// Replicas of the old ring alone are not told when the new one goes on without them: they ask.
void Moves::look(uint64_t seconds) {
  if (node_.own.joining) return;
  hints_.watch_weak_writes(partitions_.all());
  std::map<NodeNumber, Confirm> asks;
  bool counts = node_.revision.file.find(node_.self) != nullptr;
  for (const auto& [id, partition] : partitions_.all()) {
    const RingMembers& target = node_.rings.target(id);
    if (target.has(node_.self)) continue;
    // A node that has lost its state learns the partition's stage only from its recovery (rule 16).
    const bool recovers = node_.own.standing == Standing::lost && partition->may_count();
    if (!recovers && !node_.rings.members(id, stage_of(partition->promised())).has(node_.self)) {
      leave(*partition);
      continue;
    }
    counts = true;
    if (coordinators_.peek(id) != nullptr) continue;
    const NodeNumber who = target.nodes[seconds % target.n()];
    if (peers_.up(who)) asks[who].epochs.emplace_back(id, partition->promised());
  }
  for (const auto& [node, ask] : asks) work_.out.send(node, ask);
  // Requests that it had forwarded would stay without an answer once the others forget this node.
  if (!counts && !node_.leaving && hints_.store().all().empty()) drain_();
}

// A ring without this node may have done again what only this node has. So it forgets that before it hears
// more, and begins to learn from nothing where it is to come back. False: there is no room for that now.
bool Moves::reset_if_left(Partition& partition, const Epoch& epoch) {
  if (partition.reset_if_ring_has_changed(epoch)) return false;
  if (!node_.rings.moves(partition.id) || canary("who_has_left_remembers")) return true;
  const uint32_t stage = stage_of(std::max(epoch, partition.promised()));
  if (partition.learns_in(stage) || node_.rings.members(partition.id, stage).has(node_.self)) return true;
  if (!partition.has_nothing()) {
    if (!node_.store.has_reserve()) return false;
    if (epoch > partition.promised()) partition.promise(epoch);
    if (!leave(partition)) return false;
  }
  partition.begin_to_learn(stage);
  return true;
}

// Nobody needs what this node has of the partition any more. False: there is no room to say so.
bool Moves::leave(Partition& partition) {
  if (partition.has_nothing()) return true;
  if (!node_.store.has_reserve()) return false;
  coordinators_.depose(partition.id);
  if (!hints_.keep_weak_writes(partition) || !node_.store.has_reserve()) return false;
  storage::Batch batch;
  exchanges_.drop_scans(partition.id);
  exchanges_.abandon(partition.id, batch);
  exchanges_.forget(partition.id);
  partition.reset(batch);
  journal_.commit_from_reserve(std::move(batch));
  node_.note(LogLevel::debug, "has left a partition partition=" + std::to_string(raw(partition.id)));
  return true;
}

}  // namespace atolldb::region
