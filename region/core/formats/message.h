#pragma once
// Defines the messages between the nodes of a cluster. A frame is a header and any number of messages. The
// header applies to all its messages: it names the sending process, its synced log position, and whether it
// is a voting member. Promise, Ack, StreamAck, Stands, Raised and RaisedAll are votes, which are sent only
// after what they report is synced. Rule numbers refer to docs/internals/replication.md. The encoding is in
// formats/peer.md, and topology/peer_messages.def lists the messages.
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
#include "region/core/formats/barrier_messages.h"
#include "region/core/formats/clock_report.h"
#include "region/core/formats/entry.h"
#include "region/core/formats/protections.h"
#include "region/core/formats/repair_messages.h"
#include "region/core/formats/stream_messages.h"
#include "region/core/formats/watermark_messages.h"
#include "region/request/health.h"
#include "storage/interface/store.h"
#include "topology/region_placement.h"
#include "topology/revision.h"
#include "topology/sentinel_map.h"

namespace atolldb::region {

inline constexpr uint8_t kPeerProtocolVersion = 1;
// Once a frame has reached this size, it is sent, and the next message starts a new frame.
inline constexpr size_t kPeerFrameTargetBytes = 1u << 20;

enum class MessageType : uint8_t {
#define ATOLL_CORE_MESSAGE(number, name, Message, ...) name = (number),
#include "topology/peer_messages.def"
};

struct FrameHeader {
  uint32_t start = 0;
  uint32_t random = 0;
  bool vote = false;       // The sender is a voting member: it counts toward quorums and elections.
  bool joining = false;    // The sender has not chosen its incarnation number yet (rule 15).
  bool leaving = false;    // The sender is draining, so other nodes take over.
  bool full = false;       // The sender has had no room for writes for a while, so other nodes take over.
  bool disk_full = false;  // The reason for `full` is a full disk, and not a slow one.
  uint64_t wall_ms = 0;
  uint64_t cluster = 0;  // a hash of the settings that must be equal on all nodes
  storage::LogPosition synced;
  // Each listed node began this incarnation with an empty or old disk, which voids earlier votes (rule 16).
  std::vector<std::pair<NodeNumber, uint32_t>> forgot;
  // The highest timestamp at which the sender has answered a session within the last second, or zero. While
  // any node reports such a timestamp, all partitions of the region get watermarks (rule 18).
  crdt::Hlc sessions;
  uint64_t revision = 0;      // the number of the topology file that the sender uses (rule 21)
  uint32_t forms = 0;         // the newest data format that the sender reads (see kForms)
  bool gives_notice = false;  // The sender was removed, and serves clients until its notice period ends.
  // The sender holds an update of this many rows, whose merge may silence nodes for a while (LargeUpdates).
  uint64_t large_update_rows = 0;
  uint64_t hint_bytes = 0;  // the size of the hints that the sender keeps as a stand-in (rule 36)
  ClockReport time = {};
  bool disk_is_behind = false;  // This field and the next are those of storage::Pressure (rule 81).
  uint64_t merge_steps = 0;
  HealthSigns health = {};
  [[gnu::flatten]] void fields(auto& io) {
    io(start, random, vote, joining, leaving, full, wall_ms, cluster, synced.value, forgot);
    io.behind(sessions != crdt::Hlc{} || revision > 0 || forms > 0, sessions);
    io.behind(revision > 0 || forms > 0, revision);
    io.behind(forms > 0, forms);
    const bool with_health = health != HealthSigns{};
    const bool is_slow = disk_is_behind || merge_steps > 0 || with_health,
               with_time = time.is_present || is_slow;
    const bool hints = forms > 0 && (hint_bytes > 0 || disk_full || with_time),
               rows = hints || (forms > 0 && large_update_rows > 0);
    io.behind(rows || (forms > 0 && gives_notice), gives_notice);
    io.behind(rows, large_update_rows);
    io.behind(hints, hint_bytes);
    io.behind(hints && (disk_full || with_time), disk_full);
    io.behind(hints && with_time, time.is_present, time.agreed_ms, time.lead_ms, time.stalled_at_ms);
    io.behind(hints && with_time && (time.logged_ms > 0 || is_slow), time.logged_ms);
    io.behind(hints && is_slow, disk_is_behind, merge_steps);
    io.behind(hints && with_health, health.state, health.reason, health.has_hung_disk,
              health.has_expired_certificate, health.lacks_quorums, health.is_provisional,
              health.absent_regions);
  }
};

// A coordinator begins no sloppy write that needs a stand-in whose `hint_bytes` have reached this limit.
inline constexpr size_t kHintBytesMax = 64U << 20;

// A Forward or a ForwardReply needs at most this many bytes in addition to its request or response.
inline constexpr size_t kForwardFixedBytes = 96;

struct Append {  // The coordinator asks a replica to log these updates under its epoch (rule 6).
  PartitionId partition{};
  Epoch epoch;
  std::vector<Entry> entries;
  // If the only entry is a SET, and the coordinator's key was one plain string or absent, `over` says which
  // of the two. `replaced` is the digest of the overwritten row.
  using Over = Overwritten;
  Over over = Over::unsaid;
  crdt::RowDigest replaced = {};
  // If this is not 0, the entry's delta ends before its value. The value is that of the request which the
  // receiver has forwarded under this token.
  uint64_t value_of_forward = 0;
  // The sender's uncommitted updates of other regions, up to and including the last entry (rule 48).
  crdt::DotSet before = {};
  // If this is not 0, it is the only entry's number in the node stream (rule 72).
  uint64_t number = 0;
  [[gnu::flatten]] void fields(auto& io) {
    io(partition, epoch, entries);
    const bool with_number = number != 0 || replaced.bytes != 0, with_before = with_number || !before.empty();
    io.behind(over != Append::Over::unsaid || with_before, over, replaced.high, replaced.low);
    io.behind(value_of_forward != 0 || with_before, value_of_forward);
    io.behind(with_before, before);
    io.behind(with_number, number);
    io.behind(replaced.bytes != 0, replaced.bytes);
  }
};
struct Ack {  // Answers an Append with all dots that the replica has of the actors in that Append.
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet dots;
  // These conditional writes of the Append are pending at the replica, as decided by this epoch (rule 12).
  crdt::DotSet judged;
  [[gnu::flatten]] void fields(auto& io) {
    io(partition, epoch, dots);
    io.behind(!judged.empty(), judged);
  }
};
struct Fenced {  // Tells the receiver that its epoch is outdated. This is only a hint, and proves nothing.
  PartitionId partition{};
  Epoch promised;
  void fields(auto& io) { io(partition, promised); }
};
struct Prepare {  // A candidate asks a replica to promise to reject all lower epochs (rule 3).
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet clock;  // the candidate's version vector; the replica sends what this vector lacks
  void fields(auto& io) { io(partition, epoch, clock); }
};
struct Promise {  // Grants a Prepare, and reports which updates the replica has (rule 4).
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet clock, committed;
  crdt::Hlc stamp;  // the highest timestamp that the replica knows for the partition
  // The number of the epoch in which this replica last recovered from an empty or outdated disk, or 0.
  uint64_t lost_epoch = 0;
  bool needs_exchange = false;  // `clock` covers updates that have left the backlog, and need a sync.
  Epoch entered = {};           // the highest epoch that the replica knows to have begun serving
  // These pending conditional writes are not in `clock`. Each comes with the epoch that last decided on it.
  std::vector<std::pair<Dot, Epoch>> pending;
  uint64_t ids_forgotten_ms = 0;  // Request ids made up to this time may be missing at this replica.
  // The region has reached these watermarks of other regions (rule 110).
  std::vector<std::pair<RegionId, crdt::Hlc>> covered = {};
  void fields(auto& io) {
    io(partition, epoch, clock, committed, stamp, lost_epoch, needs_exchange);
    const bool with_ids = ids_forgotten_ms != 0 || !covered.empty();
    io.behind(entered.number != 0 || !pending.empty() || with_ids, entered);
    io.behind(!pending.empty() || with_ids, pending);
    io.behind(with_ids, ids_forgotten_ms);
    io.behind(!covered.empty(), covered);
  }
};
struct Late {  // Carries updates that the receiver lacks: repairs, or those ahead of a promise (rule 11).
  PartitionId partition{};
  std::vector<Entry> entries;
  crdt::DotSet before = {};  // as in Append
  void fields(auto& io) {
    io(partition, entries);
    io.behind(!before.empty(), before);
  }
};
// These two round numbers of Confirm are reserved for ring changes (rule 21), and higher numbers serve reads.
// Every round except kRoundOfVotes also makes the replica log that the epoch has begun to serve (rule 12).
inline constexpr uint64_t kRoundOfVotes = 0, kRoundOfEntering = 1;
struct Confirm {  // Before it answers reads, a coordinator asks whether its epochs are current (rule 9).
  uint64_t round = 0;
  std::vector<std::pair<PartitionId, Epoch>> epochs;
  void fields(auto& io) { io(round, epochs); }
};
struct Stands {
  uint64_t round = 0;
  std::vector<std::pair<PartitionId, Epoch>> epochs;
  void fields(auto& io) { io(round, epochs); }
};
struct Progress {  // Tells a replica which updates are committed, and which all replicas and regions have.
  PartitionId partition{};
  Epoch epoch;
  crdt::DotSet committed, confirmed;
  bool whole = true;    // If false, only the actors that changed since the last Progress are listed.
  uint64_t number = 0;  // Counts the coordinator's reports to this replica, so that a lost report is noticed.
  // These are the other regions' watermarks that this region has reached (rule 18). A complete report has
  // them, so that the next coordinator knows them. Before format 17, every change is reported here, too.
  std::vector<std::pair<RegionId, crdt::Hlc>> covered;
  crdt::DotSet applied = {};  // updates of this region that W replicas have durably applied (rule 12)
  void fields(auto& io) {
    io(partition, epoch, committed, confirmed, whole, number);
    io.behind(!covered.empty() || !applied.empty(), covered);
    io.behind(!applied.empty(), applied);
  }
};
struct ProgressLost {  // A Progress of this epoch was lost, so the replica asks for a complete report.
  PartitionId partition{};
  Epoch epoch;
  void fields(auto& io) { io(partition, epoch); }
};
struct Hello {  // Asks whether the sender's disk is current (rule 15).
  uint32_t start = 0, random = 0;
  uint32_t disk_start = 0;             // the last incarnation that the disk knows
  storage::LogPosition disk_position;  // the end of the disk's log
  void fields(auto& io) { io(start, random, disk_start, disk_position.value); }
};
struct Position {
  uint32_t start = 0, random = 0;  // copied from the Hello that is being answered
  uint32_t known_start = 0;
  storage::LogPosition known_position;
  uint32_t highest_start = 0;
  bool running = false;  // The sender has just heard from another process of the asking node.
  // This is the highest watermark heard from the asker's region. The asker must issue higher timestamps.
  crdt::Hlc marked;
  bool has_data = false;  // The sender is in another region, and holds updates.
  bool vouches = false;   // The sender knows that its own disk is current (OwnStart::vouches, rule 39).
  // This identifies the process that had `known_start`, or is 0.
  uint32_t known_random = 0;
  void fields(auto& io) {
    io(start, random, known_start, known_position.value, highest_start, running);
    const bool with_vouches = vouches || known_random != 0;
    io.behind(marked != crdt::Hlc{} || has_data || with_vouches, marked);
    io.behind(has_data || with_vouches, has_data);
    io.behind(with_vouches, vouches);
    io.behind(known_random != 0, known_random);
  }
};
struct Witnessed {                    // Tells a running node what the sender has heard from it (rule 102).
  uint32_t sender = 0, receiver = 0;  // These are the randoms of the two incarnations.
  uint64_t turn = 0;                  // This is one more than the highest turn that the sender has received.
  storage::LogPosition synced;
  void fields(auto& io) { io(sender, receiver, turn, synced.value); }
};
// The trouble that a node has with another node of its region, mildest first.
enum class Trouble : uint8_t {
  shaky = 0,   // The other node fell silent recently.
  apart = 1,   // The other node says that it does not hear the sender.
  silent = 2,  // Nothing arrives from the other node.
};
struct Delays {                   // Describes the lasting delays on the sender's links (rule 20).
  std::vector<NodeNumber> peers;  // The round trips to these nodes are long.
  bool is_slow = false;           // The sender comes last in every preference list.
  friend bool operator==(const Delays&, const Delays&) = default;
};
struct Hearing {  // Names the nodes that the sender has trouble with. All other links work (rule 20).
  std::vector<std::pair<NodeNumber, Trouble>> troubles;
  BytesView padding = {};  // The padding tests whether large frames reach a shaky node, too.
  // These nodes have returned, and still lack old updates of partitions that the sender coordinates.
  std::vector<NodeNumber> catching_up = {};
  Delays delays = {};
  friend bool operator==(const Hearing&, const Hearing&) = default;
  void fields(auto& io) {
    const bool with_delays = delays != Delays{}, with_catching_up = !catching_up.empty() || with_delays;
    io(troubles);
    io.behind(!padding.empty() || with_catching_up, padding);
    io.behind(with_catching_up, catching_up);
    io.behind(with_delays, delays.peers, delays.is_slow);
  }
};
struct Forward {
  uint64_t token = 0;
  BytesView request;         // one request, encoded as a client frame (request_codec.h)
  uint64_t refused = 0;      // the highest token of a request that the receiver has sent back
  bool nobody_else = false;  // The sender hears no other replica of the partition.
  bool weak = false;         // The write does not need a quorum (rules 35 and 36).
  // A forwarded read carries the epoch that the sender has durably promised, as a confirmation (rule 37).
  Epoch promised = {};
  uint64_t omitted_sources = 0;  // Each bit marks a string of the request that holds a script's digest.
  [[gnu::flatten]] void fields(auto& io) {
    io(token, request);
    const bool omits = omitted_sources != 0, with_promised = omits || promised.number != 0;
    const bool with_weak = with_promised || weak, alone = with_weak || nobody_else;
    io.behind(alone || refused != 0, refused);
    io.behind(alone, nobody_else);
    io.behind(with_weak, weak);
    io.behind(with_promised, promised);
    io.behind(omits, omitted_sources);
  }
};
struct ForwardReply {
  uint64_t token = 0;
  BytesView response;
  [[gnu::flatten]] void fields(auto& io) { io(token, response); }
};
struct ReadKeys {  // Asks for the strings of several keys that the receiver coordinates (rule 66).
  uint64_t token = 0;
  uint64_t mark = 0;  // Request::correlation
  uint32_t database = 0;
  BytesView keys;  // PartReader::append_key()
  void fields(auto& io) { io(token, mark, database, keys); }
};
struct KeysRead {
  uint64_t token = 0;
  uint64_t seen = 0;   // Response::seen
  BytesView findings;  // reads/findings.h
  void fields(auto& io) { io(token, seen, findings); }
};
struct Raise {  // Makes a replica log that all later updates get timestamps above `stamp` (rule 18).
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
  void fields(auto& io) { io(partition, epoch, stamp); }
};
struct Raised {  // Confirms that the replica has logged the Raise.
  PartitionId partition{};
  Epoch epoch;
  crdt::Hlc stamp;
  void fields(auto& io) { io(partition, epoch, stamp); }
};
// A node whose partition has a full disk asks a coordinator which of these keys it may remove (rule 105).
struct AskExpired {
  PartitionId partition{};
  uint64_t until_ms = 0;
  std::vector<Key> keys;
  void fields(auto& io) { io(partition, until_ms, keys); }
};
// Answers AskExpired. To another region: nothing of these keys lasts beyond `until_ms` at the sender. To a
// follower: the `committed` updates have left no value and no timer of these keys.
struct ExpiredKeys {
  PartitionId partition{};
  uint64_t until_ms = 0;
  std::vector<Key> keys;
  crdt::DotSet committed;
  void fields(auto& io) { io(partition, until_ms, keys, committed); }
};

// Asks another region's coordinator which updates its region has issued without having seen `seen`. The
// answers tell when the records of deleted counter totals (baselines) can be dropped (horizons.h).
struct AskHorizon {
  PartitionId partition{};
  crdt::DotSet seen;
  void fields(auto& io) { io(partition, seen); }
};
struct Horizon {  // Answers AskHorizon. Every future update is in `issued`, or has seen all of `seen`.
  PartitionId partition{};
  crdt::DotSet seen, issued;
  // `issued` includes all surviving updates of the regions that were declared dead in this topology revision
  // or an earlier one (rule 30).
  uint64_t revision = 0;
  // Between regions, this says that the sender's region has no hints. A coordinator tells its followers that
  // they may forget the fences in `seen` (rule 107; format 17).
  bool ends_fences = false;
  void fields(auto& io) {
    io(partition, seen, issued);
    io.behind(revision != 0 || ends_fences, revision);
    io.behind(ends_fences, ends_fences);
  }
};
struct Handover {  // Asks the receiver to start an election, because `epoch` has stopped serving.
  PartitionId partition{};
  Epoch epoch;
  void fields(auto& io) { io(partition, epoch); }
};
// Carries the sender's topology file to a node that uses an earlier file (rule 21).
struct Revised {
  topology::Revision revision;
  void fields(auto& io) { io(revision); }
};
// The steward, which takes failed nodes out of the ring, asks its region's nodes for their state (rule 33).
struct AskSurvey {
  uint64_t asked = 0;  // the steward's monotonic time, by which it knows the age of an answer
  void fields(auto& io) { io(asked); }
};
struct Survey {
  uint64_t asked = 0;
  uint64_t revision = 0;
  bool votes = false;
  std::vector<NodeNumber> overdue;  // The sender has not heard these nodes for `out_after_s` seconds.
  std::vector<NodeNumber> back;     // These nodes are out of the ring, but have been heard for a while.
  // The sender coordinates these partitions, and they have completed the ring change of `revision`.
  std::vector<PartitionId> arrived;
  uint32_t partitions = 0;
  uint64_t data_bytes = 0;
  uint64_t free_bytes = 0;    // UINT64_MAX: unknown
  bool has_proposal = false;  // The sender has accepted a steward's proposal for the next revision.
  std::vector<std::pair<PartitionId, uint64_t>> sizes =
      {};  // the measured bytes of partitions, only with slots
  void fields(auto& io) {
    io(asked, revision, votes, overdue, back, arrived, partitions, data_bytes, free_bytes, has_proposal);
    io.behind(!sizes.empty(), sizes);
  }
};
// These carry a Paxos ballot for the next topology revision, and a node's vote (rule 22, file_vote.h).
struct AskFileVote {
  BytesView ballot;
  void fields(auto& io) { io(ballot); }
};
struct FileVoted {
  BytesView vote;
  void fields(auto& io) { io(vote); }
};
// Asks any node of the cluster for a report, for the console (cluster_reports.h).
struct AskReport {
  uint64_t token = 0;
  bool of_key = false;  // The report is to describe `key`, and not the node.
  Key key;
  void fields(auto& io) {
    io(token);
    io.behind(of_key, of_key, key);
  }
};
struct Report {
  uint64_t token = 0;
  BytesView json;
  void fields(auto& io) { io(token, json); }
};
struct AskSlowLog {  // Asks for a Report with the latest entries of the receiver's slow log.
  uint64_t token = 0, count = 0;
  void fields(auto& io) { io(token, count); }
};
// Says where the forwarded requests have waited whose replies follow (region/services/slow/tracer.h).
struct Waited {
  BytesView explanations;
  void fields(auto& io) { io(explanations); }
};
// Reports on a client's blocking pop of one key (rule 43). Only the step `ready` comes from the coordinator.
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
  Bytes reader = {};  // This is set if the client reads a stream (request_list.h).
  void fields(auto& io) {
    io(step, key, connection, since_us, for_sorted_set);
    io.behind(!reader.empty(), reader);
  }
};
// Tells the region where the sender's cluster port is, and which partitions the sender has led (rule 56).
struct Leads {
  uint64_t number = 0;  // This rises with each such message of the sending process.
  Bytes host;
  uint32_t port = 0;
  bool withdraws = false;                                // The sender wants neither clients nor partitions.
  bool knows_withdrawal = false;                         // The sender has heard the same from the receiver.
  std::vector<std::pair<PartitionId, uint64_t>> epochs;  // the sender's latest epoch numbers, by partition
  // Sentinel clients reach the sender at this address. With Feature::sentinels, `port` may be 0 for none.
  Bytes resp_host = {};
  uint32_t resp_port = 0;
  bool takes_clients = false;
  std::vector<Bytes> askers = {};  // These machines have lately asked the sender for a primary.
  topology::Address sentinel = {}, replica = {};  // The port is 0 if the sender does not open it.
  uint64_t names_digest = 0;                      // This covers the sender's service names, and is never 0.
  std::vector<Bytes> names = {};                  // These are sent only if the receiver's digest differs.
  std::vector<topology::SentinelFailover> failovers = {};
  void fields(auto& io) {
    io(number, host, port, withdraws, knows_withdrawal, epochs);
    io.behind(resp_port != 0, resp_host, resp_port, takes_clients, askers);
    io.behind(resp_port != 0 && names_digest != 0, sentinel, replica, names_digest, names, failovers);
  }
};
// Asks the other nodes of the region for script sources (script_lookups.h).
struct AskScripts {
  uint64_t token = 0;
  std::vector<Bytes> digests;  // the digests of the wanted sources; empty means "forget all sources"
  void fields(auto& io) { io(token, digests); }
};
struct Scripts {
  uint64_t token = 0;
  std::vector<std::pair<BytesView, BytesView>> texts;  // pairs of digest and source
  void fields(auto& io) { io(token, texts); }
};
// Asks another node of the region which keys its clients use most (hot_survey.h).
struct AskHotKeys {
  uint64_t token = 0;
  void fields(auto& io) { io(token); }
};
struct HotAnswer {
  uint64_t token = 0;
  BytesView report;  // an encoded HotReport
  void fields(auto& io) { io(token, report); }
};
struct Refuse {  // Tells the receiver to exit, because the process named here has taken its node number.
  uint32_t start = 0;
  uint32_t random = 0;  // 0 if not given
  void fields(auto& io) {
    io(start);
    io.behind(random != 0, random);
  }
};

