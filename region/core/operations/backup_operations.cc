// The handlers of the operations on pieces (docs/internals/backup.md).

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"
#include "crdt/replica/extent_string.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/pieces.h"
#include "crdt/types/registers/register.h"
#include "region/core/operations/checked_write.h"
#include "region/core/operations/dump_step.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/older_readers.h"
#include "region/core/operations/piece_times.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/core/replica/origin.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/request/arguments.h"
#include "region/request/request_backup.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {

// The work of a dump page is measured in rows visited. A page may exceed its limits by one piece, which is a
// string or a bounded part of a collection, because the limits are checked only between two keys.
constexpr size_t kDumpBytesMax = 128U << 10;
constexpr size_t kWorkOfItem = 2, kWorkOfLookUp = 8, kWorkOfString = 1 + kWorkOfItem;
// After this many rows of one key, the walk jumps to the next key.
constexpr size_t kRowsBeforeJump = 4;

// The routing_keys() of programs before format 9 begin with this text. Such programs would write a long key
// into a backup, and then report that backup as damaged.
constexpr BytesView kOlderReader = "atoll:dump:";

constexpr size_t kRowKeyPartitionBytes = sizeof(uint16_t), kCursorHashBytes = sizeof(uint64_t);

// A cursor is the dump_cursor_at() of a key, followed by a position within that key. If
// the query does not select the key, the cursor is only the key's hash, so that it reveals no key name.
struct DumpCursor {
  uint64_t hash = 0;
  std::optional<Key> key;
  Bytes within;
};

Result<DumpCursor> parse_dump_cursor(BytesView bytes, const Placement& placement, PartitionId partition) {
  if (bytes.empty()) return DumpCursor{.hash = placement.first_hash(raw(partition))};
  const Error foreign{Errc::invalid, "the cursor is not from a dump of this partition"};
  if (bytes.size() < kCursorHashBytes) return foreign;
  DumpCursor out{.hash = read_big_endian(bytes.substr(0, kCursorHashBytes))};
  if (placement.partition_of(out.hash) != partition) return foreign;
  if (bytes.size() == kCursorHashBytes) return out;
  const auto parts = split_dump_cursor(bytes);
  if (!parts) return foreign;
  out.key = Key(parts->first);
  out.within = parts->second;
  if (placement.place(*out.key).hash != out.hash) return foreign;
  return out;
}

// Returns DumpPage::updates, which must grow with every update. A floor, the one version vector entry for a
// node's finished incarnations, therefore counts for more than the updates that it has replaced.
uint64_t count_updates(const crdt::DotSet& clock) {
  uint64_t count = 1 + clock.size();
  for (const crdt::DotSet::Entry& entry : clock.entries())
    if (entry.is_floor()) count += uint64_t{entry.actor.start} << 32;
  return count;
}

// Two snapshots get the same id only if the same process takes them of the same partition state.
uint64_t snapshot_id(const NodeState& node, const Partition& partition) {
  Bytes moment;
  for (const uint64_t number :
       {uint64_t{raw(node.self)} << 32 | node.own.random, partition.commits.last_entered(),
        static_cast<uint64_t>(node.now.monotonic.ns)})
    append_big_endian(moment, number);
  return crdt::hash_of(moment, {}).low >> 1 | 1;
}

// In a stretched cluster, each page of a backup waits for a round trip between sites, so pages are larger.
size_t dump_page_factor(const NodeState& node, const DumpQuery& query) {
  constexpr size_t kStretchedFactor = 4;
  const bool is_larger =
      node.topology.is_stretched() && query.at_one_moment && query.page_keys == kDumpKeysMax;
  return is_larger ? kStretchedFactor : 1;
}

size_t dump_work_max(const NodeState& node, const DumpQuery& query) {
  return std::min(dump_page_factor(node, query) * kWorkOfString * query.page_keys, node.host.walked_max);
}

