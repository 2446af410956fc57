// Handles the events of a node: incoming and outgoing frames, peers, storage and time.

#include "region/core/node.h"

#include <algorithm>

#include "region/core/clocks/clock_probes.h"
#include "region/core/repair/log_retention.h"
#include "region/core/replica/request_ids.h"
#include "region/request/arguments.h"
#include "region/request/dispatch.h"

namespace atolldb::region {

namespace {
constexpr Duration kSecond = Duration::seconds(1);
// The node logs the synced log positions of other regions' nodes at this interval (rule 15).
constexpr uint64_t kFarPositionsSeconds = 10;
// The interval between the steps of a large merge. A step takes longer, so the event loop does not idle.
constexpr Duration kMergeEvery = Duration::millis(1);
// A large update merges only so many rows while a checkpoint runs, which leaves the memtable to other
// requests. A longer row than kBytesOfMergedRow counts as several.
constexpr size_t kMergedInCheckpointMax = 8'192, kBytesOfMergedRow = 256;
constexpr size_t kFramePortionBytes = 8U << 10;
}  // namespace

Node::Node(const topology::Revision& revision, NodeNumber self, uint64_t seed, storage::Store& store,
           EventLog& log, const ClearSteps& clears, Bytes version)
    : state_(revision, self, seed, store, log, clears, std::move(version)),
      fitness_(state_, state_.peers),
      signs_(state_, state_.work, fitness_),
      versions_(state_, state_.configurations, state_.compatibility, state_.work, state_.journal,
                state_.peers),
      disk_watch_(state_, state_.full),
      partitions_(state_, state_.work, state_.journal, state_.held, [this] { hurry(); }),
      coordinators_(state_, state_.work, fitness_, partitions_, [this] { router_.take_returned(); }),
      catch_up_(state_, coordinators_, fitness_, state_.peers),
      exchanges_(
          state_, state_.work, state_.journal, state_.held, [this](PartitionId id) { return wake(id); },
          [this](PartitionId id, const Entry& entry) { return coordinators_.enter(id, entry); },
          [this](PartitionId id) { coordinators_.count_own_log(id); },
          [this](NodeNumber node, uint32_t began) { return memory_.note_forgot(node, began); },
          [this](const Exchanges::Pulled& pulled) { exchanged(pulled); }),
      hints_(state_, state_.work, state_.journal, coordinators_),
      memory_(state_, state_.own, state_.work, state_.journal, state_.peers, exchanges_,
              [this] {
                std::vector<Partition*> all;
                for (auto& [id, partition] : partitions())
                  if (partition->may_count()) all.push_back(partition.get());
                return all;
              }),
      router_(state_, state_.work, partitions_, coordinators_),
      upkeep_(
          state_, state_.work, state_.journal, state_.held, partitions(),
          [this] {
            checkpoint();
            return disk_.checkpoint_runs() || disk_.awaits_huge_update();
          },
          [this](Partition& partition) { partitions_.wake(partition); }),
      disk_(state_, state_.own, state_.compatibility, state_.work, state_.journal, state_.held, state_.peers,
            partitions_, exchanges_, memory_),
      moves_(
          state_, state_.work, state_.journal, state_.peers, partitions_, coordinators_, exchanges_, hints_,
          [this](const topology::Revision& next) {
            state_.adopt(next);
            for (const auto& [id, partition] : partitions_.all())
              partition->changes.configure(state_.topology);
          },
          [this] { dismiss(); }),
      scripts_(state_, state_.work, [this](PartitionId id) { return wake_coordinator(id); }),
      lookups_(state_, state_.work),
      hot_(state_, state_.work, partitions_, seed),
      steward_(state_, state_.work, partitions_, coordinators_,
               [this](const topology::Revision& next) { return moves_.adopt(next); }),
      clocks_(std::make_unique<ClockProbes>(state_, state_.work, state_.peers)),
      inbox_(state_, state_.work,
             {reports_, partitions_, coordinators_, moves_, exchanges_, hints_, folding_, memory_, router_,
              versions_, fitness_, upkeep_, lookups_, waiters_, slots_, hot_, steward_, *clocks_,
              [this] { hurry(); }}) {
  partitions_.hold_own();
}

Node::~Node() = default;

Status Node::recover(Now now) {
  state_.now = now;
  Status recovered = disk_.recover();
  if (!recovered) return recovered;
  clocks_->keeper().restore(state_.host.boot_id, disk_.logged_time());
  clocks_->refresh(!memory_.joined());
  hints_.load();
  return recovered;
}

void Node::hurry() { next_tick_ = std::min(next_tick_, state_.now.monotonic + kTickEvery); }

// -- frames

void Node::take_frames(std::vector<std::pair<NodeNumber, Bytes>>& out) {
  // check_news() may find damage and end this incarnation, whose votes must then not be sent.
  check_news();
  state_.work.out.open_gates(state_.journal.durable);  // Releases messages whose log is already synced.
  if (settler_.has_news()) {
    hurry();
    settler_.advance();
  }
  if (state_.work.awaited.any_changed()) waiters_.wake();
  router_.barriers().send_questions();
  coordinators_.ask_for_confirmations();
  state_.work.streams.send_reports(state_.work.out, false);
  state_.journal.store.request_sync(state_.work.out.wanted_sync());
  if (!state_.work.out.has_frames()) return;
  const size_t before = out.size();
  state_.work.out.take_frames(signs_.header(), out);
  for (size_t i = before; i < out.size(); ++i)
    if (Peer* peer = state_.peers.find(out[i].first)) {
      peer->said = state_.now.monotonic;
      peer->round_trips.note_frame(state_.now.monotonic, out[i].second.size());
    }
}

std::vector<Inbox::WanMessage> Node::handle_frame(Now now, NodeNumber from, BytesView frame, size_t* done) {
  state_.now = now;
  const BytesView whole = frame;
  const size_t begin = done != nullptr ? std::exchange(*done, whole.size()) : 0;
  Peer* const sender = state_.peers.find(from);
  if (sender == nullptr) return {};
  if (begin == 0) sender->round_trips.note_frame(now.monotonic, whole.size());
  const auto header = decode_header(frame);
  if (!header) {
    state_.note(LogLevel::warn, "a peer's frame was refused peer=" + state_.name_of(from) + " why=\"" +
                                    header.error().message + "\"");
    return {};
  }
  if (header->cluster != signs_.cluster()) {
    versions_.disagree(
        from,
        "its cluster name, seed or partitions differ, or its placement, whole_databases or first_format");
    return {};
  }
  if (versions_.refuse_if_too_old(from, *header)) {
    // A joining node of another region is answered although its version is refused. The only node of a region
    // joins even without answers, and would then not learn that its disk has lost data.
    if (header->joining && !state_.peers.find(from)->local)
      memory_.on_hello(from, {header->start, header->random});
    return {};
  }
  inbox_.begin(from, header->random, header->start);
  if (frame.starts_with(kCopiesMark)) {
    // This header is ignored, because older headers follow it, and their age measures the link's delay.
    const Peer& peer = *state_.peers.find(from);
    if (peer.local || peer.start != header->start || peer.random != header->random) return {};
  } else if (!hear(from, *header)) {
    return {};
  }
  if (begin > 0) frame = whole.substr(begin);
  if (auto handled = inbox_.take(frame, done != nullptr ? kFramePortionBytes : SIZE_MAX); !handled)
    state_.note(LogLevel::warn, "a peer's frame is broken peer=" + state_.name_of(from) + " why=\"" +
                                    handled.error().message + "\"");
  else if (done != nullptr)
    *done -= frame.size();
  // A checkpoint may be due, because one iteration of the event loop can bring more than a memtable holds. On
  // a full disk, every write would trigger a checkpoint, so the timer starts checkpoints instead.
  if (!state_.store.disk_full()) checkpoint();
  return inbox_.take_wan_messages();
}

bool Node::hear(NodeNumber from, const FrameHeader& header) {
  const Now now = state_.now;
  if (!header.joining) state_.peers.find(from)->twin = {header.random, now.monotonic};
  const Peer before = *state_.peers.find(from);
  const Peers::Heard heard = state_.peers.hear(now, from, header);
  if (heard == Peers::Heard::outdated) {
    const Peer& accepted = *state_.peers.find(from);
    state_.work.out.send(from, Refuse{accepted.start, accepted.random});
    return false;
  }
  // This frame may let the node join, and its first timestamps must take the sender's clock into account.
  if (state_.own.joining && heard == Peers::Heard::came_up) refresh_time();
  if (header.revision < state_.revision.number) {
    moves_.tell_revision(from);
    // This region is closed for removal. A peer that does not know that yet must commit nothing (rule 28).
    if (before.local && state_.step == topology::RegionStep::closed) return false;
  }
  // Every frame lists the incarnations whose acknowledgements no longer count (rule 16).
  for (const auto& [node, start] : header.forgot)
    if (node != state_.self && !state_.own.joining) memory_.note_forgot(node, start);
  // The frame is from before the sender lost its disk's state, so its acknowledgements no longer count.
  if (before.local && !header.joining && header.start < state_.peers.find(from)->forgot) return false;
  if (before.local && header.sessions != crdt::Hlc{}) {
    state_.work.effects.for_streams().sessions = true;
    // This node's watermarks must reach the timestamps that the peer has given to sessions (rule 18).
    state_.work.hlc.observe(header.sessions, state_.data_time_ms());
  }
  if (before.random == header.random && (header.synced < before.synced || !before.up || !before.linked))
    memory_.rollbacks().tell_early(*state_.peers.find(from));
  // Lost disks and damaged rows must be handled before any vote in this frame is counted.
  check_news();
  if (heard == Peers::Heard::came_up) {
    if (before.local) {
      fitness_.note_return(from, before.heard_of() && before.random == header.random);
      catch_up_.note_return(from);
      state_.work.out.send(from, fitness_.report());
    }
    router_.on_peer_down(from);  // The requests in flight at the peer's earlier process are lost.
    state_.note(LogLevel::info,
                "peer is up peer=" + state_.name_of(from) + " start=" + std::to_string(header.start));
    if (before.local) coordinators_.each([&](Coordinator& coordinator) { coordinator.on_peer_up(from); });
  }
  if (before.local &&
      (heard == Peers::Heard::came_up || before.vote != header.vote || before.leaving != header.leaving ||
       before.joining != header.joining || before.full != header.full))
    partitions_.wake_all();  // The preferred coordinators may have changed.
  return true;
}

void Node::handle_link(Now now, NodeNumber peer, bool up) {
  state_.now = now;
  state_.peers.link(peer, up);
  if (Peer* gone = up ? nullptr : state_.peers.find(peer)) gone->twin.reset();
  if (!up) slots_.tick();
}

void Node::handle_renewal(Now now, NodeNumber peer) {
  state_.now = now;
  router_.on_connection_lost(peer);
}

void Node::peer_down(NodeNumber node) {
  state_.note(LogLevel::info, "peer is down peer=" + state_.name_of(node));
  router_.on_peer_down(node);
  exchanges_.on_peer_down(node);
  if (state_.peers.find(node)->local) partitions_.wake_all();
}

void Node::check_news() {
  if (state_.work.effects.any_forgot())
    for (const NodeNumber node : state_.work.effects.take_forgot())
      coordinators_.each([&](Coordinator& coordinator) { coordinator.on_forgot(node); });
  if (memory_.is_rolled_back() && state_.store.has_room()) recover_from_rollback();
  if (!state_.held.damaged.empty() && memory_.joined()) recover_from_damage();
}

// -- events from this node

// The handlers of the operations that the node answers itself (site `node` in region/request/operations.def).
struct Node::Handlers {
  void report_cluster(const ReplyTo& to, const Request& /*request*/) const {
    self.reports_.answer_cluster(to);
  }
  void inspect_replicas(const ReplyTo& to, const Request& request) const {
    self.reports_.begin_inspection(to, request.key);
  }
  void collect_slow_logs(const ReplyTo& to, const Request& request) const {
    self.reports_.collect_slow_logs(to, arg::LatestEntries::of(request));
  }
  void read_many(const ReplyTo& to, Request&& request) const {
    self.router_.shared_reads().begin(to, std::move(request), self.router_.room(), self.hot_.keys());
  }
  void run_script_alone(const ReplyTo& to, Request&& request) const {
    self.scripts_.add_alone(to, std::move(request));
  }
  void ask_about_scripts(const ReplyTo& to, const Request& request) const {
    self.lookups_.begin(to, request);
  }
  void await_items(const ReplyTo& to, const Request& request) const { self.waiters_.begin(to, request); }
  void end_wait(const ReplyTo& to, const Request& request) const {
    self.waiters_.end_by_request(to, request);
  }
  void survey_hot_keys(const ReplyTo& to, const Request& /*request*/) const { self.hot_.begin(to); }

