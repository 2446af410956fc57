#pragma once
// What surrounds the keys of a backup file: the header line, and the end line with the file's checksum
// (docs/internals/formats/backup.md). This format is stored data, which every later version must read.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "tools/atoll/transfer/files/encryption.h"
#include "tools/atoll/transfer/files/line.h"

struct evp_md_ctx_st;

namespace atolldb::tools::backup {

// A backup of a cluster with older nodes has the lowest format that can express it, so that the commands of
// those versions read it.
inline constexpr uint64_t kDumpedFormat = 1, kFeedFormat = 2, kEncryptedFormat = 3, kExactFormat = 4,
                          kSegmentedFormat = 5;
// A reader refuses a larger zstd window, which bounds its memory for each file of a chain.
inline constexpr int kWindowLog = 18;
// The compressed lines of an encrypted backup are cut into messages of this size.
inline constexpr size_t kMessageBytes = 64U << 10;

// The index of an unencrypted file is a skippable zstd frame, whose head has this size.
inline constexpr size_t kIndexHeadBytes = 8;

// Maps the names of regions to numbers.
using ByRegion = std::map<std::string, uint64_t>;

struct Header {
  std::string cluster, cluster_id, region;
  uint64_t began_ms = 0;
  std::string parent;  // The checksum of the backup that this increment follows; empty in a full backup.
  Selection selection;
  bool from_feed = false;   // The file may have patches, and its end line does not count the chain's keys.
  Bytes cursors = {};       // If the change feed was on, it stood here before the backup began.
  uint32_t partitions = 0;  // Only page files state this number.
  Seal seal = {};
  Bytes users = {};     // These are the cluster's users with their revocations, if the backup includes them.
  ByRegion lacks = {};  // The writes of these regions may be missing from these times on.
  ByRegion notifications =
      {};                     // These are the bits of `notify-keyspace-events` in the regions that answered.
  std::string topology = {};  // Only readers set this field.
  bool is_exact = true;       // The file has format 4 or 5.
  DatabaseSet left_out = {};  // These databases were caches, and the backup says nothing about their keys.
  bool is_torn = false;  // The keys show different moments, although the backup has tried for a snapshot.
  bool is_segmented = false;      // This unencrypted increment was compared with its parent's index.
  std::string torn_because = {};  // No file stores this field, so only the backup's writer knows it.

  bool is_full() const { return parent.empty(); }
  bool is_encrypted() const { return !seal.empty(); }
  // Returns whether the file names the keys that it keeps from its parent, instead of the deleted keys.
  bool names_kept_keys() const { return (is_encrypted() || is_segmented) && !is_full() && !from_feed; }
};

struct Summary {
  std::optional<uint64_t> keys;  // The keys that a restore yields, unless the file is from the feed.
  uint64_t changed = 0;          // The keys whose content is in this file.
  uint64_t deleted = 0;
  uint64_t bytes = 0;  // The uncompressed size of the lines between header and end line.
  uint64_t ended_ms = 0;
  Bytes token;         // The session token that covers everything that the backup has seen.
  std::string sha256;  // The checksum of all bytes of the file that precede the checksum's digits.
  // In a file from the feed, every coordinator had reached this time. Data that was due by then is gone.
  uint64_t read_ms = 0;
  // In an encrypted file, a readable header and index of these sizes surround the messages. An unencrypted
  // file may have an index too.
  uint64_t header_bytes = 0, index_bytes = 0;
};

struct Envelope {
  Header header;
  Summary summary;
  uint64_t file_bytes = 0;
};

class Sha256 {
 public:
  Sha256();
  void add(BytesView bytes);
  // Returns 64 hexadecimal digits.
  std::string finish();

 private:
  std::unique_ptr<evp_md_ctx_st, void (*)(evp_md_ctx_st*)> context_;
};

// `topology` is the cluster's topology file, which is saved for whoever has to rebuild the cluster.
// The line of a header with a seal has neither the topology nor the users.
std::string header_line(const Header& header, const std::string& topology);
// Errc::version, Errc::corrupt.
Result<Header> parse_header(std::string_view line);

// The end line is a zstd frame of its own, which is not compressed. A reader therefore finds it at the end of
// the file, and knows what the file claims before it decompresses anything.
inline constexpr size_t kEndFrameBytesMax = 1024;
inline constexpr size_t kUncheckedBytes = 64 + 3;  // The checksum's digits, a quote, a brace and a line feed.

// Returns the end line up to the first digit of its checksum.
std::string claims_of(const Summary& summary);
// Returns the whole end line of a finished file, with its line feed.
std::string end_line(const Summary& summary);
std::optional<Summary> parse_end_line(std::string_view line);
// Returns the end frame and sets summary.sha256. `checksum` covers all earlier bytes of the file.
Bytes end_frame(Summary& summary, Sha256& checksum);

struct EndFrame {
  Summary summary;
  size_t bytes = 0;
  std::string claims;
};
// Finds the frame in the last kEndFrameBytesMax bytes of a file.
std::optional<EndFrame> parse_end_frame(BytesView tail);

}  // namespace atolldb::tools::backup
