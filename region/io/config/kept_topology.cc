#include "region/io/config/kept_topology.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/digest.h"
#include "region/core/formats/forms.h"
#include "region/request/request_revision.h"
#include "region/request/versioned.h"
#include "storage/files/directory.h"
#include "storage/files/posix_files.h"
#include "storage/files/replace_file.h"
#include "topology/copies/stamped_file.h"
#include "topology/databases.h"
#include "topology/region_placement.h"
#include "topology/region_steps.h"

namespace atolldb::region {

namespace {
constexpr uint8_t kKeptVersion = 1;
constexpr size_t kHashBytes = 8;
constexpr size_t kFollowedMax = 1'000;
constexpr off_t kRoomBytes = 256 << 10;

std::string path_of(const std::string& data_directory) { return data_directory + "/topology"; }
std::string path_of_vote(const std::string& data_directory) { return data_directory + "/topology.vote"; }
std::string path_of_protection(const std::string& data_directory) { return data_directory + "/protection"; }
std::string room_of(const std::string& data_directory) { return data_directory + "/.topology.room"; }

uint64_t checksum(BytesView bytes) { return crdt::hash_of("topology", bytes).low; }
}  // namespace

void note_followed(KeptTopology& kept, uint64_t file_hash) {
  std::erase(kept.followed, file_hash);
  kept.followed.push_back(file_hash);
  if (kept.followed.size() > kFollowedMax) kept.followed.erase(kept.followed.begin());
}

Status write_whole(const std::string& path, BytesView body, unsigned mode) {
  Bytes bytes;
  append_big_endian(bytes, checksum(body), kHashBytes);
  bytes += body;
  return storage::replace_file(path, bytes, {.mode = mode, .reason = storage::reason_of});
}

Result<std::optional<Bytes>> read_whole(const std::string& path, const char* remedy) {
  if (::access(path.c_str(), F_OK) != 0) return std::optional<Bytes>();
  auto file = storage::PosixFile::open(path, O_RDONLY);
  if (!file) return file.error();
  const auto size = (*file)->size();
  if (!size) return size.error();
  Bytes bytes(*size, '\0');
  if (const auto got = (*file)->read_at(bytes.data(), bytes.size(), 0); !got) return got.error();
  const BytesView body = BytesView(bytes).substr(std::min(kHashBytes, bytes.size()));
  if (bytes.size() < kHashBytes || read_big_endian(BytesView(bytes).substr(0, kHashBytes)) != checksum(body))
    return {Errc::corrupt, path + " does not verify: " + remedy};
  return std::optional(Bytes(body));
}

namespace {
Status write_topology(const std::string& data_directory, const KeptTopology& kept) {
  // Raising the directory's format locks out older versions. Version 0.1 would not understand the epochs that
  // follow this file, and version 0.3 would not understand region states or nodes that are out of the ring.
  unsigned format = kept.revision.regions.empty() ? 2 : format_of(Feature::region_changes);
  if (kept.revision.excludes_nodes()) format = format_of(Feature::self_healing);
  if (kept.revision.file.has_feed_settings()) format = format_of(Feature::change_feed);
  if (!kept.revision.file.databases.empty()) format = format_of(Feature::database_settings);
  if (topology::has_volatile_cache(kept.revision.file)) format = format_of(Feature::volatile_caches);
  if (Status raised = storage::raise_directory_format(data_directory, format); !raised) return raised;
  return write_whole(path_of(data_directory), encode_versioned(kKeptVersion, kept));
}
}  // namespace

void hold_room_for_topology(const std::string& data_directory) {
  const auto file = storage::PosixFile::open(room_of(data_directory), O_WRONLY | O_CREAT);
  if (file) (void)::posix_fallocate((*file)->fd(), 0, kRoomBytes);
}

namespace {
template <typename Write>
Status write_from_room(const std::string& data_directory, const Write& write) {
  Status written = write();
  if (!written && written.error().code == Errc::full && ::unlink(room_of(data_directory).c_str()) == 0)
    written = write();
  hold_room_for_topology(data_directory);
  return written;
}
}  // namespace

Status keep_topology(const std::string& data_directory, const KeptTopology& kept) {
  Status written = write_from_room(data_directory, [&] { return write_topology(data_directory, kept); });
  if (written) publish_topology(data_directory, kept.revision);
  return written;
}

// The copy is not synced, because every start writes it again.
void publish_topology(const std::string& data_directory, const topology::Revision& revision) {
  if (is_redacted(revision)) return;
  const std::string path = data_directory + "/" + topology::kCurrentTopologyFile;
  const std::string fresh = data_directory + "/.topology.copy";
  const std::string text = topology::format_stamped(
      revision, revision.file,
      "# The node overwrites this file in its data directory, so edit only a copy.\n");
  if (!storage::replace_file(path, text, {.temporary = fresh, .syncs = false})) ::unlink(path.c_str());
}

Result<std::optional<KeptTopology>> kept_topology(const std::string& data_directory) {
  const std::string path = path_of(data_directory);
  const auto body =
      read_whole(path, "remove it, and the other nodes tell this one which topology file counts");
  if (!body) return body.error();
  if (!*body) return std::optional<KeptTopology>();
  auto kept = decode_versioned<KeptTopology>(kKeptVersion, **body, path);
  if (!kept) return kept.error();
  return std::optional(std::move(*kept));
}

Status write_with_reserve(const std::string& data_directory, const std::string& path, BytesView body,
                          unsigned mode) {
  return write_from_room(data_directory, [&] { return write_whole(path, body, mode); });
}

Status keep_vote(const std::string& data_directory, const FileVote& vote) {
  return write_with_reserve(data_directory, path_of_vote(data_directory), encode_vote(vote));
}

Result<FileVote> kept_vote(const std::string& data_directory) {
  const std::string path = path_of_vote(data_directory);
  const auto body = read_whole(path,
                               "remove it, while nobody applies a topology file; the node forgets by it what "
                               "it has agreed to");
  if (!body) return body.error();
  return *body ? decode_vote(**body) : FileVote();
}

Status keep_protection(const std::string& data_directory, const ProtectionMemory& memory) {
  if (const auto kept = kept_protection(data_directory); kept && *kept == memory) return ok();
  return write_with_reserve(data_directory, path_of_protection(data_directory),
                            encode_versioned(kKeptVersion, memory));
}

Result<ProtectionMemory> kept_protection(const std::string& data_directory) {
  const std::string path = path_of_protection(data_directory);
  const auto body = read_whole(path, "check the node's settings for users and TLS, and remove this file");
  if (!body) return body.error();
  return *body ? decode_versioned<ProtectionMemory>(kKeptVersion, **body, path) : ProtectionMemory();
}

Result<topology::Revision> choose_revision(const std::optional<KeptTopology>& kept, topology::Topology file,
                                           const std::string& path) {
  if (!kept || kept->revision.file.digest != file.digest) return topology::Revision(std::move(file));
  const uint64_t hash = file.file_hash();
  topology::Revision revision = kept->revision;
  if (std::ranges::count(kept->followed, hash) > 0) return revision;
  auto edited = topology::with_edited_file(revision, file);
  std::string moved = edited ? "" : edited.error().message;
  if (edited) {
    const auto compare = [](const topology::Topology& before, const topology::Topology& now) {
      const topology::RegionPlacements after = topology::placements_of(now);
      return topology::difference(after, topology::without_removed(topology::placements_of(before), after));
    };
    moved = compare(revision.file, edited->file);
    if (moved.empty()) moved = compare(revision.ring_file(), edited->ring_file());
  }
  const bool has_other_regions = edited && present_regions(edited->file) != present_regions(revision.file);
  if (has_other_regions && (revision.moves() || revision.changes_regions()))
    return {Errc::refused,
            path +
                " has other regions, and the last change is still moving partitions or regions: "
                "start this node with the file that it had, and wait for the end of `atoll "
                "topology apply`"};
  if (!moved.empty())
    return {
        Errc::refused,
        path +
            " was changed by hand, and its partitions lie elsewhere than in the file that the "
            "cluster has agreed on (number " +
            std::to_string(revision.number) + "): " + moved +
            ". Nothing was changed. Start this node with the file that it had; for a copied data directory, "
            "that is the file that was saved with the copy. Once the cluster runs, `atoll topology apply` "
            "changes the file for all nodes"};
  return edited;
}

}  // namespace atolldb::region
