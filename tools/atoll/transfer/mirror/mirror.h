#pragma once
// Copies keys from the source to the target, or compares them, in memory that does not depend on the number
// of keys. No command is replayed, so copying a key again is harmless. When a call returns, its writes are
// done, so the content that was read last is also written last.

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "tools/atoll/transfer/mirror/claim.h"
#include "tools/atoll/transfer/mirror/named_keys.h"

namespace atolldb::tools::exporting {

class Mirror {
 public:
  enum class Action : uint8_t {
    write,    // Each key is written.
    repair,   // Each key that differs is written.
    compare,  // Nothing is written, and what is about to expire does not count as a difference.
  };
  struct Pass {
    Action action = Action::write;
    std::function<void(const KeyContent&)> seen = [](const KeyContent&) {};
    std::function<void(const Key&)> different = [](const Key&) {};
    // A comparison calls this after each batch. It may use the mirror, and its error ends the pass.
    std::function<Status()> pause = [] { return ok(); };
  };

  Mirror(const Cluster& source, Target& target, Claim& claim, bool drops_field_ttls, backup::Meter& meter);

  // The keys must be distinct.
  Status pass_keys(std::span<const Key> keys, const Pass& pass);
  // Handles the keys that the source has in this half-open range of partitions.
  Status pass_partitions(uint32_t first, uint32_t end, const Pass& pass);
  // Visits the keys that only the target has, and that would lie in the marked partitions of the source. The
  // visitor is called for each page of `listed` keys, also if none is surplus, and may use the mirror.
  Status find_surplus(const std::vector<bool>& partitions,
                      const std::function<Status(std::span<const Key>, size_t listed)>& visit);

 private:
  struct Batch {
    const Pass& pass;
    std::vector<KeyContent> keys = {};
    uint64_t bytes = 0;
  };

  Status add(Batch& batch, KeyContent&& key);
  Status finish(Batch& batch);
  Status drop_equal(std::vector<KeyContent>& contents, const Pass& pass);

  const Cluster& source_;
  Target& target_;
  Claim& claim_;
  const bool drops_field_ttls_;
  const NamedKeys reader_;
  backup::Meter& meter_;
};

}  // namespace atolldb::tools::exporting
