#pragma once
// The encodings that all registers share (docs/internals/formats/row.md).

#include <optional>
#include <vector>

#include "crdt/encoding/wire.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

// The dot, HLC and value of each sibling, or its dot and two nils if a part names it as left standing. Totals
// in `live` are skipped. A score with a bound has the pair of its bound and its HLC in place of the HLC.
void write_siblings(Writer& writer, const std::vector<Live>& live);
std::vector<Live> read_siblings(Reader& reader, bool standing_allowed, bool are_scores = false);

// The counter, start and sum of a total.
void write_total(Writer& writer, const Live& total);
Live read_total(Reader& reader, const Actor& actor);

// Nil, or the counter and the sum.
// The counter and the sum. A folded baseline has the pair of its counter and `since` in place of the counter.
void write_baseline_fields(Writer& writer, const Baseline& baseline);
Baseline read_baseline_fields(Reader& reader);
void write_baseline(Writer& writer, const std::optional<Baseline>& baseline);
std::optional<Baseline> read_baseline(Reader& reader);

// The last two fields of a journal record: the HLC and value of a sibling, or the start and sum of a total.
// `record.type` says which.
void write_register_record(Writer& writer, const JournalRecord& record);
void read_register_record(Reader& reader, JournalRecord& record);

}  // namespace atolldb::crdt
