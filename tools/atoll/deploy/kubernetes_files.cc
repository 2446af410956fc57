#include "tools/atoll/deploy/kubernetes_files.h"

#include <algorithm>
#include <filesystem>
#include <sstream>

#include "client/client_key.h"
#include "region/io/security/access_rules.h"
#include "tools/atoll/setup/dev_files.h"
#include "topology/format.h"

namespace atolldb::tools {
namespace {

// Whether a line of the settings has this text before any comment.
bool settings_have(const std::string& settings, const std::string& text) {
  std::istringstream lines(settings);
  for (std::string line; std::getline(lines, line);)
    if (line.find(text) < line.find('#')) return true;
  return false;
}

Result<std::string> read_needed(const std::string& path, const std::string& why) {
  std::error_code ignored;
  std::string text = std::filesystem::is_regular_file(path, ignored) ? read_whole(path) : "";
  if (text.empty()) return {Errc::not_found, path + " is missing, empty or unreadable, " + why};
  return text;
}

// Adds the files of one optional section of the settings: all of them, or none. The section stays in the
// settings, so a lost users file cannot open the cluster to everybody.
Status add_section(const ClusterFolder& folder, const std::string& section, const MountedFiles& keys_by_file,
                   SharedFiles& shared) {
  std::error_code ignored;
  const bool has_section = settings_have(shared.settings, section);
  const auto exists = [&](const auto& one) {
    return std::filesystem::exists(folder.file(one.first), ignored);
  };
  if (!has_section && std::ranges::none_of(keys_by_file, exists)) return ok();
  std::string text = "\n" + section + "\n";
  for (const auto& [name, key] : keys_by_file) {
    auto content = read_needed(folder.file(name), "but the section " + section + " of atolld.toml needs it");
    if (!content) return content.error();
    shared.secrets[name] = *std::move(content);
    const std::string path = kSecretMount + name;
    if (has_section && !settings_have(shared.settings, path))
      return {Errc::invalid, "found another path under " + section + " in " + folder.settings() +
                                 ", expected " + key + " = \"" + path + "\", where the pods find " + name};
    text += key + " = \"" + path + "\"\n";
  }
  if (!has_section) shared.settings += text;
  return ok();
}

Status check_users(const ClusterFolder& folder, const SharedFiles& shared) {
  if (!shared.has_users()) return ok();
  const auto rules = region::parse_access(shared.secrets.at("access.toml"), folder.file("access.toml"));
  if (!rules) return rules.error();
  if (rules->far_plain || shared.has_tls()) return ok();
  return {Errc::invalid, folder.file("access.toml") +
                             " refuses unencrypted connections, so the probes of Kubernetes would fail. Put "
                             "tls.pem and tls.key into the folder, or set plain = \"any\""};
}

// While a node's key is being replaced, the folder may have the key of either file.
Result<std::string> read_key_of(const ClusterFolder& folder, const KubernetesCluster& cluster,
                                const std::string& name) {
  const auto key = client::read_client_key(folder.key(name));
  if (!key) return key.error();
  const auto has_key = [&](const topology::Topology& file) {
    const topology::Node* node = file.find(name);
    return node != nullptr && node->public_key == key->public_key;
  };
  if (has_key(cluster.current) || (cluster.next && has_key(*cluster.next))) return key->secret_key + "\n";
  return {Errc::invalid, folder.key(name) + ": found the key pair of " + key->public_key +
                             ", expected the public_key that the topology gives " + name};
}

}  // namespace

Result<SharedFiles> read_shared_files(const ClusterFolder& folder) {
  const std::string remedy = "so restore it from a copy of the folder or from the cluster";
  auto settings = read_needed(folder.settings(), remedy);
  if (!settings) return settings.error();
  auto token = read_needed(folder.token(), remedy);
  if (!token) return token.error();
  SharedFiles shared{*std::move(settings), {{"token.key", *std::move(token)}}};
  Status valid = add_section(folder, "[access]", {{"access.toml", "file"}}, shared);
  if (valid) valid = add_section(folder, "[tls]", {{"tls.pem", "certificate"}, {"tls.key", "key"}}, shared);
  if (valid) valid = check_users(folder, shared);
  if (!valid) return valid.error();
  return shared;
}

Result<std::vector<RegionObjects>> collect_regions(const ClusterFolder& folder,
                                                   const KubernetesCluster& cluster,
                                                   const SharedFiles& shared) {
  MountedFiles config{{"atolld.toml", shared.settings},
                      {"topology.toml", topology::format_to_edit(cluster.current)}};
  std::vector<const topology::Topology*> files{&cluster.current};
  if (cluster.next) {
    config[kNextTopology] = topology::format_to_edit(*cluster.next);
    files.push_back(&*cluster.next);
  }
  std::vector<RegionObjects> regions;
  for (const topology::Topology* file : files)
    for (const topology::Region& region : file->regions) {
      auto objects = std::ranges::find(regions, region.name, &RegionObjects::region);
      if (objects == regions.end())
        objects = regions.insert(objects,
                                 {file->cluster, region.name, 0, shared.has_tls(), config, shared.secrets});
      objects->pods = std::max(objects->pods, region.nodes.size());
      for (const NodeNumber number : region.nodes) {
        const std::string& name = file->find(number)->name;
        auto key = read_key_of(folder, cluster, name);
        if (!key) return key.error();
        objects->secrets[name + ".key"] = *std::move(key);
      }
    }
  return regions;
}

Result<std::vector<std::string>> write_manifests(const ClusterFolder& folder,
                                                 const std::vector<RegionObjects>& regions,
                                                 const KubernetesOptions& options) {
  const std::string dir = folder.file("manifests");
  std::error_code error;
  std::filesystem::create_directories(dir, error);
  if (error) return {Errc::io, "cannot create " + dir + ": " + error.message()};
  for (const RegionObjects& objects : regions) {
    const std::string stem = dir + "/" + objects.region;
    Status written = replace_file(stem + ".secret.yaml", secret_manifest(objects, options), 0600);
    if (written) written = replace_file(stem + ".yaml", region_manifest(objects, options), 0644);
    if (!written) return written.error();
  }
  std::vector<std::string> gone;
  for (const auto& entry : std::filesystem::directory_iterator(dir, error)) {
    const std::string name = entry.path().filename(), region = name.substr(0, name.find('.'));
    if (name == region + ".yaml" && entry.is_regular_file(error) &&
        std::ranges::count(regions, region, &RegionObjects::region) == 0 &&
        read_whole(entry.path()).starts_with(kManifestMark))
      gone.push_back(region);
  }
  for (const std::string& region : gone)
    for (const char* suffix : {".secret.yaml", ".yaml"})
      if (std::filesystem::remove(dir + "/" + region + suffix, error); error)
        return {Errc::io, "cannot remove " + dir + "/" + region + suffix + ": " + error.message()};
  return gone;
}

}  // namespace atolldb::tools
