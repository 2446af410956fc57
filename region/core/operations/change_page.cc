// Reads one page of a partition's change feed (rule 59 of docs/internals/replication.md).

#include <algorithm>
#include <set>
#include <unordered_map>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/replica/extent_string.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/mutation.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/pieces.h"
#include "crdt/replica/saved_item.h"
#include "region/core/operations/checked_write.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/older_readers.h"
#include "region/core/operations/piece_times.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/change_entries.h"
#include "region/core/replica/partial_expiry.h"
#include "region/core/replica/partition.h"
#include "region/request/request_own_keys.h"
#include "region/services/feed/changes.h"

namespace atolldb::region {

namespace {

// The work of a page is measured in entries passed. Reading a key or an item costs as much as this many.
constexpr size_t kWorkOfChange = 16;
// A page ends with the key or item that takes it to this size.
constexpr size_t kChangePageBytes = 1U << 20;
constexpr size_t kIndexBytesOfPage = 1U << 20;
constexpr size_t kLargeKeysOfCursor = 16;
constexpr size_t kExpiriesAtOnce = 32;
// This bit of a cursor's scope is flipped if its reader may hold strings in extents as whole values.
constexpr uint64_t kScopeOfOlderReader = 1;
// This bit is flipped if the reader holds all keys in the exact form.
constexpr uint64_t kScopeOfExactReader = 2;
constexpr uint64_t kGrownPageMax = 16 * uint64_t{kChangesMax};

// A page waits in the same queues as the writes, so pages of a fixed size would never catch up with deep
// pipelines. After an incomplete page, the default size grows to twice the number of updates since then.
uint32_t grown_page_size(uint32_t asked, const FeedCursor& cursor, const crdt::DotSet& clock) {
  if (asked < kChangesMax || cursor.done.covers(cursor.shown)) return asked;
  const uint64_t updates = std::min<uint64_t>(crdt::minus(clock, cursor.shown).size(), kGrownPageMax / 2);
  return std::max(asked, static_cast<uint32_t>(2 * updates));
}

template <typename Included>
void note_large_key(std::vector<std::pair<uint64_t, Included>>& known, uint64_t hash,
                    const Included& included) {
  std::erase_if(known, [hash](const auto& large) { return large.first == hash; });
  if (known.size() == kLargeKeysOfCursor) known.erase(known.begin());
  known.emplace_back(hash, included);
}

// Returns a name before the entry that does not reveal the entry's key.
Bytes position_before(const DeadlineIndex::Due& entry) {
  constexpr size_t kPartitionAndHashBytes = sizeof(uint16_t) + sizeof(uint64_t);
  return DeadlineIndex::name_of(BytesView(entry.prefix).substr(0, kPartitionAndHashBytes), entry.at_ms);
}

// Turns the entries that a cursor lacks into changes, and advances the cursor.
class ChangeWalk {
 public:
  ChangeWalk(const NodeState& node, Partition& partition, const ChangeQuery& query, FeedCursor& cursor,
             ChangePage& page, KeyView reader)
      : deadlines_(node.held.deadlines),
        index_(partition.changes),
        data_(partition.data()),
        query_(query),
        cursor_(cursor),
        page_(page),
        sends_extents_(reads_extents(reader)),
        is_exact_(gets_exact_form(node, reader)) {}

