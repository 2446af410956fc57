// The fast paths of a simple SET and a simple increment. They leave the same log records, rows and state as
// the general Partition::merge().

#include "crdt/types/plain_items.h"
#include "region/core/replica/partition.h"
#include "region/core/state/key_observer.h"
#include "region/core/state/prefetch.h"
#include "region/core/state/preload.h"

namespace atolldb::region {

namespace {
constexpr size_t kPreloadedBytes = 128;

// Keyspace notifications about TTLs need the decoded update.
bool is_observed_ttl(const Work& work, const crdt::strings::PlainPlace& place, uint64_t until_ms) {
  return work.key_observer != nullptr && std::min(place.until_ms, until_ms) != crdt::kNever;
}

PlainWrite plain_write_of(const crdt::PlainHead& head, const Entry& entry,
                          const std::optional<crdt::strings::FoundRow>& found) {
  return {head.dot,      head.key, entry.delta, entry.request_id, entry.found_items, entry.stamp, {},
          entry.verdict, false,    found};
}

// Merges a committed SET or increment that can cause no conflict, and returns its row unstored.
std::optional<crdt::PlainRow> enter_committed(Partition& partition, const HeldRows& held, const Work& work,
                                              const PlainWrite& write) {
  if (const auto set = write.as_plain_set()) {
    auto place = crdt::strings::place_of_committed(partition.data(), *set, write.found);
    if (!place || is_observed_ttl(work, *place, set->until_ms) || held.damaged.contains(partition.id))
      return std::nullopt;
    return crdt::strings::enter_plain(partition.data(), std::move(*place), set->live, set->dot,
                                      set->until_ms);
  }
  auto add = crdt::counters::prepare_plain(partition.data(), write.delta);
  if (!add || partition.backlog.newest({add->head.dot.actor, add->after_add}, write.at) > write.at)
    return std::nullopt;
  // A concurrent value could hide a new total, so the key has to be absent.
  if (add->after_add == 0)
    if (const auto place = crdt::strings::plain_place(partition.data(), write.key); !place || place->before)
      return std::nullopt;
  if (held.damaged.contains(partition.id)) return std::nullopt;
  return crdt::counters::enter_plain(partition.data(), std::move(*add));
}
}  // namespace

void Partition::preload() const {
  preload_between(*this, data_.clock());
  preload_between(buffered_, backlog.dots());
  preload_bytes(&request_ids, kPreloadedBytes);
  preload_between(known_, coordinator_);
}

// Returns whether the fast path is open: the epoch is already promised and serving, and the key has no
// conflict that an update could end. An update that passes is_fresh() cannot cause a conflict either.
bool Partition::takes_plain(const Epoch& epoch, KeyView key) const {
  return promised() == epoch && epochs.entered() == epoch && !conditional.waits_for(key) &&
         !conflicts.is_watched(key) && node_.store.has_room() && !held_.damaged.contains(id);
}

// Logs the update, and stores its row. A pending write has no row yet, and the rows of plain items are in the
// reused batch already.
storage::LogPosition Partition::log_plain(const Epoch& epoch, const crdt::PlainHead& head, const Entry& entry,
                                          std::optional<crdt::PlainRow>&& row) {
  storage::Batch& batch = journal_.reused_batch();
  if (row) {
    if (work_.key_observer != nullptr) work_.key_observer->before_plain(*this, head.key, head.dot, row->key);
    held_.rows.write(std::move(*row), batch);
    if (changes.is_on()) changes.add_merged(head.dot, head.key, std::max(stamp_, entry.stamp), batch);
  }
  const bool is_merged = !entry.pending();
  if (is_merged) request_ids.remember(entry.request_id, head.dot, batch);
  batch.records.back().reserve(kRecordFixedBytes + entry.request_id.size() + entry.delta.size());
  encode(DeltaRecord{id, epoch, entry.stamp, entry.request_id, entry.delta, entry.verdict, entry.judged},
         batch.records.back());
  const auto bytes = static_cast<uint32_t>(batch.records.back().size());
  raise_stamp(entry.stamp);
  last_changes.note(head.key, entry.stamp);
  dirty_ = true;
  if (is_merged) commits.enter(head.dot, head.key, entry.stamp);
  const storage::LogPosition at = journal_.commit_reused();
  logged_stamp_ = std::max(logged_stamp_, entry.stamp);
  backlog.add({head.dot, at, bytes, entry.pending(), 0});
  if (is_merged) entered_deltas.note(at);
  return at;
}

// `after_add` is the counter of the increment that the write has to follow, or 0.
void Partition::log_pending(PlainWrite write, const Entry& entry, uint64_t after_add) {
  const Dot before{write.dot.actor, after_add};
  write.logged_early = after_add != 0 && !data_.clock().contains(before) && !conditional.waits(before);
  write.at = log_plain(entry.judged, {write.key, write.dot}, entry, std::nullopt);
  write.arrival = commits.note_buffered();
  buffered_.push(entry.judged, write);
}

std::optional<Dot> Partition::keep_plain(const Epoch& epoch, const Entry& entry,
                                         const std::optional<crdt::strings::FoundRow>& found) {
  if (promised() != epoch || epochs.entered() != epoch || entry.judged != epoch ||
      (entry.epoch != epoch && entry.epoch != Epoch{}) || entry.weak())
    return std::nullopt;
  preload_bytes(backlog.tail(), kPreloadedBytes);
  const auto items = entry.found_items.empty() ? std::nullopt : crdt::PlainItems::check(entry.delta);
  const auto add = found || items ? std::nullopt : crdt::counters::read_plain(entry.delta);
  const auto set = add || items ? std::nullopt : crdt::strings::check_plain(entry.delta);
  if (!items && !add && !set) return std::nullopt;
  const crdt::PlainHead head = items ? *items : add ? add->head : crdt::PlainHead{set->key, set->dot};
  if (data_.clock().contains(head.dot) || conditional.waits(head.dot) || !node_.store.has_room() ||
      !secure_space(entry.request_id.size() + entry.delta.size()))
    return std::nullopt;
  PlainWrite write = plain_write_of(head, entry, found);
  if (set) write.note_layout(*set);
  log_pending(write, entry, add ? add->after_add : 0);
  // A SET without a TTL replaces the row that its coordinator has found, without reading that row.
  if (!set || set->until_ms != crdt::kNever || !found || !found->digest)
    prefetch_rows(node_, data_.placement().place_in(id, head.key), storage::Detail::summaries);
  return head.dot;
}

std::optional<PlainSet> Partition::prepare_set(const Epoch& epoch, const crdt::PlainHead& head,
                                               const crdt::strings::PlainValue& value, crdt::Hlc stamp,
                                               Bytes& delta) {
  if (!takes_plain(epoch, head.key) || !is_fresh(head.dot, epoch, stamp) ||
      backlog.prune_journalled(head.key) != nullptr || !secure_space(value.bytes.size()))
    return std::nullopt;
  preload_bytes(backlog.tail(), kPreloadedBytes);
  auto place = crdt::strings::plain_place(data_, head.key);
  if (!place || is_observed_ttl(work_, *place, value.until_ms) || held_.damaged.contains(id))
    return std::nullopt;
  const BytesView live =
      crdt::strings::encode_plain(data_, head, value, stamp, node_.compatibility.dot_form(), delta);
  return PlainSet{head, std::move(*place), live, value.until_ms, may_name_rows(head.dot.actor)};
}

std::optional<PlainSet> Partition::prepare_set(const Epoch& epoch, const Entry& entry,
                                               const std::optional<crdt::RowDigest>& before) {
  const auto delta = crdt::strings::read_plain(entry.delta);
  if (!delta || !takes_plain(epoch, delta->key) || !is_fresh(delta->dot, epoch, entry.stamp) ||
      !secure_space(entry.delta.size()))
    return std::nullopt;
  auto place = crdt::strings::plain_place(data_, *delta, before);
  if (!place || is_observed_ttl(work_, *place, delta->until_ms) || held_.damaged.contains(id))
    return std::nullopt;
  return PlainSet{{delta->key, delta->dot}, std::move(*place), delta->live, delta->until_ms};
}

std::optional<crdt::counters::PlainAdd> Partition::prepare_add(const Epoch& epoch,
                                                               const crdt::PlainHead& head, int64_t amount,
                                                               crdt::Hlc stamp, int64_t& sum) {
  if (!takes_plain(epoch, head.key) || !is_fresh(head.dot, epoch, stamp) ||
      backlog.prune_journalled(head.key) != nullptr)
    return std::nullopt;
  auto add = crdt::counters::prepare_plain(data_, head, amount, sum);
  if (held_.damaged.contains(id)) add.reset();
  return add;
}

// An increment that adds to an existing running total cannot cause a new conflict: any value that hides the
// increment already hid the total. Most increments from other regions are of this kind.
std::optional<crdt::counters::PlainAdd> Partition::prepare_add(const Epoch& epoch, const Entry& entry) const {
  if (entry.epoch != Epoch{} || entry.verdict != Verdict::none || !entry.sum_before.empty())
    return std::nullopt;
  auto add = crdt::counters::prepare_plain(data_, entry.delta);
  if (add && (!takes_plain(epoch, add->head.key) ||
              (add->after_add == 0 && !is_fresh(add->head.dot, epoch, entry.stamp))))
    add.reset();
  return add;
}

std::optional<PlainArrival> Partition::prepare_arrival(const Epoch& epoch, const Entry& entry) const {
  if (!node_.has_other_regions() || entry.epoch != Epoch{} || entry.verdict != Verdict::none || entry.weak())
    return std::nullopt;
  crdt::Reader reader(entry.delta);
  const auto head = crdt::read_plain_head(reader, entry.delta.starts_with(crdt::kDatedUpdateHead));
  if (!head || node_.region_of(head->dot.actor.node) == node_.region || data_.clock().contains(head->dot) ||
      !takes_plain(epoch, head->key))
    return std::nullopt;
  return PlainArrival{*head};
}

// The SET leaves its key with one value, so it causes no conflict although it is not fresh.
std::optional<PlainSet> Partition::prepare_arriving_set(const Entry& entry,
                                                        const std::optional<crdt::strings::FoundRow>& found) {
  const auto set = crdt::strings::read_plain(entry.delta);
  if (!set || !secure_space(entry.delta.size())) return std::nullopt;
  auto at = crdt::strings::place_of_arrival(data_, *set, found);
  if (!at || is_observed_ttl(work_, at->place, set->until_ms) || held_.damaged.contains(id))
    return std::nullopt;
  return PlainSet{{set->key, set->dot}, std::move(at->place), set->live, set->until_ms, at->is_in_step};
}

// Applies a committed conditional write. Returns false, and changes nothing, if the write has to take the
// general path.
bool Partition::carry_out_plain(const Epoch& judged, const PlainWrite& write) {
  const Dot& dot = write.dot;
  preload_bytes(&write, sizeof write + 2 * kPreloadedBytes);
  preload_bytes(request_ids.receipts.tail(), kPreloadedBytes);
  preload_bytes(conditional.tail(), 1);
  if (write.verdict == Verdict::superseded || judged != epochs.entered() || write.logged_early ||
      conflicts.is_watched(write.key) || !node_.store.has_room() || !backlog.dots().contains(dot))
    return false;
  std::optional<crdt::PlainRow> row =
      write.found_items.empty() ? enter_committed(*this, held_, work_, write) : std::nullopt;
  if (!row && !enter_items(dot, write.delta, write.found_items)) return false;
  storage::Batch& batch = journal_.reused_batch();
  batch.defers_sync = true;
  encode(VerdictRecord{id, dot}, batch.records.back());
  if (row && work_.key_observer != nullptr) work_.key_observer->before_plain(*this, write.key, dot, row->key);
  row ? held_.rows.write(std::move(*row), batch) : held_.rows.drain(batch);
  request_ids.remember(write.receipts, dot, batch);
  if (changes.is_on()) changes.add_merged(dot, write.key, stamp_, batch);
  entered_deltas.note(write.at);
  conditional.note_carried_out(dot, journal_.commit_reused());
  dirty_ = true;
  return true;
}

// A KeyObserver looks the write up while it is being applied, which would unpack it.
const PlainWrite* Partition::commit_next(const Epoch& epoch, const Dot& dot) {
  const PlainWrite* write = buffered_.front_if(epoch, dot);
  if (write == nullptr || work_.key_observer != nullptr || data_.is_half_merged() ||
      !carry_out_plain(epoch, *write))
    return nullptr;
  buffered_.pop();
  commits.commit_buffered(dot);
  return write;
}

Merged Partition::merge(const Epoch& epoch, const Entry& entry, PlainSet& set) {
  const crdt::strings::FoundRow found{set.place.before, true};
  if (entry.pending())
    log_pending(plain_write_of(set.head, entry, set.may_name_row ? std::optional(found) : std::nullopt),
                entry, 0);
  else
    log_plain(epoch, set.head, entry,
              crdt::strings::enter_plain(data_, std::move(set.place), set.live, set.head.dot, set.until_ms));
  return Merged::merged;
}

Merged Partition::merge(const Epoch& epoch, const Entry& entry, crdt::counters::PlainAdd& add) {
  const crdt::PlainHead head = add.head;
  if (entry.pending())
    log_pending(plain_write_of(head, entry, {}), entry, add.after_add);
  else
    log_plain(epoch, head, entry, crdt::counters::enter_plain(data_, std::move(add)));
  return Merged::merged;
}

}  // namespace atolldb::region
