#include "region/core/repair/folding.h"

#include <algorithm>
#include <string>

#include "crdt/base/canary.h"
#include "crdt/causality/floors.h"
#include "crdt/deltas/difference.h"
#include "region/core/coordinator/coordinator.h"
#include "region/core/repair/clock_gaps.h"
#include "region/core/repair/obstacles.h"

namespace atolldb::region {
namespace {

// A fold compacts a version vector: one entry, a floor, replaces a node's finished incarnations (rule 38). A
// fold changes no key, but every update needs a key of its partition. This function returns such a key.
Key key_of_fold(const Placement& placement, PartitionId partition, uint8_t database) {
  for (uint64_t number = 0;; ++number)
    if (Key key("atoll:fold:" + std::to_string(number), database);
        placement.place(key).partition == partition)
      return key;
}

bool is_second_pass(const AskFold& question) { return question.round % 2 == 1; }

}  // namespace

// -- What to fold

// Each region compacts the entries of its own nodes. The first region also does so for regions that are gone.
bool Folding::is_to_fold(const Actor& actor) const {
  const RegionId region = node_.region_of(actor.node);
  const bool is_inherited =
      node_.region == node_.present.front() && node_.revision.step_of(region) == topology::RegionStep::gone;
  return (region == node_.region || is_inherited) && is_over(node_, actor) &&
         actor.start < start_by_time(node_.now.wall_ms);
}

// Chooses up to which incarnation each node's entries are merged. That incarnation has an update in the
// partition, so any replica can tell a returning node to choose a higher incarnation number.
crdt::DotSet Folding::choose_floors(const Partition& partition) const {
  const crdt::DotSet& clock = partition.data().clock();
  std::map<NodeNumber, uint32_t> last_starts;
  size_t entries = 0;
  bool is_old = false;
  for (const crdt::DotSet::Entry& entry : clock.entries()) {
    is_old = is_old || entry.is_floor() || node_.revision.has_left(entry.actor.node);
    if (entry.is_floor() || !is_to_fold(entry.actor)) continue;
    last_starts[entry.actor.node] = entry.actor.start;
    ++entries;
  }
  crdt::DotSet floors;
  if (!is_old && entries < node_.host.folds.first_entries) return floors;
  for (const auto& [node, start] : last_starts) crdt::append_floor(floors, node, start);
  return floors;
}

std::set<NodeNumber> Folding::whom_to_ask() const {
  std::set<NodeNumber> out;
  for (const auto& [number, peer] : node_.peers.all()) {
    if (!peer.up && canary("fold_without_the_silent")) continue;
    if (!peer.local && canary("fold_without_other_regions")) continue;
    out.insert(number);
  }
  return out;
}

// Returns why this node cannot agree to the compaction (fold), if it cannot. A delete made before its replica
// had all the folded updates may remove only some of their running totals. It must commit before the fold,
// because the later check (horizons.h) does not wait for a replica that has left the ring (rule 40). Later
// updates are no obstacle, so a partition that is always being written is folded, too.
FoldObstacle Folding::judge(const AskFold& question) {
  const Partition* partition = partitions_.peek(question.partition);
  const FoldObstacle obstacle = find_obstacle(node_, partition, hints_, question);
  if (obstacle != FoldObstacle::none || partition == nullptr) return obstacle;
  const Mark present{question.revision, question.issued, partition->commits.last_entered()};
  const std::pair<PartitionId, RegionId> asker{question.partition, node_.region_of(question.epoch.node)};
  Mark& mark = marks_.try_emplace(asker, present).first->second;
  if (mark.revision != present.revision || mark.issued != present.issued) mark = present;
  return is_second_pass(question) && has_uncommitted_up_to(*partition, mark.last_entered)
             ? FoldObstacle::hints
             : FoldObstacle::none;
}

// -- Rounds

void Folding::tick_second() {
  const Partitions& all = partitions_.all();
  size_t rounds_left = kRoundsASecond;
  auto at = all.upper_bound(last_);
  for (size_t left = all.size(); left > 0; --left, ++at) {
    if (at == all.end()) at = all.begin();
    if (!leads(*at->second) || !node_.region_serves()) {
      wanted_.erase(at->first);
      continue;
    }
    if (rounds_left > 0) last_ = at->first;
    look_at(*at->second, rounds_left);
    ask_for_horizon(*at->second, rounds_left);
  }
}

void Folding::look_at(const Partition& partition, size_t& rounds_left) {
  const auto at = wanted_.find(partition.id);
  if (at == wanted_.end()) {
    if (crdt::DotSet floors = choose_floors(partition); !floors.empty())
      wanted_[partition.id] = {std::move(floors), node_.now.monotonic + node_.host.folds.delay, {}};
    return;
  }
  Wanted& wanted = at->second;
  if (wanted.round && node_.now.monotonic - wanted.round->began > kAnswersWithin) {
    postpone(partition, wanted, *wanted.round->unanswered.begin(), FoldObstacle::silent);
  } else if (wanted.round) {
    ask(*wanted.round);
  } else if (partition.data().clock().covers(wanted.floors)) {
    wanted_.erase(at);
  } else if (node_.now.monotonic >= wanted.due && rounds_left > 0) {
    --rounds_left;
    begin_round(partition, wanted);
  }
}

void Folding::begin_round(const Partition& partition, Wanted& wanted) {
  const uint64_t issued = crdt::hash_of_clock(crdt::beneath(partition.data().clock(), wanted.floors));
  const AskFold question{partition.id,
                         work_.prng.next() & ~uint64_t{1},
                         partition.coordinator()->epoch(),
                         node_.revision.number,
                         wanted.floors,
                         issued};
  if (const FoldObstacle own = judge(question); own != FoldObstacle::none)
    return postpone(partition, wanted, node_.self, own);
  std::set<NodeNumber> asked = whom_to_ask();
  for (const NodeNumber node : asked)
    if (!node_.peers.up(node)) return postpone(partition, wanted, node, FoldObstacle::silent);
  wanted.round = Round{question, std::move(asked), node_.now.monotonic};
  ask(*wanted.round);
  go_on(partition, wanted);
}

// Each round asks all nodes twice. A hint that left its node before pass one is at a replica in pass two. A
// write that a replica made before its first answer is committed by pass two, or that pass finds it.
void Folding::go_on(const Partition& partition, Wanted& wanted) {
  Round& round = wanted.round.value();
  if (round.unanswered.empty() && !is_second_pass(round.question)) {
    ++round.question.round;
    round.unanswered = whom_to_ask();
    ask(round);
  }
  if (!round.unanswered.empty()) return;
  const FoldObstacle own = judge(round.question);
  if (own != FoldObstacle::none) return postpone(partition, wanted, node_.self, own);
  if (!write_fold(partition, wanted.floors))
    return postpone(partition, wanted, node_.self, FoldObstacle::behind);
  wanted_.erase(partition.id);
}

void Folding::ask(const Round& round) {
  for (const NodeNumber node : round.unanswered)
    if (node_.peers.up(node)) work_.out.send(node, round.question);
}

void Folding::postpone(const Partition& partition, Wanted& wanted, NodeNumber at, FoldObstacle obstacle) {
  wanted = {choose_floors(partition), node_.now.monotonic + node_.host.folds.delay, {}, obstacle, at};
}

bool Folding::write_fold(const Partition& partition, const crdt::DotSet& floors) {
  crdt::Fold fold{floors, crdt::beneath(partition.data().clock(), floors)};
  if (!leads(partition) || !node_.region_serves() || !partition.commits.committed().covers(fold.issued))
    return false;
  const auto database = node_.topology.placement.first_database_in(partition.id);
  if (!database) return false;
  crdt::Delta delta;
  delta.key = key_of_fold(node_.topology.placement, partition.id, *database);
  delta.dots.insert({node_.actor(), partition.last_of(node_.actor()) + 1});
  delta.fold = std::make_shared<const crdt::Fold>(std::move(fold));
  const Bytes bytes = crdt::encode(delta);
  if (!partitions_.wake(partition.id)->coordinator()->incoming().enter(Entry{{}, {}, bytes})) return false;
  ++folds_;
  return true;
}

// Increments merge a counter's old running totals only when no delete that saw just some of them can still
// arrive. This starts or advances the round that establishes that, called a horizon (rule 40).
void Folding::ask_for_horizon(const Partition& partition, size_t& rounds_left) {
  const crdt::Replica& data = partition.data();
  const auto is_unstable = [&](const crdt::DotSet::Entry& entry) {
    return entry.is_floor() && !crdt::is_beneath_floor(data.stable_floors(), entry.actor);
  };
  if (rounds_left == 0 || !node_.compatibility.allows(Feature::whole_totals)) return;
  if (std::ranges::none_of(data.clock().entries(), is_unstable)) return;
  if (canary("totals_fold_before_horizon"))
    partitions_.wake(partition.id)->data().note_stable_floors(crdt::floors_of(data.clock()));
  --rounds_left;
  partition.coordinator()->horizons().advance();
}

// -- Messages

// A positive answer vouches for what this node's disk holds, so it is sent only after the log is synced.
void Folding::on(NodeNumber from, const AskFold& m) {
  if (raw(m.partition) >= node_.topology.placement.partitions) return;
  const FoldAnswer answer{m.partition, m.round, judge(m)};
  if (answer.obstacle == FoldObstacle::none)
    work_.out.send_when(node_.store.log_end(), from, answer);
  else
    work_.out.send(from, answer);
}

void Folding::on(NodeNumber from, const FoldAnswer& m) {
  const auto at = wanted_.find(m.partition);
  if (at == wanted_.end()) return;
  Wanted& wanted = at->second;
  if (!wanted.round || wanted.round->question.round != m.round || wanted.round->unanswered.erase(from) == 0)
    return;
  const Partition& partition = *partitions_.peek(m.partition);
  if (m.obstacle == FoldObstacle::none)
    go_on(partition, wanted);
  else
    postpone(partition, wanted, from, m.obstacle);
}

}  // namespace atolldb::region
