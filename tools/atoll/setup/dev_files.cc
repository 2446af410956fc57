#include "tools/atoll/setup/dev_files.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <deque>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>
#include <tuple>

#include "crdt/base/retry.h"
#include "region/io/config/kept_users.h"
#include "region/io/security/access_rules.h"
#include "tools/atoll/base/new_certificate.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/ports_in_use.h"
#include "topology/format.h"
#include "topology/slot_map.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;
using nlohmann::json;

constexpr int kManifestVersion = 1;
constexpr const char* kHealingSection =
    "[healing]\n"
    "# A node that its region has missed for this many seconds goes out of the ring, and its partitions are\n"
    "# copied to other nodes (docs/operations/self-healing.md). 0 turns that off.\n"
    "out_after_s = 600\n";
// A development cluster keeps its further ports among the 100 Redis ports of each region, so that it needs no
// further range. The offsets are not round, because the base ports of other clusters usually are.
constexpr PortOffsets kDevOffsets{55, 35, 75};

struct PortSection {
  const char* name;
  const char* title;
  const char* clients;
  const char* page;
  uint16_t PortOffsets::*offset;
};
constexpr std::array<PortSection, 3> kPortSections{
    {{"cluster_port", "cluster port", "Redis Cluster clients", "docs/reference/cluster-port.md",
      &PortOffsets::cluster},
     {"sentinel_port", "Sentinel port", "Sentinel clients", "docs/operations/connecting.md",
      &PortOffsets::sentinel},
     {"replica_port", "replica port", "clients that read from replicas", "docs/operations/connecting.md",
      &PortOffsets::replica}}};

std::string text_of_section(const PortSection& section, const PortOffsets& offsets) {
  const std::string above = std::to_string(offsets.*section.offset);
  return std::string("[") + section.name + "]\n# This section opens the port for " + section.clients + ", " +
         above + " above the Redis port\n# (" + section.page + ").\n" +
         (offsets.*section.offset == PortOffsets().*section.offset ? "" : "offset = " + above + "\n");
}

PortOffsets offsets_of_dev_cluster(uint32_t nodes) {
  if (kDevOffsets.cluster + nodes <= kDevOffsets.replica) return kDevOffsets;
  return kDevOffsets.cluster + nodes <= kDevNodesMax ? PortOffsets{kDevOffsets.cluster} : PortOffsets();
}

// Returns the lines that have an effect. The comments of generated settings differ between versions.
std::string without_comments(const std::string& settings) {
  std::istringstream lines(settings);
  std::string kept;
  for (std::string line; std::getline(lines >> std::ws, line);)
    if (!line.starts_with('#')) kept += line.substr(0, line.find_last_not_of(" \t\r") + 1) + "\n";
  return kept;
}

// Any of the port sections may be missing.
bool are_generated_settings(const std::string& settings) {
  std::string rest = without_comments(settings);
  for (const PortSection& section : kPortSections)
    for (const PortOffsets& offsets : {kDevOffsets, PortOffsets()})
      if (const std::string text = without_comments(text_of_section(section, offsets));
          rest.starts_with(text))
        rest.erase(0, text.size());
  return rest == without_comments(kHealingSection);
}

Error cannot(const std::string& what, const std::string& path) {
  return {Errc::io, "cannot " + what + " " + path + ": " + std::strerror(errno)};
}

// Appending keeps the owner and the permissions of the operator's file.
Status append_section(const std::string& settings, const std::string& section) {
  std::error_code error;
  if (!fs::exists(settings, error)) return replace_file(settings, section, 0644);
  const std::string text = read_whole(settings);
  std::ofstream file(settings, std::ios::app);
  file << (text.empty() || text.ends_with('\n') ? "\n" : "\n\n") << section << std::flush;
  return file ? ok() : Status(cannot("append to", settings));
}

Result<json> read_json(const std::string& path) {
  std::ifstream file(path);
  json parsed = json::parse(file, nullptr, false);
  if (parsed.is_discarded()) return {Errc::corrupt, path + " is not JSON; remove it, or restore it"};
  return parsed;
}

