#pragma once
// Chooses the time of a node whose machine has rebooted, or whose disk is empty (rule 67).

#include "region/core/clocks/clock_survey.h"

namespace atolldb::region {

struct FirstTime {
  int64_t agreed = 0;
  TimeDecision decision;
  bool is_inherited = false;  // A peer has kept this time.
  bool is_doubtful = false;   // The time is far from the last time on the region's disks.
  // Half of the clocks of the region or the cluster roughly show the time, or no further clock can be heard.
  bool is_backed_by_region = true, is_backed_by_cluster = true;
};

// Prefers the time of a peer in this region, then the time that other regions share, then a majority of the
// cluster's clocks, and then the clocks of this region.
FirstTime choose_first_time(const ClockSurvey& survey, Now now);

}  // namespace atolldb::region
