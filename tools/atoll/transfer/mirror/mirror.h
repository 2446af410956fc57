#pragma once
// Copies keys from the source to the target, or compares them, in memory that does not depend on the number
// of keys. No command is replayed, so copying a key again is harmless. All content that has been
// read for a copy is written before a pass pauses or ends, so the content that was read last is also written
// last.
//
// Deletions, and copies that cut a key's life short, are held back as long as possible. The LossGuard then
// judges them together with the new keys.

#include <cstdint>
#include <functional>
#include <vector>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/mirror/loss_guard.h"

namespace atolldb::tools::migration {

class Mirror {
 public:
  enum class Action : uint8_t {
    fill,     // Each key is written, and the target is known to lack it.
    write,    // Each key is written.
    watch,    // Each key is written, and counts as different if a client has changed it.
    repair,   // Each key that differs is written.
    compare,  // Nothing is written, and what is about to expire does not count as a difference.
  };
  struct Pass {
    Action action = Action::write;
    std::function<void(const KeyContent&)> seen = [](const KeyContent&) {};
    std::function<void(const KeyContent&)> different = [](const KeyContent&) {};
    // A pass over parts calls this function now and then. It may use the mirror, and its error ends the pass.
    std::function<Status()> pause = [] { return ok(); };
    bool is_confirmed = false;  // The losses that the guard withholds are written too.
  };

  Mirror(Source& source, Target& target, LossGuard& guard, Claim& claim)
      : source_(source), target_(target), guard_(guard), claim_(claim) {}

  // The keys must be distinct.
  Status pass_keys(Keys keys, const Pass& pass);
  // Handles the keys that the source has in this half-open range of parts.
  Status pass_parts(uint32_t first, uint32_t end, const Pass& pass);
  // Visits the keys that only the target has, and that would lie in the marked parts of the source. The
  // visitor is called for each page of `listed` keys, also if none is surplus, and may use the mirror.
  Status find_surplus(const std::vector<bool>& parts,
                      const std::function<Status(Keys, size_t listed)>& visit);

 private:
  struct Contents {
    std::vector<KeyContent> keys = {};
    uint64_t bytes = 0;

    void add(KeyContent&& key);
  };
  struct Batch {
    const Pass& pass;
    Contents read = {}, losses = {};
    std::vector<bool> are_counted = {};  // This says which of the `losses` the guard may withhold.
    Instant began = monotonic_now();
  };

  Status add(Batch& batch, KeyContent&& key);
  Status handle_read(Batch& batch);
  Status write_losses(Batch& batch);
  Status pause(Batch& batch);
  Status finish(Batch& batch);
  // Drops the contents that need no write. Returns the target's end of each remaining key.
  Result<std::vector<uint64_t>> choose(std::vector<KeyContent>& contents, const Pass& pass);
  bool differ(const Fingerprint& original, const Fingerprint& held, Action action) const;
  Status write(Contents contents);

  Source& source_;
  Target& target_;
  LossGuard& guard_;
  Claim& claim_;
};

}  // namespace atolldb::tools::migration
