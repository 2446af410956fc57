#pragma once
// Applies patches to the earlier versions of a key (docs/internals/formats/backup.md). The items of every
// version ascend by row id, so a merge holds only one line of each version, whatever the size of the key.

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "tools/atoll/transfer/files/backup_file.h"

namespace atolldb::tools::backup {

// Orders row ids by their unsigned bytes, as the store does.
struct RowOrder {
  bool operator()(const crdt::RowId& a, const crdt::RowId& b) const {
    return BytesView(a.data(), a.size()) < BytesView(b.data(), b.size());
  }
};

inline size_t item_bytes(const crdt::PieceItem& item) {
  return item.name.size() + item.context.size() + value_bytes(item) +
         item.values.size() * sizeof(crdt::PieceValue) + item.expiries.size() * sizeof(crdt::PieceExpiry);
}

// The items of lines by their row ids. A removed item has no content.
using ItemChanges = std::map<crdt::RowId, std::optional<crdt::PieceItem>, RowOrder>;

// Moves the line's items and removals into `items`. The rest of the line is its *head*. A head that is not
// shown stands for patches that have only added hidden pieces.
void move_items(Line& line, ItemChanges& items);

// Makes `head` the head of the key after a later change, of which `later` is the head. Returns whether the
// earlier items survive, which they do not if the key was replaced, had another type or had expired.
bool advance_head(Line& head, const Line& later);

// Returns the item's row id if the hidden piece may be a sibling of one of the shown items of `head`. A patch
// of that item replaces the sibling.
std::optional<crdt::RowId> item_in_front(const Line& head, const crdt::Piece& hidden);

// Cuts the items of one key into lines of the size that a dump yields.
class LineCutter {
 public:
  LineCutter(const Line& head, const LineVisitor& visit) : head_(head), line_(head), visit_(visit) {}

  Status add(const crdt::RowId& id, std::optional<crdt::PieceItem>&& item);
  // The hidden pieces follow all items.
  Status add_hidden(crdt::Piece&& piece);
  // Visits the last line, which is a deletion if the key is neither a patch nor has any item.
  Status finish();

 private:
  Status release(Line&& next);

  const Line& head_;
  Line line_;
  const LineVisitor& visit_;
  size_t items_ = 0, bytes_ = 0;
};

// Visits the merged lines of the key at which all cursors stand. The oldest version comes first. If no
// earlier version can exist (`are_all`), the result has neither patches nor deletions.
Status merge_versions(const std::vector<LineCursor*>& cursors, bool are_all, const LineVisitor& visit);

}  // namespace atolldb::tools::backup
