#pragma once
// Encodes, finds and removes the records of transactions across groups (rule 108, "One commit across groups",
// in docs/internals/replication/commit.md).
//
// A record is an ordinary string under a hidden key, so elections, syncs and ring changes carry it like any
// data. A long record has several chunks, each under a key of its own, which one update writes together.

#include <optional>
#include <vector>

#include "crdt/deltas/delta.h"
#include "region/request/request_commit.h"

namespace atolldb::region {

class Partition;
struct NodeState;

struct TransactionRecord {
  static constexpr size_t kChunkBytes = 1U << 20;

  RegionId region{};       // Other regions store the record, too, and act on it once this region is gone.
  Key home;                // The transaction's requests to the group have this key.
  std::vector<Key> peers;  // See CommitStep::peers.
  // A decision has no update. A prepared update locks these keys, or its whole scope if there are none.
  Bytes update = {};
  std::vector<Key> locked = {};
  bool is_wide = false;
  // A decision has the transaction's timestamp, and the parts of its CommitStep.
  crdt::Hlc stamp = {};
  std::vector<MovingPart> parts = {};

  bool is_decision() const { return update.empty(); }
  void fields(auto& io) {
    io(region, home, peers, update, locked);
    io.behind(is_wide || stamp != crdt::Hlc{}, is_wide);
    io.behind(stamp != crdt::Hlc{}, stamp, parts);
  }
};

struct StoredRecord {
  TransactionRecord record;
  Dot dot;  // This update has written the record.
  size_t chunks = 0;
};

// Describes a record to the Settler.
struct Settlement {
  Key key;                 // This is the key of the record.
  Key home;                // Requests to the record's group have this key.
  std::vector<Key> peers;  // These are the prepared groups of a decision, or else the deciding group.
  bool is_decision = false;
  // The other members are those of a decision.
  crdt::Hlc stamp = {};
  std::vector<MovingPart> parts = {};
  crdt::Prerequisite decision = {};  // This is the update that has written the record.
};

// A prepared update has the dot before that of its record.
inline Dot reserved_dot_of(const Dot& record_dot) { return {record_dot.actor, record_dot.counter - 1}; }

// In the following functions, `key` is the key of a record's first chunk.

// Adds the record to an update of the record's group.
void add_record(crdt::Delta& update, KeyView key, const TransactionRecord& record, crdt::Hlc stamp);
// Makes the update remove the chunks from `first` up to `end`, which the update `record_dot` writes.
void add_removal_of_chunks(crdt::Delta& update, KeyView key, const Dot& record_dot, size_t first, size_t end);
// Returns an update that does nothing but remove the record. All coordinators get the same bytes.
crdt::Delta removal_of_record(KeyView key, const Dot& record_dot, size_t chunks, const Dot& dot);
std::optional<StoredRecord> read_record(const Partition& partition, KeyView key);
// Returns the keys of the stored records that this region has to end: its own, and those of departed regions.
std::vector<Key> find_records(const NodeState& node, const Partition& partition);
// Returns whether the partition stores a record of a departed region, whose update may still be applied.
bool has_departed_records(const NodeState& node, const Partition& partition);
// Returns whether an update of this region writes or removes a record. A full disk takes such an update from
// its reserve, because the transaction was admitted with its locks, and its keys stay locked until it ends.
bool carries_own_record(const NodeState& node, const crdt::Delta& update);

}  // namespace atolldb::region
