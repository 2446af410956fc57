#include "tools/atoll/topology/topology_apply.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "region/request/request_revision.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/prompt.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/topology/cache_ends.h"
#include "tools/atoll/topology/database_reports.h"
#include "tools/atoll/topology/topology_agreement.h"
#include "tools/atoll/topology/topology_arrivals.h"
#include "tools/atoll/topology/topology_needs.h"
#include "tools/atoll/topology/topology_regions.h"
#include "topology/format.h"
#include "topology/joining/invitations.h"
#include "topology/known_nodes.h"
#include "topology/reverts.h"
#include "topology/ring_needs.h"

namespace atolldb::tools {

namespace {

using topology::Revision;
using topology::Topology;

constexpr Duration kReadyWithin = Duration::seconds(5);
constexpr Duration kLookEvery = Duration::millis(300);
constexpr Duration kLookForSilentEvery = Duration::seconds(3);  // This gives a stopped node time to start.
constexpr Duration kTellAfter = Duration::seconds(20);  // A longer stall is explained in the progress line.
constexpr int kAttemptsBesideStewards = 4;
constexpr int kEditAttempts =
    200;  // Each attempt is lost to another revision, and many nodes may join at once.

bool is_given_up(const Revision& now, NodeNumber node) {
  return std::ranges::any_of(now.regions, [node](const topology::RegionState& state) {
    return std::ranges::count(state.nodes, node, &topology::Node::number) > 0;
  });
}

class Applying {
 public:
  Applying(const KnownCluster& known, const ApplyOptions& options, Progress& progress)
      : options_(options), known_(known), progress_(progress) {}

  Result<Revision> run() {
    auto now = known_.ask_revision();
    if (!now) return now;
    now_ = std::move(*now);
    if (Status begun = begin_beside_stewards(); !begun) {
      const Status allowed = known_.check_may_see_statuses();
      return allowed ? begun.error() : allowed.error();
    }
    if (options_.no_wait) return now_;
    if (Status followed = follow_all(); !followed) return followed.error();
    return now_;
  }

  Result<Revision> run(const TopologyEdit& edit) {
    auto now = known_.ask_revision();
    if (!now) return now;
    now_ = std::move(*now);
    for (int attempt = 1;; ++attempt) {
      const uint64_t number = now_.number;
      const auto file = edited_file(now_, edit);
      if (!file) return file.error();
      if (has_edited_ && !is_target(*file))
        return {Errc::refused,
                "somebody has taken this change back: `atoll topology show` prints the topology"};
      const Status done = attempt_edit(*file);
      if (done) return now_;
      if (done.error().code == Errc::refused && attempt < kEditAttempts && catch_up_beyond(number)) continue;
      const Status allowed = known_.with(now_.file).check_may_see_statuses();
      return allowed ? done.error() : allowed.error();
    }
  }

 private:
  KnownCluster members() const { return known_.with(now_.with_leaving()); }

  bool is_target(const Topology& file) const {
    return file.file_hash() == without_empty_places(now_.target()).file_hash();
  }

  Status attempt_edit(const Topology& file) {
    std::vector<std::string> names = options_.dead;
    if (has_edited_) names.clear();  // The revision has recorded them, or they have left.
    if (Status known = note_dead(file, names); !known) return known;
    if (!is_target(file))
      if (Status free = make_way_for(file); !free) return free;
    if (Status begun = change_to(file); !begun) return begun;
    has_edited_ = true;
    return options_.no_wait ? ok() : follow_all();
  }

  // Fails if `file` cannot be applied to `now_`, and then completes the change that is in the way. The
  // removal of a region is left alone, because its operator may have interrupted it in order to undo it.
  Status make_way_for(const Topology& file) {
    const auto next = topology::next_revision(now_, file, !now_.moves(), dead_.regions);
    if (next) return ok();
    const auto is_leaving = [&](RegionId id) { return now_.is_leaving(id); };
    if ((!now_.moves() && !now_.changes_regions()) ||
        std::ranges::any_of(present_regions(now_.file), is_leaving))
      return next.error();
    say("another change is in progress; waiting for its end");
    const Status continued = dead_.nodes.empty() ? ok() : go_on();
    const Status ended = continued ? follow_all() : continued;
    return ended ? next.error() : ended.error();
  }

