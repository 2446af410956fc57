#include "wan/core/streams.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"

namespace atolldb::wan {

namespace {

// Returns the entries of the version vector `dots` that differ from `before`. This keeps messages small: a
// version vector has an entry for every run of every node, and the entries of finished runs stay the same.
crdt::DotSet changed(const crdt::DotSet& dots, const crdt::DotSet& before) {
  if (before.empty()) return dots;
  return crdt::restrict_to(dots, [&](const Actor& actor) {
    const crdt::DotSet::Entry* known = before.find(actor);
    return known == nullptr || *known != *dots.find(actor);
  });
}

}  // namespace

crdt::DotSet Streams::of_region(const crdt::DotSet& dots, RegionId region) const {
  return crdt::restrict_to(dots, [&](const Actor& actor) { return port_.region_of(actor.node) == region; });
}

Status Streams::handle_message(Now now, NodeNumber from, BytesView message) {
  now_ = now;
  from_ = from;
  message_ = message;
  return dispatch(message, *this);
}

// Returns true if this node does not coordinate the partition, and has relayed the message instead.
bool Streams::relay_elsewhere(PartitionId partition) {
  if (port_.coordinates(partition)) return false;
  port_.relay(partition, from_, message_);
  return true;
}

// -- sender

Streams::Sending& Streams::open_sending(PartitionId partition, RegionId region) {
  const auto at = sending_.find({partition, region});
  if (at != sending_.end()) return at->second;
  const auto ours = [this](const Dot& dot) { return port_.region_of(dot.actor.node) == port_.region(); };
  known_.insert(partition);
  Sending& sending = sending_.emplace(Key{partition, region}, Sending(ours)).first->second;
  sending.generation = ++generations_;
  sending.created = now_.monotonic;
  return sending;
}

std::optional<NodeNumber> Streams::choose_target(PartitionId partition, RegionId region,
                                                 Sending& sending) const {
  const auto& replicas = port_.replicas(region, partition);
  for (size_t i = 0; i < replicas.size(); ++i) {
    const NodeNumber node = replicas[(sending.rotation + i) % replicas.size()];
    if (!port_.up(node)) continue;
    sending.rotation += i + 1;
    return node;
  }
  return std::nullopt;
}

void Streams::open(PartitionId partition, RegionId region, Sending& sending) {
  if (now_.monotonic - sending.asked < kOpenEvery + port_.delay(sending.target)) return;
  const auto target = choose_target(partition, region, sending);
  if (!target) return;
  sending.asked = now_.monotonic;
  sending.target = *target;
  send(*target, Open{partition, true});
}

void Streams::on(const Ack& m) {
  if (!port_.coordinates(m.partition)) return;
  const RegionId region = port_.region_of(from_);
  if (region == port_.region()) return;
  Sending& sending = open_sending(m.partition, region);
  const uint32_t process = port_.process(m.coordinator);
  const bool another = sending.process != process;
  if (m.changes && (!sending.open || another)) {  // This partial Ack needs an earlier full Ack, so reopen.
    sending.open = false;
    return wake({m.partition, region}, sending);
  }
  const bool opened = !std::exchange(sending.open, true);
  if (opened) {
    sending.exchange_asked = Instant{INT64_MIN / 2};
    if (sending.mark_due && !port_.paces_links()) unmarked_.insert(m.partition);
    sending.session_marked = {};  // Earlier watermarks may have been lost, so a full one is sent.
    sending.session_mark_due = marked_ != crdt::Hlc{};
    if (sending.session_mark_due) port_.mark(m.partition, marked_, false);
  }
  if (opened || another) {
    sending.holds.clear();
    sending.relay = {};
  }
  sending.target = m.coordinator;
  sending.process = process;
  silent_.note_answer(m.partition, region);
  if (opened)
    silent_.begin_again(m.partition);
  else if (another)  // The receiver's new process does not know yet that this node accepts partial Acks.
    send(m.coordinator, Open{m.partition, true});
  // The receiver has updates that this region has lost with its disks. ask_for_exchange() retries the pull.
  if (!port_.clock(m.partition).covers(m.committed)) {
    sending.complete = false;
    if (port_.may_enter(m.partition))
      port_.pull(m.partition, m.coordinator, crdt::minus(m.committed, port_.clock(m.partition)));
  }
  // A new coordinator may acknowledge less than before, because its region has lost its disks, or because it
  // has just begun and lacks the latest updates. The earlier acknowledgements are then forgotten.
  if ((another || opened) && !m.committed.covers(sending.stream.acked())) {
    sending.stream.forget();
    sending.generation = ++generations_;
    sending.complete = false;
  }
  note_acknowledged({m.partition, region}, sending, m.committed);
  if (m.held != Held::no) {
    sending.stream.wait(now_.monotonic);
    sending.blocked = now_.monotonic;
  }
  if (m.held == Held::much) sending.stream.limit_window(storage::DeltaStream::kWindowBytesLeast);
  if (m.again) sending.stream.go_back();
  if (!m.wanted.empty()) send_wanted(m.partition, sending, m.wanted);
  if (opened)
    syncs_.begin(now_.monotonic, {m.partition, region}, sending.stream,
                 of_region(port_.committed(m.partition), port_.region()));
  ask_for_exchange(m.partition, sending);
  if (!fresh_.contains(m.partition)) pump(m.partition, sending);  // Otherwise send_fresh() sends it soon.
}

void Streams::note_acknowledged(const Key& key, Sending& sending, const crdt::DotSet& dots) {
  const storage::Outbox& outbox = port_.outbox(key.first);
  if (canary("outbox_dropped")) sending.stream.acknowledge(now_.monotonic, outbox, outbox.dots());
  sending.stream.acknowledge(now_.monotonic, outbox, dots);
  if (const auto took = sending.sample.end(now_.monotonic, sending.stream.acked()))
    counted_[key.second].convergence.add(*took);
  syncs_.note_acknowledged(key, sending.stream.acked());
  wake(key, sending);
  have_due_.insert(key.first);
}

void Streams::update_regions_have(PartitionId partition) {
  crdt::DotSet have = of_region(port_.committed(partition), port_.region());
  for (const RegionId region : port_.regions()) {
    if (region == port_.region()) continue;
    const auto at = sending_.find({partition, region});
    if (at == sending_.end() || !at->second.open) return;
    have.intersect(at->second.stream.acked());
  }
  port_.regions_have(partition, std::move(have));
}

// Starts an anti-entropy sync, in either direction, for updates that the stream cannot deliver. The stream
// stays active until both sides have all of this region's updates, since no later message would reveal a gap.
void Streams::ask_for_exchange(PartitionId partition, Sending& sending) {
  if (now_.monotonic - sending.exchange_asked < kExchangeEvery) return;
  sending.exchange_asked = now_.monotonic;
  const crdt::DotSet lacks =
      crdt::minus(of_region(port_.committed(partition), port_.region()), sending.stream.acked());
  const bool has_lost =
      !port_.clock(partition).covers(sending.stream.acked()) && !canary("lost_updates_pulled_once");
  sending.complete = offer_departed(partition, sending) && lacks.empty() && !has_lost;
  if (has_lost && port_.may_enter(partition) && !port_.pulls(partition))
    port_.pull(partition, sending.target, crdt::minus(sending.stream.acked(), port_.clock(partition)));
  if (lacks.empty() || port_.outbox(partition).can_deliver(lacks)) return;
  if (canary("region_not_exchanged")) return;
  ++counted_[port_.region_of(sending.target)].exchanges;
  send(sending.target, Exchange{partition, lacks});
}

void Streams::hurry() {
  if (idle()) next_tick_ = std::min(next_tick_, now_.monotonic + kTickEvery);
}

void Streams::wake(const Key& key, Sending& sending) {
  if (std::exchange(sending.awake, true)) return;
  hurry();
  awake_.push_back(key);
}

// Returns whether the stream has nothing to send, ask or wait for. This can hold while its target is down.
bool Streams::at_rest(PartitionId partition, RegionId region) const {
  const auto at = sending_.find({partition, region});
  return at != sending_.end() && at->second.open && at->second.complete &&
         at->second.stream.behind(port_.outbox(partition)) == 0;
}

// Returns true if the stream still has work under way.
bool Streams::tick_sending(PartitionId partition, RegionId region) {
  Sending& sending = open_sending(partition, region);
  const bool down = sending.open && !port_.up(sending.target);
  if (down || (sending.open && check_stalled(partition, sending))) {
    if (down)
      sending.stream.begin_again();  // An outage says nothing about how long the target's replies take.
    else
      sending.stream.rewind();
    sending.open = false;
    ++(down ? counted_[region].streams_lost : counted_[region].streams_stalled);
  }
  if (!sending.open) {
    silent_.note_silence(partition, region, now_.monotonic);
    open(partition, region, sending);
    return now_.monotonic - sending.asked < kOpenEvery * 2;  // If false, no replica there is up.
  }
  offer_backlog({partition, region}, sending);
  if (!fresh_.contains(partition) && !sending.stream.caught_up(port_.outbox(partition)))
    pump(partition, sending);
  ask_for_exchange(partition, sending);
  return sending.stream.behind(port_.outbox(partition)) > 0;
}

void Streams::handle_committed(Now now, const News& news) {
  now_ = now;
  uint64_t own_bytes = 0;
  for (const auto& [partition, issuer] : news) {
    if (!port_.coordinates(partition)) continue;
    for (auto at = uncovered_.lower_bound({partition, RegionId{0}});
         at != uncovered_.end() && at->first == partition;)
      look_if_covered(*at++);
    if (issuer != port_.region() && is_present(issuer)) {
      resume(awaited_.handle_committed({partition, issuer}));
      const auto at = receiving_.find({partition, issuer});
      if (at == receiving_.end()) continue;
      if (at->second.unacked >= kAckBytes) {
        acknowledge(partition, issuer, at->second);
      } else if (!std::exchange(at->second.has_commits, true)) {
        hurry();
        acks_.push_back(at->first);
      }
      continue;
    }
    fresh_.insert(partition);
    own_bytes += count_own_bytes(partition);
  }
  own_commit_bytes_.raise(now.monotonic, own_bytes);
  enter_backlog(kRefusalsMax);
  admit_queued();
  if (!fresh_.empty() && now.monotonic >= next_batch_) send_fresh();
}

void Streams::send_fresh() {
  next_batch_ = next_beat();
  for (const PartitionId partition : std::exchange(fresh_, {})) {
    if (!port_.coordinates(partition)) continue;
    if (!port_.paces_links()) unmarked_.insert(partition);
    for (const RegionId region : port_.regions()) {
      if (region == port_.region()) continue;
      Sending& sending = open_sending(partition, region);
      wake({partition, region}, sending);
      sending.complete = false;
      sending.mark_due = true;
      sending.sample.begin(now_.monotonic, port_.self(), port_.committed(partition),
                           port_.confirmed(partition), sending.stream.acked());
      pump(partition, sending);
    }
  }
}

void Streams::handle_peer_up(Now now, NodeNumber peer) {
  now_ = now;
  if (const auto link = outbound_.find(peer); link != outbound_.end()) link->second.reset();
  for (auto& [key, sending] : sending_) {
    if (port_.region_of(peer) != key.second || !port_.coordinates(key.first)) continue;
    if (sending.open) {
      const bool told_markers = sending.session_marked != crdt::Hlc{};   // The peer may have lost watermarks.
      const bool same_process = port_.process(peer) == sending.process;  // A restart may have lost data.
      const bool at_rest = !told_markers && sending.stream.behind(port_.outbox(key.first)) == 0;
      if (sending.target != peer || (at_rest && same_process)) continue;
      sending.stream.begin_again();
      sending.open = false;  // The node that answers the Open is the coordinator, and gets the next batches.
    }
    sending.asked = Instant{INT64_MIN / 2};  // The last Open may have been lost, too.
    wake(key, sending);
  }
}

void Streams::handle_tick(Now now) {
  now_ = now;
  if (now.monotonic >= next_sweep_) sweep();
  if (!fresh_.empty() && now.monotonic >= next_batch_) send_fresh();
  if (now.monotonic >= next_round()) mark_for_sessions();
  if (now.monotonic < next_tick_) return;
  next_tick_ = now.monotonic + kTickEvery;
  syncs_.tick();
  awaited_.handle_tick(now.monotonic);
  if (now.monotonic >= next_look_) look();
  std::erase_if(marking_, [this](PartitionId partition) { return mark(partition); });
  retry_blocked();
  admit_queued();
}

void Streams::look() {
  next_look_ = now_.monotonic + kLookEvery;
  for (const Key& key : std::exchange(awake_, {})) {
    const auto at = sending_.find(key);
    if (at == sending_.end()) continue;
    at->second.awake = false;
    if (!port_.coordinates(key.first)) continue;
    if (tick_sending(key.first, key.second))
      wake(key, at->second);
    else if (!at_rest(key.first, key.second))
      restless_.insert(key);
  }
  has_outbound_news_ = true;  // A link may need a probe.
  report_changing_lag();
  send_receipts(false);
  for (const Key& key : std::exchange(acks_, {})) {
    const auto at = receiving_.find(key);
    if (at == receiving_.end()) continue;
    const bool is_due = std::exchange(at->second.ack_due, false);
    const bool has_commits = std::exchange(at->second.has_commits, false);
    if (port_.coordinates(key.first) && (is_due || (has_commits && has_untold_commits(key, at->second))))
      acknowledge(key.first, key.second, at->second);
  }
  for (const PartitionId partition : std::exchange(have_due_, {}))
    if (port_.coordinates(partition)) update_regions_have(partition);
}

// Finds changes that no event reports: peers that came or went, and partitions no longer coordinated here.
void Streams::sweep() {
  next_sweep_ = now_.monotonic + kSweepEvery;
  drop_gone();
  choose_beat();
  repeat_doubtful_measurements();
  forget_replaced_senders();
  tell_of_silent_regions();
  prepare_shipped();
  for (const Key& key : std::exchange(restless_, {})) wake(key, open_sending(key.first, key.second));
  const auto tell = [this](const Key& key) {  // Tells the stream's sender to keep waiting.
    if (const auto at = receiving_.find(key); at != receiving_.end()) ack_soon(key, at->second);
  };
  std::for_each(backlog_.streams().begin(), backlog_.streams().end(), tell);
  std::for_each(dropped_.begin(), dropped_.end(), tell);
  std::ranges::for_each(std::exchange(wanting_, {}), tell);
  reassure_slow_senders();
  repeat_acknowledgements();
  if (++sweeps_ % kSweepsToAll == 0)
    for (const PartitionId partition : port_.coordinated())
      for (const RegionId region : port_.regions())
        if (region != port_.region()) wake({partition, region}, open_sending(partition, region));
  if (!unmarked_.empty()) hurry();
  marking_.merge(unmarked_);
  unmarked_.clear();
}

// Sends Acks while a large frame is still arriving, or the sender would resend it. The sender cannot see a
// transfer that has left its kernel and sits in a proxy, and older versions do not check for slow transfers.
void Streams::reassure_slow_senders() {
  const std::vector<NodeNumber> senders = port_.slow_senders();
  if (senders.empty()) return;
  for (auto& [key, receiving] : receiving_) {
    if (std::ranges::find(senders, receiving.sender) == senders.end()) continue;
    receiving.arriving = true;
    ack_soon(key, receiving);
  }
}

void Streams::drop_gone() {
  syncs_.forget([this](const Key& key) { return !port_.coordinates(key.first) || !is_present(key.second); });
  std::erase_if(known_, [this](PartitionId partition) {
    if (port_.coordinates(partition)) return false;
    const Key first{partition, RegionId{0}}, last{partition, RegionId{UINT16_MAX}};
    sending_.erase(sending_.lower_bound(first), sending_.upper_bound(last));
    receiving_.erase(receiving_.lower_bound(first), receiving_.upper_bound(last));
    uncovered_.erase(uncovered_.lower_bound(first), uncovered_.upper_bound(last));
    session_marks_.erase(partition);
    if (raw(partition) < counted_until_.size()) counted_until_[raw(partition)] = UINT64_MAX;
    silent_.forget(partition);
    return true;
  });
}

// -- receiver

void Streams::ack_soon(const Key& key, Receiving& receiving) {
  if (std::exchange(receiving.ack_due, true)) return;
  hurry();
  acks_.push_back(key);
}

Streams::Receiving& Streams::open_receiving(PartitionId partition, NodeNumber from) {
  known_.insert(partition);
  Receiving& receiving = receiving_[{partition, port_.region_of(from)}];
  receiving.sender = from;
  return receiving;
}

void Streams::acknowledge(PartitionId partition, RegionId region, Receiving& receiving, bool again) {
  const crdt::DotSet& committed = port_.committed(partition);
  receiving.ack_due = false;
  receiving.unacked = 0;
  if (raw(receiving.sender) == 0) return;  // No sender is known: this node has only asked for a watermark.
  const bool waits = receiving.dropped || backlog_.holds({partition, region});
  Held held = std::exchange(receiving.arriving, false) ? Held::some : Held::no;
  if (waits) held = backlog_.takes_more() ? Held::some : Held::much;
  crdt::DotSet all = of_region(committed, region);
  const bool changes = receiving.reads_changes && !receiving.told.empty();
  send(receiving.sender, Ack{partition, port_.self(), changes ? changed(all, receiving.told) : all, again,
                             held, changes, take_wanted({partition, region}, receiving)});
  receiving.told = std::move(all);
}

// Receipts do not name the updates that came by a sync or a relay, or that have waited in backlog_.
bool Streams::has_untold_commits(const Key& key, const Receiving& receiving) const {
  return std::ranges::any_of(port_.committed(key.first).entries(), [&](const crdt::DotSet::Entry& entry) {
    if (port_.region_of(entry.actor.node) != key.second) return false;
    const crdt::DotSet::Entry* told = receiving.told.find(entry.actor);
    return told == nullptr || *told != entry;
  });
}

void Streams::on(const Open& m) {
  if (relay_elsewhere(m.partition)) return;
  Receiving& receiving = open_receiving(m.partition, from_);
  receiving.heard = now_.monotonic;
  receiving.reads_changes = m.reads_changes;
  receiving.told.clear();
  receiving.wanted.clear();
  tell_unsent(m.partition);
  acknowledge(m.partition, port_.region_of(from_), receiving);
}

// Relayed batches, wanted updates and the batches of older programs arrive outside parcels.
void Streams::on(const Batch& m) {
  if (!relay_elsewhere(m.partition)) receive(from_, m, nullptr);
}

// Returns whether all updates of the batch have entered. If a parcel has brought them, `of_parcel` gets their
// dots.
bool Streams::receive(NodeNumber from, const Batch& batch, crdt::DotSet* of_parcel) {
  const Key key{batch.partition, port_.region_of(from)};
  Receiving& receiving = open_receiving(batch.partition, from);
  receiving.heard = now_.monotonic;
  if (std::exchange(receiving.invited, false) && invited_ > 0) --invited_;
  if (batch.was_wanted) {
    receiving.wanted.clear();
    receiving.want_at = now_.monotonic;
  }
  const auto try_enter = [&](BytesView delta) { return enter(key, delta, batch.held, nullptr, of_parcel); };
  std::vector<BytesView> unready;
  std::shared_ptr<const crdt::DotSet> held;
  for (const BytesView delta : batch.deltas) {
    const bool queues = backlog_.holds(key);
    if (queues && backlog_.must_be_passed(key) && try_enter(delta) == Backlog::Entered::yes) continue;
    const Backlog::Entered entered = queues ? Backlog::Entered::not_now : try_enter(delta);
    if (entered == Backlog::Entered::behind || entered == Backlog::Entered::never) unready.push_back(delta);
    if (entered != Backlog::Entered::not_now) continue;
    if (!held) held = std::make_shared<const crdt::DotSet>(batch.held);
    if (!park(key, receiving, delta, held) && !crdt::has_prerequisites(delta)) break;
  }
  // Retries the blocked deltas. If a sync brought an update before its delta, that delta can come after
  // deltas that depend on it.
  for (size_t before = 0; before != unready.size();) {
    before = unready.size();
    std::erase_if(unready, [&](BytesView delta) { return try_enter(delta) == Backlog::Entered::yes; });
  }
  const bool has_entered = !held && unready.empty();
  if (of_parcel == nullptr || !has_entered) {
    for (const BytesView delta : batch.deltas) receiving.unacked += delta.size();
    ack_soon(key, receiving);
  }
  invite(kInvitedMax);
  return has_entered;
}

void Streams::on(const Exchange& m) {
  if (relay_elsewhere(m.partition)) return;
  acknowledge_again(m);
  // Updates that are here but uncommitted, because replicas are down or an election runs, need no sync.
  if (!m.lacks.empty() && port_.clock(m.partition).covers(m.lacks)) return confirm_departed(m);
  port_.pull(m.partition, from_, m.lacks);
}

}  // namespace atolldb::wan
