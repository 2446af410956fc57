#pragma once
// Summaries of the versions of lists that have several versions (list_versions.h). With them, a command
// counts, skips and compares a hidden version without reading its rows. ItemCounts owns the summaries, and
// reports every change of rows.
//
// Invariants:
// - A summary describes the rows in its version's range of positions, without the dots that a clear has
//   excluded. It knows nothing of time.
// - Summaries exist only in memory. A missing summary costs one walk over the version.

#include <map>
#include <optional>

#include "crdt/encoding/digest.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

class ListVersion;
class Replica;

struct VersionSummary {
  int64_t items = 0;
  int64_t inserted = 0;            // These items lie in the version's range, and belong to no version.
  Digest values;                   // This sum of hashes does not depend on the order of the items.
  std::optional<Digest> sequence;  // This hash depends on the order. A change of the items resets it.
};

class VersionSummaries {
 public:
  // `replica` must be the owner of this object.
  VersionSummary summarize(const Replica& replica, BytesView prefix, const ListVersion& version,
                           bool with_sequence = false);

  // The row of a list's item is about to become `row`.
  void note_change(const Replica& replica, BytesView row_key, const Row& row);
  // Drops the summaries of the key with this prefix, or all summaries if the prefix is empty.
  void forget(BytesView prefix);
  // Makes these the summaries of a draft, which uses those of `base` until it changes a version.
  void lay_over(const Replica& base) { base_ = &base; }

 private:
  static constexpr int64_t kKeptFromItems = 64;
  static constexpr size_t kKeptMax = 256;

  std::map<Bytes, VersionSummary, std::less<>> kept_;  // The key is the first row key of the version's range.
  const Replica* base_ = nullptr;
  bool differs_from_base_ = false;
};

}  // namespace atolldb::crdt
