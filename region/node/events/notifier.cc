#include "region/node/events/notifier.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/request/request_own_keys.h"

namespace atolldb::node {

namespace {
// While many keys fall due, a node handles 32,000 of them a second, and serves requests in between.
constexpr size_t kDueEntriesAStep = 64;
constexpr Duration kBusyDueStepEvery = Duration::millis(2), kDueStepEvery = Duration::millis(20);
// Each watermark costs a log record at every replica.
constexpr Duration kDueWatermarkEvery = Duration::millis(50);
constexpr size_t kQueuedEventBytesMax = 32U << 20, kQueuedEventBytes = 96;

// A reply record of format 12 has no mark, and its content cannot be asked once it has expired.
bool has_no_events(KeyView key) {
  return region::is_own(key) || (has_record_shape(key) && has_random_record_id(key));
}

bool extends_ttl(const std::vector<crdt::Part>& parts, uint64_t until_ms) {
  const auto extends = [until_ms](const crdt::Timer& timer) {
    return timer.since.wall_ms() < until_ms && timer.until_ms > until_ms;
  };
  return std::ranges::any_of(parts,
                             [&](const auto& part) { return std::ranges::any_of(part.timers, extends); });
}
}  // namespace

// -- Subscribers and terms

void Notifier::flush_now() {
  const bool is_wanted = flags().publish_any() && broker_.track_event_subscribers();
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
  for (const auto& [id, partition] : node_.partitions()) follow_term(id);
  node_.work().key_observer = this;
  next_step_ = node_.state().now.monotonic + kDueStepEvery;
}

void Notifier::stop() {
  node_.work().key_observer = nullptr;
  next_step_ = Instant::never();
  led_.clear();
  with_queue_.clear();
  queued_bytes_ = 0;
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
      canary(Canary::successor_repeats_expired) ? crdt::Hlc{} : coordinator->inherited_stamp();
  // Earlier subscribers may have got the expiries up to the watermark, which can be ahead of the wall clock.
  const crdt::Hlc reported = is_observing() ? inherited : std::max(inherited, coordinator->watermark());
  if (is_observing()) broker_.count_event_gap();
  Led led{id, coordinator->epoch(), inherited, coordinator->term().syncs,
          DueKeys(std::max(since_ms_, reported.wall_ms()))};
  return &led_.emplace(id, std::move(led)).first->second;
}

void Notifier::end_term(PartitionId id) {
  Led& led = led_.at(id);
  publish_committed(led);
  for (const Queued& lost : led.queue) queued_bytes_ -= kQueuedEventBytes + lost.key.size();
  with_queue_.erase(id);
  led_.erase(id);
}

// -- Expiries

void Notifier::handle_tick() {
  const Instant now = node_.state().now.monotonic;
  if (now < next_step_) return;
  for (auto at = led_.begin(); at != led_.end();)
    if (const PartitionId id = at++->first; node_.peek(id) == nullptr) end_term(id);
  const region::Partitions& all = node_.partitions();
  size_t handled = 0;
  auto at = all.upper_bound(last_stepped_);
  for (size_t left = all.size(); left > 0 && handled < kDueEntriesAStep; --left, ++at) {
    if (at == all.end()) at = all.begin();
    last_stepped_ = at->first;
    if (Led* led = follow_term(at->first)) handled += report_due(*led, kDueEntriesAStep - handled);
  }
  next_step_ = now + (handled >= kDueEntriesAStep ? kBusyDueStepEvery : kDueStepEvery);
}

size_t Notifier::report_due(Led& led, size_t entries_max) {
  const region::NodeState& state = node_.state();
  const region::Partition& partition = *node_.peek(led.id);
  region::Coordinator& coordinator = *partition.coordinator();
  if (partition.staging.is_merging() || partition.data().is_half_merged()) return 0;
  if (std::exchange(led.syncs, coordinator.term().syncs) != coordinator.term().syncs) {
    broker_.count_event_gap();
    led.due.restart();
  }
  const uint64_t until_ms =
      canary(Canary::expired_without_watermark) ? now_ms() : coordinator.watermark().wall_ms();
  const auto report = [&](KeyView key, pubsub::KeyEvents events) {
    if (!has_no_events(key)) enqueue(led, std::nullopt, key, events);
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
    if ((!section.parts.empty() || delta.omitted > 0) && !has_no_events(section.key))
      led->merging[in_steps ? 1 : 0].push_back(begin_change(*led, partition, delta, section));
}

// The update may erase the traces of an expiry that is not reported yet, so that expiry is reported first.
Notifier::Merging Notifier::begin_change(Led& led, const region::Partition& partition,
                                         const crdt::Delta& delta, const crdt::SectionView& section) {
  const crdt::Replica& data = partition.data();
  const Update update = update_of(partition, delta.dot());
  const Key& key = section.key;
  const KeyAt before(data, key, update.stamp.wall_ms());
  const bool has_expired = !before.is_present() && data.dated() && KeyAt(data, key, 0).is_present();
  const auto begin_from = [&](const KeyAt& from) {
    return Merging{update, key, KeyChange(from.state, delta, section.parts), from.next_expiry_ms(),
                   has_expired || from.is_present()};
  };
  if (const auto at_ms = has_expired ? led.due.unreported(data, key, update.stamp.wall_ms()) : std::nullopt) {
    if (extends_ttl(section.parts, *at_ms)) return begin_from(KeyAt(data, key, *at_ms - 1));
    if (claim(led, before.state, *at_ms))
      enqueue(led, update, key, pubsub::KeyEvents(pubsub::KeyEvent::expired));
  }
  return begin_from(before);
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

void Notifier::enqueue(Led& led, const std::optional<Update>& update, KeyView key, pubsub::KeyEvents events) {
  if (events.empty() || (update && update->stamp <= led.inherited)) return;
  if (queued_bytes_ >= kQueuedEventBytesMax) return broker_.count_dropped(node_.state().now.monotonic);
  queued_bytes_ += kQueuedEventBytes + key.size();
  if (led.queue.empty()) with_queue_.insert(led.id);
  led.queue.push_back({update ? std::optional(update->dot) : std::nullopt, Key(key), events});
}

void Notifier::publish_committed(Led& led) {
  const region::Partition* partition = node_.peek(led.id);
  for (; partition != nullptr && !led.queue.empty(); led.queue.pop_front()) {
    const Queued& first = led.queue.front();
    // A later coordinator may itself merge and publish an update that was not committed in this term.
    const bool is_committed = !first.awaited || (partition->highest() == led.epoch &&
                                                 partition->commits.committed().contains(*first.awaited));
    if (!is_committed && !canary(Canary::event_before_commit)) return;
    queued_bytes_ -= kQueuedEventBytes + first.key.size();
    each_notification(flags(), first.key, first.events, [this](pubsub::Message&& message) {
      message.notifier = node_.state().self;
      broker_.notify(node_.state().now.monotonic, std::move(message));
    });
  }
}

}  // namespace atolldb::node
