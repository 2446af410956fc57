#pragma once
// The units of an exchange's chunk on the wire (docs/internals/formats/delta.md, "Units"): the sender's
// clock, and for each key its header, string, total and journal rows, then its elements and fields. Rows
// travel as they are stored; or, where the receiver has seen all that they say, with nothing but the dots
// that are live there.

#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/key.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/rows/partition_fences.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

struct EncodedRow {
  RowName name;
  Bytes bytes;  // as it is stored; empty: it stands
  std::vector<Dot> standing = {};
};

struct EncodedKey {
  Key key;
  std::vector<EncodedRow> rows;      // header, string, totals, journal; complete, in order
  std::vector<EncodedRow> elements;  // and fields: those in the chunk's range, in order
};

struct NamedRow {
  RowName name;
  Row row;
};

struct KeyUnits {
  Key key;
  std::vector<NamedRow> rows;
  std::vector<NamedRow> elements;
};

struct Units {
  DotSet clock;  // the sender's, when it encoded the chunk
  std::vector<KeyUnits> keys;
  PartitionFences fences = {};
};

Bytes encode_units(const DotSet& clock, const std::vector<EncodedKey>& keys,
                   const PartitionFences& fences = {});
// Validates every row. Errc::corrupt, Errc::version, Errc::too_large.
Result<Units> decode_units(BytesView bytes);
// Returns Units::clock without decoding the rows. The result means nothing if the bytes are no units.
DotSet clock_of_units(BytesView bytes);

}  // namespace atolldb::crdt
