#include "tools/atoll/transfer/files/patches.h"

#include <algorithm>
#include <span>

#include "region/request/request_backup.h"
#include "region/services/feed/changes.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kCutAfterBytes = 256U << 10;

// Reads the shown items that one file has for a key, and sets the hidden pieces aside.
class KeyVersion {
 public:
  KeyVersion(LineCursor& cursor, bool has_base)
      : cursor_(&cursor), drops_strings_(has_base && cursor.is_patch()) {}

  // Reads lines until it has an item, or the key ends.
  Status fill() {
    while (items_.empty() && more_) {
      auto line = cursor_->read();
      if (!line) return line.error();
      more_ = line->more;
      if (!line->is_shown()) {
        if (Status kept = set_aside(std::move(*line)); !kept) return kept;
        continue;
      }
      move_items(*line, items_);
      head_ = std::move(*line);
    }
    return ok();
  }
  const Line& head() const { return head_; }
  const crdt::RowId* next_id() const { return items_.empty() ? nullptr : &items_.begin()->first; }

  // Replaces `item` if this version mentions the id.
  Status take(const crdt::RowId& id, std::optional<crdt::PieceItem>& item) {
    if (items_.empty() || *next_id() != id) return ok();
    if (head_.patch) replaced_.push_back(id);
    item = std::move(items_.extract(items_.begin()).mapped());
    if (Status filled = fill(); !filled) return filled;
    if (items_.empty() || RowOrder()(id, *next_id())) return ok();
    return cursor_->file().damage("the items of the key " + key_text(head_.piece.key) + " are out of order");
  }

  bool has_replaced(const crdt::RowId& id) const {
    return std::ranges::binary_search(replaced_, id, RowOrder());
  }
  Spool& hidden() { return hidden_; }

 private:
  Status set_aside(Line&& line) {
    const bool stays = line.is_restorable() && !(drops_strings_ && line.piece.is_string());
    Status added = stays ? hidden_.add(region::encode(line.piece)) : ok();
    line.piece.items.clear();
    if (line.patch && head_.deleted) head_ = std::move(line);
    return added;
  }

  LineCursor* cursor_;
  // A page file can begin within the report of a string. Its base is newer, and has all siblings.
  bool drops_strings_;
  Spool hidden_;
  std::vector<crdt::RowId> replaced_;  // A patch has named these items. They are in row order.
  Line head_{.deleted = true};
  ItemChanges items_;
  bool more_ = true;
};

std::optional<crdt::RowId> lowest_id(const std::vector<KeyVersion>& versions) {
  std::optional<crdt::RowId> lowest;
  for (const KeyVersion& version : versions)
    if (const crdt::RowId* id = version.next_id(); id != nullptr && (!lowest || RowOrder()(*id, *lowest)))
      lowest = *id;
  return lowest;
}

Status add_hidden_pieces(std::span<KeyVersion> versions, const Line& head, LineCutter& cutter) {
  for (; !versions.empty(); versions = versions.subspan(1)) {
    Status drained = versions.front().hidden().drain([&](BytesView bytes) -> Status {
      auto piece = region::decode_piece(bytes);
      if (!piece) return piece.error();
      if (const std::optional<crdt::RowId> id = item_in_front(head, *piece))
        for (const KeyVersion& later : versions.subspan(1))
          if (later.has_replaced(*id)) return ok();
      return cutter.add_hidden(std::move(*piece));
    });
    if (!drained) return drained;
  }
  return ok();
}

void expire_with_key(crdt::PieceItem& item, uint64_t until_ms) {
  for (crdt::PieceExpiry& one : item.expiries) one.key_ms = until_ms;
}

}  // namespace

std::optional<crdt::RowId> item_in_front(const Line& head, const crdt::Piece& hidden) {
  if (hidden.is_string() || hidden.kind != head.piece.kind || hidden.items.size() != 1) return std::nullopt;
  return region::row_id_of(hidden.kind, hidden.items.front().name);
}

void move_items(Line& line, ItemChanges& items) {
  if (line.patch)
    for (const crdt::RowId& id : std::exchange(line.patch->removed, {})) items[id].reset();
  for (crdt::PieceItem& item : std::exchange(line.piece.items, {})) {
    const crdt::RowId id = region::row_id_of(line.piece.kind, item.name);
    items[id] = std::move(item);
  }
}

bool advance_head(Line& head, const Line& later) {
  if (!later.is_shown()) return true;
  if (later.patch && !head.is_shown()) {
    head = later;
    return true;
  }
  if (later.patch && !head.deleted && head.piece.kind == later.piece.kind &&
      !is_past(head.piece.until_ms, later.patch->read_ms)) {
    head.piece.until_ms = later.piece.until_ms;
    head.piece.is_bitmap = later.is_uniform ? later.piece.is_bitmap : head.piece.is_bitmap;
    head.is_uniform |= later.is_uniform;
    return true;
  }
  head = later;
  head.patch.reset();
  return false;
}

Status LineCutter::add(const crdt::RowId& id, std::optional<crdt::PieceItem>&& item) {
  if (!item && !head_.patch) return ok();
  if (items_ == crdt::kPieceItemsMax || bytes_ >= kCutAfterBytes) {
    items_ = bytes_ = 0;
    if (Status visited = release(Line(head_)); !visited) return visited;
  }
  ++items_;
  if (item) {
    if (head_.is_uniform) expire_with_key(*item, head_.piece.until_ms);
    bytes_ += item_bytes(*item);
    line_.piece.items.push_back(std::move(*item));
  } else if (line_.patch) {
    line_.patch->removed.push_back(id);
  }
  return ok();
}

Status LineCutter::release(Line&& next) {
  Line line = std::exchange(line_, std::move(next));
  line.more = true;
  return line.piece.items.empty() && !(line.patch && line.is_shown()) ? ok() : visit_(std::move(line));
}

Status LineCutter::add_hidden(crdt::Piece&& piece) {
  if (head_.deleted || (head_.is_uniform && piece.is_string())) return ok();
  if (head_.is_uniform && item_in_front(head_, piece)) piece.until_ms = head_.piece.until_ms;
  ++items_;
  return release({.piece = std::move(piece), .patch = head_.patch});
}

Status LineCutter::finish() {
  line_.more = false;
  line_.deleted = items_ == 0 && !line_.patch;
  if (line_.deleted) line_.piece.until_ms = 0;
  return visit_(std::move(line_));
}

Status merge_versions(const std::vector<LineCursor*>& cursors, bool are_all, const LineVisitor& visit) {
  std::vector<KeyVersion> versions;
  Line head;
  for (LineCursor* const cursor : cursors) {
    KeyVersion version(*cursor, are_all);
    if (Status filled = version.fill(); !filled) return filled;
    if (versions.empty())
      head = version.head();
    else if (!advance_head(head, version.head()))
      versions.clear();
    versions.push_back(std::move(version));
  }
  if (are_all && !head.is_shown()) return ok();
  if (are_all) head.patch.reset();
  const LineVisitor emit = [&](Line&& line) {
    return are_all && line.deleted ? ok() : visit(std::move(line));
  };
  LineCutter cutter(head, emit);
  while (const std::optional<crdt::RowId> id = lowest_id(versions)) {
    std::optional<crdt::PieceItem> item;
    for (KeyVersion& version : versions)
      if (Status taken = version.take(*id, item); !taken) return taken;
    if (Status added = cutter.add(*id, std::move(item)); !added) return added;
  }
  const Status added = add_hidden_pieces(versions, head, cutter);
  return added ? cutter.finish() : added;
}

}  // namespace atolldb::tools::backup
