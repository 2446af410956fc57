#pragma once
// Defines the messages of region/core/repair: anti-entropy syncs, hints, folds and comparisons of replicas.
// message.h gives them their type numbers.

#include <cstdint>
#include <utility>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/encoding/digest.h"
#include "region/core/formats/entry.h"
#include "region/core/formats/history_gap.h"
#include "region/core/formats/moved_key.h"

namespace atolldb::region {

struct NeedExchange {
  PartitionId partition{};
  Epoch epoch;
  void fields(auto& io) { io(partition, epoch); }
};
// Names updates that have long been uncommitted at the sending replica. Unless the coordinator has them all,
// it pulls the partition from that replica.
struct Offer {
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet dots;
  void fields(auto& io) { io(partition, epoch, dots); }
};
// A coordinator asks a follower for its SyncState (rule 51). Unless `lacks` is empty, the follower first
// begins to pull those updates from `source`.
struct AskSync {
  PartitionId partition{};
  Epoch epoch;
  NodeNumber source{};
  crdt::DotSet lacks = {};
  void fields(auto& io) { io(partition, epoch, source, lacks); }
};
struct SyncState {
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet clock;
  bool is_busy = false;  // A sync of the partition is queued, or is being received or merged.
  uint64_t chunks = 0;   // This grows whenever the sender receives or merges a chunk of any partition.
  void fields(auto& io) { io(partition, epoch, clock, is_busy, chunks); }
};
struct SendAgain {  // The sender dropped some updates of this epoch, and can accept them now.
  PartitionId partition{};
  Epoch epoch;
  void fields(auto& io) { io(partition, epoch); }
};
enum class PullKind : uint8_t {
  ordinary = 0,
  refresh = 1,  // The puller wants the sync only if the sender's backlog has all that it lacks (rule 114).
  resume = 2,   // The puller has stored the chunks of an earlier scan up to the cursor (rule 115).
};
// Describes the stored chunks of the sync that a pull resumes.
struct StoredSync {
  crdt::DotSet clock;             // the version vector from before the first scan
  Bytes equal;                    // the Merkle leaves that the sync leaves out
  crdt::DotSet awaited, reached;  // See ResumePoint.
  crdt::DotSet known;             // The puller needs no deltas of these updates.
  uint32_t unanswered = 0;        // The puller has asked this often in vain.
  void fields(auto& io) { io(clock, equal, awaited, reached, known, unanswered); }
};
struct Pull {
  PartitionId partition{};
  uint64_t id = 0;          // chosen by the node that pulls
  uint64_t scan = 0;        // 0 begins a new scan.
  uint32_t lost_start = 0;  // the puller's incarnation if its disk is empty or outdated (rule 16), or 0
  BytesView cursor;
  // With scan 0, the puller's Merkle leaf digests and version vector ask for only the rows that differ.
  BytesView sums = {};
  crdt::DotSet had = {};
  // A credit asks for a streamed sync (rule 94). The sender may be this many chunks ahead of the receiver.
  uint32_t credit = 0;
  uint64_t taken = 0;        // This is the serial number of the last chunk that the receiver has stored.
  bool is_repeated = false;  // The receiver has waited in vain for the chunk at `cursor`.
  PullKind kind = PullKind::ordinary;
  StoredSync stored = {};
  void fields(auto& io) {
    io(partition, id, scan, lost_start, cursor);
    const bool with_kind = kind != PullKind::ordinary, with_credit = with_kind || credit > 0;
    io.behind(with_credit || !sums.empty(), sums, had);
    io.behind(with_credit, credit, taken, is_repeated);
    io.behind(with_kind, kind, stored);
  }
};
struct Chunk {
  PartitionId partition{};
  uint64_t id = 0, scan = 0;
  crdt::DotSet clock;  // the sender's version vector before the scan
  BytesView cursor, units, next;
  bool last = false;
  bool vote = false;  // The sender was a voting member when the scan began.
  Epoch promised;     // the sender's promised epoch; only on the last chunk
  crdt::DotSet committed;
  uint64_t lost_epoch = 0;
  uint64_t ids_forgotten_ms = 0;  // Request ids made up to this time may be missing from `request_ids`.
  std::vector<std::pair<BytesView, BytesView>> request_ids;
  std::vector<Entry> entries;  // updates that the sender has merged during the scan
  // The next three fields are set only on a sync's last chunk inside a region. `entered` is as in Promise.
  Epoch entered = {};
  crdt::Hlc stamp;  // the highest timestamp that the sender knows for the partition
  // For each key, these are the updates that must be applied before the key's next update (journalled.h).
  std::vector<std::pair<KeyView, crdt::DotSet>> journalled = {};
  // These Merkle leaves are equal at both nodes, so a sync that sends only differences leaves them out.
  BytesView equal = {};
  uint64_t serial = 0;  // A streamed sync numbers its chunks from 1, in the order in which they are read.
  // For a recovering node of another region, `clock` covers this watermark of that region (rule 18).
  crdt::Hlc covered = {};
  uint64_t bytes_left = 0;  // This estimates the size of all later chunks.
  bool is_resumable = false;
  crdt::DotSet awaited = {};              // See ResumePoint.
  std::vector<MovedKey> moved_keys = {};  // Only the last chunk has these.
  void fields(auto& io) {
    io(partition, id, scan, clock, cursor, units, next, last, vote, promised, committed, lost_epoch,
       ids_forgotten_ms, request_ids, entries);
    const bool with_size = bytes_left > 0 || is_resumable || !moved_keys.empty(),
               with_covered = with_size || covered != crdt::Hlc{};
    const bool with_serial = serial > 0 || with_covered;
    const bool with_equal = with_serial || !equal.empty(),
               with_journalled = with_equal || !journalled.empty(),
               with_stamp = with_journalled || stamp != crdt::Hlc{};
    io.behind(with_stamp || entered.number != 0, entered);
    io.behind(with_stamp, stamp);
    io.behind(with_journalled, journalled);
    io.behind(with_equal, equal);
    io.behind(with_serial, serial);
    io.behind(with_covered, covered);
    io.behind(with_size, bytes_left, is_resumable, awaited);
    io.behind(!moved_keys.empty(), moved_keys);
  }
};
// Carries bytes of an encoded Chunk to another region (rule 94). An empty part only asks for a ChunkAck.
struct ChunkPart {
  uint64_t stream = 0;
  uint64_t round = 0;  // This grows whenever the sender returns to a gap.
  uint64_t offset = 0;
  bool ends_chunk = false;
  BytesView bytes;
  void fields(auto& io) { io(stream, round, offset, ends_chunk, bytes); }
};
struct ChunkAck {
  uint64_t stream = 0, round = 0;
  uint64_t received = 0, grant = 0;  // The sender may send `grant` bytes beyond the offset `received`.
  bool has_gap = false;              // A part has begun beyond `received`.
  uint32_t arrived_ms = 0;  // when the last of those bytes has arrived, by the receiver's monotonic clock
  uint32_t stall_ms = 0;    // The receiver's event loop has recently been this late.
  void fields(auto& io) { io(stream, round, received, grant, has_gap, arrived_ms, stall_ms); }
};
// Asks a replica of the same region whether it has fetched the partition from other regions (rule 95).
struct AskFetch {
  PartitionId partition{};
  uint32_t process = 0;  // This is the random number of the asker's incarnation, which the reply repeats.
  void fields(auto& io) { io(partition, process); }
};
struct FetchState {
  PartitionId partition{};
  uint32_t process = 0;
  bool is_fetching = false;
  uint64_t progress = 0;  // This grows whenever any sync of the sender makes progress.
  // Once the asker has the updates of `clock`, it needs no sync of its own with the nodes in `sources`.
  crdt::DotSet clock = {};
  std::vector<NodeNumber> sources = {};
  crdt::Hlc covered = {};  // This is the highest Chunk::covered of the sources.
  void fields(auto& io) {
    io(partition, process, is_fetching, progress, clock, sources);
    io.behind(covered != crdt::Hlc{}, covered);
  }
};
// The sender does not know the scan, or no longer does, so the puller must ask for another scan.
struct PullGone {
  enum class Why : uint8_t {
    unsaid = 0,       // The puller may try to resume the sync.
    log_lost = 1,     // The sender's log lacks updates that the sync needs.
    unresumable = 2,  // The sender's rows do not fit the stored chunks.
  };
  PartitionId partition{};
  uint64_t id = 0;
  Why why = Why::unsaid;
  uint64_t log_bytes_needed =
      0;  // With `log_lost`, this much log would have sufficed, or 0 if that is unknown.
  void fields(auto& io) {
    io(partition, id);
    io.behind(why != Why::unsaid, why, log_bytes_needed);
  }
};
// Asks the receiver to hold its log for the updates that the sender's syncs will not bring (rule 113). Each
// partition has the version vector that the sender will have. The message replaces all earlier ones, unless
// it is an addition.
struct SyncNeeds {
  std::vector<std::pair<PartitionId, crdt::DotSet>> partitions;
  bool is_addition = false;
  void fields(auto& io) { io(partitions, is_addition); }
};
struct AskLeaf {  // The sender lacks rows in this leaf of its hash tree, and asks for the receiver's rows.
  PartitionId partition{};
  uint32_t leaf = 0;
  void fields(auto& io) { io(partition, leaf); }
};
struct Leaf {
  PartitionId partition{};
  uint32_t leaf = 0;
  crdt::DotSet clock;
  bool whole = false;  // `rows` has all of the leaf's rows that `clock` covers.
  std::vector<std::pair<BytesView, BytesView>> rows;
  void fields(auto& io) { io(partition, leaf, clock, whole, rows); }
};

struct Hint {  // Asks a stand-in to keep this update for the partition's replicas (rule 36).
  PartitionId partition{};
  BytesView delta;
  uint32_t copies = 0;  // the W of the hinted write
  void fields(auto& io) { io(partition, delta, copies); }
};
struct HintKept {
  PartitionId partition{};
  Dot dot;
  bool kept = false;  // true: the hint is synced; false: the sender has no room for it
  void fields(auto& io) { io(partition, dot, kept); }
};
struct Handoff {  // A node that keeps hints offers or delivers them to the partition's coordinator.
  PartitionId partition{};
  std::vector<Entry> entries;  // hints that the coordinator lacks
  crdt::DotSet dots;           // the dots of all hints, unless the message has entries
  uint32_t copies = 0;
  void fields(auto& io) { io(partition, entries, dots, copies); }
};
struct HandedOff {
  PartitionId partition{};
  crdt::DotSet done, lacks;  // hints that are committed, and hints that the coordinator does not have
  void fields(auto& io) { io(partition, done, lacks); }
};

// A coordinator asks whether it may compact the version vector (a fold, rule 38). Each of `floors` is one
// entry that would replace the entries of a node's finished incarnations.
struct AskFold {
  PartitionId partition{};
  uint64_t round = 0;
  Epoch epoch;
  uint64_t revision = 0;
  crdt::DotSet floors;
  uint64_t issued = 0;  // the hash of the coordinator's dots of those incarnations
  void fields(auto& io) { io(partition, round, epoch, revision, floors, issued); }
};

// Says why a node does not agree to an AskFold. The numbers are part of the wire format, and never reused.
enum class FoldObstacle : uint8_t {
  none = 0,
  silent = 1,      // The node does not answer.
  older = 2,       // Some node may run a program that cannot read compacted version vectors.
  recovering = 3,  // The node is not a voting member, or is repairing a damaged partition.
  topology = 4,    // A topology change is in progress.
  lost_disk = 5,   // An earlier disk of the node may come back.
  hints = 6,       // The node keeps hints of the partition, or earlier updates are still uncommitted.
  behind = 7,      // The node's updates differ, or it has missed an incarnation or an epoch.
};

struct FoldAnswer {
  PartitionId partition{};
  uint64_t round = 0;
  FoldObstacle obstacle = FoldObstacle::none;
  void fields(auto& io) { io(partition, round, obstacle); }
};

// Lets replicas with the same version vector compare their rows (comparisons.h).
struct PartitionSum {
  PartitionId partition{};
  uint64_t clock = 0, digest = 0;  // the hash of the version vector; the lower half of the digest
  bool leads = false;              // the sender is the partition's coordinator in its region
  void fields(auto& io) {
    io(partition, clock, digest);
    io.behind(leads, leads);
  }
};
struct Compare {
  std::vector<PartitionSum> sums;
  void fields(auto& io) { io(sums); }
};
// Answers a Compare that shows another version vector. The receiver should have these updates already, and
// replication will not send them again (clock_gaps.h).
struct Delivered {
  PartitionId partition{};
  crdt::DotSet dots;
  void fields(auto& io) { io(partition, dots); }
};
// Asks for the digests of all Merkle leaves. Only replicas with this version vector answer (leaf_votes.h).
struct AskLeafVote {
  PartitionId partition{};
  uint64_t clock = 0;
  void fields(auto& io) { io(partition, clock); }
};
struct LeafVote {
  PartitionId partition{};
  uint64_t clock = 0;
  BytesView digests;  // the digest of each Merkle leaf (crdt::LeafSums)
  void fields(auto& io) { io(partition, clock, digests); }
};

}  // namespace atolldb::region
