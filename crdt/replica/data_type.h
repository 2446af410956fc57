#pragma once
// The interface of a data type. The types are in crdt/types, and no other part of crdt includes them.
//
// A data type owns the rows of one RowTag. It builds them from what the common code merges: dots, siblings,
// totals and baselines (crdt/rows/row.h). Its own operations, such as SADD, are free functions in its folder,
// which read a KeyState and return a delta. This interface serves the operations that apply to every type:
// deleting, expiring, listing and restoring conflicts, and inspecting.
//
// A key has at most one *value*, its string or counter, which a ValueType reads. The key may also have items
// of each CollectionType. A new type is normally a CollectionType; CONTRIBUTING.md lists the steps.

#include <span>
#include <vector>

#include "crdt/deltas/conflict.h"
#include "crdt/replica/inspection.h"
#include "crdt/replica/key_state.h"
#include "crdt/replica/mutation.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

class PieceType;  // Each client-visible type also implements this interface, for backups (piece_type.h).

// Which writes of a script or transaction may share one dot in the cluster's format. The others are combined.
enum class DotSharing : uint8_t {
  none,
  between_rows,  // a string's value and its counter total, which are in different rows
  within_rows,   // also a field's value and its total, and a string's value and its TTL
};

// The buffered writes of a script or transaction (draft.h), while they still have provisional dots.
struct DraftWrites {
  const KeyRows& stored;  // the key without these writes
  Dot first;              // the first provisional dot
  DotSharing sharing;

  bool contains(const Dot& dot) const { return dot.actor == first.actor && dot.counter >= first.counter; }
};

// A request to restore the value of a conflict. See write_back() in conflicts.h.
struct WriteBack {
  KeyView key;
  const Conflict& conflict;
  Dot shown;  // the dot of the winning value that the caller has read; counter 0 matches any value
  Dot dot;
  Hlc hlc;
};

class DataType : public RowType {
 public:
  // -- Writing

  // Returns the delta part that empties one row; the part uses context 0, the version vector. Appends to
  // `journal` a record of each value of the row that an ordinary read does not return (rule 6).
  virtual Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                          std::vector<Part>& journal) const = 0;
  // Combines the buffered writes that cannot share one dot. `part` is this type's element of `parts`.
  virtual void share_dot(const DraftWrites& /*writes*/, Part& /*part*/, std::vector<Part>& /*parts*/) const {}
  // For a conditional write that was superseded, appends to `journal` a record of each value in `part`.
  virtual void journal_superseded(const Part& /*part*/, std::vector<Part>& /*journal*/) const {}

  // -- Conflicts whose value comes from a row of this type

  // Returns the journal record of one live dot of the row.
  virtual JournalRecord record(const Row& row, const Live& l) const = 0;
  // Whether a journal record stands for a lost value. `live` are the live dots of the record's row.
  virtual bool is_loss(const JournalRecord& /*record*/, const std::vector<Live>& /*live*/) const {
    return true;
  }
  // Sets `what` and `value` of the conflict from its record.
  virtual void describe_lost(JournalRecord&& record, Conflict& conflict) const = 0;
  // Sets Conflict::shown to the value that won the conflict. By default, that is the key's string or counter.
  virtual void describe_shown(const KeyState& key, Conflict& conflict) const;
  virtual Result<Mutation> write_back(Replica& replica, const WriteBack& request) const = 0;

  // -- Inspecting

  // Adds a row with live dots to `out`, which lists at most `items_max` items of each collection.
  virtual void inspect(Row&& row, size_t items_max, Inspection& out) const = 0;

 protected:
  using RowType::RowType;
  ~DataType() = default;
};

// The data type of a key's string or counter. Except for list_conflicts() and journal_unseen(), its functions
// require key.has_value().
class ValueType : public DataType {
 public:
  // Returns the expiry time of the value that an ordinary read returns.
  virtual uint64_t deadline(const KeyState& key) const = 0;
  // Whether the winning value hides siblings or increments. Hidden collections do not count.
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
  // Returns true only if the encoded item has no conflict, and a clear can remove it through the header row's
  // context alone. Walks over all items use this check to avoid decoding such items.
  virtual bool is_plain(BytesView /*row*/) const { return false; }
  // May return the dot of an item that holds one value, and no total, baseline, context or expiry time. A
  // merge that replaces this value then does not decode the item.
  virtual std::optional<Dot> plain_dot(BytesView /*row*/) const { return std::nullopt; }
  // Returns the latest expiry time among the item's dots that contribute to what a read returns.
  virtual uint64_t deadline(const Row& item) const;
  virtual bool in_conflict(const Row& /*item*/) const { return false; }
  virtual std::vector<Conflict> list_conflicts(const Row& /*item*/) const { return {}; }
  // Returns whether unexpired items depend on this row, so that its expired values must stay stored.
  virtual bool outlasts_expiry(const KeyState& /*key*/, const RowName& /*name*/) const { return false; }
  // Counts the new items among `merged` that readers may have passed already. `rows` are not changed yet.
  virtual size_t count_late(Rows& /*rows*/, BytesView /*prefix*/, std::span<const HeldRow> /*merged*/) const {
    return 0;
  }
  // The next three functions concern the versions of a list that a later version hides (list_versions.h), and
  // require that the key has this type. The first does bounded work, and returns true if it cannot tell.
  virtual bool may_have_version_conflicts(const KeyState& /*key*/) const { return false; }
  virtual std::vector<Conflict> version_conflicts(const KeyState& /*key*/) const { return {}; }
  virtual void journal_version_conflicts(const KeyState& /*key*/, const Dot& /*dot*/,
                                         std::vector<Part>& /*journal*/) const {}

 protected:
  using DataType::DataType;
  ~CollectionType() = default;
};

// The next three functions are defined in crdt/types/registry.cc.
// Requires: type_of(tag) is not Type::none.
const DataType& data_type(RowTag tag);
const ValueType& value_type();
// Requires: is_item(tag).
const CollectionType& collection_type(RowTag tag);

}  // namespace atolldb::crdt