  ResetCause read() {
    const bool minds_gaps = !canary("feed_skips_gaps");
    if (minds_gaps && !cursor_.done.covers(index_.base())) return ResetCause::trimmed;
    if (cursor_.within.is_of_expiry() && !continue_expiry()) return ResetCause::none;
    size_t index_bytes = 0;
    for (uint64_t number = index_.first_unread(cursor_.done); index_bytes < kIndexBytesOfPage; ++number) {
      const std::optional<ChangeIndex::Block> block = index_.block(number);
      if (!block) return ResetCause::trimmed;
      ChangeEntries entries(block->entries);
      while (const ChangeEntry* entry = entries.next()) {
        if (entry->fold && has_seen_strays(*entry->fold)) return ResetCause::synced;
        if (may_lack_erased_keys(*entry) && !canary("moved_reader_misses_range")) return ResetCause::synced;
        if (!cursor_.done.contains(entry->dot) && !report(*entry)) return ResetCause::none;
      }
      if (!minds_gaps) cursor_.done.join(block->clock);
      if (!cursor_.done.covers(block->clock)) return ResetCause::synced;
      page_.complete = block->is_last && (query_.skips_expiries || report_expiries());
      if (block->is_last) break;
      index_bytes += block->entries.size();
    }
    return ResetCause::none;
  }

  // The expiry index needs entries with these key prefixes and times before the page is sent.
  const std::vector<std::pair<Bytes, uint64_t>>& awaited() const { return awaited_; }
  // Rule 84. Returns an error if the page may have zeros in place of bytes that are still in flight.
  const Status& arrived() const { return arrived_; }

 private:
  // Tracks the reported parts of one key. A page shows one state, so it reports nothing twice.
  struct Reported {
    bool is_whole = false, has_expiry = false, has_unread_rows = false;
    bool lacks_siblings = false;  // An item has siblings that only a report of the whole key can carry.
    std::optional<size_t> items;  // This is the position of the key's `items` change in the page.
    std::set<crdt::RowName> rows;
  };

  // A floor also covers updates that the reader has seen, and that were then lost with all their disks.
  bool has_seen_strays(const crdt::Fold& fold) const {
    return !crdt::strays_of(cursor_.done, fold).empty() ||
           !crdt::strays_of(cursor_.interrupted, fold).empty();
  }

  // The reader's previous replica may have shown keys of the range that this replica has never stored.
  bool may_lack_erased_keys(const ChangeEntry& entry) const {
    return !entry.keys.empty() && entry.keys.front().key == KeyView(kErasedRangeMark) &&
           cursor_.reordered.contains(entry.dot) && !cursor_.done.contains(entry.dot);
  }

  crdt::Type form_of(const crdt::KeyState& key) const {
    return !sends_extents_ && fits_one_value(key) ? crdt::Type::string : crdt::dumped_type(key);
  }
  bool is_full() const { return work_ >= kWorkOfChange * query_.page_size || bytes_ >= kChangePageBytes; }
  bool selects(KeyView key) const {
    return key.starts_with(query_.prefix) && query_.database.value_or(key.database()) == key.database() &&
           ((query_.skipped_databases >> key.database()) & 1) == 0 && !is_own(key) &&
           !is_unmarked_record(data_, key);
  }

  // The `report` functions return false if the page has become full before they were finished.
  bool report(const ChangeEntry& entry) {
    FeedCursor::Within& within = cursor_.within;
    if (within.dot != entry.dot) {
      if (!within.began.empty()) cursor_.interrupted.insert(within.dot);
      within = {.dot = entry.dot};
    }
    for (; within.keys_done < entry.keys.size(); ++within.keys_done) {
      if (is_full() || !report(entry.keys[within.keys_done], entry.dot)) return false;
      within.row.clear();
      within.began.clear();
      ++work_;
    }
    within = {};
    cursor_.done.insert(entry.dot);
    if (entry.fold && cursor_.done.covers(entry.fold->issued) && !canary("feed_resets_on_folds"))
      cursor_.done.join(entry.fold->floors);
    return true;
  }

