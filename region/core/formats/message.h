#pragma once
// Defines the messages between the nodes of a cluster. A frame is a header and any number of messages. The
// header applies to all its messages: it names the sending process, its synced log position, and whether it
// is a voting member. Promise, Ack, Stands and Raised are votes, which are sent only after what they report
// is synced. Rule numbers refer to docs/internals/replication.md. The encoding is in formats/peer.md.
//
// Views inside a decoded message borrow from the frame.

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/encoding/digest.h"
#include "crdt/encoding/wire.h"
#include "region/core/formats/entry.h"
#include "region/core/formats/history_gap.h"
#include "region/core/formats/protections.h"
#include "storage/interface/store.h"
#include "topology/region_placement.h"
#include "topology/revision.h"

namespace atolldb::region {

inline constexpr uint8_t kPeerProtocolVersion = 1;
// A frame of this size is sent, and the next message starts a new frame.
inline constexpr size_t kPeerFrameTargetBytes = 1u << 20;

// Lists all messages with their type numbers. The numbers are part of the wire format and are never reused.
// The numbers from 32 to 127 belong to wan/core.
#define ATOLL_PEER_MESSAGES(X)        \
  X(1, append, Append)                \
  X(2, ack, Ack)                      \
  X(3, fenced, Fenced)                \
  X(4, prepare, Prepare)              \
  X(5, promise, Promise)              \
  X(6, late, Late)                    \
  X(7, confirm, Confirm)              \
  X(8, stands, Stands)                \
  X(9, progress, Progress)            \
  X(10, hello, Hello)                 \
  X(11, position, Position)           \
  X(12, need_exchange, NeedExchange)  \
  X(13, pull, Pull)                   \
  X(14, chunk, Chunk)                 \
  X(15, forward, Forward)             \
  X(16, forward_reply, ForwardReply)  \
  X(17, refuse, Refuse)               \
  X(18, pull_gone, PullGone)          \
  X(19, relay, Relay)                 \
  X(162, hint, Hint)                  \
  X(163, hint_kept, HintKept)         \
  X(164, handoff, Handoff)            \
  X(165, handed_off, HandedOff)       \
  X(20, handover, Handover)           \
  X(21, send_again, SendAgain)        \
  X(22, progress_lost, ProgressLost)  \
  X(23, raise, Raise)                 \
  X(24, raised, Raised)               \
  X(25, offer, Offer)                 \
  X(26, ask_leaf, AskLeaf)            \
  X(27, leaf, Leaf)                   \
  X(28, configuration, Configuration) \
  X(29, hearing, Hearing)             \
  X(30, ask_horizon, AskHorizon)      \
  X(31, horizon, Horizon)             \
  X(128, revised, Revised)            \
  X(129, compare, Compare)            \
  X(190, ask_fold, AskFold)           \
  X(191, fold_answer, FoldAnswer)     \
  X(173, ask_report, AskReport)       \
  X(174, report, Report)              \
  X(185, item_wait, ItemWait)         \
  X(130, ask_scripts, AskScripts)     \
  X(131, scripts, Scripts)            \
  X(156, ask_survey, AskSurvey)       \
  X(157, survey, Survey)              \
  X(158, ask_file_vote, AskFileVote)  \
  X(159, file_voted, FileVoted)       \
  X(170, ask_hot_keys, AskHotKeys)    \
  X(171, hot_answer, HotAnswer)       \
  X(140, delivered, Delivered)        \
  X(141, ask_leaf_vote, AskLeafVote)  \
  X(142, leaf_vote, LeafVote)

enum class MessageType : uint8_t {
#define X(number, name, Message) name = number,
  ATOLL_PEER_MESSAGES(X)
#undef X
};

struct FrameHeader {
  uint32_t start = 0;
  uint32_t random = 0;
  bool vote = false;     // The sender counts in R, W and elections.
  bool joining = false;  // The sender has not chosen its incarnation number yet (rule 15).
  bool leaving = false;  // The sender is draining, so other nodes take over.
  bool full = false;     // The sender has had no room for writes for a while, so other nodes take over.
  uint64_t wall_ms = 0;
  uint64_t cluster = 0;  // a hash of the settings that must be equal on all nodes
  storage::LogPosition synced;
  // These incarnations are known to have lost the state of their node's earlier incarnations (rule 16).
  std::vector<std::pair<NodeNumber, uint32_t>> forgot;
  // The highest timestamp at which the sender has answered a session within the last second, or zero. While
  // any node reports such a timestamp, all partitions of the region get watermarks (rule 18).
  crdt::Hlc sessions;
  uint64_t revision = 0;           // the number of the topology file that the sender uses (rule 21)
  uint32_t forms = 0;              // the newest data format that the sender reads (see kForms)
  bool gives_notice = false;       // The sender was removed, and serves clients until its notice period ends.
  uint64_t large_update_rows = 0;  // see LargeUpdates
  uint64_t hint_bytes = 0;         // the size of the hints that the sender keeps as a stand-in (rule 36)
};

// Coordinators begin no sloppy write that depends on a stand-in with so many `hint_bytes`.
inline constexpr size_t kHintBytesMax = 64U << 20;

// Room for the fields of a Forward or a ForwardReply beside its request or response.
inline constexpr size_t kForwardFixedBytes = 80;

struct Append {  // rule 6
  PartitionId partition{};
  Epoch epoch;
  std::vector<Entry> entries;
  // If the only entry is a SET, and the coordinator's key was one plain string or absent, `over` says which
  // of the two. `replaced` is the digest of the overwritten row.
  enum class Over : uint8_t { unsaid = 0, nothing = 1, string = 2 };
  Over over = Over::unsaid;
  crdt::Digest replaced = {};
  // If this is not 0, the entry's delta ends before its value. The value is that of the request which the
  // receiver has forwarded under this token.
  uint64_t value_of_forward = 0;
};
struct Ack {  // Cumulatively reports the version vector entries of the actors that an Append touched.
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet dots;
  crdt::DotSet judged;  // the Append's pending conditional writes with a verdict of this epoch (rule 12)
};
struct Fenced {  // Tells the receiver that its epoch is outdated. This is only a hint, and proves nothing.
  PartitionId partition{};
  Epoch promised;
};
struct Prepare {  // rule 3
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet clock;  // the candidate's version vector; the replica sends the updates that it lacks
};
struct Promise {  // rule 4
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet clock, committed;
  crdt::Hlc stamp;  // the highest timestamp of any update that entered the partition
  // The number of the epoch in which this replica last recovered from an empty or outdated disk, or 0.
  uint64_t lost_epoch = 0;
  bool needs_exchange = false;  // `clock` covers updates that the backlog no longer has.
  Epoch entered = {};           // the highest epoch under which anything entered the partition
  // The pending conditional writes, which are not in `clock`, each with the epoch that gave its verdict.
  std::vector<std::pair<Dot, Epoch>> pending;
  uint64_t ids_forgotten_ms = 0;  // Request ids made up to this time may be missing at this replica.
};
struct Late {  // Carries repairs, and the updates that accompany a promise (rule 11).
  PartitionId partition{};
  std::vector<Entry> entries;
};
// Two rounds serve changes of the ring (rule 21), and the rounds above them serve reads. Every round but the
// first says that the epoch has entered (rule 12).
inline constexpr uint64_t kRoundOfVotes = 0, kRoundOfEntering = 1;
struct Confirm {  // rule 9
  uint64_t round = 0;
  std::vector<std::pair<PartitionId, Epoch>> epochs;
};
struct Stands {
  uint64_t round = 0;
  std::vector<std::pair<PartitionId, Epoch>> epochs;
};
struct Progress {  // Tells a replica which updates are committed, and which are no longer needed by anybody.
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet committed, confirmed;
  bool whole = true;    // If false, only the actors that changed since the last Progress are listed.
  uint64_t number = 0;  // Counts the coordinator's reports to this replica, so that a lost report is noticed.
  // The covered watermarks of other regions (rule 18), if changed, so that the next coordinator knows them.
  std::vector<std::pair<RegionId, crdt::Hlc>> covered;
  crdt::DotSet applied = {};  // Partition::applied_by_quorum()
};
struct ProgressLost {  // A Progress of this epoch was lost, so the replica asks for a complete report.
  PartitionId partition{};
  Epoch epoch;
};
struct Hello {  // Asks whether the sender's disk is current (rule 15).
  uint32_t start = 0, random = 0;
  uint32_t disk_start = 0;             // the last incarnation that the disk knows
  storage::LogPosition disk_position;  // the end of the disk's log
};
struct Position {
  uint32_t start = 0, random = 0;  // copied from the Hello that is being answered
  uint32_t known_start = 0;
  storage::LogPosition known_position;
  uint32_t highest_start = 0;
  bool running = false;  // The sender has just heard from another process of the asking node.
  crdt::Hlc marked;      // the highest watermark heard from the asker's region; its timestamps must be higher
  bool has_data = false;  // The sender is in another region, and holds updates.
  bool vouches = false;   // see OwnStart::vouches
};
struct NeedExchange {
  PartitionId partition{};
  Epoch epoch;
};
// Names updates that have long been uncommitted at the sending replica. Unless the coordinator has them all,
// it pulls the partition from that replica.
struct Offer {
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet dots;
};
struct SendAgain {  // The sender dropped some updates of this epoch, and can accept them now.
  PartitionId partition{};
  Epoch epoch;
};
struct Pull {
  PartitionId partition{};
  uint64_t id = 0;          // chosen by the node that pulls
  uint64_t scan = 0;        // 0 begins a new scan.
  uint32_t lost_start = 0;  // the puller's incarnation if its disk is empty or outdated (rule 16), or 0
  BytesView cursor;
  // With scan 0, these ask for a sync by difference. They are the puller's leaf sums and version vector.
  BytesView sums = {};
  crdt::DotSet had = {};
};
struct Chunk {
  PartitionId partition{};
  uint64_t id = 0, scan = 0;
  crdt::DotSet clock;  // the sender's version vector before the scan
  BytesView cursor, units, next;
  bool last = false;
  bool vote = false;  // The sender was a voting member when the scan began.
  Epoch promised;     // on the last chunk
  crdt::DotSet committed;
  uint64_t lost_epoch = 0;
  uint64_t ids_forgotten_ms = 0;  // Request ids made up to this time may be missing from `request_ids`.
  std::vector<std::pair<BytesView, BytesView>> request_ids;
  std::vector<Entry> entries;  // deltas that entered at the sender while it scanned
  Epoch entered = {};          // as in Promise; on the last chunk
  crdt::Hlc stamp;             // the highest timestamp that had entered; on the last chunk, inside a region
  std::vector<std::pair<KeyView, crdt::DotSet>> journalled = {};  // sent like `stamp`; see journalled.h
  // In a sync by difference, these leaves are equal at both nodes, so the sync leaves them out.
  BytesView equal = {};
};
struct PullGone {  // The sender does not know the scan, or no longer does, so the puller must begin again.
  PartitionId partition{};
  uint64_t id = 0;
};
struct AskLeaf {  // The sender lacks rows in this leaf of its hash tree, and asks for the receiver's rows.
  PartitionId partition{};
  uint32_t leaf = 0;
};
struct Leaf {
  PartitionId partition{};
  uint32_t leaf = 0;
  crdt::DotSet clock;
  bool whole = false;  // `rows` has all of the leaf's rows that `clock` covers.
  std::vector<std::pair<BytesView, BytesView>> rows;
};
// The trouble that a node has with another node of its region, mildest first.
enum class Trouble : uint8_t {
  shaky = 0,   // The other node fell silent recently.
  apart = 1,   // The other node says that it does not hear the sender.
  silent = 2,  // Nothing arrives from the other node.
};
struct Hearing {  // The sender works with all nodes that this message does not name (rule 20).
  std::vector<std::pair<NodeNumber, Trouble>> troubles;
  BytesView padding = {};  // Tests whether large frames reach a shaky node, too.
  friend bool operator==(const Hearing&, const Hearing&) = default;
};
struct Forward {
  uint64_t token = 0;
  BytesView request;         // one frame of request_codec.h with one request
  uint64_t refused = 0;      // the highest token that the sender knows to have been sent back
  bool nobody_else = false;  // The sender hears no other replica of the partition.
  bool weak = false;         // The write does not need a quorum (rules 35 and 36).
  Epoch promised = {};       // with a read: the sender's synced promise when it forwarded the read (rule 37)
};
struct ForwardReply {
  uint64_t token = 0;
  BytesView response;
};
struct Hint {  // Asks a stand-in to keep this update for the partition's replicas (rule 36).
  PartitionId partition{};
  BytesView delta;
  uint32_t copies = 0;  // the W of the hinted write
};
struct HintKept {
  PartitionId partition{};
  Dot dot;
  bool kept = false;  // true: the hint is synced; false: the sender has no room for it
};
struct Handoff {  // from a node with hints to the partition's coordinator
  PartitionId partition{};
  std::vector<Entry> entries;  // hints that the coordinator lacks
  crdt::DotSet dots;           // the dots of all hints, unless the message has entries
  uint32_t copies = 0;
};
struct HandedOff {
  PartitionId partition{};
  crdt::DotSet done, lacks;  // hints that are committed, and hints that the coordinator does not have
};
struct Raise {  // Updates that enter the partition from now on get timestamps above `stamp` (rule 18).
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
};
struct Raised {  // Confirms that the replica has logged the Raise.
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
};
// Baselines of deleted totals wait for a horizon (horizons.h). Another region's coordinator asks which
// updates the actors of the receiver's region have issued without having seen `seen`.
struct AskHorizon {
  PartitionId partition{};
  crdt::DotSet seen;
};
struct Horizon {  // Every update issued from now on is in `issued`, or has seen all of `seen`.
  PartitionId partition{};
  crdt::DotSet seen, issued;
  // `issued` has all surviving updates of the regions that were given up in this revision or earlier (rule
  // 30).
  uint64_t revision = 0;
};
// A coordinator asks whether anything at the receiver stands in the way of these floors (rule 38).
struct AskFold {
  PartitionId partition{};
  uint64_t round = 0;
  Epoch epoch;
  uint64_t revision = 0;
  crdt::DotSet floors;
  uint64_t issued = 0;  // the hash of the dots that the coordinator has beneath the floors
};

// What keeps a node from agreeing to a fold. The numbers are sent, and never reused.
enum class FoldObstacle : uint8_t {
  none = 0,
  silent = 1,      // The node does not answer.
  older = 2,       // The node runs a program that cannot read floors.
  recovering = 3,  // The node has no vote, or repairs the partition.
  topology = 4,    // A topology change is in progress.
  lost_disk = 5,   // An earlier disk of the node may come back.
  hints = 6,       // The node keeps hints beneath the floors.
  behind = 7,      // The node has other updates beneath the floors, or has missed an incarnation or an epoch.
};

struct FoldAnswer {
  PartitionId partition{};
  uint64_t round = 0;
  FoldObstacle obstacle = FoldObstacle::none;
};

struct Handover {  // Asks the receiver to take over, as this epoch neither serves nor has requests in flight.
  PartitionId partition{};
  Epoch epoch;
};
// Carries the sender's topology file to a node that uses an earlier file (rule 21).
struct Revised {
  topology::Revision revision;
};
// A steward asks the nodes of its region for their state (rule 33).
struct AskSurvey {
  uint64_t asked = 0;  // the steward's monotonic time, by which it knows the age of an answer
};
struct Survey {
  uint64_t asked = 0;
  uint64_t revision = 0;
  bool votes = false;
  std::vector<NodeNumber> overdue;   // The sender has missed these nodes for its `out_after_s`.
  std::vector<NodeNumber> back;      // These nodes are out of the ring, but have been heard for a while.
  std::vector<PartitionId> arrived;  // The sender leads these, and they have ended the change of `revision`.
  uint32_t partitions = 0;
  uint64_t data_bytes = 0;
  uint64_t free_bytes = 0;    // UINT64_MAX: unknown
  bool has_proposal = false;  // The sender has accepted a steward's next revision.
};
// A steward's ballot for the next revision, and a node's vote (rule 22), as file_vote.h encodes them.
struct AskFileVote {
  BytesView ballot;
};
struct FileVoted {
  BytesView vote;
};
// Asks any node of the cluster for a report, for the console (cluster_reports.h).
struct AskReport {
  uint64_t token = 0;
  bool of_key = false;  // The report is to describe `key`, and not the node.
  Key key;
};
struct Report {
  uint64_t token = 0;
  BytesView json;
};
// Lets replicas with the same version vector compare their rows (comparisons.h).
struct PartitionSum {
  PartitionId partition{};
  uint64_t clock = 0, digest = 0;  // the hash of the version vector; the lower half of the digest
  bool leads = false;              // the sender is the partition's coordinator in its region
};
struct Compare {
  std::vector<PartitionSum> sums;
};
// Answers a sum whose version vector differs. No stream is going to bring these updates (clock_gaps.h).
struct Delivered {
  PartitionId partition{};
  crdt::DotSet dots;
};
// Asks for all leaf digests. Only replicas with this version vector hash answer (leaf_votes.h).
struct AskLeafVote {
  PartitionId partition{};
  uint64_t clock = 0;
};
struct LeafVote {
  PartitionId partition{};
  uint64_t clock = 0;
  BytesView digests;  // crdt::LeafSums
};
// A blocked client's wait for one key (rule 43). The client's node sends all steps but `ready`.
struct ItemWait {
  enum class Step : uint8_t {
    waits = 0,     // The wait begins, or goes on.
    ended = 1,     // The client waits no longer.
    ready = 2,     // The key has an item for this client.
    declined = 3,  // The client had gone when `ready` arrived, so the item is for the next client.
  };
  Step step = Step::waits;
  Key key;
  uint64_t connection = 0, since_us = 0;
  bool for_sorted_set = false;
};
// Asks the other nodes of the region for script sources (script_lookups.h).
struct AskScripts {
  uint64_t token = 0;
  std::vector<Bytes> digests;  // the digests of the wanted sources; empty means "forget all sources"
};
struct Scripts {
  uint64_t token = 0;
  std::vector<std::pair<BytesView, BytesView>> texts;  // pairs of digest and source
};
// Asks another node of the region which keys its clients use most (hot_survey.h).
struct AskHotKeys {
  uint64_t token = 0;
};
struct HotAnswer {
  uint64_t token = 0;
  BytesView report;  // an encoded HotReport
};
struct Refuse {  // The receiver's node number now belongs to the process with this incarnation and `random`.
  uint32_t start = 0;
  uint32_t random = 0;  // 0 if not given
};

// Describes what the sender's process runs with. It is sent to joining nodes, and regularly to all nodes.
struct Configuration {
  uint64_t file = 0;  // Topology::file_hash()
  Bytes version;      // the program's version
  topology::RegionPlacements placement;
  uint32_t forms = 0;   // the newest data format that the sender reads (see kForms)
  uint32_t common = 0;  // the format that all nodes read, as far as the sender knows
  HistoryGap gap;       // the history gap of the sender's region
  DeclaredProtection protection = {};
};

// Messages of these types belong to wan/core; region/core hands them over unread.
inline constexpr uint8_t kWanTypesFrom = 32, kWanTypesEnd = 128;

// A message for the partition's coordinator that another region's node sent to the wrong node of this region.
struct Relay {
  PartitionId partition{};
  NodeNumber origin{};
  BytesView message;
};

class MessageHandler {
 public:
  virtual ~MessageHandler() = default;
#define X(number, name, Message) \
  virtual void on(const Message&) {}
  ATOLL_PEER_MESSAGES(X)
#undef X
  virtual void on_wan(BytesView /*encoded message*/) {}
};

// Appends the encoded message to `out`.
#define X(number, name, Message) void encode(const Message& message, Bytes& out);
ATOLL_PEER_MESSAGES(X)
#undef X

// Returns the beginning of a frame. The frame's messages follow the header.
Bytes encode_header(const FrameHeader& header);
// Fails with Errc::version for another protocol version (naming both), and Errc::corrupt for a bad frame.
Result<FrameHeader> decode_header(BytesView& frame);
// Passes each message in the rest of a frame to `handler`, in order. At a broken message, returns
// Errc::corrupt after handling the earlier messages. Types that this version does not know are skipped.
Status dispatch(BytesView messages, MessageHandler& handler);
// Dispatches messages until they add up to `bytes`, and removes them from the front of `messages`.
Status dispatch_some(BytesView& messages, size_t bytes, MessageHandler& handler);

}  // namespace atolldb::region
