#pragma once
// Answers Op::get_many with one message for each coordinating node (docs/internals/replication.md, rule 66).
// This class splits a request into parts and joins their findings, and PartReader reads each part at its
// node. This node reads a part itself if a barrier allows that (rule 73). Owned by Router.
//
// A shared read is only an attempt. It is never queued or repeated, and whatever goes wrong declines keys.

#include <vector>

#include "crdt/base/number_map.h"
#include "region/core/routing/known_coordinators.h"
#include "region/core/routing/part_reader.h"
#include "region/core/routing/read_barriers.h"
#include "region/core/state/hot_keys.h"

namespace atolldb::region {

class SharedReads {
 public:
  // `last_token` counts the forwarded requests of the whole node.
  SharedReads(const NodeState& node, Work& work, const HeldPartitions& partitions, Coordinators& coordinators,
              const KnownCoordinators& known, ReplicaReads& replica, ReadBarriers& barriers,
              uint64_t& last_token);

  size_t keys_in_flight() const { return keys_in_flight_ + reader_.waiting_keys(); }

  // `room` is the number of further keys that may be in flight. `hot` counts the keys that get an answer.
  void begin(const ReplyTo& to, Request&& request, size_t room, HotKeys& hot);
  // `process` is the random part of the sending process's id.
  void on_asked(NodeNumber from, uint32_t process, const ReadKeys& asked, size_t room);
  void on_answer(NodeNumber from, const KeysRead& answer);
  // Reads or sends the part whose barrier is ending.
  void resume(uint64_t token, NodeNumber node);
  void on_confirmations() { reader_.serve(); }
  void on_connection_lost(NodeNumber node);
  void tick();

 private:
  struct Part {
    NodeNumber node{};  // This is 0 for the keys whose coordinator is not known.
    bool is_awaited = false;
    bool suits_barrier = true;
    size_t next = 0, end = 0;  // The part's unused findings lie between these offsets of Read::findings.
  };
  struct Member {
    BytesView key;  // This points into Read::keys.
    PartitionId partition{};
    uint16_t part = 0;
  };
  struct Read {
    ReplyTo to;
    Bytes keys;
    uint8_t database = 0;
    HotKeys* hot = nullptr;
    Instant deadline = {};
    std::vector<Part> parts = {};
    std::vector<Member> members = {};
    Bytes findings = {};
    uint64_t seen = 0;
    bool is_weak = false;
  };

  bool try_split(Read& read, bool from_own_replica);
  bool try_join_barrier(uint64_t token, const Read& read, size_t part);
  ReadKeys encode_part(uint64_t token, const Read& read, size_t part);
  void finish(uint64_t token, NodeNumber last);

  const NodeState& node_;
  Work& work_;
  const HeldPartitions& partitions_;
  const Coordinators& coordinators_;
  const KnownCoordinators& known_;
  ReadBarriers& barriers_;
  uint64_t& last_token_;
  PartReader reader_;
  NumberMap<std::unique_ptr<Read>> reads_;  // by token
  size_t keys_in_flight_ = 0;
  // These members keep their memory from one read to the next.
  std::vector<PartitionId> partitions_of_part_;
  Bytes keys_of_part_, value_, findings_;
};

}  // namespace atolldb::region
