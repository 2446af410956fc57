#pragma once
// Frees expired keys on full disks (rule 105 of docs/internals/replication/caches.md). A full disk refuses
// the updates that an ordinary removal has to await, so the node asks about single keys instead. A
// coordinator asks all other regions, and a follower asks its coordinator. Upkeep owns this object.

#include <functional>
#include <map>
#include <set>
#include <vector>

#include "region/core/coordinator/coordinator.h"

namespace atolldb::region {

class ExpirySurveys {
 public:
  ExpirySurveys(const NodeState& node, Work& work, Journal& journal, HeldRows& held,
                const Partitions& partitions)
      : node_(node), work_(work), journal_(journal), held_(held), partitions_(partitions) {}

  void tick(const std::function<void(Partition&)>& wake);
  void answer(NodeNumber to, Coordinator& coordinator, const AskExpired& question);
  void note_answer(NodeNumber from, const ExpiredKeys& answer);

 private:
  // One pass through the entries of a partition's expiry index up to `until_ms`, a portion at a time.
  struct Survey {
    Epoch epoch;
    bool coordinates = false;
    uint64_t until_ms = 0;
    Instant answered, next_question;
    Bytes after = {};                 // The portions so far end with the entry of this name.
    std::map<Key, Bytes> keys = {};   // No answer has ruled out these keys. Each has the name of its entry.
    std::set<RegionId> awaited = {};  // These regions have not answered about `keys` yet.
    crdt::DotSet committed = {};      // A follower gets this from its coordinator.
  };

  bool is_needed(const Partition& partition) const;
  void begin_surveys();
  bool advance(Partition& partition, Survey& survey, size_t& work);
  bool choose_keys(Partition& partition, Survey& survey, size_t& work);
  void ask(const Partition& partition, Survey& survey);
  void remove_keys(Partition& partition, Survey& survey, size_t& work);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  const Partitions& partitions_;
  std::map<PartitionId, Survey> surveys_;
  PartitionId next_{};  // Surveys begin round robin, with a pause after the last partition.
  Instant next_round_{INT64_MIN};
};

}  // namespace atolldb::region