// Creates a user who may do everything, with a key for `atoll` and a password for Redis and HTTP clients.
Status write_secure_files(const DevPaths& paths) {
  const auto certificate = make_local_certificate();
  if (!certificate) return certificate.error();
  const auto pair = make_key_pair();
  if (!pair) return pair.error();
  const auto password = make_password();
  if (!password) return password.error();
  const std::string users =
      "# Who may use this cluster (docs/operations/users.md).\nplain = \"local\"\n\n[[user]]\nname = \"" +
      std::string(kDevUser) + "\"\nwrite = [\"*\"]\nmay = [\"status\", \"operate\"]\nsecrets = [\"" +
      std::string(region::kCurveSecret) + pair->public_key + "\", \"" + region::password_secret(*password) +
      "\"]\n";
  const std::string settings = "[access]\nfile = \"" + paths.users() + "\"\n\n[tls]\ncertificate = \"" +
                               paths.certificate() + "\"\nkey = \"" + paths.certificate_key() + "\"\n";
  for (const auto& [path, text, mode] : {std::tuple{paths.certificate(), certificate->certificate, 0644},
                                         {paths.certificate_key(), certificate->key, 0600},
                                         {paths.user_key(), pair->secret_key + "\n", 0600},
                                         {paths.password(), *password + "\n", 0600},
                                         {paths.users(), users, 0600},
                                         {paths.settings(), settings, 0644}})
    if (Status written = replace_file(path, text, static_cast<mode_t>(mode)); !written) return written;
  return ok();
}

Result<DevSpec> spec_of(const json& manifest, const std::string& path) {
  try {
    if (const int version = manifest.at("version").get<int>(); version != kManifestVersion) {
      return {Errc::version, path + " is of version " + std::to_string(version) +
                                 ", this atoll reads version " + std::to_string(kManifestVersion)};
    }
    DevSpec spec;
    spec.regions = manifest.at("regions").get<std::vector<std::string>>();
    spec.nodes = manifest.at("nodes").get<uint32_t>();
    spec.base_port = manifest.at("base_port").get<uint32_t>();
    spec.wan_delay_ms = manifest.at("wan_delay_ms").get<uint32_t>();
    spec.secure = manifest.value("secure", false);
    spec.site_nodes = manifest.value("site_nodes", std::vector<uint32_t>());
    if (const Status valid = check(spec); !valid) {
      return {Errc::corrupt, path + ": " + valid.error().message};
    }
    return spec;
  } catch (const json::exception& problem) {
    return {Errc::corrupt, path + ": " + problem.what()};
  }
}

}  // namespace

Status add_new_settings(const std::string& settings, std::span<const topology::Node> nodes, NodesRun where,
                        const PortOffsets& offsets) {
  const std::string text = read_whole(settings);
  const auto has = [&](const char* word) { return text.find(word) != std::string::npos; };
  std::set<std::pair<std::string, int>> planned;  // Nodes that share a host must not get the same port.
  for (const topology::Node& node : nodes)
    for (const topology::Address* at : {&node.resp, &node.http, &node.peer, &node.client, &node.ring})
      planned.emplace(at->host, at->port);
  for (const PortSection& section : kPortSections) {
    if (has(section.name)) continue;
    const uint16_t offset = offsets.*section.offset;
    const auto lacking = std::ranges::find_if(nodes, [&](const topology::Node& node) {
      return !has_room_for_port(node, offset) ||
             !planned.emplace(node.resp.host, node.resp.port + offset).second ||
             (where == NodesRun::here && is_port_taken(node, offset));
    });
    if (lacking != nodes.end())
      std::cerr << "The " << section.title << " stays closed, because port " << lacking->resp.port + offset
                << " is not available (" << section.page << ").\n";
    else if (Status added = append_section(settings, text_of_section(section, offsets)); !added)
      return added;
  }
  return has("[healing]") || has("out_after_s") ? ok() : append_section(settings, kHealingSection);
}