  bool report(const KeyOfChange& changed, const Dot& dot) {
    if (!selects(changed.key) || (changed.whole_from_ms == crdt::kNever && changed.packed_rows.empty()))
      return true;
    const Bytes prefix = crdt::key_prefix(data_.place_of(changed.key), changed.key);
    const uint64_t hash = crdt::hash_of(prefix, {}).low;
    const auto includes = [&](const auto& large) {
      return large.first == hash && large.second.contains(dot);
    };
    const auto [known, is_first] = reported_.try_emplace(prefix);
    Reported& reported = known->second;
    if (is_first && data_.dated()) {
      const crdt::KeyState& key = open(changed.key, prefix);
      const PartialExpiry found = find_unlisted_expiry(key);
      reported.has_unread_rows = found.has_unread_rows;
      await(key, found);
    }
    if (reported.has_unread_rows) {
      const crdt::KeyState& key = open(changed.key, prefix);
      await(key, find_expiry_of_rows(key, changed.rows()));
    }
    if (reported.is_whole || std::ranges::any_of(cursor_.large_keys, includes)) return true;
    if (query_.names_only) return report_name(changed.key, reported);
    const crdt::KeyState& key = open(changed.key, prefix);
    std::vector<crdt::RowName> rows = changed.rows();
    if (cursor_.within.began.empty() && !needs_whole(key, changed, rows, dot) && takes_items(key, reported)) {
      const bool has_ended = report_items(key, std::move(rows), reported);
      if (!reported.lacks_siblings) return has_ended;
    }
    const size_t bytes_before = bytes_;
    if (!report_whole(key)) return false;
    const bool took_pages = !cursor_.within.row.empty();
    reported.is_whole = !took_pages;
    if (took_pages || bytes_ - bytes_before > kChangePageBytes / 2)
      note_large_key(cursor_.large_keys, hash, took_pages ? cursor_.within.began : data_.clock());
    return true;
  }

  bool takes_items(const crdt::KeyState& key, const Reported& reported) const {
    return !is_exact_ || reported.items || crdt::is_described_by_items(key);
  }

  bool needs_whole(const crdt::KeyState& key, const KeyOfChange& changed,
                   const std::vector<crdt::RowName>& rows, const Dot& dot) const {
    const crdt::Type form = form_of(key);
    const auto is_of_other_type = [&](const crdt::RowName& row) { return type_of(row.tag) != form; };
    if (form <= crdt::Type::string || changed.whole_from_ms <= cursor_.time_ms ||
        std::ranges::any_of(rows, is_of_other_type) || cursor_.interrupted.contains(dot))
      return true;
    // Another replica may have shown a string as deleted. A concurrent APPEND may have shortened the string,
    // and an older reader has had it as one value until it grew too long.
    if (const auto string = crdt::ExtentString::shown_by(key)) {
      const bool has_length = std::ranges::count(rows, crdt::extent_row(0, crdt::kReachSlot)) > 0;
      if (cursor_.reordered.contains(dot) || (has_length && (!sends_extents_ || string->has_surplus())))
        return true;
    }
    // The entry's time says nothing about states of the key that only another replica has passed through.
    const auto has_version = [](const crdt::RowName& row) { return crdt::ListVersion::of(row).has_value(); };
    if (cursor_.reordered.contains(dot) && std::ranges::any_of(rows, has_version)) return true;
    return cursor_.reordered.contains(dot) && !has_only_known_timer(key) &&
           (changed.whole_from_ms != crdt::kNever || key.altered() || key.deadline() != crdt::kNever);
  }

  // Returns whether the reader already has the key's only TTL, so that it has dropped nothing of the key.
  bool has_only_known_timer(const crdt::KeyState& key) const {
    if (!key.altered() || key.expired() || key.lifetimes().timers().size() != 1) return false;
    const crdt::Timer& timer = key.lifetimes().timers().front();
    return timer.of_items && !timer.is_closed() && timer.until_ms > cursor_.time_ms &&
           cursor_.done.contains(timer.dot);
  }

