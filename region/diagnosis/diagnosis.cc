#include "region/diagnosis/diagnosis.h"

#include <algorithm>

#include "region/diagnosis/access_remarks.h"
#include "region/diagnosis/differing.h"
#include "region/diagnosis/remarks.h"
#include "region/diagnosis/unreached.h"
#include "region/diagnosis/unserved.h"

namespace atolldb::diagnosis {

Diagnosis diagnose(const topology::Topology& topology, const std::vector<nlohmann::ordered_json>& nodes,
                   const std::vector<std::string>& changes) {
  const Unserved unserved = find_unserved(topology, nodes);
  Diagnosis out;
  out.unserved = unserved.partitions;
  out.fails = unserved.partitions > 0 ||
              std::ranges::any_of(nodes, [](const auto& node) { return node.contains("unreachable"); });
  for (const std::string& line : unserved.lines)
    out.findings.push_back({unserved.refuses_requests ? Severity::failure : Severity::warning, line});
  const auto add = [&out](Severity severity, const std::vector<std::string>& lines) {
    for (const std::string& line : lines) out.findings.push_back({severity, line});
    out.fails |= severity == Severity::failure && !lines.empty();
  };

  // One row for each diagnosis, in the order in which `atoll status` prints them.
  add(Severity::failure, find_lasting_differences(nodes));

  add(Severity::warning, find_detours(nodes));

  add(Severity::warning, find_unreached(nodes));

  add(Severity::warning, find_differing(nodes));

  add(Severity::warning, find_remarks(nodes));

  add(Severity::warning, changes);
  add(Severity::warning, find_access_remarks(nodes));
  add(Severity::note, find_missing_users(nodes));
  return out;
}

}  // namespace atolldb::diagnosis
