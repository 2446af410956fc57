#pragma once
// Reads the content of a region's keys, in the order of their Place.

#include "region/request/request_backup.h"
#include "tools/atoll/backup/cluster.h"
#include "tools/atoll/backup/format/line.h"
#include "tools/atoll/backup/meter.h"

namespace atolldb::tools::backup {

// Visits every line of the selected keys, and returns a session token that covers all of them. A partition
// that cannot be read within the cluster's retry limit fails the whole dump.
Result<Bytes> dump(const Cluster& cluster, const Selection& selection, Meter& meter, const LineVisitor& visit,
                   uint32_t page_keys = region::kDumpKeysMax);

// Returns whether the region has a selected key, and reads no further than the first one.
Result<bool> has_keys(const Cluster& cluster, const Selection& selection, Meter& meter);

}  // namespace atolldb::tools::backup
