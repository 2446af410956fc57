#pragma once
// Lists the names of a cluster's keys in few round trips. A partition of many pages, such as that of a whole
// database, is cut into ranges of hashes, which are read together.

#include "tools/atoll/transfer/mirror/presence.h"

namespace atolldb::tools::migration {

// Visits once, in any order, every selected key that exists throughout the call and that the user may read.
Status scan_names(const Cluster& cluster, const backup::Selection& selection, const KeysVisitor& visit);

}  // namespace atolldb::tools::migration
