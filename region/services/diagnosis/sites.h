#pragma once
// Derives the state of a stretched cluster's sites from the nodes' reports: which sites reach each other,
// where the coordinators are, and which further loss would stop the cluster. A site that nobody hears may be
// down or cut off, and the reports cannot tell which.

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

struct Site {
  enum class State : uint8_t {
    up,
    degraded,   // Some of its nodes are not heard, or are not voting members.
    cut_off,    // It runs, but reaches no other site, and has no quorum of its own.
    no_quorum,  // It reaches too few replicas for another reason.
    unheard,
  };
  std::string name;
  std::set<std::string> nodes = {};
  State state = State::up;
  size_t nodes_up = 0;
  uint64_t coordinates = 0;
  bool stores_data = false;  // Otherwise, all its nodes are out of the ring, and only forward requests.
};

struct SiteLink {
  enum class State : uint8_t { up, cut, down, unknown };  // `cut` is the work of `atoll dev cut`.
  std::string a, b;
  State state = State::unknown;

  bool touches(const std::string& site) const { return a == site || b == site; }
};

struct SiteSurvey {
  std::string home;  // It is empty if the topology names no home.
  std::vector<Site> sites;
  std::vector<SiteLink> links;
  bool has_quorum = false;  // Every partition has a replica that reaches a quorum.
  // The loss of any one of these would leave a partition without a quorum.
  std::vector<std::string> vital_sites, vital_nodes;
};

// Returns a survey without sites unless the cluster is stretched.
SiteSurvey survey_sites(const topology::Topology& file, const Reports& nodes);
// Returns the field `stretched` of `atoll status --json` and GET /v1/cluster, which is null without sites.
Json sites_json(const SiteSurvey& survey);
// Reports the partitions that are coordinated elsewhere although the home is up.
Lines find_away_from_home(const SiteSurvey& survey);

}  // namespace atolldb::diagnosis