// Returns the rows that a dump has yet to read from the cursor on. A position within a key begins with a
// stage, which is the type of a collection or 0 for extents, and continues with a row id.
std::vector<storage::Batch::Range> rows_behind(const DumpCursor& cursor, PartitionId partition) {
  const Bytes prefix = crdt::key_prefix({partition, cursor.hash}, cursor.key.value_or(Key()));
  if (cursor.within.size() != crdt::kDumpPositionBytes) return {{prefix, crdt::partition_end(partition)}};
  const auto type = cursor.within[0] == 0 ? crdt::Type::extents : static_cast<crdt::Type>(cursor.within[0]);
  crdt::RowName next = crdt::journal_place();
  cursor.within.copy(next.id.data(), next.id.size(), 1);
  if (const crdt::Collection* items = crdt::find_collection(&crdt::Collection::type, type))
    next.tag = items->tag;
  return {{prefix, crdt::items_begin(prefix)}, {crdt::row_key(prefix, next), crdt::partition_end(partition)}};
}

Status check_string_arrived(const crdt::Replica& data, KeyView key) {
  return crdt::may_show_gaps(data) ? crdt::check_appends_arrived({data, key, crdt::KeyState::to_describe})
                                   : ok();
}

// Reads one page of a dump. A key with one row is decoded during the walk; other keys are looked up.
class DumpWalk {
 public:
  DumpWalk(const NodeState& node, Partition& partition, const DumpQuery& query, KeyView reader,
           PartitionSnapshot* frozen = nullptr)
      : node_(node),
        partition_(partition),
        frozen_(frozen),
        data_(frozen != nullptr ? frozen->data() : partition.data()),
        reader_(reader),
        query_(query),
        factor_(dump_page_factor(node, query)),
        work_max_(dump_work_max(node, query)) {}

  Result<Response> read(const DumpCursor& cursor) {
    hash_ = cursor.hash;
    Bytes from = crdt::key_prefix({partition_.id, hash_}, cursor.key.value_or(Key()));
    if (cursor.key) {
      if (!selects(*cursor.key)) return {Errc::invalid, "the cursor is from a dump of other keys"};
      prefix_ = from;
      if (cursor.within.empty())
        look_up_whole(*cursor.key);
      else if (Status read = go_on_with(*cursor.key, cursor.within); !read)
        return read.error();
      from = crdt::key_end(from);
    }
    while (!from.empty() && !has_ended()) from = walk(from);
    if (!placed_) return placed_.error();
    if (!arrived_) return arrived_.error();
    if (lacks_name_)
      return {Errc::unavailable,
              "the name of a long key is missing, and no other replica has supplied it yet"};
    if (has_long_key_ && reader_.starts_with(kOlderReader))
      return {Errc::version,
              "the cluster has keys of more than 480 bytes, which this version of `atoll` cannot read: "
              "upgrade the command"};
    if (!page_.found) page_.number = static_cast<int64_t>(count_updates(partition_.data().clock()));
    return std::move(page_);
  }

 private:
  bool has_ended() const { return !page_.value.empty(); }
  bool is_full() const { return work_ >= work_max_ || bytes_ >= factor_ * kDumpBytesMax; }
  bool selects(KeyView key) const {
    return key.starts_with(query_.prefix) && query_.database.value_or(key.database()) == key.database() &&
           !is_own(key);
  }

  // Returns the row key at which the walk continues, or an empty key at the partition's end.
  Bytes walk(const Bytes& from) {
    // The steps also count erased rows, which visit() never sees.
    storage::Steps steps{work_max_, {}};
    const size_t work_before = work_;
    const auto current = [&](BytesView begin, BytesView end, const crdt::Rows::Visitor& each) {
      partition_.rows().walk(begin, end, each, steps);
    };
    const auto visitor = [this](BytesView key, BytesView row) { return visit(key, row); };
    if (frozen_ != nullptr)
      frozen_->walk_over(current, from, crdt::partition_end(partition_.id), visitor, steps);
    else
      current(from, crdt::partition_end(partition_.id), visitor);
    work_ = std::max(work_, work_before + work_max_ - steps.left);
    if (steps.stopped_at.empty()) {
      take_single_row();
      return std::exchange(jump_to_, {});
    }
    if (single_row_ && !steps.stopped_at.starts_with(prefix_)) take_single_row();
    const uint64_t hash =
        read_big_endian(BytesView(steps.stopped_at).substr(kRowKeyPartitionBytes, kCursorHashBytes));
    if (hash != hash_) append_big_endian(page_.value, hash);
    if (single_row_) look_up_again();
    return steps.stopped_at.starts_with(prefix_) && !prefix_.empty() ? crdt::key_end(prefix_)
                                                                     : steps.stopped_at;
  }

