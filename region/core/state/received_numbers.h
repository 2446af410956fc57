#pragma once
// The followers' end of the node streams (node_streams.h). It remembers the update behind each number until
// the sender reports the commit. A number may be forgotten at any time, because a Progress repeats that news.

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "region/core/state/number_window.h"
#include "region/core/state/outgoing.h"

namespace atolldb::region {

struct NumberedUpdate {
  uint64_t number = 0;
  Epoch epoch;
  Dot dot;
  PartitionId partition{};
  bool is_applied = false;  // This replica has acknowledged the update as applied.
};

class ReceivedNumbers {
 public:
  void add(const StreamSource& source, const NumberedUpdate& update);
  // Returns the updates that the message names, in ascending order. The result is valid until the next call.
  std::span<const NumberedUpdate> take_committed(const StreamSource& source, const StreamCommit& commit);
  // Forgets the numbers that are several seconds old.
  void tick_second();

 private:
  struct Slot {
    NumberedUpdate update;
    uint32_t second = 0;
    bool awaits_commit = false;
  };
  struct Stream {
    uint64_t process = 0;  // This process of the peer has assigned the numbers.
    NumberWindow<Slot> slots;
  };

  void trim(NumberWindow<Slot>& slots) const;

  std::map<NodeNumber, Stream> streams_;
  std::vector<NumberedUpdate> committed_;
  uint32_t second_ = 0;
};

}  // namespace atolldb::region
