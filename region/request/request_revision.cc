#include "region/request/request_revision.h"

#include <algorithm>

#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
// Older programs would take a region's position in their file for its id, and would drop the regions' states.
// They refuse version 2. They would also propose a next revision that puts the nodes which are out back into
// the ring without moving any data, so they have to refuse version 3. Programs that know no slots would look
// for keys in the wrong partitions, and refuse version 4. Programs that would drop the settings of a
// stretched region refuse version 5.
constexpr uint8_t kRevisionVersion = 1, kRevisionWithRegions = 2, kRevisionWithOut = 3,
                  kRevisionWithSlots = 4, kRevisionWithSites = 5;
constexpr const char* kRedactedKey = "redacted";
}  // namespace

Bytes encode_revision(const topology::Revision& revision) {
  if (revision.file.is_stretched()) return encode_versioned(kRevisionWithSites, revision);
  if (revision.file.placement.by_slots) return encode_versioned(kRevisionWithSlots, revision);
  if (revision.excludes_nodes()) return encode_versioned(kRevisionWithOut, revision);
  return encode_versioned(revision.regions.empty() ? kRevisionVersion : kRevisionWithRegions, revision);
}

Result<topology::Revision> decode_revision(BytesView bytes) {
  auto revision = decode_possibly_redacted(bytes);
  if (revision && is_redacted(*revision))
    return {Errc::forbidden,
            "this key belongs to a node that has left the cluster: use a member's key or a credential"};
  return revision;
}

topology::Revision redacted(topology::Revision revision) {
  const auto redact = [](std::vector<topology::Node>& nodes) {
    for (topology::Node& node : nodes) {
      for (topology::Address* address : {&node.resp, &node.http, &node.peer, &node.client, &node.ring})
        address->host.clear();
      node.public_key = kRedactedKey;
    }
  };
  redact(revision.file.nodes);
  redact(revision.other.nodes);
  for (topology::RegionState& region : revision.regions) redact(region.nodes);
  revision.left_identities.clear();
  revision.invitations.clear();
  return revision;
}

bool is_redacted(const topology::Revision& revision) {
  return !revision.file.nodes.empty() && revision.file.nodes.front().public_key == kRedactedKey;
}

Result<topology::Revision> decode_possibly_redacted(BytesView bytes) {
  crdt::Reader head(bytes);
  head.array();
  const auto version =
      std::clamp(static_cast<uint8_t>(head.uint(UINT8_MAX)), kRevisionVersion, kRevisionWithSites);
  return decode_versioned<topology::Revision>(version, bytes, "a topology file");
}

}  // namespace atolldb::region
