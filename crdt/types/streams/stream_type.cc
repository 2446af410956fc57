// Implements the interfaces of crdt/replica/data_type.h and piece_type.h for streams. Only entries can be in
// conflict: two different entries share a row after concurrent put-backs, or if a region has lost an entry
// and has used its id again. An entry is journalled if it is removed while a sibling or another type hides
// it.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/placed_items.h"
#include "crdt/types/registers/register_conflicts.h"
#include "crdt/types/streams/stream_update.h"

namespace atolldb::crdt::streams {

namespace {

// Returns the siblings of an entry that differ from the winning one. Equal siblings are copies of one entry.
std::vector<const Live*> losing_entries(const Row& row) {
  std::vector<const Live*> losers;
  if (row.live.size() < 2) return losers;
  const Bytes& shown = register_of(row).winner->value;
  for (const Live& l : row.live)
    if (l.value != shown && std::ranges::count(losers, l.value, &Live::value) == 0) losers.push_back(&l);
  return losers;
}

// Returns the entry's lane, or another lane if a different entry has its place. All regions choose the same
// lane for the entries of one actor, so concurrent restores do not double an entry.
Lane free_lane_for(const KeyState& key, const Entry& entry, const Actor& writer) {
  Prng random(Prng(rank_of(writer)).next() + raw(writer.node));
  for (Lane lane = entry.lane;; lane = static_cast<Lane>(random.next()) & kLastLane) {
    const Row row = key.get(row_named(positioned(lane, entry.id))).value_or(Row());
    if (row.live.empty() || register_of(row).winner->value == entry.fields) return lane;
  }
}

class EntryType final : public PlacedItems {
 public:
  constexpr EntryType() : PlacedItems(RowTag::entry) {}

  Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                  std::vector<Part>& journal) const override {
    if (key.type() != Type::stream)
      for (const Live& l : row.live) journal.push_back(journal_part(dot, record(row, l)));
    else
      for (const Live* l : losing_entries(row)) journal.push_back(journal_part(dot, record(row, *l)));
    return key.seen_item(name, row);
  }

  bool in_conflict(const Row& item) const override { return !losing_entries(item).empty(); }

  std::vector<Conflict> list_conflicts(const Row& item) const override {
    std::vector<Conflict> out;
    for (const Live* l : losing_entries(item)) add_open_conflict(register_of(item), record(item, *l), out);
    return out;
  }

  // An entry is late if the stream has had a higher id before. The tops are read as they are stored.
  size_t count_late(Rows& rows, BytesView prefix, std::span<const HeldRow> merged) const override {
    Id last;
    const auto note_top = [&last](BytesView key, BytesView row) {
      const RowName name = name_in(key);
      if (const auto top = decode_item(subject_of(name), winner_in(row).value_or(Winner()).value))
        last = std::max(last, std::get<Top>(*top).last);
      return true;
    };
    rows.walk(row_key(prefix, row_named(row_id_of(Top{}))),
              row_key(prefix, row_named(row_id_of(Top{kLastLane + 1}))), std::cref(note_top));
    return static_cast<size_t>(std::ranges::count_if(merged, [&last](const HeldRow& held) {
      return held.name.tag == RowTag::entry && !held.digest && !held.row.live.empty() &&
             id_in(held.name.id) <= last;
    }));
  }

  void inspect(Row&& row, size_t items_max, Inspection& out) const override {
    ++out.element_count;
    if (out.elements.size() >= items_max) return;
    const Live& winner = *register_of(row).winner;
    Bytes text = text_of(id_in(kPieces.row_of(row.subject).id));
    for (const BytesView field : unpack_fields(winner.value)) text.append(" ").append(field);
    out.elements.emplace_back(std::move(text), std::vector{winner.dot});
  }

  // A restored entry replaces no other entry, because a group owes both.
  Result<Mutation> write_back(Replica& replica, const WriteBack& request) const override {
    const KeyState key(replica, request.key, KeyState::to_read);
    if (key.is_other_than(Type::stream)) return wrong_type();
    const RowName name = row_of(request.conflict);
    std::optional<Item> item = decode_item(subject_of(name), request.conflict.value);
    if (!item) return conflict_gone();
    auto& entry = std::get<Entry>(*item);
    entry.lane = free_lane_for(key, entry, request.conflict.dot.actor);
    StreamUpdate update(replica, request.key, request.dot, request.hlc);
    update.put(*item);
    Mutation out = update.finish({});
    kPieces.announce(replica, request.hlc, false, {}, out.update());
    Part moved{.name = name};
    for (const Row row = key.get(name).value_or(Row()); const Live& l : row.live)
      if (l.value == entry.fields && entry.lane != lane_or_group_in(name.id)) moved.extra.insert(l.dot);
    if (!moved.extra.empty()) {
      out.update().parts.push_back(std::move(moved));
      sort_parts(out.update().parts);
    }
    finish_write_back(key, request, {}, out);
    if (key.type() == Type::none) out.until_ms = request.conflict.until_ms;
    return out;
  }
};

class StateType final : public PlacedItems {
 public:
  constexpr StateType() : PlacedItems(RowTag::stream_state) {}

