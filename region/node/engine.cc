#include "region/node/engine.h"

#include <algorithm>

#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/core/routing/ways.h"
#include "region/core/state/value_share.h"
#include "region/node/admission.h"
#include "region/node/audit_port.h"
#include "region/node/backup_port.h"
#include "region/node/console_report.h"
#include "region/node/copy_waits.h"
#include "region/node/departures.h"
#include "region/node/detour_port.h"
#include "region/node/events/event_setting.h"
#include "region/node/events/notifier.h"
#include "region/node/health.h"
#include "region/node/key_scan.h"
#include "region/node/moved_data.h"
#include "region/node/races/race_detector.h"
#include "region/node/readiness.h"
#include "region/node/region_report.h"
#include "region/node/report.h"
#include "region/node/service_port.h"
#include "region/node/tracking_port.h"
#include "region/node/users_port.h"
#include "region/node/wan_port.h"
#include "region/request/arguments.h"
#include "region/request/dispatch.h"
#include "region/request/refusals.h"
#include "region/request/request_revision.h"
#include "region/request/request_transaction.h"
#include "topology/peer_messages.h"
#include "wan/core/reach.h"

namespace atolldb::node {

namespace {
constexpr size_t kMuchOutput = 4u << 20;
constexpr Duration kKeysEvery = Duration::seconds(1);
constexpr const char* kHasLeft =
    "this node has left the cluster: use another one, and the topology file that the others have";

// Returns the state that heartbeats declare. When it changes, the keepalive thread needs a new heartbeat,
// because an outdated heartbeat would revert the change at the peers.
auto declared_state(const region::NodeState& state) {
  return std::tuple(state.own.start, state.own.standing, state.own.joining, state.leaving, state.unneeded,
                    state.full, state.revision.number, state.host.health);
}
}  // namespace

class Engine::Impl {
 public:
  Impl(const EngineConfig& config, const topology::Revision& revision, storage::Store& store, EventLog& log)
      : node(revision, config.self, config.seed, store, log, config.clears, config.version),
        port(node, config.backlog_sync_bytes),
        streams(port),
        detour_port(node, reach, streams, cuts),
        detours(detour_port),
        health(node.state(), config.disk_space, [this](NodeNumber peer) { return reach.reaches(peer); }),
        databases(node, config.lookups),
        departures(node.state()),
        users(node, service_port, config.users, config.seed),
        subscriptions(config.subscriptions),
        broker(service_port, *subscriptions),
        tracking_port(node, config.tracker),
        races(node, streams, config.reports_races),
        backups(node.state(), service_port, config.backups) {
    node.host() = config.host;
    if (config.trail != nullptr)
      audit_port = std::make_unique<AuditPort>(node.state(), service_port, *config.trail);
    node.work().out.set_tracer(config.host.tracer);
    join_desk = config.answer_join;
    node.steward().voter().restore(config.vote);
    node.steward().configure(config.out_after, [disk_space = config.disk_space] {
      const DiskSpace disk = disk_space();
      return disk.bytes == 0 ? std::nullopt : std::optional(disk.free_bytes);
    });
    ensure(config.backlog_sync_bytes > 0, "the threshold of backlog syncs is at least 1");
    if (config.protection) node.protection().begin(*config.protection);
    node.host().status_report = [this, traffic = config.traffic] {
      return console_report(status(), traffic(), node.state().now.monotonic.ns / 1'000'000);
    };
    node.host().key_report = [this](KeyView key) { return console_inspect_json(node, key); };
  }

  // `direct` is true if the frame came straight from its sender, and was not relayed through a third region.
  void handle_frame(Now now, NodeNumber from, BytesView frame, bool direct, size_t* done = nullptr) {
    const auto process = listens(from);
    for (const auto& message : node.handle_frame(now, from, frame, done))
      if (const Status handled = dispatch(now, message, direct); !handled)
        node.state().note(LogLevel::warn,
                          "a message of another region is broken peer=" + node.state().name_of(message.from) +
                              " why=\"" + handled.error().message + "\"");
    port.set_relayed(false);  // Queued parcels, which are admitted later, have come directly.
    if (const auto after = listens(from); after && after != process) streams.handle_peer_up(now, from);
  }

