#pragma once
// Reads that one replica answers from its own rows, without a coordinator (docs/internals/replication.md,
// rule 34). A read with R = 1 is answered by this node's replica, or else by the live replicas in turn. A
// replica that knows that it is behind fetches what it lacks, and passes the read on to its coordinator. Only
// the first replica may do so, so a read is answered as long as any replica is up. Owned by Router.

#include <map>
#include <optional>
#include <vector>

#include "region/core/replica/held_partitions.h"
#include "region/core/routing/job.h"

namespace atolldb::region {

class ReplicaReads {
 public:
  // `last_token` counts the forwarded requests of the whole node.
  ReplicaReads(const NodeState& node, Work& work, HeldPartitions& partitions, uint64_t& last_token)
      : node_(node), work_(work), partitions_(partitions), last_token_(last_token) {}

  size_t size() const { return sent_.size() + paused_.size() + behind_writes_.size(); }
  // Whether reads have paused until large replies have left.
  bool waits_for_replies() const { return waits_for_replies_; }

  // Answers a read with the flag `local`. A client has asked for exactly this node, or a peer passes on a
  // read with R = 1.
  void answer_local(const Job& job);
  // Answers a read with R = 1 if this node's replica can do so now. False: nothing was sent.
  bool try_answer(const Job& job) {
    return !has_many_replies(job) && !begin_prefetch(job) && !read_here(job, false);
  }
  // Reads one key of a shared read with R = 1. Returns declined() unless this node's replica can do so now.
  Response read_at_once(const KeyPlace& place, const Request& request, Bytes& memory);
  // Finds a replica for a read with R = 1. `first` is asked first, unless it is 0.
  void begin(Job&& job, NodeNumber first);
  // Replies to other requests are ignored.
  void on_reply(NodeNumber from, const ForwardReply& reply);
  // Goes on with the reads that have paused.
  void retry();
  // Asks another replica where one has not replied.
  void tick();

 private:
  struct Read {
    Job job;
    uint64_t next = 0;   // selects the next replica in turn
    uint32_t asked = 0;  // replicas since the last pause
  };
  // A client's `local` read waits for the verdict on the latest pending write of its key.
  struct LocalRead {
    Job job;
    Dot write;
    Instant until;
  };
  struct Refusal {
    Errc code = Errc::unavailable;
    const char* why = "";
    NodeNumber coordinator{};  // where the read is passed on
  };

  bool has_many_replies(const Job& job) const {
    return work_.answers.are_many(node_.now.monotonic, job.to.via, work_.out.bytes()) && !is_small(job);
  }
  bool is_small(const Job& job) const;
  bool begin_prefetch(const Job& job) const {
    return partitions_.peek(job.partition) != nullptr && prefetch_rows(node_, job);
  }
  std::optional<Refusal> why_unreadable(const Partition* partition, const Request& request) const;
  std::optional<NodeNumber> better_source(const Partition& partition, KeyView key) const;
  std::optional<Refusal> read_here(const Job& job, bool insists);
  bool awaits_verdict(const LocalRead& read) const;
  void answer_now(const Job& job);
  std::vector<NodeNumber> sources(PartitionId partition) const;
  void ask(Read&& read, NodeNumber preferred);
  void send(Read&& read, NodeNumber to, bool insists);

  const NodeState& node_;
  Work& work_;
  HeldPartitions& partitions_;
  uint64_t& last_token_;
  std::map<uint64_t, Read> sent_;  // by token
  std::vector<Read> paused_;
  std::vector<LocalRead> behind_writes_;
  bool waits_for_replies_ = false;
};

}  // namespace atolldb::region
