#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/pieces.h"
#include "crdt/replica/saved_item.h"
#include "crdt/rows/field_ttls.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kDumpedBytesMax = 256U << 10;
// An expired field counts as so many bytes, so that a dump also pauses among such fields.
constexpr size_t kBytesOfExpiredField = 64;

// A key is dumped in stages: first its string and collections, numbered by their Type, and then its journal.
// The collections of one type share a stage, so their row ids must ascend from one collection to the next.
// Lost extents and the hidden versions of a list precede the journal. A large string in extents has the stage
// 0.
constexpr uint8_t kJournalStage = UINT8_MAX, kVersionsStage = kJournalStage - 1,
                  kLossesStage = kJournalStage - 2;

struct DumpPosition {
  static constexpr size_t kSkipBytes = 4, kBytes = 1 + sizeof(RowId) + kSkipBytes;
  static_assert(kBytes == kDumpPositionBytes);

  uint8_t stage = 0;
  RowId row{};      // Within a sibling in extents, this names the next slot.
  size_t skip = 0;  // how many entries of `row` are done: first its item, then each hidden value

  Bytes encode() const {
    Bytes out(1, static_cast<char>(stage));
    out.append(row.data(), row.size());
    append_big_endian(out, skip, kSkipBytes);
    return out;
  }
  // Requires: `bytes` is empty, or has kBytes.
  static DumpPosition decode(BytesView bytes) {
    if (bytes.empty()) return {};
    DumpPosition out{.stage = static_cast<uint8_t>(bytes.front())};
    std::copy_n(bytes.data() + 1, out.row.size(), out.row.data());
    out.skip = read_big_endian(bytes.substr(kBytes - kSkipBytes));
    return out;
  }
};

size_t bytes_in(const PieceItem& item) {
  size_t bytes = item.name.size() + item.context.size() + item.expiries.size() * sizeof(PieceExpiry);
  for (const PieceValue& value : item.values) bytes += sizeof value.stamp + value.value.size();
  return bytes;
}

class KeyDump {
 public:
  KeyDump(const KeyState& key, const DumpPosition& from, DumpForm form)
      : key_(key),
        form_(form),
        from_(from),
        until_ms_(to_piece_time(is_exact_ ? deadline_to_save(key) : key.deadline())) {}

  DumpedKey read() {
    if (shown_type_ == Type::extents && is_due(0)) read_extents();
    if (key_.has_value() && is_due(static_cast<uint8_t>(Type::string))) read_value();
    for (const Collection& collection : kCollections)
      if (is_due(static_cast<uint8_t>(collection.type)) && key_.holds(collection)) read_items(collection);
    const bool has_losses = form_ != DumpForm::without_losses && form_ != DumpForm::exact_without_losses;
    if (has_losses && is_due(kLossesStage)) read_lost_extents();
    if (!is_exact_ && key_.type() == Type::list && is_due(kVersionsStage)) read_hidden_versions();
    if (is_exact_ && is_due(kVersionsStage)) save_hidden_versions();
    if (has_losses && is_due(kJournalStage)) read_journal();
    for (Piece& piece : out_.pieces)
      if (piece.state == Piece::State::shown) piece_type(key_.type()).finish_dump(key_.replica(), piece);
    return std::move(out_);
  }

 private:
  bool is_due(uint8_t stage) const { return stage >= from_.stage && out_.next.empty(); }
  RowId first_row_of(uint8_t stage) const { return stage == from_.stage ? from_.row : RowId{}; }

  // Returns whether the result has room for another item. If not, the next dump_key() resumes at `position`.
  bool make_room(const DumpPosition& position) {
    if (items_ < kPieceItemsMax && bytes_ < kDumpedBytesMax) return true;
    out_.next = position.encode();
    return false;
  }

  Piece& begin_piece(Type type, Piece::State state, uint64_t until_ms) {
    if (is_long(key_.name())) bytes_ += key_.name().size();
    return out_.pieces.emplace_back(
        Piece{.key = Key(key_.name()),
              .kind = static_cast<Piece::Kind>(type),
              .state = state,
              .until_ms = until_ms,
              .has_own_times = is_exact_ && state == Piece::State::hidden,
              .is_bitmap = is_exact_ && state == Piece::State::shown && shows_bitmap(key_)});
  }

  // Returns the output Piece that collects the items of this type, and creates it on first use.
  Piece& piece_of(Type type, uint64_t hidden_until_ms = 0) {
    if (type != open_type_) {
      open_type_ = type;
      open_ = out_.pieces.size();
      const bool is_shown = type == shown_type_ && !is_in_versions_;
      begin_piece(type, is_shown ? Piece::State::shown : Piece::State::hidden,
                  is_shown ? until_ms_ : hidden_until_ms);
    }
    return out_.pieces[open_];
  }

