#pragma once
// What the nodes of a cluster say to each other. A frame is a header and any number of messages; the header
// speaks for all of them: whose process this is, how far its log is synced, whether it has a vote. Votes are
// Promise, Ack, Stands and Raised: a frame holds them only once what they say is synced. Rules are numbered
// as in docs/internals/replication.md; bytes in docs/internals/formats/peer.md.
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
inline constexpr size_t kPeerFrameTargetBytes =
    1u << 20;  // a full frame goes out; the next message starts a new one

// All messages with their types. Persistent on the wire: numbers are never reused, and those from 32 to 127
// belong to wan/core.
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
  bool vote = false;     // counts in R, W and epochs
  bool joining = false;  // has not settled on its start yet (rule 15)
  bool leaving = false;  // is draining: others take over
  bool full = false;     // has had no room for writes for a while: others take over
  uint64_t wall_ms = 0;
  uint64_t cluster = 0;  // hash of what must be equal on all nodes
  storage::LogPosition synced;
  std::vector<std::pair<NodeNumber, uint32_t>>
      forgot;  // starts known to have lost what came before them (rule 16)
  // The highest stamp that the sender has answered a session at within the last second; none: it has not
  // answered any. While somebody has, all partitions of the region are marked (rule 18).
  crdt::Hlc sessions;
  uint64_t revision = 0;           // the number of the file that the sender goes by (rule 21)
  uint32_t forms = 0;              // of stored data, that it reads: see kForms
  bool gives_notice = false;       // it was removed, and serves its clients until its notice period ends
  uint64_t large_update_rows = 0;  // see LargeUpdates
  uint64_t hint_bytes = 0;         // of the hints that the sender keeps as a stand-in (rule 36)
};

// Coordinators begin no sloppy write that depends on a stand-in with so many `hint_bytes`.
inline constexpr size_t kHintBytesMax = 64U << 20;

// Room for the fields of a Forward or a ForwardReply beside its request or response.
inline constexpr size_t kForwardFixedBytes = 80;

