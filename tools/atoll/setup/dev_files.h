#pragma once
// The files of a dev cluster's directory: made by `atoll dev up`, read by every other command, removed by
// `atoll dev down --wipe`.

#include <sys/types.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/connect/dev_layout.h"
#include "topology/topology.h"

namespace atolldb::tools {

// nullopt: DIR does not exist or is empty, so that a cluster may be made there. Errc::refused: it holds
// something that `atoll dev up` did not make. Errc::version, Errc::corrupt: a dev.json that cannot be read.
Result<std::optional<DevSpec>> read_manifest(const DevPaths& paths);
Status write_manifest(const DevPaths& paths, const DevSpec& spec);

// Writes what is missing of dev.json, the key pairs and topology.toml, the topology last: where it stands,
// the others do. Made once; a second call changes nothing.
Status write_cluster_files(const DevPaths& paths, const DevSpec& spec);

// Makes the node's directory and secret key, and returns the public one.
Result<std::string> make_node_key(const DevPaths& paths, const std::string& node);
// Beside and renamed, so that a reader or a crash never meets half a file. `mode` holds from the first byte.
Status replace_file(const std::string& path, const std::string& content, mode_t mode);
// Returns an empty text if the file cannot be read.
std::string read_whole(const std::string& path);

// Turns automatic re-replication on in the settings file of a new cluster, unless the file already decides
// that.
Status enable_healing(const std::string& settings);
Status write_topology(const std::string& path, const topology::Topology& topology);

struct Cut {
  std::string a, b;        // region names, sorted
  bool link_only = false;  // A third region may carry the traffic between the two.
  friend bool operator==(const Cut&, const Cut&) = default;
};
// In the order in which they were made. No file: nothing is cut.
using Cuts = std::vector<Cut>;
// Each cut as its two region names, followed by "link" if only the direct link is cut.
std::vector<std::vector<std::string>> words_of(const Cuts& cuts);
Result<Cuts> read_cuts(const DevPaths& paths);
Status write_cuts(const DevPaths& paths, const Cuts& cuts);

// Removes what `up` and the daemons made: the node directories that the topology names and the files above,
// then DIR, which stays, with an error that says so, where it holds anything else.
Status wipe_cluster_files(const DevPaths& paths, const topology::Topology& topology);

// The last lines of a file, for messages; empty when it cannot be read.
std::string tail_of(const std::string& path, size_t lines);

// Held while processes of a cluster are started or ended, so that two commands cannot start a node twice.
class DirectoryLock {
 public:
  static Result<DirectoryLock> acquire(const DevPaths& paths);
  DirectoryLock(DirectoryLock&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  DirectoryLock& operator=(DirectoryLock&&) = delete;
  ~DirectoryLock();

 private:
  explicit DirectoryLock(int fd) : fd_(fd) {}
  int fd_;
};

}  // namespace atolldb::tools
