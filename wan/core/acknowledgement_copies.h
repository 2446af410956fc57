#pragma once
// Acknowledgements for another region share their connection with this region's own updates, which can occupy
// a slow link for minutes. Copies of the acknowledgements then take a second connection (rule 80 of
// docs/internals/replication.md). A copy is only a duplicate that arrives early, so it may be lost.

#include "crdt/base/bytes.h"

namespace atolldb::wan {

// Returns whether the encoded message only tells the other region how far replication has come.
bool is_acknowledgement(BytesView message);

}  // namespace atolldb::wan
