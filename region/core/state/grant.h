#pragma once
// A *grant* gives a client something that a single Redis gives to only one client: a popped item, a lock, or
// an entry of a stream. Two concurrent grants of the same thing are a *race* (region/node/races).

#include <cstdint>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/key.h"

namespace atolldb::region {

class Partition;

struct Grant {
  enum class Kind : uint8_t { pop, lock, delivery };

  Kind kind = Kind::pop;
  Key key;
  uint64_t subject = 0;  // This hash identifies the granted thing, and is the same in all regions.
  uint64_t from_ms = 0, until_ms = 0;  // These times bound the lease of a lock. Other grants have zeros.
};

class GrantObserver {
 public:
  // The coordinator of `epoch` has logged the update `dot`, which is not necessarily committed.
  virtual void after_grants(const Partition& partition, const Epoch& epoch, const Dot& dot,
                            std::vector<Grant>&& grants) = 0;

 protected:
  ~GrantObserver() = default;
};

}  // namespace atolldb::region