struct Append {  // rule 6
  PartitionId partition{};
  Epoch epoch;
  std::vector<Entry> entries;
  // Where its one entry is a SET of a key that was one plain string, or nothing, at its coordinator: which of
  // both, and the digest of the row that was there.
  enum class Over : uint8_t { unsaid = 0, nothing = 1, string = 2 };
  Over over = Over::unsaid;
  crdt::Digest replaced = {};
  // If this is not 0, the entry's delta ends before its value. The value is that of the request which the
  // receiver has forwarded under this token.
  uint64_t value_of_forward = 0;
};
struct Ack {  // the clock's entries of the actors that an append touched; cumulative
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet dots;
  crdt::DotSet judged;  // conditional writes of the append that wait, with a verdict of this epoch (rule 12)
};
struct Fenced {  // a hint to one who works under an epoch that has passed; proves nothing
  PartitionId partition{};
  Epoch promised;
};
struct Prepare {  // rule 3
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet clock;  // of the candidate: what it lacks is sent along
};
struct Promise {  // rule 4
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet clock, committed;
  crdt::Hlc stamp;  // the highest with which anything entered the partition
  uint64_t lost_epoch =
      0;  // number of the epoch under which this replica last regained its memory; 0: never lost it
  bool needs_exchange = false;  // the clock holds what the outbox no longer has
  Epoch entered = {};           // the highest under which anything entered the partition
  std::vector<std::pair<Dot, Epoch>>
      pending;  // conditional writes that wait, and are not in the clock: who gave their verdicts
  uint64_t ids_forgotten_ms = 0;  // request ids made up to here may be missing at this replica
};
struct Late {  // rule 11: what a promise brings, and repairs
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
struct Progress {  // the coordinator tells replicas what is committed, and what nobody needs any more
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet committed, confirmed;
  bool whole = true;    // false: only actors of which something changed since the last one
  uint64_t number = 0;  // of this coordinator to this replica: one that is missing is noticed
  // What is committed here of other regions' (rule 18), where that has changed: a next coordinator knows it.
  std::vector<std::pair<RegionId, crdt::Hlc>> covered;
  crdt::DotSet applied = {};  // Partition::applied_by_quorum()
};
struct ProgressLost {  // a Progress under this epoch is missing here: say everything
  PartitionId partition{};
  Epoch epoch;
};
struct Hello {  // rule 15: is this disk my latest?
  uint32_t start = 0, random = 0;
  uint32_t disk_start = 0;             // the last start that the disk knows
  storage::LogPosition disk_position;  // and how far its log went
};
struct Position {
  uint32_t start = 0, random = 0;  // of the hello that is answered
  uint32_t known_start = 0;
  storage::LogPosition known_position;
  uint32_t highest_start = 0;
  bool running = false;   // another process of this node was heard of just now
  crdt::Hlc marked;       // the highest marker of its region that was heard: it issues stamps above that
  bool has_data = false;  // the sender is of another region, and holds updates
  bool vouches = false;   // see OwnStart::vouches
};
struct NeedExchange {
  PartitionId partition{};
  Epoch epoch;
};
struct Offer {  // from a replica, where these have long been uncommitted: unless its coordinator has them
                // all, it is to pull the partition from there
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet dots;
};
struct SendAgain {  // some of what was sent under this epoch was dropped, and would be taken now
  PartitionId partition{};
  Epoch epoch;
};
struct Pull {
  PartitionId partition{};
  uint64_t id = 0;          // chosen by the receiver
  uint64_t scan = 0;        // 0: begin one
  uint32_t lost_start = 0;  // not 0: the puller's start, which has lost its memory (rule 16)
  BytesView cursor;
  // With scan 0, to exchange by difference: sums over what the puller has in its leaves, and its clock.
  BytesView sums = {};
  crdt::DotSet had = {};
};
struct Chunk {
  PartitionId partition{};
  uint64_t id = 0, scan = 0;
  crdt::DotSet clock;  // of the sender, before the scan
  BytesView cursor, units, next;
  bool last = false;
  bool vote = false;  // the sender had one when the scan began
  Epoch promised;     // on the last chunk
  crdt::DotSet committed;
  uint64_t lost_epoch = 0;
  uint64_t ids_forgotten_ms = 0;  // ids made up to here may be missing in the list
  std::vector<std::pair<BytesView, BytesView>> request_ids;
  std::vector<Entry> entries;  // deltas that entered at the sender while it scanned
  Epoch entered = {};          // as in Promise; on the last chunk
  crdt::Hlc stamp;  // on the last chunk, inside a region: the highest with which anything had entered
  std::vector<std::pair<KeyView, crdt::DotSet>> journalled = {};  // the same: by key, see journalled.h
  // By difference: leaves that are as the puller has them. The exchange does not speak of them.
  BytesView equal = {};
};
struct PullGone {  // the scan is not known (any more): begin again
  PartitionId partition{};
  uint64_t id = 0;
};
struct AskLeaf {  // rows are missing in this leaf of my hash tree: which do you have?
  PartitionId partition{};
  uint32_t leaf = 0;
};
struct Leaf {
  PartitionId partition{};
  uint32_t leaf = 0;
  crdt::DotSet clock;
  bool whole = false;  // the rows are all that this clock speaks of there
  std::vector<std::pair<BytesView, BytesView>> rows;
};
// The trouble that a node has with another one of its region, mildest first.
enum class Trouble : uint8_t {
  shaky = 0,   // it had fallen silent, not long ago
  apart = 1,   // it says that it does not hear the sender
  silent = 2,  // nothing comes from it
};
struct Hearing {  // rule 20; whom this does not name the sender works with
  std::vector<std::pair<NodeNumber, Trouble>> troubles;
  BytesView padding = {};  // to a shaky node: whether large frames get through, too
  friend bool operator==(const Hearing&, const Hearing&) = default;
};
struct Forward {
  uint64_t token = 0;
  BytesView request;         // one frame of request_codec.h with one request
  uint64_t refused = 0;      // the highest token of which the sender has heard that it was sent back
  bool nobody_else = false;  // the sender hears of no other replica of the partition
  bool weak = false;         // the write does not need a quorum (rules 35 and 36)
  Epoch promised = {};       // with a read: the sender's synced promise when it forwarded the read (rule 37)
};
struct ForwardReply {
  uint64_t token = 0;
  BytesView response;
};
struct Hint {  // rule 36: keep this update for the partition's replicas
  PartitionId partition{};
  BytesView delta;
  uint32_t copies = 0;  // the W of its write
};
struct HintKept {
  PartitionId partition{};
  Dot dot;
  bool kept = false;  // true: the hint is synced; false: the sender has no room for it
};
struct Handoff {  // from a node with hints to the partition's coordinator
  PartitionId partition{};
  std::vector<Entry> entries;  // hints that the coordinator lacks
  crdt::DotSet dots;           // of all hints, unless the message has entries
  uint32_t copies = 0;
};
struct HandedOff {
  PartitionId partition{};
  crdt::DotSet done, lacks;  // hints that are committed, and hints that the coordinator does not have
};
struct Raise {  // what enters this partition from now on has a stamp above this one (rule 18)
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
};
struct Raised {  // that is in this replica's log
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
};
// Baselines of deleted totals wait for a horizon (horizons.h). From another region's coordinator: what have
// your actors issued without having seen this?
struct AskHorizon {
  PartitionId partition{};
  crdt::DotSet seen;
};
struct Horizon {  // of what is issued from now on, all that `issued` lacks has seen all of `seen`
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
  behind = 7,      // The node has other updates beneath the floors, or has not heard of a start or an epoch.
};

struct FoldAnswer {
  PartitionId partition{};
  uint64_t round = 0;
  FoldObstacle obstacle = FoldObstacle::none;
};

struct Handover {  // nobody serves under this epoch or has anything in work: take the partition over
  PartitionId partition{};
  Epoch epoch;
};
// The topology file that the sender goes by, for who goes by an earlier one (rule 21).
struct Revised {
  topology::Revision revision;
};
// A steward asks the nodes of its region how they are (rule 33).
struct AskSurvey {
  uint64_t asked = 0;  // the steward's monotonic time, by which it knows the age of an answer
};
struct Survey {
  uint64_t asked = 0;
  uint64_t revision = 0;
  bool votes = false;
  std::vector<NodeNumber> overdue;   // The sender has missed these for its `out_after_s`.
  std::vector<NodeNumber> back;      // These are out of the ring, and the sender has heard them for a while.
  std::vector<PartitionId> arrived;  // It coordinates these, and they have ended the change of `revision`.
  uint32_t partitions = 0;
  uint64_t data_bytes = 0;
  uint64_t free_bytes = 0;    // UINT64_MAX: unknown
  bool has_proposal = false;  // It has accepted a steward's next revision.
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
// Of replicas with the same clock (comparisons.h).
struct PartitionSum {
  PartitionId partition{};
  uint64_t clock = 0, digest = 0;  // hash of the clock; the lower half of the digest
  bool leads = false;              // the sender is the partition's coordinator in its region
};
struct Compare {
  std::vector<PartitionSum> sums;
};
// Answers a sum with another clock: nobody is going to send these updates to the receiver (clock_gaps.h).
struct Delivered {
  PartitionId partition{};
  crdt::DotSet dots;
};
// Asks for the digests of all leaves. Only a replica whose clock has this hash answers (leaf_votes.h).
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
    declined = 3,  // The client had gone when `ready` arrived, so the item is for the next one.
  };
  Step step = Step::waits;
  Key key;
  uint64_t connection = 0, since_us = 0;
  bool for_sorted_set = false;
};
// To the other nodes of the region (script_lookups.h).
struct AskScripts {
  uint64_t token = 0;
  std::vector<Bytes> digests;  // whose texts are wanted; none: forget all texts
};
struct Scripts {
  uint64_t token = 0;
  std::vector<std::pair<BytesView, BytesView>> texts;  // by digest
};
// Asks another node of the region which keys its clients use most (hot_survey.h).
struct AskHotKeys {
  uint64_t token = 0;
};
struct HotAnswer {
  uint64_t token = 0;
  BytesView report;  // an encoded HotReport
};
struct Refuse {  // this node number belongs to the process with this start and this random part now
  uint32_t start = 0;
  uint32_t random = 0;  // 0: not said
};

// With what the sender's process runs: to who joins, and now and then to all.
struct Configuration {
  uint64_t file = 0;  // Topology::file_hash()
  Bytes version;      // of the program
  topology::RegionPlacements placement;
  uint32_t forms = 0;   // of stored data, that it reads: see kForms
  uint32_t common = 0;  // that all nodes read, as far as it knows
  HistoryGap gap;       // of its region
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

// One message as bytes, appended to `out`.
#define X(number, name, Message) void encode(const Message& message, Bytes& out);
ATOLL_PEER_MESSAGES(X)
#undef X

// The beginning of a frame. Its messages follow.
Bytes encode_header(const FrameHeader& header);
// Errc::version: spoken by another version (the message names both). Errc::corrupt: not a frame.
Result<FrameHeader> decode_header(BytesView& frame);
// Hands over every message of what is left of a frame, in order; those before a broken one have been handled
// when Errc::corrupt comes back. Types that this version does not know are skipped.
Status dispatch(BytesView messages, MessageHandler& handler);
// Dispatches the first messages, until they have `bytes` together, and removes them from `messages`.
Status dispatch_some(BytesView& messages, size_t bytes, MessageHandler& handler);

}  // namespace atolldb::region
