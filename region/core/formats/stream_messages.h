#pragma once
// Defines the messages of the node streams, each of which serves all partitions of two nodes (rule 72).

#include <cstdint>
#include <utility>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/encoding/digest.h"
#include "region/core/formats/entry.h"

namespace atolldb::region {

enum class Overwritten : uint8_t { unsaid = 0, nothing = 1, string = 2 };

// The short form of an Append with one entry. The fields mean the same as in Append.
struct StreamedUpdate {
  Epoch epoch;
  Entry entry;
  Overwritten over = Overwritten::unsaid;
  crdt::RowDigest replaced = {};
  uint64_t value_of_forward = 0;
  crdt::DotSet before = {};

  // The encoding omits the two epochs of the entry, which must both have this value.
  Epoch implied_epoch() const { return entry.verdict != Verdict::none ? epoch : Epoch{}; }
  bool is_encodable() const {
    return entry.epoch == implied_epoch() && entry.judged == entry.epoch && !entry.weak();
  }
  [[gnu::flatten]] void fields(auto& io) {
    io(epoch, entry.stamp, entry.request_id, entry.delta, entry.verdict, over, replaced.high, replaced.low);
    const bool with_before = !before.empty() || replaced.bytes != 0;
    io.behind(value_of_forward != 0 || !entry.found_items.empty() || with_before, value_of_forward,
              entry.found_items);
    io.behind(with_before, before);
    io.behind(replaced.bytes != 0, replaced.bytes);
  }
};
void encode(const StreamedUpdate& update, Bytes& out);

struct StreamAppend {  // Carries new updates with consecutive numbers.
  uint64_t first = 0;
  std::vector<PartitionId> partitions;  // the partition of each update
  BytesView updates;                    // one encoded StreamedUpdate after the other
  void fields(auto& io) { io(first, partitions, updates); }
};

// Each pair has the first and the last of some consecutive numbers. The pairs are in ascending order.
using NumberRuns = std::vector<std::pair<uint64_t, uint64_t>>;
struct StreamAck {       // Stands for the Acks of numbered updates in any partitions (rule 72).
  uint64_t process = 0;  // This process of the receiver has assigned the numbers (process_of()).
  NumberRuns logged;     // These writes are pending, as in Ack::judged.
  NumberRuns applied;    // The version vector has these updates, and all earlier updates of their actors.
  void fields(auto& io) { io(process, logged, applied); }
};
struct StreamCommit {  // These updates are committed, and so are all earlier updates of their actors.
  NumberRuns committed;
  void fields(auto& io) { io(committed); }
};
constexpr uint64_t process_of(uint32_t start, uint32_t random) { return uint64_t{start} << 32U | random; }

}  // namespace atolldb::region
