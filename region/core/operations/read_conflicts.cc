// The handler of `conflicts`, which reads a page of a partition's conflicts from its index.

#include <algorithm>
#include <map>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/utf8.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/replica/conflicts.h"
#include "crdt/types/fields.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_conflicts.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/request/limit_errors.h"
#include "region/request/request_conflict.h"
#include "region/request/request_settlement.h"

namespace atolldb::region {

namespace {
constexpr size_t kPagePlaces = 256;
// A page examines at most this many index entries, so it may be short or empty if most conflicts expired.
constexpr size_t kPlacesLookedAt = 1024;
constexpr size_t kKeyBytes = 32u << 20;
// A page may exceed this size, because only the names in a key's journal decide where the journal is split.
constexpr size_t kPageEntryBytes = 4u << 20;

Bytes shortened(Bytes&& value, size_t bytes_max) {
  value.resize(utf8_beginning(value, bytes_max).size());
  return std::move(value);
}

// The conflicts of one value or field. Unless they were overwritten, `context` names all its current values.
struct AtPlace {
  std::vector<crdt::Conflict> conflicts;
  Bytes context;
  crdt::Lead lead;
  crdt::Type shown_type = crdt::Type::none;  // the key's type, if it hides a sorted set or list
};

AtPlace conflicts_at(crdt::Replica& data, const Key& key, const crdt::RowName& place,
                     const Request& request) {
  AtPlace out{crdt::conflicts_at(data, key, place), {}, data.lead()};
  if (arg::ToSettle::of(request)) crdt::encode(data.clock(), out.context);
  if (out.conflicts.empty() || out.conflicts.front().lost) return out;
  if (out.conflicts.back().what >= crdt::Hidden::zset) out.shown_type = data.type(key);
  if (arg::ToSettle::of(request)) return out;
  if (out.conflicts.front().what == crdt::Hidden::list && out.shown_type == crdt::Type::list) return out;
  const std::optional<Bytes>& field = out.conflicts.front().field;
  if (const auto all = field ? crdt::any_field::siblings(data, key, *field, out.conflicts.front().row)
                             : crdt::strings::siblings(data, key))
    out.context = crdt::encode_context(all->context, key);
  if (out.context.size() > ConflictEntry::kContextBytesMax) out.context.clear();
  return out;
}

ConflictEntry entry_of(uint64_t hash, const Key& key, crdt::Conflict&& conflict, const AtPlace& place,
                       size_t bytes_max = ConflictEntry::kValueBytesMax,
                       size_t shown_bytes_max = ConflictEntry::kValueBytesMax) {
  ConflictEntry out;
  out.id = conflict_id(hash, key, conflict);
  out.key = key;
  out.lost = conflict.lost;
  out.what = conflict.what;
  out.in_field = conflict.field && !crdt::is_collection(conflict.what);
  if (conflict.field && out.in_field) out.field = std::move(*conflict.field);
  out.value_bytes = conflict.value.size();
  out.value = shortened(std::move(conflict.value), bytes_max);
  out.dot = conflict.dot;
  out.wall_ms = place.lead.to_real(conflict.hlc.wall_ms());
  out.by = std::move(conflict.by);
  out.shown_bytes = conflict.shown.size();
  out.shown = shortened(std::move(conflict.shown), shown_bytes_max);
  out.shown_dot = conflict.shown_dot;
  out.shown_ms = place.lead.to_real(conflict.shown_hlc.wall_ms());
  out.has_expired = conflict.has_expired;
  out.until_ms = conflict.until_ms == crdt::kNever ? 0 : place.lead.to_real(conflict.until_ms);
  out.context = place.context;
  if (conflict.row >= crdt::RowTag::scored) {
    out.item_of = out.in_field ? crdt::type_of(conflict.row) : crdt::Type::none;
    out.shown_type = place.shown_type;
  }
  return out;
}

// Returns the cursor at which the next partition begins, which is empty after the last partition.
Bytes next_partition(const Placement& placement, PartitionId partition) {
  const uint64_t next = raw(partition) + uint64_t{1};
  Bytes out;
  if (next < placement.partitions) append_big_endian(out, placement.first_hash(static_cast<uint32_t>(next)));
  return out;
}

// Adds conflicts to a response, with whole values as long as they fit into a frame, and then shortened.
class WholeValues {
 public:
  WholeValues(const Request& request, Response& response)
      : response_(response), has_winners_(arg::WholeWinner::of(request)) {}
  void add(uint64_t hash, const Key& key, crdt::Conflict&& conflict, const AtPlace& place) {
    const size_t bytes_max = conflict.value.size() <= left_ ? left_ : ConflictEntry::kValueBytesMax;
    const bool has_winner = has_winners_ && conflict.value.size() + conflict.shown.size() <= left_;
    const size_t shown_bytes_max = has_winner ? left_ : ConflictEntry::kValueBytesMax;
    response_.values.push_back(
        encode(entry_of(hash, key, std::move(conflict), place, bytes_max, shown_bytes_max)));
    left_ -= std::min(left_, response_.values.back().size());
  }