  void handle_direct_frame(Now now, NodeNumber from, BytesView frame, size_t* done) {
    const region::Peer* peer = node.state().peers.find(from);
    if (peer != nullptr && !peer->local) detours.handle_direct(now, from);
    handle_frame(now, from, frame, true, done);
  }

  Status handle_detour_message(Now now, NodeNumber from, BytesView message) {
    const auto arrived = detours.handle_message(now, from, message);
    if (!arrived) return arrived.error();
    if (const std::optional<wan::Via>& via = *arrived) handle_frame(now, via->from, via->frame, false);
    return ok();
  }

  // Passes a message of wan/core or of a service to its owner.
  Status dispatch(Now now, const region::Node::WanMessage& message, bool direct) {
    const auto& [from, bytes, relayed] = message;
    const region::NodeState& state = node.state();
    const uint64_t type = wan::type_of(bytes);
    if (!topology::rules_of_message(type).admits({.is_from_region = state.region_of(from) == state.region,
                                                  .is_relayed = relayed,
                                                  .is_joining = state.own.joining}))
      return ok();
    port.set_relayed(relayed);
    switch (type) {
      case number_of(wan::MessageType::via):
      case number_of(wan::MessageType::probe):
        return direct ? handle_detour_message(now, from, bytes) : ok();
      case number_of(wan::MessageType::unheard):
        // Ignore a node's duplicate process: it hears nobody, because peers are connected to the first one.
        if (!node.runs_beside_another(from)) reach.handle_unheard(now, from);
        return ok();
      case services::message_type::users:
        return users.handle_message(from, bytes);
      case services::message_type::backups:
        return backups.handle_message(bytes);
      case services::message_type::published:
      case services::message_type::interests:
      case services::message_type::receipt:
        return broker.handle_message(now.monotonic, from, bytes);
      case services::message_type::event_handover:
        return notifier.handle_message(from, bytes);
      case services::message_type::nudge:
        return tracking_port.handle_message(bytes);
      case services::message_type::event_flags:
        return event_setting.handle_message(from, bytes);
      case services::message_type::ask_events:
      case services::message_type::events:
        return audit_port ? audit_port->handle_message(from, bytes) : ok();
      case services::message_type::grants:
        return races.handle_message(message);
      case number_of(wan::MessageType::await):
      case number_of(wan::MessageType::reached):
        return confirmations.handle_message(now.monotonic, from, bytes);
      default:
        return streams.handle_message(now, from, bytes);
    }
  }

  void explain_replies() {
    const region::NodeState& state = node.state();
    if (state.host.tracer == nullptr) return;
    for (const auto& [to, bytes] :
         state.host.tracer->note_output(state.store.log_end().value, state.journal.durable.value))
      if (!bytes.empty()) node.work().out.send_first(to, region::Waited{bytes});
  }

  void follow_regions() {
    if (regions == node.state().present) return;
    regions = node.state().present;
    streams.handle_regions(node.state().now);
  }

  void check_links(Now now) {
    const auto unheard = reach.handle_tick(now, [&](NodeNumber number) {
      const region::Peer* peer = node.state().peers.find(number);
      if (peer == nullptr) return wan::Reach::Signs{};
      // Frames that are relayed through a third region prove nothing about the direct connections.
      const bool heard = peer->up || peer->delay.is_receiving(now.monotonic);
      // The complaints that a site has sent during a cut arrive after it. Replacing the connections then
      // would cut the site off a second time, so they get a new period of patience.
      const bool has_returned = now.monotonic - peer->up_since < node.state().peers.distance() * 5;
      return wan::Reach::Signs{
          heard && !detours.is_silent(number),
          has_returned || (peer->delay.is_sending(now.monotonic) && !detours.forwarder_of(number))};
    });
    if (unheard.empty()) return;
    Bytes message;
    encode(wan::Unheard{}, message);
    for (const NodeNumber peer : unheard) {
      if (detours.forwarder_of(peer))
        detour_port.send_unheard(peer);
      else
        port.send(peer, message);
    }
  }

