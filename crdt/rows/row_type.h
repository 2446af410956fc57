#pragma once
// How the rows of one tag are encoded and merged (docs/internals/formats/row.md and delta.md). Common code
// handles the dots, contexts and deadlines of every row, and calls this interface for the rest.
//
// Each data type implements it as a part of DataType (crdt/replica/data_type.h). The header row and the
// journal rows belong to no data type, and implement it directly. Implementations are constants without
// state.

#include <cstddef>
#include <optional>

#include "crdt/encoding/wire.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

struct Part;

class RowType {
 public:
  struct Format {
    size_t part_fields = 0;     // of an encoded part, with its tag and without its deadlines
    size_t record_fields = 0;   // of an encoded journal record, with its tag and dot; 0: there are no records
    bool keeps_context = true;  // false if the row is merged by counters alone (rule 4)
  };
  const Format format;

  // -- Stored rows. A function that reads reports invalid bytes to its reader.

  // Whether a row with this tag may have this id.
  virtual bool is_valid(const RowName& /*name*/) const { return true; }
  // The live dots are one value, which is an empty array if there are none. Digests cover this value.
  virtual void write_live(Writer& writer, const Row& row) const = 0;
  virtual void read_live(Reader& reader, const RowName& name, Row& row) const = 0;
  // The baselines are one value behind the live dots, which is nil if there are none.
  virtual void write_baselines(Writer& writer, const Row& /*row*/) const { writer.nil(); }
  virtual void read_baselines(Reader& reader, Row& /*row*/) const {
    if (!reader.try_nil()) reader.fail("only totals have baselines");
  }
  // Whether digests cover the baselines, too (rule 12). The argument is both encoded values.
  virtual bool digests_baselines(BytesView /*live_and_baselines*/) const { return false; }
  // Returns false if the encoded row certainly has no baseline that has outlived its total (rule 13).
  virtual bool may_hold_old_baselines(BytesView /*row*/) const { return false; }

  // Returns the sort key of an item of a sorted collection. No other item of the key has the same sort key,
  // and sort keys compare as the items are ordered. Requires: the row has a live dot.
  virtual Bytes sort_key(const Row& /*row*/) const { return {}; }

  // -- Parts of deltas: the fields between the tag and the deadlines (crdt/deltas/delta_codec.h).

  virtual void write_part(Writer& writer, const Part& part) const = 0;
  // `contexts` is the number of contexts that the part may refer to.
  virtual void read_part(Reader& reader, size_t contexts, Part& part) const = 0;

  // -- Merging. Both are called after the dots have been merged by the common rules.

  // Completes the merge of a part into its row. Returns whether this has changed the row.
  virtual bool merge(const Part& /*part*/, Row& /*row*/) const { return false; }
  // Completes `out`, the coalescence of two parts. `dots` are those of the coalesced delta.
  virtual void coalesce(const Part& /*first*/, const Part& /*second*/, const DotSet& /*dots*/,
                        Part& /*out*/) const {}

  // -- Journal records of values from such rows: the fields behind the tag and the dot.

  virtual void write_record(Writer& /*writer*/, const JournalRecord& /*record*/) const {}
  virtual void read_record(Reader& /*reader*/, JournalRecord& /*record*/) const {}
  // Names the journal row that holds the record of a value.
  virtual RowName record_name(const Dot& loser, const std::optional<Bytes>& field,
                              BytesView /*value*/) const {
    return field ? journal_row(loser, *field) : journal_row(loser);
  }

 protected:
  constexpr explicit RowType(const Format& row_format) : format(row_format) {}
  ~RowType() = default;
};

// Defined in crdt/types/registry.cc. Requires: is_row_tag(tag).
const RowType& row_type(RowTag tag);

}  // namespace atolldb::crdt
