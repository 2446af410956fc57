#pragma once
// Finds the changes for an increment whose writer does not read the parent. The keys are cut into
// *segments* of about 15 keys, at points that depend on their names, so a change affects only nearby
// segments. A file's readable *index* has a keyed digest of each segment. An increment writes the segments
// that the parent's index lacks, and names the ranges of the others (docs/internals/formats/backup.md).
//
// A digest lets the holder of its key test a guess of a whole segment. A segment with few keys and few bytes
// therefore gets no digest, and is always written.

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/files/file.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

// Such a line keeps the parent's version of its key, or of all keys from the line before through its key.
inline constexpr BytesView kKeptKeyEnds = R"(,"kept":"key"})", kKeptRangeEnds = R"(,"kept":"range"})";

class SegmentFilter {
 public:
  using Write = std::function<Status(BytesView line)>;

  // `parent_index` is empty for a full backup.
  SegmentFilter(BytesView secret, Bytes parent_index, std::string spool_folder, Write write);

  // `text` is the line as a backup has it.
  Status add(const Line& line, BytesView text);
  Status finish();
  const Bytes& index() const { return index_; }
  uint64_t written_keys() const { return written_keys_; }

 private:
  struct KeptRange {
    Place first, last;
    size_t next_segment = 0;  // Only this segment of the parent can extend the range.
  };

  BytesView parent_digest(size_t segment) const;
  std::optional<size_t> find_in_parent(BytesView digest) const;
  Status end_segment();
  Status end_kept_range();

  crypto_generichash_state digest_{}, empty_digest_{};
  const Bytes parent_index_;
  std::vector<size_t> by_digest_;  // These are the parent's segments in the order of their digests.
  const Write write_;
  Bytes index_;
  uint64_t written_keys_ = 0;
  std::optional<KeptRange> kept_;
  // These fields describe the current segment.
  Spool held_;
  Place first_, last_;
  uint64_t keys_ = 0, bytes_ = 0;
  bool within_key_ = false;
};

}  // namespace atolldb::tools::backup