 private:
  Response& response_;
  const bool has_winners_;
  size_t left_ = kKeyBytes;
};

// Each listed conflict repeats its key and field name, so a journal may need several pages. The cursor into
// a journal has the row id of the next record, where the index has zeros.
constexpr size_t kCursorIdAt = sizeof(uint64_t) + 1, kCursorKeyAt = kCursorIdAt + sizeof(crdt::RowId);

Bytes cursor_in_journal(uint64_t hash, const Key& key, const crdt::RowId& id) {
  Bytes out;
  append_big_endian(out, hash);
  out.push_back(static_cast<char>(static_cast<uint8_t>(crdt::RowTag::journal) | key.database() << 4));
  return out.append(id.data(), id.size()).append(key.bytes());
}

// Returns the cursor of the index entry in which `cursor` lies.
Bytes cursor_of_entry(Bytes cursor) {
  if (cursor.size() >= kCursorKeyAt &&
      (cursor[kCursorIdAt - 1] & 0xf) == static_cast<char>(crdt::RowTag::journal))
    cursor.replace(kCursorIdAt, sizeof(crdt::RowId), sizeof(crdt::RowId), '\0');
  return cursor;
}

size_t name_bytes_of(const Key& key, const crdt::Conflict& conflict) {
  return key.size() + (conflict.field ? conflict.field->size() : 0);
}

// Keeps the records from the cursor `from` on, until their names have `bytes_max` bytes. Returns the cursor
// of the rest, if there is any.
Bytes cut_journal(uint64_t hash, const Key& key, const Bytes& from, size_t bytes_max,
                  std::vector<crdt::Conflict>& records) {
  crdt::RowName first = crdt::journal_place();
  if (cursor_of_entry(from) == cursor_in_journal(hash, key, {}))
    from.copy(first.id.data(), first.id.size(), kCursorIdAt);
  size_t bytes = 0;
  for (const crdt::Conflict& record : records) bytes += name_bytes_of(key, record);
  if (bytes <= bytes_max && first == crdt::journal_place()) return {};

  std::multimap<crdt::RowName, crdt::Conflict> by_row;
  for (crdt::Conflict& record : std::exchange(records, {})) {
    const crdt::RowName row = crdt::record_row(record);
    by_row.emplace(row, std::move(record));
  }
  auto next = by_row.lower_bound(first);
  for (bytes = 0; next != by_row.end() && bytes < bytes_max; ++next)
    bytes += name_bytes_of(key, records.emplace_back(std::move(next->second)));
  return next == by_row.end() ? Bytes() : cursor_in_journal(hash, key, next->first.id);
}

Response conflicts_of_key(const Placement& placement, Partition& partition, const Request& request) {
  const Key& key = request.key;
  Response response;
  response.found = partition.conflicts.whole();
  WholeValues values(request, response);
  const uint64_t hash = placement.place(key).hash;
  size_t name_bytes = 0;
  for (const crdt::RowName& place : partition.conflicts.places_of(key)) {
    AtPlace found = conflicts_at(partition.data(), key, place, request);
    for (crdt::Conflict& conflict : found.conflicts) {
      name_bytes += name_bytes_of(key, conflict);
      if (name_bytes > kKeyBytes)
        return rejected(Errc::too_large,
                        with_key_named("the key's conflicts are too large for one reply of " +
                                           std::to_string(kKeyBytes >> 20) +
                                           " MiB: list the conflicts of all keys, which come in pages",
                                       key.bytes()));
      values.add(hash, key, std::move(conflict), found);
    }
  }
  return response;
}

// Returns the conflicts whose ids begin with `id`. Their keys are adjacent, and span at most two partitions.
Response conflicts_of_id(const Placement& placement, Partition& partition, const Request& request) {
  Bytes from = request.args[0];
  const BytesView id = request.args[1];
  Response response;
  response.found = partition.conflicts.whole();
  WholeValues values(request, response);
  const auto is_in_reach = [&](uint64_t hash) {
    return hash >> (64 - kIdHashBits) == *first_hash_of(id) >> (64 - kIdHashBits);
  };
  while (!from.empty()) {
    ConflictIndex::Page page = partition.conflicts.page(from, 1);
    for (const ConflictIndex::Entry& entry : page.entries) {
      const uint64_t hash = placement.place(entry.key).hash;
      if (!is_in_reach(hash)) return response;
      AtPlace found = conflicts_at(partition.data(), entry.key, entry.place, request);
      for (crdt::Conflict& conflict : found.conflicts)
        if (conflict_id(hash, entry.key, conflict).starts_with(id))
          values.add(hash, entry.key, std::move(conflict), found);
    }
    from = std::move(page.next);
  }
  Bytes next = next_partition(placement, partition.id);
  if (!next.empty() && is_in_reach(read_big_endian(next))) response.value = std::move(next);
  return response;
}

Result<Response> listed_conflicts(const NodeState& node, Partition& partition, const Request& request) {
  const Placement& placement = node.topology.placement;
  if (!request.key.empty()) return conflicts_of_key(placement, partition, request);
  if (const auto place = place_of(request); !place) return place.error();
  if (request.args.size() == 2) {
    if (!first_hash_of(request.args[1])) return {Errc::invalid, "no conflict id has this prefix"};
    return conflicts_of_id(placement, partition, request);
  }
  // A cursor that consists only of a hash points at the beginning of a partition.
  const bool first = request.args.empty() || request.args[0].size() == sizeof(uint64_t);
  Response response;
  const ConflictIndex& index = partition.conflicts;
  response.found = index.whole();
  size_t bytes = 0;
  const Bytes cursor = first ? Bytes() : request.args[0];
  Bytes from = cursor_of_entry(cursor);
  // An older node that got a cursor into a journal would skip the rest of that journal.
  const size_t name_bytes_max =
      node.compatibility.has_agreed_on(Feature::long_names) ? kPageEntryBytes : SIZE_MAX;
  for (size_t looked_at = 0; bytes < kPageEntryBytes && looked_at < kPlacesLookedAt; ++looked_at) {
    ConflictIndex::Page page = index.page(from, 1);
    for (const ConflictIndex::Entry& entry : page.entries) {
      const uint64_t hash = placement.place(entry.key).hash;
      AtPlace found = conflicts_at(partition.data(), entry.key, entry.place, request);
      if (entry.place.tag == crdt::RowTag::journal)
        response.value = cut_journal(hash, entry.key, cursor, name_bytes_max, found.conflicts);
      looked_at += key_weight(entry.key) - 1;
      for (crdt::Conflict& conflict : found.conflicts) {
        response.values.push_back(encode(entry_of(hash, entry.key, std::move(conflict), found)));
        bytes += response.values.back().size();
      }
    }
    if (!response.value.empty()) return response;
    from = std::move(page.next);
    if (from.empty()) {
      response.value = next_partition(placement, partition.id);
      return response;
    }
    if (response.values.size() >= kPagePlaces) break;
  }
  response.value = std::move(from);
  return response;
}

}  // namespace

Result<Response> read_conflicts(const NodeState& node, Partition& partition, const Request& request) {
  if (!arg::ToSettle::of(request)) return listed_conflicts(node, partition, request);
  if (const Status agreed = check_settlements_agreed(node); !agreed) return agreed.error();
  Result<Response> page = listed_conflicts(node, partition, request);
  if (page && page->outcome == Outcome::done) page->number = 1;
  return page;
}

}  // namespace atolldb::region
