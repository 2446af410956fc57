#pragma once
// Defines the records of a node's log (docs/internals/formats/records.md). Replaying the records in order
// onto the last checkpoint restores exactly the state that was synced. Views inside a decoded record borrow
// from the record's bytes.

#include <cstdint>
#include <utility>
#include <variant>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "region/core/formats/clock_report.h"
#include "region/core/formats/entry.h"
#include "region/core/formats/history_gap.h"
#include "region/core/formats/moved_key.h"
#include "region/core/formats/watermark_messages.h"
#include "topology/region_placement.h"

namespace atolldb::region {

// Lists all records with their type numbers. The numbers are stored on disk, and are never reused.
#define ATOLL_LOG_RECORDS(X)   \
  X(1, StartRecord)            \
  X(2, DeltaRecord)            \
  X(3, PromiseRecord)          \
  X(5, KnownRecord)            \
  X(6, ForgotRecord)           \
  X(7, StandingRecord)         \
  X(8, PullBeginRecord)        \
  X(9, PullChunkRecord)        \
  X(10, PullAbandonRecord)     \
  X(11, RegainedRecord)        \
  X(12, ResetRecord)           \
  X(13, PullAppliedRecord)     \
  X(14, VerdictRecord)         \
  X(15, StampRecord)           \
  X(16, DifferenceBeginRecord) \
  X(17, HintRecord)            \
  X(18, WeakRecord)            \
  X(19, EventFlagsRecord)      \
  X(20, ClockRecord)           \
  X(21, StampsRecord)          \
  X(22, CoveredRecord)         \
  X(23, GapsRecord)            \
  X(24, PullSourceRecord)

struct StartRecord {  // A process began. This is the first record of that process.
  uint32_t start = 0, random = 0;
  topology::RegionPlacements placement = {};  // the placement of the node's data; empty in older records
  void fields(auto& io) {
    io(start, random);
    io.behind(!placement.empty(), placement);
  }
};
// The bytes to reserve for encoding a DeltaRecord, not counting its delta and its request id.
inline constexpr size_t kRecordFixedBytes = 80;
struct DeltaRecord {  // Logging a delta under an epoch also promises that epoch (rule 6).
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
  BytesView request_id;  // encoded, or empty if the update has no request id
  BytesView delta;
  Verdict verdict = Verdict::none;
  Epoch judged = {};          // the epoch that decided whether the conditional write takes effect
  BytesView sum_before = {};  // only for increments with W = 1: the running total's previous sum (rule 41)

