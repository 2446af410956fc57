// What a partition reads back from the log and from a checkpoint, and what it puts there for the next time.

#include "crdt/base/canary.h"
#include "crdt/encoding/fields.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

namespace {
// Version 2: an exchange by difference is being received, which version 1 would take for a complete one.
constexpr uint8_t kStateVersionPlain = 1, kStateVersion = 2;

struct PendingImage {
  Dot dot;
  Key key;
  crdt::Hlc stamp;
  Bytes delta;
  Epoch epoch;
  Verdict verdict = Verdict::none;
  Epoch judged;
  uint64_t at = 0;
};
template <typename Io>
void fields(Io& io, PendingImage& p) {
  io(p.dot, p.key, p.stamp, p.delta, p.epoch, p.verdict, p.judged, p.at);
}

struct State {
  crdt::DotSet settled, confirmed;
  Epoch promised;
  crdt::Hlc stamp;
  uint64_t lost_epoch = 0;
  uint64_t ids_forgotten_ms = 0;
  uint64_t ids = 0;
  bool exchanging = false;  // the four fields behind speak of an exchange
  crdt::DotSet staging_clock;
  uint32_t staged = 0, applied = 0;
  bool complete = false;
  Bytes data;
  Epoch entered;
  std::vector<PendingImage> pending;
  std::vector<std::pair<Key, crdt::DotSet>> journalled;  // that an exchange brought: no outbox has it
  uint32_t learns_in = 0;
  Bytes idle_sums;
  Bytes equal;       // leaves that the exchange leaves out
  crdt::DotSet had;  // see crdt::Difference
  crdt::DotSet applied_by_quorum;
  UpdateAges::Groups ages;
  // An older version skips the counts, and leaves them out when it writes the state of changed rows.
  Bytes counts;
};
template <typename Io>
void fields(Io& io, State& s) {
  io(s.settled, s.confirmed, s.promised, s.stamp, s.lost_epoch, s.ids_forgotten_ms, s.ids, s.exchanging,
     s.staging_clock, s.staged, s.applied, s.complete, s.data);
  const bool counted = !s.counts.empty(), aged = counted || !s.ages.empty();
  const bool applied = aged || !s.applied_by_quorum.empty(), differs = applied || !s.equal.empty();
  const bool idle = differs || !s.idle_sums.empty(), learns = idle || s.learns_in > 0,
             journalled = learns || !s.journalled.empty();
  io.behind(s.entered.number != 0 || !s.pending.empty() || journalled, s.entered);
  io.behind(!s.pending.empty() || journalled, s.pending);
  io.behind(journalled, s.journalled);
  io.behind(learns, s.learns_in);
  io.behind(idle, s.idle_sums);
  io.behind(differs, s.equal, s.had);
  io.behind(applied, s.applied_by_quorum);
  io.behind(aged, s.ages);
  io.behind(counted, s.counts);
}

storage::Outbox::Entry image_of(const Dot& dot, const DeltaRecord& record, storage::LogPosition at) {
  return {dot, at, static_cast<uint32_t>(record.delta.size()), record.verdict != Verdict::none, 0};
}
}  // namespace

Status Partition::replay(const DeltaRecord& record, storage::LogPosition at) {
  auto delta = crdt::decode_update(record.delta);
  if (!delta) return delta.error();
  follow_epoch(record.epoch, delta->key);
  const bool fresh = is_fresh(delta->dot(), record);
  note_logged_stamp(record.stamp);
  if (data_.clock().covers(delta->dots)) return ok();
  if (canary(Canary::dot_forgotten) && delta->dot().counter % 8 == 0) return ok();
  const Dot dot = delta->dot();
  if (is_pending(record.verdict, record.judged)) {
    keep(dot,
         {delta->key, record.stamp, Bytes(record.delta), record.epoch, record.verdict, record.judged, at});
  } else {
    if (const auto held = conditional_.find(dot); held != conditional_.end()) conditional_.remove(held);
    storage::Batch batch;
    apply(*delta, record.stamp, record.request_id, fresh, batch);
    const auto committed = journal_.store.commit(std::move(batch));
    if (!committed) return committed.error();
  }
  if (!confirmed_.contains(dot)) outbox_.add(image_of(dot, record, at));
  return ok();
}

Status Partition::replay(const VerdictRecord& record, storage::LogPosition at) {
  const auto held = conditional_.find(record.dot);
  if (held == conditional_.end()) {
    conditional_.note_carried_out(record.dot, at);
    return ok();
  }
  const auto delta = crdt::decode_update(held->second.delta);
  ensure(delta.has_value(), "what waits for its verdict was decoded before");
  storage::Batch batch;
  if (take_effect(held, *delta, batch)) conditional_.note_carried_out(record.dot, at);
  const auto committed = journal_.store.commit(std::move(batch));
  return committed ? ok() : Status(committed.error());
}

Status Partition::remember(const DeltaRecord& record, storage::LogPosition at) {
  auto delta = crdt::decode_update(record.delta);
  if (!delta) return delta.error();
  const Dot dot = delta->dot();
  if (!still_waits(dot)) return ok();
  outbox_.add(image_of(dot, record, at));
  enter_again(dot, delta->key, record.stamp);
  if (data_.clock().contains(dot)) note_journalled(*delta);
  return ok();
}

// The process that coordinates knows its own updates. Others may have entered under an epoch before, and may
// be here alone.
void Partition::enter_again(const Dot& dot, KeyView key, crdt::Hlc stamp) {
  settling_.enter(dot, key, stamp);
  if (!entered_epoch().made(dot)) conflicts_.expect(key);
}

bool Partition::still_waits(const Dot& dot) const {
  return (data_.clock().contains(dot) || conditional_.waits(dot)) && !confirmed_.contains(dot);
}

