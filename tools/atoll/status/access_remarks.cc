#include "tools/atoll/status/access_remarks.h"

#include <map>

namespace atolldb::tools {
namespace {

using Json = nlohmann::ordered_json;

// Of the file of users. Empty: the node has none, or is of a version that cannot have one.
std::string access_of(const Json& node) {
  const auto found = node.find("access");
  return found != node.end() && found->is_string() ? found->get<std::string>() : "";
}

std::string why_open(const Json& node) {
  if (!node.contains("access")) return "its version " + node.value("version", "") + " cannot have users";
  return access_of(node).empty() ? "its settings name no users file" : "its user \"default\" needs no secret";
}

void append(std::string& list, const std::string& item) { list += (list.empty() ? "" : ", ") + item; }

}  // namespace

std::vector<std::string> find_access_remarks(const std::vector<Json>& nodes) {
  std::map<std::string, std::string> files;  // nodes by the digest of their file
  std::string open;
  bool any = false, has_users = false;
  std::vector<std::string> faults, certificates;
  for (const Json& node : nodes) {
    has_users |= node.contains("forbidden") || !access_of(node).empty();
    if (node.contains("unreachable")) continue;
    any = true;
    const std::string name = node.value("node", ""), access = access_of(node);
    if (!access.empty()) append(files[access], name);
    if (const auto fault = node.find("access_fault"); fault != node.end() && fault->is_string())
      faults.push_back(name + " keeps its previous users, because the users file has an error: " +
                       fault->get<std::string>());
    if (const auto fault = node.find("certificate_fault"); fault != node.end() && fault->is_string())
      certificates.push_back(name + ": " + fault->get<std::string>());
    if (node.value("admits_everybody", true)) append(open, name + " (" + why_open(node) + ")");
  }
  std::vector<std::string> lines = std::move(certificates);
  if (any && !has_users)
    lines.emplace_back("everybody who reaches the nodes may do everything: see `atoll access --help`");
  if (!has_users) return lines;
  lines.insert(lines.end(), faults.begin(), faults.end());
  if (!open.empty())
    lines.push_back("these nodes admit everybody, so everybody can reach the cluster's data: " + open);
  if (files.size() > 1) {
    std::string out;
    for (const auto& [digest, names] : files) out += (out.empty() ? "" : "; ") + digest + " on " + names;
    lines.push_back("the nodes have different users files: " + out);
  }
  return lines;
}

}  // namespace atolldb::tools
