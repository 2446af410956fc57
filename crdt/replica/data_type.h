#pragma once
// The interface of a data type. The types are in crdt/types, and no other part of crdt includes them.
//
// A data type owns the rows of one tag. It builds them from the pieces that the common rules merge: dots,
// siblings, totals and baselines (crdt/rows/row.h). Its own operations, such as SADD, are free functions in
// its folder, which read a KeyState and return a delta. This interface serves the operations that apply to
// every type: deleting, expiring, listing and restoring conflicts, and inspecting.
//
// A key has at most one *value*, which a ValueType reads from the rows before the items. It may also have the
// items of each CollectionType. A new type is normally a CollectionType; CONTRIBUTING.md lists the steps.

#include <vector>

#include "crdt/deltas/conflict.h"
#include "crdt/replica/inspection.h"
#include "crdt/replica/key_state.h"
#include "crdt/replica/mutation.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

class PieceType;  // a type that clients see also has one of these, for backups (piece_type.h)

// Which writes of one update every node can read under the same dot. A draft folds the others into one.
enum class DotSharing : uint8_t {
  none,
  between_rows,  // a string's value and its total
  within_rows,   // also a field's value and its total, and a string's value and its timer
};

// The writes of a draft (draft.h), before they get one dot.
struct DraftWrites {
  const KeyRows& stored;  // the key without these writes
  Dot first;              // the first provisional dot
  DotSharing sharing;

  bool contains(const Dot& dot) const { return dot.actor == first.actor && dot.counter >= first.counter; }
};

// A request to write the value of a conflict again. See Replica::write_back().
struct WriteBack {
  KeyView key;
  const Conflict& conflict;
  Dot shown;  // the update whose value the caller has seen in the conflict's place; counter 0: any
  Dot dot;
  Hlc hlc;
};

class DataType : public RowType {
 public:
  // -- Writing

  // Returns the part that removes everything from one row of the key; the part refers to context 0. Appends
  // to `journal` a record of each value of the row that a plain read does not return (rule 6).
  virtual Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                          std::vector<Part>& journal) const = 0;
  // Folds those writes of a draft that cannot share one dot. `part` is this type's, and one of `parts`.
  virtual void share_dot(const DraftWrites& /*writes*/, Part& /*part*/, std::vector<Part>& /*parts*/) const {}
  // Appends to `journal` the records that remain of a part whose update was superseded.
  virtual void journal_superseded(const Part& /*part*/, std::vector<Part>& /*journal*/) const {}

  // -- Conflicts whose value is from such a row

  // Returns the journal record of one live dot of the row.
  virtual JournalRecord record(const Row& row, const Live& l) const = 0;
  // Whether a journal record stands for a lost value. `live` are the live dots of the record's row.
  virtual bool is_loss(const JournalRecord& /*record*/, const std::vector<Live>& /*live*/) const {
    return true;
  }
  // Sets `what` and `value` of the conflict from its record.
  virtual void describe_lost(JournalRecord&& record, Conflict& conflict) const = 0;
  // Sets what a read returns in the conflict's place. The default is the key's value.
  virtual void describe_shown(const KeyState& key, Conflict& conflict) const;
  virtual Result<Mutation> write_back(Replica& replica, const WriteBack& request) const = 0;

  // -- Inspecting

  // Adds a row with live dots to `out`, which lists at most `items_max` items of each collection.
  virtual void inspect(Row&& row, size_t items_max, Inspection& out) const = 0;

 protected:
  using RowType::RowType;
  ~DataType() = default;
};

// The type that reads a key's value. Except for list_conflicts() and journal_unseen(), its functions require
// key.has_value().
class ValueType : public DataType {
 public:
  // The expiry time of what a plain read returns.
  virtual uint64_t deadline(const KeyState& key) const = 0;
  // Whether anything stands behind the winning value, apart from collections.
  virtual bool in_conflict(const KeyState& key) const = 0;
  virtual std::vector<Conflict> list_conflicts(const KeyState& key) const = 0;
  // Returns the journal records of the winning value, unless the caller of `request` has seen that value.
  virtual std::vector<Part> journal_unseen(const KeyState& key, const WriteBack& request) const = 0;

 protected:
  using DataType::DataType;
  ~ValueType() = default;
};

// A type with one row for each item. The defaults suit items without values of their own
// (Collection::has_values). The functions that take an item require that it has live dots.
class CollectionType : public DataType {
 public:
  // Returns true only if the encoded item is in no conflict, and the header's context suffices to remove it.
  // Walks over all items use this to avoid decoding them.
  virtual bool is_plain(BytesView /*row*/) const { return false; }
  // The latest expiry time among the dots of the item that a read shows.
  virtual uint64_t deadline(const Row& item) const;
  virtual bool in_conflict(const Row& /*item*/) const { return false; }
  virtual std::vector<Conflict> list_conflicts(const Row& /*item*/) const { return {}; }

 protected:
  using DataType::DataType;
  ~CollectionType() = default;
};

// These three are defined in crdt/types/registry.cc.
// Requires: type_of(tag) is not Type::none.
const DataType& data_type(RowTag tag);
const ValueType& value_type();
// Requires: is_item(tag).
const CollectionType& collection_type(RowTag tag);

}  // namespace atolldb::crdt