Status Partition::remember(const OutboxImage& image) {
  const bool whole = storage::unpack_entries(image.entries, [this](const storage::OutboxEntry& entry) {
    if (still_waits(entry.dot)) outbox_.add(entry);
  });
  if (!whole)
    return {Errc::corrupt, "the index of the log, partition " + std::to_string(raw(id)) +
                               ": found bytes that are no entries of an outbox_"};
  for (const auto& [dot, entered_with, key] : image.unsettled)
    if (still_waits(dot)) enter_again(dot, key, entered_with);
  for (const auto& [dot, key] : image.journalled)
    if (still_waits(dot)) journalled_.note(key, dot, {}, outbox_.dots());
  conditional_.restore_carried_out(image.carried_out);
  return ok();
}

OutboxImage Partition::outbox_image(storage::LogRange range) const {
  OutboxImage image{id, {}, {}, {}, {}};
  std::map<Dot, KeyView> journalled;
  for (const auto& one : journalled_.all())
    one.second.each([&](const Dot& dot) { return journalled.emplace(dot, one.first).second; });
  image.carried_out = conditional_.carried_out_in(range);
  storage::EntryPacker packer(image.entries);
  for (uint64_t s = outbox_.first_from(range.begin); s < outbox_.end(); ++s) {
    const auto entry = outbox_.at(s);
    if (entry.at >= range.end) break;
    if (confirmed_.contains(entry.dot)) continue;
    packer.add(entry);
    if (const auto known = journalled.find(entry.dot); known != journalled.end())
      image.journalled.push_back({entry.dot, Key(known->second)});
    if (settled().contains(entry.dot)) continue;
    if (const auto known = unsettled().find(entry.dot); known != unsettled().end())
      image.unsettled.push_back({entry.dot, known->second.stamp, known->second.of_key->key()});
  }
  return image;
}

void Partition::note_checkpoint(const std::optional<storage::LogRange>& imaged) {
  dirty_ = false;
  if (imaged) conditional_.forget_places_before(imaged->end);
}

Bytes Partition::encode_state() const {
  State state;
  state.settled = settled();
  state.confirmed = confirmed_;
  state.applied_by_quorum = applied_by_quorum_;
  state.promised = promised();
  state.stamp = stamp_;
  state.lost_epoch = lost_epoch_;
  state.ids_forgotten_ms = request_ids_.forgotten_ms();
  state.ids = request_ids_.count();
  state.exchanging = staging_.any();
  state.staging_clock = staging_.clock();
  state.staged = staging_.staged();
  state.applied = staging_.merged();
  state.complete = staging_.complete();
  state.data = data_.encode_state();
  state.entered = entered_epoch();
  state.learns_in = learns_in_;
  state.ages = ages_.groups();
  state.idle_sums = data_.digests().encode_idle_sums();
  if (!held_.damaged.contains(id)) state.counts = data_.counts().encode();
  state.had = staging_.difference().had;
  if (!state.had.empty()) state.equal = crdt::to_bytes(staging_.difference().equal);
  for (const auto& [dot, p] : pending())
    state.pending.push_back({dot, p.key, p.stamp, p.delta, p.epoch, p.verdict, p.judged, p.at.value});
  for (const auto& [key, dots] : journalled_.all()) {
    if (outbox_.dots().covers(dots)) continue;  // nearly all
    if (crdt::DotSet rest = minus(minus(dots, outbox_.dots()), confirmed_); !rest.empty())
      state.journalled.emplace_back(key, std::move(rest));
  }
  constexpr size_t kBesideDataBytesUsual = 256;
  Bytes out;
  out.reserve(state.data.size() + kBesideDataBytesUsual);
  crdt::encode_typed(state.equal.empty() ? kStateVersionPlain : kStateVersion, state, out);
  return out;
}

Status Partition::restore(BytesView bytes, uint32_t start) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  const uint64_t version = reader.uint(255);
  if (reader.ok() && (version < kStateVersionPlain || version > kStateVersion))
    return {Errc::version, "a partition's state has version " + std::to_string(version) +
                               "; this program reads 1 and " + std::to_string(kStateVersion)};
  State state;
  if (!crdt::decode_typed(reader, elements, state) || !reader.done()) return reader.error("partition state");
  if (auto restored = data_.restore(state.data); !restored) return restored;
  if (auto restored = data_.digests().restore_idle_sums(state.idle_sums); !restored) return restored;
  if (auto restored = data_.restore_counts(state.counts); !restored) return restored;
  settling_.restore(std::move(state.settled));
  confirmed_ = std::move(state.confirmed);
  applied_by_quorum_ = std::move(state.applied_by_quorum);
  epochs_.restore(state.promised, state.entered);
  stamp_ = logged_stamp_ = state.stamp;
  lost_epoch_ = state.lost_epoch;
  request_ids_.restore(state.ids_forgotten_ms, state.ids);
  if (state.exchanging)
    staging_.restore({std::move(state.staging_clock),
                      state.staged,
                      state.applied,
                      state.complete,
                      {crdt::leaves_of(state.equal), std::move(state.had)}});
  data_.go_on_by(staging_.difference());
  for (PendingImage& p : state.pending)
    keep(p.dot, {std::move(p.key), p.stamp, std::move(p.delta), p.epoch, p.verdict, p.judged, {p.at}});
  for (const auto& [key, dots] : state.journalled) adopt_journalled(key, dots);
  learns_in_ = state.learns_in;
  ages_.restore(std::move(state.ages));
  conflicts_.restore(start);
  if (held_.deadlines.reload(id)) data_.read_time().note_dated();
  dirty_ = false;
  return ok();
}

}  // namespace atolldb::region
