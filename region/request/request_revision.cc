#include "region/request/request_revision.h"

#include <algorithm>

#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
// Older programs would take a region's position in their file for its id, and would drop the regions' states.
// They refuse version 2. They would also propose a next revision that puts the nodes which are out back into
// the ring without moving any data, so they have to refuse version 3. Programs that know no slots would look
// for keys in the wrong partitions, and refuse version 4.
constexpr uint8_t kRevisionVersion = 1, kRevisionWithRegions = 2, kRevisionWithOut = 3,
                  kRevisionWithSlots = 4;
}  // namespace

Bytes encode_revision(const topology::Revision& revision) {
  if (revision.file.placement.by_slots) return encode_versioned(kRevisionWithSlots, revision);
  if (revision.excludes_nodes()) return encode_versioned(kRevisionWithOut, revision);
  return encode_versioned(revision.regions.empty() ? kRevisionVersion : kRevisionWithRegions, revision);
}

Result<topology::Revision> decode_revision(BytesView bytes) {
  crdt::Reader head(bytes);
  head.array();
  const auto version =
      std::clamp(static_cast<uint8_t>(head.uint(UINT8_MAX)), kRevisionVersion, kRevisionWithSlots);
  return decode_versioned<topology::Revision>(version, bytes, "a topology file");
}

}  // namespace atolldb::region
