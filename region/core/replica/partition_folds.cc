// A replica empties a partition, and fetches it again, if an outdated disk may have brought back updates that
// the cluster has discarded (rules 21, 38 and 39 of docs/internals/replication.md).

#include "crdt/base/canary.h"
#include "crdt/causality/floors.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

// A *stray* is an update on an outdated disk whose dot the cluster has since declared unused (by a fold,
// rule 38). The stray may have overwritten values that all other replicas keep, and a sync would spread the
// removal of those values.
bool Partition::reset_for_strays(const crdt::DotSet& strays) {
  if (strays.empty() || canary("strays_stay")) return false;
  if (held_.damaged.insert(id).second)
    node_.note(LogLevel::warn,
               "this disk is older than a fold, and may hold writes that the cluster has given up: the "
               "partition is fetched again as if it were damaged partition=" +
                   std::to_string(raw(id)) + " updates=" + std::to_string(strays.size()));
  return true;
}

// A sync does not say which dots of its folded version vector entries were real updates. The dots that are
// committed here certainly were, so only the uncommitted dots count as strays.
bool Partition::reset_if_outdated(const crdt::DotSet& clock) {
  return resets_ == 0 &&
         reset_for_strays(crdt::strays_of(data_.clock(), {crdt::floors_of(clock), commits.committed()}));
}

// The node may have left the ring, erased the partition and returned since this copy of its disk was made.
// Meanwhile the other replicas may have counted the retry of an increment that only this copy holds, so the
// increment would count twice (rule 21).
bool Partition::reset_if_ring_has_changed(const Epoch& heard) {
  if (node_.own.standing != Standing::lost || !node_.own.earlier_disk_may_return || resets_ > 0) return false;
  if (change_of(heard) <= change_of(promised()) || canary("old_disk_of_leaver_stays")) return false;
  if (commits.committed().covers(data_.clock())) return false;
  if (held_.damaged.insert(id).second)
    node_.note(LogLevel::warn,
               "this disk is older than a change of the ring, and holds uncommitted writes that clients may "
               "have repeated: the partition is fetched again as if it were damaged partition=" +
                   std::to_string(raw(id)));
  return true;
}

void Partition::check_own_start() {
  if (node_.own.joining || !crdt::is_beneath_floor(data_.clock(), node_.actor())) return;
  work_.fatal =
      "the cluster has folded start " + std::to_string(node_.own.start) +
      " of this node, so this process began on an outdated disk that no peer could recognize. The "
      "writes that it has coordinated may be lost. Start the node again, and check the machine's clock";
}

}  // namespace atolldb::region