  bool visit(BytesView row_key, BytesView row) {
    const auto parts = crdt::parse_row_key(row_key);
    ensure(parts.has_value(), "the store holds row keys");
    ++work_;
    if (parts->prefix != BytesView(prefix_)) return visit_key(*parts, row);
    if (single_row_) look_up_again();
    if (++rows_of_key_ < kRowsBeforeJump) return !has_ended();
    jump_to_ = crdt::key_end(prefix_);
    return false;
  }

  bool visit_key(const crdt::RowKeyParts& first, BytesView row) {
    take_single_row();
    std::optional<Key> long_key;
    if (crdt::is_of_long_key(first.prefix)) {
      long_key = crdt::find_key(data_.rows(), first.prefix);
      lacks_name_ = lacks_name_ || !long_key;
    }
    const KeyView key = long_key ? KeyView(*long_key) : first.key;
    const bool selected = !lacks_name_ && selects(key) && !is_unmarked_record(partition_.data(), key);
    if (is_full() && (selected || first.place.hash != hash_)) {
      page_.value = first.place.hash != hash_
                        ? Bytes(first.prefix.substr(kRowKeyPartitionBytes, kCursorHashBytes))
                        : dump_cursor_at(node_.topology.placement, key);
      return false;
    }
    prefix_ = first.prefix;
    hash_ = first.place.hash;
    rows_of_key_ = 1;
    work_ += key_weight(key) - 1;
    if (!selected) return true;
    if (placed_) placed_ = check_not_displaced(partition_.data(), key);
    single_row_ = crdt::dump_single_row(data_, first, row);
    if (!single_row_) look_up_whole(key);
    return !has_ended();
  }

  void take_single_row() {
    if (single_row_) add(*std::exchange(single_row_, std::nullopt));
  }
  // Discards `single_row_` and reads the whole key, because the key may have further rows.
  void look_up_again() { look_up_whole(std::exchange(single_row_, std::nullopt)->key); }
  void look_up_whole(KeyView key) {
    work_ += kWorkOfLookUp;
    if (arrived_) arrived_ = check_arrived(key);
    if (!arrived_) return;
    auto dumped = crdt::dump_key(data_, key, {}, form_);
    ensure(dumped.has_value(), "every key has a beginning");
    if (!dumped->next.empty() && frozen_ == nullptr) open_snapshot(key);
    add(key, std::move(*dumped));
  }

  // Rule 84. Missing bytes never reach a snapshot, so the reader begins again once the partition has them.
  Status check_arrived(KeyView key) const {
    Status arrived = check_string_arrived(data_, key);
    if (!arrived && frozen_ != nullptr && check_string_arrived(partition_.data(), key))
      return {Errc::not_found, "the dump's snapshot lacks a change: read the partition again"};
    return arrived;
  }

  // Continues a large key from its snapshot. The page ends with this key, as a page names only one snapshot.
  Status go_on_with(KeyView key, BytesView within) {
    if (frozen_ != nullptr) {
      auto dumped = crdt::dump_key(data_, key, within, form_);
      if (!dumped) return dumped.error();
      add(key, std::move(*dumped));
      return ok();
    }
    DumpSnapshots& snapshots = partition_.rows().snapshots();
    const DumpSnapshots::Snapshot* snapshot = snapshots.resume(prefix_, reader_, node_.now.monotonic);
    if (snapshot == nullptr) {
      if (Status arrived = check_arrived(key); !arrived) return arrived;
      snapshot = &open_snapshot(key);
    }
    name_in_page(*snapshot);
    auto dumped = crdt::dump_key(snapshot->rows.data(), key, within, form_);
    partition_.data().note_passed(snapshot->rows.data().passed());
    if (!dumped || dumped->next.empty()) snapshots.close(prefix_, reader_);
    if (!dumped) return dumped.error();
    add(key, std::move(*dumped));
    work_ = std::max(work_, work_max_);
    return ok();
  }

