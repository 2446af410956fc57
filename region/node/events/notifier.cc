#include "region/node/events/notifier.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/key_fencing.h"
#include "region/request/arguments.h"
#include "region/request/request_own_keys.h"

namespace atolldb::node {

namespace {
// While many keys fall due, a node handles 32,000 of them a second, and serves requests in between.
constexpr size_t kDueEntriesAStep = 64;
constexpr Duration kBusyDueStepEvery = Duration::millis(2), kDueStepEvery = Duration::millis(20);
// Each watermark costs a log record at every replica.
constexpr Duration kDueWatermarkEvery = Duration::millis(50);
constexpr size_t kQueuedEventBytesMax = 32U << 20, kQueuedEventBytes = 96;
constexpr size_t kEventHandoverBytesMax = 8U << 20;
constexpr Duration kEventHandoverWithin = Duration::seconds(1), kConfirmEnteredEvery = Duration::millis(250);
constexpr size_t kCheckedEventNamesMax = 256;

// A reply record of format 12 has no mark, and its content cannot be asked once it has expired.
bool has_no_events(KeyView key) {
  return region::is_own(key) || (has_record_shape(key) && has_random_record_id(key));
}

bool extends_ttl(const std::vector<crdt::Part>& parts, uint64_t until_ms) {
  const auto extends = [until_ms](const crdt::Timer& timer) {
    return !timer.is_closed() && timer.since.wall_ms() < until_ms && timer.until_ms > until_ms;
  };
  return std::ranges::any_of(parts,
                             [&](const auto& part) { return std::ranges::any_of(part.timers, extends); });
}

std::optional<pubsub::KeyEvent> list_removal_by(const region::Request& write) {
  using enum pubsub::KeyEvent;
  if (write.op == region::Op::lmove) return region::arg::FromRight::of(write) ? rpop : lpop;
  if (write.op == region::Op::lpop) return lpop;
  if (write.op == region::Op::rpop) return rpop;
  return write.op == region::Op::lrem ? std::optional(lrem) : std::nullopt;
}

// Scripts and transactions do not name their commands.
bool may_remove_unnamed(const region::Request* write) {
  return write->op == region::Op::ltrim || region::info_of(write->op).site != region::OpSite::value;
}
}  // namespace

// -- Subscribers and terms

void Notifier::flush_now() {
  const bool is_wanted =
      (flags().publish_any() && broker_.track_event_subscribers()) || node_.work().tracked.wants_expiries();
  if (is_wanted && !is_observing()) start();
  if (!is_wanted && is_observing()) stop();
  std::erase_if(with_queue_, [this](PartitionId id) {
    Led& led = led_.at(id);
    publish_committed(led);
    return led.queue.empty();
  });
}

void Notifier::start() {
  since_ms_ = now_ms();
  for (const auto& [id, partition] : node_.partitions())
    if (Led* led = follow_term(id)) confirm_entered(*led);
  node_.work().key_observer = this;
  next_step_ = node_.state().now.monotonic + kDueStepEvery;
}

void Notifier::stop() {
  node_.work().key_observer = nullptr;
  next_step_ = Instant::never();
  led_.clear();
  successions_.clear();
  with_queue_.clear();
  queued_bytes_ = 0;
}

// A subscription to an event that Atoll lacks is accepted, because programs often name several events.
void Notifier::warn_of_silent_subscriptions() {
  const pubsub::Subscriptions& own = broker_.subscriptions();
  if (std::exchange(checked_version_, own.log().version()) == own.log().version()) return;
  for (const pubsub::Kind kind : {pubsub::Kind::channel, pubsub::Kind::pattern}) {
    const auto& names = own.topics()[kind];
    auto at = names.lower_bound(pubsub::kEventChannelPrefix);
    for (size_t left = kCheckedEventNamesMax; left > 0 && at != names.end(); --left, ++at)
      if (const auto why = pubsub::why_never_notified(at->first); why && warnings_.insert(*why).second)
        node_.state().note(LogLevel::warn, "subscription gets no events why=\"" + *why + "\"");
  }
}

// Begins or ends the partition's state with its coordinator's term. Returns nullptr outside a term.
Notifier::Led* Notifier::follow_term(PartitionId id) {
  const region::Coordinator* coordinator = node_.peek_coordinator(id);
  if (const auto known = led_.find(id); known != led_.end()) {
    if (coordinator != nullptr && coordinator->epoch() == known->second.epoch) return &known->second;
    end_term(id);
  }
  if (coordinator == nullptr || !coordinator->active()) return nullptr;
  const crdt::Hlc inherited =
      canary("successor_repeats_expired") ? crdt::Hlc{} : coordinator->inherited_stamp();
  // Earlier subscribers may have got the expiries up to the watermark, which can be ahead of the wall clock.
  const crdt::Hlc reported = is_observing() ? inherited : std::max(inherited, coordinator->watermark());
  Led begun{id, coordinator->epoch(),      inherited,
            {}, coordinator->term().syncs, DueKeys(std::max(since_ms_, reported.wall_ms()))};
  Led& led = led_.emplace(id, std::move(begun)).first->second;
  if (!is_observing()) return &led;
  const region::Partition& partition = coordinator->term().partition;
  Succession& succession = successions_[id];
  // The election has found that another coordinator has served in between.
  if (partition.epochs.entered() > succession.predecessor) succession = {};
  succession.deadline = node_.state().now.monotonic + kEventHandoverWithin;
  succession.merged = partition.data().clock();
  advance_succession(led);
  return &led;
}

void Notifier::end_term(PartitionId id) {
  Led& led = led_.at(id);
  if (awaits_handover(led)) end_succession(led);
  publish_committed(led);
  // The events of a half-merged update are not known yet, and the successor may have merged it as a follower.
  if (!led.merging[1].empty()) broker_.count_event_gap();
  if (const region::Partition* partition = node_.peek(id)) hand_over(led, *partition);
  take_queue(led);
  led_.erase(id);
}

// -- Handovers

// Later elections must find every epoch that has published, or they might adopt an older handover.
void Notifier::confirm_entered(Led& led) {
  const region::Coordinator* coordinator = led.has_entered ? nullptr : node_.peek_coordinator(led.id);
  if (coordinator == nullptr || coordinator->epoch() != led.epoch) return;
  const region::Term& term = coordinator->term();
  if (!term.partition.epochs.has_logged_entered(led.epoch)) return;
  const auto has_logged = [&](NodeNumber node) {
    return term.quorum.find(node)->stands_round >= region::kRoundOfEntering;
  };
  led.has_entered =
      term.quorum.is_in_logs(term.node.journal.durable >= term.partition.epochs.entered_at(), has_logged);
  if (led.has_entered || term.now() < led.next_confirm) return;
  led.next_confirm = term.now() + kConfirmEnteredEvery;
  for (const region::Follower& follower : term.quorum.followers())
    if (follower.counts != 0 && term.node.peers.up(follower.node))
      node_.work().out.send(follower.node, region::Confirm{region::kRoundOfEntering, {{led.id, led.epoch}}});
}

// In a ring change, a coordinator resigns in order to succeed itself.
void Notifier::hand_over(const Led& led, const region::Partition& partition) {
  EventHandover handover{led.id,        led.epoch,          led.inherited,
                         led.published, led.due.position(), {led.queue.begin(), led.queue.end()}};
  handover.committed.join(partition.commits.committed());
  const NodeNumber successor = partition.highest().node;
  if (successor == node_.state().self) {
    successions_[led.id] = {led.epoch, std::move(handover)};
  } else if (node_.state().peers.find(successor) != nullptr) {
    const Bytes message = handover.encode();
    if (message.size() <= kEventHandoverBytesMax) node_.work().out.send_encoded(successor, message);
  }
}

void Notifier::before_election(const region::Partition& partition) {
  follow_term(partition.id);
  Succession& succession = successions_[partition.id];
  if (succession.predecessor != partition.highest()) succession = {partition.highest()};
}

Status Notifier::handle_message(NodeNumber from, BytesView message) {
  Result<EventHandover> handover = EventHandover::decode(message);
  if (!handover) return handover.error();
  const PartitionId id = handover->partition;
  const auto at = successions_.find(id);
  if (at == successions_.end() || at->second.predecessor != handover->epoch || from != handover->epoch.node)
    return ok();
  at->second.handover = std::move(*handover);
  if (Led* led = follow_term(id)) advance_succession(*led);
  return ok();
}

void Notifier::advance_succession(Led& led) {
  if (!awaits_handover(led)) return;
  const Succession& succession = successions_.at(led.id);
  const region::Peer* peer = node_.state().peers.find(succession.predecessor.node);
  const bool runs = peer != nullptr && peer->up && peer->start == succession.predecessor.start;
  if (succession.handover || !runs || node_.state().now.monotonic >= succession.deadline) end_succession(led);
}

void Notifier::end_succession(Led& led) {
  Succession succession = std::move(successions_.extract(led.id).mapped());
  std::deque<QueuedEvents> own = take_queue(led);
  if (succession.handover) {
    EventHandover& handover = *succession.handover;
    led.inherited = handover.inherited;
    led.published = std::move(handover.committed);
    led.due.resume(handover.due);
    // An update that the election has missed gets its events if it arrives later.
    for (QueuedEvents& one : handover.queue)
      if (!one.has_update() || succession.merged.contains(one.dot) || led.published.contains(one.dot))
        push(led, std::move(one));
  } else {
    broker_.count_event_gap();
  }
  for (MetExpiry& one : succession.met) {
    queued_bytes_ -= kQueuedEventBytes + one.queued.key.size();
    if (succession.handover && !led.may_repeat(one.queued) && led.due.claim_inherited(one.prefix, one.at_ms))
      push(led, std::move(one.queued));
  }
  for (QueuedEvents& one : own)
    if (!led.may_repeat(one)) push(led, std::move(one));
}

// -- Expiries

void Notifier::handle_tick() {
  const Instant now = node_.state().now.monotonic;
  if (now < next_step_) return;
  for (auto at = led_.begin(); at != led_.end();)
    if (const PartitionId id = at++->first; node_.peek(id) == nullptr) end_term(id);
  std::erase_if(successions_, [this](const auto& one) {
    return !led_.contains(one.first) && node_.peek_coordinator(one.first) == nullptr;
  });
  warn_of_silent_subscriptions();
  const region::Partitions& all = node_.partitions();
  const uint64_t demand = node_.state().held.deadlines.demand();
  const size_t entries_max = kDueEntriesAStep + due_pace_.allowance(demand);
  size_t handled = 0;
  auto at = all.upper_bound(last_stepped_);
  for (size_t left = all.size(); left > 0 && handled < entries_max; --left, ++at) {
    if (at == all.end()) at = all.begin();
    last_stepped_ = at->first;
    if (Led* led = follow_term(at->first)) handled += report_due(*led, entries_max - handled);
  }
  handled >= entries_max ? due_pace_.spend(handled) : due_pace_.rest(demand);
  next_step_ = now + (handled >= entries_max ? kBusyDueStepEvery : kDueStepEvery);
}

size_t Notifier::report_due(Led& led, size_t entries_max) {
  const region::NodeState& state = node_.state();
  const region::Partition& partition = *node_.peek(led.id);
  region::Coordinator& coordinator = *partition.coordinator();
  confirm_entered(led);
  advance_succession(led);
  if (awaits_handover(led) || partition.staging.is_merging() || partition.data().is_half_merged()) return 0;
  if (std::exchange(led.syncs, coordinator.term().syncs) != coordinator.term().syncs) {
    broker_.count_event_gap();
    led.due.restart();
  }
  const uint64_t until_ms =
      canary("expired_without_watermark") ? now_ms() : coordinator.watermark().wall_ms();
  const auto report = [&](KeyView key, pubsub::KeyEvents events) {
    if (has_no_events(key)) return;
    enqueue(led, {}, key, events);
    if (state.work.tracked.wants_expiries()) invalidate_caches(led, partition.data(), key, until_ms);
  };
  size_t handled = 0;
  while (led.due.has_work(until_ms)) {
    // Expiries can wait in the index, so they leave half of the queue to updates.
    const bool has_room = state.store.has_reserve() && queued_bytes_ < kQueuedEventBytesMax / 2;
    if (handled >= entries_max || !has_room) return handled;
    const size_t more = led.due.advance(coordinator, until_ms, report);
    if (more == 0) break;
    handled += more;
  }
  if (led.due.next_ms() <= now_ms() && state.now.monotonic >= led.next_watermark) {
    led.next_watermark = state.now.monotonic + kDueWatermarkEvery;
    node_.wake(led.id);
    coordinator.want_watermark(crdt::Hlc::from_wall(now_ms()), false);
  }
  return handled;
}

// After concurrent writes, a part of a key can expire without any event, so the key is visited again then.
void Notifier::invalidate_caches(Led& led, const crdt::Replica& data, KeyView key, uint64_t at_ms) {
  node_.work().tracked.note_change(led.id, key);
  const KeyAt left(data, key, at_ms);
  if (!left.is_present()) return;
  const uint64_t next_ms = crdt::remove_expired(data, key, {{}, 1}).next_ms;
  if (next_ms > at_ms) led.due.await(left.state, next_ms);
}

uint64_t Notifier::expiries_seen_ms(const region::Partition& partition) const {
  if (partition.coordinator() == nullptr) return crdt::kNever;
  const region::Term& term = partition.coordinator()->term();
  const auto led = led_.find(partition.id);
  if (led == led_.end() || led->second.epoch != term.epoch || led->second.syncs != term.syncs) return 0;
  return std::max<uint64_t>(led->second.due.next_ms(), 1) - 1;
}

bool Notifier::claim(Led& led, const crdt::KeyRows& key, uint64_t at_ms) {
  if (led.due.claim(key, at_ms)) return true;
  broker_.count_dropped(node_.state().now.monotonic);
  return false;
}

// -- Updates

// A conditional write is merged some time after it was made.
Notifier::Update Notifier::update_of(const region::Partition& partition, const Dot& dot) {
  const auto* pending = partition.conditional.find_pending(dot);
  return {dot, pending != nullptr ? pending->stamp : partition.stamp()};
}

// All writes of lists are conditional, so they are merged after this call.
void Notifier::after_writes(const region::Partition& partition, const Dot& dot,
                            std::span<const region::Request* const> writes) {
  Led* led = flags().selects(pubsub::KeyEvent::lpop) ? follow_term(partition.id) : nullptr;
  if (led == nullptr || partition.conditional.find_pending(dot) == nullptr ||
      std::ranges::any_of(writes, may_remove_unnamed))
    return;
  for (const region::Request* write : writes)
    if (const auto event = list_removal_by(*write)) led->list_removals[dot][write->key].add(*event);
}

void Notifier::before_plain(region::Partition& partition, KeyView key, const Dot& dot, BytesView row_key) {
  using enum pubsub::KeyEvent;
  Led* led = flags().selects(set) || flags().selects(created) ? follow_term(partition.id) : nullptr;
  if (led == nullptr || has_no_events(key)) return;
  const Update update = update_of(partition, dot);
  pubsub::KeyEvents events(crdt::name_in(row_key).tag == crdt::RowTag::total ? incrby : set);
  if (flags().selects(created) && !KeyAt(partition.data(), key, update.stamp.wall_ms()).is_present())
    events.add(created);
  enqueue(*led, update, key, events);
}

void Notifier::before_merge(region::Partition& partition, const crdt::Delta& delta, bool in_steps) {
  Led* led = follow_term(partition.id);
  if (led == nullptr || delta.fold) return;
  for (const auto& section : delta.sections())
    if ((!section.parts.empty() || delta.omitted > 0) && !has_no_events(section.key) &&
        !crdt::only_tidies_layers(section.parts))
      led->merging[in_steps ? 1 : 0].push_back(begin_change(*led, partition, delta, section));
  const auto erased = crdt::keys_in_erased_ranges(partition.data(), delta);
  if (erased && !canary("range_has_no_events")) {
    const std::vector<crdt::Part> no_parts;
    // A half-merged key cannot be read. The end of its own merge reports what has become of that key.
    for (const Key& key : *erased)
      if (!has_no_events(key) && !partition.data().is_half_merged(key))
        led->merging[in_steps ? 1 : 0].push_back(begin_change(*led, partition, delta, {key, no_parts}));
  }
  led->list_removals.erase(delta.dot());
}

// The update may erase the traces of an expiry that is not reported yet, so that expiry is reported first.
Notifier::Merging Notifier::begin_change(Led& led, const region::Partition& partition,
                                         const crdt::Delta& delta, const crdt::SectionView& section) {
  const crdt::Replica& data = partition.data();
  const Update update = update_of(partition, delta.dot());
  const Key& key = section.key;
  const KeyAt before(data, key, update.stamp.wall_ms());
  const bool has_expired = !before.is_present() && data.dated() && KeyAt(data, key, 0).is_present();
  const auto named = led.list_removals.find(update.dot);
  const pubsub::KeyEvents removals =
      named != led.list_removals.end() ? named->second[key] : pubsub::KeyEvents();
  const auto begin_from = [&](const KeyAt& from) {
    return Merging{update, key, KeyChange(from.state, delta, section.parts, removals), from.next_expiry_ms(),
                   has_expired || from.is_present()};
  };
  if (const auto at_ms = has_expired ? led.due.unreported(data, key, update.stamp.wall_ms()) : std::nullopt) {
    const region::Coordinator* coordinator = node_.peek_coordinator(partition.id);
    const bool was_delayed =
        coordinator != nullptr &&
        coordinator->scheduler().waits().locks().has_delayed_expiry(key, update.dot, *at_ms);
    if (was_delayed || extends_ttl(section.parts, *at_ms)) return begin_from(KeyAt(data, key, *at_ms - 1));
    if (claim(led, before.state, *at_ms))
      enqueue(led, update, key, pubsub::KeyEvents(pubsub::KeyEvent::expired));
  } else if (has_expired && awaits_handover(led) && !canary("rewrite_hides_expiry")) {
    keep_for_handover(led, data, update, section);
  }
  return begin_from(before);
}

void Notifier::keep_for_handover(const Led& led, const crdt::Replica& data, const Update& update,
                                 const crdt::SectionView& section) {
  const pubsub::KeyEvents expired(pubsub::KeyEvent::expired);
  const KeyAt alive(data, section.key, 0);
  const uint64_t at_ms = alive.state.deadline();
  if (!flags().selects_any(expired) || at_ms > led.inherited.wall_ms() || extends_ttl(section.parts, at_ms))
    return;
  if (queued_bytes_ >= kQueuedEventBytesMax) return broker_.count_dropped(node_.state().now.monotonic);
  queued_bytes_ += kQueuedEventBytes + section.key.size();
  successions_.at(led.id).met.push_back(
      {{update.dot, update.stamp, section.key, expired}, Bytes(alive.state.prefix()), at_ms});
}

void Notifier::after_merge(region::Partition& partition, bool in_steps) {
  Led* led = follow_term(partition.id);
  if (led == nullptr) return;
  std::vector<Merging>& all = led->merging[in_steps ? 1 : 0];
  for (const Merging& one : all) enqueue(*led, one.update, one.key, end_change(*led, partition.data(), one));
  all.clear();
}

pubsub::KeyEvents Notifier::end_change(Led& led, const crdt::Replica& data, const Merging& merging) {
  const uint64_t at_ms = merging.update.stamp.wall_ms();
  const KeyAt after(data, merging.key, at_ms);
  if (const uint64_t next_ms = after.next_expiry_ms(); next_ms < merging.next_expiry_ms)
    led.due.await(after.state, next_ms);
  if (after.is_present() || !merging.change.writes() || !KeyAt(data, merging.key, 0).is_present())
    return merging.change.events(after.state);
  // The update has arrived after its TTL has passed.
  const std::optional<uint64_t> until_ms = led.due.unreported(data, merging.key, at_ms);
  const bool is_news =
      until_ms ? claim(led, after.state, *until_ms) : merging.change.was_present() || !merging.had_values;
  return is_news ? merging.change.events_if_expired() : pubsub::KeyEvents();
}

// -- Publishing

void Notifier::enqueue(Led& led, const Update& update, KeyView key, pubsub::KeyEvents events) {
  if (!flags().selects_any(events)) return;
  QueuedEvents queued{update.dot, update.stamp, Key(key), events};
  if (awaits_handover(led) || !led.may_repeat(queued)) push(led, std::move(queued));
}

void Notifier::push(Led& led, QueuedEvents&& queued) {
  if (queued_bytes_ >= kQueuedEventBytesMax) return broker_.count_dropped(node_.state().now.monotonic);
  queued_bytes_ += kQueuedEventBytes + queued.key.size();
  if (led.queue.empty()) with_queue_.insert(led.id);
  led.queue.push_back(std::move(queued));
}

std::deque<QueuedEvents> Notifier::take_queue(Led& led) {
  for (const QueuedEvents& one : led.queue) queued_bytes_ -= kQueuedEventBytes + one.key.size();
  with_queue_.erase(led.id);
  return std::exchange(led.queue, {});
}

void Notifier::publish_committed(Led& led) {
  const region::Partition* partition = node_.peek(led.id);
  confirm_entered(led);
  if (partition == nullptr || !led.has_entered || awaits_handover(led)) return;
  for (; !led.queue.empty(); led.queue.pop_front()) {
    const QueuedEvents& first = led.queue.front();
    // A later coordinator may itself merge and publish an update that was not committed in this term.
    const bool is_committed = !first.has_update() || (partition->highest() == led.epoch &&
                                                      partition->commits.committed().contains(first.dot));
    if (!is_committed && !canary("event_before_commit")) return;
    queued_bytes_ -= kQueuedEventBytes + first.key.size();
    each_notification(flags(), first.key, first.events, [this](pubsub::Message&& message) {
      message.notifier = node_.state().self;
      broker_.notify(node_.state().now.monotonic, std::move(message));
    });
  }
}

}  // namespace atolldb::node
