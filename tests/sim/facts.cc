#include "tests/sim/facts.h"

#include <xxhash.h>

#include <algorithm>

#include "crdt/base/transaction_records.h"
#include "crdt/deltas/prerequisites.h"
#include "region/core/repair/exchange_cursor.h"
#include "region/core/replica/receipts.h"
#include "tests/sim/delta_facts.h"
#include "tests/sim/field_key.h"

namespace atolldb::sim {

namespace {
// Coordinators may give the same update different prerequisites.
uint64_t digest_of(const region::DeltaRecord& record) {
  const BytesView update = crdt::without_prerequisites(record.delta);
  return XXH3_64bits_withSeed(update.data(), update.size(), raw(record.partition));
}
}  // namespace

namespace {
const std::vector<uint32_t> kNoUpdates;
}  // namespace

Bytes receipt_id_of(const region::Request& guarded) {
  Bytes receipt;
  region::Receipts::append(receipt, guarded, {}, 0);
  return receipt.substr(0, kReceiptIdBytes);
}

Facts::Facts(const topology::Topology& topology, std::vector<uint32_t> region_of, Probes& probes)
    : topology_(topology),
      region_of_(std::move(region_of)),
      probes_(probes),
      of_partition_(topology.placement.partitions),
      machines_(region_of_.size()) {
  for (Machine& machine : machines_) {
    machine.had.resize(topology.placement.partitions);
    machine.synced.resize(topology.placement.partitions);
  }
}

void Facts::note_held(Update& update, uint32_t machine) {
  if (update.region == region_of_[machine] &&
      std::find(update.held.begin(), update.held.end(), machine) == update.held.end())
    for (Update& write : with_followers(update.index)) {
      write.held.push_back(machine);
      write.held_since.try_emplace(machine, last_commit_);
    }
}

void Facts::note_known(Update& update, uint32_t machine) const {
  if (update.conditional)
    update.known_at.try_emplace(topology_.nodes[machine % topology_.nodes.size()].number, last_commit_);
}

void Facts::forget(uint32_t machine) {
  // What an exchange brought was there as well: a coordinator may have counted it.
  for (Update& update : updates_)
    if (synced(machine, update.partition).contains(update.dot)) note_held(update, machine);
  const uint64_t resets = machines_[machine].resets;
  machines_[machine] = {};
  machines_[machine].resets = resets;
  machines_[machine].had.resize(topology_.placement.partitions);
  machines_[machine].synced.resize(topology_.placement.partitions);
}

void Facts::begin(uint32_t machine, DiskFacts& disk, storage::LogPosition checkpoint) {
  forget(machine);
  Machine& m = machines_[machine];
  m.disk = &disk;
  // The previous process may have died after its checkpoint was written, but before it was told so. Only the
  // disk can say which happened, because a damaged log may yield no records in either case.
  if (disk.frozen_at == checkpoint) checkpoint_done(machine);
  disk.frozen_at.reset();
  disk.frozen.clear();
  if (!disk.base.empty()) m.had = disk.base;
  m.pulls = disk.base_pulls;
}

void Facts::recovered(uint32_t machine, storage::LogPosition at, BytesView record) {
  apply({}, machine, at, record, false);
}

void Facts::recovery_ended(uint32_t machine) {
  durable(machine, {UINT64_MAX});
  machines_[machine].synced = machines_[machine].had;
}

void Facts::checkpoint_began(uint32_t machine, storage::LogPosition at) {
  DiskFacts& disk = *machines_[machine].disk;
  disk.frozen = machines_[machine].had;
  disk.frozen_pulls = machines_[machine].pulls;
  disk.frozen_at = at;
  probes_.hit(Probe::checkpoint);
}

void Facts::checkpoint_done(uint32_t machine) {
  DiskFacts& disk = *machines_[machine].disk;
  if (!disk.frozen_at) return;
  disk.base = std::move(disk.frozen);
  disk.base_pulls = std::move(disk.frozen_pulls);
  disk.frozen.clear();
  disk.frozen_at.reset();
}

void Facts::committed(Instant now, uint32_t machine, storage::LogPosition at, BytesView record) {
  last_commit_ = now;
  apply(now, machine, at, record, true);
}

void Facts::note_batch(BytesView delta, const std::vector<const region::Request*>& writes) {
  batch_delta_ = delta;
  batch_writes_.clear();
  for (const region::Request* write : writes)
    if (!region::runs_on_draft(write->op) && !is_judged_apart(write->key.bytes()))
      batch_writes_.push_back(*write);
}

uint32_t Facts::note(Instant now, uint32_t machine, const region::DeltaRecord& record, bool fresh) {
  const uint64_t digest = digest_of(record);
  const uint32_t region = region_of_[machine];
  if (const auto filler = by_filler_.find(digest); filler != by_filler_.end()) {
    // The judge expects a weak increment to count unless a delete has seen it.
    if (!updates_[filler->second].weak_add)
      for (Update& write : with_followers(filler->second)) write.kind = UpdateKind::superseded;
    return filler->second;
  }
  if (const auto outcome = by_outcome_.find(digest); outcome != by_outcome_.end()) {
    for (Update& update : with_followers(outcome->second))
      if (fresh && update.entered[region] == Instant::never()) update.entered[region] = now;
    return outcome->second;
  }
  if (const auto known = by_digest_.find(digest); known != by_digest_.end()) {
    for (Update& update : with_followers(known->second))
      if (fresh && update.entered[region] == Instant::never()) update.entered[region] = now;
    return known->second;
  }
  auto delta = crdt::decode_delta(record.delta);
  ensure(delta.has_value(), "a committed delta can be read");
  if (const Update* first = find(record.partition, delta->dot()); first && first->weak_add && !record.weak())
    return first->index;  // A coordinator has added a baseline to its hint.
  Update update;
  update.weak_add = record.weak();
  update.dot = delta->dot();
  update.partition = record.partition;
  update.key = delta->key.bytes();
  bool adds = false;  // other fields may be there because the map had expired as a whole
  for (const crdt::Part& part : delta->parts) {
    if (part.name.tag != crdt::RowTag::field || (adds && part.live.empty())) continue;
    adds = !part.live.empty();
    update.key = field_key(delta->key.bytes(), part.name).value_or(delta->key.bytes());
  }
  const bool is_batch = !batch_writes_.empty() && record.delta == batch_delta_;
  if (!is_batch && (!is_judged_apart(update.key) || is_scripted(update.key))) classify(*delta, update);
  if (is_judged_apart(update.key) || delta->fold || is_transaction_record(delta->key))
    update.kind = UpdateKind::journal;
  if (delta->fold) {
    folded_[record.partition].join(without_fillers(record.partition, delta->fold->issued));
    probes_.hit(Probe::fold);
  }
  update.guarded = region::Receipts::are_in(record.request_id);
  update.request_id =
      Bytes(update.guarded ? record.request_id.substr(0, kReceiptIdBytes) : record.request_id);
  // A short receipt differs in its mark, and leaves out the two highest bytes of the time.
  if (update.request_id.starts_with('\xfd'))
    update.request_id.replace(0, 1, "\xff\0\0", 3).resize(kReceiptIdBytes);
  update.entered_with = record.stamp;
  update.issued = now;
  update.epoch = record.epoch;
  update.machine = machine;
  update.region = region;
  update.digest = digest;
  update.entered.assign(topology_.regions.size(), Instant::never());
  update.entered[region] = now;
  const auto index = update.index = static_cast<uint32_t>(updates_.size());
  const auto [at, added] = by_dot_.emplace(Name{update.partition, update.dot}, index);
  if (!added && !twice_)
    twice_ = "dot " + to_string(update.dot) + " of partition " + std::to_string(raw(update.partition)) +
             " names two updates, of keys " + updates_[at->second].key + " and " + update.key;
  by_digest_.emplace(digest, index);
  if (record.verdict != region::Verdict::none) {
    update.conditional = true;
    const Bytes left = crdt::encode(region::Receipts::superseded(*delta, record.request_id));
    by_outcome_.emplace(XXH3_64bits_withSeed(left.data(), left.size(), raw(record.partition)), index);
    if (record.verdict == region::Verdict::absent) update.condition = region::Condition::absent;
    if (record.verdict == region::Verdict::present) update.condition = region::Condition::present;
  }
  std::vector<Update> writes;
  if (is_batch)
    writes = split_batch(*delta, update, batch_writes_);
  else
    writes.push_back(update);
  for (Update& write : writes) {
    note_seen(*delta, had(machine, record.partition), write);
    by_key_[write.key].push_back(write.index);
    of_partition_[raw(write.partition)].push_back(write.index);
    updates_.push_back(std::move(write));
  }
  for (const crdt::Section& section : delta->more) by_key_[section.key.bytes()].push_back(index);
  if (on_update) on_update(updates_[index], *delta);
  if (updates_[index].followers > 0) probes_.hit(Probe::writes_batched);
  return index;
}

void Facts::begin_term(uint32_t machine, PartitionId partition, const Epoch& epoch) {
  terms_[{region_of_[machine], partition}].push_back({epoch, had(machine, partition)});
}

bool Facts::is_late(const Update& update) const {
  const auto terms = terms_.find({update.region, update.partition});
  return terms != terms_.end() && std::ranges::any_of(terms->second, [&](const Term& term) {
           return term.epoch > update.epoch && !term.had.contains(update.dot);
         });
}

// Where an outcome comes as a delta, it says so by its bytes or by a verdict that is final.
void Facts::note_verdict(uint32_t machine, const region::DeltaRecord& record, uint32_t index) {
  const Update& update = updates_[index];
  if (region::is_pending(record.verdict, record.judged)) {
    machines_[machine].superseded[{update.partition, update.dot}] =
        record.verdict == region::Verdict::superseded;
    return;
  }
  const uint64_t digest = digest_of(record);
  if (record.verdict != region::Verdict::none || update.decided || by_outcome_.contains(digest))
    decide(index, by_outcome_.contains(digest));
}

void Facts::note_hint(uint32_t machine, storage::LogPosition at, const region::HintRecord& hint) {
  const BytesView delta = hint.entry.delta;
  const crdt::UpdateHead head = crdt::decode_head(delta).value();
  const Update* update = find(hint.of, head.dot);
  ensure(update != nullptr, "a hint is of an update that somebody has logged");
  if (hint.entry.epoch == region::kLoneEpoch)
    machines_[machine].pending.push_back({at, hint.of, update->dot, {}, false, true});
  else
    (head.rows == 0 ? by_filler_ : by_digest_)
        .emplace(XXH3_64bits_withSeed(delta.data(), delta.size(), raw(hint.of)), update->index);
}

bool Facts::has_lost(const Update& update, uint32_t copies) const {
  const auto is_gone = [&](uint32_t machine) {
    const auto at = gone_.find(machine);
    const auto emptied = emptied_.find({machine, update.partition});
    return (at != gone_.end() && at->second >= update.issued) ||
           (emptied != emptied_.end() && emptied->second >= update.issued);
  };
  return is_gone(update.machine) && std::ranges::count_if(update.held, is_gone) >= int64_t{copies};
}

bool Facts::has_lost_machine_since(const Update& update) const {
  return std::ranges::any_of(gone_, [&](const auto& gone) {
    return region_of_[gone.first] == update.region && gone.second >= update.issued;
  });
}

Epoch Facts::own_epoch(NodeNumber node, PartitionId partition, Instant before) const {
  const auto epochs = candidacies_.find({node, partition});
  if (epochs == candidacies_.end()) return {};
  const auto later = epochs->second.lower_bound(before);
  return later == epochs->second.begin() ? Epoch{} : std::prev(later)->second;
}

// Everybody must carry it out alike.
void Facts::decide(uint32_t index, bool superseded) {
  const Update& update = updates_[index];
  if (update.decided && superseded != (update.kind == UpdateKind::superseded) && !twice_)
    twice_ = "dot " + to_string(update.dot) + " of partition " + std::to_string(raw(update.partition)) +
             ", a conditional write to " + update.key + ", was carried out both as holding and as superseded";
  for (Update& write : with_followers(index)) {
    if (!write.decided) write.decided_at = last_commit_;
    write.decided = true;
    if (!superseded) continue;
    write.kind = UpdateKind::superseded;
    write.rows.clear();
  }
}

void Facts::apply(Instant now, uint32_t machine, storage::LogPosition at, BytesView bytes, bool fresh) {
  auto decoded = region::decode_record(bytes);
  ensure(decoded.has_value(), "a committed record can be read");
  Machine& m = machines_[machine];
  if (const auto* delta = std::get_if<region::DeltaRecord>(&*decoded)) {
    if (const auto own = m.takeovers.find(delta->partition);
        own != m.takeovers.end() && own->second == delta->epoch) {
      begin_term(machine, delta->partition, delta->epoch);
      m.takeovers.erase(own);
    }
    const uint32_t index = note(now, machine, *delta, fresh);
    note_verdict(machine, *delta, index);
    for (Update& write : with_followers(index)) note_known(write, machine);
    const Dot dot = updates_[index].dot;
    m.had[raw(delta->partition)].insert(dot);
    m.pending.push_back({at, delta->partition, dot, {}, false});
  } else if (const auto* verdict = std::get_if<region::VerdictRecord>(&*decoded)) {
    const auto last = m.superseded.find({verdict->partition, verdict->dot});
    const auto known = by_dot_.find({verdict->partition, verdict->dot});
    if (last != m.superseded.end() && known != by_dot_.end()) decide(known->second, last->second);
  } else if (const auto* hint = std::get_if<region::HintRecord>(&*decoded)) {
    note_hint(machine, at, *hint);
  } else if (const auto* promise = std::get_if<region::PromiseRecord>(&*decoded)) {
    if (fresh && promise->epoch.node == topology_.nodes[machine % topology_.nodes.size()].number) {
      m.takeovers[promise->partition] = promise->epoch;
      candidacies_[{promise->epoch.node, promise->partition}][now] = promise->epoch;
    }
  } else if (const auto* begin = std::get_if<region::PullBeginRecord>(&*decoded)) {
    m.pulls[begin->partition] = {begin->clock, 0, 0, false};
  } else if (const auto* differs = std::get_if<region::DifferenceBeginRecord>(&*decoded)) {
    m.pulls[differs->partition] = {differs->clock, 0, 0, false};
    if (fresh) probes_.hit(Probe::exchange_by_difference);
  } else if (const auto* chunk = std::get_if<region::PullChunkRecord>(&*decoded)) {
    PullFacts& pull = m.pulls[chunk->partition];
    if (region::is(region::kRows, chunk->cursor)) {
      // A resumed sync replaces the chunks from its cursor on (rule 115).
      std::erase_if(pull.cursors, [&](const Bytes& earlier) { return earlier >= chunk->cursor; });
      pull.staged = static_cast<uint32_t>(pull.cursors.size());
      pull.cursors.emplace_back(chunk->cursor);
    }
    if (!chunk->cursor.empty() && !region::is(region::kIds, chunk->cursor)) ++pull.staged;
    if (region::is(region::kRows, chunk->cursor) && !region::is(region::kRows, chunk->next))
      pull.rows = pull.staged;
    pull.complete = chunk->last;
    if (pull.staged == 2) probes_.hit(Probe::exchange_in_chunks);
    if (!chunk->entries.empty()) {
      probes_.hit(Probe::exchange_overtaken);
      note_deviation(machine, chunk->partition);
    }
  } else if (const auto* merged = std::get_if<region::PullAppliedRecord>(&*decoded)) {
    applied(now, machine, at, merged->partition, fresh);
  } else if (const auto* abandon = std::get_if<region::PullAbandonRecord>(&*decoded)) {
    if (ahead(machine, abandon->partition)) partly_merged_.insert(abandon->partition);
    m.pulls.erase(abandon->partition);
    if (fresh) probes_.hit(Probe::exchange_abandoned);
  } else if (const auto* reset = std::get_if<region::ResetRecord>(&*decoded)) {
    m.had[raw(reset->partition)].clear();
    m.pulls.erase(reset->partition);
    m.pending.push_back({at, reset->partition, {}, {}, true});
    if (fresh) ++m.resets, probes_.hit(Probe::partition_reset);
    if (fresh && damaged_.contains(machine)) emptied_[{machine, reset->partition}] = now;
  } else if (fresh && std::holds_alternative<region::RegainedRecord>(*decoded)) {
    probes_.hit(Probe::memory_regained);
  } else if (fresh && std::holds_alternative<region::ForgotRecord>(*decoded)) {
    probes_.hit(Probe::start_forgotten);
  }
}

// A floor stands only for the updates that its folds have named. Checkers thus see any other update as lost.
crdt::DotSet Facts::without_fillers(PartitionId partition, const crdt::DotSet& clock) {
  const crdt::DotSet floors = crdt::floors_of(clock);
  return crdt::join(crdt::minus(clock, floors), crdt::beneath(folded_[partition], floors));
}

// What the sender's clock claims is believed as far as somebody really issued it.
void Facts::applied(Instant now, uint32_t machine, storage::LogPosition at, PartitionId partition,
                    bool fresh) {
  Machine& m = machines_[machine];
  PullFacts& pull = m.pulls[partition];
  const uint32_t region = region_of_[machine];
  ++pull.applied;
  if (pull.applied == pull.rows) {
    const crdt::DotSet updates = without_fillers(partition, pull.clock);
    crdt::DotSet& brought = brought_[{region, partition}];
    brought.join(crdt::minus(updates, m.had[raw(partition)]));
    // The machine may have logged a conditional write, and get its rows before its verdict.
    for (const uint32_t index : of_partition_[raw(partition)])
      if (const Update& update = updates_[index]; update.conditional && updates.contains(update.dot))
        brought.insert(update.dot);
    m.had[raw(partition)].join(updates);
    m.pending.push_back({at, partition, {}, updates, false});
    if (const auto own = m.takeovers.find(partition); own != m.takeovers.end())
      begin_term(machine, partition, own->second);
  }
  if (pull.complete && pull.applied == pull.staged) {
    m.pulls.erase(partition);
    if (fresh) probes_.hit(Probe::exchange_completed);
  }
  for (const uint32_t index : of_partition_[raw(partition)]) {
    Update& update = updates_[index];
    if (update.entered[region] == Instant::never()) update.entered[region] = now;
    if (update.conditional && m.had[raw(partition)].contains(update.dot)) note_known(update, machine);
  }
}

void Facts::durable(uint32_t machine, storage::LogPosition below) {
  Machine& m = machines_[machine];
  while (!m.pending.empty() && m.pending.front().at < below) {
    const Pending pending = std::move(m.pending.front());
    m.pending.pop_front();
    crdt::DotSet& synced = m.synced[raw(pending.partition)];
    if (pending.cleared) {
      for (const uint32_t index : of_partition_[raw(pending.partition)])  // as in forget()
        if (synced.contains(updates_[index].dot)) note_held(updates_[index], machine);
      synced.clear();
      continue;
    }
    if (pending.joined) {
      synced.join(*pending.joined);
      continue;
    }
    if (!pending.hint) synced.insert(pending.dot);
    note_held(*find(pending.partition, pending.dot), machine);
  }
}

const Update* Facts::find_writer(const Bytes& key, const crdt::RowName& row, const Dot& dot) const {
  const UpdateKind kind = row.tag == crdt::RowTag::element ? UpdateKind::sadd
                          : row.tag == crdt::RowTag::total ? UpdateKind::add
                                                           : UpdateKind::set;
  const Update* last = nullptr;
  for (const uint32_t index : of_key(key))
    if (const Update& u = updates_[index];
        u.dot == dot && u.kind == kind && (kind != UpdateKind::sadd || u.touches(row.id)))
      last = &u;
  return last;
}

const Update* Facts::find(PartitionId partition, const Dot& dot) const {
  const auto at = by_dot_.find({partition, dot});
  return at == by_dot_.end() ? nullptr : &updates_[at->second];
}
Update* Facts::find(PartitionId partition, const Dot& dot) {
  const auto at = by_dot_.find({partition, dot});
  return at == by_dot_.end() ? nullptr : &updates_[at->second];
}

const std::vector<uint32_t>& Facts::of_key(const Bytes& key) const {
  const auto at = by_key_.find(key);
  return at == by_key_.end() ? kNoUpdates : at->second;
}

bool Facts::ahead(uint32_t machine, PartitionId partition) const {
  const auto pull = machines_[machine].pulls.find(partition);
  return pull != machines_[machine].pulls.end() && pull->second.open();
}

uint32_t Facts::holders(const Update& update) const {
  const auto holds = [&](uint32_t machine) {
    return std::find(update.held.begin(), update.held.end(), machine) != update.held.end() ||
           synced(machine, update.partition).contains(update.dot);
  };
  uint32_t count = 0;
  const auto nodes = static_cast<uint32_t>(topology_.nodes.size());
  for (uint32_t machine = 0; machine < nodes; ++machine) {  // with its clone it is one
    if (region_of_[machine] != update.region) continue;
    const uint32_t clone = machine + nodes;
    count += holds(machine) || (clone < machines_.size() && holds(clone)) ? 1 : 0;
  }
  return count;
}

}  // namespace atolldb::sim
