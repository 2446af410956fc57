#pragma once
// Keeps a restore from changing the users or settings of a cluster that the operator did not mean. A command
// chooses its cluster by defaults, and --yes confirms any plan, so only --into-cluster proves the intent.

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/envelope.h"

namespace atolldb::tools::backup {

// Fails if --into-cluster names another cluster, or if that option is needed and missing.
Status check_restore_target(const Arguments& arguments, const Cluster& cluster, const Header& saved);

}  // namespace atolldb::tools::backup