Status write_new_cluster(topology::Topology& planned, const NewClusterFiles& files,
                         const std::function<Result<std::string>()>& complete) {
  // The seed is random, because a client that could guess it could aim all its keys at one partition.
  if (Status seeded = fill_random(&planned.placement.seed, sizeof(SipKey)); !seeded) return seeded;
  if (std::error_code ignored; files.where == NodesRun::elsewhere || !fs::exists(files.token, ignored)) {
    const auto secret = random_hex(kTokenSecretBytes);
    if (!secret) return secret.error();
    if (Status written = write_secret(files.token, *secret + "\n"); !written) return written;
  }
  Status added = add_new_settings(files.settings, planned.nodes, files.where, files.offsets);
  if (!added) return added;
  const auto text = complete();
  auto created = text ? topology::parse(*text, files.topology) : text.error();
  if (!created) return created.error();
  planned = *std::move(created);  // The digest depends on the seed.
  return replace_file(files.topology, *text, 0644);
}

Result<std::optional<DevSpec>> read_manifest(const DevPaths& paths) {
  std::error_code error;
  const fs::file_status status = fs::status(paths.dir(), error);
  if (!fs::exists(status)) return std::optional<DevSpec>{};
  if (!fs::is_directory(status)) return {Errc::refused, paths.dir() + " is not a directory"};
  if (!fs::exists(paths.manifest(), error)) {
    const fs::directory_iterator entries(paths.dir(), error);
    if (error) return {Errc::io, "cannot read " + paths.dir() + ": " + error.message()};
    const bool empty = std::all_of(begin(entries), end(entries),
                                   [](const auto& entry) { return entry.path().filename() == "lock"; });
    // A user may put a settings file into the directory before the cluster is created.
    if (empty || fs::exists(paths.settings(), error)) return std::optional<DevSpec>{};
    return {Errc::refused, paths.dir() +
                               " holds files but no dev.json, so `atoll dev up` did not make it; "
                               "choose another --dir"};
  }
  const auto manifest = read_json(paths.manifest());
  if (!manifest) return manifest.error();
  if (!manifest->is_object()) return {Errc::corrupt, paths.manifest() + " is not a JSON object"};
  auto spec = spec_of(*manifest, paths.manifest());
  if (!spec) return spec.error();
  return std::optional<DevSpec>{*std::move(spec)};
}

Result<std::string> make_node_key(const DevPaths& paths, const std::string& node) {
  std::error_code error;
  fs::create_directories(paths.node_dir(node), error);
  if (error) return {Errc::io, "cannot create " + paths.node_dir(node) + ": " + error.message()};
  const auto pair = make_key_pair();
  if (!pair) return pair.error();
  const Status written = replace_file(paths.key(node), pair->secret_key + "\n", 0600);
  if (!written) return written.error();
  return pair->public_key;
}

Status write_manifest(const DevPaths& paths, const DevSpec& spec) {
  json manifest = {
      {"version", kManifestVersion}, {"regions", spec.regions},           {"nodes", spec.nodes},
      {"base_port", spec.base_port}, {"wan_delay_ms", spec.wan_delay_ms}, {"secure", spec.secure}};
  if (spec.is_stretched()) manifest["site_nodes"] = spec.site_nodes;
  return replace_file(paths.manifest(), manifest.dump(2) + "\n", 0644);
}

Status write_topology(const std::string& path, const topology::Topology& topology) {
  return replace_file(path, topology::format(topology), 0644);
}