  // Returns whether the nodes have a revision above `number`, after completing any unfinished proposal.
  bool catch_up_beyond(uint64_t number) {
    const auto is_beyond = [&] {
      if (auto latest = members().ask_revision(); latest && latest->number > now_.number)
        now_ = std::move(*latest);
      return now_.number > number;
    };
    if (is_beyond()) return true;
    const auto begun = find_begun(known_, now_, numbers_outside(now_.file, dead_.regions));
    return (begun && agree(*begun)) || is_beyond();
  }

  Status note_dead(const Topology& file, const std::vector<std::string>& names) {
    auto dead = find_dead(known_, now_, file, names);
    if (!dead) return dead.error();
    dead_ = std::move(*dead);
    return ok();
  }

  Status follow_all() {
    if (Status followed = follow_regions(); !followed) return followed;
    return now_.moves() ? follow_to_the_end() : ok();
  }

  // Drops the regions of --dead, so that a region's removal can be undone even after other regions have died.
  Topology without_dead_regions(Topology file) const {
    for (const std::string& name : options_.dead)
      if (const topology::Region* region = file.find_region(name)) vacate(file, region->id);
    return without_empty_places(file);
  }

  // Returns the topology that the command asks for, without the placeholders of removed regions.
  Result<Topology> wanted_file() const {
    if (options_.order) return file_after(now_, *options_.order);
    if (options_.resume) return without_empty_places(now_.target());
    if (!options_.undo) {
      auto loaded = topology::load(options_.file);
      if (!loaded) return loaded;
      if (std::string why = options_.own_file ? why_outdated(*options_.own_file, now_, *loaded, options_.file)
                                              : why_outdated(known_.topology(), now_, *loaded);
          !why.empty())
        return {Errc::refused, std::move(why)};
      return loaded;
    }
    if (now_.moves()) return without_dead_regions(now_.other);
    for (const topology::RegionState& state : now_.regions) {
      if (state.left_in != 0) continue;
      Topology file = now_.file;
      if (state.step == topology::RegionStep::arriving) vacate(file, state.region);
      return without_dead_regions(std::move(file));
    }
    if (now_.changes_regions())
      return {Errc::refused,
              "the region has already left, and can return only as a new region: `atoll topology apply "
              "--resume` completes the change"};
    return {Errc::refused, "no change is in progress: apply the file that you want back"};
  }

  // Keeps the change from waiting for the nodes of --dead. A change that moves no data waits for no node.
  Status give_up_dead(Revision& next) const {
    if (dead_.nodes.empty() || !next.moves()) return ok();
    if (topology::regions_that_move(next.ring_other(), next.ring_file()).empty()) return ok();
    // All unreachable nodes are checked, not only those of --dead, as each partition needs a running replica.
    std::vector<NodeNumber> silent = numbers_outside(now_.with_leaving(), dead_.regions);
    for (const auto& [node, status] : members().statuses(silent)) std::erase(silent, node);
    if (const auto possible = topology::revision_without(next, silent); !possible) return possible.error();
    auto without = topology::revision_without(next, dead_.nodes);
    if (!without) return without.error();
    next = std::move(*without);
    return ok();
  }

  // Returns whether a steward (a node that takes failed nodes out of the ring) has won the next revision
  // number. If so, `now_` is updated to the nodes' latest revision.
  bool catch_up_with_steward() {
    const auto latest = members().ask_revision();
    if (!latest) return false;
    if (latest->number > now_.number) {
      if (latest->is_by_steward()) now_ = *latest;
      return latest->is_by_steward();
    }
    const auto begun = find_begun(known_, now_, numbers_in(now_.file));
    return begun && begun->is_by_steward() && agree(*begun);
  }

  // Retries the change if a steward's automatic revision came first, as that changes nothing that the
  // operator has written. An --undo is not retried, because it might then undo a different change.
  Status begin_beside_stewards() {
    for (int attempt = 1;; ++attempt) {
      Status begun = begin();
      if (begun || begun.error().code != Errc::refused || options_.undo) return begun;
      if (attempt == kAttemptsBesideStewards || !catch_up_with_steward()) return begun;
    }
  }

  Status hold(const NodeOrder& order) {
    const auto next = revision_with_holds(now_, order, members().statuses());
    return next ? agree(*next) : next.error();
  }

  Status begin() {
    if (options_.order && options_.order->kind == NodeOrder::Kind::hold) return hold(*options_.order);
    const auto file = wanted_file();
    if (!file) return file.error();
    if (Status known = note_dead(*file, options_.dead); !known) return known;
    if (dead_.regions.empty()) return options_.resume ? resume() : change_to(*file);
    // Completes an unfinished proposal first. Only this command can do so without the dead regions' votes.
    if (const auto begun = find_begun(known_, now_, numbers_outside(now_.file, dead_.regions)))
      if (Status agreed = agree(*begun); !agreed) return agreed;
    return change_to(*file);
  }

