#pragma once
// The JSON events in which `atoll changes` and the HTTP port report the feed (docs/reference/changes.md).
// They suffice to keep a copy: each key names its partition, which a reset replaces, and each item has the id
// under which its removal will be reported.

#include <string>

#include "region/services/feed/partition_reader.h"

namespace atolldb::region {

// Appends the step's events, each followed by `separator`. An idle step has no events.
void append_events(std::string& out, const FeedStep& step, char separator);

}  // namespace atolldb::region
