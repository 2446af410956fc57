#include "crdt/types/maps/map_type.h"

#include <algorithm>
#include <map>

#include "crdt/replica/journal.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/types/maps/field.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/registers/register_codec.h"
#include "crdt/types/registers/register_conflicts.h"

namespace atolldb::crdt::maps {

namespace {

// Keeps only each actor's newest total, and removes that too if a baseline covers it (rule 4). Returns
// whether any total was removed.
bool join_totals(std::vector<Live>& live, const Baselines& baselines) {
  const auto is_void = [&](const Live& l) {
    const std::optional<Baseline> baseline = baseline_of(baselines, l.dot.actor);
    if (baseline && baseline->voids(l.dot)) return true;
    return std::ranges::any_of(live, [&](const Live& other) {
      return other.is_total() && other.dot.actor == l.dot.actor && other.dot.counter > l.dot.counter;
    });
  };
  std::vector<Dot> gone;
  for (const Live& l : live)
    if (l.is_total() && is_void(l)) gone.push_back(l.dot);
  if (gone.empty()) return false;
  std::erase_if(live, [&](const Live& l) { return l.is_total() && std::ranges::count(gone, l.dot) > 0; });
  return true;
}

const Bytes& field_of(const Conflict& conflict) {
  ensure(conflict.field.has_value(), "a conflict inside a map names its field");
  return *conflict.field;
}

RowName row_of(const Conflict& conflict) { return field_row(field_of(conflict), conflict.row); }

// Returns the journal records of the field's winning value, unless the caller of `request` has seen it.
std::vector<Part> journal_unseen(const Row& row, const WriteBack& request) {
  std::vector<Part> out;
  const Register shown = register_of(row);
  if (has_seen_winner(request, shown)) return out;
  for (const Live& l : row.live)
    if (shown.shows(l)) out.push_back(field_journal_part(request.dot, request.conflict.row, l, row));
  return out;
}

// A restored value that creates its field gets its own TTL back. That TTL must not become the TTL of the key,
// which would end other fields, too.
Result<Mutation> with_lost_field_ttl(const Replica& replica, const WriteBack& request,
                                     Result<Mutation> write) {
  if (!write || !write->delta) return write;
  const KeyRows key(replica, request.key);
  const RowName name = row_of(request.conflict);
  const Row record = key.stored(record_row(request.conflict));
  Part* part = find_part(write->update(), name);
  if (part == nullptr || !any_field_ttl(record.live) || !key.get(name).value_or(Row{}).live.empty())
    return write;
  const uint64_t until_ms = std::ranges::max(record.live, {}, &Live::until_ms).field_until_ms;
  part->live.back().field_until_ms = until_ms;
  if (std::ranges::any_of(record.live, [&](const Live& l) { return write->until_ms == l.field_until_ms; }))
    write->until_ms = kNever;
  return write;
}

Result<Mutation> write_back_value(Replica& replica, const WriteBack& request) {
  const Conflict& conflict = request.conflict;
  const KeyRows key(replica, request.key);
  std::vector<Part> unseen = journal_unseen(key.get(row_of(conflict)).value_or(Row{}), request);
  Result<Mutation> out = set(replica, request.key, {{field_of(conflict), conflict.value}}, request.dot,
                             request.hlc, conflict.row, std::nullopt);
  if (!out) return out;
  finish_write_back(key, request, std::move(unseen), *out);
  // A field of an existing map expires with the map.
  if (replica.type(request.key) == Type::none) out->until_ms = conflict.until_ms;
  return with_lost_field_ttl(replica, request, std::move(out));
}

// Removes the non-numeric value that hides the field's sum. The sum is not written again, because a
// concurrent overwrite would journal the sum, and a restore could then count it twice.
Result<Mutation> uncover_sum(const KeyState& key, const WriteBack& request) {
  const RowName name = row_of(request.conflict);
  const std::optional<Row> row = key.get(name);
  if (!row) return conflict_gone();
  Delta delta = key.begin_delta(request.dot);
  delta.contexts.push_back(key.clock());
  delta.parts = journal_unseen(*row, request);
  delta.parts.push_back(remove_siblings(key, name, *row));
  const Register shown = register_of(*row);
  for (const Live& l : row->live)
    if (!l.is_total() && !is_shown(shown, l))
      delta.parts.push_back(field_journal_part(request.dot, name.tag, l, *row));
  sort_parts(delta.parts);
  return Mutation{std::move(delta), 1, {}};
}

class HashType final : public MapType {
 public:
  constexpr HashType() : MapType(RowTag::field) {}
};

constexpr HashType kInstance;

}  // namespace

Status MapType::check_field_value(BytesView value) const { return check_value(value); }

// -- Encoding

void MapType::write_record(Writer& writer, const JournalRecord& record) const {
  writer.bin(record.field ? BytesView(*record.field) : BytesView());
  writer.uint(static_cast<uint64_t>(record.type));
  write_register_record(writer, record);
}
void MapType::read_record(Reader& reader, JournalRecord& record) const {
  record.field = reader.bin(kElementBytesMax);
  record.type = RowTag{static_cast<uint8_t>(reader.uint(UINT8_MAX))};
  read_register_record(reader, record);
}

// -- Merging

bool MapType::merge(const Part& part, Row& row) const {
  const bool raised = join_baselines(row.baselines, part.baselines);
  return join_totals(row.live, row.baselines) || raised;
}

// The coalesced part must be merged after each actor's latest preceding increment that is not in `dots`.
void MapType::coalesce(const Part& first, const Part& second, const DotSet& dots, Part& out) const {
  out.baselines = first.baselines;
  join_baselines(out.baselines, second.baselines);
  join_totals(out.live, out.baselines);
  std::map<Actor, uint64_t> latest;
  for (const Part* part : {&first, &second})
    for (const Dot& dot : part->after)
      if (!dots.contains(dot)) latest[dot.actor] = std::max(latest[dot.actor], dot.counter);
  for (const auto& [actor, counter] : latest) out.after.push_back({actor, counter});
}

// -- Writing

Part MapType::remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                         std::vector<Part>& journal) const {
  return remove_field(key, name, row, key.type() == type_of(tag_), dot, journal);
}

