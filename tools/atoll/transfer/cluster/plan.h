#pragma once
// How the keys of a backup differ from the keys of a cluster. The plan first receives the backup's lines, and
// then the cluster's. It compares values, siblings and expiry times by a hash. It ignores timestamps, and
// whether a string is stored in pieces.

#include <cstdint>
#include <optional>

#include "tools/atoll/transfer/cluster/key_table.h"
#include "tools/atoll/transfer/files/file.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {

// Continues the hash `before` with one of the item's values and its expiry times.
uint64_t hash_of_value(const crdt::Piece& piece, const crdt::PieceItem& item, size_t index, uint64_t before);

class Plan {
 public:
  struct Counts {
    uint64_t missing = 0;  // The backup has the key, and the cluster lacks it.
    uint64_t different = 0;
    uint64_t equal = 0;
    uint64_t expired = 0;  // The backup's key has expired, and the cluster lacks it.
    uint64_t extra = 0;    // The cluster has the key, and the backup lacks it.
  };

  // With `keeps_extra_keys`, the plan remembers the extra keys for visit_extra_keys().
  Plan(uint64_t now_ms, bool keeps_extra_keys) : now_ms_(now_ms), keeps_extra_keys_(keeps_extra_keys) {}

  void add_of_backup(const Line& line);
  Status add_of_cluster(const Line& line);

  const Counts& counts() const { return counts_; }
  // Whether a restore has to send the key. An equal counter may still lack its base: a counter of 3 that was
  // deleted and then incremented three times must become 6, unless the restore replaces it.
  bool must_send(KeyView key, bool replaces);
  // What the cluster had under a key of the backup.
  enum class Found : uint8_t { nothing, key, expiring_key };
  Found found(KeyView key);
  Status visit_extra_keys(const std::function<Status(KeyView)>& visit);

 private:
  enum class State : uint8_t { missing, expired, different, equal };
  struct Content {
    uint64_t hash = 0;
    bool has_counter = false;
    bool expires = false;  // Once the cluster's key has been added, this speaks of that key.
    State state = State::missing;
  };

  // Returns the content of a key at its last line, unless the key has nothing to restore.
  std::optional<Content> sum_up(const Line& line);
  uint64_t hash_of_string(const crdt::Piece& piece, const crdt::PieceItem& item);
  uint64_t hash_of_item(const crdt::Piece& piece, const crdt::PieceItem& item);
  void finish_backup();

  const uint64_t now_ms_;
  const bool keeps_extra_keys_;
  std::optional<Content> current_;
  uint64_t index_ = 0;  // The index of the current list's next item, or of the current string's latest value.
  KeyTable<Content> backup_;
  bool is_sorted_ = false;
  Spool extra_keys_;
  Counts counts_;
};

}  // namespace atolldb::tools::backup
