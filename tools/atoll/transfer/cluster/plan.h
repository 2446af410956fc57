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

// Continues the hash `of_name` with the item's values. Siblings that have expired by `now_ms` are left out.
uint64_t hash_of_item(const crdt::PieceItem& item, uint64_t of_name, uint64_t now_ms);
// Returns what is left of a plain string whose winning value has expired while a sibling lives on. Returns
// nothing for any other piece, and for a sum, because a backup does not say which increments expire with it.
std::optional<crdt::Piece> without_expired_winner(const crdt::Piece& piece, uint64_t now_ms);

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
    bool is_string = false;
  };

  // Returns the content of a key at its last line, unless the key has only hidden and lost values.
  std::optional<Content> sum_up(const Line& line);
  void add_shown(const crdt::Piece& piece);
  void add_sibling(BytesView value, uint64_t until_ms);
  void finish_backup();

  const uint64_t now_ms_;
  const bool keeps_extra_keys_;
  std::optional<Content> current_;
  uint64_t index_ = 0;  // The index of the current list's next item, or of the current string's next sibling.
  KeyTable<Content> backup_;
  bool is_sorted_ = false;
  Spool extra_keys_;
  Counts counts_;
};

}  // namespace atolldb::tools::backup
