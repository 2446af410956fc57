#pragma once
// Says what is wrong with a cluster, judging by the status reports of its nodes. `atoll status` prints the
// findings below its table, and the console shows them first.
//
// To add a diagnosis, declare a function in checks.h that returns one sentence for each finding, and give it
// a row in diagnosis.cc. The function must accept reports that lack its fields: older nodes do not send them,
// and a node that has not answered has only "node", "region" and "unreachable". The console adds "votes" for
// a node that is up but has not reported.

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "region/services/diagnosis/databases.h"
#include "topology/topology.h"

namespace atolldb::diagnosis {

enum class Severity : uint8_t {
  failure,  // Requests fail, or replicas differ.
  warning,  // An operator should act, or the cluster is working around a fault.
  note,     // Nothing is broken.
};

struct Finding {
  Severity severity = Severity::warning;
  std::string text;
  std::string advice = {};  // What to do, for the console. It is empty if the text says that itself.
  std::vector<std::string> details = {};  // These are further symptoms of the same incident.
};

// Describes nodes of one region that have sent no report.
struct Absence {
  std::string region;
  std::set<std::string> nodes;
  Finding finding;              // It is a failure unless the nodes seem to run.
  std::string unheard_in = {};  // The observer is in this region, and does not hear the nodes.
};
// Returns the absences as an observer outside the cluster sees them.
std::vector<Absence> find_absences(const std::vector<nlohmann::ordered_json>& nodes);

struct Diagnosis {
  std::vector<Finding> findings;
  size_t unserved = 0;  // The number of partitions that no node serves, summed over the regions.
  std::optional<uint64_t> backup_age_ms;  // This is the age of the latest backup of all keys.
  bool fails = false;                     // Whether `atoll status` exits with an error.
  nlohmann::ordered_json stretched;       // See sites_json().
  nlohmann::ordered_json backups;         // See survey_backups().
  std::vector<DatabaseSummary> databases;
};

// `nodes` holds one report for each node of `topology`. `changes` describes a topology change that is in
// progress, which the reports alone do not show.
Diagnosis diagnose(const topology::Topology& topology, std::vector<nlohmann::ordered_json> nodes,
                   const std::vector<std::string>& changes, const std::vector<Absence>& absences);

}  // namespace atolldb::diagnosis
