#include "region/services/pubsub/broker.h"

#include <algorithm>
#include <set>
#include <string>

#include "crdt/base/canary.h"
#include "region/request/dispatch.h"
#include "region/request/refusals.h"
#include "region/services/pubsub/key_events.h"

namespace atolldb::pubsub {

namespace {

constexpr Duration kLookEvery = Duration::millis(50);
// A pause shorter than this makes no peer consider this node down (rule 31).
constexpr Duration kPauseMin = Duration::millis(500);
// Within this time after a pause, the node has heard from the nodes of its region that run.
constexpr Duration kWakingMax = Duration::seconds(2);
constexpr Duration kWaitMax = Duration::millis(region::kDeadlineDefaultMs);
constexpr size_t kWaitingMax = 16'384, kWaitingBytesMax = 64U << 20;
constexpr size_t kListedBytesMax = 24U << 20;  // A list of names has to fit a client's frame.
constexpr size_t kListedNameBytes = 32;        // the overhead of each listed name
constexpr const char* kTooManyWait = "too many commands of pub/sub wait at this node; try again soon";

Result<Kind> kind_of_request(const region::Request& request) {
  if (const std::optional<Kind> kind = KindArg::of(request)) return *kind;
  return {Errc::invalid,
          "found another kind, expected 0 for channels, 1 for patterns or 2 for shard channels"};
}

Status check_message(const region::Request& request) {
  if (const auto kind = kind_of_request(request); !kind || *kind == Kind::pattern)
    return {Errc::invalid, "a message is published to a channel or to a shard channel"};
  if (request.value.size() > kPayloadBytesMax)
    return {Errc::too_large, "found a message of " + std::to_string(request.value.size()) +
                                 " bytes, expected at most " + std::to_string(kPayloadBytesMax)};
  return check_name(request.key.bytes());
}

template <typename Holders, typename Counts>
bool has_event_topic(const Topics<Holders>& topics, const Counts& counts) {
  const auto& channels = topics[Kind::channel];
  for (auto at = channels.lower_bound(kEventChannelPrefix);
       at != channels.end() && at->first.starts_with(kEventChannelPrefix); ++at)
    if (counts(at->second)) return true;
  return std::ranges::any_of(topics[Kind::pattern], [&](const auto& pattern) {
    return may_match_events(pattern.first) && counts(pattern.second);
  });
}

}  // namespace

// -- peers

// Peers keep their links while this process is briefly out of pub/sub, so only a new process resets links.
void Broker::look(Instant now) {
  now_ = now;
  if (is_in_use_ && now - next_look_ >= kPauseMin - kLookEvery) note_pause(now - next_look_);
  next_look_ = now + kLookEvery;
  is_in_use_ = is_due_ = true;
  tracked_version_ = 0;
  const uint64_t process = port_.process();
  if (process != 0 && std::exchange(process_, process) != process) links_.clear();
  std::erase_if(links_, [this](const auto& link) { return !port_.peer(link.first); });
  for (const Port::Peer& peer : port_.peers()) observe(peer);
}

// Timeouts measure how long the peers have been silent, and this node was not listening.
void Broker::note_pause(Duration pause) {
  waking_until_ = now_ + kWakingMax;
  for (auto& [node, link] : links_) link.note_own_pause(now_, pause);
  for (Waiting& waiting : waiting_) waiting.deadline = waiting.deadline + pause;
  for (Announcement& announcement : announcements_) announcement.deadline = announcement.deadline + pause;
}

Link& Broker::observe(const Port::Peer& peer) {
  const auto known = links_.find(peer.node);
  if (known != links_.end() && known->second.peer().process != peer.process &&
      !canary("link_outlives_process"))
    links_.erase(known);
  Link& link = links_.try_emplace(peer.node, peer, port_, own_, directory_).first->second;
  link.observe(now_, peer);
  return link;
}

bool Broker::is_up(NodeNumber node) const { return links_.at(node).peer().up; }

Status Broker::handle_message(Instant now, NodeNumber from, BytesView message) {
  const auto decoded = decode_peer_message(message);
  if (!decoded) return decoded.error();
  const std::optional<Port::Peer> peer = port_.peer(from);
  if (!peer || peer->process == 0 || port_.process() == 0) return ok();
  if (now >= next_look_ || port_.process() != process_) look(now);
  now_ = now;
  is_due_ = true;
  Link& link = observe(*peer);
  const auto* published = std::get_if<Published>(&*decoded);
  const uint64_t missed_before = counted_.missed;
  const Head head = std::visit([](const auto& one) { return one.head; }, *decoded);
  if (!link.admit(head, published != nullptr, counted_.missed)) return ok();
  if (counted_.missed != missed_before) counted_.last_loss = now;
  if (const auto* interests = std::get_if<Interests>(&*decoded)) {
    link.on_interests(now, *interests);
    tracked_version_ = 0;
  }
  if (const auto* receipt = std::get_if<Receipt>(&*decoded)) link.on_receipt(now, *receipt);
  if (published == nullptr || own_.count() == 0) return ok();
  if (published->kind != Kind::channel && published->kind != Kind::shard)
    return {Errc::corrupt, "a published message names no kind of channel"};
  keep_for_subscribers({published->kind, Bytes(published->channel), Bytes(published->payload),
                        published->is_notification ? std::optional(from) : std::nullopt});
  return ok();
}

void Broker::keep_for_subscribers(Message&& message) {
  message_bytes_ += sizeof message + message.channel.size() + message.payload.size();
  messages_.push_back(std::move(message));
}

void Broker::flush_now(Instant now) {
  if (now >= next_look_ || port_.process() != process_) look(now);
  now_ = now;
  flushed_version_ = own_.log().version();
  serve_waiting();
  if (port_.process() != 0)
    for (auto& [node, link] : links_) link.flush(now, wants_copies_);
  confirm_announcements();
  is_due_ = false;
}

// -- requests

// After a pause, this node does not know which peers are up, or which have restarted. The peers have also
// considered this node down, and that news arrives before the news that they are up again.
bool Broker::is_waking() const {
  if (now_ >= waking_until_ || canary("woken_node_serves_at_once")) return false;
  return std::ranges::any_of(links_, [](const auto& link) {
    return link.second.peer().local && !(link.second.peer().up && link.second.is_current());
  });
}

// A new process that served at once would lose the messages for the nodes that it has not heard of yet.
bool Broker::must_wait() const {
  if (is_waking()) return true;
  if (!port_.is_starting() || canary("new_process_publishes_at_once")) return false;
  const auto is_known = [](const auto& link) { return link.second.peer().up && link.second.is_current(); };
  return port_.process() == 0 || !std::ranges::all_of(links_, is_known);
}

void Broker::handle_request(Instant now, Caller&& caller, region::Request&& request) {
  now_ = now;
  is_due_ = wants_copies_ = true;
  if (now >= next_look_ || port_.process() != process_ || request.op == region::Op::announce) look(now);
  if (waiting_.empty() && !must_wait()) return serve(caller, std::move(request));
  const size_t bytes = region::bytes_of(request);
  if (waiting_.size() == kWaitingMax || waiting_bytes_ + bytes > kWaitingBytesMax)
    return reject(caller, {Errc::busy, kTooManyWait});
  waiting_bytes_ += bytes;
  waiting_.push_back({std::move(caller), std::move(request), now + kWaitMax});
}

void Broker::serve_waiting() {
  if (waiting_.empty()) return;
  const bool waits = must_wait();
  for (; !waiting_.empty() && (!waits || now_ >= waiting_.front().deadline); waiting_.pop_front()) {
    Waiting& first = waiting_.front();
    waiting_bytes_ -= region::bytes_of(first.request);
    serve(first.caller, std::move(first.request));
  }
}

void Broker::serve(const Caller& caller, region::Request&& request) {
  if (port_.process() == 0) return reject(caller, {Errc::unavailable, port_.why_unavailable()});
  const region::Op op = request.op;
  region::call_member_handler<region::OpSite::broker>(op, *this, caller, std::move(request));
}

void Broker::reject(const Caller& caller, const Error& error) {
  port_.reply(caller, region::rejected(error));
}

void Broker::publish(const Caller& caller, region::Request&& request) {
  if (const Status valid = check_message(request); !valid) return reject(caller, valid.error());
  Message message{*kind_of_request(request), std::move(request.key).bytes(), std::move(request.value)};
  ++counted_.published;
  region::Response response;
  response.number = route(std::move(message));
  port_.reply(caller, std::move(response));
}

void Broker::notify(Instant now, Message&& message) {
  now_ = now;
  is_due_ = true;
  if (route(std::move(message)) > 0) ++counted_.notified;
}

bool Broker::track_event_subscribers() {
  wants_copies_ = true;
  if (std::exchange(tracked_version_, own_.log().version()) == own_.log().version())
    return has_event_subscribers_;
  const auto is_in_region = [this](const Directory::Holders& holders) {
    return std::ranges::any_of(holders, [this](const auto& one) { return links_.at(one.node).peer().local; });
  };
  has_event_subscribers_ = has_event_topic(own_.topics(), [](const auto&) { return true; }) ||
                           has_event_topic(directory_.topics(), is_in_region);
  return has_event_subscribers_;
}

// A peer that is down still gets the messages for its subscribers, since it may only have paused. The result
// does not count those subscribers.
int64_t Broker::route(Message&& message) {
  matches_.clear();
  directory_.topics().each_match(message.kind, message.channel, [this](const Bytes*, const auto& holders) {
    matches_.insert(matches_.end(), holders.begin(), holders.end());
  });
  std::ranges::sort(matches_, {}, &Directory::Holder::node);
  int64_t reached = 0;
  auto match = matches_.begin();
  for (auto& [node, link] : links_) {
    int64_t subscribers = 0;
    for (; match != matches_.end() && match->node == node; ++match) subscribers += match->subscribers;
    const bool may_have_others = link.peer().up && !link.is_current() && !canary("unknown_is_nobody");
    if ((subscribers == 0 && !may_have_others) || (message.notifier && !link.peer().local)) continue;
    if (link.publish(now_, message))
      reached += link.peer().up ? subscribers : 0;
    else
      count_dropped(now_);
  }
  const int64_t here = own_audience(message.kind, message.channel);
  if (here > 0) keep_for_subscribers(std::move(message));
  return reached + here;
}

void Broker::announce(const Caller& caller, const region::Request& /*request*/) {
  if (announcements_.size() == kWaitingMax) return reject(caller, {Errc::busy, kTooManyWait});
  announcements_.push_back({caller, own_.log().version(), now_ + kWaitMax});
}

// A peer that is up and never answers is treated like a peer that is down.
void Broker::confirm_announcements() {
  for (; !announcements_.empty(); announcements_.pop_front()) {
    const Announcement& first = announcements_.front();
    const auto is_awaited = [&first](const auto& link) {
      return link.second.peer().local && link.second.peer().up &&
             !link.second.has_acknowledged(first.version);
    };
    const bool waits =
        first.version != ChangeLog::kUnchanged && now_ < first.deadline && !canary("subscribed_before_known");
    if (waits && (is_waking() || std::ranges::any_of(links_, is_awaited))) return;
    port_.reply(first.caller, {});
  }
}

// -- queries

int64_t Broker::own_audience(Kind kind, BytesView channel) const {
  int64_t count = 0;
  own_.topics().each_match(
      kind, channel, [&count](const Bytes*, const auto& subscribers) { count += std::ssize(subscribers); });
  return count;
}

int64_t Broker::reachable(const Directory::Holders& holders) const {
  int64_t count = 0;
  for (const Directory::Holder& holder : holders) count += is_up(holder.node) ? holder.subscribers : 0;
  return count;
}

Result<int64_t> Broker::audience(Kind kind, BytesView channel) const {
  if (port_.process() == 0) return {Errc::unavailable, port_.why_unavailable()};
  int64_t count = own_audience(kind, channel);
  directory_.topics().each_match(kind, channel,
                                 [&](const Bytes*, const auto& holders) { count += reachable(holders); });
  return count;
}

void Broker::list_names(const Caller& caller, const region::Request& request) {
  const Result<Kind> kind = kind_of_request(request);
  if (!kind) return reject(caller, kind.error());
  const BytesView pattern = request.args.empty() ? BytesView("*") : BytesView(request.args.front());
  if (const Status fits = check_name(pattern); !fits) return reject(caller, fits.error());
  std::set<BytesView> names;
  size_t bytes = 0;
  const auto add = [&](BytesView name) {
    if (bytes <= kListedBytesMax && matches(pattern, name) && names.insert(name).second)
      bytes += kListedNameBytes + name.size();
  };
  for (const auto& [name, subscribers] : own_.topics()[*kind]) add(name);
  for (const auto& [name, holders] : directory_.topics()[*kind])
    if (reachable(holders) > 0) add(name);
  if (bytes > kListedBytesMax)
    return reject(caller,
                  {Errc::too_large, "the names have more than " + std::to_string(kListedBytesMax >> 20) +
                                        " MiB together; ask for those that match a pattern"});
  region::Response response;
  response.values.assign(names.begin(), names.end());
  port_.reply(caller, std::move(response));
}

void Broker::count_subscribers(const Caller& caller, const region::Request& request) {
  const Result<Kind> kind = kind_of_request(request);
  if (!kind) return reject(caller, kind.error());
  region::Response response;
  for (const Bytes& name : request.args) {
    const Subscriptions::Subscribers* here = own_.topics().find(*kind, name);
    const Directory::Holders* elsewhere = directory_.topics().find(*kind, name);
    response.values.push_back(std::to_string((here != nullptr ? std::ssize(*here) : 0) +
                                             (elsewhere != nullptr ? reachable(*elsewhere) : 0)));
  }
  port_.reply(caller, std::move(response));
}

}  // namespace atolldb::pubsub