  void add(Piece& piece, PieceItem&& item) {
    ++items_;
    bytes_ += bytes_in(item);
    piece.items.push_back(std::move(item));
  }

  void add_row(Type type, const RowId& id, Row&& row) {
    DumpPosition position{static_cast<uint8_t>(type), id};
    if (position.stage == from_.stage && id == from_.row) position.skip = from_.skip;
    if (!make_room(position)) return;
    ItemContent content = piece_type(type).content_of(std::move(row), key_.name());
    const Bytes name = content.hidden.empty() ? Bytes() : content.item.name;
    if (type == Type::string && shown_type_ == Type::extents) {
      // The extents have the winning value. Each sibling becomes a hidden piece with its own expiry time.
      std::vector<PieceValue>& values = content.item.values;
      content.hidden.insert(content.hidden.begin(), std::move_iterator(values.begin() + 1),
                            std::move_iterator(values.end()));
      position.skip = std::max<size_t>(position.skip, 1);
    } else if (position.skip == 0) {
      add(piece_of(type), std::move(content.item));
      ++position.skip;
    }
    for (; position.skip <= content.hidden.size() && make_room(position); ++position.skip) {
      PieceItem item{.name = name};
      PieceValue& value = item.values.emplace_back(std::move(content.hidden[position.skip - 1]));
      Piece& piece = begin_piece(type, Piece::State::hidden, std::exchange(value.until_ms, 0));
      add(piece, std::move(item));
    }
  }

  // Does for the exact form what add_row() does.
  void save_row(Type type, const RowId& id, Row&& row) {
    DumpPosition position{is_in_versions_ ? kVersionsStage : static_cast<uint8_t>(type), id};
    if (position.stage == from_.stage && (type == Type::string || id == from_.row)) position = from_;
    if (type == Type::string && shown_type_ == Type::extents)
      position.skip = std::max<size_t>(position.skip, 1);
    if (!make_room(position)) return;
    Piece* const first =
        position.skip == 0 ? &piece_of(type, to_piece_time(row.live.front().until_ms)) : nullptr;
    const bool is_copy =
        std::ranges::any_of((type == Type::string ? key_.string() : row).live, &Live::is_copied_sum);
    SavedItem saved = save_item(key_, type, std::move(row), first != nullptr ? first->until_ms : 0);
    if (first != nullptr) {
      first->has_copied_sums |= is_copy && saved.item.values.size() > 1;
      add(*first, std::move(saved.item));
      ++position.skip;
    }
    for (; position.skip <= saved.further.size() && out_.next.empty() && make_room(position);
         ++position.skip) {
      SavedItem::Further& sibling = saved.further[position.skip - 1];
      if (sibling.head)
        save_extents(sibling, *key_.string().find(*sibling.head), position);
      else
        add(begin_piece(type, Piece::State::hidden, sibling.expiry.key_ms), std::move(sibling.item));
      position.row = id;
    }
  }

  void save_extents(const SavedItem::Further& sibling, const Live& head, DumpPosition position) {
    const KeyState alone = family_until_end_of(key_, head);
    Piece& piece = begin_piece(Type::extents, Piece::State::hidden, sibling.expiry.key_ms);
    walk_extent_items(alone, slot_in(position.row), [&](const RowName& name, Row&& row) {
      position.row = name.id;
      if (!make_room(position)) return false;
      if (slot_in(name.id) == kReachSlot) row.live.front().hlc = {sibling.item.values.front().stamp};
      if (row.live.empty())
        ++items_;
      else
        add(piece, piece_type(Type::extents).content_of(std::move(row), key_.name()).item);
      return true;
    });
    if (piece.items.empty()) out_.pieces.pop_back();
  }

  // A walk does not apply timers to its rows. Only unusual rows have to be looked up again for that.
  Row dated_row(Type type, const RowName& name, BytesView bytes) const {
    Row row = decode_stored(name, bytes);
    const auto is_usual = [&](const Live& l) {
      return l.renewed_ms < common_ms_.value_or(kNever) &&
             !(l.is_total() && (has_field_ttl(l) || l.renewed_ms != 0));
    };
    if ((has_timers_ && !common_ms_) || !std::ranges::all_of(row.live, is_usual))
      return row_to_save(key_, type, name);
    for (Live& l : row.live) l.until_ms = common_ms_.value_or(l.until_ms);
    return row;
  }

