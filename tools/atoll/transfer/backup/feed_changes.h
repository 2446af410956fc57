#pragma once
// Reads the change feed on behalf of backups.

#include <optional>
#include <string>

#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/cluster/feed_reader.h"
#include "tools/atoll/transfer/files/change_sorter.h"

namespace atolldb::tools::backup {

region::ReaderOptions feed_options_of(const Arguments& arguments);
// `read_ms` is the time of the change's page.
Line line_of_change(region::Change&& change, uint64_t read_ms);

// Returns the cursors for the header of a backup that is about to begin. They are empty if the feed is off.
Result<Bytes> cursors_for_header(const Arguments& arguments, const Cluster& cluster);

struct ChangesRead {
  Bytes token;
  uint64_t read_ms = UINT64_MAX;
};

// Gives the sorter each partition's changes from the cursors to its first complete page. Errc::not_found:
// the feed has a gap, or has more changes than `bytes_max`, so the caller should read all keys instead.
Result<ChangesRead> read_changes_since(const Arguments& arguments, const Cluster& cluster, BytesView cursors,
                                       uint64_t bytes_max, ChangeSorter& sorter);

}  // namespace atolldb::tools::backup
