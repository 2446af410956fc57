#include "tools/atoll/deploy/kubernetes_options.h"

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>
#include <string_view>

#include "tools/atoll/setup/dev_files.h"

namespace atolldb::tools {
namespace {

constexpr int kOptionsVersion = 1;
constexpr size_t kLabelBytesMax = 63;
constexpr size_t kStatefulSetBytesMax = 52;  // Its pods carry a label with this name and a hash.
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

bool is_volume_size(std::string_view text) {
  uint32_t number = 0;
  const auto [rest, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const std::string_view unit = text.substr(static_cast<size_t>(rest - text.data()));
  return error == std::errc{} && number > 0 && (unit == "Gi" || unit == "Ti");
}

Error wrong_option(const char* option, const std::string& found, std::string_view expected) {
  return {Errc::invalid, "found \"" + found + "\" for --" + option + ", expected " + std::string(expected)};
}

bool has_same_addresses(const topology::Node& a, const topology::Node& b) {
  return std::ranges::all_of(std::array{&topology::Node::resp, &topology::Node::http, &topology::Node::peer,
                                        &topology::Node::client, &topology::Node::ring},
                             [&](auto port) { return (a.*port).text() == (b.*port).text(); });
}

}  // namespace

Status KubernetesOptions::check() const {
  if (!is_dns_label(name_space)) return wrong_option("namespace", name_space, kLabelForm);
  if (!is_dns_name(NodeNaming{"", 0, domain}.node("eu", 0).resp.host) ||
      domain.find("{node}") != std::string::npos)
    return wrong_option("domain", domain, "a DNS name such as cluster.local or {region}.example.com");
  if (image.empty() || !std::ranges::all_of(image, [](char c) { return c > ' ' && c <= '~'; }))
    return wrong_option("image", image, "the name of an image, such as registry.example.com/atoll:1");
  if (!is_volume_size(storage)) return wrong_option("storage", storage, "a size such as 10Gi or 2Ti");
  if (!storage_class.empty() && !is_dns_name(storage_class))
    return wrong_option("storage-class", storage_class, kLabelForm);
  if (spread != "required" && spread != "preferred")
    return wrong_option("spread", spread, "required or preferred");
  return ok();
}

NodeNaming KubernetesOptions::naming(const std::string& cluster) const {
  return {cluster + "-", 0, "{node}." + cluster + "-{region}-nodes." + name_space + ".svc." + domain};
}

Status KubernetesOptions::check_nodes(const topology::Topology& cluster) const {
  for (const topology::Region& region : cluster.regions) {
    const std::string set = cluster.cluster + "-" + region.name;
    if (!is_dns_label(set) || set.size() > kStatefulSetBytesMax || set.front() < 'a' ||
        set.ends_with("-nodes"))
      return {Errc::invalid, "found the name \"" + set + "\" for a StatefulSet, expected at most 52 " +
                                 std::string(kLabelForm) +
                                 ", a letter first, and no ending -nodes; choose another name for the "
                                 "cluster or the region"};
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

Result<KubernetesOptions> read_kubernetes_options(const std::string& path) {
  try {
    const auto file = nlohmann::json::parse(read_whole(path));
    if (const int version = file.at("version").get<int>(); version != kOptionsVersion)
      return {Errc::version, path + ": found version " + std::to_string(version) + ", expected version " +
                                 std::to_string(kOptionsVersion) + "; use a newer atoll command"};
    KubernetesOptions options;
    for (const KubernetesOption& option : kKubernetesOptions)
      options.*option.value = file.at(option.name).get<std::string>();
    options.has_changed = file.at("has-changed").get<bool>();
    options.highest_number = file.at("highest-number").get<uint16_t>();
    return options;
  } catch (const nlohmann::json::exception& problem) {
    return {Errc::corrupt, path + " is damaged; restore it from a copy of the folder: " + problem.what()};
  }
}

Status write_kubernetes_options(const std::string& path, const KubernetesOptions& options) {
  nlohmann::json file{{"version", kOptionsVersion},
                      {"has-changed", options.has_changed},
                      {"highest-number", options.highest_number}};
  for (const KubernetesOption& option : kKubernetesOptions) file[option.name] = options.*option.value;
  return replace_file(path, file.dump(2) + "\n", 0644);
}

}  // namespace atolldb::tools
