#pragma once
// The right of an export to overwrite its target. From the first write until the cut-over, the target has one
// additional key, which names the source, the selection, and the run of the export. The key marks the target
// as an incomplete copy, lets the same command resume after a kill, and stops an earlier run. Since the
// cut-over deletes the key, a command that is repeated by mistake cannot overwrite what the application
// writes.
//
// Once all keys have been copied, the key's second line holds a bookmark of the source in base64. A resumed
// export learns from the bookmark whether the source has lost writes meanwhile.

#include <cstdint>
#include <optional>
#include <string>

#include "tools/atoll/transfer/mirror/target.h"

namespace atolldb::tools::migration {

class Claim {
 public:
  Claim(const Cluster& source, Target& target);

  // The export neither copies nor compares this key.
  const Key& key() const { return key_; }
  // Fails if the target has keys that no run of this export has written, unless `replaces` is set.
  // `keys` is a sample of the target's keys.
  Status acquire(const KeyList& keys, bool replaces);
  // Fails with Errc::behind if the key has changed.
  Status check();
  Status release();

  // Returns nothing if no run has saved a bookmark yet.
  const std::optional<Bytes>& bookmark() const { return bookmark_; }
  // Never creates the key, which another run's cut-over may have deleted.
  Status save_bookmark(const Bytes& bookmark);

 private:
  Bytes first_line() const { return subject_ + std::to_string(run_); }
  Bytes value() const;

  Target& target_;
  const Key key_;
  const Bytes subject_;
  int64_t run_ = 0;  // A later run has a higher number.
  std::optional<Bytes> bookmark_;
};

}  // namespace atolldb::tools::migration
