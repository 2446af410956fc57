#include "crdt/types/streams/stream_items.h"

#include <charconv>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/codec.h"

namespace atolldb::crdt::streams {

namespace {

constexpr uint32_t kNamedRows = kLastLane + 1;
enum class NamedRow : uint8_t { top = 1, group = 2, consumer = 3 };

// The larger the milliseconds of an id are, the fewer bits remain for its sequence. The last kHighSequences
// codes stand for the highest sequences, which programs use to end a millisecond.
struct IdBand {
  uint64_t first_ms;
  int sequence_bits;
  Uint128 base;

  uint64_t mask() const { return UINT64_MAX >> (64 - sequence_bits); }
  uint64_t first_high_code() const { return mask() - (kHighSequences - 1); }
  static constexpr uint64_t kHighSequences = 1U << 16;
};
constexpr std::array kIdBands{IdBand{0, 64, 0}, IdBand{uint64_t{1} << 30, 52, Uint128{1} << 94},
                              IdBand{uint64_t{1} << 43, 30, Uint128{3} << 94}};

template <typename Value>
const IdBand& band_with(Value IdBand::*lowest, Value value) {
  return value >= kIdBands[2].*lowest   ? kIdBands[2]
         : value >= kIdBands[1].*lowest ? kIdBands[1]
                                        : kIdBands[0];
}

RowId row_id_from(uint32_t head, Uint128 rest) {
  Uint128 bits = Uint128{head} << 96 | rest;
  RowId id;
  for (size_t i = id.size(); i-- > 0; bits >>= 8) id[i] = static_cast<char>(bits);
  return id;
}

RowId named_row(NamedRow kind, uint32_t number, uint64_t hash = 0) {
  return row_id_from(kNamedRows, Uint128{static_cast<uint8_t>(kind)} << 88 | Uint128{number} << 56 | hash);
}

uint64_t hash_of_name(BytesView name, size_t bytes) {
  return read_big_endian({hashed_id(name).data(), bytes});
}

std::optional<uint64_t> parse_id_part(BytesView text) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size() ? std::optional(number) : std::nullopt;
}

// A value is a series of MessagePack values. These two classes write and read the members that layout()
// lists.
struct ValueWriter {
  Writer out;
  void operator()(const auto&... members) { (put(members), ...); }
  void put(uint64_t number) { out.uint(number); }
  void put(RegionId region) { out.uint(raw(region)); }
  void put(const Bytes& name) { out.bin(name); }
  void put(const Id& id) { (*this)(id.ms, id.seq); }
  void put(const Dot& dot) { write(out, dot); }
  void put(const SmallVector<Dot, 1>& awaited) { awaited.empty() ? out.nil() : put(awaited.front()); }
  template <typename Value>
  void put(const std::optional<Value>& value) {
    value ? put(*value) : out.nil();
  }
  void put(const std::map<Lane, Cursor>& cursors) {
    out.uint(cursors.size());
    for (const auto& [lane, cursor] : cursors) (*this)(lane, cursor.from, cursor.to);
  }
  template <typename First>
  void put(const std::map<First, Id>& pairs) {
    out.uint(pairs.size());
    for (const auto& [first, id] : pairs) (*this)(first, id);
  }

  // Formats 12, 14 and 15 append these members, unless they have their defaults.
  void extension(const Consumer& consumer) {
    if (consumer.active_ms) put(consumer.active_ms);
  }
  void extension(const Top& top) {
    if (!top.run) return;
    (*this)(top.run->series, top.run->from, top.run->to);
    if (!top.run->ancestors.empty() || top.run->restorer) put(top.run->ancestors.size());
    for (const auto& [series, id] : top.run->ancestors) (*this)(series, id);
    if (top.run->restorer) put(top.run->restorer);
  }
  void extension(const Pending& pending) {
    if (pending.acks_owed != 1 || !pending.lanes.empty()) put(pending.acks_owed);
    if (pending.lanes.empty()) return;
    put(pending.lanes.size());
    for (const Lane lane : pending.lanes) put(lane);
    (*this)(pending.claimed, std::max<size_t>(pending.awaited.size(), 1) - 1);
    for (size_t i = 1; i < pending.awaited.size(); ++i) put(pending.awaited[i]);
  }
  void extension(const Group& group) {
    if (!group.relies_on) return;
    put(group.relies_on->size());
    for (const Dot& dot : *group.relies_on) put(dot);
    for (const auto& [lane, cursor] : group.cursors) (*this)(cursor.fork, cursor.holes, cursor.borrowed);
    put(group.seen);
  }
};

struct ValueReader {
  Reader in;
  void operator()(auto&... members) { (take(members), ...); }
  void take(uint64_t& number) { number = in.uint(); }
  void take(RegionId& region) { region = RegionId{static_cast<uint16_t>(in.uint(UINT16_MAX))}; }
  void take(Bytes& name) { name = in.bin(); }
  void take(Id& id) { (*this)(id.ms, id.seq); }
  void take(Dot& dot) { dot = read_dot(in); }
  void take(SmallVector<Dot, 1>& awaited) {
    if (!in.try_nil()) awaited.push_back(read_dot(in));
  }
  template <typename Value>
  void take(std::optional<Value>& value) {
    if (!in.try_nil()) take(value.emplace());
  }
  void take(std::map<Lane, Cursor>& cursors) {
    for (uint64_t left = in.uint(); left > 0 && in.ok(); --left) {
      Cursor& cursor = cursors[static_cast<Lane>(in.uint(kLastLane))];
      (*this)(cursor.from, cursor.to);
    }
  }
  template <typename First>
  void take(std::map<First, Id>& pairs) {
    for (uint64_t left = in.uint(); left > 0 && in.ok(); --left) {
      First first{};
      take(first);
      take(pairs[first]);
    }
  }

