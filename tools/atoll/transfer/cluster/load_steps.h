#pragma once
// The steps that a restore and an import share: everything that can fail is checked before the first write,
// and the command ends when the other regions have the writes.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/cluster/loader.h"
#include "tools/atoll/transfer/cluster/witnesses.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {

// Visits the selected lines of a backup or file. Every walk yields the same lines.
using Source = std::function<Status(const LineVisitor&)>;

// Holds the results of the first pass over the source.
class Survey {
 public:
  explicit Survey(const Cluster& cluster) : witnesses(cluster) {}

  // Returns whether the line is the first one with content of its key.
  bool add(const Line& line);

  uint64_t keys() const { return counter_.keys(); }
  // Returns the items for crdt::PutBack::context_items.
  std::vector<crdt::PieceItem> context_items_for(const crdt::Piece& piece) const;
  // Returns whether any piece of the collection has values that do not expire with the key.
  bool has_own_times(const Key& key) const { return with_own_times_.contains(key); }

  uint64_t expired = 0;
  uint64_t hidden = 0, lost = 0;            // The lines that cannot be written back.
  uint64_t expired_conflicts = 0;           // An older format lacks the TTLs of these items' siblings.
  std::optional<Key> expired_conflict_key;  // The first key with such a field or sum.
  std::optional<Key> ordered_key;           // The first sorted set or list.
  std::optional<Key> long_name_key;         // The first key that is long, or has a long member or field name.
  std::optional<Key> newer_key;             // The first stream, or hash with TTLs of fields.
  std::optional<Key> extents_key;           // The first string in extents.
  std::optional<Key> exact_key;             // The first key that only format 4 can express.
  Bytes common_prefix;
  Witnesses witnesses;

 private:
  const uint64_t now_ms_ = wall_now_ms();
  KeyCounter counter_;
  // Only keys of several lines and strings in extents have an entry, so small streams and lists take no
  // memory.
  std::map<std::pair<Key, crdt::Piece::Kind>, std::vector<crdt::PieceItem>> context_items_;
  std::set<Key> with_own_times_;
  bool is_key_expired_ = false;  // All lines of the current key so far have expired.
};

// Returns false if a node says that it cannot save and restore the exact form of pieces yet. The user must
// have the right to read the keys with this prefix.
bool has_exact_backups(const Cluster& cluster, const Bytes& prefix);
// The concurrent values of a key have a total size limit, of which each region gets an equal share.
size_t value_bytes_max(const Cluster& cluster);
// Fails unless the user may write every key with the prefix. `option` is the option that deletes such keys.
Status check_right_to_delete(const Cluster& cluster, const Bytes& prefix, const std::string& option);
// Fails with the name of a key that the user may not write, or whose type the cluster cannot store yet.
Status check_write_rights(const Cluster& cluster, const Survey& survey, const Source& source);

// Warns of the values that the source holds and that are not written.
void warn_of_unwritten(const Arguments& arguments, const Survey& survey);
// Succeeds with --yes, or if the user agrees at the terminal.
Status confirm(const Arguments& arguments);

// Gives the loader the content of each key for which `wanted` returns true. Returns the number of other keys.
Result<uint64_t> load(const Source& source, const Survey& survey, Loader& loader, Meter& meter,
                      const std::function<bool(KeyView)>& wanted);
// Adds to an error that nothing was written.
Error unwritten(const Error& error);
// Adds the advice to run the command again.
Error interrupted(const Arguments& arguments, const Error& error);

// Returns whether all regions are known to have the writes.
bool await_other_regions(const Arguments& arguments, const Cluster& cluster, const Survey& survey);
// Prints the tally and its warnings.
void report_tally(const Arguments& arguments, const Tally& tally);
// With --json, completes and prints `json`, which `object` writes. Fails if a key was refused.
Status end_load(const Arguments& arguments, const Survey& survey, const Tally& tally, bool replicated,
                JsonObject& object, const std::string& json);

}  // namespace atolldb::tools::backup
