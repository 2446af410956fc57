#pragma once
// One node's part in its region: every partition that it holds a replica of, the coordinators that run here,
// and what the nodes of the region say to each other. Driven by region/node; owns no socket, thread, file or
// clock.

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "region/core/cluster_reports.h"
#include "region/core/coordinator/catch_up_watch.h"
#include "region/core/coordinator/coordinators.h"
#include "region/core/coordinator/disk_watch.h"
#include "region/core/coordinator/fitness.h"
#include "region/core/coordinator/received_watermarks.h"
#include "region/core/coordinator/signs_of_life.h"
#include "region/core/coordinator/watermark_rounds.h"
#include "region/core/formats/message.h"
#include "region/core/healing/steward.h"
#include "region/core/hot_survey.h"
#include "region/core/inbox.h"
#include "region/core/moves.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/folding.h"
#include "region/core/repair/hints.h"
#include "region/core/repair/memory.h"
#include "region/core/repair/node_disk.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/replica/partition.h"
#include "region/core/routing/router.h"
#include "region/core/routing/script_lookups.h"
#include "region/core/routing/script_runner.h"
#include "region/core/routing/settler.h"
#include "region/core/routing/slot_owners.h"
#include "region/core/routing/waiters.h"
#include "region/core/state/node_state.h"
#include "region/core/upkeep.h"
#include "region/core/versions.h"

namespace atolldb::region {

// This message of type 45 begins a frame that has overtaken others with copies of acknowledgements (rule 80).
inline constexpr BytesView kCopiesMark = "\x91\x2d";

class Node {
 public:
  static constexpr Duration kTickEvery = Duration::millis(20);       // while something is under way
  static constexpr Duration kIdleTickEvery = Duration::millis(100);  // a heartbeat's distance

  Node(const topology::Revision& revision, NodeNumber self, uint64_t seed, storage::Store& store,
       EventLog& log, const ClearSteps& clears = {}, Bytes version = {});
  ~Node();

  // Reads back what the disk knows. The store's recovery runs in here.
  Status recover(Now now);

  using WanMessage = Inbox::WanMessage;
  // Returns the messages for the streams between regions, as views of the frame.
  // With `done`, it handles only the next portion of a large frame: see Engine::handle_peer_portion().
  [[nodiscard]] std::vector<WanMessage> handle_frame(Now now, NodeNumber from, BytesView frame,
                                                     size_t* done = nullptr);
  void handle_link(Now now, NodeNumber peer, bool up);
  // The connection to the peer has ended. Its last frames may be lost, or arrive after those of the next one.
  void handle_disconnect(NodeNumber peer) { router_.on_disconnect(peer); }
  // A connection to the peer has opened. Earlier frames may be lost, even if this is the first connection.
  void handle_renewal(Now now, NodeNumber peer);
  // Frames of the peer have arrived, and wait to be read.
  void handle_unread(Now now, NodeNumber peer) { state_.peers.keep_up(now, peer); }
  // Data for the peer has waited so long on a link that is making progress.
  void handle_backlog(Now now, NodeNumber peer, Duration waited) {
    state_.peers.note_unsent(now, peer, waited);
  }
  // The peer's topology file does not have this node.
  void handle_refused(Now now, NodeNumber by);
  // A topology file that the regions have agreed on. Errc::refused: it is not one for this node.
  Status handle_revision(Now now, const topology::Revision& revision) {
    state_.now = now;
    return moves_.adopt(revision);
  }
  // Another file counts since the last call.
  bool take_revised() { return moves_.take_revised(); }
  void handle_request(Now now, const ReplyTo& to, Request&& request);  // keyed requests, and scripts
  Intake& intake() { return router_.intake(); }
  void handle_storage(Now now);
  void handle_tick(Now now);
  void withdraw();
  void begin_drain(Now now);
  void end_notice(Now now);
  bool drained() const;

  Instant next_deadline() const {
    if (router_.may_go_on()) return state_.now.monotonic;
    return std::min({next_tick_, upkeep_.next_step(), state_.work.scripts.due(state_.now.monotonic),
                     state_.held.half_merged.empty() ? Instant::never() : next_merge_});
  }
  void set_now(Now now) { state_.now = now; }
  void take_frames(std::vector<std::pair<NodeNumber, Bytes>>& out);
  // The beginning of a frame of this node. By itself it is a heartbeat.
  Bytes frame_header() const { return encode_header(header()); }
  FrameHeader header() const { return signs_.header(); }
  // For the rare questions that read rows without waiting for their key.
  void finish_merges();

