#include "region/node/events/event_setting.h"

#include <algorithm>

#include "region/request/refusals.h"
#include "region/request/versioned.h"
#include "region/services/pubsub/key_events.h"

namespace atolldb::node {

namespace {
constexpr Duration kFlagsCheckEvery = Duration::millis(50), kFlagsOfferEvery = Duration::millis(250);
constexpr size_t kWaitingSettersMax = 16'384;

struct EventFlagsMessage {
  uint64_t version = 0;
  uint32_t flags = 0;
  bool asks = false;
  void fields(auto& io) { io(version, flags, asks); }
};
}  // namespace

Status EventSetting::check(const region::Request& request) const {
  const region::NodeState& state = node_.state();
  if (const auto flags = pubsub::EventFlags::parse(request.value); !flags) return flags.error();
  if (state.own.joining) return {Errc::unavailable, port_.why_unavailable()};
  if (!state.compatibility.has_agreed_on(region::Feature::change_feed))
    return {cause::kNeedsOperator, state.why_not_agreed("keyspace notifications can be used")};
  if (!state.store.has_reserve()) return {Errc::full, "this node cannot write its log now; use another node"};
  if (waiting_.size() == kWaitingSettersMax)
    return {Errc::busy, "too many changes are waiting; try again soon"};
  return ok();
}

void EventSetting::set(pubsub::Caller&& caller, const region::Request& request) {
  const uint64_t wall_ms = node_.state().agreed_time_ms();
  store({std::max(value().first + 1, wall_ms), pubsub::EventFlags::parse(request.value)->bits});
  waiting_.push_back({std::move(caller), value(), now() + Duration::millis(region::kDeadlineDefaultMs)});
}

void EventSetting::store(const Value& next) {
  if (next.second != value().second)
    node_.state().note(LogLevel::info, "keyspace notifications changed flags=\"" +
                                           pubsub::EventFlags{next.second}.letters() + "\"");
  node_.disk().store({next.first, next.second});
  logged_end_ = node_.state().store.log_end();
  next_flush_ = now();
}

EventSetting::Known& EventSetting::track(const pubsub::Port::Peer& peer) {
  Known& known = known_[peer.node];
  if (known.process != peer.process) known = {peer.process};
  return known;
}

Status EventSetting::handle_message(NodeNumber from, BytesView message) {
  const auto decoded = region::decode_versioned<EventFlagsMessage>(
      services::message_type::event_flags, message, "flags of keyspace notifications");
  if (!decoded) return decoded.error();
  const std::optional<pubsub::Port::Peer> peer = port_.peer(from);
  if (!peer || !node_.state().compatibility.has_agreed_on(region::Feature::change_feed)) return ok();
  Known& known = track(*peer);
  known.has = std::max(known.has, Value(decoded->version, decoded->flags));
  known.awaits_answer = known.awaits_answer || decoded->asks;
  if (known.has > value() && node_.state().store.has_reserve()) store(known.has);
  next_flush_ = now();
  return ok();
}

// Returns the lowest value among the nodes of the region that are up.
EventSetting::Value EventSetting::offer_to_peers() {
  Value lowest = value();
  for (const pubsub::Port::Peer& peer : port_.peers()) {
    if (!peer.local || !peer.up) continue;
    Known& known = track(peer);
    lowest = std::min(lowest, known.has);
    const bool asks = known.has < value() && (known.offered < value() || now() >= known.offer_again);
    if (!std::exchange(known.awaits_answer, false) && !asks) continue;
    const EventFlagsMessage message{value().first, value().second, asks};
    port_.send(peer.node, region::encode_versioned(services::message_type::event_flags, message));
    if (!asks) continue;
    known.offered = value();
    known.offer_again = now() + kFlagsOfferEvery;
  }
  return lowest;
}

void EventSetting::flush_now() {
  Value everywhere;
  if (node_.state().journal.durable >= logged_end_ && !node_.state().own.joining) {
    everywhere = offer_to_peers();
    next_flush_ = now() + kFlagsCheckEvery;
  }
  for (; !waiting_.empty(); waiting_.pop_front()) {
    const Waiting& first = waiting_.front();
    if (first.value > everywhere && now() < first.deadline) return;
    region::Response response;
    if (first.value > everywhere) {
      response = region::rejected(Errc::unavailable, "not all nodes have stored the setting yet; try again");
      response.outcome = region::Outcome::unknown;
    }
    port_.reply(first.caller, std::move(response));
  }
}

}  // namespace atolldb::node
