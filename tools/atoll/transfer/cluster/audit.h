#pragma once
// Records backups, restores, exports and imports in the cluster's audit trail.

#include <string>

#include "crdt/base/errc_name.h"
#include "tools/atoll/connect/report_event.h"
#include "tools/atoll/transfer/cluster/arguments.h"

namespace atolldb::tools::backup {

// `deed` is a phrase such as "export of 12 keys". An error's message is left out, because it may name keys.
template <typename T>
void record_deed(const Cluster& cluster, const Selection& selection, audit::Kind kind,
                 const std::string& deed, const Result<T>& result) {
  // A user may report only what the user may do.
  if (!result && result.error().code == Errc::forbidden) return;
  // An event names one prefix, which decides who may see the event.
  for (const Bytes& prefix : selection.prefixes())
    report_event(cluster.client(),
                 {.kind = kind,
                  .text = result ? deed : deed + " failed (" + name_of(result.error().code) + ")",
                  .prefix = prefix,
                  .is_whole_backup = result && kind == audit::Kind::backup && selection.is_everything()});
}

}  // namespace atolldb::tools::backup
