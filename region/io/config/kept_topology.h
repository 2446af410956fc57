#pragma once
// The topology file that a node goes by since one was applied (docs/internals/formats/topology.md). It lies
// in the data directory, so that a node which is started with an older file goes on with what its cluster has
// agreed on.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "region/core/formats/protections.h"
#include "region/request/file_vote.h"
#include "topology/revision.h"

namespace atolldb::region {

struct KeptTopology {
  topology::Revision revision;
  // Hashes of files that it was started with or has gone by, the latest ones: each may still lie on its
  // machine.
  std::vector<uint64_t> followed;
  void fields(auto& io) { io(revision, followed); }
};

// Replaces a file with a checksum atomically: after a power cut it has either its old or its new content.
Status write_whole(const std::string& path, BytesView body, unsigned mode = 0640);
// Returns nothing if the file does not exist. The error for a damaged file ends with `remedy`.
Result<std::optional<Bytes>> read_whole(const std::string& path, const char* remedy);

// Notes that the node has seen that file.
void note_followed(KeptTopology& kept, uint64_t file_hash);

// Takes some space of the disk, which keep_topology() uses where there is no other: a new node may be what
// helps a full one.
void hold_room_for_topology(const std::string& data_directory);

// Durable when it returns.
Status keep_topology(const std::string& data_directory, const KeptTopology& kept);
// Nothing: none has been applied. Errc::corrupt, Errc::version, Errc::io.
Result<std::optional<KeptTopology>> kept_topology(const std::string& data_directory);

// Works like write_whole(). On a full disk, it uses the room that is held for the topology.
Status write_with_reserve(const std::string& data_directory, const std::string& path, BytesView body,
                          unsigned mode = 0640);

// Writes the revision as a topology file into the data directory, for operators and the `atoll` command. The
// node never writes the file with which it was started, because that file may be read-only, or be in the
// middle of an edit. If the copy cannot be written, the outdated copy is removed.
void publish_topology(const std::string& data_directory, const topology::Revision& revision);

// Like keep_topology() and kept_topology(), for what the node has promised and accepted of the next file.
Status keep_vote(const std::string& data_directory, const FileVote& vote);
Result<FileVote> kept_vote(const std::string& data_directory);

// As above, of the protections that the node's cluster requires. A node that remembers nothing has no file.
Status keep_protection(const std::string& data_directory, const ProtectionMemory& memory);
Result<ProtectionMemory> kept_protection(const std::string& data_directory);

// What counts for a node that is started with this file now. Errc::refused: it was edited since, and places
// partitions elsewhere.
Result<topology::Revision> choose_revision(const std::optional<KeptTopology>& kept, topology::Topology file,
                                           const std::string& path);

}  // namespace atolldb::region