  Status change_to(const Topology& file) {
    const auto is_present = [&](RegionId id) { return now_.has_region(id); };
    const Topology target = now_.target();
    Result<topology::OutNodes> out = options_.undo && now_.moves() ? now_.other_out : now_.out;
    if (options_.order) out = out_after(now_, *options_.order);
    if (!out) return out.error();
    if (std::ranges::none_of(dead_.regions, is_present) && *out == now_.out && is_target(file))
      return go_on();
    auto next =
        topology::next_revision_with(now_, file, *out, !now_.moves() || have_all_arrived(), dead_.regions);
    if (!next) return next.error();
    for (topology::RegionState& state : next->regions)
      if (state.given_up && state.left_in == next->number) state.given_up_ms = wall_now_ms();
    topology::note_replaced(target, *next);
    if (options_.megabytes_per_second > 0) next->bytes_per_second = options_.megabytes_per_second << 20;
    if (Status given_up = give_up_dead(*next); !given_up) return given_up;
    for (const std::string& what : change_in_rings(now_, file, next->out).done) say(what);
    if (Status ready = check_needs(*next); !ready) return ready;
    if (Status confirmed = confirm_evictions(file); !confirmed) return confirmed;
    const Topology before = now_.file;
    if (Status agreed = agree(*next); !agreed) return agreed;
    if (!dead_.regions.empty()) accept_losses();
    for (const topology::Region& region : now_.file.regions)
      for (const topology::Node* node : topology::nodes_moved(before, now_.file, region.id)) {
        const bool has_new_key = before.find(node->number)->public_key != node->public_key;
        say("now stop " + node->name +
            (has_new_key ? ", put its new node.key in the place of the old one," : ",") +
            " and start it with this file where it is to be");
      }
    return await_ends_of_caches(known_, before, now_);
  }

  Status confirm_evictions(const Topology& file) {
    const std::vector<std::string> evictions = find_evictions(known_, now_, file);
    for (const std::string& sentence : evictions) say(sentence);
    if (evictions.empty() || options_.allows_eviction) return ok();
    const Status confirmed = ask_to_go_on(options_.prints_json);
    return confirmed ? ok() : Error{Errc::refused, "nothing was changed: " + confirmed.error().message};
  }

  void accept_losses() {
    for (const std::string& name : find_held_by_loss(now_, members().statuses())) {
      const auto accepted = members().order(name, region::Op::forget_disk);
      say(accepted ? name + " recovers without the writes that only lost disks held"
                   : "warning: " + accepted.error().message + "; `atoll status` says how to go on");
    }
  }

  // Continues with the file that the nodes already use. A new rate or new dead nodes need a new revision.
  Status go_on() {
    const uint64_t rate = options_.megabytes_per_second << 20;
    Revision next = now_;
    if (Status given_up = give_up_dead(next); !given_up) return given_up;
    const bool waits_for_fewer = next.dead != now_.dead;
    if (!waits_for_fewer && (rate == 0 || rate == now_.bytes_per_second)) {
      say("the nodes use topology file number " + std::to_string(now_.number) + " already");
      hand_over(now_, now_.file);  // Some nodes may have missed this revision.
      return ok();
    }
    ++next.number;
    if (rate > 0) next.bytes_per_second = rate;
    say("the nodes use this file already; from now on, each sends " +
        (next.bytes_per_second == topology::kNoMoveLimit
             ? "as much as its clients leave room for"
             : "up to " + std::to_string(next.bytes_per_second >> 20) + " MB/s") +
        (waits_for_fewer ? ", and nobody waits for the nodes that do not run" : ""));
    return agree(next);
  }

  // Checks the preconditions of the change. It retries for kReadyWithin, because nodes may still be starting.
  Status check_needs(const Revision& next) {
    std::vector<std::string> needs;
    for (const Instant end = monotonic_now() + kReadyWithin; monotonic_now() < end; sleep_for(kLookEvery)) {
      const Statuses statuses = ask_old_and_new(known_, now_, next.file, dead_.regions);
      for (const auto& [node, status] : statuses) has_lost_copies_ |= status.value("awaits_regions", false);
      needs = find_region_needs(now_, next, statuses);
      for (std::string& need : find_needs(now_, next.ring_file(), statuses, dead_))
        needs.push_back(std::move(need));
      if (std::string need = need_of_form(now_, statuses); options_.order && !need.empty())
        needs.push_back(std::move(need));
      if (needs.empty()) return ok();
    }
    std::string text = "nothing was handed over; first:";
    for (const std::string& need : needs) text += "\n  " + need;
    return {Errc::refused, std::move(text)};
  }

