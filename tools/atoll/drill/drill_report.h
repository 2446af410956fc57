#pragma once
// The results of a drill (`atoll drill`), which are printed as a table of its phases or as JSON.

#include <cstdint>
#include <cstdio>
#include <string>
#include <vector>

#include "client/histogram.h"

namespace atolldb::tools {

struct RegionFigures {
  uint64_t done = 0;
  uint64_t errors = 0;        // writes that were rejected, or whose outcome is unknown
  client::Histogram latency;  // of successful writes, from the first attempt to the reply
};

struct PhaseFigures {
  std::string name;
  double seconds = 0;
  std::vector<RegionFigures> regions;  // in the order of the topology's regions
};

struct NodeVerdict {
  std::string node;
  uint64_t keys = 0;                  // keys that were checked and are correct
  uint64_t elements = 0;              // set members that were checked and are correct
  uint64_t wrong = 0;                 // keys that are missing, differ or should not exist, plus failed reads
  std::vector<std::string> examples;  // descriptions of a few wrong keys
};

struct DrillReport {
  std::string source;
  uint64_t packages = 0;
  uint64_t replaced = 0;  // package records that a later record with the same name replaced
  uint64_t stanza_bytes = 0;
  uint64_t seed = 0;
  std::vector<std::string> regions;
  std::string killed;                     // the region that was killed, or empty
  double down_seconds = 0;                // from the kill until all nodes of that region served again
  std::vector<uint64_t> retries;          // the client library's retries in each region
  std::vector<std::string> first_errors;  // the first error in each region, or an empty string
  std::vector<PhaseFigures> phases;
  bool converged = false;
  double converge_seconds = 0;  // the wait for equal nodes after the last acknowledged write
  double verify_seconds = 0;
  std::vector<NodeVerdict> nodes;

  uint64_t writes() const;
  uint64_t errors() const;
  // Returns whether no write failed in any region, the nodes converged, and every node has the right data.
  bool passed() const;
};

void print_table(FILE* out, const DrillReport& report);
std::string to_json(const DrillReport& report);

}  // namespace atolldb::tools
