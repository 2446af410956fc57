#include "region/request/request_revision.h"

#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
// Older programs would take a region's position in their file for its id, and would drop the regions' states.
// They refuse version 2.
constexpr uint8_t kRevisionVersion = 1, kRevisionWithRegions = 2;
}  // namespace

Bytes encode_revision(const topology::Revision& revision) {
  return encode_versioned(revision.regions.empty() ? kRevisionVersion : kRevisionWithRegions, revision);
}

Result<topology::Revision> decode_revision(BytesView bytes) {
  crdt::Reader head(bytes);
  head.array();
  const uint8_t version = head.uint(UINT8_MAX) == kRevisionVersion ? kRevisionVersion : kRevisionWithRegions;
  return decode_versioned<topology::Revision>(version, bytes, "a topology file");
}

}  // namespace atolldb::region