Status write_cluster_files(const DevPaths& paths, const DevSpec& spec) {
  std::error_code error;
  if (fs::exists(paths.topology(), error)) return ok();
  const auto databases = spec.databases.settings(spec.placement);
  if (!databases) return databases.error();
  fs::create_directories(paths.dir(), error);
  if (error) return {Errc::io, "cannot create " + paths.dir() + ": " + error.message()};
  if (Status written = write_manifest(paths, spec); !written) return written;
  topology::Topology made = make_topology(spec);
  made.first_format = topology::first_format_of_new(made.placement);
  made.feed_hours = spec.feed_hours;
  made.databases = *databases;
  fs::remove(paths.token_secret(), error);  // An interrupted command may have left an incomplete secret.
  if (spec.secure)
    if (Status secured = write_secure_files(paths); !secured) return secured;
  const NewClusterFiles files{paths.topology(), paths.token_secret(), paths.settings(), NodesRun::here,
                              offsets_of_dev_cluster(spec.nodes)};
  return write_new_cluster(made, files, [&]() -> Result<std::string> {
    for (topology::Node& node : made.nodes) {
      auto key = make_node_key(paths, node.name);
      if (!key) return key.error();
      node.public_key = *std::move(key);
    }
    return topology::format(made);
  });
}

std::vector<std::vector<std::string>> words_of(const Cuts& cuts) {
  std::vector<std::vector<std::string>> out;
  for (const Cut& cut : cuts) {
    out.push_back({cut.a, cut.b});
    if (cut.link_only) out.back().emplace_back("link");
  }
  return out;
}

Result<Cuts> read_cuts(const DevPaths& paths) {
  std::error_code error;
  if (!fs::exists(paths.cuts(), error)) return Cuts{};
  const auto parsed = read_json(paths.cuts());
  if (!parsed) return parsed.error();
  try {
    Cuts cuts;
    for (const json& words : parsed->get<std::vector<json>>())
      cuts.push_back({words.at(0).get<std::string>(), words.at(1).get<std::string>(),
                      words.size() > 2 && words[2] == "link"});
    return cuts;
  } catch (const json::exception&) {
    return {Errc::corrupt, paths.cuts() + " is not a list of pairs of region names; remove it, then heal"};
  }
}

Status write_cuts(const DevPaths& paths, const Cuts& cuts) {
  return replace_file(paths.cuts(), json(words_of(cuts)).dump() + "\n", 0644);
}

Status wipe_cluster_files(const DevPaths& paths, const topology::Topology& topology) {
  std::error_code error;
  for (const topology::Node& node : topology.nodes) {
    fs::remove_all(paths.node_dir(node.name), error);
    if (error) return {Errc::io, "cannot remove " + paths.node_dir(node.name) + ": " + error.message()};
  }
  std::vector<std::string> files = {paths.topology(),      paths.topology() + ".previous",
                                    paths.next_topology(), paths.token_secret(),
                                    paths.cuts(),          paths.manifest(),
                                    paths.lock()};
  if (const auto spec = read_json(paths.manifest()); spec && spec->value("secure", false))
    files.insert(files.begin(),
                 {paths.certificate(), paths.certificate_key(), paths.user_key(), paths.password(),
                  paths.users(), paths.users() + region::kAdoptionSuffix, paths.settings()});
  if (are_generated_settings(read_whole(paths.settings()))) files.insert(files.begin(), paths.settings());
  for (const std::string& file : files) {
    fs::remove(file, error);
    if (error) return {Errc::io, "cannot remove " + file + ": " + error.message()};
  }
  fs::remove(paths.dir(), error);
  if (error) {
    return {Errc::refused, "the cluster is removed, but " + paths.dir() +
                               " stays: it holds files that are not the cluster's"};
  }
  return ok();
}

std::string tail_of(const std::string& path, size_t lines) {
  std::ifstream file(path);
  std::deque<std::string> last;
  for (std::string line; std::getline(file, line);) {
    last.push_back(std::move(line));
    if (last.size() > lines) last.pop_front();
  }
  std::string text;
  for (const std::string& line : last) text += "    " + line + "\n";
  return text;
}

Result<Descriptor> lock_directory(const DevPaths& paths) {
  Descriptor file(::open(paths.lock().c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
  if (!file.valid()) return cannot("open", paths.lock());
  if (retry([&] { return ::flock(file.get(), LOCK_EX); }) != 0) return cannot("lock", paths.lock());
  return file;
}

}  // namespace atolldb::tools