  bool report_expiries() {
    FeedCursor::Expiries& at = cursor_.expiries;
    const uint64_t now_ms = data_.time();
    const Bytes first_after = at.after;
    for (Bytes after = at.after; deadlines_.first_of(data_.partition()) <= now_ms;) {
      auto due = deadlines_.behind(data_.partition(), after, kExpiriesAtOnce);
      std::erase_if(due, [now_ms](const DeadlineIndex::Due& entry) { return entry.at_ms > now_ms; });
      for (const DeadlineIndex::Due& entry : due) {
        at.after = std::max(at.after, position_before(entry));
        at.until_ms = std::max(at.until_ms + 1, entry.at_ms) - 1;
        if (is_full() && at.after != first_after) return false;
        work_ += kWorkOfChange / 4;
        const std::optional<Key> key = crdt::find_key(data_.rows(), entry.prefix);
        if (!key || !selects(*key)) continue;
        at.after = entry.name;
        if (!report_expiry(*key, entry.at_ms)) return false;
      }
      if (due.size() < kExpiriesAtOnce) break;
      after = due.back().name;
    }
    at.until_ms = now_ms;
    return true;
  }

  bool report_expiry(const Key& name, uint64_t listed_ms) {
    FeedCursor::Expiries& at = cursor_.expiries;
    const Bytes prefix = crdt::key_prefix(data_.place_of(name), name);
    const uint64_t hash = crdt::hash_of(prefix, {}).low;
    Reported& reported = reported_[prefix];
    if (std::exchange(reported.has_expiry, true)) return true;
    uint64_t after_ms = listed_ms % kPostponedExpiryMs == 0 ? 0 : at.until_ms;
    for (const auto& [large, reported_ms] : at.large_keys)
      if (large == hash) after_ms = std::max(after_ms, reported_ms);
    const crdt::KeyState& key = open(name, prefix);
    PartialExpiry found = find_partial_expiry(key, after_ms);
    await(key, found);
    if (reported.is_whole || (!found.changes_key && found.fields.empty())) return true;
    if (query_.names_only) return report_name(name, reported);
    at.open = name;
    if (!found.changes_key && takes_items(key, reported) &&
        report_at_once(key, std::move(found.fields), reported))
      return true;
    const bool has_ended = report_whole(key);
    if (is_full()) note_large_key(at.large_keys, hash, data_.time());
    return has_ended;
  }

  // The next page could not tell which fields are missing, so the fields get the room of an empty page.
  bool report_at_once(const crdt::KeyState& key, std::vector<crdt::RowName>&& fields, Reported& reported) {
    const size_t work = std::exchange(work_, 0), bytes = std::exchange(bytes_, 0);
    const bool has_all = report_items(key, std::move(fields), reported);
    work_ += work;
    bytes_ += bytes;
    return has_all && !reported.lacks_siblings;
  }

  bool continue_expiry() {
    const Key& name = cursor_.expiries.open;
    if (selects(name) && query_.names_only) begin_change(Change::Kind::named, name);
    if (selects(name) && !query_.names_only && !report_whole({data_, name, crdt::KeyState::to_read}))
      return false;
    cursor_.within = {};
    return true;
  }

  void await(const crdt::KeyRows& key, const PartialExpiry& found) {
    work_ += found.rows_read;
    if (found.next_ms != crdt::kNever) awaited_.emplace_back(key.prefix(), found.next_ms);
  }

  const crdt::KeyState& open(KeyView name, const Bytes& prefix) {
    if (open_ && open_->prefix() == prefix) return *open_;
    work_ += kWorkOfChange / 2;
    open_name_ = Key(name);
    return open_.emplace(data_, open_name_, crdt::KeyState::to_read);
  }

  bool report_name(KeyView name, Reported& reported) {
    begin_change(Change::Kind::named, name);
    work_ += kWorkOfChange / 4;
    return reported.is_whole = true;
  }