  void extension(Consumer& consumer) {
    if (!in.done()) take(consumer.active_ms);
  }
  void extension(Top& top) {
    if (in.done()) return;
    Run& run = top.run.emplace();
    (*this)(run.series, run.from, run.to);
    for (uint64_t left = in.done() ? 0 : in.uint(); left > 0 && in.ok(); --left) {
      auto& [series, id] = run.ancestors.emplace_back();
      (*this)(series, id);
    }
    if (!in.done()) take(run.restorer);
  }
  void extension(Pending& pending) {
    if (!in.done()) take(pending.acks_owed);
    if (in.done()) return;
    for (uint64_t left = in.uint(); left > 0 && in.ok(); --left)
      pending.lanes.push_back(static_cast<Lane>(in.uint(kLastLane)));
    take(pending.claimed);
    for (uint64_t left = in.uint(); left > 0 && in.ok(); --left) pending.awaited.push_back(read_dot(in));
  }
  void extension(Group& group) {
    if (in.done()) return;
    std::vector<Dot>& dots = group.relies_on.emplace();
    for (uint64_t left = in.uint(); left > 0 && in.ok(); --left) take(dots.emplace_back());
    for (auto& [lane, cursor] : group.cursors) (*this)(cursor.fork, cursor.holes, cursor.borrowed);
    take(group.seen);
  }
};

void layout(auto& io, auto& item) {
  if (auto* top = std::get_if<Top>(&item))
    io(top->last, top->max_deleted, top->added, top->owner);
  else if (auto* group = std::get_if<Group>(&item))
    io(group->name, group->start, group->last, group->entries_read, group->cursors, group->generation,
       group->writer);
  else if (auto* consumer = std::get_if<Consumer>(&item))
    io(consumer->name, consumer->seen_ms);
  else if (auto* pending = std::get_if<Pending>(&item))
    io(pending->consumer, pending->delivered_ms, pending->deliveries, pending->awaited);
  if (auto* top = std::get_if<Top>(&item)) io.extension(*top);
  if (auto* group = std::get_if<Group>(&item)) io.extension(*group);
  if (auto* consumer = std::get_if<Consumer>(&item)) io.extension(*consumer);
  if (auto* pending = std::get_if<Pending>(&item)) io.extension(*pending);
}

// Returns an item with the members that its row id holds.
Item item_at(const RowId& row) {
  const uint32_t head = lane_or_group_in(row);
  if (head < kNamedRows) return Entry{head, id_in(row), {}};
  if (head > kNamedRows) return Pending{head, id_in(row)};
  const auto kind = static_cast<NamedRow>(row[4]);
  const auto number = static_cast<uint32_t>(read_big_endian({&row[5], sizeof(uint32_t)}));
  if (kind == NamedRow::top) return Top{number & kLastLane};
  return kind == NamedRow::group ? Item(Group{}) : Item(Consumer{number, {}});
}

}  // namespace

// -- Ids

std::string text_of(const Id& id) { return std::to_string(id.ms) + '-' + std::to_string(id.seq); }

std::optional<Id> parse_id(BytesView text, uint64_t missing_seq) {
  const size_t dash = text.find('-');
  const std::optional<uint64_t> ms = parse_id_part(text.substr(0, dash)),
                                seq = dash == BytesView::npos ? missing_seq
                                                              : parse_id_part(text.substr(dash + 1));
  return ms && seq ? std::optional(Id{*ms, *seq}) : std::nullopt;
}

std::optional<Id> successor(const Id& id) {
  if (id == kLastId) return std::nullopt;
  return Id{id.seq == UINT64_MAX ? id.ms + 1 : id.ms, id.seq + 1};
}

std::optional<Id> predecessor(const Id& id) {
  if (id == Id{}) return std::nullopt;
  return Id{id.seq == 0 ? id.ms - 1 : id.ms, id.seq - 1};
}

Status check_id(const Id& id) {
  const uint64_t limit = band_with(&IdBand::first_ms, id.ms).first_high_code();
  if (id.seq < limit || ~id.seq < IdBand::kHighSequences) return ok();
  return {Errc::too_large, "the stream id " + text_of(id) +
                               " is too long; with such a first number, use a second " + "number below " +
                               std::to_string(limit)};
}

