#include "tools/atoll/topology/topology_apply.h"

#include <chrono>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "region/request/request_revision.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/topology/topology_agreement.h"
#include "tools/atoll/topology/topology_answers.h"
#include "tools/atoll/topology/topology_arrivals.h"
#include "tools/atoll/topology/topology_needs.h"
#include "topology/change.h"
#include "topology/known_nodes.h"
#include "topology/reverts.h"

namespace atolldb::tools {

namespace {

using topology::Revision;
using topology::Topology;

constexpr Duration kReadyWithin = Duration::seconds(5);
constexpr Duration kLookEvery = Duration::millis(300);
constexpr Duration kTellAfter = Duration::seconds(20);  // without any progress

void sleep_for(Duration time) { std::this_thread::sleep_for(std::chrono::nanoseconds(time.ns)); }

bool is_done(const NodeAnswer& answer) {
  return answer.response && answer.response->outcome == region::Outcome::done;
}

class Applying {
 public:
  Applying(const Topology& known, const ApplyOptions& options, Progress& progress)
      : options_(options), known_(known), progress_(progress) {}

  Result<Revision> run() {
    auto now = ask_revision(known_);
    if (!now) return now;
    now_ = std::move(*now);
    if (Status named = find_dead(); !named) return named.error();
    if (Status begun = options_.resume ? resume() : begin(); !begun) return begun.error();
    if (!now_.moves() || options_.no_wait) return now_;
    if (Status followed = follow(); !followed) return followed.error();
    if (!now_.moves()) return now_;  // somebody else followed, too, and has ended the change
    if (const Status settled = agree(topology::settled_revision(now_)); !settled) {
      const Status same = look_again();  // somebody else may have ended it at the same time
      if (!same || now_.moves()) return settled.error();
    }
    return now_;
  }

 private:
  Status find_dead() {
    const Topology present = now_.with_leaving();
    for (const std::string& name : options_.dead) {
      const auto node = std::ranges::find(present.nodes, name, &topology::Node::name);
      if (node == present.nodes.end())
        return {Errc::invalid, "--dead " + name + ": the cluster has no node of this name"};
      dead_.push_back(node->number);
    }
    if (dead_.empty()) return ok();
    for (const auto& [node, status] : ask_statuses(present, dead_))
      return {Errc::refused,
              "--dead " + present.find(node)->name +
                  ": it answers. Say this only of nodes that do not run: what they still do would be lost"};
    return ok();
  }

  // Leaves the nodes of --dead out of the change. A change that moves nothing waits for nobody.
  Status give_up_dead(Revision& next) const {
    if (dead_.empty() || !next.moves()) return ok();
    // All silent nodes are checked, not only the named ones: a partition needs a replica that runs.
    const Topology present = now_.with_leaving();
    std::vector<NodeNumber> silent = numbers_in(present);
    for (const auto& [node, status] : ask_statuses(present, silent)) std::erase(silent, node);
    if (const auto possible = topology::revision_without(next, silent); !possible) return possible.error();
    auto without = topology::revision_without(next, dead_);
    if (!without) return without.error();
    next = std::move(*without);
    return ok();
  }

  Status begin() {
    if (options_.undo && !now_.moves())
      return {Errc::refused, "no change is in progress: apply the file that you want back"};
    Topology file;
    if (options_.undo) {
      file = now_.other;
    } else {
      auto loaded = topology::load(options_.file);
      if (!loaded) return loaded.error();
      file = std::move(*loaded);
      if (std::string why = why_outdated(known_, now_, file); !why.empty())
        return {Errc::refused, std::move(why)};
    }
    if (file.file_hash() == now_.file.file_hash()) return go_on();
    auto next = topology::next_revision(now_, std::move(file), !now_.moves() || have_all_arrived());
    if (!next) return next.error();
    topology::note_replaced(now_.file, *next);
    if (!now_.moves()) next->bytes_per_second = topology::kMoveBytesPerSecond;  // not that of earlier changes
    if (options_.megabytes_per_second > 0) next->bytes_per_second = options_.megabytes_per_second << 20;
    if (Status given_up = give_up_dead(*next); !given_up) return given_up;
    for (const std::string& what : topology::change_of(now_.file, next->file).done) say(what);
    if (Status ready = check_needs(*next); !ready) return ready;
    const Topology before = now_.file;
    if (Status agreed = agree(*next); !agreed) return agreed;
    for (const topology::Region& region : now_.file.regions)
      for (const topology::Node* node : topology::nodes_moved(before, now_.file, region.id)) {
        const bool has_new_key = before.find(node->number)->public_key != node->public_key;
        say("now stop " + node->name +
            (has_new_key ? ", put its new node.key in the place of the old one," : ",") +
            " and start it with this file where it is to be");
      }
    return ok();
  }

