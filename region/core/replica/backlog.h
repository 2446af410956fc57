#pragma once
// The replication backlog of one partition: the logged updates that some replica or region may still lack.
// The base class storage::Outbox indexes their log positions. This class also reads their log records.
//
// Invariants:
// - An update is *confirmed* once all replicas and all regions have it. Confirmed updates are removed from
//   the index in log order.
// - read() returns a conditional write with its newest verdict (the decision whether it takes effect), or,
//   once that verdict is applied, the resulting update (its *outcome*).

#include <memory>
#include <optional>
#include <span>

#include "crdt/deltas/delta.h"
#include "crdt/replica/replica.h"
#include "region/core/formats/record.h"
#include "region/core/replica/conditional_writes.h"
#include "region/core/replica/journalled.h"
#include "region/core/state/node_state.h"
#include "region/core/state/update_ages.h"
#include "storage/interface/outbox.h"

namespace atolldb::region {

// Returns the epoch that labels the result of a conditional write, once epoch `judged` has decided the write.
Epoch epoch_of_outcome(const Epoch& written, const Epoch& judged);
// Returns true, unless a canary is switched on.
bool outcomes_enter_epochs();

class Backlog final : public storage::Outbox {
 public:
  // An update as read from its newest log record. The views in `record` point into the two other fields.
  struct Sendable {
    Bytes record_bytes;
    std::unique_ptr<Bytes> outcome, request_id;
    DeltaRecord record;
    bool is_borrowed() const { return request_id != nullptr; }  // The partition then owns the delta.
    // Returns the entry to send to a replica of this region. The epoch is omitted if `message` implies it.
    region::Entry entry(const Epoch& message = {}) const {
      const bool is_implied = record.epoch == message && record.verdict == Verdict::none;
      return {record.stamp,   record.request_id, record.delta, is_implied ? Epoch{} : record.epoch,
              record.verdict, record.judged};
    }
  };

  Backlog(const NodeState& node, Work& work, storage::Store& store, const crdt::Replica& data,
          const ConditionalWrites& conditional)
      : node_(node), work_(work), store_(store), data_(data), conditional_(conditional) {}

  // These two return nothing if the log no longer has the update.
  std::optional<Sendable> read(const Entry& entry) const { return read(newest(entry.dot, entry.at)); }
  std::optional<Sendable> read(storage::LogPosition at) const;
  // Works like read(), but refers to the partition's copy of a huge update. The result is valid only until
  // the partition changes.
  std::optional<Sendable> borrow(const Entry& entry) const;
  // These two return true while old log records are being fetched from the disk. Reading them is slow until
  // then.
  bool awaits_disk(uint64_t sequence) const override;
  bool awaits_disk(std::span<const storage::LogPosition> records) const;
  // Keeps the delta of the entry that was added last in memory, if this region has to send it to others.
  void keep_newest(const region::Entry& logged);
  // Returns the delta that read() would return, or no bytes if it is not in memory. The view is valid until
  // the node logs another update.
  BytesView find_recent(const Entry& entry) const;
  // Unlike read(), this does not count a large update as being on its way, which would delay failovers.
  std::optional<crdt::Hlc> read_stamp(const Entry& entry) const;

  const crdt::DotSet& confirmed() const { return confirmed_; }
  // The entries from the number `kept_from` on stay in the index.
  void note_confirmed(const crdt::DotSet& dots, uint64_t kept_from = UINT64_MAX) {
    confirmed_.join(dots);
    confirm(confirmed_, kept_from);
  }

  // Returns the updates that replicas must merge before the key's next update (journalled.h).
  crdt::DotSet journalled_of(KeyView key) const { return journalled.unconfirmed(key, confirmed_); }
  // Like journalled_of(), but also forgets the key's confirmed updates. Returns nullptr if none remains.
  const crdt::DotSet* prune_journalled(KeyView key) { return journalled.prune(key, confirmed_); }
  // Adds a merged update to `journalled` if it writes to the conflict journal, so later updates depend on it.
  void note_journalled(const crdt::Delta& delta);

  // Adds a logged update to `dependent` if this region has made it, and if it has prerequisites.
  void note_prerequisites(const Dot& dot, BytesView update);

  // Called once a second to record the age of this region's unconfirmed updates. Returns whether any is new.
  bool note_ages();
  // Returns the wall time of the oldest update in `among`, a set of unconfirmed updates of this region.
  std::optional<uint64_t> oldest_ms(const crdt::DotSet& among) const;

  Journalled journalled;
  // For each actor, this has all dots up to its last unconfirmed update with prerequisites (rule 117).
  crdt::DotSet dependent;
  UpdateAges ages;

 private:
  bool is_recent(storage::LogPosition at) const;
  std::optional<Sendable> with_verdict(Sendable&& out, storage::LogPosition at) const;

  const NodeState& node_;
  Work& work_;
  storage::Store& store_;
  const crdt::Replica& data_;
  const ConditionalWrites& conditional_;
  crdt::DotSet confirmed_;
  bool has_noted_ages_ = false;  // This process has called note_ages() before.
};

}  // namespace atolldb::region
