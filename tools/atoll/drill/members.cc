#include "tools/atoll/drill/members.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <nlohmann/json.hpp>
#include <thread>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/drill/convergence.h"
#include "tools/atoll/topology/topology_apply.h"
#include "tools/atoll/topology/topology_moves.h"

namespace atolldb::tools {
namespace {

using nlohmann::json;
using topology::Node;
using topology::Region;
using topology::Topology;

constexpr auto kBeforeTheKill = std::chrono::seconds(1);  // By then, partitions are being moved.
constexpr auto kDead = std::chrono::seconds(2);
constexpr Duration kEqualWithin = Duration::seconds(120);

class MembersDrill {
 public:
  MembersDrill(DevCluster& cluster, const MembersOptions& options, Progress& progress)
      : cluster_(cluster), options_(options), progress_(progress) {}

  Result<MembersReport> run() {
    auto load = MembersLoad::open(cluster_, home().name);
    if (!load) return load.error();
    load_ = std::move(*load);
    if (Status filled = load_->fill(uint64_t{options_.megabytes} << 20, progress_); !filled)
      return filled.error();
    load_->begin();
    rest();
    for (const auto& [name, change] : changes()) {
      if (!options_.only.empty() && options_.only != name) continue;
      begin_phase(name);
      if (Status changed = change(*this); !changed)
        return Error{changed.error().code, name + ": " + changed.error().message};
      end_phase();
    }
    rest();
    load_->end();
    report_.retries = load_->retries();
    DrillReport waited;
    if (Status equal = wait_until_equal(cluster_, kEqualWithin, progress_, waited); !equal)
      return equal.error();
    report_.equal = waited.converged;
    const auto found = load_->compare(progress_);
    if (!found) return found.error();
    report_.found = *found;
    return std::move(report_);
  }

  using Change = Status (*)(MembersDrill&);
  static const std::vector<std::pair<std::string, Change>>& changes() {
    static const std::vector<std::pair<std::string, Change>> kChanges = {
        {"add two nodes", [](MembersDrill& drill) { return drill.add_two(); }},
        {"take one away", [](MembersDrill& drill) { return drill.take_away(); }},
        {"replace a dead one", [](MembersDrill& drill) { return drill.replace(); }},
        {"n from 3 to 5", [](MembersDrill& drill) { return drill.more_replicas(); }},
    };
    return kChanges;
  }

 private:
  const Region& home() const { return cluster_.topology().regions.front(); }

  Status add_two() {
    Topology next = cluster_.topology();
    for (int i = 0; i < 2; ++i)
      if (Status added = cluster_.add_node(next, home().id); !added) return added;
    return apply(std::move(next));
  }

  Status take_away() {
    Topology next = cluster_.topology();
    remove(next, home().nodes[1]);
    return apply(std::move(next));
  }

  // Kills a node for good, as if its disk were lost, and replaces it with a new node.
  Status replace() {
    Topology next = cluster_.topology();
    const Node dead = *next.find(home().nodes[1]);
    if (const auto killed = cluster_.kill({&dead}); !killed) return killed.error();
    remove(next, dead.number);
    if (Status added = cluster_.add_node(next, home().id); !added) return added;
    return apply(std::move(next));
  }

  Status more_replicas() {
    constexpr uint32_t kReplicas = 5;
    Topology next = cluster_.topology();
    while (next.regions.front().nodes.size() < kReplicas)
      if (Status added = cluster_.add_node(next, home().id); !added) return added;
    Region& region = next.regions.front();
    region.n = kReplicas;
    region.r = region.w = kReplicas / 2 + 1;
    return apply(std::move(next));
  }

  static void remove(Topology& topology, NodeNumber node) {
    std::erase(topology.regions.front().nodes, node);
    std::erase_if(topology.nodes, [node](const Node& one) { return one.number == node; });
  }

  // Applies the new topology. With options_.kill, one of the remaining nodes is killed and restarted while
  // partitions move. The same change is then applied again, as an operator would do.
  Status apply(Topology&& next) {
    const Topology before = cluster_.topology();
    ApplyOptions how;
    how.file = cluster_.paths().next_topology();
    how.megabytes_per_second = options_.rate;
    how.no_wait = options_.kill;
    if (Status started = cluster_.start_next(next); !started) return started;
    if (const auto applied = apply_topology(cluster_, how, progress_); !applied) return applied.error();
    if (options_.kill) {
      std::this_thread::sleep_for(kBeforeTheKill);
      if (Status back = kill_one(next); !back) return back;
      how.no_wait = false;
      how.megabytes_per_second = 0;
      if (const auto applied = apply_topology(cluster_, how, progress_); !applied) return applied.error();
    }
    note_moved(before, next);
    return cluster_.adopt_next();
  }

  Status kill_one(const Topology& next) {
    NodeList staying;
    for (const NodeNumber number : home().nodes) {
      const Node* node = cluster_.topology().find(number);
      if (next.find(number) != nullptr && cluster_.process_of(*node)) staying.push_back(node);
    }
    const NodeList victim{staying[report_.phases.size() % staying.size()]};
    phase_.killed = victim.front()->name;
    if (const auto killed = cluster_.kill(victim); !killed) return killed.error();
    progress_.line(phase_.killed + " was killed");
    std::this_thread::sleep_for(kDead);
    const auto started = cluster_.start(victim);
    return started ? ok() : Status(started.error());
  }