  // Wraps each frame that a third region has to relay, and addresses it to the relaying node. The frames of
  // `detour_port` are sent first, because their headers may be older than those of the other frames.
  std::vector<PeerFrame> route(std::vector<std::pair<NodeNumber, Bytes>>&& frames) {
    if (detours.has_routes())
      std::erase_if(frames, [this](const auto& frame) {
        const auto forwarder = detours.forwarder_of(frame.first);
        if (forwarder) detour_port.send(*forwarder, wan::Via{node.state().self, frame.first, frame.second});
        return forwarder.has_value();
      });
    std::vector<PeerFrame> out = detour_port.take_frames();
    out.reserve(out.size() + frames.size());
    for (auto& [to, bytes] : frames) out.push_back({to, std::move(bytes)});
    if (port.has_copies())
      for (auto& [to, bytes] : port.take_copies())
        if (!detours.forwarder_of(to)) out.push_back({.to = to, .bytes = std::move(bytes), .is_copy = true});
    return out;
  }

  // Passes one kind of pending event to the streams to other regions. Returns false if no event is pending.
  bool tell_streams() {
    const Now now = node.state().now;
    region::Effects::StreamNews& news = node.work().effects.for_streams();
    if (confirmations.owes_answers())
      for (const auto& [partition, issuer] : news.committed) confirmations.handle_committed(partition);
    if (!news.committed.empty())
      streams.handle_committed(now, std::exchange(news.committed, {}));
    else if (std::exchange(news.awaited, false))
      streams.skip_beat(now);
    else if (!news.marked.empty())
      streams.handle_marked(now, std::exchange(news.marked, {}));
    else if (std::exchange(news.sessions, false))
      streams.handle_sessions(now);
    else if (std::exchange(news.tokens, false))
      streams.handle_tokens(now);
    else if (!news.wanted.empty())
      streams.handle_wanted(now, std::exchange(news.wanted, {}));
    else
      return false;
    return true;
  }

  std::string status() {
    return status_json(node, streams, reach, detours, health, readiness, departures, cuts, broker, users,
                       races.records(), databases, copy_waits.recent_fault(),
                       std::max(audit_port ? audit_port->last_backup_ms() : 0, backups.restorable_ms()),
                       backups);
  }

  // Some clients ask for the key counts whenever they connect, so the counts are cached for a second.
  const region::KeyCounts& keys() {
    const Instant now = node.state().now.monotonic;
    if (now >= keys_again) {
      keys_known = region::estimate_keys(node.state(), node.partitions());
      keys_again = now + kKeysEvery;
    }
    return keys_known;
  }

  // Returns the response if this node answers the request by itself, without a partition's coordinator.
  std::optional<region::Response> answer(const region::Request& request) {
    const bool is_own = region::info_of(request.op).site == region::OpSite::engine;
    const std::optional<Error> refusal = refusal_at_node(node.state(), users, request);
    if (!is_own && !refusal && !node.state().revision.has_left(node.state().self)) return std::nullopt;
    region::Response response;
    if (refusal)
      response = region::rejected(*refusal);
    else if (is_own)
      region::call_member_handler<region::OpSite::engine>(request.op, *this, request, response);
    else
      response = region::rejected(Errc::unavailable, kHasLeft);
    response.node = node.state().self;
    return response;
  }

