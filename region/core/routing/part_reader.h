#pragma once
// Reads the keys of a shared read that one node coordinates (docs/internals/replication.md, rule 66). Owned
// by SharedReads.
//
// All keys of a part are read in one event, so the findings of a group show one state of that group. A key is
// declined if a GET would wait for anything but the confirmation of its epoch.

#include <functional>
#include <list>
#include <utility>
#include <vector>

#include "region/core/coordinator/coordinators.h"
#include "region/core/routing/replica_reads.h"

namespace atolldb::region {

class PartReader {
 public:
  using Deliver = std::function<void(const KeysRead&)>;

  // `deliver_own` gets the answers that go to this node.
  PartReader(const NodeState& node, Work& work, Coordinators& coordinators, ReplicaReads& replica,
             Deliver deliver_own)
      : node_(node),
        work_(work),
        coordinators_(coordinators),
        replica_(replica),
        deliver_own_(std::move(deliver_own)) {}

  // Appends to ReadKeys::keys. `promised` is what the sender has promised to the receiver (rule 37).
  static void append_key(Bytes& keys, BytesView key, const Epoch& promised);
  // Appends to KeysRead::findings, and keeps the memory of the response's value in `memory`. Returns false at
  // a large value. The remaining keys are then declined, too, so that at most one is read in vain.
  static bool try_append_finding(Bytes& findings, Response& response, Bytes& memory);

  bool serves() const { return !node_.leaving && !node_.own.joining && node_.region_serves(); }
  size_t waiting_keys() const { return waiting_keys_; }

  // Answers at once, or after a round of confirmations. With `is_weak`, this node's replicas answer by
  // themselves (rule 34). `from.via` is 0 if this node asks. Requires: serves().
  void read(ReplyTo&& from, const ReadKeys& asked, bool is_weak);
  // Sends the answers whose epochs are confirmed, and declines those that have waited too long.
  void serve();

 private:
  struct Answer {
    ReplyTo to;
    Instant deadline;
    uint64_t round = 0;  // This round of confirmations is the first that begins after the read.
    std::vector<std::pair<PartitionId, Epoch>> unconfirmed = {};
    Bytes findings = {};
    size_t keys = 0;
    uint64_t seen = 0;
    uint64_t period = 0;  // LargeAnswers has counted the findings in this period.
  };

  Response read_key(KeyView key, bool is_weak, Answer& answer);
  bool confirm(Coordinator& coordinator, Answer& answer);
  bool settle(Answer& answer) const;
  void send(const Answer& answer, BytesView findings);

  const NodeState& node_;
  Work& work_;
  Coordinators& coordinators_;
  ReplicaReads& replica_;
  const Deliver deliver_own_;
  std::list<Answer> waiting_;
  size_t waiting_keys_ = 0;
  // These members keep their memory from one read to the next.
  Request get_{.op = Op::get, .session = true, .by_user = true};
  Bytes value_, findings_;
};

}  // namespace atolldb::region