  Bytes sort_key(const Row& row) const override {
    if (lane_or_group_in(kPieces.row_of(row.subject).id) <= kLastLane + 1) return row.subject;
    const std::optional<Item> pending = item_in(row);
    return pending ? sort_key_of(std::get<Pending>(*pending)) : row.subject;
  }

  Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot&,
                  std::vector<Part>&) const override {
    return key.seen_item(name, row);
  }
  // Groups find entries below their cursors through the runs in the lane's top. A value that a timer has
  // ended early must go, because it would come back without that timer.
  bool outlasts_expiry(const KeyState& key, const RowName& name) const override {
    if (lane_or_group_in(name.id) != kLastLane + 1 || canary("stream_top_expires")) return false;
    const Row row = key.stored(name);
    bool is_needed = false;
    for (const Live& l : row.live) {
      const std::optional<Item> item = decode_item(subject_of(name), l.value);
      const Top* top = item ? std::get_if<Top>(&*item) : nullptr;
      if (top == nullptr) return false;
      if (key.lifetimes().expiry_of(name.tag, row, l).until_ms > key.replica().time()) continue;
      if (l.until_ms > key.replica().time()) return false;
      // Any top but a bare one also stands for the entries from before its run.
      is_needed |= Stream(key.replica(), key.name())
                       .has_entry(top->lane, top->is_bare() ? top->run->from : Id{},
                                  top->run ? top->run->to : top->last);
    }
    return is_needed;
  }
  bool is_loss(const JournalRecord&, const std::vector<Live>&) const override { return false; }
  Result<Mutation> write_back(Replica&, const WriteBack&) const override { return conflict_gone(); }
  // An inspection shows each consumer group as a field.
  void inspect(Row&& row, size_t items_max, Inspection& out) const override {
    const std::optional<Item> item = item_in(row);
    const Group* group = item ? std::get_if<Group>(&*item) : nullptr;
    if (group == nullptr || out.field_count++ >= items_max) return;
    const Live& winner = *register_of(row).winner;
    InspectedField& field = out.fields.emplace_back();
    field.name = group->name;
    field.siblings.push_back({winner.dot, winner.hlc, "last delivered " + text_of(group->last)});
  }
};

// Nobody owns a lane that is put back, because the lane may have gone on elsewhere.
Bytes value_for_piece(Item&& item) {
  if (auto* top = std::get_if<Top>(&item)) {
    top->owner.reset();
    top->run.reset();
  }
  if (auto* pending = std::get_if<Pending>(&item)) {
    pending->awaited.clear();
    pending->lanes.clear();
    pending->acks_owed = 1;
  }
  if (auto* group = std::get_if<Group>(&item)) {
    group->generation = 0;
    group->writer.reset();
    group->relies_on.reset();
  }
  if (auto* consumer = std::get_if<Consumer>(&item)) consumer->active_ms.reset();
  return value_of(item);
}

// An entry changes its lane on its way through Redis or a payload. Only lanes with more than a bare top are
// searched, and tops are put back after all entries, so a new copy keeps even equal entries of two regions.
// The imported lane is put back first, so its entries are also compared with lanes that have lost their top.
bool is_in_another_lane(const KeyState& key, const WantedItem& entry) {
  if (key.type() != Type::stream || canary("stream_put_back_doubles")) return false;
  std::vector<Lane> lanes;
  bool has_other_lanes = false;
  const auto note_lane = [&](BytesView row_key, BytesView row) {
    const std::optional<Item> item = item_in(decode_stored(name_in(row_key), row));
    if (!item) return true;
    const Top& top = std::get<Top>(*item);
    if (!top.is_bare()) lanes.push_back(top.lane);
    has_other_lanes |= top.lane != kImportedLane;
    return true;
  };
  key.walk_items_between(RowTag::stream_state, row_id_of(Top{}), row_id_of(Top{kLastLane}), false,
                         std::cref(note_lane));
  if ((has_other_lanes || !lanes.empty()) && lane_or_group_in(entry.row.id) == kImportedLane) {
    const Id id = id_in(entry.row.id);
    lanes.clear();
    Stream(key.replica(), key.name()).walk({id, id}, false, [&lanes](const FoundEntry& found) {
      lanes.push_back(found.lane());
      return true;
    });
  }
  return std::ranges::any_of(lanes, [&](Lane lane) {
    const std::optional<Row> row = key.get(row_named(positioned(lane, id_in(entry.row.id))));
    return row && std::ranges::count(row->live, entry.values.front().value, &Live::value) > 0;
  });
}

