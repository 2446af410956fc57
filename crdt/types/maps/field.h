#pragma once
// One field of a map: its encodings (docs/internals/formats/row.md), and the parts that overwrite it. Only
// the files of this folder include this header.

#include <vector>

#include "crdt/types/registers/register.h"

namespace atolldb::crdt::maps {

// -- Encoding (field_codec.cc)

// The live dots of a stored field: an empty array, or the field's name, its siblings and its totals. A total
// has the baseline beside it that applies to it, because digests must cover that baseline.
void write_field(Writer& writer, const Row& row);
void read_field(Reader& reader, const RowName& name, Row& row);
// The other baselines of a stored field.
void write_idle_baselines(Writer& writer, const Row& row);
void read_idle_baselines(Reader& reader, Row& row);
// Whether an encoded field holds one sibling, and no total, baseline, context or expiry time.
bool is_plain_field(BytesView row);

// What a part has behind its context: its live dots, the increments that it follows, and its baselines.
void write_field_part(Writer& writer, const Part& part);
void read_field_part(Reader& reader, Part& part);

// -- Writing (field.cc)

// Errc::too_large.
Status check_fields(const std::vector<BytesView>& names, RowTag tag);
// Returns the journal record of `l`, which is one of the field's live dots `live`.
JournalRecord field_record(RowTag tag, const Live& l, const std::vector<Live>& live, const Bytes& field);
// Returns the journal record for a stored row, whose totals may be folded.
JournalRecord field_record(RowTag tag, const Live& l, const Row& row);
// Returns the part that removes everything from the field, and journals what a read does not show (rule 6).
// A read shows nothing of the field unless `map_shown`.
Part remove_field(const KeyState& key, const RowName& name, const Row& row, bool map_shown, const Dot& dot,
                  std::vector<Part>& journal);
// Returns a part that removes the field's siblings, and keeps its totals.
Part remove_siblings(const KeyState& key, const RowName& name, const Row& row);

}  // namespace atolldb::crdt::maps
