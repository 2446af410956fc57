#include "region/core/inbox.h"

#include <algorithm>
#include <span>
#include <vector>

#include "crdt/base/canary.h"
#include "region/core/clocks/clock_probes.h"
#include "region/core/replica/predecessors.h"
#include "topology/peer_messages.h"

namespace atolldb::region {

namespace {
// A superseded coordinator learns of the higher epoch from a Fenced or a Handover message.
bool hears_of_higher_epochs() { return !canary("fenced_goes_on"); }

}  // namespace

#define ATOLL_CORE_MESSAGE(number, name, Message, ...)                                                  \
  void Inbox::on(const Message& m) {                                                                    \
    constexpr topology::MessageRules kRules = topology::rules_of_message(number);                       \
    if (kRules.admits({.is_from_region = is_from_region_, .is_joining = node_.own.joining})) handle(m); \
  }
#include "topology/peer_messages.def"

// Returns the partition, or nullptr if the message must be ignored. A message between replicas counts only if
// its sender is a replica, and its epoch number is low enough for real elections to have reached it.
Partition* Inbox::admit_sender(PartitionId id, const Epoch& epoch, bool needs_no_timer) {
  Partition* partition = parts_.partitions.find(id);
  if (partition == nullptr) return nullptr;
  // A follower has no timer for the stream or the rounds of its present coordinator. The node's tick syncs
  // the log.
  if (needs_no_timer && epoch == partition->promised())
    parts_.hurry();
  else
    parts_.partitions.wake(*partition);
  if (epoch.number > kEpochNumberMax) return nullptr;
  if (!partition->listens_to(from_) && !partition->counts_in(epoch, from_) &&
      !canary("who_has_left_is_heard")) {  // The sender has left the ring, and may not know that.
    if (epoch.number > 0 && epoch < partition->promised())
      work_.out.send(from_, Fenced{id, partition->promised()});
    return nullptr;
  }
  const bool counts =
      !node_.rings.is_unknown(stage_of(epoch)) && !node_.rings.is_outdated(epoch, partition->promised());
  return counts && parts_.moves.reset_if_left(*partition, epoch) ? partition : nullptr;
}

// Works like admit_sender(), for a sender that reports `epoch` as promised. If `epoch` belongs to an outdated
// ring change, this replica does not promise it, but records it so that the next epoch is higher.
Partition* Inbox::hear_of(PartitionId id, const Epoch& epoch) {
  const Partition* held = parts_.partitions.peek(id);
  if (held == nullptr) return nullptr;
  const bool joins = held->listens_to(from_) && !node_.rings.is_outdated(epoch, held->promised());
  Partition* partition = admit_sender(id, joins ? epoch : held->promised());
  if (partition == nullptr) return nullptr;
  partition->epochs.hear(epoch);
  if (joins && epoch > partition->promised() && node_.store.has_reserve()) partition->promise(epoch);
  return partition;
}

// These handlers pass messages to the local replica. If a message deposes this node's coordinator, the
// coordinator is shut down at once.
void Inbox::handle(const Prepare& m) {
  Acceptor* acceptor = admit_to_acceptor(m);
  if (acceptor != nullptr && !parts_.exchanges.merges_from_outside(m.partition, m.epoch))
    acceptor->prepare(from_, m);
  parts_.coordinators.retire_if_deposed(m.partition);
}

// Completes an Append that omits its value because this node has forwarded the write (rule 37). If this node
// no longer has the request, it asks the coordinator to resend the update with the value.
void Inbox::append_with_own_value(const Append& m) {
  const Bytes* value = parts_.router.forwarded_value(from_, m.value_of_forward);
  if (value == nullptr || m.entries.size() != 1)
    return work_.out.send(from_, SendAgain{m.partition, m.epoch});
  Bytes delta;
  delta.reserve(m.entries.front().delta.size() + value->size());
  delta.append(m.entries.front().delta).append(*value);
  Append whole = m;
  whole.entries.front().delta = delta;
  whole.value_of_forward = 0;
  handle(whole);
}

void Inbox::handle(const Append& m) {
  if (m.value_of_forward != 0) return append_with_own_value(m);
  if (admit_sender(m.partition, m.epoch, m.number != 0) != nullptr)
    if (const auto numbered = parts_.partitions.acceptor(m.partition).append(from_, m, source().process))
      work_.received_numbers.add(source(), *numbered);
  parts_.coordinators.retire_if_deposed(m.partition);
}

// The updates follow as Appends. Their partitions can meanwhile reach the processor's cache all at once.
void Inbox::handle(const StreamAppend& m) {
  for (const PartitionId id : m.partitions) parts_.partitions.preload(id);
}

void Inbox::handle(const StreamCommit& m) {
  const auto updates = work_.received_numbers.take_committed(source(), m);
  for (const NumberedUpdate& update : updates) parts_.partitions.preload(update.partition);
  for (const NumberedUpdate& update : updates)
    if (admit_sender(update.partition, update.epoch, true) != nullptr)
      parts_.partitions.acceptor(update.partition).commit(source(), update);
}

void Inbox::handle(const Progress& m) {
  if (Acceptor* acceptor = admit_to_acceptor(m)) acceptor->progress(from_, m);
}

void Inbox::handle(const Raise& m) {
  if (Acceptor* acceptor = admit_to_acceptor(m)) acceptor->raise(from_, m);
  parts_.coordinators.retire_if_deposed(m.partition);
}

void Inbox::handle(const RaiseAll& m) {
  RaisedAll raised{m.stamp, {}};
  std::vector<PartitionId> ids;
  for (const auto& [id, epoch] : m.epochs) {
    if (admit_sender(id, epoch, true) == nullptr || !parts_.partitions.acceptor(id).admit_raise(from_, epoch))
      continue;
    ids.push_back(id);
    raised.epochs.emplace_back(id, epoch);
  }
  if (parts_.partitions.log_stamp(ids, m.stamp)) work_.out.send_when(node_.store.log_end(), from_, raised);
  for (const auto& [id, epoch] : m.epochs) parts_.coordinators.retire_if_deposed(id);
}

void Inbox::handle(const RaisedAll& m) {
  for (const auto& [id, epoch] : m.epochs) handle(Raised{id, epoch, m.stamp});
}

// The sender may still rely on the acknowledgements of a disk that this node has lost.
void Inbox::handle(const Covered& m) {
  if (node_.own.standing != Standing::vote) return;
  for (const SharedWatermark& watermark : m.watermarks)
    for (const PartitionId id : watermark.partitions)
      if (Partition* partition = parts_.partitions.find(id);
          partition != nullptr && partition->listens_to(from_))
        partition->remote.cover(watermark.region, watermark.stamp);
}

void Inbox::handle(const TokenIssued& m) {
  work_.hlc.observe(m.stamp, node_.data_time_ms());
  work_.effects.for_streams().tokens = true;
}

void Inbox::handle(const Confirm& m) {
  if (node_.own.standing != Standing::vote) return;
  Stands stands{m.round, {}};
  storage::LogPosition after;
  for (const auto& [id, epoch] : m.epochs) {
    if (admit_sender(id, epoch) == nullptr) continue;
    Acceptor& acceptor = parts_.partitions.acceptor(id);
    if (acceptor.confirm(from_, epoch, after) &&
        (m.round == kRoundOfVotes || acceptor.log_entered(epoch, after)))
      stands.epochs.emplace_back(id, epoch);
  }
  if (stands.epochs.empty()) return;
  if (after <= node_.journal.durable)
    work_.out.send(from_, stands);
  else
    work_.out.send_when(node_.store.log_end(), from_, stands);
}

void Inbox::handle(const SendAgain& m) {
  if (Coordinator* coordinator = parts_.coordinators.wake(m.partition))
    coordinator->on_send_again(from_, m.epoch);
}

void Inbox::handle(const Ack& m) {
  if (Coordinator* coordinator = parts_.coordinators.wake(m.partition)) coordinator->on_ack(from_, m);
}

void Inbox::handle(const StreamAck& m) {
  if (m.process != process_of(node_.own.start, node_.own.random)) return;
  parts_.coordinators.take_votes(work_.streams.count(from_, m, node_.peers));
}

void Inbox::handle(const Fenced& m) {
  if (hears_of_higher_epochs() && hear_of(m.partition, m.promised) != nullptr)
    parts_.coordinators.retire_if_deposed(m.partition);
}

void Inbox::handle(const Promise& m) {
  Coordinator* coordinator = parts_.coordinators.wake(m.partition);
  if (coordinator == nullptr || coordinator->epoch() != m.epoch) return;
  coordinator->on_promise(from_, m);
  if (m.needs_exchange && coordinator->lacks_of(from_)) parts_.exchanges.want(m.partition, from_, false);
  if (coordinator->active()) parts_.router.retry_parked();
}

void Inbox::handle(const Late& m) {
  if (admit_sender(m.partition, {}) == nullptr) return;
  const Partition& partition = *parts_.partitions.peek(m.partition);
  const uint32_t stage = stage_of(partition.promised());
  ArrivalGate gate(partition, node_.store, m.before, m.entries);
  // An entry from a later stage of a ring change is skipped, because it arrives again with that stage.
  for (const Entry& entry : m.entries)
    if (stage_of(entry.epoch) > stage || gate.bars(entry) || !parts_.coordinators.enter(m.partition, entry))
      gate.note_refused(entry);
  if (Coordinator* coordinator = parts_.coordinators.wake(m.partition)) coordinator->on_caught_up();
}

void Inbox::handle(const Stands& m) {
  for (const auto& [id, epoch] : m.epochs) {
    Coordinator* coordinator = parts_.coordinators.wake(id);
    if (coordinator != nullptr && coordinator->epoch() == epoch) coordinator->on_stands(from_, m.round);
  }
  parts_.router.shared_reads().on_confirmations();
}

void Inbox::handle(const ProgressLost& m) {
  if (Coordinator* coordinator = parts_.coordinators.wake(m.partition))
    coordinator->on_progress_lost(from_, m.epoch);
}

void Inbox::handle(const Raised& m) {
  if (Coordinator* coordinator = parts_.coordinators.wake(m.partition)) coordinator->on_raised(from_, m);
}

// A starting node joins when it has the answer. It must know by then whether it is catching up (rule 20), and
// an earlier report may have been sent before the connection was open.
void Inbox::handle(const Hello& m) {
  if (node_.peers.find(from_)->is_catching_up()) work_.out.send(from_, parts_.fitness.report());
  parts_.memory.on_hello(from_, m);
}

void Inbox::handle(const Position& m) {
  parts_.memory.on_position(from_, m);
  if (parts_.memory.on_late_position(from_, m)) parts_.coordinators.depose_all();
}

void Inbox::handle(const Witnessed& m) {
  if (parts_.memory.on_witnessed(from_, m)) parts_.coordinators.depose_all();
}

void Inbox::handle(const NeedExchange& m) {
  const Partition* partition = admit_sender(m.partition, m.epoch);
  if (partition == nullptr || m.epoch < partition->promised() || node_.own.standing == Standing::lost) return;
  parts_.exchanges.want(m.partition, from_, false);
}

void Inbox::handle(const Offer& m) {
  const Partition* partition = admit_sender(m.partition, m.epoch);
  if (partition != nullptr && !partition->data().clock().covers(m.dots))
    handle(NeedExchange{m.partition, m.epoch});
}

void Inbox::handle(const AskSync& m) {
  const Partition* partition = admit_sender(m.partition, m.epoch);
  if (partition != nullptr && m.epoch == partition->promised() && node_.own.standing == Standing::vote)
    parts_.exchanges.on_ask(from_, m, *partition);
}

void Inbox::handle(const SyncState& m) {
  Coordinator* coordinator = parts_.coordinators.wake(m.partition);
  if (coordinator != nullptr && coordinator->epoch() == m.epoch) coordinator->delegation().on_state(from_, m);
}

void Inbox::handle(const Pull& m) { parts_.exchanges.on_pull(from_, m); }
void Inbox::handle(const Chunk& m) { parts_.exchanges.on_chunk(from_, m); }
void Inbox::handle(const ChunkPart& m) { parts_.exchanges.on_part(from_, m); }
void Inbox::handle(const ChunkAck& m) { parts_.exchanges.on_ack(from_, m); }
void Inbox::handle(const AskFetch& m) {
  if (const Partition* partition = parts_.partitions.peek(m.partition))
    parts_.memory.on_ask_fetch(from_, m, *partition);
}
void Inbox::handle(const FetchState& m) { parts_.memory.on_fetch_state(from_, m); }
void Inbox::handle(const PullGone& m) { parts_.exchanges.on_pull_gone(from_, m); }
void Inbox::handle(const SyncNeeds& m) {
  if (!m.is_addition) work_.sync_holds.release(from_);
  work_.sync_holds.add(from_, m.partitions, node_.now.monotonic);
}
void Inbox::handle(const AskLeaf& m) {
  if (const Partition* partition = parts_.partitions.peek(m.partition))
    parts_.upkeep.scrub().on_ask(from_, m, *partition);
}
void Inbox::handle(const Leaf& m) {
  Partition* partition = parts_.partitions.wake(m.partition);
  if (partition == nullptr) return;
  parts_.upkeep.scrub().on_leaf(from_, m, *partition);
  parts_.upkeep.comparisons().votes().on_leaf(from_, m, *partition);
}
void Inbox::handle(const Compare& m) {
  for (const PartitionSum& sum : m.sums)
    if (const Partition* partition = parts_.partitions.peek(sum.partition))
      parts_.upkeep.comparisons().on_sum(from_, sum, *partition);
}

void Inbox::handle(const AskExpired& m) {
  if (Coordinator* coordinator = parts_.coordinators.wake(m.partition))
    parts_.upkeep.expiry_surveys().answer(from_, *coordinator, m);
}

void Inbox::handle(const ExpiredKeys& m) { parts_.upkeep.expiry_surveys().note_answer(from_, m); }

void Inbox::handle(const AskHorizon& m) {
  Coordinator* coordinator = parts_.coordinators.wake(m.partition);
  if (coordinator == nullptr || !coordinator->active()) return;
  if (is_from_region_) return coordinator->horizons().advance();
  if (const auto own = coordinator->horizons().report(m.seen)) work_.out.send(from_, *own);
}

void Inbox::handle(const Horizon& m) {
  if (!is_from_region_) {
    if (Coordinator* coordinator = parts_.coordinators.wake(m.partition))
      coordinator->horizons().on_answer(node_.region_of(from_), m);
  } else if (const Partition* partition = parts_.partitions.peek(m.partition)) {
    if (partition->note_horizon(m.seen, m.issued, partition->data().clock()) && m.ends_fences)
      parts_.partitions.wake(m.partition)->data().note_passed_fences(m.seen);
    if (m.revision != 0) parts_.partitions.wake(m.partition)->retire_given_up(m.revision, m.issued);
  }
}

void Inbox::handle(const Revised& m) { parts_.moves.on_revised(from_, m); }
void Inbox::handle(const Configuration& m) {
  parts_.versions.on_configuration(from_, process_, m);
  parts_.memory.on_gaps(from_, m);
}

void Inbox::handle(const Hearing& m) {
  const Peer* peer = node_.peers.find(from_);
  // A duplicate process of a node is ignored. It hears nobody, as the peers are connected to the original.
  if (peer->speaks == process_ && parts_.fitness.note_report(from_, m)) parts_.partitions.wake_all();
}

void Inbox::handle(const Forward& m) {
  parts_.hurry();
  parts_.router.on_forward(from_, process_, m);
}
void Inbox::handle(const ForwardReply& m) { parts_.router.on_forward_reply(from_, m); }

void Inbox::handle(const ReadKeys& m) {
  parts_.router.shared_reads().on_asked(from_, process_, m, parts_.router.room());
}
void Inbox::handle(const KeysRead& m) { parts_.router.shared_reads().on_answer(from_, m); }
void Inbox::handle(const AskReadPoints& m) { parts_.router.barriers().on_asked(from_, process_, m); }
void Inbox::handle(const ReadPoints& m) { parts_.router.barriers().on_points(from_, process_, m); }

void Inbox::handle(const Refuse& m) {
  if (m.start < node_.own.start) return;
  // If two processes share a node number, the refusal may reach the process that the peers have accepted.
  if (m.start == node_.own.start && m.random == node_.own.random) return;
  parts_.memory.note_refused(from_);
  work_.fatal = "another process has taken over as node " + node_.name_of(node_.self) + " (its start is " +
                std::to_string(m.start) + ", this one's is " + std::to_string(node_.own.start) +
                "): this one was started from an older copy of the data directory, or the other one was";
}

void Inbox::handle(const Handover& m) {
  Partition* partition = parts_.partitions.wake(m.partition);
  if (partition == nullptr || node_.leaving || node_.own.standing != Standing::vote) return;
  if (!parts_.coordinators.may_coordinate(*partition, m.epoch)) return;
  // Only the coordinator's own process is trusted to say that it has stopped serving. Another node may not
  // have heard the coordinator yet, and a duplicate process may not know of the original.
  const bool of_itself = from_ == m.epoch.node && node_.peers.find(from_)->random == process_;
  if (!of_itself && parts_.fitness.holds(partition->members(), m.epoch)) return;
  // A node whose store has no room may have to fetch data before it can serve. Such a node therefore declines
  // the handover from a coordinator that can keep serving.
  if (of_itself && !node_.store.has_room() && !node_.peers.find(from_)->full &&
      !node_.peers.find(from_)->leaving)
    return;
  // A local coordinator with a lower epoch has been superseded, and no other message would tell it so.
  parts_.coordinators.retire_if_deposed(m.partition);
  const Coordinator* present = parts_.coordinators.peek(m.partition);
  const bool passed_over = present != nullptr && present->epoch() < m.epoch && hears_of_higher_epochs();
  if (partition->highest() > m.epoch || (present != nullptr && !passed_over) || !node_.store.has_reserve())
    return;
  // The sender's epoch is recorded first, so that the election chooses a higher epoch.
  if (hear_of(m.partition, m.epoch) == nullptr) return;
  parts_.coordinators.retire_if_deposed(m.partition);
  if (!node_.store.has_reserve()) return;
  parts_.coordinators.take_over(*partition);
}

void Inbox::handle(const Relay& m) {
  if (node_.peers.find(m.origin) == nullptr || node_.peers.find(m.origin)->local) return;
  wan_messages_.push_back({m.origin, m.message, true});
}

void Inbox::handle(const Hint& m) { parts_.hints.on_hint(from_, m); }
void Inbox::handle(const HintKept& m) { parts_.coordinators.weak_answers().on_hint_kept(from_, m); }
void Inbox::handle(const Handoff& m) { parts_.hints.on_handoff(from_, m); }
void Inbox::handle(const HandedOff& m) { parts_.hints.on_handed_off(from_, m); }
void Inbox::handle(const AskFold& m) { parts_.folding.on(from_, m); }
void Inbox::handle(const FoldAnswer& m) { parts_.folding.on(from_, m); }
void Inbox::handle(const AskSurvey& m) { parts_.steward.on(from_, m); }
void Inbox::handle(const Survey& m) { parts_.steward.on(from_, m); }
void Inbox::handle(const AskFileVote& m) { parts_.steward.on(from_, m); }
void Inbox::handle(const FileVoted& m) { parts_.steward.on(from_, m); }
void Inbox::handle(const AskReport& m) { parts_.reports.on_asked(from_, m); }
void Inbox::handle(const AskSlowLog& m) { parts_.reports.on_asked(from_, m); }
void Inbox::handle(const Waited& m) {
  if (node_.host.tracer != nullptr) node_.host.tracer->handle_message(from_, m.explanations);
}
void Inbox::handle(const Report& m) { parts_.reports.on_report(from_, process_, m); }
void Inbox::handle(const Delivered& m) { compare(m); }
void Inbox::handle(const AskLeafVote& m) { compare(m); }
void Inbox::handle(const LeafVote& m) { compare(m); }
void Inbox::handle(const AskHotKeys& m) { parts_.hot.on_asked(from_, m); }
void Inbox::handle(const HotAnswer& m) { parts_.hot.on_answer(from_, m); }
void Inbox::handle(const ItemWait& m) { parts_.waiters.on(from_, m); }
void Inbox::handle(const Leads& m) { parts_.slots.on(from_, process_, m); }
void Inbox::handle(const AskClock& m) { parts_.clocks.on_asked(from_, m); }
void Inbox::handle(const ClockAnswer& m) { parts_.clocks.on_answer(from_, m); }
void Inbox::handle(const AskScripts& m) { parts_.lookups.on_asked(from_, m); }
void Inbox::handle(const Scripts& m) { parts_.lookups.on_answer(from_, m); }

void Inbox::on_wan(BytesView message) { wan_messages_.push_back({from_, message}); }

}  // namespace atolldb::region
