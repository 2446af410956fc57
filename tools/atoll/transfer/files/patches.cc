#include "tools/atoll/transfer/files/patches.h"

#include "region/services/feed/changes.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kCutAfterBytes = 256U << 10;

// Reads the shown items that one file has for a key.
class KeyVersion {
 public:
  explicit KeyVersion(LineCursor& cursor) : cursor_(&cursor) {}

  // Reads lines until it has an item, or the key ends.
  Status fill() {
    while (items_.empty() && more_) {
      auto line = cursor_->read();
      if (!line) return line.error();
      more_ = line->more;
      if (!line->is_shown()) continue;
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
    item = std::move(items_.extract(items_.begin()).mapped());
    if (Status filled = fill(); !filled) return filled;
    if (items_.empty() || RowOrder()(id, *next_id())) return ok();
    return cursor_->file().damage("the items of the key " + key_text(head_.piece.key) + " are out of order");
  }

 private:
  LineCursor* cursor_;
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

}  // namespace

void move_items(Line& line, ItemChanges& items) {
  if (line.patch)
    for (const crdt::RowId& id : std::exchange(line.patch->removed, {})) items[id].reset();
  for (crdt::PieceItem& item : std::exchange(line.piece.items, {})) {
    const crdt::RowId id = region::row_id_of(line.piece.kind, item.name);
    items[id] = std::move(item);
  }
}

bool advance_head(Line& head, const Line& later) {
  if (later.patch && !head.deleted && head.piece.kind == later.piece.kind &&
      !is_past(head.piece.until_ms, later.patch->read_ms)) {
    head.piece.until_ms = later.piece.until_ms;
    return true;
  }
  head = later;
  head.patch.reset();
  return false;
}

Status LineCutter::add(const crdt::RowId& id, std::optional<crdt::PieceItem>&& item) {
  if (!item && !head_.patch) return ok();
  if (items_ == crdt::kPieceItemsMax || bytes_ >= kCutAfterBytes) {
    line_.more = true;
    items_ = bytes_ = 0;
    if (Status visited = visit_(std::exchange(line_, head_)); !visited) return visited;
  }
  ++items_;
  if (item) {
    bytes_ += item_bytes(*item);
    line_.piece.items.push_back(std::move(*item));
  } else if (line_.patch) {
    line_.patch->removed.push_back(id);
  }
  return ok();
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
    KeyVersion version(*cursor);
    if (Status filled = version.fill(); !filled) return filled;
    if (versions.empty())
      head = version.head();
    else if (!advance_head(head, version.head()))
      versions.clear();
    versions.push_back(std::move(version));
  }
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
  return cutter.finish();
}

}  // namespace atolldb::tools::backup
