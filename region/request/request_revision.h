#pragma once
// A revision of the topology file as bytes: on a node's disk, and between it and `atoll`.

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "topology/revision.h"

namespace atolldb::region {

Bytes encode_revision(const topology::Revision& revision);
// Errc::corrupt, Errc::version. Errc::forbidden: the revision is redacted.
Result<topology::Revision> decode_revision(BytesView bytes);

// A machine that has left the cluster must be able to learn that it has left, but not where the members are.
// It gets a redacted revision, which lacks the hosts, the public keys and the invitations.
topology::Revision redacted(topology::Revision revision);
bool is_redacted(const topology::Revision& revision);
Result<topology::Revision> decode_possibly_redacted(BytesView bytes);

}  // namespace atolldb::region