  // These functions and take_file() handle the operations marked `engine` in region/request/operations.def.
  // The C++ library cannot tell which writes loose quorums make weak, so it guards none in such a region.
  void answer_ping(const region::Request& /*request*/, region::Response& response) {
    const region::NodeState& state = node.state();
    response.stamp_ms = state.data_time_ms();
    if (const uint64_t ms = state.peers.time().lead_ms(state.now); ms > 0)
      response.value = std::to_string(ms);
    region::put_health(readiness.report(), response);
    if (state.revision.has_left(state.self) || region::has_loose_quorums(state.home())) return;
    response.number = static_cast<int64_t>(region::guarding_of(state));
  }
  static void refuse_command(const region::Request& /*request*/, region::Response& response) {
    response = region::rejected(Errc::invalid, "this node has no Redis port");
  }
  void check_wait(const region::Request& request, region::Response& response) const {
    if (const Status valid = copy_waits.check(request); !valid) response = region::rejected(valid.error());
  }
  void answer_cluster_key(const region::Request& /*request*/, region::Response& response) {
    response.value = node.state().host.cluster_key;
    response.found = node.state().compatibility.agreed >= region::format_of(region::Feature::invitations);
  }
  void answer_event_flags(const region::Request& /*request*/, region::Response& response) {
    response.number = node.disk().event_flags().flags;
  }
  void check_event_flags(const region::Request& request, region::Response& response) const {
    if (const Status valid = event_setting.check(request); !valid) response = region::rejected(valid.error());
  }
  void answer_events(const region::Request& request, region::Response& response) const {
    if (const auto query = audit::decode_query(request.value))
      response.value = encode_page(audit_port ? audit_port->find(*query) : audit::Page());
    else
      response = region::rejected(query.error());
  }
  // The client port records the event, because it knows the sender.
  static void accept_report(const region::Request& /*request*/, region::Response& /*response*/) {}
  void answer_backups(const region::Request& request, region::Response& response) {
    response = backups.handle_request(request);
  }
  void answer_users(const region::Request& request, region::Response& response) const {
    users.read(request, response);
  }
  void check_users_change(const region::Request& /*request*/, region::Response& response) {
    if (node.state().revision.has_left(node.state().self))
      response = region::rejected(Errc::unavailable, kHasLeft);
  }
  void answer_status(const region::Request& request, region::Response& response) {
    response.value = status();
    // `atoll node invite` names its key, and records the reply in its invitations.
    if (!request.value.empty()) response.values.push_back(users.replica().set().inviter_of(request.value));
    if (!request.args.empty())
      for (const uint64_t count : keys())
        response.values.push_back(count == region::kUnknownKeyCount ? Bytes() : std::to_string(count));
  }
  void answer_digest(const region::Request& /*request*/, region::Response& response) {
    response.value = digest_json(node);
  }
  void answer_inspect(const region::Request& request, region::Response& response) {
    node.finish_merges();
    response.value = inspect_json(node, request.key);
    refuse_if_damaged(response);
  }
  void answer_scan(const region::Request& request, region::Response& response) {
    node.finish_merges();
    scan_keys(node, request, response);
    refuse_if_damaged(response);
  }
  void forget_disk(const region::Request& request, region::Response& response) {
    const Result<bool> forgotten =
        request.value.empty() ? node.forget_earlier_disk() : node.forget_dead_peer(request.value);
    if (forgotten)
      response.found = *forgotten;
    else
      response = region::rejected(forgotten.error());
  }
  void answer_moved_data(const region::Request& request, region::Response& response) {
    response = read_moved_data(node, request);
  }
  void end_moved_data(const region::Request& request, region::Response& /*response*/) {
    drop_moved_data(node, request);
  }
  void repair_time(const region::Request& /*request*/, region::Response& response) {
    const Result<uint64_t> ms = node.repair_time();
    response = ms ? region::Response{.number = static_cast<int64_t>(*ms)} : region::rejected(ms.error());
  }
  void answer_join(const region::Request& request, region::Response& response) {
    const region::NodeState& state = node.state();
    if (const auto chosen = node.steward().announce_chosen()) (void)node.handle_revision(state.now, *chosen);
    const auto propose = [this](topology::Revision next) {
      if (audit_port) audit_port->handle_claim(next);
      return node.steward().propose_claim(std::move(next));
    };
    auto reply = join_desk ? join_desk(request.value, state.revision, state.agreed_time_ms(), propose)
                           : Result<Bytes>(Errc::invalid, "this node admits no machines");
    response = reply ? region::Response{.value = *std::move(reply)} : region::rejected(reply.error());
  }
  void begin_compaction(const region::Request& /*request*/, region::Response& response) {
    storage::Store& store = node.state().journal.store;
    response.found = store.compaction().state == storage::Compaction::State::running;
    if (node.state().own.joining)  // A joining node writes no checkpoint, and a compaction needs one.
      response = region::rejected({Errc::unavailable, "this node is still joining its cluster"});
    else if (const Status begun = store.begin_compaction(); !begun)
      response = region::rejected(begun.error());
  }
  void cancel_compaction(const region::Request& /*request*/, region::Response& response) {
    response.found = node.state().store.compaction().state == storage::Compaction::State::running;
    node.state().journal.store.cancel_compaction();
  }
  void cut_links(const region::Request& request, region::Response& response) { set_cut(request, response); }
  void heal_links(const region::Request& request, region::Response& response) { set_cut(request, response); }