  bool weak() const { return !sum_before.empty(); }
  [[gnu::flatten]] void fields(auto& io) {
    io(partition, epoch, stamp, request_id, delta);
    io.behind(verdict != Verdict::none || weak(), verdict, judged);
    io.behind(weak(), sum_before);
  }
};
// The decision on a conditional write (its verdict) is committed, and has been applied.
struct VerdictRecord {
  PartitionId partition{};
  Dot dot;
  [[gnu::flatten]] void fields(auto& io) { io(partition, dot); }
};
struct PromiseRecord {
  PartitionId partition{};
  Epoch epoch;
  void fields(auto& io) { io(partition, epoch); }
};
struct KnownRecord {  // the highest synced log position that this node has heard from `node` (rule 15)
  NodeNumber node{};
  uint32_t start = 0, random = 0;
  uint64_t position = 0;
  void fields(auto& io) { io(node, start, random, position); }
};
// The acknowledgements of `node`'s incarnations before `start` no longer count (rule 16).
struct ForgotRecord {
  NodeNumber node{};
  uint32_t start = 0;
  void fields(auto& io) { io(node, start); }
};
// Says whether a disk that this node used before its present disk may come back (rule 39).
enum class EarlierDisk : uint8_t { unsaid = 0, may_return = 1, forgotten = 2 };
// Says whether the node's region may have lost acknowledged writes (rule 100). An acceptance lasts until the
// node has recovered.
enum class WriteLoss : uint8_t { unsaid = 0, none = 1, unaccepted = 2, accepted = 3 };

struct StandingRecord {
  uint8_t standing = 0;
  uint32_t forms = 0;  // the format that the cluster has agreed to write (forms.h), or 0 if not recorded
  EarlierDisk earlier_disk = EarlierDisk::unsaid;
  bool has_gap = false;
  HistoryGap gap;
  WriteLoss loss = WriteLoss::unsaid;  // This field requires `has_gap`.
  void fields(auto& io) {
    io(standing);
    io.behind(forms > 0 || earlier_disk != EarlierDisk::unsaid || has_gap, forms);
    io.behind(earlier_disk != EarlierDisk::unsaid || has_gap, earlier_disk);
    io.behind(has_gap, has_gap, gap.after, gap.before);
    io.behind(has_gap && loss != WriteLoss::unsaid, loss);
  }
};
struct PullBeginRecord {
  PartitionId partition{};
  crdt::DotSet clock;
  void fields(auto& io) { io(partition, clock); }
};
// Begins an anti-entropy sync that leaves out equal rows. Older versions would treat those rows as deleted.
// The record has its own type so that these versions refuse to start instead.
struct DifferenceBeginRecord {
  PartitionId partition{};
  crdt::DotSet clock;
  BytesView equal;  // the leaves of the Merkle tree that are equal at both nodes
  crdt::DotSet had;
  void fields(auto& io) { io(partition, clock, equal, had); }
};
struct PullChunkRecord {
  PartitionId partition{};
  BytesView cursor, units, next;
  bool last = false;
  crdt::DotSet committed;
  uint64_t ids_forgotten_ms = 0;
  std::vector<std::pair<BytesView, BytesView>> request_ids;
  std::vector<Entry> entries;
  // The last chunk sets the next three fields: the highest epoch that the sender knows to have served, its
  // highest timestamp, and for each key the updates that later updates must follow (see Chunk).
  Epoch entered = {};
  crdt::Hlc stamp;
  std::vector<std::pair<KeyView, crdt::DotSet>> journalled = {};
  std::vector<MovedKey> moved_keys = {};
  void fields(auto& io) {
    io(partition, cursor, units, next, last, committed, ids_forgotten_ms, request_ids, entries);
    const bool has_keys = !journalled.empty() || !moved_keys.empty();
    io.behind(entered.number != 0 || stamp != crdt::Hlc{} || has_keys, entered);
    io.behind(stamp != crdt::Hlc{} || has_keys, stamp);
    io.behind(has_keys, journalled);
    io.behind(!moved_keys.empty(), moved_keys);
  }
};
// The following chunks come from this node, and the sync can be resumed (rule 115). Stored chunks behind the
// sync's ResumePoint are discarded.
struct PullSourceRecord {
  PartitionId partition{};
  NodeNumber from{};
  crdt::DotSet awaited;
  void fields(auto& io) { io(partition, from, awaited); }
};
struct PullAbandonRecord {
  PartitionId partition{};
  void fields(auto& io) { io(partition); }
};
struct PullAppliedRecord {  // The next stored chunk of an anti-entropy sync has been merged.
  PartitionId partition{};
  void fields(auto& io) { io(partition); }
};
struct RegainedRecord {  // Every partition has been synced since the disk was found empty or outdated.
  std::vector<std::pair<PartitionId, uint64_t>> lost_epochs;
  // If too few disks survived, the request ids made up to this time may be lost.
  uint64_t ids_forgotten_ms = 0;
  void fields(auto& io) { io(lost_epochs, ids_forgotten_ms); }
};
struct StampRecord {  // The partition's later updates get timestamps above `stamp`.
  PartitionId partition{};
  crdt::Hlc stamp;
  // The coordinator of this epoch has begun to serve (rule 12). Older versions skip the field.
  Epoch entered = {};
  void fields(auto& io) {
    io(partition, stamp);
    io.behind(entered.number != 0, entered);
  }
};
struct StampsRecord {  // Stands for a StampRecord of each of these partitions (rule 110).
  crdt::Hlc stamp;
  std::vector<PartitionId> partitions;
  void fields(auto& io) { io(stamp, partitions); }
};
struct CoveredRecord {  // This region has reached these watermarks of other regions (rule 110).
  std::vector<SharedWatermark> watermarks;
  void fields(auto& io) { io(watermarks); }
};
struct GapsRecord {  // These are all history gaps that the node knows (rule 18).
  std::vector<RegionGap> gaps;
  GapEnds ends;
  void fields(auto& io) { io(gaps, ends); }
};
struct ResetRecord {  // A row was damaged, so the partition begins again with an empty version vector.
  PartitionId partition{};
  void fields(auto& io) { io(partition); }
};
// A write that this node keeps for replicas that are away. The node need not be a replica (rule 36).
struct HintRecord {
  PartitionId of{};
  Entry entry;
  uint32_t copies = 0;
  void fields(auto& io) { io(of, entry, copies); }
};
struct WeakRecord {  // This incarnation acknowledges writes before they are committed (rule 35).
  uint32_t start = 0;
  void fields(auto& io) { io(start); }
};
struct EventFlagsRecord {  // The region's `notify-keyspace-events`; the highest version wins (rule 60).
  uint64_t version = 0;
  uint32_t flags = 0;
  void fields(auto& io) { io(version, flags); }
};

#define X(number, Type) void encode(const Type& record, Bytes& out);
ATOLL_LOG_RECORDS(X)
#undef X

using Record =
    std::variant<StartRecord, DeltaRecord, PromiseRecord, KnownRecord, ForgotRecord, StandingRecord,
                 PullBeginRecord, PullChunkRecord, PullAbandonRecord, PullAppliedRecord, RegainedRecord,
                 ResetRecord, VerdictRecord, StampRecord, DifferenceBeginRecord, HintRecord, WeakRecord,
                 EventFlagsRecord, ClockRecord, StampsRecord, CoveredRecord, GapsRecord, PullSourceRecord>;

template <typename R>
Bytes to_bytes(const R& record) {
  Bytes out;
  encode(record, out);
  return out;
}

// Fails with Errc::version for a type or format that this version does not know, or with Errc::corrupt.
Result<Record> decode_record(BytesView bytes);

}  // namespace atolldb::region