RowId positioned(uint32_t lane_or_group, const Id& id) {
  const IdBand& band = band_with(&IdBand::first_ms, id.ms);
  const uint64_t code =
      ~id.seq < IdBand::kHighSequences ? id.seq & band.mask() : std::min(id.seq, band.first_high_code());
  return row_id_from(lane_or_group, band.base + (Uint128{id.ms} << band.sequence_bits | code));
}

uint32_t lane_or_group_in(const RowId& row) {
  return static_cast<uint32_t>(read_big_endian({row.data(), sizeof(uint32_t)}));
}

Id id_in(const RowId& row) {
  const Uint128 position = Uint128{read_big_endian({&row[4], 4})} << 64 | read_big_endian({&row[8], 8});
  const IdBand& band = band_with(&IdBand::base, position);
  const uint64_t code = static_cast<uint64_t>(position) & band.mask();
  return {static_cast<uint64_t>((position - band.base) >> band.sequence_bits),
          code < band.first_high_code() ? code : code | ~band.mask()};
}

// -- Ranges

void add_range(IdRanges& ranges, Id from, Id to) {
  if (from >= to) return;
  for (auto at = ranges.upper_bound(to); at != ranges.begin() && (--at)->second >= from;
       at = ranges.erase(at)) {
    from = std::min(from, at->first);
    to = std::max(to, at->second);
  }
  ranges.emplace(from, to);
}

void remove_range(IdRanges& ranges, Id from, Id to) {
  if (from >= to) return;
  add_range(ranges, from, to);
  const auto joined = ranges.extract(std::prev(ranges.upper_bound(from)));
  add_range(ranges, joined.key(), from);
  add_range(ranges, to, joined.mapped());
}

IdRanges Cursor::delivered() const {
  IdRanges ranges;
  add_range(ranges, from, to);
  for (const auto& [low, high] : holes) remove_range(ranges, low, high);
  return ranges;
}

// -- Runs

Id Run::seen_up_to(const SeenRuns& seen) const {
  if (const auto own = seen.find(series); own != seen.end()) return own->second;
  Id last = from;
  for (const auto& [ancestor, end] : ancestors)
    if (const auto at = seen.find(ancestor); at != seen.end())
      last = std::max(last, std::min(end, at->second));
  return last;
}

void Run::add_to(SeenRuns& seen) const {
  const auto raise = [](Id& known, const Id& id) { known = std::max(known, id); };
  raise(seen[series], to);
  for (const auto& [ancestor, end] : ancestors) raise(seen[ancestor], end);
}

// -- Items

GroupNumber group_number(BytesView name) {
  return kNamedRows + 1 + static_cast<uint32_t>(hash_of_name(name, sizeof(uint64_t)) % kLastLane);
}

Bytes pack_fields(std::span<const Bytes> fields) {
  Bytes out;
  Writer writer(out);
  writer.array(fields.size());
  for (const Bytes& field : fields) writer.bin(field);
  return out;
}

std::vector<BytesView> unpack_fields(BytesView packed) {
  Reader reader(packed);
  std::vector<BytesView> fields;
  for (size_t left = reader.array(); left > 0 && reader.ok(); --left) fields.push_back(reader.bin());
  if (!reader.done() || fields.size() % 2 != 0) fields.clear();
  return fields;
}

RowId row_id_of(const Item& item) {
  if (const auto* entry = std::get_if<Entry>(&item)) return positioned(entry->lane, entry->id);
  if (const auto* pending = std::get_if<Pending>(&item)) return positioned(pending->group, pending->id);
  if (const auto* top = std::get_if<Top>(&item)) return named_row(NamedRow::top, top->lane);
  if (const auto* group = std::get_if<Group>(&item))
    return named_row(NamedRow::group, group_number(group->name));
  const auto& consumer = std::get<Consumer>(item);
  return named_row(NamedRow::consumer, consumer.group, hash_of_name(consumer.name, 7));
}

Bytes value_of(const Item& item) {
  if (const auto* entry = std::get_if<Entry>(&item)) return entry->fields;
  Bytes out;
  ValueWriter writer{Writer(out)};
  layout(writer, item);
  return out;
}

std::optional<Item> decode_item(BytesView row_id, BytesView value) {
  RowId row{};
  if (row_id.size() != row.size()) return std::nullopt;
  row_id.copy(row.data(), row.size());
  Item item = item_at(row);
  ValueReader reader{Reader(value)};
  layout(reader, item);
  auto* entry = std::get_if<Entry>(&item);
  if (entry != nullptr) entry->fields = value;
  const bool is_whole = entry != nullptr ? !unpack_fields(value).empty() : reader.in.done();
  if (!is_whole || row_id_of(item) != row) return std::nullopt;
  return item;
}

PieceItem piece_item(const Item& item) {
  const RowId row = row_id_of(item);
  PieceItem out{.name = Bytes(row.data(), row.size())};
  out.values.push_back({value_of(item)});
  return out;
}

}  // namespace atolldb::crdt::streams
