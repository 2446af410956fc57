// Explains in the status and the log why a partition is not served.

#include <algorithm>
#include <set>
#include <string>

#include "region/core/coordinator/coordinators.h"

namespace atolldb::region {

namespace {
void say(std::string& out, const std::string& what) { out += (out.empty() ? "" : ", ") + what; }

// Returns `before` and the list of names, or an empty string if there are no names.
std::string names_of(const char* before, const std::set<std::string>& names) {
  std::string list;
  for (const std::string& name : names) say(list, name);
  return list.empty() ? "" : before + list;
}
}  // namespace

std::string Coordinator::waits_for() const {
  std::string out;
  if (!term_.active) {
    if (!term_.quorum.own_promise()) say(out, "its own log");
    if (!term_.node.store.has_reserve()) say(out, "room on its disk");
    if (term_.quorum.has_promises() && !term_.partition.conditional.pending().empty() &&
        !term_.quorum.has_promises_of_readers())
      say(out, "more replicas have to decide on " +
                   std::to_string(term_.partition.conditional.pending().size()) + " conditional writes");
    for (const Follower& follower : term_.quorum.followers()) {
      const std::string name = term_.node.name_of(follower.node);
      if (!term_.node.peers.up(follower.node)) continue;
      if (!term_.node.peers.votes(follower.node))
        say(out, name + " has no vote");
      else if (follower.open_promise) {
        const auto lacks = crdt::minus(follower.open_promise->clock, term_.partition.data().clock()).size();
        const auto unjudged = std::ranges::count_if(
            follower.open_promise->pending,
            [this](const auto& write) { return !term_.verdicts.has(write.first, write.second); });
        say(out, name + " has " + std::to_string(lacks) + " updates and " + std::to_string(unjudged) +
                     " conditional writes that have not come here");
      } else if (!follower.promise_counts)
        say(out, name + " has not promised");
    }
    return "its takeover under epoch " + to_string(term_.epoch) + " waits" + (out.empty() ? "" : ": " + out);
  }
  const size_t open_verdicts = term_.verdicts.missing();
  if (open_verdicts == 0) return {};
  return "serves nothing yet under epoch " + to_string(term_.epoch) + ": " + std::to_string(open_verdicts) +
         " updates from before the takeover have to be acknowledged by more replicas";
}

std::string Coordinators::waits_for(PartitionId id) const {
  const Partition& partition = *partitions_.peek(id);
  if (!partition.is_member()) return {};
  std::set<std::string> away, voteless;
  for (const NodeNumber replica : partition.members().all()) {
    const bool self = replica == node_.self;
    if (!self && !node_.peers.up(replica))
      away.insert(node_.name_of(replica));
    else if (self ? node_.own.standing != Standing::vote : !node_.peers.votes(replica))
      voteless.insert(node_.name_of(replica));
  }
  std::string but =
      names_of(" (down: ", away) + names_of(away.empty() ? " (no vote: " : "; no vote: ", voteless);
  if (!but.empty()) but += ")";
  const bool too_few = std::ranges::any_of(partition.members().rings(), [&](const RingMembers& ring) {
    const auto serves = [&](NodeNumber node) {
      return !away.contains(node_.name_of(node)) && !voteless.contains(node_.name_of(node));
    };
    return std::ranges::count_if(ring.nodes, serves) < std::min(ring.r, ring.w);
  });
  if (too_few)
    return "too few of its replicas are up" + std::string(voteless.empty() ? "" : " and have a vote") + but;
  if (const Coordinator* coordinator = peek(id)) {
    const std::string waits = coordinator->waits_for();
    return waits.empty() ? "" : waits + but;
  }
  const Epoch& epoch = partition.highest();
  if (epoch.number > 0 && fitness_.holds(partition.members(), epoch) && node_.peers.up(epoch.node)) return {};
  if (!fitness_.may_take_over(partition.members()))
    return "too few of its replicas are up for a takeover" + but;
  const auto next = candidate(partition);
  return "nobody coordinates it" + (epoch.number == 0 ? "" : ", the last epoch was " + to_string(epoch)) +
         (next ? ", the next to take over is " + node_.name_of(*next)
               : ", no replica that is up has a vote") +
         but;
}

// Warns the operator of partitions that stay unserved. An ordinary election ends before the warning is due.
void Coordinators::tell_if_unserved() {
  constexpr uint32_t kSeconds = 3;
  if (node_.own.joining || node_.leaving) return;
  size_t count = 0;
  std::string first;
  for (const auto& [id, partition] : partitions_.all()) {
    const std::string why = waits_for(id);
    if (!why.empty() && ++count == 1) first = "partition=" + std::to_string(raw(id)) + " why=\"" + why + "\"";
  }
  if (count > 0 && ++unserved_seconds_ == kSeconds)
    node_.note(LogLevel::warn, "partitions are not served count=" + std::to_string(count) + " " + first);
  if (count > 0) return;
  if (std::exchange(unserved_seconds_, 0) >= kSeconds)
    node_.note(LogLevel::info, "all partitions of this node are served again");
}

}  // namespace atolldb::region
