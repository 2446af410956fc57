#pragma once
// What a node's log says (docs/internals/formats/records.md). Replayed in order onto the state of the last
// checkpoint these give back exactly the state that was synced. Views inside a decoded record borrow from its
// bytes.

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

// Persistent: numbers are never reused.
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

struct StartRecord {  // a process began; nothing of it is older
  uint32_t start = 0, random = 0;
  topology::RegionPlacements placement = {};  // that its data belongs to; none: written before there was one
};
// Room for the fields of a DeltaRecord beside its delta and its request id.
inline constexpr size_t kRecordFixedBytes = 80;
struct DeltaRecord {  // logging under an epoch promises it (rule 6)
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
  BytesView request_id;  // encoded; empty: none
  BytesView delta;
  Verdict verdict = Verdict::none;
  Epoch judged = {};          // the epoch that gave the verdict
  BytesView sum_before = {};  // as in Entry

  bool weak() const { return !sum_before.empty(); }
};
struct VerdictRecord {  // a conditional write's verdict is committed, and was carried out
  PartitionId partition{};
  Dot dot;
};
struct PromiseRecord {
  PartitionId partition{};
  Epoch epoch;
};
struct KnownRecord {  // the highest synced log position heard of a node (rule 15)
  NodeNumber node{};
  uint32_t start = 0, random = 0;
  uint64_t position = 0;
};
struct ForgotRecord {  // rule 16
  NodeNumber node{};
  uint32_t start = 0;
};
// Whether a disk that this node used before its present one may come back (rule 39).
enum class EarlierDisk : uint8_t { unsaid = 0, may_return = 1, forgotten = 2 };

struct StandingRecord {
  uint8_t standing = 0;
  uint32_t forms = 0;  // that the cluster has agreed to write (forms.h); 0: the record says nothing of it
  EarlierDisk earlier_disk = EarlierDisk::unsaid;
  bool has_gap = false;
  HistoryGap gap;
};
struct PullBeginRecord {
  PartitionId partition{};
  crdt::DotSet clock;
};
// An exchange by difference begins. Older versions would take for deleted what is not in its chunks, but they
// do not know this record, and do not start.
struct DifferenceBeginRecord {
  PartitionId partition{};
  crdt::DotSet clock;
  BytesView equal;  // leaves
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
  crdt::Hlc stamp;     // of the last chunk: the highest with which anything had entered at its sender
  std::vector<std::pair<KeyView, crdt::DotSet>> journalled = {};  // the same; see Chunk
};
struct PullAbandonRecord {
  PartitionId partition{};
};
struct PullAppliedRecord {  // the next of the chunks that were kept aside
  PartitionId partition{};
};
struct RegainedRecord {  // every partition has been exchanged since the memory was lost
  std::vector<std::pair<PartitionId, uint64_t>> lost_epochs;
  uint64_t ids_forgotten_ms = 0;  // too few had kept theirs: ids made up to here may be known to nobody
};
struct StampRecord {  // what enters from now on has a higher one
  PartitionId partition{};
  crdt::Hlc stamp;
  Epoch entered = {};  // This epoch has entered (rule 12). Older versions skip the field.
};
struct ResetRecord {  // a damaged row: the partition begins again with an empty clock
  PartitionId partition{};
};
struct HintRecord {  // rule 36; the node need not hold the partition
  PartitionId of{};
  Entry entry;
  uint32_t copies = 0;
};
struct WeakRecord {  // the process with this start acknowledges writes before their commit (rule 35)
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

// Errc::version: a type or format that this version does not know. Errc::corrupt.
Result<Record> decode_record(BytesView bytes);

}  // namespace atolldb::region
