#include "tools/atoll/setup/dev_cluster.h"

#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <iterator>

#include "region/request/arguments.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/ports_in_use.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/sites.h"
#include "topology/topology.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;
using topology::Node;

constexpr Duration kAskLimit = Duration::millis(1000);
constexpr Duration kAskPause = Duration::millis(20);
constexpr size_t kLogLinesShown = 12;

Result<std::string> find_daemon() {
  const auto directory = executable_directory();
  if (!directory) return directory.error();
  const std::string path = *directory + "/atolld";
  if (::access(path.c_str(), X_OK) == 0) return path;
  return {Errc::not_found,
          "there is no atolld beside this command (" + path + "); build it: ninja -C build atolld"};
}

std::vector<NodeNumber> numbers_of(const NodeList& nodes) {
  std::vector<NodeNumber> numbers;
  for (const Node* node : nodes) numbers.push_back(node->number);
  return numbers;
}

Status check_ports(const NodeList& nodes) {
  const std::string taken = ports_in_use(nodes);
  if (taken.empty()) return ok();
  return {Errc::refused, "another process holds port " + taken +
                             "; end it, or make a cluster elsewhere with --dir and --base-port"};
}

// This runs before any file is written, so that a user whose port is taken can still choose another port.
Status check_new(const DevSpec& spec) {
  if (Status valid = check(spec); !valid) return valid;
  if (const auto daemon = find_daemon(); !daemon) return daemon.error();
  const topology::Topology planned = make_topology(spec);
  NodeList nodes;
  for (const Node& node : planned.nodes) nodes.push_back(&node);
  return check_ports(nodes);
}

bool is_between(const Cut& cut, const std::string& a, const std::string& b) {
  return cut.a == std::min(a, b) && cut.b == std::max(a, b);
}

Status wait_until_killed(const ProcessId& process) {
  if (wait_until_gone(process, kStopLimit)) return ok();
  return {Errc::timeout, "process " + std::to_string(process.pid) + " survives SIGKILL; the kernel holds it"};
}

}  // namespace

Result<DevCluster> DevCluster::load(DevPaths paths, DevSpec spec, const std::string& key_file) {
  auto topology = topology::load(paths.topology());
  if (!topology) return topology.error();
  KnownCluster known(*std::move(topology), {given_or_dev_key(key_file, paths.topology())});
  return DevCluster(std::move(paths), std::move(spec), std::move(known));
}

Result<DevCluster> DevCluster::open_or_create(const std::string& dir, const DevSpec& spec,
                                              const std::string& key_file) {
  DevPaths paths(fs::absolute(dir).lexically_normal().string());
  auto found = read_manifest(paths);
  if (!found) return found.error();
  if (!*found) {
    if (std::error_code ignored; spec.secure && fs::exists(paths.settings(), ignored))
      return {Errc::refused,
              paths.settings() + ": found settings, expected none: a secure cluster gets its own"};
    if (const auto databases = spec.databases.settings(spec.placement); !databases) return databases.error();
    if (Status possible = check_new(spec); !possible) return possible.error();
  }
  DevSpec kept = *found ? **found : spec;
  kept.placement = spec.placement;
  kept.databases = spec.databases;
  std::error_code error;
  fs::create_directories(paths.dir(), error);
  if (error) return {Errc::io, "cannot create " + paths.dir() + ": " + error.message()};
  const auto lock = lock_directory(paths);
  if (!lock) return lock.error();
  if (Status written = write_cluster_files(paths, kept); !written) return written.error();
  return load(std::move(paths), kept, key_file);
}

Result<DevCluster> DevCluster::open(const std::string& dir, const std::string& key_file) {
  DevPaths paths(fs::absolute(dir).lexically_normal().string());
  auto found = read_manifest(paths);
  if (!found) return found.error();
  if (!*found) {
    return {Errc::not_found,
            "there is no dev cluster in " + paths.dir() + "; make one: atoll dev up --dir " + dir};
  }
  return load(std::move(paths), **found, key_file);
}