  // Follows the file that the nodes have. Another rate gets a file number of its own.
  Status go_on() {
    const uint64_t rate = options_.megabytes_per_second << 20;
    Revision next = now_;
    if (Status given_up = give_up_dead(next); !given_up) return given_up;
    const bool waits_for_fewer = next.dead != now_.dead;
    if (!waits_for_fewer && (rate == 0 || rate == now_.bytes_per_second)) {
      say("the nodes use topology file number " + std::to_string(now_.number) + " already");
      hand_over(now_, now_.file);  // some may have missed it
      return ok();
    }
    ++next.number;
    if (rate > 0) next.bytes_per_second = rate;
    say("the nodes use this file already; from now on, each sends up to " +
        std::to_string(next.bytes_per_second >> 20) + " MB/s" +
        (waits_for_fewer ? ", and nobody waits for the nodes that do not run" : ""));
    return agree(next);
  }

  // Waits for a takeover, and for new nodes that start.
  Status check_needs(const Revision& next) {
    std::vector<std::string> needs;
    for (const Instant end = monotonic_now() + kReadyWithin; monotonic_now() < end; sleep_for(kLookEvery)) {
      needs = find_needs(now_, next.file, ask_old_and_new(now_, next.file), dead_);
      if (needs.empty()) return ok();
    }
    std::string text = "nothing was handed over; first:";
    for (const std::string& need : needs) text += "\n  " + need;
    return {Errc::refused, std::move(text)};
  }

  Status agree(const Revision& next) {
    if (Status agreed = agree_on(now_, next); !agreed) return agreed;
    const Topology before = now_.with_leaving();
    now_ = next;
    const size_t told = hand_over(next, before);
    say("topology file number " + std::to_string(next.number) + " is with " + std::to_string(told) + " of " +
        std::to_string(next.with_leaving().nodes.size()) + " nodes; they tell the others");
    return ok();
  }

  // With the file that somebody has begun to agree on and not handed over, or else with the change that is
  // under way.
  Status resume() {
    if (const auto next = find_begun(now_, numbers_in(now_.file))) return agree(*next);
    if (now_.moves()) return go_on();
    say("no change is in progress, and nobody was interrupted");
    hand_over(now_, now_.file);
    return ok();
  }

  // One that gets another address or other ports listens at the old ones until it is started anew. Nodes of
  // `before` and of -t that have left hear it last, and end.
  size_t hand_over(const Revision& revision, const Topology& before) {
    const Topology present = revision.with_leaving();
    const Bytes bytes = region::encode_revision(revision);
    size_t told = 0;
    std::vector<NodeNumber> silent;
    for (const NodeAnswer& answer : ask_nodes(present, numbers_in(present), region::Op::file, bytes)) {
      told += is_done(answer) ? 1 : 0;
      const topology::Node* const was = before.find(answer.node);
      if (!is_done(answer) && was != nullptr &&
          was->client.text() != present.find(answer.node)->client.text())
        silent.push_back(answer.node);
    }
    if (!silent.empty())
      for (const NodeAnswer& answer : ask_nodes(before, silent, region::Op::file, bytes))
        told += is_done(answer) ? 1 : 0;
    for (const Topology* earlier : {&before, &known_}) {
      std::vector<NodeNumber> left = numbers_in(*earlier);
      std::erase_if(left, [&](NodeNumber node) {
        return present.find(node) != nullptr || (earlier == &known_ && before.find(node) != nullptr);
      });
      if (!left.empty()) ask_nodes(*earlier, left, region::Op::file, bytes);
    }
    return told;
  }

  bool have_all_arrived() {
    const Topology present = now_.with_leaving();
    arrivals_.note(now_, ask_statuses(present, numbers_in(present)));
    return arrivals_.complete();
  }

  Status follow() {
    arrivals_ = {};
    size_t before = 0;
    Instant news = monotonic_now();
    while (!have_all_arrived()) {
      if (arrivals_.newest_file() > now_.number)
        if (Status same = look_again(); !same || !now_.moves()) return same;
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

  // The nodes go by a later number: by this file still, at another rate or with the change at its end, or by
  // another one.
  Status look_again() {
    auto latest = ask_revision(now_.with_leaving());
    if (!latest) return latest.error();
    if (latest->file.file_hash() != now_.file.file_hash())
      return {Errc::refused,
              "the nodes use another topology file since, number " + std::to_string(latest->number) +
                  ": somebody has taken this change back, or applied the next one. `atoll "
                  "topology show` prints their file; `atoll topology apply --resume` follows it"};
    now_ = std::move(*latest);
    return ok();
  }

  void say(const std::string& text) { progress_.line(text); }

  const ApplyOptions options_;
  const Topology& known_;
  Progress& progress_;
  std::vector<NodeNumber> dead_;
  Revision now_;
  Arrivals arrivals_;
};

}  // namespace

Result<Revision> apply_topology(const Topology& known, const ApplyOptions& options, Progress& progress) {
  return Applying(known, options, progress).run();
}

}  // namespace atolldb::tools