  Status agree(const Revision& next) {
    if (Status agreed = agree_on(known_, now_, next, dead_.regions); !agreed) return agreed;
    const Topology before = now_.with_leaving();
    const size_t told = hand_over(next, before), nodes = next.with_leaving().nodes.size();
    say("topology file number " + std::to_string(next.number) + " has reached " + std::to_string(told) +
        " of " + std::to_string(nodes) + " nodes" +
        (told < nodes ? ", which will pass it on to the others" : ""));
    adopt(next);
    return ok();
  }

  // Completes a proposal that an interrupted command has left unfinished, or else continues the change that
  // is under way.
  Status resume() {
    if (const auto next = find_begun(known_, now_, numbers_in(now_.file))) return agree(*next);
    if (now_.moves() || now_.changes_regions()) return go_on();
    say("no change is in progress, and nobody was interrupted");
    hand_over(now_, now_.file);
    return ok();
  }

  // Sends the revision to all nodes, and returns how many took it. A node whose address changes listens on
  // its old address until it restarts, so that address is tried too. Removed nodes that `before` or the file
  // of -t lists get the revision last, and exit.
  size_t hand_over(const Revision& revision, const Topology& before) {
    const Topology present = revision.with_leaving();
    const region::Request request{.op = region::Op::file, .value = region::encode_revision(revision)};
    size_t told = 0;
    std::vector<NodeNumber> silent;
    for (const NodeAnswer& answer : known_.with(present).ask_all(request)) {
      told += answer.done() ? 1 : 0;
      const topology::Node* const was = before.find(answer.node);
      if (!answer.done() && was != nullptr && was->client.text() != present.find(answer.node)->client.text())
        silent.push_back(answer.node);
    }
    for (const NodeAnswer& answer : known_.with(before).ask_each(silent, request))
      told += answer.done() ? 1 : 0;
    for (const Topology* earlier : {&before, &known_.topology()}) {
      std::vector<NodeNumber> left = numbers_in(*earlier);
      std::erase_if(left, [&](NodeNumber node) {
        return present.find(node) != nullptr || is_given_up(revision, node) ||
               (earlier == &known_.topology() && before.find(node) != nullptr);
      });
      known_.with(*earlier).ask_each(left, request);
    }
    return told;
  }

  bool have_all_arrived() {
    arrivals_.note(now_, members().statuses());
    return arrivals_.complete();
  }

  // Adds or removes regions step by step (topology/region_steps.h). Several operators may do so at once.
  Status follow_regions() {
    region::RegionProgress steps;
    std::pair<uint64_t, uint64_t> before;
    Instant news = monotonic_now();
    while (now_.changes_regions()) {
      const region::RegionReports reports = ask_reports(known_, now_);
      const auto is_ahead = [&](const auto& one) { return one.second.revision > now_.number; };
      if (std::ranges::any_of(reports, is_ahead)) {
        if (Status same = look_again(); !same) return same;
        continue;
      }
      if (auto next = steps.note(now_, reports)) {
        for (topology::RegionState& state : next->regions)
          if (has_lost_copies_ && std::ranges::count(dead_.regions, state.region) > 0) state.safe_ms = 0;
        progress_.show(steps.all(), steps.all(), steps.subject());
        if (Status taken = take_step(*next); !taken) return taken;
        for (const auto& [node, rounds] : steps.silent_rounds())
          say("warning: " + node + " did not answer, so any weak writes that only this node held are lost");
        continue;
      }
      if (const std::pair state(now_.number, steps.done()); std::exchange(before, state) != state)
        news = monotonic_now();
      const bool stuck = monotonic_now() - news > kTellAfter && !steps.waits().empty();
      progress_.update(steps.done(), steps.all(),
                       steps.subject() + (stuck ? "; waits: " + steps.waits() : ""));
      for (const auto& [node, rounds] : steps.silent_rounds())
        if (rounds == 1)
          say(node + " does not answer: to keep its weak writes, start it now or interrupt this command");
      sleep_for(steps.silent_rounds().empty() ? kLookEvery : kLookForSilentEvery);
    }
    return ok();
  }