NodeList DevCluster::all() const {
  NodeList nodes;
  for (const Node& node : topology_.nodes) nodes.push_back(&node);
  return nodes;
}

NodeList DevCluster::running() const {
  NodeList nodes = all();
  std::erase_if(nodes, [this](const Node* node) { return !process_of(*node); });
  return nodes;
}

Result<NodeList> DevCluster::select(const std::string& target) const {
  if (const Node* node = topology_.find(target)) return NodeList{node};
  NodeList nodes = all();
  std::erase_if(nodes, [&](const Node* node) { return location_of(topology_, *node) != target; });
  if (!nodes.empty()) return nodes;
  const std::string noun = location_noun(topology_);
  return {Errc::not_found, "found no " + noun + " or node '" + target + "'; " + noun + "s are " +
                               joined(locations_of(topology_)) + ", nodes are " + names_of(all())};
}

std::optional<ProcessId> DevCluster::process_of(const Node& node) const {
  const auto process = read_pid_file(paths_.pid(node.name));
  if (!process || !is_running(*process)) return std::nullopt;
  return process;
}

Result<ProcessId> DevCluster::spawn(const Node& node, const std::string& daemon,
                                    const std::vector<std::string>& how) const {
  SpawnSpec spec{{daemon, "--node", node.name, "--notice", "0", "--data", paths_.node_dir(node.name)},
                 paths_.log(node.name)};
  spec.argv.insert(spec.argv.end(), how.begin(), how.end());
  if (std::error_code ignored; std::filesystem::exists(paths_.settings(), ignored))
    spec.argv.insert(spec.argv.end(), {"--config", paths_.settings()});
  auto process = spawn_detached(spec);
  if (!process) return process;
  if (Status written = write_pid_file(paths_.pid(node.name), *process); !written) {
    // Without a pid file, no later command could find and stop this process, so it is killed.
    (void)send_signal(*process, SIGKILL);
    return written.error();
  }
  return process;
}

Result<NodeList> DevCluster::start(const NodeList& nodes) {
  return start_with(nodes, {"--topology", paths_.topology()});
}

Result<NodeList> DevCluster::start_with(const NodeList& nodes, const std::vector<std::string>& how) {
  const auto lock = lock_directory(paths_);
  if (!lock) return lock.error();
  NodeList missing;
  for (const Node* node : nodes) {
    const auto process = process_of(*node);
    if (!process || (is_killed(*process) && wait_until_gone(*process, kStopLimit))) missing.push_back(node);
  }
  if (missing.empty()) return missing;
  const auto daemon = find_daemon();
  if (!daemon) return daemon.error();
  if (Status free = check_ports(missing); !free) return free.error();
  for (const Node* node : missing) {
    if (const auto process = spawn(*node, *daemon, how); !process) return process.error();
  }
  return missing;
}

bool DevCluster::reaches_quorum(const std::string& site) const {
  const auto cuts = read_cuts(paths_);
  if (!cuts) return true;  // apply_cuts_to() reports the error.
  const topology::Region& region = topology_.regions.front();
  const auto counts = [&](const Node* node) {
    return (!spec_.has_fixed_home() || node->zone == region.home_zone) &&
           std::ranges::none_of(*cuts, [&](const Cut& cut) { return is_between(cut, site, node->zone); });
  };
  return std::ranges::count_if(running(), counts) >= region.w;
}

bool DevCluster::is_alone(const Node& node) const {
  if (topology_.is_stretched()) return !reaches_quorum(node.zone);
  const NodeList running = running_in(topology_.region(node.region).name);
  return topology_.region(node.region).nodes.size() > 1 && running.size() <= 1;
}

