// Encodes the rows and parts of fields (docs/internals/formats/row.md).

#include <algorithm>

#include "crdt/deltas/delta_codec.h"
#include "crdt/rows/row_codec.h"
#include "crdt/types/maps/map_type.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/registers/register_codec.h"

namespace atolldb::crdt::maps {

namespace {

// Whether the baseline lowers what counts of the total.
bool applies_to(const Live& total, const Baseline& baseline) { return total.started <= baseline.counter; }

bool is_idle(const ActorBaseline& b, const std::vector<Live>& live) {
  return std::ranges::none_of(live, [&](const Live& l) {
    return l.is_total() && l.dot.actor == b.actor && applies_to(l, b.baseline);
  });
}

// `baselines` is nullptr in a part, whose totals have no baselines beside them.
void write_totals(Writer& writer, const std::vector<Live>& live, const Baselines* baselines) {
  const auto totals = std::count_if(live.begin(), live.end(), [](const Live& l) { return l.is_total(); });
  writer.array((baselines == nullptr ? 4 : 5) * static_cast<size_t>(totals));
  for (const Live& l : live) {
    if (!l.is_total()) continue;
    write(writer, l.dot.actor);
    write_total(writer, l);
    if (baselines == nullptr) continue;
    const std::optional<Baseline> baseline = baseline_of(*baselines, l.dot.actor);
    write_baseline(writer, baseline && applies_to(l, *baseline) ? baseline : std::nullopt);
  }
}

// Inserts the totals among the siblings in `live`.
void read_totals(Reader& reader, std::vector<Live>& live, Baselines* baselines) {
  const size_t width = baselines == nullptr ? 4 : 5;
  const size_t fields = reader.array();
  if (fields % width != 0) reader.fail("a field's total of another size");
  Actor previous;
  for (size_t i = 0; i < fields && reader.ok(); i += width) {
    const Actor actor = read_actor(reader);
    Live total = read_total(reader, actor);
    if (i > 0 && actor <= previous) reader.fail("totals out of order");
    previous = actor;
    if (baselines != nullptr) {
      const std::optional<Baseline> baseline = read_baseline(reader);
      if (baseline && (!applies_to(total, *baseline) || baseline->voids(total.dot)))
        reader.fail("a baseline that does not bear on its total");
      if (baseline && reader.ok()) baselines->push_back({actor, *baseline});
    }
    if (reader.ok()) insert_sorted(live, std::move(total));
  }
}

void write_dots(Writer& writer, BytesView field, const std::vector<Live>& live, const Baselines* baselines) {
  if (live.empty()) return writer.array(0);
  writer.array(3);
  writer.bin(field);
  write_siblings(writer, live);
  write_totals(writer, live, baselines);
}

// Only a part may name siblings as left standing.
std::vector<Live> read_dots(Reader& reader, RowTag tag, Bytes& field, Baselines* baselines) {
  const size_t fields = reader.array();
  if (fields == 0) return {};
  if (fields != 3) reader.fail("a field has a name, siblings and totals");
  field = reader.bin(kElementBytesMax);
  std::vector<Live> live = read_siblings(reader, baselines == nullptr, tag == RowTag::scored);
  read_totals(reader, live, baselines);
  if (live.empty()) reader.fail("a field without dots");
  return live;
}

void write_baseline_list(Writer& writer, const Baselines& baselines) {
  writer.array(3 * baselines.size());
  for (const ActorBaseline& b : baselines) {
    write(writer, b.actor);
    write_baseline_fields(writer, b.baseline);
  }
}

Baselines read_baseline_list(Reader& reader) {
  Baselines out;
  const size_t fields = reader.array();
  if (fields % 3 != 0) reader.fail("a baseline has three fields");
  for (size_t i = 0; i < fields && reader.ok(); i += 3) {
    ActorBaseline item;
    item.actor = read_actor(reader);
    item.baseline = read_baseline_fields(reader);
    if (!out.empty() && item.actor <= out.back().actor) reader.fail("baselines out of order");
    out.push_back(item);
  }
  return out;
}

}  // namespace

// The live dots of a stored field are an empty array, or the field's name, its siblings and its totals. A
// total has the baseline beside it that applies to it, because digests must cover that baseline.
void MapType::write_live(Writer& writer, const Row& row) const {
  write_dots(writer, row.subject, row.live, &row.baselines);
}

void MapType::read_live(Reader& reader, const RowName& name, Row& row) const {
  row.live = read_dots(reader, tag_, row.subject, &row.baselines);
  if (!row.live.empty() && field_row(row.subject, name.tag) != name) reader.fail(kForeignSubject);
}

// Writes the baselines that apply to no total of the field.
void MapType::write_baselines(Writer& writer, const Row& row) const {
  Baselines idle;
  for (const ActorBaseline& b : row.baselines)
    if (is_idle(b, row.live)) idle.push_back(b);
  if (idle.empty()) return writer.nil();
  write_baseline_list(writer, idle);
}

void MapType::read_baselines(Reader& reader, Row& row) const {
  if (reader.try_nil()) return;
  const Baselines idle = read_baseline_list(reader);
  if (idle.empty()) reader.fail("no baselines are nil");
  for (const ActorBaseline& b : idle) {
    if (!is_idle(b, row.live)) reader.fail("an idle baseline that bears on a total");
    if (baseline_of(row.baselines, b.actor)) reader.fail("two baselines of one actor");
    if (reader.ok()) join_baseline(row.baselines, b.actor, b.baseline);
  }
}

std::optional<Dot> MapType::plain_dot(BytesView row) const {
  if (is_dated(row)) return std::nullopt;
  Reader reader(row);
  skip_to_live(reader);
  if (reader.array() != 3) return std::nullopt;  // no live dot
  reader.bin();                                  // the name
  if (reader.array() != 3) return std::nullopt;  // the dot, HLC and value of one sibling
  const Dot dot = read_dot(reader);
  reader.skip();
  reader.bin();
  constexpr BytesView kNothingElse("\x90\xc0\x90", 3);  // totals, idle baselines and context
  return reader.rest() == kNothingElse ? std::optional(dot) : std::nullopt;
}

// After its context, a part has its live dots, the increments that it follows, and its baselines.
void MapType::write_part(Writer& writer, const Part& part) const {
  write_hashed_id(writer, part);
  write_context(writer, part);
  write_dots(writer, part.subject, part.live, nullptr);
  writer.array(part.after.size());
  for (const Dot& dot : part.after) write(writer, dot);
  write_baseline_list(writer, part.baselines);
}

void MapType::read_part(Reader& reader, size_t contexts, Part& part) const {
  const bool has_id = read_hashed_id(reader, part);
  read_context(reader, contexts, part);
  part.live = read_dots(reader, tag_, part.subject, nullptr);
  const size_t after = reader.array();
  for (size_t i = 0; i < after && reader.ok(); ++i) {
    part.after.push_back(read_dot(reader));
    if (i > 0 && part.after[i].actor <= part.after[i - 1].actor) reader.fail("adds out of order");
  }
  part.baselines = read_baseline_list(reader);
  finish_hashed_id(reader, has_id, part);
}

}  // namespace atolldb::crdt::maps