  const DumpSnapshots::Snapshot& open_snapshot(KeyView key) {
    const uint64_t id = snapshot_id(node_, partition_);
    const DumpSnapshots::Snapshot& snapshot =
        partition_.rows().snapshots().open(partition_.data(), key, reader_, id, node_.now.monotonic);
    name_in_page(snapshot);
    return snapshot;
  }

  void name_in_page(const DumpSnapshots::Snapshot& snapshot) {
    page_.found = true;
    page_.number = static_cast<int64_t>(snapshot.id);
  }

  void add(KeyView key, crdt::DumpedKey&& dumped) {
    for (crdt::Piece& piece : dumped.pieces) add(std::move(piece));
    if (!dumped.next.empty()) page_.value = dump_cursor_at(node_.topology.placement, key) + dumped.next;
  }

  void add(crdt::Piece&& piece) {
    piece.hash = hash_;
    to_real_times(data_, piece);
    has_long_key_ = has_long_key_ || is_long(piece.key);
    if (query_.shows_counters) show_counters(piece);
    work_ += kWorkOfItem * piece.items.size();
    bytes_ += page_.values.emplace_back(encode(piece)).size();
  }

  // Adds the state of the piece's counters. It is read from the current rows, even for a piece of a snapshot.
  void show_counters(crdt::Piece& piece) const {
    const auto is_sum = [](const crdt::PieceItem& item) { return !item.context.empty(); };
    if (std::ranges::none_of(piece.items, is_sum)) return;
    const crdt::KeyState key(partition_.data(), piece.key, crdt::KeyState::to_read);
    const crdt::PieceType& type = crdt::piece_type(static_cast<crdt::Type>(piece.kind));
    for (crdt::PieceItem& item : piece.items) {
      if (!is_sum(item)) continue;
      // The encoding has no bounds of scores, so readers could not tell the winner from its siblings.
      crdt::Row row = type.held(key, type.row_of(item.name));
      if (const crdt::Live* winner = crdt::register_of(row).winner)
        std::erase_if(row.live,
                      [dot = winner->dot](const crdt::Live& l) { return !l.is_total() && l.dot != dot; });
      item.context = encode_counter(row);
    }
  }

  const NodeState& node_;
  Partition& partition_;
  PartitionSnapshot* const frozen_;  // If this is null, the page shows the current rows.
  const crdt::Replica& data_;
  const KeyView reader_;
  const crdt::DumpForm form_ = gets_exact_form(node_, reader_) ? crdt::DumpForm::exact
                               : reads_extents(reader_)        ? crdt::DumpForm::all
                                                               : crdt::DumpForm::whole_strings;
  const DumpQuery& query_;
  const size_t factor_, work_max_;
  Response page_;  // Its `value` is the next cursor, which is set when the page ends.
  size_t work_ = 0, bytes_ = 0;
  Bytes jump_to_;
  Status placed_ = ok(), arrived_ = ok();
  bool lacks_name_ = false, has_long_key_ = false;
  // These fields describe the key that the walk is visiting.
  Bytes prefix_;
  uint64_t hash_ = 0;
  size_t rows_of_key_ = 0;
  std::optional<crdt::Piece> single_row_;  // the key's content, valid only if the key has no further row
};

// Returns whether rows of the partition are missing. A dump would report their keys as deleted.
bool lacks_rows(const NodeState& node, PartitionId partition) {
  const auto first = node.held.missing.lower_bound({partition, 0});
  return first != node.held.missing.end() && first->first.first == partition;
}

