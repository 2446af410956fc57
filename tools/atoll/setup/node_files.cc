#include "tools/atoll/setup/node_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "client/client_key.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/setup/dev_files.h"
#include "topology/format.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;

// Root makes the files, and the node runs as the user who owns the folder of all data directories.
Status give_to_node(const std::string& path, const NodeFiles& files) {
  struct stat above {};
  const std::string folder = fs::path(files.data).parent_path();
  if (::geteuid() != 0) return ok();
  if (::stat(folder.c_str(), &above) == 0 && ::lchown(path.c_str(), above.st_uid, above.st_gid) == 0)
    return ok();
  return {Errc::io, "cannot give " + path + " to the owner of " + folder + ": " + std::strerror(errno)};
}

}  // namespace

std::string NodeFiles::token() const { return fs::path(topology).replace_filename("token.key"); }

std::string NodeFiles::settings() const { return fs::path(topology).replace_filename("atolld.toml"); }

Result<std::string> keep_node_key(const NodeFiles& files) {
  std::error_code ignored;
  if (!fs::exists(files.key(), ignored)) {
    const auto pair = make_key_pair();
    if (!pair) return pair.error();
    if (const Status written = write_secret(files.key(), pair->secret_key + "\n"); !written)
      return written.error();
    fs::permissions(files.data, fs::perms::owner_all, ignored);
  }
  for (const std::string& path : {files.data, files.key(), files.token()})
    if (fs::exists(path, ignored))
      if (const Status given = give_to_node(path, files); !given) return given.error();
  auto key = client::read_client_key(files.key());
  if (!key) return key.error();
  return std::move(key->public_key);
}

topology::Node node_at(const std::string& name, const std::string& address, uint16_t base_port) {
  const auto at = [&](uint16_t above) {
    return topology::Address{address, static_cast<uint16_t>(base_port + above)};
  };
  topology::Node node;
  node.name = name;
  node.number = NodeNumber{1};
  node.resp = at(0);
  node.http = at(1000);
  node.peer = at(2000);
  node.client = at(3000);
  node.ring = at(4000);
  return node;
}

std::string region_of_one(const std::string& region) {
  return "\n[[region]]\nname = \"" + region +
         "\"\nn = 1    # replicas of each key. Remove this line when the region has three nodes\n";
}

std::string cluster_of_one(const std::string& cluster, const std::string& region, const std::string& seed,
                           const Placement& placement, const topology::Node& node) {
  return "# Every node and every client of the cluster reads the same file.\n[cluster]\nname = \"" + cluster +
         "\"\nseed = \"" + seed + "\"\n" +
         topology::format_placement(placement, topology::first_format_of_new(placement)) +
         region_of_one(region) + topology::format(topology::Region{region, {}, 1, 1, 1, {}}, node);
}

Status write_new_settings(const NodeFiles& files, const topology::Node& node) {
  const fs::path folder = fs::path(files.topology).parent_path();
  std::error_code error;
  if (!folder.empty()) fs::create_directories(folder, error);
  if (error) return {Errc::io, "cannot create " + folder.string() + ": " + error.message()};
  return add_new_settings(files.settings(), {&node, 1}, NodesRun::here);
}

Status write_cluster_of_one(const NodeFiles& files, const topology::Node& node, const std::string& topology) {
  if (Status written = write_new_settings(files, node); !written) return written;
  if (std::error_code error; !fs::exists(files.token(), error)) {
    const auto secret = random_hex(kTokenSecretBytes);
    if (!secret) return secret.error();
    if (Status written = write_secret(files.token(), *secret + "\n"); !written) return written;
  }
  if (Status given = give_to_node(files.token(), files); !given) return given;
  return replace_file(files.topology, topology, 0644);
}

}  // namespace atolldb::tools