void MapType::share_dot(const DraftWrites& writes, Part& part, std::vector<Part>&) const {
  share_dot_with_timer(writes, part);
  // A score of ZADD GT or LT can follow an increment. Under the final dot, it must come before the total.
  const auto is_own = [&](const Live& l) { return writes.contains(l.dot); };
  const auto first = std::ranges::find_if(part.live, is_own);
  if (std::ranges::count_if(part.live, is_own) == 2 && first->is_total()) std::iter_swap(first, first + 1);
  if (std::ranges::none_of(part.live, &Live::is_field_timer))
    fold_total(writes, part.live, part.live, writes.sharing == DotSharing::within_rows);
}

void MapType::journal_superseded(const Part& part, std::vector<Part>& journal) const {
  for (const Live& l : part.live) {
    if (!l.is_added() || l.is_field_timer) continue;
    journal.push_back(journal_part(l.dot, field_record(tag_, l, part.live, part.subject)));
    journal.back().live.back().field_until_ms = l.field_until_ms;
  }
}

// -- Reading

uint64_t MapType::deadline(const Row& item) const {
  const Register shown = register_of(item);
  uint64_t latest = 0;
  for (const Live& l : item.live)
    if (shown.shows(l)) latest = std::max(latest, l.until_ms);
  return latest;
}

void MapType::inspect(Row&& row, size_t items_max, Inspection& out) const {
  ++out.field_count;
  if (out.fields.size() >= items_max) return;
  InspectedField& field = out.fields.emplace_back();
  field.name = std::move(row.subject);
  order_siblings(row);
  for (Live& l : row.live) {
    if (l.is_total())
      field.totals.push_back(inspected(l, baseline_of(row.baselines, l.dot.actor)));
    else if (!l.is_field_timer)
      field.siblings.push_back({l.dot, l.hlc, std::move(l.value)});
  }
  std::ranges::sort(field.totals, {}, &RunningTotal::dot);
}

// -- Conflicts

// A value whose own TTL had ended before the winner was written is no conflict. An extension of that TTL
// changes the row, which is then examined again.
bool MapType::in_conflict(const Row& item) const {
  const Register shown = register_of(item);
  return shown.hidden() > 0 && std::ranges::any_of(item.live, [&](const Live& l) {
           return !l.is_field_timer && !is_shown(shown, l) &&
                  field_deadline(item, l) > shown.winner->hlc.wall_ms();
         });
}

std::vector<Conflict> MapType::list_conflicts(const Row& item) const {
  std::vector<Conflict> out;
  const Register shown = register_of(item);
  for (const Live& l : item.live)
    if (!is_shown(shown, l)) add_open_conflict(shown, field_record(tag_, l, item.live, item.subject), out);
  return out;
}

JournalRecord MapType::record(const Row& row, const Live& l) const { return field_record(tag_, l, row); }

bool MapType::is_loss(const JournalRecord& record, const std::vector<Live>& live) const {
  return is_register_loss(record, live);
}

void MapType::describe_lost(JournalRecord&& record, Conflict& conflict) const {
  describe_register_loss(std::move(record), conflict);
}

void MapType::describe_shown(const KeyState& key, Conflict& conflict) const {
  if (const std::optional<Row> row = key.get(row_of(conflict))) describe_winner(register_of(*row), conflict);
}

Result<Mutation> MapType::write_back(Replica& replica, const WriteBack& request) const {
  if (request.conflict.what == Hidden::value) return write_back_value(replica, request);
  if (!request.conflict.lost) return uncover_sum(KeyState(replica, request.key, KeyState::to_read), request);
  const Bytes& field = field_of(request.conflict);
  Result<Mutation> out = write_back_sum(replica, request, field_row(field).id, [&](const Amount& amount) {
    return add(replica, request.key, field, amount, request.dot, request.hlc, tag_);
  });
  return with_lost_field_ttl(replica, request, std::move(out));
}

constinit const CollectionType& kType = kInstance;

}  // namespace atolldb::crdt::maps