  Node& self;
};

void Node::handle_request(Now now, const ReplyTo& to, Request&& request) {
  state_.now = now;
  hurry();
  if (const Op op = request.op; info_of(op).site == OpSite::node)
    return call_member_handler<OpSite::node>(op, Handlers{*this}, to, std::move(request));
  if (state_.topology.is_stretched()) {
    // A restored value must not become a late write.
    if (request.op == Op::put_back) request.op = Op::put_back_conditionally;
    // The cluster may gain replicas before the request runs, and the present quorums would then be too small.
    if (request.r == state_.home().r) request.r = 0;
    if (request.w == state_.home().w) request.w = 0;
  }
  hot_.keys().count(request);
  router_.handle(to, std::move(request));
}

void Node::handle_storage(Now now) {
  state_.now = now;
  const storage::Events events = state_.journal.store.poll();
  if (events.failed) state_.work.fatal = "the store failed: " + events.failed->message;
  if (events.checkpoint_done) {
    disk_.note_checkpoint_done();
    // The other memtable may be waiting for its checkpoint, and the store has no room until that has run.
    checkpoint();
  }
  const bool room = state_.store.has_room();
  if (events.checkpoint_done || (room && !had_room_)) {
    // Waiting client requests are retried at once, before a peer's next message can fill the memtable again.
    coordinators_.each([](Coordinator& coordinator) { coordinator.on_room(); });
    router_.retry_parked();
  }
  had_room_ = room;
  if (events.prefetched || events.unthrottled) router_.retry_parked();
  if (events.prefetched) exchanges_.continue_reading();
  partitions_.missed().ask_where_there_is_room();
  if (events.durable <= state_.journal.durable) return;
  state_.journal.durable = events.durable;
  std::vector<PartitionId> touched;
  state_.work.effects.take_durable(events.durable, [&](const Effects::Logged& entry) {
    Coordinator* coordinator = wake_coordinator(entry.partition);
    if (coordinator == nullptr) return;
    coordinator->on_own_durable(entry.dot);
    touched.push_back(entry.partition);
  });
  coordinators_.take_votes(state_.work.streams.count_durable(events.durable, state_.peers));
  std::ranges::sort(touched);
  touched.erase(std::unique(touched.begin(), touched.end()), touched.end());
  for (const PartitionId id : touched)
    if (Coordinator* coordinator = wake_coordinator(id)) coordinator->serve();
  coordinators_.weak_answers().serve();
  state_.work.out.open_gates(events.durable);
}

void Node::handle_tick(Now now) {
  state_.now = now;
  if (!state_.held.half_merged.empty() && now.monotonic >= next_merge_) merge_on();
  upkeep_.step();
  if (scripts_.run()) router_.take_returned();
  if (router_.may_go_on()) router_.retry_parked();
  if (now.monotonic < next_tick_) return;
  next_tick_ = now.monotonic + kTickEvery;
  for (const NodeNumber node : state_.peers.expire(now)) peer_down(node);
  refresh_time();
  fitness_.refresh();
  if (disk_watch_.look()) partitions_.wake_all();
  state_.work.disk_shares.follow_peers(state_);
  memory_.tick();
  // After recovering from a lost disk, this node acknowledges all its updates, so that they count again.
  if (std::exchange(standing_seen_, state_.own.standing) == Standing::lost &&
      state_.own.standing == Standing::vote)
    for (const auto& [id, partition] : partitions()) partitions_.acceptor(id).acknowledge_all();
  if (!state_.own.joining && state_.joined_at.ns == INT64_MIN) state_.joined_at = now.monotonic;
  const bool second = now.monotonic >= next_second_;
  memory_.witness(second, seconds_ % kFarPositionsSeconds == 0);
  if (second) tick_second();
  upkeep_.forget_surplus_ids();
  coordinators_.release_overdue();
  state_.work.streams.send_reports(state_.work.out, true);
  // A tick visits only the partitions that are marked as awake, which have work under way. Timeouts or
  // changes of peers may give work to other partitions, so all partitions are woken once a second.
  std::vector<Partition*> again;
  for (Partition* partition : partitions_.take_awake()) {
    partition->is_awake = false;
    if (coordinators_.tick(*partition)) again.push_back(partition);
  }
  for (Partition* partition : again) partitions_.wake(*partition);
  state_.work.load.busy_partitions = again.size() + partitions_.timers();
  router_.tick();
  coordinators_.weak_answers().tick();
  hints_.tick();
  received_watermarks_.tick();
  lookups_.tick();
  waiters_.tick();
  slots_.tick();
  hot_.tick();
  exchanges_.tick();
  reports_.tick();
  upkeep_.tick();
  checkpoint();
  partitions_.missed().ask_where_there_is_room();
  partitions_.missed().repeat(state_.peers.distance());
  state_.journal.store.request_sync(state_.store.log_end());  // No sync is deferred for more than a tick.
  signs_.beat();
  versions_.tell();
  if (quiet()) next_tick_ = now.monotonic + kIdleTickEvery;
  next_tick_ = std::min(next_tick_, state_.peers.next_timeout());
}

void Node::refresh_time() {
  clocks_->refresh(!memory_.joined());
  if (const auto record = clocks_->keeper().next_record(state_.now, state_.host.boot_id, disk_.logged_time()))
    disk_.log_time(*record);
}

uint64_t Node::expiry_stalled_ms() const {
  if (state_.own.joining) return 0;
  crdt::Hlc highest = state_.work.hlc.highest();
  for (const auto& [id, partition] : partitions_.all()) highest = std::max(highest, partition->stamp());
  const uint64_t ahead_ms = highest.wall_ms() - std::min(highest.wall_ms(), state_.data_time_ms());
  return state_.peers.time().apart_ms + (ahead_ms > kRoughlyAgreeMs ? ahead_ms : 0);
}

Result<uint64_t> Node::repair_time() {
  if (state_.own.joining && !awaits_time())
    return {Errc::unavailable, "this node is still joining its cluster; try again soon"};
  if (!state_.own.joining && !state_.compatibility.has_agreed_on(Feature::agreed_time))
    return {Errc::refused, state_.why_not_agreed("the time can be repaired")};
  refresh_time();
  const uint64_t before_ms = state_.data_time_ms() - state_.peers.time().apart_ms;
  if (!clocks_->keeper().repair(state_.now, clocks_->survey(), before_ms + expiry_stalled_ms()))
    return {Errc::refused, "the clocks of the running nodes disagree; correct the clocks, and try again"};
  refresh_time();
  return state_.own.joining ? 0 : std::max(before_ms, state_.data_time_ms()) - before_ms;
}

// Merges one step of a large update. After the last step, the work that waited for the key continues.
void Node::merge_on() {
  next_merge_ = state_.now.monotonic + kMergeEvery;
  const bool is_limited =
      (disk_.checkpoint_runs() || disk_.awaits_huge_update()) && !state_.store.disk_full();
  if (is_limited && merged_in_checkpoint_ >= kMergedInCheckpointMax) return;
  const PartitionId id = state_.held.half_merged.front();
  Partition& partition = *wake(id);
  const size_t bytes = partition.merge_on();
  if (is_limited) merged_in_checkpoint_ += std::max(state_.clears.merged_a_step, bytes / kBytesOfMergedRow);
  if (partition.data().is_half_merged()) return checkpoint();
  std::erase(state_.held.half_merged, id);
  checkpoint();
  partitions_.missed().ask_again(id);
  if (Coordinator* coordinator = wake_coordinator(id)) coordinator->on_merged();
}

void Node::finish_merges() {
  for (const PartitionId id : state_.held.half_merged) wake(id)->finish_merge();
}

bool Node::quiet() const {
  return upkeep_.quiet() && partitions_.all_rest() && router_.in_work() == 0 && exchanges_.idle() &&
         !state_.own.joining && state_.own.standing == Standing::vote && state_.held.damaged.empty() &&
         !state_.leaving && !state_.full && waiters_.next_timeout() > state_.now.monotonic + kIdleTickEvery;
}

void Node::tick_second() {
  next_second_ = state_.now.monotonic + kSecond;
  storage::Batch batch;
  ++seconds_;
  state_.work.streams.tick_second(state_.now.monotonic);
  state_.work.received_numbers.tick_second();
  state_.work.pending_buffer.free_spare_chunks();
  state_.held.rows.snapshots().expire(state_.now.monotonic);
  if (!state_.own.joining && state_.store.has_reserve()) {
    upkeep_.forget_old_ids(batch);
    if (!batch.empty()) state_.journal.commit_from_reserve(std::move(batch));
    if (!state_.store.has_room()) partitions_.missed().ask_for_removes();
  }
  for (auto& [id, partition] : partitions()) {
    if (partition->backlog.note_ages()) partition->note_changed();
    if (peek_coordinator(id) == nullptr && partition->is_member()) {
      coordinators_.report_vacant(*partition);
      partitions_.acceptor(id).look_for_uncommitted();
    }
    partitions_.wake(*partition);
  }
  state_.work.sync_holds.expire(state_);
  retain_log(state_, state_.journal.store, partitions(), exchanges_);
  moves_.look(seconds_);
  steward_.tick();
  folding_.tick_second();
  upkeep_.comparisons().gaps().tick_second(exchanges_);
  catch_up_.tick_second();
  signs_.tell_hearing(true);
  coordinators_.tell_if_unserved();
  versions_.tell_if_some_wait();
  versions_.judge_protection();
}

// Retires a node that the cluster no longer needs. The node may serve clients for a notice period before it
// drains, but not if the revision lists it as having left, because its peers have then forgotten it.
void Node::dismiss() {
  state_.unneeded = true;
  if (!state_.host.gives_notice || state_.revision.has_left(state_.self)) begin_drain(state_.now);
}

void Node::withdraw() {
  if (!std::exchange(state_.host.withdraws, true)) partitions_.wake_all();
}

void Node::begin_drain(Now now) {
  state_.now = now;
  state_.leaving = true;
  state_.work.load.gives_up_locks = false;
  state_.drain_began = now.monotonic;
  state_.note(LogLevel::info, "drains in_work=" + std::to_string(router_.in_work()));
}

// Ends the notice period for clients. If the whole region is being removed, the node does not drain yet,
// because its coordinators still have to send the region's last writes.
void Node::end_notice(Now now) {
  if (state_.unneeded) return begin_drain(now);
  state_.has_given_notice = true;
}

bool Node::drained() const {
  // Two heartbeats must have told the peers that this node leaves, and no output may wait for a log sync.
  return state_.leaving && router_.in_work() == 0 && state_.work.out.gates_empty() &&
         state_.now.monotonic - state_.drain_began > Peers::kHeartbeatLocal * 2 + state_.peers.distance();
}

void Node::checkpoint() {
  if (disk_.is_checkpoint_due() && disk_.checkpoint(hints_.copy_weak_writes(partitions_.all()))) {
    upkeep_.note_checkpoint();
    merged_in_checkpoint_ = 0;
  }
}

// A damaged or missing row is handled like an outdated disk (docs/internals/hazards.md, 30 and 38). The row's
// partition begins again with an empty version vector. The node begins a new incarnation, which does not vote
// until anti-entropy syncs have brought everything back.
void Node::recover_from_damage() {
  for (const PartitionId id : state_.held.damaged) {
    const Partition* partition = wake(id);
    // A reset also erases the partition's intact rows, so another node must be available to supply them.
    if (partition == nullptr || memory_.can_regain_now(*partition)) continue;
    if (memory_.can_regain(*partition)) return;
    state_.work.fatal =
        "a damaged row was found in partition " + std::to_string(raw(id)) +
        ", and there is no other replica or region to fetch it from: restore this data directory "
        "from a backup";
    return;
  }
  // A node that is still recovering has acknowledged nothing since, so it needs no new incarnation.
  const bool new_start = state_.own.joining || !memory_.regaining();
  if (new_start) {
    coordinators_.depose_all();
    state_.own.joining = true;  // The node hides its data until it has room to log the loss.
  }
  if (!state_.store.has_room()) return;
  const std::set<PartitionId> damaged = std::exchange(state_.held.damaged, {});
  storage::Batch batch;  // All changes share one batch, because the store may have no room for a second.
  if (new_start) exchanges_.abandon_all(batch);
  state_.work.counted.partitions_lost += damaged.size();
  for (const PartitionId id : damaged) {
    exchanges_.drop_scans(id);
    if (!new_start) exchanges_.abandon(id, batch);
    exchanges_.forget(id);
    state_.note(LogLevel::error,
                "a damaged row was found, the partition is fetched again from other replicas partition=" +
                    std::to_string(raw(id)));
    if (Partition* partition = wake(id)) partition->reset(batch);
  }
  if (new_start)
    memory_.lose(std::move(batch));
  else
    memory_.fetch_again(damaged, std::move(batch));
}

// A node that was rolled back has an outdated disk, and its incarnation would reuse dots (rule 102).
void Node::recover_from_rollback() {
  storage::Batch batch;
  exchanges_.abandon_all(batch);
  memory_.lose(std::move(batch));
}

void Node::handle_refused(Now now, NodeNumber by) {
  state_.now = now;
  versions_.disagree(by, "it does not have this node");
}

void Node::exchanged(const Exchanges::Pulled& pulled) {
  const PartitionId id = pulled.partition;
  Partition& partition = *wake(id);
  if (pulled.lost) memory_.on_exchanged(partition, pulled);
  if (pulled.lost && memory_.take_if_forked(partition)) state_.held.damaged.insert(id);
  memory_.look_for_skipped_starts(partition);
  if (Coordinator* coordinator = wake_coordinator(id)) {
    coordinators_.count_own_log(id);
    // The sync has marked updates as committed without notifying the streams to other regions.
    for (const topology::Region& region : state_.topology.regions)
      state_.work.effects.for_streams().committed.emplace(id, region.id);
    return coordinator->on_synced();
  }
  partition.uncommitted_watch.restart();
  if (state_.own.standing == Standing::vote) partitions_.acceptor(id).acknowledge_all();
}

}  // namespace atolldb::region
