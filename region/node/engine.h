#pragma once
// A whole node without its input and output: the protocol cores of region/ and wan/ over one store. The
// daemon (region/io) and the simulator (tests/sim) drive exactly this. Feed events, then take the output:
//
//   engine.handle_*(now, ...);  Output out = engine.take_output();
//
// The driver sends the output's frames and replies, and waits for `next_deadline` or the next event. A frame
// or a reply appears in an output only once all log records on which it depends are synced.

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/log.h"
#include "crdt/base/time.h"
#include "region/core/cluster/protection.h"
#include "region/core/formats/forms.h"
#include "region/core/state/host.h"
#include "region/core/state/reply_to.h"
#include "region/request/lookups.h"
#include "region/request/overload.h"
#include "region/request/request.h"
#include "region/request/request_access.h"
#include "region/request/request_script.h"
#include "region/services/backups/backup_host.h"
#include "region/services/pubsub/subscriptions.h"
#include "region/services/users/users_host.h"
#include "storage/interface/store.h"
#include "topology/revision.h"
#include "wan/core/port.h"

namespace atolldb::audit {
class Trail;
}

namespace atolldb::tracking {
class Tracker;
}

namespace atolldb::node {

using region::ClientId;
using region::ClientReply;

struct PeerFrame {
  NodeNumber to{};
  Bytes bytes;
  bool urgent = false;   // It is small, and need not wait behind the frames that a bandwidth cap holds back.
  bool is_copy = false;  // The frame repeats acknowledgements, and takes a second connection (rule 80).
};

struct Output {
  std::vector<PeerFrame> frames;
  std::vector<ClientReply> replies;
  std::vector<pubsub::Message> messages;  // for this node's subscribers, in order
  bool has_missed_messages = false;       // Messages from another node were lost on their way.
  // The Redis port has to answer each of these once, with Engine::handle_port_reply().
  std::vector<region::ForwardedTransaction> transactions;
  // Holds the new topology, if any, which Host::keep_file has stored. If that topology removes this node, the
  // engine drains as after begin_drain().
  std::shared_ptr<const topology::Revision> revision;
  // The topology file does not have this node, and no partition counts it any more. It reports that it is not
  // ready. The same holds while its region is being removed. This stays true unless the removal is undone.
  bool unneeded = false;
  // The cluster gives this node's region another id than the file that the engine was made with. The engine
  // has to be made again, from the revision that Host::keep_file has taken.
  bool starts_again = false;
  bool refuses_clients = false;      // The node is less protected than its cluster.
  bool names_senders = false;        // All nodes understand region::arg::NamesSender.
  bool awaits_users = false;         // The node has just started, and its users may be outdated.
  bool heartbeat_changed = false;    // A function that heartbeat() has returned would contradict `frames`.
  std::vector<NodeNumber> renewals;  // the peers whose connections deliver nothing, and must be replaced
  Instant next_deadline = Instant::never();
  std::optional<std::string> fatal;  // If this is set, the driver must log it and exit with an error.
};

// Describes the store's file system. Both numbers are 0 if they are unknown.
struct DiskSpace {
  uint64_t bytes = 0, free_bytes = 0;
};

// See region::Steward::propose_claim().
using ProposeClaim = std::function<std::string(topology::Revision)>;
// Answers the value of Op::join, given the node's revision and its wall clock.
using AnswerJoin =
    std::function<Result<Bytes>(BytesView, const topology::Revision&, uint64_t wall_ms, const ProposeClaim&)>;

struct EngineConfig {
  NodeNumber self{};
  uint64_t seed = 0;  // It seeds all random choices. The daemon takes it from the system's entropy.
  region::ClearSteps clears;
  std::string version;                                                 // Peers are told this version.
  std::function<DiskSpace()> disk_space = [] { return DiskSpace{}; };  // It never blocks.
  // The status reports these counts of the Redis commands.
  std::shared_ptr<const region::LookupsByDatabase> lookups = std::make_shared<region::LookupsByDatabase>();
  region::Host host = {};
  region::FileVote vote;        // The node's disk has this vote on the next topology file.
  Duration out_after = {};      // the setting `out_after_s`; zero: this node never acts as a steward
  AnswerJoin answer_join = {};  // Without this function, the node admits no machines.
  // What protects the node's client ports. Without a value, the node serves whatever its peers require.
  std::optional<region::Protection::Start> protection = {};
  region::UsersHost users = {};
  backups::Host backups = {};
  // What the node's Redis clients have subscribed to.
  std::shared_ptr<const pubsub::Subscriptions> subscriptions = std::make_shared<pubsub::Subscriptions>();
  // Returns the counters of the requests that the node has served, as a JSON object or an empty string.
  std::function<std::string()> traffic = [] { return std::string(); };
  // A larger replication backlog may travel as a sync. The value must be at least 1.
  uint64_t backlog_sync_bytes = wan::kBacklogSyncBytes;
  audit::Trail* trail = nullptr;  // If there is an audit trail, it outlives the engine.
  bool reports_races = false;
  std::shared_ptr<tracking::Tracker> tracker = {};  // It knows which keys the node's Redis clients cache.
};

// The protections that these rights give.
inline region::Protections protections_of(const region::Access& access) {
  return static_cast<region::Protections>(
      (access.may({}, region::Need::all_write) ? 0 : region::kNeedsUsers) |
      (access.takes_far_plain() ? 0 : region::kNeedsTls));
}

class Engine {
 public:
  // `revision` is the latest Output::revision, or the node's topology file on the first start. `store` and
  // `log` must outlive the engine.
  Engine(const EngineConfig& config, const topology::Revision& revision, storage::Store& store,
         EventLog& log);
  ~Engine();