  // Returns the id of the peer's process, unless the peer is down, or is joining and so drops WAN messages.
  std::optional<uint32_t> listens(NodeNumber number) {
    const region::Peer* peer = node.state().peers.find(number);
    return peer != nullptr && peer->up && !peer->joining ? std::optional(peer->random) : std::nullopt;
  }

  // Replaces the response with an error while any partition is damaged, because its rows cannot be trusted.
  void refuse_if_damaged(region::Response& response) {
    if (node.state().held.damaged.empty()) return;
    response = region::rejected(Errc::unavailable, region::kBeingRepaired);
  }

  void take_file(const region::Request& request, region::Response& response) {
    if (region::arg::Redacted::of(request)) {
      response.value = region::encode_revision(region::redacted(node.state().revision));
      return;
    }
    if (region::is_redacted(node.state().revision)) {  // An older client would adopt the empty addresses.
      response = region::rejected(Errc::unavailable, kHasLeft);
      return;
    }
    if (!request.args.empty()) {
      region::FileVoter& voter = node.steward().voter();
      if (const Status voted = voter.answer(request.args.front()); !voted)
        response = region::rejected(voted.error());
      else
        response.values.push_back(region::encode_vote(voter.vote()));
    }
    if (!request.value.empty()) {
      if (audit_port) audit_port->handle_revision();  // An earlier change is not this client's.
      const auto revision = region::decode_revision(request.value);
      const Status taken = revision ? node.handle_revision(node.state().now, *revision) : revision.error();
      if (!taken) response = region::rejected(taken.error());
      if (audit_port) audit_port->handle_sent_file();
    }
    if (region::arg::WithRegionReport::of(request))
      response.values.push_back(region::encode_report(region_report(node, streams, users.replica())));
    response.value = region::encode_revision(node.state().revision);
  }

  void set_cut(const region::Request& request, region::Response& response) {
    const auto done = cuts.apply(request, node.state());
    if (done)
      node.state().note(LogLevel::info, *done);
    else
      response = region::rejected(done.error());
  }

