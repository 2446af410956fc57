#pragma once
// Reads the content of a region's keys, in the order of their Place.

#include "region/request/request_backup.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

struct DumpOptions {
  uint32_t page_keys = region::kDumpKeysMax;
  std::string spool_folder;  // It holds a large key until the key is complete. Empty: TMPDIR.
  // Hears of keys that could not be read in one state.
  std::function<void(const std::string&)> warn = [](const std::string&) {};
  // Reads each group of keys in one state. With slots, `spool_folder` then holds a whole partition.
  bool keeps_groups = false;
  uint32_t first_partition = 0, end_partition = UINT32_MAX;  // Only this half-open range is read.
  // Each page occupies its coordinator's event loop, so more pages in flight delay other clients.
  uint32_t partitions_in_flight = 3;
  bool whole_strings = false;  // A string in extents comes as one value with its siblings, if it fits.
  bool exact = false;          // The lines have all that backup format 4 holds.
  std::function<Status()> between_pages = {};  // An error of this function ends the dump.
};

// Visits every line of the selected keys, and returns a session token that covers all of them. The lines of a
// key show one state of the key. A partition that cannot be read within the cluster's retry limit fails the
// whole dump.
Result<Bytes> dump(const Cluster& cluster, const Selection& selection, Meter& meter, const LineVisitor& visit,
                   const DumpOptions& options = {});

// Describes a response to a dump that is not `done`.
Error dump_failure(const Cluster& cluster, const Selection& selection, size_t partition,
                   const region::Response& response);

// Returns routing keys that no other dump uses.
std::vector<Key> own_routing_keys(const Cluster& cluster, bool whole_strings = false, bool exact = false);

// Returns whether the region has a selected key, and reads no further than the first one.
Result<bool> has_keys(const Cluster& cluster, const Selection& selection, Meter& meter);

}  // namespace atolldb::tools::backup
