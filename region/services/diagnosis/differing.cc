#include <map>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

// If the nodes differ in `field`, returns a line such as "`what`: 0.2.0 on eu-1, eu-2; older on eu-3". A node
// without the field counts as having the value `silent`, or is skipped if `silent` is empty.
Lines groups_of(const Reports& nodes, const char* field, const std::string& what, const std::string& silent) {
  std::map<std::string, std::string> names;  // Maps each value to the names of its nodes.
  for (const Json& node : nodes) {
    const std::string said = node.value(field, silent);
    if (node.contains("unreachable") || said.empty()) continue;
    std::string& group = names[said];
    group += (group.empty() ? "" : ", ") + node.value("node", "");
  }
  if (names.size() < 2) return {};
  std::string out;
  for (const auto& [said, group] : names) out += (out.empty() ? what + ": " : "; ") + said + " on " + group;
  return {out};
}

}  // namespace

Lines find_differing(const Reports& nodes) {
  std::vector<std::string> out = groups_of(nodes, "version", "the nodes run different versions", "older");
  const auto files = groups_of(nodes, "topology", "the nodes have different topology files", "");
  out.insert(out.end(), files.begin(), files.end());
  for (const Json& node : nodes)
    if (const std::string why = node.value("why_joining", ""); !why.empty())
      out.push_back(node.value("node", "") + " does not join: " + why);
  return out;
}

Lines find_start_files_without_peers(const Reports& nodes) {
  Lines lines;
  for (const Json& node : nodes)
    if (node.value("start_file_lacks_peers", false))
      lines.push_back(node.value("node", "") +
                      " would run as a new, empty cluster if it lost its disk, because its --topology file "
                      "lists no other node");
  return lines;
}

}  // namespace atolldb::diagnosis