  // Recovers the store and logs a new incarnation. Fails with Errc::refused if the topology's partitions or
  // replicas for this node differ from the store's. Errc::corrupt, Errc::version and Errc::io mean that the
  // data directory cannot be used.
  Status start(Now now);

  // Handles the next few kilobytes of a frame's messages, so that clients can have a turn before the rest.
  // `done` is 0 at first, and the frame's size at the end.
  void handle_peer_portion(Now now, NodeNumber from, BytesView frame, size_t& done);
  // Reports that the peer is not silent: a frame of it, or part of one, has arrived and awaits handling.
  void handle_unread(Now now, NodeNumber from);
  // Reports how long data for this peer has waited on a link that is slow, but making progress.
  void handle_backlog(Now now, NodeNumber peer, Duration waited);
  // The transport saw the link to a peer come up or go down. Only a hint: messages are what proves anything.
  void handle_link(Now now, NodeNumber peer, bool up);
  // Reports that a peer has refused this node's connection, because the peer's topology lacks this node.
  void handle_refused(Now now, NodeNumber by);
  // Reports the bytes queued for a peer of this region. Large reads wait while this is high.
  void handle_unsent(NodeNumber peer, size_t bytes);
  void handle_request(Now now, const ClientId& client, region::Admitted&& admitted);
  void handle_port_reply(Now now, const region::ReplyTo& to, region::Response&& response);
  // The client ports let a request wait in the engine's Intake while the region has no room for it (rule 77).
  bool must_defer(const region::Request& request, bool has_turn = false) const;
  void defer(Now now, region::DeferredRequest&& deferred);
  bool has_due_deferred() const;
  std::optional<region::DeferredRequest> take_deferred(Now now);
  // Counts the requests that a port has refused after a long wait in its own queue.
  void note_overload(Now now, size_t refused);
  // Reports the bytes of replies that Redis clients have yet to read.
  void handle_unread_replies(size_t bytes);
  // Adopts a topology that the regions have agreed on. Fails with Errc::refused if this node cannot use it.
  Status handle_revision(Now now, const topology::Revision& revision);
  void handle_storage(Now now);  // the store's event_fd was readable
  void handle_tick(Now now);     // next_deadline has passed
  // Sets the current permissions. `fault` says why a changed users file was rejected, or is empty.
  void set_access(const region::Access& access, const std::string& fault);
  const region::UserSet& users() const;
  // This peer's client port has refused a request without credentials.
  void handle_stranger_refused(NodeNumber by);
  std::string status() const;  // what Op::status answers
  // Returns the node's health. Output::heartbeat_changed reports each change.
  region::HealthSigns health() const;
  // Whether EXEC may send a key's commands as one request. False while an older node may take part.
  bool takes_transactions() const;
  // Returns whether every node of this region can keep the draft of a transaction open.
  bool keeps_drafts_open() const;
  // Returns whether all nodes know the feature.
  bool allows(region::Feature what) const;
  // Returns the time on which the cluster has agreed, in milliseconds since 1970 (rule 67).
  uint64_t agreed_time_ms(Now now) const;
  // Returns an error if the cluster has agreed on a format without long keys.
  std::optional<Error> refusal_of_long_key(size_t bytes) const;
  // Returns an error if a write that requires so many regions must not begin (copy_waits.h).
  std::optional<Error> refusal_of_regions(uint32_t regions, bool pops) const;
  // Whether a session has seen a region before that region lost all of its disks.
  bool predates_disks(const region::SeenIn& seen) const;
  // Returns an error while this region recovers, and cannot answer that question yet.
  std::optional<Error> refusal_of_session(const region::SeenIn& seen) const;
  // Reports that a client gets a token with this piece, and may take that token to another region (rule 110).
  void note_token(const region::SeenIn& seen);
  // Counts the subscribers that a message would have now. Errc::unavailable: pub/sub cannot be used.
  Result<int64_t> audience(pubsub::Kind kind, BytesView channel) const;
  // Makes the node report that it is not ready, ahead of a drain. The node still serves requests.
  void announce_stop();
  // Gives the node's partitions and slots to other nodes, while it still serves requests (rule 56).
  void withdraw();
  // Hands over the partitions that this node leads, and refuses new requests. drained() reports completion.
  void begin_drain(Now now);
  // Ends the grace period of a removed node, after its clients have been disconnected.
  void end_notice(Now now);
  bool drained() const;

  // Returns a function that makes a heartbeat with the node's present state. Any thread may call it.
  std::function<Bytes(uint64_t wall_ms)> heartbeat() const;

  Output take_output();
  // Returns whether megabytes of output wait, which the caller should take before it feeds more events.
  bool has_much_output() const;

  // For /status and tests: cut links are decided in the engine and enforced by the transport.
  const std::vector<RegionId>& cut_regions() const;
  const std::vector<std::string>& cut_sites() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace atolldb::node