// Returns whether conditional writes of an earlier coordinator are not applied yet. After a failover, such a
// write may have been acknowledged although no row has it, so a dump would miss it.
bool has_inherited_writes(const NodeState& node, const Partition& partition) {
  return std::ranges::any_of(partition.conditional.pending(), [&](const auto& write) {
    return write.first.actor != node.actor() || write.second.epoch != write.second.judged;
  });
}

Result<Response> page_at_one_moment(const NodeState& node, Partition& partition, const DumpQuery& query,
                                    const DumpCursor& cursor, KeyView reader) {
  // After this many pages, a snapshot outlives its last page, so that a lost reply does not void them all.
  constexpr uint64_t kManyPages = 1'000;
  if (!node.topology.placement.by_slots)
    return {Errc::invalid, "only a cluster with placement by slots dumps a partition at one moment"};
  if (const Status still = check_is_not_merging(partition); !still) return still.error();
  DumpSnapshots& snapshots = partition.rows().snapshots();
  const Instant now = node.now.monotonic;
  DumpSnapshots::OfPartition* snapshot =
      query.cursor.empty()
          ? &snapshots.open_partition(partition.data(), reader, snapshot_id(node, partition), now)
          : snapshots.resume_partition(reader, now);
  const Error lost{Errc::not_found,
                   "the coordinator does not have the dump's snapshot: read the partition again"};
  if (snapshot == nullptr || !snapshot->rows.advance_to(cursor.hash)) return lost;
  Result<Response> page = DumpWalk(node, partition, query, reader, &snapshot->rows).read(cursor);
  if (snapshot->rows.is_damaged()) return lost;
  if (!page) return page;
  partition.data().note_passed(snapshot->rows.data().passed());
  page->found = true;
  page->number = static_cast<int64_t>(snapshot->id);
  if (++snapshot->pages < kManyPages && page->value.empty()) snapshots.close_partition(reader);
  return page;
}

// Leaves only what a read of the items returns.
void keep_shown_values(crdt::Piece& piece, uint64_t stamp) {
  piece.until_ms = 0;
  piece.has_own_times = piece.is_bitmap = false;
  for (crdt::PieceItem& item : piece.items) {
    item.context.clear();
    item.expiries.clear();
    item.values.resize(std::min<size_t>(1, item.values.size()));
    for (crdt::PieceValue& value : item.values) value.stamp = stamp;
  }
}

}  // namespace

Status check_has_all_keys(const NodeState& node, const Partition& partition) {
  if (lacks_rows(node, partition.id))
    return {Errc::unavailable,
            "rows of this partition are missing, and no other replica has supplied them yet"};
  if (has_inherited_writes(node, partition))
    return {Errc::unavailable, "the partition's new coordinator is still applying earlier writes"};
  return ok();
}

Status check_is_not_merging(const Partition& partition) {
  if (partition.staging.is_merging() || partition.data().is_half_merged())
    return {Errc::unavailable, "this node is merging a sync or a large update of the partition"};
  return ok();
}

namespace {
Response page_of_pieces(const crdt::Replica& data, const Request& request) {
  if (Status checked = crdt::check_key(request.key); !checked) return rejected(checked.error());
  if (Status arrived = check_string_arrived(data, request.key); !arrived) return rejected(arrived.error());
  auto dumped = crdt::dump_key(data, request.key, request.args.empty() ? BytesView() : request.args.front(),
                               crdt::DumpForm::without_losses);
  if (!dumped) return rejected(dumped.error());
  Response page{.value = std::move(dumped->next)};
  for (crdt::Piece& piece : dumped->pieces) {
    if (piece.state != crdt::Piece::State::shown) continue;
    piece.key = Key();
    keep_shown_values(piece, 0);
    if (!arg::StoredTimes::of(request)) to_real_times(data, piece);
    page.values.push_back(encode(piece));
  }
  return page;
}
}  // namespace

Response get_page_of_pieces(crdt::Replica& data, const Request& request) {
  return page_of_pieces(data, request);
}

