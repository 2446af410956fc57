#include "crdt/encoding/fields.h"
#include "region/core/formats/record.h"

namespace atolldb::region {

using crdt::encode_typed;

template <typename Io>
void fields(Io& io, StartRecord& r) {
  io(r.start, r.random);
  io.behind(!r.placement.empty(), r.placement);
}
template <typename Io>
[[gnu::flatten]] void fields(Io& io, DeltaRecord& r) {
  io(r.partition, r.epoch, r.stamp, r.request_id, r.delta);
  io.behind(r.verdict != Verdict::none || r.weak(), r.verdict, r.judged);
  io.behind(r.weak(), r.sum_before);
}
template <typename Io>
[[gnu::flatten]] void fields(Io& io, VerdictRecord& r) {
  io(r.partition, r.dot);
}
template <typename Io>
void fields(Io& io, PromiseRecord& r) {
  io(r.partition, r.epoch);
}
template <typename Io>
void fields(Io& io, KnownRecord& r) {
  io(r.node, r.start, r.random, r.position);
}
template <typename Io>
void fields(Io& io, ForgotRecord& r) {
  io(r.node, r.start);
}
template <typename Io>
void fields(Io& io, StandingRecord& r) {
  io(r.standing);
  io.behind(r.forms > 0 || r.earlier_disk != EarlierDisk::unsaid || r.has_gap, r.forms);
  io.behind(r.earlier_disk != EarlierDisk::unsaid || r.has_gap, r.earlier_disk);
  io.behind(r.has_gap, r.has_gap, r.gap.after, r.gap.before);
}
template <typename Io>
void fields(Io& io, PullBeginRecord& r) {
  io(r.partition, r.clock);
}
template <typename Io>
void fields(Io& io, DifferenceBeginRecord& r) {
  io(r.partition, r.clock, r.equal, r.had);
}
template <typename Io>
void fields(Io& io, PullChunkRecord& r) {
  io(r.partition, r.cursor, r.units, r.next, r.last, r.committed, r.ids_forgotten_ms, r.request_ids,
     r.entries);
  io.behind(r.entered.number != 0 || r.stamp != crdt::Hlc{} || !r.journalled.empty(), r.entered);
  io.behind(r.stamp != crdt::Hlc{} || !r.journalled.empty(), r.stamp);
  io.behind(!r.journalled.empty(), r.journalled);
}
template <typename Io>
void fields(Io& io, PullAbandonRecord& r) {
  io(r.partition);
}
template <typename Io>
void fields(Io& io, PullAppliedRecord& r) {
  io(r.partition);
}
template <typename Io>
void fields(Io& io, RegainedRecord& r) {
  io(r.lost_epochs, r.ids_forgotten_ms);
}
template <typename Io>
void fields(Io& io, ResetRecord& r) {
  io(r.partition);
}
template <typename Io>
void fields(Io& io, StampRecord& r) {
  io(r.partition, r.stamp);
  io.behind(r.entered.number != 0, r.entered);
}
template <typename Io>
void fields(Io& io, HintRecord& r) {
  io(r.of, r.entry, r.copies);
}
template <typename Io>
void fields(Io& io, WeakRecord& r) {
  io(r.start);
}
template <typename Io>
void fields(Io& io, EventFlagsRecord& r) {
  io(r.version, r.flags);
}
template <typename Io>
void fields(Io& io, ClockRecord& r) {
  io(r.boot, r.monotonic_ms, r.wall_ms, r.agreed_ms, r.lead_ms);
}

namespace {

template <typename R>
Result<Record> decode_as(crdt::Reader& reader, size_t elements) {
  R record;
  if (!crdt::decode_typed(reader, elements, record) || !reader.done()) return reader.error("log record");
  return Record(std::move(record));
}
}  // namespace

#define X(number, Type) \
  void encode(const Type& record, Bytes& out) { encode_typed(number, record, out); }
ATOLL_LOG_RECORDS(X)
#undef X

Result<Record> decode_record(BytesView bytes) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  const uint64_t type = reader.uint(255);
  if (!reader.ok()) return reader.error("log record");
#define X(number, Type) \
  if (type == (number)) return decode_as<Type>(reader, elements);
  ATOLL_LOG_RECORDS(X)
#undef X
  return {Errc::version,
          "the log holds a record of type " + std::to_string(type) + ", which this version does not know"};
}

}  // namespace atolldb::region