  // The pages of a large key show different states. Each update in between has its own entry, which follows.
  bool report_whole(const crdt::KeyState& key) {
    FeedCursor::Within& within = cursor_.within;
    const crdt::Type form = form_of(key);
    if (within.began.empty() || type_of(first_row().tag) != form) within.row.clear();
    if (key.type() == crdt::Type::none) {
      begin_change(Change::Kind::deleted, key.name());
      return true;
    }
    if (is_exact_) return report_exactly(key, form);
    const bool begins = within.row.empty();
    Change& change = begin_change(begins ? Change::Kind::whole : Change::Kind::items, key);
    const crdt::PieceType& type = crdt::piece_type(form);
    if (form == crdt::Type::string)
      add_item(change.piece,
               fits_one_value(key) ? row_of_whole_string(key) : type.held(key, crdt::string_row()));
    const crdt::RowName first = first_row();
    size_t visited = 0;
    const auto add = [&](const crdt::RowName& name, crdt::Row&& row) {
      if (visited++ > 0 && is_full()) return pause_at(name, change);
      ++work_;
      if (!row.live.empty()) add_item(change.piece, std::move(row));
      return true;
    };
    const auto visit = [&](BytesView row_key, BytesView bytes) {
      const crdt::RowName name = crdt::name_in(row_key);
      return add(name, crdt::holds_live(bytes) ? crdt::decode_stored(name, bytes) : crdt::Row());
    };
    if (form == crdt::Type::extents) crdt::walk_extent_items(key, crdt::slot_in(first.id), std::cref(add));
    for (const crdt::Collection& one : crdt::kCollections)
      if (one.type == key.type() && one.tag >= first.tag && !change.continues)
        key.walk_items(one.tag, one.tag == first.tag ? crdt::id_before(first.id) : Bytes(), std::cref(visit));
    type.finish_dump(data_, change.piece);
    if (begins && change.continues) within.began = data_.clock();
    return !change.continues;
  }

  // Reports the pieces of a dump, so that a backup from the feed holds what a full backup holds.
  bool report_exactly(const crdt::KeyState& key, crdt::Type form) {
    FeedCursor::Within& within = cursor_.within;
    if (within.row.size() != 1 + crdt::kDumpPositionBytes) within.row.clear();
    const bool begins = within.row.empty();
    Bytes from = begins ? Bytes() : within.row.substr(1);
    do {
      crdt::DumpedKey dumped = crdt::dump_opened_key(key, from, crdt::DumpForm::exact_without_losses);
      const size_t shown = page_.changes.size();
      if (from.empty() || form != crdt::Type::string)
        begin_change(from.empty() ? Change::Kind::whole : Change::Kind::items, key).continues =
            !dumped.next.empty();
      for (crdt::Piece& piece : dumped.pieces) {
        for (const crdt::PieceItem& item : piece.items) count_item(piece.kind, item);
        const bool is_shown = piece.state == crdt::Piece::State::shown && shown < page_.changes.size();
        Change& change = is_shown ? page_.changes[shown] : begin_change(Change::Kind::items, key.name());
        piece.hash = change.piece.hash;
        change.piece = std::move(piece);
      }
      if (dumped.next.empty()) return true;
      work_ += crdt::kPieceItemsMax;  // The dump may have passed only expired fields.
      from = std::move(dumped.next);
    } while (!is_full());
    const crdt::Collection* collection = crdt::find_collection(&crdt::Collection::type, form);
    within.row = static_cast<char>(collection != nullptr ? collection->tag : crdt::RowTag::string) + from;
    if (begins) within.began = data_.clock();
    return false;
  }

