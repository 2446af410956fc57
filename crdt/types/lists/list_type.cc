// Implements the interfaces of crdt/replica/data_type.h and piece_type.h for lists. The common rules merge
// the rows of lists completely.
//
// A superseded write journals nothing. Its client was told that the outcome is unknown, and may have pushed
// the item again.
#include <algorithm>

#include "crdt/replica/journal.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/replica.h"
#include "crdt/types/lists/hidden_versions.h"
#include "crdt/types/lists/list_rows.h"
#include "crdt/types/registers/register_conflicts.h"
#include "crdt/types/registers/register_pieces.h"

namespace atolldb::crdt::lists {

namespace {

class ListType final : public PlacedItems {
 public:
  constexpr ListType() : PlacedItems(RowTag::item) {}

  // -- Writing

  Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                  std::vector<Part>& journal) const override {
    return remove_item(key, name, row, dot, journal);
  }

  // -- Reading

  void inspect(Row&& row, size_t items_max, Inspection& out) const override {
    ++out.element_count;
    if (out.elements.size() >= items_max) return;
    std::vector<Dot> dots;
    dots.reserve(row.live.size());
    for (const Live& l : row.live) dots.push_back(l.dot);
    out.elements.emplace_back(register_of(row).winner->value, std::move(dots));
  }

  // -- Conflicts

  bool in_conflict(const Row& item) const override {
    return std::ranges::any_of(item.live, [&](const Live& l) { return l.value != item.live.front().value; });
  }

  std::vector<Conflict> list_conflicts(const Row& item) const override {
    std::vector<Conflict> out;
    const Register shown = register_of(item);
    for (const Live& l : item.live)
      if (l.value != shown.winner->value) add_open_conflict(shown, record(item, l), out);
    return out;
  }

  bool may_have_version_conflicts(const KeyState& key) const override { return may_have_losing_version(key); }
  std::vector<Conflict> version_conflicts(const KeyState& key) const override { return losing_versions(key); }
  void journal_version_conflicts(const KeyState& key, const Dot& dot,
                                 std::vector<Part>& journal) const override {
    journal_losing_versions(key, dot, journal);
  }

  void describe_lost(JournalRecord&& record, Conflict& conflict) const override {
    PlacedItems::describe_lost(std::move(record), conflict);
    if (names_version(conflict.field)) conflict.what = Hidden::list;
  }

  // An item that has been removed comes back at its old place. It leaves a version that is not shown, because
  // it would otherwise be hidden, or hide the list.
  Result<Mutation> write_back(Replica& replica, const WriteBack& request) const override {
    const KeyState key(replica, request.key, KeyState::to_read);
    if (key.is_other_than(Type::list)) return wrong_type();
    if (names_version(request.conflict.field)) return write_back_version(key, request);
    RowName name = row_of(request.conflict);
    if (request.conflict.lost && is_of_other_version(key, name))
      name.id = list_id(list_position(name.id), NodeNumber{});
    const Row row = key.get(name).value_or(Row());
    std::vector<Part> unseen;
    if (const Register shown = register_of(row); !shown.empty() && !has_seen_winner(request, shown))
      unseen.push_back(journal_part(request.dot, record(row, *shown.winner)));
    Mutation out{overwrite_item(key, {request.key, request.dot, request.hlc}, name, request.conflict.value)};
    finish_write_back(key, request, std::move(unseen), out);
    if (key.type() == Type::none) out.until_ms = request.conflict.until_ms;
    return out;
  }
};

class ListPieces final : public PieceType {
 public:
  Status check(const PieceItem& item) const override {
    if (item.name.size() != sizeof(RowId))
      return {Errc::invalid,
              "the id of a list's item has 16 bytes, this one " + std::to_string(item.name.size())};
    return check_register(item);
  }

  RowName row_of(BytesView item_name) const override {
    RowName name{RowTag::item, {}};
    item_name.copy(name.id.data(), name.id.size());
    return name;
  }

  Row held(const KeyState& key, const RowName& name) const override {
    return is_of_other_version(key, name) ? Row() : PieceType::held(key, name);
  }

  ItemContent content_of(Row&& row, KeyView key) const override {
    return register_content(std::move(row), key, false);
  }

  SavedValues values_over_time(Row&& row, KeyView key) const override {
    return register_values(std::move(row), key);
  }

  size_t add_missing(const KeyState& key, WantedItem& wanted, std::vector<Part>& parts) const override {
    const Row row = PieceType::held(key, wanted.row);
    const MissingValues missing = missing_values(row, key.clock(), wanted);
    if (missing.count == 0) return 0;
    Part& part = parts.emplace_back(key.seen_item(wanted.row, row));
    add_beside_siblings(row, wanted, missing, part);
    part.subject = std::move(wanted.name);
    return missing.count;
  }
};

constexpr ListType kListType;
constexpr ListPieces kListPieces;

}  // namespace

constinit const CollectionType& kType = kListType;
constinit const PieceType& kPieces = kListPieces;

}  // namespace atolldb::crdt::lists
