#include "tools/atoll/deploy/kubernetes_files.h"

#include <algorithm>
#include <filesystem>
#include <map>

#include "client/client_key.h"
#include "region/io/config/settings.h"
#include "region/io/config/token_key.h"
#include "region/io/security/access_rules.h"
#include "region/io/security/certificate.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/deploy/site_view.h"
#include "tools/atoll/setup/dev_files.h"
#include "topology/format.h"

namespace atolldb::tools {
namespace {

Result<std::string> read_needed(const std::string& path, const std::string& why) {
  std::error_code ignored;
  std::string text = std::filesystem::is_regular_file(path, ignored) ? read_whole(path) : "";
  if (text.empty()) return {Errc::not_found, path + " is missing, empty or unreadable, " + why};
  return text;
}

// A file that the pods find in their Secret, and the setting that names it.
struct SecretSetting {
  std::string name, key, path;  // `path` is empty if the settings do not have the section.
};

// Adds the files of one optional section of the settings: all of them, or none. The section stays in the
// settings, so a lost users file cannot open the cluster to everybody.
Status add_section(const ClusterFolder& folder, const std::string& section,
                   const std::vector<SecretSetting>& files, SharedFiles& shared) {
  std::error_code ignored;
  const bool has_section = !files.front().path.empty();
  const auto exists = [&](const SecretSetting& file) {
    return std::filesystem::exists(folder.file(file.name), ignored);
  };
  if (!has_section && std::ranges::none_of(files, exists)) return ok();
  std::string text = "\n" + section + "\n";
  for (const SecretSetting& file : files) {
    auto content =
        read_needed(folder.file(file.name), "but the section " + section + " of atolld.toml needs it");
    if (!content) return content.error();
    shared.secrets[file.name] = *std::move(content);
    const std::string line = file.key + " = \"" + kSecretMount + file.name + "\"";
    if (has_section && file.path != kSecretMount + file.name)
      return {Errc::invalid, "found another path under " + section + " in " + folder.settings() +
                                 ", expected " + line + ", where the pods find " + file.name};
    text += line + "\n";
  }
  if (!has_section) shared.settings += text;
  return ok();
}

// All pods share the settings, and their addresses change. A port that only a sidecar calls may use loopback.
Status check_listen(const ClusterFolder& folder, const region::Settings::Listen& listen,
                    const KubernetesCluster& cluster) {
  struct Port {
    std::string key;
    const std::vector<std::string>& addresses;
    bool has_remote_callers;
  };
  const bool has_other_regions = cluster.current.regions.size() > 1 || cluster.target().regions.size() > 1;
  for (const Port& port : {Port{"resp", listen.resp, false}, Port{"http", listen.http, true},
                           Port{"client", listen.client, true}, Port{"peer", listen.peer, has_other_regions},
                           Port{"ring", listen.ring, true}, Port{"cluster", listen.cluster, true},
                           Port{"sentinel", listen.sentinel, true}, Port{"replica", listen.replica, true}})
    for (const std::string& address : port.addresses) {
      const bool is_loopback = address.starts_with("127.") || address == "::1";
      if (address != "0.0.0.0" && address != "::" && (port.has_remote_callers || !is_loopback))
        return {
            Errc::invalid,
            "found \"" + address + "\" for " + port.key + " under [listen] in " + folder.settings() +
                R"(, expected "0.0.0.0", "::" or no entry, because each pod must be reachable at its own address)"};
    }
  return ok();
}

Status check_certificate(const ClusterFolder& folder, const SharedFiles& shared, region::TlsVersion oldest) {
  if (!shared.has_tls()) return ok();
  const auto certificate = region::read_certificate(folder.file("tls.pem"), folder.file("tls.key"), oldest);
  return certificate ? ok() : Status(certificate.error());
}

Result<std::string> read_backup_key(const ClusterFolder& folder, const region::AccessRules& rules) {
  const std::string path = folder.file("backup.key");
  const std::string remedy = "; run `atoll access add backup --read '*' --may status --key " +
                             shell_word(path) + " --file " + shell_word(folder.file("access.toml")) + "`";
  const auto key = client::read_client_key(path);
  if (!key) return {Errc::invalid, "the backup job needs a key: " + key.error().message + remedy};
  const region::KeyPattern everything{"", true};
  for (const region::User& user : rules.users)
    if (std::ranges::count(user.secrets, std::string(region::kCurveSecret) + key->public_key) > 0 &&
        std::ranges::count(user.read, everything) + std::ranges::count(user.write, everything) > 0)
      return key->secret_key + "\n";
  return {Errc::invalid, path + " is not the key of a user who may read all keys" + remedy};
}

// Only the cluster knows these users, so the permissions of the backup's key cannot be checked here.
Status add_kept_users(const ClusterFolder& folder, const KubernetesOptions& options, SharedFiles& shared) {
  std::error_code ignored;
  if (std::filesystem::exists(folder.file("access.toml"), ignored))
    return {Errc::invalid, "found " + folder.file("access.toml") + ", which the pods would ignore because " +
                               folder.settings() +
                               " has users = \"cluster\": delete the file once `atoll access adopt` has run"};
  if (!options.has_backups()) return ok();
  const auto key = client::read_client_key(folder.file("backup.key"));
  if (!key)
    return {Errc::invalid,
            "the backup job needs a key: " + key.error().message + "; run `atoll topology keygen --out " +
                shell_word(folder.file("backup.key")) +
                "`, and in a pod `atoll access add backup --read '*' --may status --public-key KEY`"};
  shared.backup_key = key->secret_key + "\n";
  return ok();
}

Status add_users(const ClusterFolder& folder, const KubernetesOptions& options, SharedFiles& shared) {
  if (shared.keeps_users) return add_kept_users(folder, options, shared);
  if (!shared.has_users()) return ok();
  const auto rules = region::parse_access(shared.secrets.at("access.toml"), folder.file("access.toml"));
  if (!rules) return rules.error();
  if (!rules->far_plain && !shared.has_tls())
    return {Errc::invalid,
            folder.file("access.toml") +
                " refuses unencrypted connections, so the probes of Kubernetes would fail. Put "
                "tls.pem and tls.key into the folder, or set plain = \"any\""};
  if (!options.has_backups()) return ok();
  auto key = read_backup_key(folder, *rules);
  if (!key) return key.error();
  shared.backup_key = *std::move(key);
  return ok();
}

// Pods that lose a protection refuse all clients unless their manifest says that the loss is intended.
Status check_protection(const ClusterFolder& folder, const KubernetesCluster& cluster,
                        const SharedFiles& shared) {
  if (cluster.options.allows_unprotected) return ok();
  const topology::Topology view = sites_as_regions(cluster.current);
  for (const topology::Region& region : view.regions) {
    const std::string secret = read_whole(folder.file("manifests/" + region.name + ".secret.yaml"));
    for (const auto& [name, is_kept] : {std::pair(std::string("access.toml"), shared.has_users()),
                                        std::pair(std::string("tls.pem"), shared.has_tls())})
      if (!is_kept && secret.find("\n  " + name + ": ") != std::string::npos)
        return {Errc::refused,
                "found no " + folder.file(name) +
                    ", although the previous manifests have that file, so the new pods would refuse "
                    "all clients. Put the file back, or remove the protection on purpose with "
                    "--allow-unprotected"};
  }
  return ok();
}

// Returns the objects of each region that has manifests in `dir`.
std::map<std::string, std::vector<std::string>> objects_by_region(const std::string& dir) {
  std::map<std::string, std::vector<std::string>> found;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(dir, ignored)) {
    const std::string name = entry.path().filename(), region = name.substr(0, name.find('.'));
    if (name != region + ".yaml" || !entry.is_regular_file(ignored)) continue;
    const std::string text = read_whole(entry.path());
    if (text.starts_with(kManifestMark))
      found[region] = objects_in(text + read_whole(dir + "/" + region + ".secret.yaml"));
  }
  return found;
}

ManifestNews compare_objects(const std::string& region, const std::vector<std::string>& before,
                             const std::vector<std::string>& now) {
  const auto is_guard = [](const std::string& object) {
    return object.starts_with("validatingadmissionpolicy/");
  };
  ManifestNews news{region, {}, std::ranges::any_of(now, is_guard) && std::ranges::none_of(before, is_guard)};
  for (const std::string& object : before)
    if (std::ranges::count(now, object) == 0 && !object.starts_with("persistentvolumeclaim/"))
      news.removed.push_back(object);
  return news;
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

// The files are checked with the parsers of the node itself.
Result<SharedFiles> read_shared_files(const ClusterFolder& folder, const KubernetesCluster& cluster) {
  const std::string remedy = "so restore it from a copy of the folder or from the cluster";
  auto text = read_needed(folder.settings(), remedy);
  if (!text) return text.error();
  const auto settings = region::read_settings(folder.settings());
  if (!settings) return settings.error();
  auto token = read_needed(folder.token(), remedy);
  if (!token) return token.error();
  if (const auto secret = region::read_token_secret(folder.token()); !secret) return secret.error();
  SharedFiles shared{*std::move(text), {{"token.key", *std::move(token)}}, {}, settings->cluster_users};
  const region::Settings::Tls& tls = settings->tls;
  Status valid = check_listen(folder, settings->listen, cluster);
  if (valid && !shared.keeps_users)
    valid = add_section(folder, "[access]", {{"access.toml", "file", settings->access_file}}, shared);
  if (valid)
    valid = add_section(folder, "[tls]",
                        {{"tls.pem", "certificate", tls.certificate}, {"tls.key", "key", tls.key}}, shared);
  if (valid) valid = check_certificate(folder, shared, tls.oldest);
  if (valid) valid = check_protection(folder, cluster, shared);
  if (valid) valid = add_users(folder, cluster.options, shared);
  if (!valid) return valid.error();
  return shared;
}

Result<std::vector<RegionObjects>> collect_regions(const ClusterFolder& folder,
                                                   const KubernetesCluster& cluster,
                                                   const SharedFiles& shared) {
  MountedFiles config{{"atolld.toml", shared.settings},
                      {"topology.toml", topology::format_to_edit(cluster.current)}};
  std::vector<topology::Topology> files{sites_as_regions(cluster.current)};
  if (cluster.next) {
    config[kNextTopology] = topology::format_to_edit(*cluster.next);
    files.push_back(sites_as_regions(*cluster.next));
  }
  std::vector<RegionObjects> regions;
  for (const topology::Topology& file : files)
    for (const topology::Region& region : file.regions) {
      auto objects = std::ranges::find(regions, region.name, &RegionObjects::region);
      if (objects == regions.end())
        objects = regions.insert(objects, {file.cluster,
                                           region.name,
                                           {},
                                           shared.has_tls(),
                                           config,
                                           shared.secrets,
                                           shared.backup_key,
                                           cluster.current.is_stretched()});
      objects->pods.resize(std::max(objects->pods.size(), region.nodes.size()));
      for (size_t ordinal = 0; ordinal < region.nodes.size(); ++ordinal) {
        const std::string name = cluster.options.naming(file.cluster).node(region.name, ordinal).name;
        const topology::Node& node = *file.find(name);
        objects->pods[ordinal] = {name, node.http.host, objects->is_site ? region.name : node.zone};
        auto key = read_key_of(folder, cluster, name);
        if (!key) return key.error();
        objects->secrets[name + ".key"] = *std::move(key);
      }
    }
  return regions;
}

Result<std::vector<ManifestNews>> write_manifests(const ClusterFolder& folder,
                                                  const std::vector<RegionObjects>& regions,
                                                  const KubernetesOptions& options) {
  const std::string dir = folder.file("manifests");
  std::error_code error;
  std::filesystem::create_directories(dir, error);
  if (error) return {Errc::io, "cannot create " + dir + ": " + error.message()};
  const auto before = objects_by_region(dir);
  for (const RegionObjects& objects : regions) {
    const std::string stem = dir + "/" + objects.region;
    Status written = replace_file(stem + ".secret.yaml", secret_manifest(objects, options), 0600);
    if (written) written = replace_file(stem + ".yaml", region_manifest(objects, options), 0644);
    if (!written) return written.error();
  }
  for (const auto& [region, objects] : before) {
    if (std::ranges::count(regions, region, &RegionObjects::region) > 0) continue;
    for (const char* suffix : {".secret.yaml", ".yaml"})
      if (std::filesystem::remove(dir + "/" + region + suffix, error); error)
        return {Errc::io, "cannot remove " + dir + "/" + region + suffix + ": " + error.message()};
  }
  auto now = objects_by_region(dir);
  std::vector<ManifestNews> news;
  news.reserve(before.size());
  for (const auto& [region, objects] : before) news.push_back(compare_objects(region, objects, now[region]));
  return news;
}

}  // namespace atolldb::tools
