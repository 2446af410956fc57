#pragma once
// What a node knows of the other processes of the cluster: who was heard of when, under which start, whether
// they vote, and how far their logs were synced at the least (rules 15 and 16 of
// docs/internals/replication.md).

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "region/core/cluster/agreed_time.h"
#include "region/core/cluster/large_updates.h"
#include "region/core/cluster/link_delay.h"
#include "region/core/cluster/round_trips.h"
#include "region/core/cluster/suspicion.h"
#include "region/core/formats/message.h"
#include "topology/topology.h"

namespace atolldb::region {

// The times in the header of a peer's latest frame.
struct HeaderTime {
  int64_t clock =
      0;  // the offset of `wall_ms` (see offset_of()), without the delay that the link has reported
  uint64_t wall_ms = 0;
  ClockReport report;
};

struct Peer {
  NodeNumber node{};
  RegionId region{};
  bool local = false;    // of this node's region
  bool linked = false;   // the transport's hint
  bool up = false;       // it is heard, and hears this node
  bool silent = false;   // it was heard, and is not any more
  bool deaf = false;     // it says that it does not hear this node
  bool too_old = false;  // its last process ran a program that cannot read the cluster's data
  Instant heard{INT64_MIN / 2};
  Instant up_since{INT64_MIN / 2}, down_since{INT64_MIN / 2};
  Instant said{INT64_MIN / 2};                // when a frame last went out to it
  Instant told_configuration{INT64_MIN / 2};  // when it last was
  bool vote = false, joining = false, leaving = false, full = false;
  bool gone = false;                     // see Peers::is_gone()
  bool withdraws = false;                // see Leads
  bool gives_notice = false;             // see FrameHeader
  bool disk_full = false;                // see FrameHeader
  bool disk_is_behind = false;           // see FrameHeader
  uint64_t merge_steps = 0;              // see FrameHeader
  uint64_t hint_bytes = 0;               // see FrameHeader
  HealthSigns health;                    // see FrameHeader
  uint64_t revision = 0;                 // the number of the file that it goes by
  uint32_t forms = 0;                    // of stored data, that it reads; 0: its frames do not say
  Instant told_revision{INT64_MIN / 2};  // when it was last sent a later one
  uint32_t start = 0, random = 0;        // of its last process that had joined when it was heard of
  uint32_t speaks = 0;                   // the random of the process that was heard last, joined or not
  storage::LogPosition synced;           // the highest heard of, under `start`
  storage::LogPosition logged_position;  // what this node's log says of it
  uint32_t logged_start = 0;
  uint32_t forgot = 0;         // votes of starts below this no longer count
  uint32_t logged_forgot = 0;  // and what this node's log says of that
  // Of a process that has joined: its random, and when it was last heard. A second one is refused.
  std::optional<std::pair<uint32_t, Instant>> twin;
  HeaderTime time;
  // While the peer catches up, it lags in this many of the partitions that this node coordinates (rule 20).
  uint32_t lagging_partitions = 0;
  LinkDelay delay;
  RoundTrips round_trips;  // These are measured only within the region, and while the peer is up.
  Suspicion suspicion;

  bool is_catching_up() const { return lagging_partitions > 0; }
  bool has_slow_disk() const { return (disk_is_behind || merge_steps > 0) && local; }
  bool heard_of() const { return heard.ns > INT64_MIN / 2; }  // by this process
  // Beside a process with this random one runs that has joined: it was heard of just now, and its connection
  // stands.
  bool runs_beside(uint32_t other, Instant now) const {
    return twin && twin->first != other && now - twin->second < Duration::millis(1200);
  }
};

class Peers {
 public:
  // The bounds of the silence after which a peer of this region counts as down (rule 31). Shorter silences
  // are common on a busy machine, and clients should not have to wait for longer ones.
  static constexpr Duration kSuspectAfterMin = Duration::millis(800), kSuspectAfter = Duration::millis(1500);
  static constexpr Duration kHeartbeatLocal = Duration::millis(100);
  static constexpr Duration kHeartbeatRemote = Duration::millis(500);
  // In a large cluster heartbeats are further apart, so that a node sends about this many a second however
  // many others there are. A stream that gets no answer tries another replica by itself; what takes longer is
  // only to hear of a node that nobody sends anything to.
  static constexpr int64_t kLocalBeatsPerSecond = 100;
  static constexpr int64_t kRemoteBeatsPerSecond = 50;

  enum class Heard : uint8_t {
    ok,
    came_up,   // it was down, or is a new process
    outdated,  // an earlier process of this node, or a copy of it: to be refused
  };