  Status take_step(const Revision& next) {
    const uint64_t number = now_.number;
    Status agreed = agree(next);
    if (agreed || agreed.error().code != Errc::refused) return agreed;
    // Another operator has already agreed on this step, or was interrupted while proposing it.
    if (Status same = look_again(); !same || now_.number > number) return same;
    const auto begun = find_begun(known_, now_, numbers_in(now_.file));
    if (begun && begun->target().file_hash() == now_.target().file_hash() && agree(*begun)) return ok();
    if (Status same = look_again(); !same || now_.number > number) return same;
    return agreed;
  }

  void adopt(const Revision& next) {
    const Revision before = std::exchange(now_, next);
    for (const std::string& name : newly_ended_invitations(before, now_))
      say("the join token of " + name + " has ended");
    for (const RegionId id : present_regions(before.file))
      if (raw(id) >= now_.file.regions.size()) say("region " + before.file.region(id).name + " is not added");
    for (const topology::Region& region : now_.file.regions)
      if (before.step_of(region.id) != now_.step_of(region.id)) say(describe_step(now_, region.id));
  }

  // Waits for the partitions to move, and ends the change. A steward (rule 33) or another operator may end
  // the change first, and may already have begun the next change.
  Status follow_to_the_end() {
    const uint32_t change = now_.change;
    for (int attempt = 1;; ++attempt) {
      if (Status followed = follow(change); !followed) return followed;
      if (now_.base >= change) break;
      const uint64_t number = now_.number;
      Status settled = agree(topology::settled_revision(now_));
      if (settled) return settled;
      if (!catch_up_with_steward() && !look_again()) return settled;
      if (now_.base >= change) break;
      if (now_.number == number || attempt == kAttemptsBesideStewards) return settled;
    }
    return ok();
  }

  Status follow(uint32_t change) {
    arrivals_ = {};
    size_t before = 0;
    Instant news = monotonic_now();
    while (now_.change != change || !have_all_arrived()) {
      if (now_.change != change)
        return {Errc::refused,
                "somebody has taken this change back: `atoll status` shows which nodes are out"};
      if (arrivals_.newest_file() > now_.number)
        if (Status same = look_again(); !same || now_.base >= change) return same;
      if (std::exchange(before, arrivals_.arrived()) != arrivals_.arrived()) news = monotonic_now();
      const bool stuck = monotonic_now() - news > kTellAfter;
      progress_.update(arrivals_.arrived(), arrivals_.all(),
                       "partitions are where the file has them, " +
                           std::to_string(arrivals_.bytes_sent() >> 20) + " MB sent" +
                           (stuck && !arrivals_.waits().empty() ? "; waits: " + arrivals_.waits() : ""));
      sleep_for(kLookEvery);
    }
    progress_.show(arrivals_.all(), arrivals_.all(), "partitions are where the file has them");
    return ok();
  }

  // Fetches and adopts the nodes' latest revision. It may have another transfer rate or end the change, but
  // this fails if the revision leads to a different topology file.
  Status look_again() {
    auto latest = members().ask_revision();
    if (!latest) return latest.error();
    if (latest->target().file_hash() != now_.target().file_hash())
      return {Errc::refused,
              "the nodes use another topology file since, number " + std::to_string(latest->number) +
                  ": somebody has taken this change back, or applied the next one. `atoll "
                  "topology show` prints their file; `atoll topology apply --resume` follows it"};
    adopt(*latest);
    return ok();
  }

  void say(const std::string& text) { progress_.line(text); }

  const ApplyOptions options_;
  const KnownCluster& known_;
  Progress& progress_;
  Dead dead_;
  Revision now_;
  Arrivals arrivals_;
  // Disks that had confirmed a dead region's writes are gone, so no time can be called safe.
  bool has_lost_copies_ = false;
  bool has_edited_ = false;  // The nodes have agreed on a revision with the edit.
};

}  // namespace

Result<Topology> edited_file(const Revision& now, const TopologyEdit& edit) {
  Topology file = without_empty_places(now.target());
  if (Status edited = edit(now, file); !edited) return edited.error();
  std::ranges::sort(file.nodes, {}, &topology::Node::number);
  return topology::parse(topology::format(file), "the changed topology");
}

Result<Revision> edit_topology(const KnownCluster& known, const TopologyEdit& edit,
                               const ApplyOptions& options, Progress& progress) {
  return Applying(known, options, progress).run(edit);
}

Result<Revision> apply_topology(const KnownCluster& known, const ApplyOptions& options, Progress& progress) {
  return Applying(known, options, progress).run();
}

}  // namespace atolldb::tools
