#include "tools/atoll/setup/node_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "client/client_key.h"
#include "crdt/base/printable.h"
#include "region/io/config/kept_users.h"
#include "region/io/config/token_key.h"
#include "region/io/joining/join_messages.h"
#include "region/services/users/user_set.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/connect/credential.h"
#include "tools/atoll/setup/dev_files.h"
#include "topology/format.h"

namespace atolldb::tools {
namespace {
namespace fs = std::filesystem;
}  // namespace

Status give_to_node(const std::string& path, const NodeFiles& files) {
  struct stat above {};
  const std::string folder = fs::path(files.data).parent_path();
  if (::geteuid() != 0) return ok();
  if (::stat(folder.c_str(), &above) == 0 && ::lchown(path.c_str(), above.st_uid, above.st_gid) == 0)
    return ok();
  return {Errc::io, "cannot give " + path + " to the owner of " + folder + ": " + std::strerror(errno)};
}

std::string NodeFiles::joining() const { return data + "/" + region::kJoiningFile; }

std::string NodeFiles::beside(const std::string& name) const {
  return fs::path(topology).replace_filename(name);
}

Status store_node_key(const NodeFiles& files, const std::string& secret_key) {
  std::error_code ignored;
  if (!fs::exists(files.key(), ignored)) {
    fs::create_directories(files.data, ignored);
    fs::permissions(files.data, fs::perms::owner_all, ignored);
    if (Status written = replace_file(files.key(), secret_key + "\n", 0600); !written) return written;
  }
  for (const std::string& path : {files.data, files.key(), files.token()})
    if (fs::exists(path, ignored))
      if (Status given = give_to_node(path, files); !given) return given;
  return ok();
}

Status write_for_node(const std::string& path, const std::string& content, const NodeFiles& files) {
  const Status written = replace_file(path, content, 0600);
  return written ? give_to_node(path, files) : written;
}

Status write_first_users(const NodeFiles& files, const std::string& users) {
  return write_for_node(files.data + "/" + region::kFirstUsersFile, users, files);
}

Result<std::string> write_administrator(const NodeFiles& files, bool requires_tls) {
  const auto pair = make_key_pair();
  if (!pair) return pair.error();
  uint64_t random = 0;
  if (Status filled = fill_random(&random, sizeof random); !filled) return filled.error();
  region::User user;
  user.name = kAdministrator;
  for (const auto& [name, right] : region::kUserRights) user.*right = true;
  user.secrets = {std::string(region::kCurveSecret) + pair->public_key};
  const Status written =
      write_first_users(files, region::UserSet::founded({{user}, !requires_tls}, random).encode());
  if (!written) return written.error();
  return pair->secret_key;
}

Result<std::string> credential_from_files(const NodeFiles& files, const std::string& secret_key) {
  const auto cluster = topology::load(files.topology);
  if (!cluster) return cluster.error();
  const auto token = region::read_token_secret(files.token());
  if (!token) return token.error();
  return format_credential(
      {cluster->cluster, region::TokenKey(*cluster, token->secret).cluster_public_key(), secret_key});
}

Result<std::string> keep_node_key(const NodeFiles& files) {
  const auto pair = make_key_pair();
  if (!pair) return pair.error();
  if (const Status stored = store_node_key(files, pair->secret_key); !stored) return stored.error();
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

std::string cluster_of_one(const std::string& cluster, const std::string& region, const Placement& placement,
                           const topology::Node& node, bool stretched) {
  return "# Every node and every client of the cluster reads the same file.\n[cluster]\nname = \"" + cluster +
         "\"\nseed = \"" + hex_word(placement.seed.k0) + hex_word(placement.seed.k1) + "\"\n" +
         topology::format_placement(placement, topology::first_format_of_new(placement)) +
         region_of_one(region) + (stretched ? "stretched = true\nhome_zone = \"" + node.zone + "\"\n" : "") +
         topology::format(topology::Region{region, {}, 1, 1, 1, {}}, node);
}

Status write_new_settings(const NodeFiles& files, const topology::Node& node) {
  const fs::path folder = fs::path(files.topology).parent_path();
  std::error_code error;
  if (!folder.empty()) fs::create_directories(folder, error);
  if (error) return {Errc::io, "cannot create " + folder.string() + ": " + error.message()};
  return add_new_settings(files.settings(), {&node, 1}, NodesRun::here);
}

}  // namespace atolldb::tools