// The read takes no snapshot away from a dump.
Response read_pieces_of_snapshot(const NodeState& node, Partition& partition, const Request& request) {
  DumpSnapshots& snapshots = partition.rows().snapshots();
  crdt::Replica& data = partition.data();
  const KeyView reader(request.value);
  const Bytes prefix = crdt::key_prefix(data.place_of(request.key), request.key);
  const DumpSnapshots::Snapshot* snapshot =
      request.args.empty() ? nullptr : snapshots.resume(prefix, reader, node.now.monotonic);
  Response page = page_of_pieces(snapshot != nullptr ? snapshot->rows.data() : data, request);
  if (request.args.empty() && !page.value.empty() && !snapshots.is_full())
    snapshot = &snapshots.open(data, request.key, reader, snapshot_id(node, partition), node.now.monotonic);
  if (snapshot == nullptr) return page;
  data.note_passed(snapshot->rows.data().passed());
  page.found = true;
  page.number = static_cast<int64_t>(snapshot->id);
  if (page.value.empty()) snapshots.close(prefix, reader);
  return page;
}

Result<crdt::Mutation> add_items_of_piece(crdt::Replica& data, const Request& request, const Dot& dot,
                                          crdt::Hlc stamp) {
  if (request.args.empty()) return crdt::Mutation{};
  auto piece = decode_piece(request.args.front());
  const auto is_too_late = [](const crdt::PieceItem& item) { return item.until_ms > kExpiryMsMax; };
  if (!piece || (piece->kind != crdt::Piece::Kind::map && piece->kind < crdt::Piece::Kind::stream) ||
      std::ranges::any_of(piece->items, is_too_late))
    return {Errc::invalid, "found other bytes, expected a piece of a hash, a stream or a large string"};
  piece->key = request.key;
  keep_shown_values(*piece, stamp.value);
  if (!arg::StoredTimes::of(request)) to_data_times(data, *piece);
  auto added = crdt::put_back(data, {.piece = std::move(*piece)}, dot, stamp, true);
  if (added && added->count == static_cast<int64_t>(crdt::PutBackResult::other_list))
    return crdt::wrong_type();
  return added;
}

// The page's last key may add a whole piece, of up to twice the page's size.
storage::ScanStep step_of_dump(const NodeState& node, PartitionId partition, const Request& request) {
  const auto query = dump_query_of(request);
  if (!query) return {};
  const auto cursor = parse_dump_cursor(query->cursor, node.topology.placement, partition);
  if (!cursor) return {};
  const bool is_short = query->page_keys < kDumpKeysMax && cursor->within.empty();
  return {rows_behind(*cursor, partition),
          dump_work_max(node, *query) + (is_short ? 0 : crdt::kPieceItemsMax),
          (dump_page_factor(node, *query) + 2) * kDumpBytesMax};
}

Result<Response> dump_page(const NodeState& node, Partition& partition, const Request& request) {
  if (arg::DatabasePlusOne::of(request) == kAsksForExactForm && gets_exact_form(node, request.key))
    return Response();
  const auto query = dump_query_of(request);
  if (!query) return query.error();
  const auto cursor = parse_dump_cursor(query->cursor, node.topology.placement, partition.id);
  if (!cursor) return cursor.error();
  if (const Status whole = check_has_all_keys(node, partition); !whole) return whole.error();
  if (query->at_one_moment) return page_at_one_moment(node, partition, *query, *cursor, request.key);
  return DumpWalk(node, partition, *query, request.key).read(*cursor);
}

Result<crdt::Mutation> put_back_piece(const NodeState& node, Partition& partition, const Request& request,
                                      const Dot& dot, crdt::Hlc stamp) {
  auto put = put_back_of(request);
  if (!put) return put.error();
  to_data_times(partition.data(), put->piece);
  partition.data().set_origin(origin_of(node));
  return crdt::put_back(partition.data(), std::move(*put), dot, stamp, true);
}

}  // namespace atolldb::region
