#include "region/core/replica/request_ids.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
// An id's meta key is 'r', the partition number and the request id. Numbers are big-endian, so that keys sort
// numerically. A request id begins with the timestamp at which it was made.
constexpr size_t kIdAt = 1 + 2;

Bytes end_of(Bytes prefix) {  // Returns a key above all keys with this prefix.
  for (size_t i = prefix.size(); i-- > 0;)
    if (++reinterpret_cast<unsigned char&>(prefix[i]) != 0) return prefix;
  return {};
}

struct IdEntry {
  Dot dot;
  void fields(auto& io) { io(dot); }
};

Result<IdEntry> decode_entry(BytesView bytes) { return decode_versioned<IdEntry>(1, bytes, "request id"); }
}  // namespace

Bytes RequestIds::encode(const RequestId& id) {
  Bytes out;
  append_big_endian(out, id.made_ms, 8);
  append_big_endian(out, raw(id.region), 2);
  append_big_endian(out, id.epoch.number, 8);
  append_big_endian(out, raw(id.epoch.node), 2);
  append_big_endian(out, id.epoch.start, 4);
  append_big_endian(out, id.nonce, 8);
  return out;
}

uint64_t RequestIds::made_ms(BytesView id) { return read_big_endian(id.substr(0, 8)); }

Bytes RequestIds::key(BytesView id) const {
  Bytes key = "r";
  append_big_endian(key, raw(partition_), 2);
  key.append(id);
  return key;
}

void RequestIds::put(BytesView id, const Dot& dot, storage::Batch& batch) const {
  batch.meta.push_back({key(id), encode_versioned(1, IdEntry{dot})});
}

void RequestIds::add_to_count(int64_t more) {
  count_ += static_cast<uint64_t>(more);
  node_count_ += static_cast<uint64_t>(more);
}

void RequestIds::restore(uint64_t forgotten_ms, uint64_t count) {
  forgotten_ms_ = forgotten_ms;
  add_to_count(static_cast<int64_t>(count - count_));
}

void RequestIds::remember(BytesView id, const Dot& dot, storage::Batch& batch) {
  if (id.empty()) return;
  if (Receipts::are_in(id)) return receipts.add(id, dot);
  if (made_ms(id) <= forgotten_ms_ || canary("request_id_not_kept")) return;
  if (!adopted_ || !find(id)) add_to_count(1);
  put(id, dot, batch);
}

void RequestIds::adopt(const std::vector<std::pair<BytesView, BytesView>>& entries, storage::Batch& batch) {
  has_changed = true;
  adopted_ = adopted_ || !entries.empty();
  for (const auto& [id, value] : entries) {
    if (id.empty() || made_ms(id) <= forgotten_ms_) continue;
    const auto entry = decode_entry(value);
    if (!entry || find(id)) continue;
    put(id, entry->dot, batch);
    add_to_count(1);
  }
}

std::optional<Dot> RequestIds::find(BytesView id) const {
  Bytes value;
  if (store_.get_meta(key(id), value) != storage::Found::yes) return std::nullopt;
  const auto entry = decode_entry(value);
  if (!entry) return std::nullopt;
  return entry->dot;
}

uint64_t RequestIds::forget_old(Instant now, crdt::Hlc highest, size_t count_max, storage::Batch& batch) {
  receipts.pass_second();
  if (now - noted_ >= kKept) {
    due_ms_ = std::max(due_ms_, mark_ms_);
    mark_ms_ = highest.wall_ms();
    noted_ = now;
  }
  if (due_ms_ <= forgotten_ms_ || count_ == 0 || count_max == 0) return 0;
  const uint64_t forgotten = forget(due_ms_, count_max, batch);
  if (forgotten == 0) due_ms_ = 0;
  return forgotten;
}

uint64_t RequestIds::forget_oldest(size_t count_max, storage::Batch& batch) {
  return forget(UINT64_MAX, count_max, batch);
}

// Erases the oldest ids up to a timestamp. The scan begins after the ids that were erased earlier, because
// the store may otherwise have to step over those deleted entries.
uint64_t RequestIds::forget(uint64_t up_to_ms, size_t count_max, storage::Batch& batch) {
  uint64_t count = 0, erased_ms = 0;
  Bytes from;
  append_big_endian(from, erased_ms_, 8);
  store_.walk_meta(key(from), end_of(key({})), [&](BytesView key, BytesView) {
    const uint64_t made = made_ms(key.substr(kIdAt));
    if (made > up_to_ms || count == count_max) return false;
    erased_ms = made;
    ++count;
    batch.meta.push_back({Bytes(key), std::nullopt});
    return true;
  });
  const bool none_left = count < count_max && up_to_ms == UINT64_MAX;
  add_to_count(-static_cast<int64_t>(none_left ? count_ : std::min(count, count_)));
  has_changed = has_changed || count > 0;
  erased_ms_ = std::max(erased_ms_, erased_ms);
  forgotten_ms_ = std::max(forgotten_ms_, erased_ms);
  return count;
}

void RequestIds::walk(BytesView cursor, const Visitor& visit) const {
  const Bytes from = cursor.empty() ? key({}) : key(cursor) + '\0';
  store_.walk_meta(from, end_of(key({})),
                   [&](BytesView key, BytesView value) { return visit(key.substr(kIdAt), value); });
}

}  // namespace atolldb::region
