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
#include "region/core/formats/entry.h"
#include "region/core/formats/history_gap.h"
#include "topology/region_placement.h"

namespace atolldb::region {

// These numbers are stored on disk, and are never reused.
enum class RecordType : uint8_t {
  start = 1,
  delta = 2,
  promise = 3,
  known = 5,
  forgot = 6,
  standing = 7,
  pull_begin = 8,
  pull_chunk = 9,
  pull_abandon = 10,
  regained = 11,
  reset = 12,
  pull_applied = 13,
  verdict_committed = 14,
  stamp = 15,
  difference_begin = 16,
  hint = 17,
  weak = 18,
};

struct StartRecord {  // A process began. This is the first record of that process.
  uint32_t start = 0, random = 0;
  topology::RegionPlacements placement = {};  // the placement of the node's data; empty in older records
};
// Room for the fields of a DeltaRecord beside its delta and its request id.
inline constexpr size_t kRecordFixedBytes = 80;
struct DeltaRecord {  // Logging a delta under an epoch also promises that epoch (rule 6).
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
  BytesView request_id;  // encoded, or empty if the update has no request id
  BytesView delta;
  Verdict verdict = Verdict::none;
  Epoch judged = {};          // the epoch that gave the verdict
  BytesView sum_before = {};  // as in Entry

  bool weak() const { return !sum_before.empty(); }
};
struct VerdictRecord {  // A conditional write's verdict is committed, and has been applied.
  PartitionId partition{};
  Dot dot;
};
struct PromiseRecord {
  PartitionId partition{};
  Epoch epoch;
};
struct KnownRecord {  // the highest synced log position that this node has heard from `node` (rule 15)
  NodeNumber node{};
  uint32_t start = 0, random = 0;
  uint64_t position = 0;
};
struct ForgotRecord {  // rule 16
  NodeNumber node{};
  uint32_t start = 0;
};
// Says whether a disk that this node used before its present disk may come back (rule 39).
enum class EarlierDisk : uint8_t { unsaid = 0, may_return = 1, forgotten = 2 };

struct StandingRecord {
  uint8_t standing = 0;
  uint32_t forms = 0;  // the format that the cluster has agreed to write (forms.h), or 0 if not recorded
  EarlierDisk earlier_disk = EarlierDisk::unsaid;
  bool has_gap = false;
  HistoryGap gap;
};
struct PullBeginRecord {
  PartitionId partition{};
  crdt::DotSet clock;
};
// A sync by difference begins. Older versions would treat the rows that its chunks leave out as deleted, but
// they do not know this record, and therefore refuse to start.
struct DifferenceBeginRecord {
  PartitionId partition{};
  crdt::DotSet clock;
  BytesView equal;  // the leaves that are equal at both nodes
  crdt::DotSet had;
};
struct PullChunkRecord {
  PartitionId partition{};
  BytesView cursor, units, next;
  bool last = false;
  crdt::DotSet committed;
  uint64_t ids_forgotten_ms = 0;
  std::vector<std::pair<BytesView, BytesView>> request_ids;
  std::vector<Entry> entries;
  Epoch entered = {};  // as in Promise; on the last chunk
  crdt::Hlc stamp;     // on the last chunk: the highest timestamp that had entered at the sender
  std::vector<std::pair<KeyView, crdt::DotSet>> journalled = {};  // on the last chunk; see Chunk
};
struct PullAbandonRecord {
  PartitionId partition{};
};
struct PullAppliedRecord {  // The next staged chunk has been applied.
  PartitionId partition{};
};
struct RegainedRecord {  // Every partition has been synced since the disk was found empty or outdated.
  std::vector<std::pair<PartitionId, uint64_t>> lost_epochs;
  uint64_t ids_forgotten_ms = 0;  // Too few disks survived, so request ids up to this time may be lost.
};
struct StampRecord {  // Updates that enter from now on get timestamps above `stamp`.
  PartitionId partition{};
  crdt::Hlc stamp;
  Epoch entered = {};  // This epoch has entered (rule 12). Older versions skip the field.
};
struct ResetRecord {  // A row was damaged, so the partition begins again with an empty version vector.
  PartitionId partition{};
};
struct HintRecord {  // The node need not hold the hint's partition (rule 36).
  PartitionId of{};
  Entry entry;
  uint32_t copies = 0;
};
struct WeakRecord {  // This incarnation acknowledges writes before they are committed (rule 35).
  uint32_t start = 0;
};

void encode(const StartRecord& r, Bytes& out);
void encode(const DeltaRecord& r, Bytes& out);
void encode(const VerdictRecord& r, Bytes& out);
void encode(const PromiseRecord& r, Bytes& out);
void encode(const KnownRecord& r, Bytes& out);
void encode(const ForgotRecord& r, Bytes& out);
void encode(const StandingRecord& r, Bytes& out);
void encode(const PullBeginRecord& r, Bytes& out);
void encode(const DifferenceBeginRecord& r, Bytes& out);
void encode(const PullChunkRecord& r, Bytes& out);
void encode(const PullAbandonRecord& r, Bytes& out);
void encode(const PullAppliedRecord& r, Bytes& out);
void encode(const RegainedRecord& r, Bytes& out);
void encode(const ResetRecord& r, Bytes& out);
void encode(const StampRecord& r, Bytes& out);
void encode(const HintRecord& r, Bytes& out);
void encode(const WeakRecord& r, Bytes& out);

using Record =
    std::variant<StartRecord, DeltaRecord, PromiseRecord, KnownRecord, ForgotRecord, StandingRecord,
                 PullBeginRecord, PullChunkRecord, PullAbandonRecord, PullAppliedRecord, RegainedRecord,
                 ResetRecord, VerdictRecord, StampRecord, DifferenceBeginRecord, HintRecord, WeakRecord>;

template <typename R>
Bytes to_bytes(const R& record) {
  Bytes out;
  encode(record, out);
  return out;
}

// Fails with Errc::version for a type or format that this version does not know, or with Errc::corrupt.
Result<Record> decode_record(BytesView bytes);

}  // namespace atolldb::region