  bool report_items(const crdt::KeyState& key, std::vector<crdt::RowName>&& rows, Reported& reported) {
    const crdt::PieceType& type = crdt::piece_type(form_of(key));
    const crdt::RowName first = first_row();
    // A continuation skips rows, so it cannot speak for the later updates of this page.
    const size_t position = reported.items.value_or(page_.changes.size());
    if (!reported.items) {
      begin_change(Change::Kind::items, key).is_uniform = is_exact_ && (key.has_value() || key.altered());
      type.add_dependent_rows(key, rows);
      if (cursor_.within.row.empty()) reported.items = position;
    }
    std::ranges::sort(rows);
    // A page that ended between two mentions of one row would be repeated for ever.
    rows.erase(std::unique(rows.begin(), rows.end()), rows.end());
    Change& change = page_.changes[position];
    crdt::Piece read{.key = change.piece.key, .kind = change.piece.kind};
    size_t visited = 0;
    auto row = std::ranges::lower_bound(rows, first);
    for (; row != rows.end() && (visited++ == 0 || !is_full()); ++row) {
      ++work_;
      if (!reported.rows.insert(*row).second) continue;
      if (crdt::Row held = type.held(key, *row); held.live.empty()) {
        change.removed.push_back(row->id);
        work_ += kWorkOfChange;
      } else if (is_exact_ && !key.has_value()) {
        if (data_.dated() && std::ranges::any_of(held.live, &crdt::Live::is_total))
          held = crdt::row_to_save(key, key.type(), *row);
        crdt::SavedItem saved = crdt::save_item(key, key.type(), std::move(held), change.piece.until_ms);
        reported.lacks_siblings |= !saved.further.empty();
        count_item(read.kind, read.items.emplace_back(std::move(saved.item)));
      } else {
        add_item(read, std::move(held));
      }
    }
    type.finish_dump(data_, read);
    std::ranges::move(read.items, std::back_inserter(change.piece.items));
    if (row != rows.end()) set_first_row(*row);
    return row == rows.end();
  }

  crdt::RowName first_row() const {
    return cursor_.within.row.empty() ? crdt::header_row() : unpack_row(cursor_.within.row);
  }
  void set_first_row(const crdt::RowName& row) {
    cursor_.within.row.clear();
    append_packed(cursor_.within.row, row);
  }
  bool pause_at(const crdt::RowName& row, Change& change) {
    set_first_row(row);
    change.continues = true;
    return false;
  }

  Change& begin_change(Change::Kind kind, KeyView key) {
    bytes_ += key.size();
    return page_.changes.emplace_back(
        Change{.kind = kind, .piece = {.key = Key(key), .hash = data_.place_of(key).hash}});
  }
  Change& begin_change(Change::Kind kind, const crdt::KeyState& key) {
    if (arrived_) arrived_ = crdt::check_appends_arrived(key);
    Change& change = begin_change(kind, key.name());
    change.piece.kind = static_cast<crdt::Piece::Kind>(form_of(key));
    change.piece.until_ms = crdt::to_piece_time(is_exact_ ? crdt::deadline_to_save(key) : key.deadline());
    change.piece.is_bitmap = is_exact_ && crdt::shows_bitmap(key);
    return change;
  }

  void add_item(crdt::Piece& piece, crdt::Row&& row) {
    const crdt::PieceType& type = crdt::piece_type(static_cast<crdt::Type>(piece.kind));
    count_item(piece.kind, piece.items.emplace_back(type.content_of(std::move(row), piece.key).item));
  }

  void count_item(crdt::Piece::Kind kind, const crdt::PieceItem& item) {
    // A string's row was read together with its key.
    work_ += kind == crdt::Piece::Kind::string ? kWorkOfChange / 2 : kWorkOfChange;
    bytes_ += item.name.size() + item.context.size();
    for (const crdt::PieceValue& value : item.values) bytes_ += value.value.size();
  }

