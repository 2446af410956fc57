#include "tools/atoll/deploy/kubernetes_options.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <nlohmann/json.hpp>
#include <string_view>

#include "tools/atoll/base/backup_key.h"
#include "tools/atoll/base/remote_path.h"
#include "tools/atoll/connect/dev_layout.h"
#include "tools/atoll/deploy/site_view.h"
#include "tools/atoll/setup/dev_files.h"
#include "topology/names.h"

namespace atolldb::tools {
namespace {

constexpr int kOptionsVersion = 4;
constexpr size_t kLabelBytesMax = 63;
constexpr size_t kStatefulSetBytesMax = 52;  // Pods carry a label with the StatefulSet's name and a hash.
constexpr size_t kCronJobBytesMax = 52;
constexpr std::string_view kRegionWord = "{region}";
constexpr std::string_view kLabelForm = "lower-case letters and digits, with '-' inside";

bool is_dns_label(std::string_view text) {
  return !text.empty() && text.size() <= kLabelBytesMax && text.front() != '-' && text.back() != '-' &&
         text.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string_view::npos;
}

bool is_dns_name(std::string_view text) {
  const size_t dot = text.find('.');
  return is_dns_label(text.substr(0, dot)) &&
         (dot == std::string_view::npos || is_dns_name(text.substr(dot + 1)));
}

bool is_label_key(std::string_view text) {
  const size_t slash = text.find('/');
  if (slash == std::string_view::npos) return is_label_value(text);
  return is_dns_name(text.substr(0, slash)) && is_label_value(text.substr(slash + 1));
}

// Whether the text is a network such as 10.2.0.0/16. Kubernetes refuses bits beyond the prefix.
bool is_network(const std::string& text) {
  const size_t slash = text.find('/');
  if (slash == std::string::npos) return false;
  const bool is_v6 = text.find(':') != std::string::npos;
  std::array<unsigned char, sizeof(in6_addr)> bytes{};
  size_t prefix = 0;
  const auto [rest, error] = std::from_chars(text.data() + slash + 1, text.data() + text.size(), prefix);
  if (error != std::errc{} || rest != text.data() + text.size() || prefix > (is_v6 ? 128U : 32U) ||
      inet_pton(is_v6 ? AF_INET6 : AF_INET, text.substr(0, slash).c_str(), bytes.data()) != 1)
    return false;
  for (size_t bit = prefix; bit < 8 * bytes.size(); ++bit)
    if ((bytes[bit / 8] & (0x80U >> (bit % 8))) != 0) return false;
  return true;
}

bool is_visible_text(const std::string& text) {
  return !text.empty() && std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

Error wrong_option(const char* option, const std::string& found, std::string_view expected) {
  return {Errc::invalid, "found \"" + found + "\" for --" + option + ", expected " + std::string(expected)};
}

bool has_same_addresses(const topology::Node& a, const topology::Node& b) {
  return std::ranges::all_of(std::array{&topology::Node::resp, &topology::Node::http, &topology::Node::peer,
                                        &topology::Node::client, &topology::Node::ring},
                             [&](auto port) { return (a.*port).text() == (b.*port).text(); });
}

Status check_network_policy(const KubernetesOptions& options) {
  if (!std::ranges::all_of(entries_of(options.clients), is_dns_label))
    return wrong_option("clients", options.clients, "namespaces such as shop,monitoring, or none");
  if (!std::ranges::all_of(entries_of(options.peers), is_network))
    return wrong_option("peers", options.peers, "networks such as 10.1.0.0/16,10.2.0.0/16, or none");
  if (options.clients == kOptionOff && options.peers != kOptionOff)
    return {Errc::invalid,
            "found --peers without --clients, expected both or --peers none, because there is "
            "no NetworkPolicy without --clients"};
  if (options.clients != kOptionOff && options.peers == kOptionOff && options.has_separate_clusters())
    return {Errc::invalid,
            "the NetworkPolicy of --clients would cut the regions off from each other; name the "
            "pod networks of their Kubernetes clusters with --peers"};
  return ok();
}

}  // namespace

std::vector<std::string> entries_of(const std::string& list) {
  return list == kOptionOff ? std::vector<std::string>() : split_names(list);
}

std::optional<uint64_t> gibibytes_of(std::string_view size) {
  uint32_t number = 0;
  const auto [rest, error] = std::from_chars(size.data(), size.data() + size.size(), number);
  const std::string_view unit = size.substr(static_cast<size_t>(rest - size.data()));
  if (error != std::errc{} || number == 0 || (unit != "Gi" && unit != "Ti")) return std::nullopt;
  return uint64_t{number} * (unit == "Ti" ? 1024 : 1);
}

bool is_label_value(std::string_view text) {
  return topology::is_name(text) && std::isalnum(static_cast<unsigned char>(text.back())) != 0;
}

Status KubernetesOptions::check() const {
  if (!is_dns_label(name_space)) return wrong_option("namespace", name_space, kLabelForm);
  if (!is_dns_name(NodeNaming{"", 0, domain}.node("eu", 0).resp.host) ||
      domain.find("{node}") != std::string::npos)
    return wrong_option("domain", domain, "a DNS name such as cluster.local or {region}.example.com");
  if (!is_visible_text(image))
    return wrong_option("image", image, "the name of an image, such as registry.example.com/atoll:1");
  if (!gibibytes_of(storage)) return wrong_option("storage", storage, "a size such as 10Gi or 2Ti");
  if (!storage_class.empty() && !is_dns_name(storage_class))
    return wrong_option("storage-class", storage_class, kLabelForm);
  if (spread != "required" && spread != "preferred")
    return wrong_option("spread", spread, "required or preferred");
  if (!is_visible_text(context))
    return wrong_option("context", context, "a kubectl context such as prod-{region}");
  if (!is_label_key(zone_label))
    return wrong_option("zone-label", zone_label, "a label such as example.com/rack");
  if (updates != "automatic" && updates != "unguarded" && updates != "manual")
    return wrong_option("updates", updates, "automatic, unguarded or manual");
  if (has_backups() && !gibibytes_of(backup))
    return wrong_option("backup", backup, "a size such as 100Gi, or none");
  if (!backup_class.empty() && !is_dns_name(backup_class))
    return wrong_option("backup-class", backup_class, kLabelForm);
  for (const std::string& text : entries_of(backup_recipients))
    if (const auto key = BackupPublicKey::parse(text); !key)
      return {Errc::invalid, "--backup-encrypt-to: " + key.error().message};
  if (backup_location != kOptionOff) {
    if (const auto place = parse_bucket_path(backup_location); !place)
      return {Errc::invalid, "--backup-to: " + place.error().message};
    if (!has_backups())
      return {Errc::invalid,
              "found --backup-to without --backup, expected also the size of a volume for temporary files, "
              "or --backup-to none"};
  }
  return check_network_policy(*this);
}

bool KubernetesOptions::has_separate_clusters() const {
  return domain.find(kRegionWord) != std::string::npos || context.find(kRegionWord) != std::string::npos;
}

std::string KubernetesOptions::context_of(const std::string& region) const {
  if (context == kOptionOff) return has_separate_clusters() ? region : "";
  return replace_all(context, std::string(kRegionWord), region);
}

NodeNaming KubernetesOptions::naming(const std::string& cluster) const {
  return {cluster + "-", 0, "{node}." + cluster + "-{region}-nodes." + name_space + ".svc." + domain};
}

Status KubernetesOptions::check_nodes(const topology::Topology& cluster) const {
  if (cluster.is_stretched()) return check_nodes(sites_as_regions(cluster));
  for (const topology::Region& region : cluster.regions) {
    const std::string set = cluster.cluster + "-" + region.name;
    if (!is_dns_label(set) || set.size() > kStatefulSetBytesMax || set.front() < 'a' ||
        set.ends_with("-nodes"))
      return {Errc::invalid, "found the name \"" + set + "\" for a StatefulSet, expected at most 52 " +
                                 std::string(kLabelForm) +
                                 ", a letter first, and no ending -nodes; choose another name for the "
                                 "cluster or the region"};
    if (has_backups() && (set + "-backup").size() > kCronJobBytesMax)
      return {Errc::invalid,
              "found the name \"" + set +
                  "-backup\" for a CronJob, expected at most 52 characters; "
                  "leave out --backup, or choose a shorter name for the cluster or the region"};
    for (size_t position = 0; position < region.nodes.size(); ++position) {
      const topology::Node pod = naming(cluster.cluster).node(region.name, position);
      const topology::Node* node = cluster.find(pod.name);
      if (node == nullptr || node->region != region.id)
        return {Errc::invalid,
                "found no node " + pod.name + " in region " + region.name +
                    ", expected nodes that are numbered from 0 like the pods of a StatefulSet"};
      if (!has_same_addresses(*node, pod))
        return {Errc::invalid, "found " + node->name + " at " + node->resp.text() + ", expected " +
                                   pod.resp.text() +
                                   " and the default ports. The namespace, the domain and the ports of a "
                                   "cluster cannot change"};
    }
  }
  return ok();
}

KubernetesOptions usual_kubernetes_options() {
  KubernetesOptions options;
  for (const KubernetesOption& option : kKubernetesOptions) options.*option.value = option.usual;
  return options;
}

Result<KubernetesOptions> read_kubernetes_options(const std::string& path) {
  try {
    const auto file = nlohmann::json::parse(read_whole(path));
    const int version = file.at("version").get<int>();
    if (version < 1 || version > kOptionsVersion)
      return {Errc::version, path + ": found version " + std::to_string(version) +
                                 ", expected at most version " + std::to_string(kOptionsVersion) +
                                 "; use a newer atoll command"};
    KubernetesOptions options = usual_kubernetes_options();
    for (const KubernetesOption& option : kKubernetesOptions)
      if (version >= option.since_version) options.*option.value = file.at(option.name).get<std::string>();
    options.highest_number = file.at("highest-number").get<uint16_t>();
    return options;
  } catch (const nlohmann::json::exception& problem) {
    return {Errc::corrupt, path + " is damaged; restore it from a copy of the folder: " + problem.what()};
  }
}

Status write_kubernetes_options(const std::string& path, const KubernetesOptions& options) {
  nlohmann::json file{{"version", kOptionsVersion}, {"highest-number", options.highest_number}};
  for (const KubernetesOption& option : kKubernetesOptions) file[option.name] = options.*option.value;
  return replace_file(path, file.dump(2) + "\n", 0644);
}

}  // namespace atolldb::tools
