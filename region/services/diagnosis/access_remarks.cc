#include <algorithm>
#include <map>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

// Returns the digest of the node's users file, or "" if the node has no such file or is too old to have one.
std::string access_of(const Json& node) {
  const auto found = node.find("access");
  return found != node.end() && found->is_string() ? found->get<std::string>() : "";
}

std::string source_of(const Json& node) { return node.value("users_source", "file"); }

std::string why_open(const Json& node) {
  if (!node.contains("access")) return "its version " + node.value("version", "") + " cannot have users";
  return access_of(node).empty() ? "its settings name no users file" : "its user \"default\" needs no secret";
}

void append(std::string& list, const std::string& item) { list += (list.empty() ? "" : ", ") + item; }

bool has_users(const Reports& nodes) {
  return std::ranges::any_of(nodes, [](const Json& node) {
    return node.contains("forbidden") || !access_of(node).empty() || source_of(node) == "awaited";
  });
}

bool refuses_clients(const Json& node) { return !node.value("why_refusing", "").empty(); }

// Names the nodes that serve without a certificate while other nodes have one.
std::string find_missing_certificates(const Reports& nodes) {
  const auto has_one = [](const Json& node) { return lists(node, "protections", "certificate"); };
  std::string names;
  for (const Json& node : nodes)
    if (node.contains("protections") && !has_one(node) && !refuses_clients(node))
      append(names, node.value("node", ""));
  if (names.empty() || std::ranges::none_of(nodes, has_one)) return {};
  return "these nodes have no TLS certificate, so their Redis and HTTP clients cannot encrypt: " + names;
}

// A node that has restarted during a cut has no confirmations, although its peers may have the same users.
bool lacks_users_of(const Json& node, const Json& other) {
  return lists(other, "users_lagging", node.value("node", "")) && access_of(node) != access_of(other);
}

void add_cluster_users_remarks(const Reports& nodes, Lines& lines) {
  std::map<std::string, std::string> faults;  // Maps each fault to the names of its nodes.
  std::string lagging;
  for (const Json& node : nodes) {
    const std::string name = node.value("node", "");
    if (source_of(node) == "awaited")
      append(
          faults["only root is admitted until the cluster's users arrive from another node; if no node has "
                 "them, run `atoll access init --cluster` as root on a node"],
          name);
    else if (std::ranges::any_of(nodes, [&](const Json& other) { return lacks_users_of(node, other); }))
      append(lagging, name);
    if (const auto fault = node.find("access_fault");
        source_of(node) == "cluster" && fault != node.end() && fault->is_string())
      append(faults[fault->get<std::string>()], name);
  }
  for (const auto& [fault, names] : faults) lines.emplace_back(names).append(": ").append(fault);
  if (!lagging.empty())
    lines.push_back(
        "these nodes have not confirmed the latest change of users, and may accept revoked secrets "
        "until they reach the others: " +
        lagging);
}

}  // namespace

bool lists(const Json& node, const char* field, std::string_view name) {
  const auto found = node.find(field);
  return found != node.end() && found->is_array() &&
         std::any_of(found->begin(), found->end(),
                     [name](const Json& one) { return one == std::string(name); });
}

bool serves_without(const Json& node, std::string_view protection) {
  return !lists(node, "protections", protection) && !lists(node, "protections_waived", protection) &&
         !refuses_clients(node);
}

Lines find_refusing_nodes(const Reports& nodes) {
  std::map<std::string, std::string> names;  // Maps each reason to the names of its nodes.
  for (const Json& node : nodes)
    if (refuses_clients(node)) append(names[node.value("why_refusing", "")], node.value("node", ""));
  Lines lines;
  lines.reserve(names.size());
  for (const auto& [why, refusing] : names) lines.emplace_back(refusing).append(": ").append(why);
  return lines;
}

Lines find_invalid_certificates(const Reports& nodes) {
  Lines lines;
  for (const Json& node : nodes)
    if (const auto fault = node.find("certificate_fault");
        fault != node.end() && fault->is_string() && node.value("certificate_invalid", false))
      lines.push_back(node.value("node", "") + ": " + fault->get<std::string>());
  return lines;
}

Lines find_missing_users(const Reports& nodes) {
  const bool answered = std::ranges::any_of(
      nodes, [](const Json& node) { return !node.contains("unreachable") && !refuses_clients(node); });
  if (!answered || has_users(nodes)) return {};
  return {"everybody who reaches the nodes may do everything: see `atoll access --help`"};
}

Lines find_access_remarks(const Reports& nodes) {
  std::map<std::string, std::string> files;  // Maps a users file's digest to the names of its nodes.
  std::string open;
  std::vector<std::string> faults, certificates;
  for (const Json& node : nodes) {
    if (node.contains("unreachable")) continue;
    const std::string name = node.value("node", ""), access = access_of(node);
    if (!access.empty() && source_of(node) == "file") append(files[access], name);
    if (const auto fault = node.find("access_fault");
        source_of(node) == "file" && fault != node.end() && fault->is_string())
      faults.push_back(name + " keeps its previous users, because the users file has an error: " +
                       fault->get<std::string>());
    if (const auto fault = node.find("certificate_fault");
        fault != node.end() && fault->is_string() && !node.value("certificate_invalid", false))
      certificates.push_back(name + ": " + fault->get<std::string>());
    if (node.value("admits_everybody", true) && !refuses_clients(node))
      append(open, name + " (" + why_open(node) + ")");
  }
  Lines lines = std::move(certificates);
  if (std::string line = find_missing_certificates(nodes); !line.empty()) lines.push_back(std::move(line));
  if (!has_users(nodes)) return lines;
  lines.insert(lines.end(), faults.begin(), faults.end());
  add_cluster_users_remarks(nodes, lines);
  if (!open.empty())
    lines.push_back("these nodes admit everybody, so everybody can reach the cluster's data: " + open);
  if (files.size() > 1) {
    std::string out;
    for (const auto& [digest, names] : files) out += (out.empty() ? "" : "; ") + digest + " on " + names;
    lines.push_back("the nodes have different users files: " + out);
  }
  return lines;
}

}  // namespace atolldb::diagnosis
