#include "region/core/replica/acceptor.h"

#include <utility>

#include "crdt/base/canary.h"
#include "region/core/replica/predecessors.h"
#include "storage/interface/delta_stream.h"

namespace atolldb::region {

namespace {
constexpr size_t kLateBytes = 512u << 10;   // per message
constexpr size_t kLateBytesMax = 4u << 20;  // the limit for all messages that answer one Prepare
constexpr size_t kLateEntries = 4096;       // per message
// Applied writes occupy the window of the coordinator's stream until they are acknowledged.
constexpr size_t kAppliedBytesWorthSync = storage::DeltaStream::kWindowBytesLeast / 4;
constexpr Duration kLackingPatience = Duration::millis(500);
}  // namespace

bool Acceptor::refuse_if_outdated(NodeNumber from, const Epoch& epoch) {
  if (epoch >= partition_.promised()) return false;
  out_.send(from, Fenced{partition_.id, partition_.promised()});
  return true;
}

// Merges a simple update on a fast path, or returns nothing. The Append of a SET names the row
// that the coordinator has replaced, so that this replica need not read the row.
std::optional<Dot> Acceptor::merge_plain(const Append& m, const Entry& entry) {
  const auto merge = [&](auto&& prepared) -> std::optional<Dot> {
    if (!prepared || partition_.merge(m.epoch, entry, *prepared) != Merged::merged) return std::nullopt;
    return prepared->head.dot;
  };
  std::optional<crdt::strings::FoundRow> found;
  if (m.over != Append::Over::unsaid)
    found =
        crdt::strings::FoundRow{m.over == Append::Over::string ? std::optional(m.replaced) : std::nullopt};
  if (entry.pending()) return partition_.keep_plain(m.epoch, entry, found);
  if (!found)
    if (const auto dot = merge(partition_.prepare_add(m.epoch, entry))) return dot;
  if (const auto arrival = partition_.prepare_arrival(m.epoch, entry)) {
    const auto dot = merge(partition_.prepare_arriving_set(entry, found));
    return dot ? dot : merge(arrival);
  }
  return found ? merge(partition_.prepare_set(m.epoch, entry, found->digest)) : std::nullopt;
}

std::optional<NumberedUpdate> Acceptor::append(NodeNumber from, const Append& m, uint64_t process) {
  if (canary("append_below_the_promise")) partition_.epochs.break_promise(m.epoch);
  if (refuse_if_outdated(from, m.epoch)) return std::nullopt;
  crdt::DotSet dots;
  ArrivalGate gate(partition_, store_, m.before, m.entries);
  for (const Entry& entry : m.entries) {
    if (const std::optional<Dot> missing = gate.bars(entry)) {
      missed_.out_of_order(partition_, {m.epoch, *missing});
      has_skipped_ = true;
      continue;
    }
    if (const auto dot = merge_plain(m, entry)) {
      // The fast path has checked that the epoch is promised, and has given the verdict.
      if (m.number != 0 && entry.pending() && m.entries.size() == 1 && may_acknowledge()) {
        out_.want_sync(store_.log_end());
        out_.ack_number_when(store_.log_end(), {from, process}, m.number, false);
        return NumberedUpdate{m.number, m.epoch, *dot, m.partition};
      }
      dots.insert(*dot);
      continue;
    }
    auto delta = partition_.decode(entry.delta);
    if (!delta || entry.epoch > m.epoch) break;
    const Merged merged = partition_.merge(m.epoch, entry, *delta);
    if (merged == Merged::damaged && delta->fold) return std::nullopt;
    if (merged != Merged::merged) gate.note_refused(entry);
    if (merged == Merged::no_room) {  // A later delete may still fit into the reserved space.
      missed_.dropped(partition_, {m.epoch, delta->dot()});
      continue;
    }
    if (merged == Merged::not_ready) {
      missed_.out_of_order(partition_, {m.epoch, delta->dot()});
      // A conditional write may precede an update that it depends on (rule 13), so later entries are tried.
      if (entry.verdict != Verdict::none) continue;
      break;
    }
    if (merged == Merged::merged) missed_.note_taken();
    dots.insert(delta->dot());
    if (merged == Merged::merged && entry.pending()) partition_.conditional.keep_decoded(std::move(*delta));
  }
  if (damaged_.contains(partition_.id)) return std::nullopt;
  partition_.epochs.hear(m.epoch);
  if (partition_.promised() < m.epoch && store_.has_reserve()) partition_.promise(m.epoch);
  std::optional<NumberedUpdate> numbered;
  if (m.number != 0 && dots.is_one_dot())
    numbered = {
        m.number, m.epoch, {dots.entries().front().actor, dots.entries().front().last()}, partition_.id};
  out_.want_sync(store_.log_end());
  if (!may_acknowledge() || partition_.promised() != m.epoch) return numbered;
  if (numbered)
    acknowledge({from, process}, *numbered, std::move(dots));
  else
    acknowledge(from, m.epoch, std::move(dots));
  return numbered;
}

// A non-voting node sends no Ack, because a delayed Ack could be counted once it votes again (rule 16).
bool Acceptor::may_acknowledge() const {
  return standing_ == Standing::vote && !damaged_.contains(partition_.id);
}

// Returns whether the dot's number can stand for an Ack. A number cannot name a gap or the dots of a fold.
bool Acceptor::has_applied_through(const Dot& dot) const {
  return has_all_through(partition_.data().clock(), dot) && partition_.commits.bulk().empty();
}

void Acceptor::acknowledge(const StreamSource& to, NumberedUpdate& update, crdt::DotSet&& dots) {
  update.is_applied = has_applied_through(update.dot);
  const ConditionalWrites::Pending* write = partition_.conditional.find_pending(update.dot);
  if (update.is_applied || (write != nullptr && write->judged == update.epoch))
    out_.ack_number_when(store_.log_end(), to, update.number, update.is_applied);
  else
    acknowledge(to.node, update.epoch, std::move(dots));
}

// An Ack is cumulative: it names all of an actor's updates in the version vector, so a lost Ack need not be
// resent. A conditional write is not in the version vector until its verdict (whether it takes effect) is
// committed. If this epoch gave the verdict, the Ack lists the write separately.
void Acceptor::acknowledge(NodeNumber to, const Epoch& epoch, crdt::DotSet&& dots) {
  crdt::DotSet whole;
  for (const auto& touched : dots.entries()) {
    const auto* entry = partition_.data().clock().find(touched.actor);
    if (entry != nullptr && (whole.empty() || whole.entries().back().actor != entry->actor))
      whole.append(crdt::DotSet::Entry(*entry));
  }
  // Folded version vector entries (rule 38) cover dots that no Append carries, so the Ack adds those entries.
  if (!partition_.commits.bulk().empty()) whole.join(crdt::floors_of(partition_.data().clock()));
  crdt::DotSet judged = partition_.conditional.judged_by(epoch, std::move(dots));
  if (!whole.empty() || !judged.empty())
    out_.ack_when(store_.log_end(), to, partition_.id, epoch, std::move(whole), std::move(judged));
}

void Acceptor::acknowledge_all() {
  if (!partition_.follows_another()) return;
  out_.ack_when(store_.log_end(), partition_.promised().node, partition_.id, partition_.promised(),
                crdt::DotSet(partition_.data().clock()));
  out_.want_sync(store_.log_end());
  if (std::exchange(has_skipped_, false))
    out_.send(partition_.promised().node, SendAgain{partition_.id, partition_.promised()});
}

// The replica sends the updates that the candidate lacks before it sends the Promise.
void Acceptor::prepare(NodeNumber from, const Prepare& m) {
  if (standing_ != Standing::vote) return;
  if (refuse_if_outdated(from, m.epoch)) return;
  if (m.epoch > partition_.promised()) {
    partition_.epochs.hear(m.epoch);
    if (!store_.has_reserve()) return;
    partition_.promise(m.epoch);
  }
  const storage::LogPosition after = store_.log_end();
  send_lacking(from, m.clock, after);
  Promise promise{partition_.id,
                  m.epoch,
                  partition_.data().clock(),
                  partition_.commits.committed(),
                  partition_.stamp(),
                  partition_.request_ids.lost_epoch(),
                  false,
                  partition_.epochs.entered(),
                  {},
                  partition_.request_ids.forgotten_ms(),
                  partition_.lasting_watermarks()};
  crdt::DotSet lacks = crdt::minus(partition_.data().clock(), m.clock);
  for (const auto& [dot, pending] : partition_.conditional.pending()) {
    promise.pending.emplace_back(dot, pending.judged);
    if (!m.clock.contains(dot)) lacks.insert(dot);
  }
  promise.needs_exchange = !partition_.backlog.can_deliver(lacks);
  out_.send_when(after, from, promise);
}

// Sends a bounded portion of the backlog's updates that the candidate lacks. The candidate then asks again
// with its new version vector.
void Acceptor::send_lacking(NodeNumber to, const crdt::DotSet& clock, storage::LogPosition after) {
  std::vector<Backlog::Sendable> read;
  std::vector<storage::Outbox::Entry> unreadable;
  size_t bytes = 0, sent = 0;
  uint64_t last = partition_.backlog.begin();
  EarlierArrivals earlier(partition_.backlog, crdt::minus(partition_.uncommitted_arrivals(), clock), last);
  const auto flush = [&] {
    if (read.empty()) return;
    Late late{partition_.id, {}, earlier.up_to(last)};
    for (const auto& sendable : read) late.entries.push_back(sendable.entry());
    out_.send_when(after, to, late);
    read.clear();
    bytes = 0;
  };
  read.reserve(kLateEntries);  // Views point into the records, so the vector must not reallocate.
  const auto is_known = [&](const crdt::DotSet& span) { return clock.covers(span); };
  partition_.backlog.visit_needed(last, is_known, [&](const Backlog::Entry& entry, uint64_t sequence) {
    if (clock.contains(entry.dot) || !partition_.backlog.is_newest(entry)) return true;
    auto sendable = partition_.backlog.read(entry);
    if (!sendable) {
      unreadable.push_back(entry);
      return true;
    }
    bytes += entry.bytes;
    sent += entry.bytes;
    last = sequence;
    read.push_back(std::move(*sendable));
    if (bytes >= kLateBytes || read.size() == kLateEntries) flush();
    return sent < kLateBytesMax;
  });
  flush();
  for (const auto& entry : unreadable) partition_.backlog.lose(entry);  // Only a sync can deliver it.
}

bool Acceptor::confirm(NodeNumber from, const Epoch& epoch, storage::LogPosition& after) {
  if (refuse_if_outdated(from, epoch)) return false;
  after = std::max(after, partition_.epochs.promised_at());
  return true;
}

bool Acceptor::log_entered(const Epoch& epoch, storage::LogPosition& after) {
  if (!partition_.log_entered(epoch)) return false;
  after = std::max(after, partition_.epochs.entered_at());
  return true;
}

// Returns the promised epoch only if this replica would answer a Confirm for reads without waiting.
Epoch Acceptor::promise_for(NodeNumber coordinator, storage::LogPosition durable) const {
  const bool counts = standing_ == Standing::vote && partition_.promised().node == coordinator &&
                      partition_.highest() == partition_.promised() &&
                      partition_.epochs.promised_at() <= durable &&
                      partition_.epochs.has_logged_entered(partition_.promised()) &&
                      partition_.epochs.entered_at() <= durable;
  return counts && partition_.is_member() ? partition_.promised() : Epoch{};
}

// Returns the conditional writes that were applied, or nothing if the epoch is outdated.
std::optional<crdt::DotSet> Acceptor::learn_commits(const Epoch& epoch, const crdt::DotSet& committed,
                                                    bool whole) {
  if (epoch < partition_.promised()) return std::nullopt;
  // The epoch is recorded before the commits, because its updates in flight may conflict with the updates
  // that commit now (Partition::enter_epoch()). Logging the epoch here also saves its first read a disk sync.
  partition_.log_entered(epoch);
  crdt::DotSet applied = carry_out(epoch, committed);
  partition_.mark_committed(committed);
  if (whole) lacking_.clear();
  if (!lacking_.empty() || !partition_.data().clock().covers(committed)) {
    lacking_.join(committed);
    lacking_.subtract(partition_.data().clock());
  }
  return applied;
}

// Returns false unless the update is its actor's next commit, and can be applied now.
bool Acceptor::commit_next(const NumberedUpdate& update) {
  const Dot& dot = update.dot;
  if (update.epoch != partition_.promised() || !partition_.epochs.has_logged_entered(update.epoch) ||
      !has_all_through(partition_.commits.committed(), {dot.actor, dot.counter - 1}))
    return false;
  if (const PlainWrite* write = partition_.commit_next(update.epoch, dot)) {
    note_applied(write->bytes());
    return true;
  }
  if (const auto* write = partition_.conditional.find_pending(dot)) {
    const size_t bytes = write->bytes();
    if (write->judged != update.epoch || !partition_.carry_out(dot)) return false;
    note_applied(bytes);
  }
  if (!partition_.data().clock().contains(dot)) return false;
  partition_.mark_committed(dot);
  return true;
}

void Acceptor::commit(const StreamSource& source, const NumberedUpdate& update) {
  crdt::DotSet committed;
  if (!commit_next(update)) {
    committed.insert(update.dot.actor, 1, update.dot.counter);
    if (!learn_commits(update.epoch, committed, false)) return;
  }
  if (update.is_applied || !may_acknowledge()) return;
  if (has_applied_through(update.dot))
    return out_.ack_number_when(store_.log_end(), source, update.number, true);
  committed.insert(update.dot);
  acknowledge(source.node, update.epoch, std::move(committed));
}

void Acceptor::progress(NodeNumber from, const Progress& m) {
  const bool had_pending = partition_.conditional.any();
  auto applied = learn_commits(m.epoch, m.committed, m.whole);
  if (!applied) return;
  if (!partition_.progress_order.take(m.epoch, m.number, m.whole))
    out_.send(from, ProgressLost{partition_.id, m.epoch});
  if (had_pending && may_acknowledge()) acknowledge(from, m.epoch, std::move(*applied));
  partition_.commits.note_applied_by_quorum(m.applied);
  partition_.remote.cover(m.covered);
  crdt::DotSet confirmed = m.confirmed;
  confirmed.intersect(partition_.data().clock());
  if (partition_.backlog.confirmed().covers(confirmed)) return;
  partition_.note_confirmed(confirmed);
}

// Rule 12: a conditional write is logged with its verdict, the decision whether it takes effect. The verdict
// is applied once W logs have both. A Progress that lists the write as committed proves that W logs have this
// verdict only if the sender of the Progress also gave the verdict.
crdt::DotSet Acceptor::carry_out(const Epoch& epoch, const crdt::DotSet& committed) {
  crdt::DotSet dots, late;
  if (!partition_.conditional.any()) return dots;
  const size_t bytes_before = partition_.conditional.pending_bytes();
  dots = partition_.conditional.judged_by(epoch, committed);
  dots.each([this, &late](const Dot& dot) {
    if (!partition_.carry_out(dot)) late.insert(dot);
    return true;
  });
  if (!late.empty()) dots.subtract(late);
  if (damaged_.contains(partition_.id)) return dots;
  late.each([&](const Dot& dot) {
    missed_.dropped(partition_, {epoch, dot, true});  // The write is requested again when there is room.
    return true;
  });
  note_applied(bytes_before - partition_.conditional.pending_bytes());
  return dots;
}

// No client waits for the second acknowledgement, so it usually shares the sync of a later update.
void Acceptor::note_applied(size_t bytes) {
  applied_bytes_ += bytes;
  if (applied_bytes_ < kAppliedBytesWorthSync) return;
  applied_bytes_ = 0;
  out_.want_sync(store_.log_end());
}

bool Acceptor::admit_raise(NodeNumber from, const Epoch& epoch) {
  if (standing_ != Standing::vote) return false;
  if (!canary("deposed_coordinator_raises") && refuse_if_outdated(from, epoch)) return false;
  partition_.epochs.hear(epoch);
  if (!store_.has_reserve()) return false;
  if (partition_.promised() < epoch) partition_.promise(epoch);
  return true;
}

void Acceptor::raise(NodeNumber from, const Raise& m) {
  if (!admit_raise(from, m.epoch) || !partition_.log_stamp(m.stamp)) return;
  out_.send_when(store_.log_end(), from, Raised{partition_.id, m.epoch, m.stamp});
}

void Acceptor::ask_for_lacking(Instant now) {
  lacking_.subtract(partition_.data().clock());
  if (lacking_.contains(awaited_)) {
    if (now - awaited_since_ < kLackingPatience || canary("read_repair_not_asked")) return;
    missed_.out_of_order(partition_, {partition_.promised(), awaited_, true});
  }
  awaited_since_ = now;
  lacking_.each([this](const Dot& first) {
    awaited_ = first;
    return false;
  });
}

void Acceptor::look_for_uncommitted() {
  ask_what_is_committed();
  offer_uncommitted();
}

// Asks the coordinator to repeat what is committed. Its Progress may have been lost, or may have arrived
// before the updates that it named, and an idle coordinator sends each Progress only once.
void Acceptor::ask_what_is_committed() {
  const bool any = partition_.commits.any_uncommitted();
  const bool due = partition_.uncommitted_watch.tick_ask(partition_.commits.last_entered());
  if (due && any && partition_.follows_another())
    out_.send(partition_.promised().node, ProgressLost{partition_.id, partition_.promised()});
}

// Tells the coordinator which updates are uncommitted here, since it may never have heard of them. They may
// come from a sync that ended after this node was deposed, with a region that has since failed. A busy
// partition always has uncommitted updates; its coordinator then finds that it already has them all.
void Acceptor::offer_uncommitted() {
  const bool any = partition_.commits.any_uncommitted();
  if (!partition_.uncommitted_watch.tick_offer(any) || standing_ != Standing::vote ||
      !partition_.follows_another())
    return;
  crdt::DotSet dots = partition_.commits.bulk();
  for (const auto& [dot, uncommitted] : partition_.commits.uncommitted())
    if (partition_.conditional.find_pending(dot) == nullptr)
      dots.insert(dot);  // Pending conditional writes are left out, since their verdicts are on the way.
  if (dots.empty()) return;
  out_.send(partition_.promised().node, Offer{partition_.id, partition_.promised(), std::move(dots)});
}

}  // namespace atolldb::region