  void note_moved(const Topology& before, const Topology& next) {
    uint64_t bytes = 0;
    for (const NodeAnswer& answer :
         cluster_.with(next).ask_all({.op = region::Op::status}, Duration::seconds(5)))
      if (answer.done()) bytes += json::parse(answer.response->value).value("bytes_moved", uint64_t{0});
    uint64_t partitions = 0;
    for (const auto& [node, moves] : moves_between(before, next)) partitions += moves.comes();
    phase_.bytes_moved = bytes - std::min(bytes, moved_);
    phase_.bytes_least = (uint64_t{options_.megabytes} << 20) * partitions / next.placement.partitions;
    moved_ = bytes;
  }

  void rest() {
    begin_phase("nothing");
    std::this_thread::sleep_for(std::chrono::seconds(options_.rest_s));
    end_phase();
  }

  void begin_phase(const std::string& name) {
    progress_.line(name);
    phase_ = {};
    phase_.name = name;
    began_ = monotonic_now();
    (void)load_->take_figures();
  }
  void end_phase() {
    phase_.seconds = (monotonic_now() - began_).as_seconds();
    phase_.figures = load_->take_figures();
    phase_.nodes = static_cast<uint32_t>(home().nodes.size());
    phase_.n = home().n;
    report_.phases.push_back(phase_);
  }

  DevCluster& cluster_;
  const MembersOptions& options_;
  Progress& progress_;
  std::unique_ptr<MembersLoad> load_;
  MembersReport report_;
  MembersPhase phase_;
  Instant began_;
  uint64_t moved_ = 0;
};

double ms_of(Duration time) { return static_cast<double>(time.ns) / 1e6; }

}  // namespace

uint64_t MembersReport::errors() const {
  uint64_t sum = 0;
  for (const MembersPhase& phase : phases) sum += phase.figures.errors;
  return sum;
}

std::vector<std::string> member_changes() {
  std::vector<std::string> names;
  for (const auto& [name, change] : MembersDrill::changes()) names.push_back(name);
  return names;
}

Result<MembersReport> run_members_drill(DevCluster& cluster, const MembersOptions& options,
                                        Progress& progress) {
  const Region& region = cluster.topology().regions.front();
  if (region.nodes.size() < 3 || region.n != 3)
    return {Errc::invalid, "found " + std::to_string(region.nodes.size()) +
                               " nodes with n = " + std::to_string(region.n) + " in region " + region.name +
                               ", expected three or more with n = 3: atoll dev up --nodes 3"};
  return MembersDrill(cluster, options, progress).run();
}

void print_table(FILE* out, const MembersReport& report) {
  std::fprintf(out, "%-20s %5s %2s %-8s %8s %9s %9s %9s %7s %9s %9s\n", "change", "nodes", "n", "killed",
               "seconds", "writes", "p50 ms", "p99 ms", "errors", "MB moved", "MB least");
  for (const MembersPhase& phase : report.phases)
    std::fprintf(out, "%-20s %5u %2u %-8s %8.1f %9llu %9.2f %9.2f %7llu %9llu %9llu\n", phase.name.c_str(),
                 phase.nodes, phase.n, phase.killed.empty() ? "-" : phase.killed.c_str(), phase.seconds,
                 static_cast<unsigned long long>(phase.figures.done),
                 ms_of(phase.figures.latency.quantile(0.50)), ms_of(phase.figures.latency.quantile(0.99)),
                 static_cast<unsigned long long>(phase.figures.errors),
                 static_cast<unsigned long long>(phase.bytes_moved >> 20),
                 static_cast<unsigned long long>(phase.bytes_least >> 20));
  for (const MembersPhase& phase : report.phases)
    if (phase.figures.errors > 0)
      std::fprintf(out, "%s: %s\n", phase.name.c_str(), phase.figures.first_error.c_str());
  std::fprintf(out, "\n%llu writes and %llu increments were acknowledged: lost %llu, doubled %llu; %s\n",
               static_cast<unsigned long long>(report.found.writes),
               static_cast<unsigned long long>(report.found.increments),
               static_cast<unsigned long long>(report.found.lost),
               static_cast<unsigned long long>(report.found.doubled),
               report.equal ? "all nodes are equal" : "the nodes are NOT equal");
}

std::string to_json(const MembersReport& report) {
  json phases = json::array();
  for (const MembersPhase& phase : report.phases)
    phases.push_back({{"change", phase.name},
                      {"nodes", phase.nodes},
                      {"n", phase.n},
                      {"killed", phase.killed},
                      {"seconds", phase.seconds},
                      {"writes", phase.figures.done},
                      {"errors", phase.figures.errors},
                      {"p50_ms", ms_of(phase.figures.latency.quantile(0.50))},
                      {"p99_ms", ms_of(phase.figures.latency.quantile(0.99))},
                      {"bytes_moved", phase.bytes_moved},
                      {"bytes_least", phase.bytes_least}});
  return json{
      {"changes", phases},         {"writes", report.found.writes},   {"increments", report.found.increments},
      {"lost", report.found.lost}, {"doubled", report.found.doubled}, {"retries", report.retries},
      {"equal", report.equal},     {"passed", report.passed()}}
      .dump(2);
}

}  // namespace atolldb::tools
