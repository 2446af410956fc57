// Connects each row tag to its implementation. This is the only file that includes all data types.
#include "crdt/deltas/common_rows.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/piece_type.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/streams/stream.h"
#include "crdt/types/strings/strings.h"
#include "crdt/types/zsets/zsets.h"

namespace atolldb::crdt {

const RowType& row_type(RowTag tag) {
  switch (tag) {
    case RowTag::header:
      return kHeaderRows;
    case RowTag::journal:
      return kJournalRows;
    case RowTag::string:
      return strings::kType;
    case RowTag::total:
      return counters::kType;
    case RowTag::element:
      return sets::kType;
    case RowTag::field:
      return maps::kType;
    case RowTag::scored:
      return zsets::kType;
    case RowTag::item:
      return lists::kType;
    case RowTag::entry:
      return streams::kEntryType;
    case RowTag::stream_state:
      return streams::kStateType;
    case RowTag::extent:
      return strings::kExtentType;
  }
  ensure_failed("is_row_tag(tag)", "tags are checked when they are read", __FILE__, __LINE__);
}

const DataType& data_type(RowTag tag) {
  ensure(type_of(tag) != Type::none, "the header and the journal belong to no data type");
  return static_cast<const DataType&>(row_type(tag));
}

const ValueType& value_type() { return strings::kType; }

const CollectionType& collection_type(RowTag tag) {
  ensure(is_item(tag), "only items belong to a collection");
  return static_cast<const CollectionType&>(row_type(tag));
}

const PieceType& piece_type(Type type) {
  switch (type) {
    case Type::string:
      return strings::kPieces;
    case Type::set:
      return sets::kPieces;
    case Type::map:
      return maps::kPieces;
    case Type::zset:
      return zsets::kPieces;
    case Type::list:
      return lists::kPieces;
    case Type::stream:
      return streams::kPieces;
    case Type::extents:
      return strings::kExtentPieces;
    case Type::none:
      break;
  }
  ensure_failed("type != Type::none", "the kind of a piece is checked when it is read", __FILE__, __LINE__);
}

}  // namespace atolldb::crdt