  const NodeState& state() const { return state_; }
  Host& host() { return state_.host; }
  // Call judge_protection() after a change.
  Protection& protection() { return state_.configurations.protection(); }
  void reject_waiting_requests() { router_.reject_waiting(); }
  void judge_protection() { versions_.judge_protection(); }
  Work& work() { return state_.work; }
  Journal& journal() { return state_.journal; }
  StoreRows& rows() { return state_.held.rows; }
  // These two are for events that change a partition; see Coordinators::wake(). The next two change nothing.
  Partition* wake(PartitionId id) { return partitions_.wake(id); }
  Coordinator* wake_coordinator(PartitionId id) { return coordinators_.wake(id); }
  const Partition* peek(PartitionId id) const { return partitions_.peek(id); }
  const Coordinator* peek_coordinator(PartitionId id) const { return coordinators_.peek(id); }
  const Partitions& partitions() const { return partitions_.all(); }
  std::string waits_for(PartitionId id) const { return coordinators_.waits_for(id); }
  // What keeps the node from joining, in words.
  std::string why_joining() const {
    return state_.own.joining && !memory_.joined() ? memory_.waits_for() : "";
  }
  bool awaits_topology() const { return memory_.is_to_be_told(); }
  bool has_regained(const Partition& partition) const { return memory_.has_regained(partition); }
  NodeDisk& disk() { return disk_; }
  WatermarkRounds& rounds() { return rounds_; }
  Steward& steward() { return steward_; }
  Exchanges& exchanges() { return exchanges_; }
  const HintStore& hints() const { return hints_.store(); }
  const Folding& folding() const { return folding_; }
  const Fitness& fitness() const { return fitness_; }
  const DiskWatch& disk_watch() const { return disk_watch_; }
  const CatchUpWatch& catch_up() const { return catch_up_; }
  Memory::Needs recovery_needs() const { return memory_.needs(); }
  Result<bool> forget_dead_peer(const std::string& name) { return memory_.forget_dead_peer(name); }
  Result<bool> forget_earlier_disk() { return memory_.forget_earlier_disk(); }
  // Returns how long TTLs will stand still here because of timestamps in the future, or 0 (rule 67).
  uint64_t expiry_stalled_ms() const;
  bool awaits_time() const { return memory_.awaits_time(); }
  // Carries out `atoll node repair-time`. Returns how many milliseconds the data time has moved forward.
  Result<uint64_t> repair_time();
  size_t in_work() const { return router_.in_work(); }
  // The latest frame came from a process beside which another one of that node is at work.
  bool runs_beside_another(NodeNumber from) const {
    const Peer* peer = state_.peers.find(from);
    return peer != nullptr && peer->runs_beside(inbox_.process(), state_.now.monotonic);
  }

 private:
  struct Handlers;

  bool hear(NodeNumber from, const FrameHeader& header);
  bool quiet() const;
  void hurry();
  void dismiss();
  void exchanged(const Exchanges::Pulled& pulled);
  void peer_down(NodeNumber node);
  void check_news();
  void recover_from_damage();
  void recover_from_rollback();
  void merge_on();
  void tick_second();
  void refresh_time();
  void checkpoint();

  NodeState state_;
  Fitness fitness_;
  SignsOfLife signs_;
  Versions versions_;
  DiskWatch disk_watch_;
  ClusterReports reports_{state_, state_.work};
  HeldPartitions partitions_;
  Coordinators coordinators_;
  WatermarkRounds rounds_{state_, state_.work, partitions_, coordinators_};
  ReceivedWatermarks received_watermarks_{state_, state_.work, state_.journal, partitions_, coordinators_};
  CatchUpWatch catch_up_;
  Exchanges exchanges_;
  Hints hints_;
  Folding folding_{state_, state_.work, partitions_, hints_.store()};
  Memory memory_;
  Router router_;
  Settler settler_{state_, state_.work, router_};
  Upkeep upkeep_;
  NodeDisk disk_;
  Moves moves_;
  ScriptRunner scripts_;
  ScriptLookups lookups_;
  Waiters waiters_{state_, state_.work, partitions_};
  SlotOwners slots_{state_, state_.work, state_.peers, coordinators_};
  HotSurvey hot_;
  Steward steward_;
  const std::unique_ptr<ClockProbes> clocks_;
  Inbox inbox_;
  Instant next_tick_, next_second_, next_merge_;
  size_t merged_in_checkpoint_ = 0;  // Large updates have merged so many rows during the running checkpoint.
  bool had_room_ = true;             // when the store was asked last
  Standing standing_seen_ = Standing::unsure;
  uint64_t seconds_ = 0;
};

}  // namespace atolldb::region
