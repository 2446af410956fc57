#pragma once
// Groups symptoms by their cause, so that one incident is one finding. A cause is a region's absent nodes, a
// broken link, or a region that is cut off from all others. Each incident takes the evidence that it explains
// out of the reports. The ordinary checks turn that evidence into the incident's details, and report whatever
// remains as findings of its own. In a stretched cluster, the links are between sites.

#include "region/services/diagnosis/checks.h"
#include "region/services/diagnosis/diagnosis.h"
#include "region/services/diagnosis/sites.h"

namespace atolldb::diagnosis {

inline constexpr const char* kCheckLink =
    "Check the route and the firewall rules between the machines. Replication catches up by itself.";

// The findings include every line of `unserved`, unless the reports come from one isolated site.
std::vector<Finding> take_incidents(const topology::Topology& topology, Reports& nodes,
                                    const std::vector<Absence>& absences, const Unserved& unserved,
                                    const SiteSurvey& survey);

}  // namespace atolldb::diagnosis
