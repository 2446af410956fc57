#pragma once
// The files of a dev cluster's directory: made by `atoll dev up`, read by every other command, removed by
// `atoll dev down --wipe`.

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "region/io/os/descriptor.h"
#include "tools/atoll/base/whole_file.h"
#include "tools/atoll/connect/dev_layout.h"
#include "topology/sentinel_map.h"
#include "topology/slot_map.h"
#include "topology/topology.h"

namespace atolldb::tools {

// Returns nullopt if a cluster may be created in the directory. Fails with Errc::refused if the directory has
// foreign files, and with Errc::version or Errc::corrupt if dev.json cannot be read.
Result<std::optional<DevSpec>> read_manifest(const DevPaths& paths);
Status write_manifest(const DevPaths& paths, const DevSpec& spec);

// Writes dev.json, the keys and topology.toml. The topology is written last, so its presence shows that all
// files are complete. A second call changes nothing.
Status write_cluster_files(const DevPaths& paths, const DevSpec& spec);

// Creates the node's directory and secret key, and returns the public key.
Result<std::string> make_node_key(const DevPaths& paths, const std::string& node);

enum class NodesRun : uint8_t { here, elsewhere };
// These ports are this far above each node's Redis port.
struct PortOffsets {
  uint16_t cluster = topology::kClusterPortOffset;
  uint16_t sentinel = topology::kSentinelPortOffset;
  uint16_t replica = topology::kReplicaPortOffset;
};
// Enables these ports and automatic re-replication in the settings file of these new nodes, unless the file
// already configures them. A port that cannot be opened is left out, with a warning.
Status add_new_settings(const std::string& settings, std::span<const topology::Node> nodes, NodesRun where,
                        const PortOffsets& offsets = {});

struct NewClusterFiles {
  std::string topology, token, settings;
  NodesRun where = NodesRun::here;
  PortOffsets offsets = {};
};
// Gives `planned` its seed, and writes the secret of session tokens and the settings. `complete` then makes
// the remaining files, and returns the text of the topology file, which is written last. Nodes that run here
// keep an existing secret. Otherwise that secret is an error, so two commands cannot fill one folder at the
// same time.
Status write_new_cluster(topology::Topology& planned, const NewClusterFiles& files,
                         const std::function<Result<std::string>()>& complete);
Status write_topology(const std::string& path, const topology::Topology& topology);

struct Cut {
  std::string a, b;        // region names, sorted
  bool link_only = false;  // A third region may carry the traffic between the two.
  friend bool operator==(const Cut&, const Cut&) = default;
};
// Lists the cuts in the order in which they were made. Without a file, no link is cut.
using Cuts = std::vector<Cut>;
// Returns each cut as its two region names, followed by "link" if only the direct link is cut.
std::vector<std::vector<std::string>> words_of(const Cuts& cuts);
Result<Cuts> read_cuts(const DevPaths& paths);
Status write_cuts(const DevPaths& paths, const Cuts& cuts);

// Removes the cluster's files, the directories of the topology's nodes, and then the cluster's directory. If
// that directory holds any other file, the directory stays, and an error says so.
Status wipe_cluster_files(const DevPaths& paths, const topology::Topology& topology);

// Returns the last lines of a file, or an empty string if the file cannot be read.
std::string tail_of(const std::string& path, size_t lines);

// Locks the cluster's directory until the descriptor is closed. Commands hold this lock while they start or
// stop processes, so that two commands cannot start a node twice.
Result<Descriptor> lock_directory(const DevPaths& paths);

}  // namespace atolldb::tools
