#include "tools/atoll/topology/topology_protection.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "region/services/diagnosis/checks.h"

namespace atolldb::tools {
namespace {

struct ProtectionNeed {
  std::string_view name;  // Status reports use this name for the protection.
  const char* fault;
};

constexpr std::array<ProtectionNeed, 3> kProtectionNeeds{{
    {"users",
     "admits everybody, and the cluster requires users: give the node the cluster's users file, name the "
     "file "
     "under [access] in its settings, and restart it"},
    {"tls_only",
     "accepts unencrypted connections, and the cluster requires TLS: give the node the cluster's users file, "
     "name the file under [access] in its settings, and restart it"},
    {"certificate",
     "has no TLS certificate, and the cluster uses TLS: name a certificate under [tls] in its settings, and "
     "restart it"},
}};

// Versions up to 0.4 report only whether they admit everybody. If either status comes from such a version,
// only the protection "users" can be compared.
bool has_protection(const nlohmann::ordered_json& status, const nlohmann::ordered_json& other,
                    std::string_view name) {
  if (status.contains("protections") && other.contains("protections"))
    return diagnosis::lists(status, "protections", name);
  return name == "users" && !status.value("admits_everybody", true);
}

}  // namespace

// Nodes that refuse clients, or that lack a protection on purpose, do not set the cluster's standard.
std::string need_of_protection(const topology::Topology& cluster, const topology::Node& fresh,
                               const Statuses& statuses) {
  const auto own = statuses.find(fresh.number);
  if (own == statuses.end()) return {};
  for (const ProtectionNeed& need : kProtectionNeeds) {
    if (diagnosis::lists(own->second, "protections_waived", need.name)) continue;
    bool some_are_better = false, some_are_open = false;
    for (const auto& [node, status] : statuses) {
      if (cluster.find(node) == nullptr) continue;
      if (has_protection(status, own->second, need.name))
        some_are_better = some_are_better || !has_protection(own->second, status, need.name);
      else if (diagnosis::serves_without(status, need.name))
        some_are_open = true;
    }
    if (some_are_better && !some_are_open)
      return "the new node " + fresh.name + " " + need.fault +
             ". To add it with less protection on purpose, start it with --allow-unprotected";
  }
  return {};
}

}  // namespace atolldb::tools