  Peers(const topology::Topology& topology, NodeNumber self) { adopt(topology, self); }
  Peers(const Peers&) = delete;
  Peers& operator=(const Peers&) = delete;
  // Whom the topology has from now on; of those that it had, everything stays known.
  void adopt(const topology::Topology& topology, NodeNumber self);

  Heard hear(Now now, NodeNumber from, const FrameHeader& header);
  // What it has sent is still to be read: one that is up stays so.
  void keep_up(Now now, NodeNumber node);
  // Data for the peer has waited so long on a link that is making progress.
  void note_unsent(Now now, NodeNumber node, Duration waited);
  // The round trip that timers allow for inside this region. It is zero unless the region is stretched.
  Duration distance() const { return distance_; }
  // The time that a request and its reply may spend on a slow or long link. Resend timeouts add this time.
  Duration delay(Now now, NodeNumber node) const;
  // An update of so many rows is on its way, and any node may be silent while it merges that update.
  void expect_large_update(Now now, uint64_t rows) { large_updates_.note(now.monotonic, rows); }
  Duration merge_pause(Now now) const { return large_updates_.pause(now.monotonic); }
  void link(NodeNumber node, bool up);
  // How long after the last frame to it a heartbeat is due.
  Duration beat_every(const Peer& peer) const { return rhythm_of(peer).heartbeat; }
  // Returns the peers that have gone silent or deaf; each is reported once. The node calls this at least once
  // in kHeartbeatLocal, so any longer interval is a pause of the node itself.
  std::vector<NodeNumber> expire(Now now);
  // When expire() will next find a peer silent, unless that peer is heard first.
  Instant next_timeout() const { return next_timeout_; }

  // The silence after which the peer counts as down now.
  Duration timeout(Now now, const Peer& peer) const;
  double phi(Now now, const Peer& peer) const;
  // For a peer that is not up: the time since it went down, or since this process began to listen.
  Duration down_for(Now now, const Peer& peer) const;
  // Whether a node of this region had been down for longer than a failover takes, at the last expire().
  bool is_gone(NodeNumber node) const;
  bool is_any_gone() const { return is_any_gone_; }
  bool has_heard_of_full_disk() const { return has_heard_of_full_disk_; }
  bool is_any_disk_slow() const { return is_any_disk_slow_; }  // This stays true until the next expire().
  uint64_t suspicions() const { return suspicions_; }          // how often a peer went down
  Duration paused() const { return paused_; }                  // the sum of this node's own pauses

  Peer* find(NodeNumber node) { return raw(node) < by_number_.size() ? by_number_[raw(node)] : nullptr; }
  const Peer* find(NodeNumber node) const { return const_cast<Peers*>(this)->find(node); }
  bool up(NodeNumber node) const;
  // In R, W and epochs: its process has a vote and has not lost what it acknowledged.
  bool votes(NodeNumber node) const;
  // True when it is news: `node` had lost its memory when it began `start`.
  bool note_forgot(NodeNumber node, uint32_t start);
  // Of this node's region: nobody else counts their votes.
  const std::map<NodeNumber, uint32_t>& forgot() const { return forgot_; }
  const AgreedTime& time() const { return time_; }
  AgreedTime& time() { return time_; }

  // In the order of their numbers.
  using All = std::vector<std::pair<NodeNumber, Peer>>;
  All& all() { return peers_; }
  const All& all() const { return peers_; }

 private:
  const Suspicion::Rhythm& rhythm_of(const Peer& peer) const { return peer.local ? local_ : remote_; }
  Duration pause_until(Instant now) const;
  // The time without this node's pauses, in which it could not have heard anybody.
  Instant listening_time(Instant now) const { return now - paused_ - pause_until(now); }
  Instant note_running(Instant now);
  bool has_gone(Now now, const Peer& peer) const;

  All peers_;                              // without this node
  std::vector<Peer*> by_number_;           // into peers_; every frame and every tick asks
  std::map<NodeNumber, uint32_t> forgot_;  // those that are not 0
  Suspicion::Rhythm local_, remote_;
  std::optional<Instant> began_;  // when this process first listened
  Instant ran_, next_timeout_ = Instant::never();
  Duration paused_, distance_;
  uint64_t suspicions_ = 0;
  bool is_any_gone_ = false, has_heard_of_full_disk_ = false, is_any_disk_slow_ = false;
  LargeUpdates large_updates_;
  AgreedTime time_;
};

}  // namespace atolldb::region
