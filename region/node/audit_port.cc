#include "region/node/audit_port.h"

#include <algorithm>
#include <utility>

#include "region/services/audit/revisions.h"
#include "topology/joining/invitations.h"

namespace atolldb::node {

namespace {
constexpr Duration kAuditLookEvery = Duration::millis(100), kAskForEventsEvery = Duration::millis(500);
constexpr Duration kBetweenObservers = Duration::seconds(1);
// Within this time, the record of the node that knows who has sent a topology normally arrives.
constexpr Duration kSenderKnownWithin = Duration::seconds(2);
constexpr uint64_t kSameObservationMs = 5'000;
constexpr size_t kObservedMax = 1024;

// Returns whether `answers` is news. The first answer is not.
template <typename Name>
bool note_answering(std::map<Name, bool>& known, Name name, bool answers) {
  if (!answers && !known.contains(name)) return false;
  return std::exchange(known.try_emplace(name, true).first->second, answers) != answers;
}
}  // namespace

audit::Page AuditPort::find(const audit::Query& query) const {
  audit::Page page = trail_.find(query);
  for (const auto& peer : peers_.peers())
    if (!audit::Gossip::listens(peer) || state_.own.joining)
      page.unheard.push_back(state_.name_of(peer.node));
  return page;
}

void AuditPort::handle_tick() {
  const Instant now = state_.now.monotonic;
  if (now < next_look_) return;
  next_look_ = now + kAuditLookEvery;
  trail_.end_bursts();
  if (!state_.own.joining && !state_.leaving && !state_.unneeded) {
    look_at_nodes();
    look_at_regions();
    look_at_itself();
  }
  for (auto first = observed_.begin(); first != observed_.end() && first->first <= now;
       first = observed_.erase(first))
    if (!is_recorded(first->second)) trail_.record(std::move(first->second));
  if (now < next_ask_) return;
  next_ask_ = now + kAskForEventsEvery;
  if (!state_.own.joining) gossip_.ask_next();
}

void AuditPort::handle_claim(const topology::Revision& next) {
  handle_revision();
  for (const topology::Invitation& invitation : next.invitations) {
    const topology::Invitation* open = find_invitation(revision_, invitation.token_key);
    if (open != nullptr && open->node_key != invitation.node_key && claimants_.size() < kObservedMax)
      claimants_[invitation.node_key] = trail_.take_file_sender();
  }
}

void AuditPort::note_revision(const audit::Actor& actor) {
  if (state_.revision.number == revision_.number) return;
  const topology::Revision before = std::exchange(revision_, state_.revision);
  // A new node's first file already has the change, and its record could replace those of the members.
  if (before.number == 0 && state_.own.joining && state_.host.awaits_file) return;
  audit::Event event = audit::event_of_revision(before, state_.revision);
  if (event.kind != audit::Kind::automatic) event.actor = actor;
  for (const auto& [key, claimant] : std::exchange(claimants_, {}))
    if (event.actor.user.empty() &&
        std::ranges::count(revision_.invitations, key, &topology::Invitation::node_key) > 0)
      event.actor = claimant;
  if (event.actor.user.empty()) return observe(std::move(event), kSenderKnownWithin);
  trail_.record(std::move(event));
}

// A node that hears no majority may be the one that is cut off, so it speaks only for itself.
std::string AuditPort::failure_of(const region::Peer& peer) const {
  const topology::Region& home = state_.home();
  if (peer.leaving) return " was stopped";
  const auto heard = std::ranges::count_if(home.nodes, [&](NodeNumber one) { return state_.peers.up(one); });
  if (2 * (heard + 1) <= std::ssize(home.nodes)) return " stopped answering " + state_.name_of(state_.self);
  return home.n > home.w ? " stopped answering; its partitions fail over to other nodes"
                         : " stopped answering";
}

// A peer that is heard, but does not hear this node, records that itself.
void AuditPort::look_at_nodes() {
  for (const NodeNumber number : state_.home().nodes) {
    const region::Peer* peer = state_.peers.find(number);
    if (peer == nullptr || (peer->deaf && !peer->silent) || !note_answering(nodes_, number, peer->up))
      continue;
    observe({.kind = audit::Kind::failover,
             .text = state_.name_of(number) + (peer->up ? " answers again" : failure_of(*peer))});
  }
}

void AuditPort::look_at_regions() {
  for (const RegionId id : state_.present) {
    const topology::Region& other = state_.topology.region(id);
    const bool answers = std::ranges::any_of(other.nodes, [&](NodeNumber number) {
      const region::Peer* peer = state_.peers.find(number);
      return peer != nullptr && (peer->up || (peer->deaf && !peer->silent));
    });
    if (id == state_.region || !note_answering(regions_, id, answers)) continue;
    observe({.kind = audit::Kind::failover,
             .text = "region " + other.name + (answers ? " answers again" : " stopped answering")});
  }
}

void AuditPort::look_at_itself() {
  const auto record = [&](audit::Kind kind, const char* text) {
    trail_.record(kind, {}, state_.name_of(state_.self) + text);
  };
  if (std::exchange(is_full_, state_.full) != state_.full)
    record(audit::Kind::failover, is_full_ ? " cannot write to its disk" : " can write to its disk again");
  const bool is_lost = state_.own.standing == region::Standing::lost;
  if (std::exchange(is_resyncing_, is_lost) != is_lost)
    record(audit::Kind::automatic, is_lost     ? " fetches its data from other nodes"
                                   : has_loss_ ? " has fetched the data that was left"
                                               : " has fetched its data");
  if (is_lost && state_.own.loss == region::WriteLoss::unaccepted && !std::exchange(has_loss_, true))
    record(audit::Kind::failover, " finds that its region may have lost acknowledged writes");
  has_loss_ = has_loss_ && is_lost;
}

void AuditPort::observe(audit::Event&& event, Duration delay) {
  for (const NodeNumber number : state_.home().nodes)
    if (number < state_.self && state_.peers.up(number)) delay = delay + kBetweenObservers;
  event.time_ms = state_.now.wall_ms;
  if (observed_.size() < kObservedMax) observed_.emplace(state_.now.monotonic + delay, std::move(event));
}

// An earlier record of this node itself is about an earlier failure.
bool AuditPort::is_recorded(const audit::Event& event) const {
  if (event.id != 0) return trail_.events().entries().contains(event.id);
  const audit::Page recent =
      trail_.find({.since_ms = event.time_ms - std::min(event.time_ms, kSameObservationMs),
                   .kinds = {event.kind},
                   .region = state_.home().name});
  return std::ranges::any_of(recent.events, [&](const audit::Event& other) {
    return other.text == event.text && other.node != state_.name_of(state_.self);
  });
}

}  // namespace atolldb::node