  const DeadlineIndex& deadlines_;
  const ChangeIndex& index_;
  crdt::Replica& data_;
  const ChangeQuery& query_;
  FeedCursor& cursor_;
  ChangePage& page_;
  const bool sends_extents_, is_exact_;
  Status arrived_ = ok();
  size_t work_ = 0, bytes_ = 0;
  std::unordered_map<Bytes, Reported> reported_;  // The keys of this map are the prefixes of row keys.
  std::vector<std::pair<Bytes, uint64_t>> awaited_;
  Key open_name_;
  std::optional<crdt::KeyState> open_;  // Consecutive updates of one key share this look-up.
};

Result<FeedCursor> cursor_of(const crdt::Replica& data, const ChangeQuery& query, uint64_t scope) {
  if (query.cursor.empty()) return FeedCursor{.scope = scope};
  auto cursor = decode_feed_cursor(query.cursor);
  if (!cursor) return cursor;
  if ((cursor->scope ^ scope) > kScopeOfExactReader)
    return {Errc::invalid, "the cursor is from another cluster, partition, prefix or database"};
  const BytesView row = cursor->within.row;
  const bool has_valid_row =
      row.empty() || ((row.size() == kPackedRowBytes || row.size() == 1 + crdt::kDumpPositionBytes) &&
                      crdt::is_row_tag(static_cast<uint8_t>(row.front())));
  const bool has_valid_dot = cursor->within.began.empty() || cursor->within.dot.counter != 0 || !row.empty();
  const Key& open = cursor->expiries.open;
  const bool has_valid_key =
      !cursor->within.is_of_expiry() ||
      (crdt::check_key(open) && data.placement().partition_of_key(open) == data.partition());
  if (!has_valid_row || !has_valid_dot || !has_valid_key ||
      std::max(cursor->large_keys.size(), cursor->expiries.large_keys.size()) > kLargeKeysOfCursor)
    return {Errc::invalid, "the cursor has a position that no node has issued"};
  return cursor;
}

// Another process has other entries in its expiry index, and an earlier clock can add entries behind the
// cursor.
void rewind_expiries(FeedCursor::Expiries& at, const crdt::Replica& data, bool has_moved) {
  if (has_moved ||
      at.after > DeadlineIndex::name_of(crdt::partition_begin(data.partition()), data.time() + 1))
    at.after.clear();
  at.until_ms = std::min(at.until_ms, data.time());
  std::erase_if(at.large_keys,
                [&](const auto& large) { return large.second <= at.until_ms || large.second > data.time(); });
}

// Returns whether none of the updates that earlier pages have shown can be a filler beneath a floor.
bool has_all_shown(const Partition& partition, const FeedCursor& cursor) {
  if (canary("feed_vouches_for_fillers")) return true;
  crdt::DotSet shown = crdt::minus(cursor.done, crdt::floors_of(cursor.done));
  if (!canary("feed_vouches_for_done_only")) shown.join(cursor.interrupted);
  return partition.changes.folded().covers(crdt::beneath(shown, crdt::floors_of(partition.data().clock())));
}

Result<ChangePage> read_changes(const NodeState& node, Partition& partition, const ChangeQuery& query,
                                FeedCursor&& cursor, KeyView reader) {
  const crdt::DotSet& clock = partition.data().clock();
  const uint64_t now_ms = partition.data().time(), repaired_ms = partition.changes.repaired_ms();
  if (!clock.covers(cursor.shown) && !canary("feed_never_behind"))
    return ChangePage{.cursor = query.cursor, .behind = true, .time_ms = now_ms};
  ChangePage page{.time_ms = now_ms};
  // An incomplete page may have shown updates that are not done. A new floor in `shown` would hide them.
  const crdt::DotSet unreported =
      crdt::beneath(crdt::minus(cursor.shown, cursor.done), crdt::floors_of(clock));
  cursor.interrupted.join(crdt::minus(unreported, crdt::floors_of(cursor.shown)));
  cursor.shown = clock;
  // A lead that has come and gone since the last page may have shown in a dump.
  const uint64_t lead_ms = partition.data().lead().ms, changed_ms = node.peers.time().lead_changed_ms;
  const bool has_other_times =
      cursor.lead_ms != lead_ms || (cursor.time_ms < changed_ms && changed_ms <= now_ms);
  cursor.time_ms = std::max(cursor.time_ms, now_ms);
  // Within one epoch, no other node of the region can have served a page or a dump.
  const Actor server{node.self, node.own.start,
                     node.own.random + static_cast<uint32_t>(partition.promised().number)};
  const bool has_moved = std::exchange(cursor.node, server) != server;
  if (has_moved) cursor.reordered = clock;
  rewind_expiries(cursor.expiries, partition.data(), has_moved);
  const uint64_t scope = feed_scope(node.topology.digest, partition.id, query.prefix, query.database);
  const bool sends_extents = reads_extents(reader);
  const uint64_t own_scope = gets_exact_form(node, reader) ? scope ^ kScopeOfExactReader : scope;
  const bool has_other_form = (sends_extents || cursor.scope == (scope ^ kScopeOfExactReader)) &&
                              std::exchange(cursor.scope, own_scope) != own_scope;
  if (!sends_extents && node.compatibility.allows(Feature::extents))
    cursor.scope = scope ^ kScopeOfOlderReader;
  ChangeWalk walk(node, partition, query, cursor, page, reader);
  if (query.cursor.empty())
    page.reset = ResetCause::start;
  else if (has_other_form)
    page.reset = ResetCause::synced;
  else if (has_other_times)
    page.reset = ResetCause::clock;
  else if (repaired_ms > cursor.repairs_ms && !canary("feed_ignores_repairs"))
    page.reset = ResetCause::repaired;
  else
    page.reset = walk.read();
  if (!walk.arrived()) return walk.arrived().error();
  if (!walk.awaited().empty()) {
    if (!node.store.has_reserve()) return {Errc::unavailable, "this node's disk is full"};
    for (const auto& [prefix, at_ms] : walk.awaited()) partition.rows().note_deadline(prefix, at_ms);
    if (!partition.store_rows()) return {Errc::unavailable, "this node has found damaged rows"};
  }
  if (page.reset != ResetCause::none) {
    page.changes.clear();
    page.has_all_shown = page.reset != ResetCause::start && repaired_ms <= cursor.repairs_ms &&
                         has_all_shown(partition, cursor);
    cursor = {cursor.scope, clock, clock, cursor.time_ms, std::max(repaired_ms + 1, now_ms) - 1, server};
    cursor.expiries.until_ms = now_ms;
    cursor.lead_ms = lead_ms;
  }
  if (cursor.done.covers(cursor.reordered)) cursor.reordered.clear();
  cursor.interrupted.subtract(cursor.done);
  std::erase_if(cursor.large_keys, [&](const auto& large) { return cursor.done.covers(large.second); });
  page.cursor = encode(cursor);
  return page;
}

}  // namespace

Result<Response> page_of_changes(const NodeState& node, Partition& partition, const Request& request) {
  auto query = change_query_of(request);
  if (!query) return query.error();
  const bool has_feed = node.topology.feed_hours != 0;
  if (!has_feed && !query->borrows_index) return {Errc::invalid, kFeedIsOff};
  if (request.local || (request.r != 0 && request.r < partition.members().r()))
    return {Errc::invalid, "the change feed shows only committed data, so it needs the region's read quorum"};
  auto cursor = cursor_of(partition.data(), *query,
                          feed_scope(node.topology.digest, partition.id, query->prefix, query->database));
  if (!cursor) return cursor.error();
  if (const Status whole = check_has_all_keys(node, partition); !whole) return whole.error();
  if (const Status still = check_is_not_merging(partition); !still) return still.error();
  if (!has_feed) partition.changes.lend(node.now.monotonic);
  query->page_size = grown_page_size(query->page_size, *cursor, partition.data().clock());
  partition.tell_time();  // Readers need the present time even if no key of the partition expires.
  Result<ChangePage> page = read_changes(node, partition, *query, std::move(*cursor), request.key);
  if (!page) return page.error();
  ++partition.changes.served.pages;
  if (page->reset > ResetCause::start) ++partition.changes.served.resets;
  if (page->reset == ResetCause::trimmed && has_feed) partition.changes.served.too_late_ms = node.now.wall_ms;
  page->time_ms = partition.data().lead().to_real(page->time_ms);
  for (Change& change : page->changes) to_real_times(partition.data(), change.piece);
  Response response = response_of(*page);
  if (node.host.on_changes) node.host.on_changes(partition.data(), response);
  return response;
}

}  // namespace atolldb::region
