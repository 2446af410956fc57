#pragma once
// Declares the parts that overwrite one field of a map. Only crdt/types includes this header.

#include <vector>

#include "crdt/types/registers/register.h"

namespace atolldb::crdt::maps {

// Fails with Errc::too_large if a name is too long.
Status check_fields(const std::vector<BytesView>& names, RowTag tag);
// Returns the journal record of `l`, which is one of the field's live dots `live`.
JournalRecord field_record(RowTag tag, const Live& l, const std::vector<Live>& live, const Bytes& field);
// Returns the journal record for a stored row, whose totals may be folded.
JournalRecord field_record(RowTag tag, const Live& l, const Row& row);
// Returns the part that journals `l`. The part also keeps the field's own expiry time, for a restore.
Part field_journal_part(const Dot& dot, RowTag tag, const Live& l, const Row& row);
// Returns the part that removes everything from the field, and journals what a read does not show (rule 6).
// A read shows nothing of the field unless `map_shown`.
Part remove_field(const KeyState& key, const RowName& name, const Row& row, bool map_shown, const Dot& dot,
                  std::vector<Part>& journal);
// Returns the expiry time that HTTL answers for a field in its visible form, or kNever.
uint64_t own_deadline(const Row& row);
// Makes the timer that a script or transaction has given to a field fit under the update's one dot.
void share_dot_with_timer(const DraftWrites& writes, Part& part);
// Returns a part that removes the field's siblings, and keeps its totals.
Part remove_siblings(const KeyState& key, const RowName& name, const Row& row);

// Whether the value `l` of a field or member is no conflict, because reads return it or the same bytes. Equal
// copies of a number conflict, because they may stand for different increments.
bool is_shown(const Register& shown, const Live& l);

}  // namespace atolldb::crdt::maps
