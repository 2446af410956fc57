#pragma once
// Describes a change of the topology for the audit trail.

#include "region/services/audit/event.h"
#include "topology/revision.h"

namespace atolldb::audit {

// The event's id depends only on the number of `next`, so the records of all nodes merge into one.
Event event_of_revision(const topology::Revision& before, const topology::Revision& next);

}  // namespace atolldb::audit