Status DevCluster::wait_until_serving(const NodeList& nodes, Duration limit, const OnWait& on_wait) {
  const Instant deadline = monotonic_now() + limit;
  NodeList waiting = nodes;
  NodeList uncut = nodes;  // nodes that have not answered yet, and so have not been sent the link cuts
  std::string detail;
  while (!waiting.empty()) {
    on_wait(nodes.size() - waiting.size(), nodes.size(), names_of(waiting));
    for (const Node* node : waiting) {
      if (process_of(*node)) continue;
      return {Errc::unavailable, node->name + " exited while it was starting; the end of " +
                                     paths_.log(node->name) + ":\n" +
                                     tail_of(paths_.log(node->name), kLogLinesShown)};
    }
    const auto states = ask_states(numbers_of(waiting), kAskLimit);
    NodeList still;
    for (size_t i = 0; i < waiting.size(); ++i) {
      const auto pending = std::find(uncut.begin(), uncut.end(), waiting[i]);
      if (states[i].answers && pending != uncut.end()) {
        if (Status applied = apply_cuts_to(*waiting[i]); !applied) return applied;
        uncut.erase(pending);
      }
      if ((states[i].ready && !states[i].is_opening) || (states[i].answers && is_alone(*waiting[i])))
        continue;
      still.push_back(waiting[i]);
      detail = waiting[i]->name + ": " + states[i].detail;
    }
    waiting = std::move(still);
    if (waiting.empty()) break;
    if (monotonic_now() >= deadline) {
      return {Errc::timeout, names_of(waiting) + " did not serve within " +
                                 std::to_string(limit.as_millis() / 1000) + " s (" + detail + "); see " +
                                 paths_.log(waiting.front()->name)};
    }
    // This pauses between two polls, but returns at once if the first waiting node exits.
    if (const auto process = process_of(*waiting.front())) (void)wait_until_gone(*process, kAskPause);
  }
  on_wait(nodes.size(), nodes.size(), "");
  return ok();
}

Result<NodeList> DevCluster::kill(const NodeList& nodes) {
  const auto lock = lock_directory(paths_);
  if (!lock) return lock.error();
  NodeList killed;
  std::vector<ProcessId> processes;
  for (const Node* node : nodes) {
    const auto process = process_of(*node);
    if (!process) continue;
    const auto sent = send_signal(*process, SIGKILL);
    if (!sent) return sent.error();
    if (!*sent) continue;
    killed.push_back(node);
    processes.push_back(*process);
  }
  for (const ProcessId& process : processes) {
    if (const Status gone = wait_until_killed(process); !gone) return gone.error();
  }
  return killed;
}

Result<size_t> DevCluster::stop(const NodeList& nodes, Duration limit) {
  const auto lock = lock_directory(paths_);
  if (!lock) return lock.error();
  std::vector<ProcessId> processes;
  for (const Node* node : nodes) {
    const auto process = process_of(*node);
    if (!process) continue;
    if (const auto sent = send_signal(*process, SIGTERM); !sent) return sent.error();
    processes.push_back(*process);
  }
  const Instant deadline = monotonic_now() + limit;
  size_t forced = 0;
  for (const ProcessId& process : processes) {
    const Duration left = std::max(deadline - monotonic_now(), Duration{});
    if (wait_until_gone(process, left)) continue;
    ++forced;
    if (const auto sent = send_signal(process, SIGKILL); !sent) return sent.error();
    if (const Status gone = wait_until_killed(process); !gone) return gone.error();
  }
  return forced;
}

Status DevCluster::check_ends(const std::vector<std::string>& ends) const {
  const std::vector<std::string> known = locations_of(topology_);
  const std::string noun = location_noun(topology_);
  const std::string rule = "; a cut is between two " + noun + "s, such as " + known.front() + " " +
                           known.back() + (topology_.is_stretched() ? ", or around one site" : "");
  for (const std::string& name : ends)
    if (!has_location(topology_, name))
      return {Errc::not_found, "found no " + noun + " '" + name + "'" + rule};
  if (ends.size() == 1 && !topology_.is_stretched())
    return {Errc::invalid, "found only '" + ends[0] + "'" + rule};
  if (ends.size() == 2 && ends[0] == ends[1]) return {Errc::invalid, "found '" + ends[0] + "' twice" + rule};
  return ok();
}

