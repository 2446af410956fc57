#pragma once
// The commands that control the backup which the cluster runs by itself: `atoll backup start`, `stop` and
// `forget`.

#include "tools/atoll/transfer/cluster/arguments.h"

namespace atolldb::tools::backup {

// Returns when the first time can be restored.
Status run_start(const Arguments& arguments);
Status run_stop(const Arguments& arguments);
Status run_forget(const Arguments& arguments);

}  // namespace atolldb::tools::backup