  void save_hidden_versions() {
    if (!key_.holds(*find_collection(&Collection::tag, RowTag::item))) return;
    std::vector<ListVersion> versions = versions_of(key_);
    if (versions.size() < 2) return;
    versions.erase(versions.begin());
    std::ranges::sort(versions, {}, &ListVersion::begin);
    is_in_versions_ = true;
    const auto visit = [&](BytesView row_key, BytesView bytes) {
      const RowName name = name_in(row_key);
      if (holds_live(bytes) && ListVersion::of(name))
        save_row(Type::list, name.id, dated_row(Type::list, name, bytes));
      return out_.next.empty();
    };
    const RowId from = first_row_of(kVersionsStage);
    for (const ListVersion& version : versions) {
      if (list_position(from) >= version.end() || !out_.next.empty()) continue;
      open_type_ = Type::none;
      key_.walk_items_between(RowTag::item, version.contains(list_position(from)) ? from : version.first_id(),
                              version.last_id(), false, std::cref(visit));
    }
  }

  void read_extents() {
    walk_extent_items(key_, slot_in(first_row_of(0)), [this](const RowName& name, Row&& row) {
      if (!make_room({0, name.id})) return false;
      if (row.live.empty())
        ++items_;
      else
        add(piece_of(Type::extents), piece_type(Type::extents).content_of(std::move(row), key_.name()).item);
      return true;
    });
  }

  void read_value() {
    if (is_exact_) return save_row(Type::string, {}, row_to_save(key_, Type::string, string_row()));
    const PieceType& type = piece_type(Type::string);
    const bool has_extents = shown_type_ == Type::extents;
    if (has_extents && (form_ == DumpForm::without_losses || type.held(key_, string_row()).live.size() == 1))
      return;
    Row row = is_expanded_ || has_extents ? type.held(with_expanded_heads(key_), string_row())
                                          : type.held(key_, string_row());
    if (!row.live.empty()) add_row(Type::string, {}, std::move(row));
  }

  void read_items(const Collection& collection) {
    const auto visit = [&](BytesView row_key, BytesView bytes) {
      const RowName name = name_in(row_key);
      if (bytes == kExpiredField && make_room({static_cast<uint8_t>(collection.type), name.id}))
        bytes_ += kBytesOfExpiredField;
      if (holds_live(bytes) && is_exact_)
        save_row(collection.type, name.id, dated_row(collection.type, name, bytes));
      else if (holds_live(bytes))
        add_row(collection.type, name.id, decode_stored(name, bytes));
      return out_.next.empty();
    };
    const Bytes after = id_before(first_row_of(static_cast<uint8_t>(collection.type)));
    key_.walk_items(collection.tag, after, std::cref(visit));
  }

  // The text of a large version is split into several values.
  void read_hidden_versions() {
    DumpPosition position{kVersionsStage};
    for (const Conflict& hidden : collection_type(RowTag::item).version_conflicts(key_))
      for (size_t at = 0; at < hidden.value.size(); at += kValueBytesMax, ++position.skip) {
        if (from_.stage == kVersionsStage && position.skip < from_.skip) continue;
        if (!make_room(position)) return;
        PieceItem item{.name = Bytes(sizeof(RowId), '\0')};
        item.values.push_back({hidden.value.substr(at, kValueBytesMax), hidden.hlc.value});
        add(begin_piece(Type::list, Piece::State::hidden, to_piece_time(hidden.until_ms)), std::move(item));
      }
  }

  void add_lost(Conflict&& lost) {
    if (lost.row == RowTag::extent) {
      lost.row = RowTag::string;
      lost.field.reset();
    }
    PieceItem item;
    if (is_item(lost.row) && !is_item_with_value(lost.row)) {
      item.name = std::move(lost.value);
    } else {
      item.name = lost.field.value_or(Bytes());
      item.values.push_back({std::move(lost.value), lost.hlc.value});
    }
    add(begin_piece(type_of(lost.row), Piece::State::lost, to_piece_time(lost.until_ms)), std::move(item));
  }

  // These losses move to the journal only with a later write.
  void read_lost_extents() {
    constexpr size_t kItemsOfPlace = 4;  // This bounds the search of one call.
    const ExtentLosses losses(key_);
    size_t done = from_.stage == kLossesStage ? from_.skip : 0;
    for (std::optional place = std::min(slot_in(first_row_of(kLossesStage)), kLastSlot); place;
         place = losses.place_after(*place)) {
      DumpPosition position{kLossesStage, extent_row(0, *place).id, std::exchange(done, 0)};
      if (*place != kReachSlot && !make_room(position)) return;
      for (const std::vector<ExtentLoss> found = losses.at(*place); position.skip < found.size();
           ++position.skip) {
        if (!make_room(position)) return;
        add_lost(lost_conflict(found[position.skip].record(), {}));
      }
      if (*place != kReachSlot) items_ += kItemsOfPlace;
    }
  }

