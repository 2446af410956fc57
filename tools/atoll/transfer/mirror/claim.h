#pragma once
// The right of a mirror to overwrite its target. From the first write until the cut-over, the target has one
// additional key, which names the selection, the database map, the run, and the source of an export. The key
// marks the target as an incomplete copy, reveals that the target was emptied, and stops an earlier run.
// Since the cut-over deletes the key, an export that is repeated by mistake cannot overwrite what the
// application writes.
//
// The key's second line holds a bookmark of the source in base64, from which a resumed mirror learns whether
// the source has lost writes meanwhile. A third line follows once all keys have been copied. The exports of
// version 0.5 wrote only the first line.

#include <cstdint>
#include <string>
#include <vector>

#include "tools/atoll/transfer/mirror/target.h"

namespace atolldb::tools::migration {

class Claim {
 public:
  // `target` is the real target, and not the result of map_databases().
  static Claim of_export(const Cluster& source, Target& target, const backup::DatabaseMap& map);
  static Claim of_import(Target& target, const backup::DatabaseMap& map);

  // The mirror neither copies nor compares this key. It has the source's database number.
  KeyView key() const { return {key_.bytes(), map_.source_of(key_.database())}; }
  // Takes that key as the source has it. Fails if this run has written it, because the source then shows the
  // target's data.
  Status check_not_echoed(KeyContent& of_source) const;
  // Fails if a selected database has an unfinished copy with another database map. Returns warnings about
  // such copies in other databases, which may come from other sources.
  Result<std::vector<std::string>> check_other_maps();
  // Fails if the target has keys that no run of this mirror has written, unless `replaces` is set. `present`
  // becomes the bookmark if no run has left a key. Returns whether the target was empty.
  Result<bool> acquire(bool replaces, const Bytes& present);
  // Fails with Errc::behind if the key has changed.
  Status check();
  Status release();

  // The bookmark is empty if it was too large, or if the key has none.
  const Bytes& bookmark() const { return bookmark_; }
  bool has_copied_all() const { return has_copied_all_; }
  // The next save_bookmark() records this fact.
  void note_copied_all() { has_copied_all_ = true; }
  // Never creates the key, which another run's cut-over may have deleted.
  Status save_bookmark(const Bytes& bookmark);

 private:
  Claim(Target& target, const backup::DatabaseMap& map, std::string command, uint8_t database,
        const std::string& origin, std::string remedy);

  Bytes first_line() const { return subject_ + std::to_string(run_); }
  Bytes value() const;

  Target& target_;
  const backup::DatabaseMap map_;
  const std::string map_text_;
  const std::string command_, remedy_;
  const Key key_;
  const Bytes subject_;
  int64_t run_ = 0;  // A later run has a higher number.
  Bytes bookmark_;
  bool has_copied_all_ = false;
};

}  // namespace atolldb::tools::migration
