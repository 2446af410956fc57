#pragma once
// Keeps the file of --topology current. A node that has lost its disk has nothing but that file, and would
// take an outdated file for its whole cluster. A packaged node may not write to /etc, so the package
// runs this code in a service of its own (`atolld --refresh-topology`).

#include <atomic>
#include <string>

#include "crdt/base/result.h"
#include "region/io/config/kept_topology.h"
#include "region/io/os/file_watch.h"

namespace atolldb::region {

// Replaces the file with the topology that the node has stored, unless the file has an edit that the cluster
// has not applied. Returns a sentence about the outcome.
Result<std::string> refresh_start_file(const std::string& path, const std::string& node,
                                       const KeptTopology& kept);
// Root runs this on a directory that the system user can write, so the directory's content is validated.
Result<std::string> refresh_start_file(const std::string& path, const std::string& node,
                                       const std::string& data_directory);

// Follows a file that lists one node at first, because any tool may replace that file.
class StartFileWatch {
 public:
  explicit StartFileWatch(std::string path);
  bool has_one_node() const { return has_one_node_; }
  void read();

 private:
  const std::string path_;
  std::atomic<bool> has_one_node_{true};
  FileWatch watch_;
};

}  // namespace atolldb::region