// Reports the sender's topology file and version. It is sent to joining nodes, and regularly to all nodes.
struct Configuration {
  uint64_t file = 0;  // Topology::file_hash()
  Bytes version;      // the program's version
  topology::RegionPlacements placement;
  uint32_t forms = 0;   // the newest data format that the sender reads (see kForms)
  uint32_t common = 0;  // the format that all nodes read, as far as the sender knows
  HistoryGap gap;       // the period whose updates the sender's region may have lost with its disks
  DeclaredProtection protection = {};
  std::vector<RegionGap> known_gaps = {};  // These are the gaps of all regions, from format 17 on.
  void fields(auto& io) {
    io(file, version, placement);
    io.behind(forms > 0, forms, common);
    DeclaredProtection& p = protection;
    const bool has_gap = forms > 0 && (gap != HistoryGap{} || !known_gaps.empty());
    io.behind(has_gap || (forms > 0 && p.is_said()), p.has, p.missing, p.open, p.memory.required,
              p.memory.waived);
    io.behind(has_gap, gap.after, gap.before);
    io.behind(has_gap && !known_gaps.empty(), known_gaps);
  }
};

// A message for the partition's coordinator that another region's node sent to the wrong node of this region.
struct Relay {
  PartitionId partition{};
  NodeNumber origin{};
  BytesView message;
  void fields(auto& io) { io(partition, origin, message); }
};

class MessageHandler {
 public:
  virtual ~MessageHandler() = default;
#define ATOLL_CORE_MESSAGE(number, name, Message, ...) \
  virtual void on(const Message&) {}
#include "topology/peer_messages.def"
  virtual void on_wan(BytesView /*encoded message*/) {}
};

// Appends the encoded message to `out`.
#define ATOLL_CORE_MESSAGE(number, name, Message, ...) void encode(const Message& message, Bytes& out);
#include "topology/peer_messages.def"

// Returns the beginning of a frame. The frame's messages follow the header.
Bytes encode_header(const FrameHeader& header);
// Fails with Errc::version for another protocol version (naming both), and Errc::corrupt for a bad frame.
Result<FrameHeader> decode_header(BytesView& frame);
// Passes each message in the rest of a frame to `handler`, in order. At a broken message, returns
// Errc::corrupt after handling the earlier messages. Types that this version does not know are skipped.
// After a StreamAppend, the handler also gets each of its updates as a numbered Append.
Status dispatch(BytesView messages, MessageHandler& handler);
// Dispatches messages until they add up to `bytes`, and removes them from the front of `messages`.
Status dispatch_some(BytesView& messages, size_t bytes, MessageHandler& handler);

}  // namespace atolldb::region
