#include "region/core/state/kept_rows.h"

#include <algorithm>
#include <optional>

#include "crdt/base/big_endian.h"
#include "crdt/base/own_keys.h"
#include "crdt/replica/pieces.h"
#include "crdt/rows/extent_ids.h"
#include "region/core/formats/moved_key.h"
#include "region/request/versioned.h"

namespace atolldb::region {
namespace {

constexpr BytesView kKeptRepairsKey = "x";
// A meta key has no room for the longest row key. The beginning of a prefix has the key's hash and length, so
// it identifies the key.
constexpr size_t kKeptPrefixBytesMax = 400;
constexpr size_t kKeptErasedAtOnceMax = 2'000, kKeptPageKeysMax = 1'000, kKeptPageBytesMax = 256U << 10;

struct StoredRepairs {
  std::vector<KeptRepair> repairs;
  std::vector<uint32_t> ended;
  uint32_t last_number = 0;
  void fields(auto& io) { io(repairs, ended, last_number); }
};

// The meta keys of a repair's copies begin with these bytes.
Bytes kept_begin_of(uint32_t number) {
  Bytes key(kKeptRepairsKey);
  append_big_endian(key, number, sizeof number);
  return key;
}

// The entry with this meta key holds the key's name. The key's rows follow, each under its tag and id.
Bytes kept_place_of(uint32_t number, BytesView prefix) {
  return kept_begin_of(number).append(prefix.substr(0, kKeptPrefixBytesMax));
}

// Finds what one batch of changes removes from one key, and adds that to the key's copy.
class KeyCopy {
 public:
  KeyCopy(storage::Store& store, uint32_t number, BytesView prefix)
      : store_(store), prefix_(prefix), place_(kept_place_of(number, prefix)) {}

  const Bytes& prefix() const { return prefix_; }

  // The changes must come in the order of their rows.
  void note_change(const crdt::RowName& name, const std::optional<Bytes>& bytes) {
    if (crdt::type_of(name.tag) == crdt::Type::none) return;
    crdt::Row old = stored(name);
    const crdt::Row next = bytes ? crdt::decode_stored(name, *bytes) : crdt::Row();
    const auto stays = [&next](const crdt::Live& value) {
      const auto continues = [&](const crdt::Live& other) {
        return crdt::are_of_one_family(value, other) && !crdt::is_stub(other);
      };
      return crdt::find_like(next.live, value) != nullptr || std::ranges::any_of(next.live, continues);
    };
    if (std::ranges::all_of(old.live, stays)) {
      if (old.timers != next.timers) keep_timers();
      return;
    }
    keep_timers();
    if (!crdt::is_item(name.tag))
      keep_value();
    else if (name.tag != crdt::RowTag::extent || !copy_of(crdt::string_row()).live.empty())
      keep(name, std::move(old));
  }

  // Returns whether the batch has gained a value.
  bool store(storage::Batch& batch) {
    const KeyView in_prefix = crdt::key_in(prefix_);
    Bytes name(in_prefix.bytes());
    if (copies_.empty()) return false;
    if (crdt::is_of_long_key(prefix_) && store_.get(crdt::name_place(prefix_), name) != storage::Found::yes)
      return false;
    if (is_own({name, in_prefix.database()})) return false;
    batch.meta.push_back({place_, std::move(name)});
    for (const auto& [row_name, row] : copies_)
      if (!row.empty()) batch.meta.push_back({crdt::row_key(place_, row_name), crdt::encode(row, row_name)});
    return true;
  }

 private:
  crdt::Row stored(const crdt::RowName& name) const {
    Bytes bytes;
    const bool is_stored = store_.get(crdt::row_key(prefix_, name), bytes) == storage::Found::yes;
    return is_stored ? crdt::decode_stored(name, bytes) : crdt::Row();
  }

  crdt::Row& copy_of(const crdt::RowName& name) {
    const auto [at, is_new] = copies_.try_emplace(name);
    if (Bytes bytes; is_new && store_.get_meta(crdt::row_key(place_, name), bytes) == storage::Found::yes)
      at->second = crdt::decode_stored(name, bytes);
    return at->second;
  }

  // The TTL of a collection is in the timers of its string row, which may go before the items do.
  void keep_timers() {
    if (std::exchange(has_kept_timers_, true)) return;
    for (crdt::Timer& timer : stored(crdt::string_row()).timers) {
      std::vector<crdt::Timer>& timers = copy_of(crdt::string_row()).timers;
      if (crdt::find(timers, timer.dot) == nullptr) crdt::insert_sorted(timers, std::move(timer));
    }
  }