  void read_journal() {
    const RowName first{RowTag::journal, first_row_of(kJournalStage)};
    const auto visit = [&](BytesView row_key, BytesView bytes) {
      const RowName name = name_in(row_key);
      if (name < first || !holds_live(bytes)) return true;
      Row row = decode_stored(name, bytes);
      key_.strip(name, row);
      if (row.live.empty()) return true;
      JournalRecord record = stored_record(row);
      if (is_loss(record, row.live) && make_room({kJournalStage, name.id}))
        add_lost(lost_conflict(std::move(record), row.live));
      return out_.next.empty();
    };
    key_.walk_stored(RowTag::journal, std::cref(visit));
  }

  const KeyState& key_;
  const DumpForm form_;
  const bool is_exact_ = form_ == DumpForm::exact || form_ == DumpForm::exact_without_losses;
  const bool has_timers_ = is_exact_ && key_.replica().dated() && key_.lifetimes().of_items();
  const std::optional<uint64_t> common_ms_ = has_timers_ ? common_timer_of(key_) : std::nullopt;
  const bool is_expanded_ = form_ == DumpForm::whole_strings && fits_one_value(key_);
  const Type shown_type_ = is_expanded_ ? Type::string : dumped_type(key_);
  const DumpPosition from_;
  const uint64_t until_ms_;
  DumpedKey out_;
  Type open_type_ = Type::none;  // the type of `out_.pieces[open_]`, which collects further items
  size_t open_ = 0;
  bool is_in_versions_ = false;
  size_t items_ = 0, bytes_ = 0;
};

}  // namespace

Result<DumpedKey> dump_key(const Replica& replica, KeyView name, BytesView from, DumpForm form) {
  if (!from.empty() && from.size() != DumpPosition::kBytes)
    return {Errc::invalid, "the cursor is not from a dump of this key"};
  return dump_opened_key({replica, name, KeyState::to_read}, from, form);
}

DumpedKey dump_opened_key(const KeyState& key, BytesView from, DumpForm form) {
  return KeyDump(key, DumpPosition::decode(from), form).read();
}

KeySnapshot::KeySnapshot(const Replica& replica, KeyView key)
    : stored_(replica.rows_),
      prefix_(key_prefix(replica.place_of(key), key)),
      index_(index_place(prefix_)),
      data_(replica.partition_, replica.placement_, *this) {
  ensure(!replica.is_half_merged(key), "a snapshot is taken of a whole key");
  data_.copy_for_key(replica, prefix_);
  data_.retired_ = replica.retired_;
  ensure(data_.counts_.restore(data_, replica.counts_.encode()).has_value(), "counts can be copied");
}

void KeySnapshot::preserve(BytesView row_key) {
  constexpr size_t kEntryBytes = 128;
  const auto [entry, is_first_change] = earlier_.try_emplace(Bytes(row_key));
  if (!is_first_change) return;
  Bytes row;
  const bool is_stored = stored_.get(row_key, row);
  bytes_ += kEntryBytes + row_key.size() + row.size();
  if (is_stored) entry->second.value = std::move(row);
}

bool KeySnapshot::get(BytesView row_key, Bytes& row) {
  const auto entry = earlier_.find(row_key);
  if (entry == earlier_.end()) return stored_.get(row_key, row);
  const std::optional<Bytes>& earlier = entry->second.value;
  if (earlier) row = *earlier;
  return earlier.has_value();
}

void KeySnapshot::walk(BytesView from, BytesView to, const Visitor& visit) {
  walk_changed(earlier_, from, to, visit, [&](const auto& each) { stored_.walk(from, to, each); });
}

void KeySnapshot::walk_back(BytesView from, BytesView to, const Visitor& visit) {
  walk_changed_back(earlier_, from, to, visit, [&](const auto& each) { stored_.walk_back(from, to, each); });
}

void KeySnapshot::walk_live(BytesView prefix, BytesView from, BytesView to, const Visitor& visit) {
  walk_changed(earlier_, from, to, visit,
               [&](const auto& each) { stored_.walk_live(prefix, from, to, each); });
}

std::optional<Piece> dump_single_row(const Replica& replica, const RowKeyParts& place, BytesView row) {
  if (place.name.tag != RowTag::string || is_of_long_key(place.prefix)) return std::nullopt;
  Row string = decode_stored(place.name, row);
  if (string.live.size() != 1 || !string.timers.empty()) return std::nullopt;
  Live& only = string.live.front();
  if (only.is_head() || only.until_ms <= replica.time()) return std::nullopt;
  Piece out{.key = Key(place.key), .until_ms = to_piece_time(only.until_ms)};
  out.items.emplace_back().values.push_back({std::move(only.value), only.hlc.value});
  return out;
}

}  // namespace atolldb::crdt
