#pragma once
// Estimates whether an anti-entropy sync would carry a stream's backlog in far fewer bytes than the stream
// itself (docs/internals/replication.md, rule 42). It samples the backlog to learn which leaves of the hash
// tree have changed, and then weighs the rows of those leaves. It works in steps, and changes nothing. A
// wrong estimate costs only bytes.

#include <cstdint>
#include <map>

#include "crdt/deltas/difference.h"
#include "wan/core/port.h"

namespace atolldb::wan {

class BacklogSurvey {
 public:
  // The backlog must be this many times the sync, in bytes, and in changes of rows.
  static constexpr uint64_t kLeastGain = 4;

  // `lacks`: the updates that the other region lacks. They lie in the outbox from `first` on. `unsent_there`:
  // how many updates of the other region this region may lack; each can make a further leaf differ.
  BacklogSurvey(const Port& port, PartitionId partition, crdt::DotSet lacks, uint64_t first,
                uint64_t unsent_there);

  enum class Verdict : uint8_t { open, sync, stream };
  // Works until `steps` is used up. A step takes about a microsecond.
  Verdict go_on(Port& port, int64_t& steps);
  const crdt::DotSet& lacks() const { return lacks_; }
  uint64_t backlog_bytes() const { return backlog_bytes_; }
  uint64_t sync_bytes() const { return sync_.bytes; }

 private:
  void take_sample(Port& port, int64_t& steps);
  bool extrapolate();

  PartitionId partition_;
  crdt::DotSet lacks_;
  uint64_t unsent_there_;
  uint64_t next_, end_;  // sequence numbers of the outbox
  uint64_t stride_ = 1;
  uint64_t samples_ = 0;
  std::map<uint64_t, uint32_t> keys_;              // How often the sample has each key's hash.
  uint64_t backlog_bytes_ = 0, backlog_rows_ = 0;  // of the sample, and then of the whole backlog
  bool is_extrapolated_ = false;
  crdt::Leaves leaves_;  // that are still to be weighed
  uint32_t next_leaf_ = 0;
  LeafWeight sync_;
};

}  // namespace atolldb::wan