  // A counter is the sum of several rows, which therefore are copied together, and only once.
  void keep_value() {
    if (std::exchange(has_kept_value_, true)) return;
    bool had_totals = false;
    const auto find_any = [&had_totals](BytesView, BytesView) { return !(had_totals = true); };
    store_.walk_meta(crdt::tag_begin(place_, crdt::RowTag::total), crdt::tag_end(place_, crdt::RowTag::total),
                     std::cref(find_any));
    std::vector<std::pair<crdt::RowName, crdt::Row>> totals;
    const auto take = [&totals](BytesView row_key, BytesView bytes) {
      const crdt::RowName name = crdt::name_in(row_key);
      if (crdt::holds_live(bytes)) totals.emplace_back(name, crdt::decode_stored(name, bytes));
      return true;
    };
    store_.walk(crdt::tag_begin(prefix_, crdt::RowTag::total), crdt::tag_end(prefix_, crdt::RowTag::total),
                std::cref(take));
    if (had_totals || (!totals.empty() && !copy_of(crdt::string_row()).live.empty())) return;
    keep(crdt::string_row(), stored(crdt::string_row()));
    for (auto& [name, row] : totals) keep(name, std::move(row));
  }

  // If the row has lost values before, the later values become their siblings, as far as a row can hold them.
  void keep(const crdt::RowName& name, crdt::Row&& row) {
    crdt::Row& copy = copy_of(name);
    if (copy.live.empty()) {
      copy.live = std::move(row.live);
      copy.subject = std::move(row.subject);
      copy.baseline = std::move(row.baseline);
      copy.baselines = std::move(row.baselines);
      return;
    }
    const auto has_total = [](const crdt::Row& one) {
      return std::ranges::any_of(one.live, &crdt::Live::is_total);
    };
    if (name.tag == crdt::RowTag::extent || has_total(copy) || has_total(row)) return;
    size_t bytes = 0;
    for (const crdt::Live& value : copy.live) bytes += value.value.size();
    for (crdt::Live& value : row.live) {
      bytes += value.value.size();
      if (copy.live.size() >= crdt::kSiblingsMax || bytes > crdt::kSiblingsBytesMax) return;
      if (crdt::find_like(copy.live, value) == nullptr) crdt::insert_sorted(copy.live, std::move(value));
    }
  }

  storage::Store& store_;
  const Bytes prefix_, place_;
  std::map<crdt::RowName, crdt::Row> copies_;
  bool has_kept_timers_ = false, has_kept_value_ = false;
};

// Shows the copy of one key as the only rows of a replica, so that a dump can read it.
class CopiedRows final : public crdt::Rows {
 public:
  CopiedRows(storage::Store& store, Bytes prefix, BytesView place)
      : store_(store), prefix_(std::move(prefix)), place_(place) {}

  bool is_damaged() const { return is_damaged_; }

  bool get(BytesView row_key, Bytes& row) override {
    if (!row_key.starts_with(prefix_)) return false;
    const storage::Found found = store_.get_meta(meta_key_of(row_key), row);
    is_damaged_ = is_damaged_ || found == storage::Found::damaged;
    return found == storage::Found::yes;
  }
  void put(BytesView /*row_key*/, Bytes&& /*row*/, bool /*is_new*/) override { refuse_change(); }
  void erase(BytesView /*row_key*/) override { refuse_change(); }

  void walk(BytesView from, BytesView to, const Visitor& visit) override {
    const Bytes first = prefix_ + '\0', end = crdt::key_end(prefix_);
    from = std::max(from, BytesView(first));
    to = std::min(to, BytesView(end));
    const auto translate = [&](BytesView key, BytesView row) {
      return visit(Bytes(prefix_).append(key.substr(place_.size())), row);
    };
    if (from < to && !store_.walk_meta(meta_key_of(from), meta_key_of(to), std::cref(translate)))
      is_damaged_ = true;
  }

  // Meta entries can only be walked forwards.
  void walk_back(BytesView from, BytesView to, const Visitor& visit) override {
    std::vector<Bytes> row_keys;
    walk(from, to, [&row_keys](BytesView row_key, BytesView) {
      row_keys.emplace_back(row_key);
      return true;
    });
    for (Bytes row; !row_keys.empty(); row_keys.pop_back())
      if (get(row_keys.back(), row) && !visit(row_keys.back(), row)) return;
  }

 private:
  static void refuse_change() { ensure(false, "the copy of a key is only read"); }
  Bytes meta_key_of(BytesView row_key) const { return Bytes(place_).append(row_key.substr(prefix_.size())); }

