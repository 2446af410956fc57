#pragma once
// Starts, stops and queries the processes of a development cluster on this machine. The class is used by
// `atoll dev`, and by the drill, which kills a region and restarts it.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "region/request/request.h"
#include "tools/atoll/base/process.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/connect/dev_layout.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/setup/dev_files.h"
#include "topology/topology.h"
#include "topology/wording.h"

namespace atolldb::tools {

using NodeList = std::vector<const topology::Node*>;
inline std::string names_of(const NodeList& nodes) { return joined(nodes, &topology::Node::name, " "); }

class DevCluster : public KnownCluster {
 public:
  // Reports progress during a wait: how many nodes serve, how many there are, and which nodes are not ready.
  using OnWait = std::function<void(size_t ready, size_t all, const std::string& waiting_for)>;

  // Opens the cluster in `dir`, or creates it from `spec` if there is none. An existing cluster keeps its own
  // options. Passes on the errors of read_manifest(), write_cluster_files() and topology::load().
  static Result<DevCluster> open_or_create(const std::string& dir, const DevSpec& spec,
                                           const std::string& key_file);
  // Fails with Errc::not_found if there is no cluster in `dir`. An empty `key_file` means the cluster's own
  // key.
  static Result<DevCluster> open(const std::string& dir, const std::string& key_file);

  const DevPaths& paths() const { return paths_; }
  const DevSpec& spec() const { return spec_; }

  NodeList all() const;
  NodeList running() const;
  // Returns the nodes that an interrupted command has set up, but that the topology file does not list yet.
  // Only their names are filled in.
  std::vector<topology::Node> unlisted() const;
  // Returns the named node, or the nodes of the named region or site. Otherwise Errc::not_found lists the
  // valid names.
  Result<NodeList> select(const std::string& target) const;

  std::optional<ProcessId> process_of(const topology::Node& node) const;  // nullopt if the node is down

  // Starts those of `nodes` that are not running, and returns them. It first checks that atolld exists and
  // that no other process uses one of their ports.
  Result<NodeList> start(const NodeList& nodes);
  // Waits until all `nodes` serve, and sends them the recorded link cuts. A node whose region is otherwise
  // down, or whose site reaches no quorum, need only answer. Fails after `limit`, or with the end of a node's
  // log if that node exits.
  Status wait_until_serving(const NodeList& nodes, Duration limit, const OnWait& on_wait);

  // Kills the nodes with SIGKILL, and returns those that were running.
  Result<NodeList> kill(const NodeList& nodes);
  // Sends SIGTERM, and SIGKILL to nodes that still run after `limit`. Returns how many nodes needed SIGKILL.
  Result<size_t> stop(const NodeList& nodes, Duration limit);

  // Records a cut of the traffic between two regions or sites, replacing an earlier cut, and notifies their
  // nodes. A single site stands for its links to all other sites.
  Status cut(const std::vector<std::string>& ends, bool link_only);
  Status heal(const std::vector<std::string>& ends);
  Status heal_all();

  // Like stop(), for all nodes including the unlisted ones.
  Result<size_t> stop_all(Duration limit);
  // Deletes the cluster's files. Fails with Errc::refused while a node is running.
  Status wipe();

  // ---- dev_members.cc: adding and removing nodes through a changed topology file (atoll topology apply)
  // Adds a node to `region` in `next`, and creates the node's directory and key.
  Status add_node(topology::Topology& next, RegionId region) const;
  // Writes `next` beside the current topology file, and starts the nodes that are new in `next`.
  Status start_next(const topology::Topology& next);
  // Makes the applied file the current topology file. Stops the nodes that it lacks, and deletes their files.
  Status adopt_next();

  // ---- dev_regions.cc
  Status add_region(const std::string& name, Progress& progress);
  // With `is_dead`, the region is removed without waiting for its unsent writes. Its nodes must then be down.
  Status remove_region(const std::string& name, bool is_dead, Progress& progress);
  // Takes the second of two sites out of the ring, unless the cluster's topology has been changed before.
  Status fix_home(Progress& progress);

 private:
  DevCluster(DevPaths paths, DevSpec spec, KnownCluster known)
      : KnownCluster(std::move(known)), paths_(std::move(paths)), spec_(std::move(spec)) {}

  static Result<DevCluster> load(DevPaths paths, DevSpec spec, const std::string& key_file);
  Result<NodeList> start_with(const NodeList& nodes, const std::vector<std::string>& how);
  Result<ProcessId> spawn(const topology::Node& node, const std::string& daemon,
                          const std::vector<std::string>& how) const;
  Result<topology::Topology> with_region(const std::string& name) const;
  Status apply_next(std::vector<std::string> dead, Progress& progress);
  Status check_ends(const std::vector<std::string>& ends) const;
  bool is_alone(const topology::Node& node) const;
  bool reaches_quorum(const std::string& site) const;
  NodeList running_in(const std::string& location) const;
  Status apply_cuts_to(const topology::Node& node) const;
  Status change_links(const std::vector<std::string>& ends, region::Op op, bool link_only);
  Status tell(const NodeList& nodes, region::Op op, const std::vector<std::string>& regions,
              bool link_only = false) const;

  DevPaths paths_;
  DevSpec spec_;
};

// The timeouts are generous: a node recovers in a second, but needs ten times as long on an overloaded host.
inline constexpr Duration kServeLimit = Duration::seconds(60);
inline constexpr Duration kStopLimit = Duration::seconds(15);

}  // namespace atolldb::tools
