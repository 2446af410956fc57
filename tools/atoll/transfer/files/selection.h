#pragma once
// The keys that --prefix and --database select, and the databases into which a transfer writes them.

#include <algorithm>
#include <array>
#include <bitset>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/key.h"

namespace atolldb::tools::backup {

using DatabaseSet = std::bitset<kDatabases>;
// Returns "database 1" or "databases 1 and 2".
std::string databases_text(DatabaseSet databases);

// A request to a server names one prefix, and one or all databases. `prefix` and `database` describe the
// narrowest such request that covers the selection, and has() tells which keys of the reply are selected.
struct Selection {
  Bytes prefix;
  std::optional<uint8_t> database;
  // Only of() sets these two. They are empty if the fields above are exact.
  std::vector<Bytes> several_prefixes = {};
  DatabaseSet several_databases = {};

  // Requires: at least one prefix, which may be empty, and at least one database.
  static Selection of(std::vector<Bytes> prefixes, DatabaseSet databases);

  // Returns at least one prefix. The prefixes are sorted, and none begins with another.
  std::vector<Bytes> prefixes() const;
  DatabaseSet databases() const;

  bool has_name(BytesView name) const {
    if (several_prefixes.empty()) return name.starts_with(prefix);
    return std::ranges::any_of(several_prefixes, [name](const Bytes& one) { return name.starts_with(one); });
  }
  // Redis may have more databases than Atoll.
  bool has_database(uint64_t number) const {
    if (database) return *database == number;
    return several_databases.none() || (number < kDatabases && several_databases[number]);
  }
  bool has(KeyView key) const { return has_name(key.bytes()) && has_database(key.database()); }
  bool has_all_names() const { return prefix.empty() && several_prefixes.empty(); }
  bool is_everything() const { return has_all_names() && !database && several_databases.none(); }

  // Returns one selection for each prefix. A user may have rights to each, and none to the common prefix.
  std::vector<Selection> split_by_prefix() const;
  // Returns the keys that both selections have, or nothing if they share no key.
  std::optional<Selection> shared_with(const Selection& other) const;
  std::string text() const;
  friend bool operator==(const Selection&, const Selection&) = default;
};

// Gives each database of a source its database in the target. The map is a permutation, so no two keys of
// the source become one key. Only the entries of selected databases have a meaning.
class DatabaseMap {
 public:
  // Requires: no earlier call has named this source or this target.
  void add(uint8_t source, uint8_t target) { std::swap(targets_[source], targets_[source_of(target)]); }

  bool is_identity() const { return std::ranges::is_sorted(targets_); }
  uint8_t target_of(uint8_t source) const { return targets_[source]; }
  uint8_t source_of(uint8_t target) const {
    return static_cast<uint8_t>(std::ranges::find(targets_, target) - targets_.begin());
  }
  void move_to_target(Key& key) const { key.move_to(target_of(key.database())); }
  void move_to_source(Key& key) const { key.move_to(source_of(key.database())); }
  Selection in_target(const Selection& of_source) const;
  // Returns a phrase such as " (database 0 into 1)", or nothing if no selected database changes its number.
  std::string text(const Selection& of_source) const;

 private:
  std::array<uint8_t, kDatabases> targets_{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
};

}  // namespace atolldb::tools::backup
