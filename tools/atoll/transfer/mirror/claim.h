#pragma once
// The right of an export to overwrite its target. From the first write until the cut-over, the target has one
// additional key, which names the source, the selection, and the run of the export. The key marks the target
// as an incomplete copy, lets the same command resume after a kill, and stops an earlier run. Since the
// cut-over deletes the key, a command that is repeated by mistake cannot overwrite what the application
// writes.

#include <cstdint>
#include <string>

#include "tools/atoll/transfer/mirror/target.h"

namespace atolldb::tools::exporting {

class Claim {
 public:
  Claim(const Cluster& source, Target& target);

  // The export neither copies nor compares this key.
  const Key& key() const { return key_; }
  // Fails if the target has keys that no run of this export has written, unless `replaces` is set. Returns
  // whether the target is empty.
  Result<bool> acquire(bool replaces);
  // Fails with Errc::behind if the key has changed.
  Status check();
  Status release();

 private:
  Result<KeyList> sample_keys();
  Bytes value() const { return subject_ + std::to_string(run_); }

  Target& target_;
  const Key key_;
  const Bytes subject_;
  int64_t run_ = 0;  // A later run has a higher number.
};

}  // namespace atolldb::tools::exporting