// If a newer entry has taken the id of a saved entry, both stay, as the entries of two regions do.
void evade_newer_entry(const KeyState& key, WantedItem& wanted) {
  const Row row = key.get(wanted.row).value_or(Row());
  const Bytes& fields = wanted.values.front().value;
  if (row.live.empty() || std::ranges::count(row.live, fields, &Live::value) > 0) return;
  const std::optional<Item> item = decode_item(wanted.name, fields);
  if (!item) return;
  const Entry& entry = std::get<Entry>(*item);
  wanted.row = row_named(positioned(free_lane_for(key, entry, {.random = entry.lane}), entry.id));
  wanted.name = subject_of(wanted.row);
}

class StreamPieces final : public PieceType {
 public:
  Status check(const PieceItem& item) const override {
    auto decoded = item.values.size() == 1 ? decode_item(item.name, item.values.front().value) : std::nullopt;
    if (!decoded || value_for_piece(std::move(*decoded)) != item.values.front().value)
      return {Errc::invalid, "an item of a stream is no entry, top, group, consumer or pending entry"};
    return check_value(item.values.front().value);
  }

  RowName row_of(BytesView item_name) const override {
    RowId id{};
    item_name.copy(id.data(), id.size());
    return row_named(id);
  }

  ItemContent content_of(Row&& row, KeyView) const override {
    const Live& winner = *register_of(row).winner;
    std::optional<Item> item = is_entry(row_of(row.subject).id) ? std::nullopt : item_in(row);
    ItemContent out{{.name = row.subject}, {}};
    out.item.values.push_back({item ? value_for_piece(std::move(*item)) : winner.value, winner.hlc.value});
    if (!item)
      for (const Live* l : losing_entries(row)) out.hidden.push_back({l->value, l->hlc.value});
    return out;
  }

  // A higher top becomes a sibling, because new ids have to lie above the entries that are put back.
  size_t add_missing(const KeyState& key, WantedItem& wanted, std::vector<Part>& parts) const override {
    if (wanted.row.tag == RowTag::entry && wanted.may_go_beneath && key.type() == Type::stream)
      evade_newer_entry(key, wanted);
    if (const std::optional<Item> present = item_in(held(key, wanted.row))) {
      const Top* top = std::get_if<Top>(&*present);
      const auto other =
          top != nullptr ? decode_item(wanted.name, wanted.values.front().value) : std::nullopt;
      if (!other || std::get<Top>(*other).last <= top->last) return 0;
    }
    if (wanted.row.tag == RowTag::entry && is_in_another_lane(key, wanted)) return 0;
    parts.push_back({.name = wanted.row, .live = wanted.values, .subject = wanted.name});
    return 1;
  }

  void announce(Replica& replica, Hlc hlc, bool replaces, const std::vector<PieceItem>& groups,
                Delta& delta) const override {
    StreamUpdate(replica, delta.key, delta.dot(), hlc).announce(delta, replaces, groups);
  }

  void finish_dump(const Replica& replica, Piece& piece) const override {
    Stream stream(replica, piece.key);
    for (PieceItem& item : piece.items) {
      if (lane_or_group_in(row_of(item.name).id) != kLastLane + 1) continue;
      const std::optional<Item> dumped = decode_item(item.name, item.values.front().value);
      if (!dumped || !std::holds_alternative<Group>(*dumped)) continue;
      Group group = stream.group(std::get<Group>(*dumped).name).value_or(std::get<Group>(*dumped));
      stream.rewind_to_unread(group);
      item.values.front().value = value_for_piece(std::move(group));
    }
  }
  void add_dependent_rows(const KeyState& key, std::vector<RowName>& rows) const override {
    for (Group& group : Stream(key.replica(), key.name()).groups())
      rows.push_back({RowTag::stream_state, row_id_of(std::move(group))});
  }
};

constexpr EntryType kStreamEntryType;
constexpr StateType kStreamStateType;
constexpr StreamPieces kStreamPieces;

}  // namespace

constinit const CollectionType& kEntryType = kStreamEntryType;
constinit const CollectionType& kStateType = kStreamStateType;
constinit const PieceType& kPieces = kStreamPieces;

}  // namespace atolldb::crdt::streams