  storage::Store& store_;
  const Bytes prefix_, place_;
  bool is_damaged_ = false;
};

Error damaged_copy() { return {Errc::corrupt, "a copy of moved data is damaged on this node's disk"}; }

// `place` is the result of kept_place_of(), and `name` is the value of that entry.
Result<crdt::DumpedKey> dump_copy(storage::Store& store, BytesView place, BytesView name, BytesView position,
                                  const Placement& placement, uint64_t now_ms) {
  const BytesView head = place.substr(kKeptRepairsKey.size() + sizeof(KeptRepair::number));
  const PartitionId partition = crdt::partition_of(head);
  const KeyView key(name, static_cast<uint8_t>(static_cast<uint8_t>(head[storage::kKeyHeadBytes]) >> 4));
  const KeyPlace key_place = placement.place_stored(partition, key);
  Bytes prefix = crdt::key_prefix(key_place, key);
  if (!prefix.starts_with(head)) return damaged_copy();
  CopiedRows rows(store, std::move(prefix), place);
  crdt::Replica copy(partition, placement, rows);
  copy.read_time().note_dated();
  copy.set_time(now_ms);
  auto dumped = crdt::dump_key(copy, key, position, crdt::DumpForm::exact_without_losses);
  if (rows.is_damaged()) return damaged_copy();
  if (dumped)
    for (crdt::Piece& piece : dumped->pieces) piece.hash = key_place.hash;
  return dumped;
}

bool is_copy_superseded(storage::Store& store, BytesView place, const SupersededCopies& superseded) {
  const size_t partition =
      raw(crdt::partition_of(place.substr(kKeptRepairsKey.size() + sizeof(KeptRepair::number))));
  if (partition >= superseded.dots.size() || superseded.dots[partition].empty()) return false;
  const auto is_seen = [&](const crdt::Live& value) {
    return superseded.dots[partition].contains(value.dot);
  };
  bool are_all_seen = true;
  const auto check = [&](BytesView key, BytesView row) {
    return are_all_seen = std::ranges::all_of(crdt::decode_stored(crdt::name_in(key), row).live, is_seen);
  };
  return store.walk_meta(Bytes(place) + '\0', crdt::key_end(place), std::cref(check)) && are_all_seen;
}

size_t bytes_of_pieces(const std::vector<crdt::Piece>& pieces) {
  size_t bytes = 0;
  for (const crdt::Piece& piece : pieces) {
    bytes += piece.key.size();
    for (const crdt::PieceItem& item : piece.items) {
      bytes += sizeof item + item.name.size();
      for (const crdt::PieceValue& value : item.values) bytes += value.value.size();
    }
  }
  return bytes;
}

}  // namespace

Status KeptRows::restore() {
  Bytes bytes;
  if (store_.get_meta(kKeptRepairsKey, bytes) != storage::Found::yes) return ok();
  auto stored = decode_versioned<StoredRepairs>(KeptRepair::kVersion, bytes, "the list of repairs");
  if (!stored) return stored.error();
  for (const KeptRepair& repair : stored->repairs) repairs_[repair.origin] = {repair};
  ended_ = std::move(stored->ended);
  last_number_ = stored->last_number;
  return ok();
}

void KeptRows::note_repair(RegionId origin, uint64_t move_ms) {
  const auto [at, is_new] = repairs_.try_emplace(origin);
  KeptRepair& repair = at->second.stored;
  if (is_new) repair = {origin, ++last_number_};
  has_news_ = has_news_ || is_new || move_ms > repair.latest_move_ms;
  repair.latest_move_ms = std::max(repair.latest_move_ms, move_ms);
  at->second.since_ms = 0;
}

void KeptRows::note_sync(RegionId origin, PartitionId partition, SyncPath path, const crdt::DotSet& before) {
  note_repair(origin);
  KeptRepair& repair = repairs_.at(origin).stored;
  if (path <= repair.path_of(partition)) return;
  repair.paths.resize(std::max<size_t>(repair.paths.size(), raw(partition) + 1));
  repair.clocks_before.resize(repair.paths.size());
  if (repair.path_of(partition) == SyncPath::none) repair.clocks_before[raw(partition)] = before;
  repair.paths[raw(partition)] = static_cast<char>(path);
  has_news_ = true;
}

void KeptRows::forget_clocks(PartitionId partition, storage::Batch& batch) {
  for (auto& [origin, repair] : repairs_) {
    std::vector<crdt::DotSet>& clocks = repair.stored.clocks_before;
    if (raw(partition) >= clocks.size() || clocks[raw(partition)].empty()) continue;
    clocks[raw(partition)].clear();
    has_news_ = true;
  }
  if (!has_news_) return;
  // One batch may erase many partitions, and needs only the last list.
  std::erase_if(batch.meta, [](const auto& entry) { return entry.key == kKeptRepairsKey; });
  save_repairs(batch);
}

void KeptRows::date_repairs(uint64_t now_ms) {
  for (auto& [origin, repair] : repairs_)
    if (repair.since_ms == 0) repair.since_ms = now_ms;
}

void KeptRows::end_repair(RegionId origin) {
  const auto ended = repairs_.extract(origin);
  if (!ended) return;
  if (ended.mapped().stored.has_rows) ended_.push_back(ended.mapped().stored.number);
  has_news_ = true;
}

void KeptRows::save_repairs(storage::Batch& batch) {
  if (!std::exchange(has_news_, false)) return;
  StoredRepairs stored{{}, ended_, last_number_};
  for (const auto& [origin, repair] : repairs_) stored.repairs.push_back(repair.stored);
  batch.meta.push_back({Bytes(kKeptRepairsKey), encode_versioned(KeptRepair::kVersion, stored)});
}

void KeptRows::unwatch_if(PartitionId partition, const std::function<bool(uint64_t)>& selects) {
  for (auto at = watched_.lower_bound({partition, 0}); at != watched_.end() && at->first.first == partition;)
    at = selects(at->first.second) ? watched_.erase(at) : std::next(at);
}

bool KeptRows::is_watched(BytesView row_key, RegionId origin) const {
  const auto has_origin = [&](uint64_t hash) {
    const auto at = watched_.find({crdt::partition_of(row_key), hash});
    return at != watched_.end() && at->second.contains(origin);
  };
  return has_origin(MovedKey::kAnyHash) || has_origin(read_big_endian(row_key.substr(2, sizeof(uint64_t))));
}

void KeptRows::save_for(KeptRepair& repair, const crdt::ChangedRows& changes, storage::Batch& batch) {
  std::optional<KeyCopy> key;
  const auto end_key = [&] {
    if (key && key->store(batch) && !std::exchange(repair.has_rows, true)) has_news_ = true;
  };
  for (const auto& [row_key, change] : changes) {
    const std::optional<crdt::RowKeyParts> row = crdt::parse_row_key(row_key);
    if (!row || change.is_new || !is_watched(row_key, repair.origin)) continue;
    if (!key || key->prefix() != row->prefix) {
      end_key();
      key.emplace(store_, repair.number, row->prefix);
    }
    key->note_change(row->name, change.value);
  }
  end_key();
}

void KeptRows::save(const crdt::ChangedRows& changes, storage::Batch& batch) {
  for (auto& [origin, repair] : repairs_) save_for(repair.stored, changes, batch);
  save_repairs(batch);
}

void KeptRows::tidy(storage::Batch& batch) {
  if (!ended_.empty()) {
    const Bytes from = erased_until_.empty() ? kept_begin_of(ended_.front()) : erased_until_;
    size_t erased = 0;
    const auto erase = [&](BytesView key, BytesView) {
      batch.meta.push_back({erased_until_ = key, std::nullopt});
      return ++erased < kKeptErasedAtOnceMax;
    };
    store_.walk_meta(from, kept_begin_of(ended_.front() + 1), std::cref(erase));
    if (erased < kKeptErasedAtOnceMax) {
      ended_.erase(ended_.begin());
      erased_until_.clear();
      has_news_ = true;
    }
  }
  save_repairs(batch);
}

// A cursor is the place of a key's copy, and then the position of the dump within that key.
Result<KeptRows::Page> KeptRows::read(const KeptRepair& repair, BytesView cursor,
                                      const SupersededCopies& superseded, const Placement& placement,
                                      uint64_t now_ms) const {
  const size_t place_bytes = cursor.size() - std::min(cursor.size(), crdt::kDumpPositionBytes);
  const Bytes begin = kept_begin_of(repair.number), end = kept_begin_of(repair.number + 1);
  Bytes from = cursor.empty() ? begin : Bytes(cursor.substr(0, place_bytes));
  Bytes position(cursor.substr(place_bytes));
  Page page;
  const Error lost_place{Errc::invalid, "the cursor names no copy of moved data on this node"};
  if (!from.starts_with(begin)) return lost_place;
  for (size_t keys = 0, bytes = 0;; ++keys) {
    Bytes place, name;
    const auto take = [&](BytesView key, BytesView value) {
      place = key;
      name = value;
      return false;
    };
    if (!store_.walk_meta(from, end, std::cref(take))) return damaged_copy();
    if (!position.empty() && place != from) return lost_place;
    if (place.empty()) return page;
    if (keys == kKeptPageKeysMax || bytes >= kKeptPageBytesMax) {
      page.next = place + Bytes(crdt::kDumpPositionBytes, '\0');
      return page;
    }
    from = crdt::key_end(place);
    if (position.find_first_not_of('\0') == Bytes::npos && is_copy_superseded(store_, place, superseded)) {
      position.clear();
      continue;
    }
    auto dumped = dump_copy(store_, place, name, std::exchange(position, {}), placement, now_ms);
    if (!dumped) return dumped.error();
    bytes += bytes_of_pieces(dumped->pieces);
    std::ranges::move(dumped->pieces, std::back_inserter(page.pieces));
    if (!dumped->next.empty()) {
      page.next = place + dumped->next;
      return page;
    }
  }
}

}  // namespace atolldb::region
