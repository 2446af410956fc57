#pragma once
// `atoll changes`, without its option parsing (docs/reference/changes.md).

#include "tools/atoll/transfer/cluster/arguments.h"

namespace atolldb::tools::feed {

struct ChangesOptions {
  bool once = false, from_now = false, names_only = false, pieces = false;
  uint32_t interval_ms = 1'000;
  uint64_t behind_limit_ms = 60'000;
};

// `arguments.path` is the cursor file, or is empty.
Status run_changes(const backup::Arguments& arguments, const ChangesOptions& options);

}  // namespace atolldb::tools::feed
