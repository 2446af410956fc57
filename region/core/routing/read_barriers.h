#pragma once
// Lets a follower answer its own clients' reads (docs/internals/replication.md, rule 73). The reads of one
// iteration of the event loop share one *barrier* for each coordinating node: a question that names their
// partitions, and an answer with a read point for each (read_points.h). Owned by Router.
//
// Invariants:
// - No read joins a barrier whose question has left.
// - A read point is used only in the event that brings it.
// - A barrier is only an attempt. Its reads are forwarded if anything is in doubt.

#include <functional>
#include <list>
#include <vector>

#include "region/core/coordinator/coordinators.h"
#include "region/core/routing/job.h"

namespace atolldb::region {

class ReadBarriers {
 public:
  using ForwardJob = std::function<void(Job&&)>;
  // Goes on with the part of a shared read that `node` coordinates. The callee may call read().
  using ResumePart = std::function<void(uint64_t token, NodeNumber node)>;

  ReadBarriers(const NodeState& node, Work& work, HeldPartitions& partitions,
               const Coordinators& coordinators, uint64_t& last_token, ForwardJob forward, ResumePart resume);

  size_t waiting_jobs() const { return waiting_jobs_; }

  // -- Joining a barrier

  // Returns whether this node uses barriers now. The other functions of this section require that.
  bool are_usable() const;
  // Returns the coordinator whose barrier would probably let this replica read the partition, or 0.
  NodeNumber choose_node(PartitionId partition);
  // Returns whether the key may join the barrier. Requires: choose_node() has returned a node.
  bool suits(PartitionId partition, KeyView key) const;
  // Takes the job if it is a plain read. Requires: no request of its connection and key is unanswered.
  bool try_add(Job& job);
  // Adds a part of a shared read. Requires: choose_node() has just returned `node` for each of its keys.
  bool try_add_part(uint64_t token, NodeNumber node, const std::vector<PartitionId>& partition_of_each_key);

  // -- Events

  // Forwards the waiting read with this ReplyTo::line, so that a later request cannot overtake the read.
  void forward_line(uint64_t line);
  // Sends the questions of this iteration.
  void send_questions() {
    if (!open_.empty()) send_open();
  }
  // `process` is the random part of the sending process's id.
  void on_asked(NodeNumber from, uint32_t process, const AskReadPoints& asked);
  void on_points(NodeNumber from, uint32_t process, const ReadPoints& answer);
  void on_connection_lost(NodeNumber node);
  void tick();

  // Reads a string for the barrier that is ending. Returns declined() if the read has to be forwarded.
  Response read(PartitionId partition, KeyView key, Bytes& memory);

 private:
  struct Barrier {
    NodeNumber node{};
    uint32_t own_start = 0;
    Instant deadline;
    AskReadPoints question;
    std::vector<Job> jobs;
    std::vector<uint64_t> shared;  // These are the tokens of shared reads.
    size_t shared_keys = 0;
  };
  using Barriers = std::list<Barrier>;
  // The state of one partition. The slots lie together, so that joining a barrier touches no Partition.
  struct Slot {
    NodeNumber node{};  // This is the result of choose_node() until `chosen_until`.
    bool is_busy = false;
    Instant chosen_until{INT64_MIN};
    uint64_t listed_in = 0;  // The barrier with this token names the partition.
    uint64_t passed_in = 0;  // The replica was at the read point of the barrier with this token.
    uint64_t seen = 0, time_ms = 0;
  };

  Barrier& open_for(NodeNumber node);
  void list(Barrier& barrier, PartitionId partition);
  void send_open();
  void report_uses();
  void pause(PartitionId partition);
  void abandon(const std::function<bool(const Barrier&)>& which);
  void finish_first(Barriers& ended, bool strings_only);
  bool try_answer(const Job& job, NodeNumber coordinator);
  template <typename Read>
  Response read_at_point(const KeyPlace& place, KeyView key, const Read& read_rows);

  const NodeState& node_;
  Work& work_;
  HeldPartitions& partitions_;
  const Coordinators& coordinators_;
  uint64_t& last_token_;
  const ForwardJob forward_;
  const ResumePart resume_;
  std::vector<Slot> slots_;
  Barriers open_, sent_, spare_;
  uint64_t ending_ = 0;  // This is the token of the barrier whose reads are running.
  size_t waiting_jobs_ = 0;
  Instant cold_until_{INT64_MIN};
  ReadPoints answer_;  // This keeps its memory from one question to the next.
};

}  // namespace atolldb::region