  region::Node node;
  WanPort port;
  wan::Streams streams;
  wan::Confirmations confirmations{port};
  CopyWaits copy_waits{node, confirmations};
  wan::Reach reach;
  decltype(declared_state(node.state())) declared;
  AnswerJoin join_desk;
  Cuts cuts;
  DetourPort detour_port;
  wan::Detours detours;
  std::vector<RegionId> regions = node.state().present;  // the regions that the streams know of
  Health health;
  DatabaseReport databases;
  Departures departures;
  ServicePort service_port{node};
  UsersPort users;
  Readiness readiness{node, streams, users};
  const std::shared_ptr<const pubsub::Subscriptions> subscriptions;
  pubsub::Broker broker;
  uint64_t reported_missed = 0;  // The broker had missed so many messages at the last output.
  TrackingPort tracking_port;
  RaceDetector races;
  BackupPort backups;
  EventSetting event_setting{node, service_port};
  Notifier notifier{node, broker};
  std::unique_ptr<AuditPort> audit_port;
  region::KeyCounts keys_known{};
  Instant keys_again{INT64_MIN};
};

Engine::Engine(const EngineConfig& config, const topology::Revision& revision, storage::Store& store,
               EventLog& log)
    : impl_(std::make_unique<Impl>(config, revision, store, log)) {}
Engine::~Engine() = default;

Status Engine::start(Now now) { return impl_->node.recover(now); }

void Engine::handle_peer_portion(Now now, NodeNumber from, BytesView frame, size_t& done) {
  impl_->handle_direct_frame(now, from, frame, &done);
}
std::function<Bytes(uint64_t)> Engine::heartbeat() const {
  return [header = impl_->node.header()](uint64_t wall_ms) mutable {
    header.wall_ms = wall_ms;
    header.time = {.is_present = true};  // This thread cannot tell whether the clock has jumped.
    return region::encode_header(header);
  };
}
void Engine::handle_link(Now now, NodeNumber peer, bool up) {
  if (impl_->reach.handle_link(now, peer, up)) impl_->node.handle_link(now, peer, up);
  up ? impl_->node.handle_renewal(now, peer) : impl_->node.handle_disconnect(peer);
  if (up && impl_->listens(peer)) impl_->streams.handle_peer_up(now, peer);
}
void Engine::handle_refused(Now now, NodeNumber by) { impl_->node.handle_refused(now, by); }
void Engine::handle_unsent(NodeNumber peer, size_t bytes) {
  impl_->node.work().answers.set_unsent(peer, bytes);
}
void Engine::handle_unread(Now now, NodeNumber from) {
  impl_->detours.handle_direct(now, from);
  impl_->node.handle_unread(now, from);
}
void Engine::handle_backlog(Now now, NodeNumber peer, Duration waited) {
  impl_->node.handle_backlog(now, peer, waited);
}
Status Engine::handle_revision(Now now, const topology::Revision& revision) {
  return impl_->node.handle_revision(now, revision);
}
void Engine::handle_storage(Now now) { impl_->node.handle_storage(now); }
void Engine::set_access(const region::Access& access, const std::string& fault) {
  // A node that has not served yet may have queued requests under outdated users, or without any users.
  const region::Protection& protection = impl_->node.protection();
  const bool has_held_back = impl_->node.state().own.joining || protection.refuses_clients() ||
                             (protection.is_unproven() && impl_->node.host().access.empty());
  if (has_held_back && impl_->node.host().access != access.digest()) impl_->node.reject_waiting_requests();
  impl_->users.note_access();
  impl_->node.host().access_fault = fault;
  impl_->node.host().access = access.digest();
  impl_->node.host().admits_everybody = access.admits_everybody();
  impl_->node.protection().set_users_file(protections_of(access));
  impl_->node.judge_protection();
}
const region::UserSet& Engine::users() const { return impl_->users.replica().set(); }
void Engine::handle_stranger_refused(NodeNumber by) {
  impl_->node.protection().note_refuses_strangers(by);
  impl_->node.judge_protection();
}
std::string Engine::status() const { return impl_->status(); }
region::HealthSigns Engine::health() const { return impl_->node.state().host.health; }
bool Engine::takes_transactions() const { return impl_->node.state().takes_transactions(); }
bool Engine::allows(region::Feature what) const { return impl_->node.state().compatibility.allows(what); }
uint64_t Engine::agreed_time_ms(Now now) const { return impl_->node.state().peers.time().agreed_ms(now); }
bool Engine::keeps_drafts_open() const { return impl_->node.state().keeps_drafts_open(); }
std::optional<Error> Engine::refusal_of_long_key(size_t bytes) const {
  const region::NodeState& state = impl_->node.state();
  const Status fits = state.compatibility.has_agreed() ? region::check_key_format(state, bytes) : ok();
  return fits ? std::nullopt : std::optional(fits.error());
}
std::optional<Error> Engine::refusal_of_regions(uint32_t regions, bool pops) const {
  return impl_->copy_waits.admit(regions, pops);
}
bool Engine::predates_disks(const region::SeenIn& seen) const {
  return impl_->node.state().predates_disks(seen);
}
std::optional<Error> Engine::refusal_of_session(const region::SeenIn& seen) const {
  const region::NodeState& node = impl_->node.state();
  if (!node.awaits_gap(seen)) return std::nullopt;
  return Error{Errc::unavailable, node.why_gap_is_awaited()};
}
void Engine::note_token(const region::SeenIn& seen) {
  if (seen.region == impl_->node.state().region) impl_->node.rounds().note_token({seen.stamp});
}
Result<int64_t> Engine::audience(pubsub::Kind kind, BytesView channel) const {
  return impl_->broker.audience(kind, channel);
}
void Engine::announce_stop() {
  impl_->node.host().stopping = true;
  impl_->readiness.update();
}
void Engine::withdraw() { impl_->node.withdraw(); }
void Engine::begin_drain(Now now) { impl_->node.begin_drain(now); }
void Engine::end_notice(Now now) { impl_->node.end_notice(now); }
bool Engine::drained() const { return impl_->node.drained() && !impl_->copy_waits.has_clients(); }
const std::vector<RegionId>& Engine::cut_regions() const { return impl_->cuts.links(); }
const std::vector<std::string>& Engine::cut_sites() const { return impl_->cuts.sites(); }

void Engine::handle_request(Now now, const ClientId& client, region::Admitted&& admitted) {
  region::Request&& request = std::move(admitted).take();
  impl_->node.set_now(now);
  const region::ReplyTo to{.client = client.route, .correlation = request.correlation};
  if (std::optional<region::Response> response = impl_->answer(request)) {
    if (request.op == region::Op::await_copies && response->outcome == region::Outcome::done)
      return impl_->copy_waits.begin(to, request);
    if ((request.op == region::Op::change_users || request.op == region::Op::merge_users) &&
        response->outcome == region::Outcome::done)
      return impl_->users.change(to, request);
    if (request.op == region::Op::set_event_flags && response->outcome == region::Outcome::done)
      return impl_->event_setting.set({client.route, to.correlation}, request);
    return impl_->node.work().out.reply(to, std::move(*response));
  }
  if (waits_for_regions(request)) return impl_->copy_waits.write(to, std::move(request));
  request.regions = 0;
  if (region::info_of(request.op).site == region::OpSite::broker)
    return impl_->broker.handle_request(now.monotonic, {client.route, to.correlation}, std::move(request));
  impl_->node.handle_request(now, to, std::move(request));
}

bool Engine::must_defer(const region::Request& request, bool has_turn) const {
  return impl_->node.intake().must_defer(request, has_turn);
}
void Engine::defer(Now now, region::DeferredRequest&& deferred) {
  impl_->node.intake().defer(now.monotonic, std::move(deferred));
}
bool Engine::has_due_deferred() const { return impl_->node.intake().has_due(); }
std::optional<region::DeferredRequest> Engine::take_deferred(Now now) {
  return impl_->node.intake().take(now.monotonic);
}
void Engine::note_overload(Now now, size_t refused) {
  impl_->node.work().counted.note_overload(now.monotonic, refused);
}
void Engine::handle_port_reply(Now now, const region::ReplyTo& to, region::Response&& response) {
  impl_->node.set_now(now);
  region::respond(impl_->node.state(), impl_->node.work(), to, std::move(response));
}

void Engine::handle_unread_replies(size_t bytes) { impl_->node.work().answers.set_unread(bytes); }

void Engine::handle_tick(Now now) {
  impl_->node.handle_tick(now);
  impl_->follow_regions();
  impl_->streams.handle_tick(now);
  tend_moved_data(impl_->node, impl_->streams.shipments());
  impl_->confirmations.handle_tick(now.monotonic);
  impl_->detours.handle_tick(now);
  impl_->broker.handle_tick(now.monotonic);
  impl_->notifier.handle_tick();
  impl_->races.handle_tick();
  impl_->check_links(now);
  impl_->health.tick();
  impl_->readiness.tick();
  impl_->databases.tick();
  impl_->backups.handle_tick();
  if (impl_->audit_port) impl_->audit_port->handle_tick();
}

bool Engine::has_much_output() const {
  return impl_->node.work().out.bytes() + impl_->detour_port.bytes() + impl_->broker.message_bytes() >=
         kMuchOutput;
}

Output Engine::take_output() {
  impl_->follow_regions();
  const bool has_polls = impl_->tracking_port.flush();
  const bool has_waits = !impl_->copy_waits.is_idle();
  if (has_waits) impl_->copy_waits.advance();
  while (impl_->tell_streams()) continue;
  impl_->users.flush();
  impl_->event_setting.flush();
  impl_->notifier.flush();
  if (impl_->audit_port) impl_->audit_port->flush();
  impl_->broker.flush(impl_->node.state().now.monotonic);
  impl_->streams.flush(impl_->node.state().now);
  impl_->node.work().load.stall_ms = impl_->streams.stall_ms(impl_->node.state().now.monotonic);
  Output out;
  if (impl_->broker.message_bytes() > 0) out.messages = impl_->broker.take_messages();
  const uint64_t missed = impl_->broker.counted().missed;
  out.has_missed_messages = std::exchange(impl_->reported_missed, missed) != missed;
  std::vector<std::pair<NodeNumber, Bytes>> frames;
  impl_->explain_replies();
  impl_->node.take_frames(frames);
  for (auto& [to, bytes] : frames) impl_->streams.append_shipped(to, bytes);
  if (!frames.empty() || impl_->detour_port.has_frames() || impl_->port.has_copies())
    out.frames = impl_->route(std::move(frames));
  out.replies = has_waits ? impl_->copy_waits.take_replies() : impl_->node.work().out.take_replies();
  out.transactions = std::exchange(impl_->node.work().forwarded_transactions, {});
  if (impl_->node.take_revised())
    out.revision = std::make_shared<topology::Revision>(impl_->node.state().revision);
  if (out.revision && impl_->audit_port) impl_->audit_port->handle_revision();
  const region::NodeState& state = impl_->node.state();
  out.unneeded = state.unneeded || state.revision.is_leaving(state.region);
  out.awaits_users = impl_->users.replica().is_starting() && !impl_->node.awaits_topology();
  out.names_senders = state.compatibility.allows(region::Feature::script_senders);
  out.starts_again = state.work.starts_again;
  out.refuses_clients = state.configurations.protection().refuses_clients();
  const auto declared = declared_state(state);
  out.heartbeat_changed = impl_->declared != declared;
  if (out.heartbeat_changed) impl_->declared = declared;
  if (impl_->reach.has_renewals()) out.renewals = impl_->reach.take_renewals();
  out.next_deadline = std::min(
      {impl_->node.next_deadline(), impl_->streams.next_deadline(), impl_->notifier.next_deadline()});
  if (has_waits) out.next_deadline = std::min(out.next_deadline, impl_->copy_waits.next_deadline());
  if (has_polls) impl_->tracking_port.take_replies(out);
  out.fatal = impl_->node.work().fatal;
  return out;
}

}  // namespace atolldb::node
