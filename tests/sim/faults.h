#pragma once
// Commits a plan's faults and takes them back. A fault that the guarantees do not cover at that moment is
// left out, and counted as such:
// - In each partition at most W-1 replicas are without memory at a time, and as many others vote as an
//   exchange needs (docs/internals/replication.md, rules 15 and 16). Without strict_disks every other node of
//   the region must vote and be within reach until the node has joined: a rollback whose only witness is away
//   is outside G7. A damaged row that nobody has read counts as lost memory until it has been met.
// - One region always stays. Updates of a lost region that no other region had settled may be gone.
// - W disks of a partition, or all disks of a region, are lost only if other replicas have all of their data.
//   The others must vote and be within reach until the empty disks vote again, since only other regions can
//   tell an empty disk from a new one.
// - Beside a cloned disk nothing else happens. The clients' answers of an original that has to stop are lost:
//   it cannot know yet that it must, and no promise covers them.

#include <array>
#include <functional>
#include <map>
#include <set>
#include <vector>

#include "tests/sim/calm.h"
#include "tests/sim/plan.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

struct FaultCounts {
  std::array<uint64_t, kFaultKinds> done{}, left_out{};
  uint64_t crashes = 0;  // processes that ended without being asked
  void add(const FaultCounts& other);
};

class Faults {
 public:
  // Both outlive it.
  Faults(World& world, const Plan& plan);

  // Ends every fault that lasts and starts every process again that can be.
  void heal();
  const FaultCounts& counts() const { return counts_; }
  // Regions that are gone for good.
  bool lost(uint32_t region) const { return lost_[region]; }
  bool absent(uint32_t region) const { return lost_[region] || !world_.has_region(region); }
  // Whether the topology file still has a region that is gone for good.
  bool awaits_lost_region() const;
  // Times in which no fault touched a region's inside, or one machine's alone, up to now.
  std::vector<Calm> calm_times(Instant now) const { return calm_.until(now); }
  // By partition, updates of lost regions that were settled in another one when the last region was lost;
  // empty: none was.
  const std::vector<crdt::DotSet>& kept() const { return kept_; }
  // A process was started on a disk that is not its latest.
  bool memory_was_lost() const { return memory_lost_; }
  // Of two processes of one node, one did not stop, or the wrong one did.
  const std::optional<std::string>& two_act() const { return two_act_; }
  // A region has taken its next step although another one lacked an update.
  const std::optional<std::string>& wrong_step() const { return wrong_step_; }
  // Returns whether a clone runs or a region regains its disks, beside which nothing else may happen.
  bool needs_peace() { return somebody_returns() || clone_; }
  // Applies a file with which a machine joins the region, or founds it. Returns false if that has to wait.
  bool admit(uint32_t region, const topology::Topology& file, uint64_t dice);
  std::function<void(const PlannedFault&)> on_fault;

 private:
  void due(size_t index);
  bool commit(const PlannedFault& fault);
  void lasting(const PlannedFault& fault, std::function<void()>&& undo);
  bool crash(const PlannedFault& fault);
  bool cut_machines(const PlannedFault& fault);
  bool strand_link(const PlannedFault& fault);
  void await_link(uint32_t from, uint32_t to);
  bool cut_places(const PlannedFault& fault);
  bool trouble(const PlannedFault& fault);
  bool half_break(const PlannedFault& fault);
  void stutter(uint32_t machine, Instant until, Prng dice);
  void calm_when_remembered(uint32_t machine);
  bool lose_memory(const PlannedFault& fault);
  bool kill_region(const PlannedFault& fault);
  bool black_out(const PlannedFault& fault);
  bool lose_region(const PlannedFault& fault);
  bool return_region(const PlannedFault& fault);
  void note_kept();
  bool nothing_of_its_own(uint32_t region) const;
  bool lose_disks(const PlannedFault& fault);
  bool others_have_it(uint32_t region, const std::vector<uint32_t>& gone) const;
  void lose_until_all_is_well(const PlannedFault& fault, const std::vector<uint32_t>& machines);
  bool all_within_reach();
  bool change_ring(const PlannedFault& fault);
  bool add_region(const PlannedFault& fault);
  bool begin_arrival(const topology::Topology& file, uint64_t dice);
  bool remove_region(const PlannedFault& fault);
  bool give_up_region(const PlannedFault& fault);
  void insist_on_giving_up(uint32_t region, uint64_t dice);
  bool serves_clients(uint32_t region) const;
  bool another_serves(uint32_t region) const;
  void follow_steps();
  void look_at_regions();
  void check_step(const topology::RegionState& state, const region::RegionReports& reports);
  bool region_has(uint32_t region, const Update& update) const;
  bool clone_disk(const PlannedFault& fault);
  void watch_clone(uint64_t hears, Instant resumes);
  void end_clone();
  std::optional<std::string> wrong_with_clone();
  void begin_again(uint32_t region);
  bool somebody_returns();
  void fail_disk(uint32_t machine, Prng& dice);
  void mend_disk(uint32_t machine);
  bool damage_row(uint32_t machine, Prng& dice);
  bool lose_rows(uint32_t machine, Prng& dice);
  bool damage_log(uint32_t machine, Prng& dice);
  bool may_lose_memory(uint32_t machine);
  bool region_is_settling(uint32_t region);
  // A fault that harms a region, or one machine of it, begins or ends.
  void disturb(uint32_t region, bool begins) { calm_.disturb(world_.now(), region, {}, begins); }
  void harm(uint32_t machine, bool begins) {
    calm_.disturb(world_.now(), world_.region_of(machine), machine, begins);
  }
  void start_later(const PlannedFault& fault, uint32_t machine);
  void revive(uint32_t machine);
  void snapshot();

  World& world_;
  const Plan& plan_;
  size_t next_ = 0;
  std::map<uint64_t, std::function<void()>> undo_;
  uint64_t next_undo_ = 0;
  FaultCounts counts_;
  std::vector<bool> lost_;
  // A region of which machines are away without their disks, or regain them.
  std::optional<uint32_t> returning_;
  // A machine beside which a clone of it runs. `taken_over`: the original was paused, and stops when it goes
  // on.
  struct Clone {
    uint32_t machine = 0;
    bool takes_over = false, resumed = false;
    bool voted = false;  // the clone
    Instant until;
  };
  std::optional<Clone> clone_;
  std::optional<std::string> two_act_;
  CalmTimes calm_;
  std::vector<crdt::DotSet> kept_;
  std::map<uint32_t, World::Image> images_;  // older copies of disks
  std::vector<bool> memoryless_;             // machines that have not been seen to vote since their disk went
  // Machines with a damaged row that nobody has met yet, and how often they had begun again then.
  std::map<uint32_t, uint64_t> latent_;
  std::multiset<uint32_t> half_broken_;                         // once for each fault
  std::vector<bool> closed_ = std::vector<bool>(lost_.size());  // by region, as `calm_` has been told
  region::RegionProgress steps_;
  std::set<uint32_t> answered_before_arrival_;  // indices of updates
  std::optional<std::string> wrong_step_;
  bool operator_waits_ = false;
  bool memory_lost_ = false;
  bool healing_ = false;
};

}  // namespace atolldb::sim