NodeList DevCluster::running_in(const std::string& location) const {
  NodeList nodes = all();
  std::erase_if(nodes, [&](const Node* node) {
    return location_of(topology_, *node) != location || !process_of(*node);
  });
  return nodes;
}

Status DevCluster::tell(const NodeList& nodes, region::Op op, const std::vector<std::string>& regions,
                        bool link_only) const {
  if (nodes.empty()) return ok();
  region::Request request;
  request.op = op;
  request.args.assign(regions.begin(), regions.end());
  region::arg::LinkOnly::set(request, link_only && op == region::Op::cut);
  for (const NodeAnswer& answer : ask_each(numbers_of(nodes), request, Duration::seconds(5))) {
    if (answer.response && answer.response->outcome == region::Outcome::done) continue;
    const std::string why = answer.response ? answer.response->message : "no answer in 5 s";
    return {Errc::unavailable, topology_.find(answer.node)->name + " did not take the change of links (" +
                                   why +
                                   "); it is recorded and applied when the node starts; or run this again"};
  }
  return ok();
}

Status DevCluster::change_links(const std::vector<std::string>& ends, region::Op op, bool link_only) {
  if (Status valid = check_ends(ends); !valid) return valid;
  const std::string& a = ends.front();
  std::vector<std::string> others = ends.size() == 1 ? locations_of(topology_) : ends;
  std::erase(others, a);
  const auto lock = lock_directory(paths_);
  if (!lock) return lock.error();
  auto cuts = read_cuts(paths_);
  if (!cuts) return cuts.error();
  NodeList far;
  for (const std::string& b : others) {
    std::erase_if(*cuts, [&](const Cut& cut) { return is_between(cut, a, b); });
    if (op == region::Op::cut) cuts->push_back({std::min(a, b), std::max(a, b), link_only});
    std::ranges::copy(running_in(b), std::back_inserter(far));
  }
  // The cut is recorded before the nodes are notified, so that a node that starts meanwhile also gets it.
  if (Status written = write_cuts(paths_, *cuts); !written) return written;
  if (Status told = tell(running_in(a), op, others, link_only); !told) return told;
  return tell(far, op, {a}, link_only);
}

Status DevCluster::cut(const std::vector<std::string>& ends, bool link_only) {
  if (link_only && topology_.is_stretched())
    return {Errc::invalid,
            "found --link, expected it only for regions: no site relays the traffic of other sites"};
  return change_links(ends, region::Op::cut, link_only);
}

Status DevCluster::heal(const std::vector<std::string>& ends) {
  return change_links(ends, region::Op::heal, false);
}

Status DevCluster::heal_all() {
  const auto lock = lock_directory(paths_);
  if (!lock) return lock.error();
  if (Status written = write_cuts(paths_, {}); !written) return written;
  return tell(running(), region::Op::heal, {});
}

Status DevCluster::apply_cuts_to(const Node& node) const {
  const auto cuts = read_cuts(paths_);
  if (!cuts) return cuts.error();
  const std::string& region = location_of(topology_, node);
  for (const Cut& cut : *cuts) {
    if (cut.a != region && cut.b != region) continue;
    const std::string& other = cut.a == region ? cut.b : cut.a;
    if (Status told = tell({&node}, region::Op::cut, {other}, cut.link_only); !told) return told;
  }
  return ok();
}

Status DevCluster::wipe() {
  topology::Topology everybody = topology_;
  std::ranges::copy(unlisted(), std::back_inserter(everybody.nodes));
  for (const Node& node : everybody.nodes) {
    if (process_of(node)) return {Errc::refused, node.name + " still runs; its files stay"};
  }
  return wipe_cluster_files(paths_, everybody);
}

}  // namespace atolldb::tools
