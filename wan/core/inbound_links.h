#pragma once
// The receiver's end of the streams from all nodes of other regions (rule 97 of
// docs/internals/replication.md). It queues the parcels that cannot be admitted yet, tracks admitted parcels
// until they are committed, and grants each sender a window. Streams owns it.
//
// Invariants:
// - Parcels are admitted in the order of their arrival, whatever their sender or partition.
// - A receipt names a parcel as committed only if this region has committed all of the parcel's updates.
// - The queue stays bounded even if a sender ignores its grant.

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "wan/core/message.h"
#include "wan/core/port.h"
#include "wan/core/recent.h"

namespace atolldb::wan {

class InboundLinks {
 public:
  using Contents = std::vector<std::pair<PartitionId, crdt::DotSet>>;
  struct Id {
    NodeNumber from{};
    uint64_t process = 0, number = 0;
  };
  struct Queued {
    Id id;
    Bytes batches;
  };
  struct Answer {
    NodeNumber to{};
    Receipt receipt;
    Contents committed;  // The receipt acknowledges these updates for the first time.
  };

  explicit InboundLinks(const Port& port) : port_(port) {}

  // Records the arrival. Returns false if the parcel is empty, repeated, or beyond the queue's bound.
  // Otherwise the caller has to call enqueue() or note_admitted().
  bool note_arrival(Instant now, NodeNumber from, const Parcel& parcel);
  void enqueue(const Id& id, BytesView batches);
  const std::deque<Queued>& queue() const { return queue_; }
  Queued dequeue();
  // `contents` is empty if the parcel must not be acknowledged by its number.
  void note_admitted(Instant now, const Id& id, Contents&& contents);

  // Owes another receipt to each sender that was heard after `since`, if the link to that sender is backed
  // up.
  void repeat_receipts(Instant since);
  // Returns the receipts that have news. With `only_urgent`, it skips the senders that do not wait for them.
  std::vector<Answer> take_receipts(Instant now, bool only_urgent);
  // Returns how long the sender's oldest uncommitted parcel has been here.
  Duration longest_wait(Instant now, NodeNumber from) const;
  bool is_idle() const { return busy_.empty() && queue_.empty(); }

 private:
  struct OpenParcel {
    uint64_t bytes = 0;
    bool is_urgent = false;
    Instant arrived;
    Instant admitted = Instant::never();
    Contents contents = {};
  };
  struct Sender {
    uint64_t process = 0, received = 0, queued_bytes = 0;
    Instant received_at = {};
    std::map<uint64_t, OpenParcel> open = {};  // These parcels are queued, or admitted and uncommitted.
    ParcelRuns committed = {};
    Recent admitted_bytes = {};
    bool has_news = false, is_urgent = false;
  };

  void collect_committed(Instant now, Sender& sender, bool only_urgent, Contents& out) const;
  Receipt receipt_for(Instant now, const Sender& sender) const;

  const Port& port_;
  std::map<NodeNumber, Sender> senders_;
  std::set<NodeNumber> busy_;  // These senders have open parcels, or are owed a receipt.
  std::deque<Queued> queue_;
  uint64_t queued_bytes_ = 0;
  Recent admitted_bytes_;
};

}  // namespace atolldb::wan
