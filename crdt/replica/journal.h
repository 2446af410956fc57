#pragma once
// The conflict journal of a key: one row for each value that an update has overwritten unseen (rule 6).

#include <functional>
#include <vector>

#include "crdt/deltas/conflict.h"
#include "crdt/replica/key_rows.h"

namespace atolldb::crdt {

// Returns the part with which the update `dot` writes a record.
Part journal_part(const Dot& dot, const JournalRecord& record);

// Decodes the record of a stored journal row. Requires: the row has live dots.
JournalRecord stored_record(const Row& row);

// Visits the key's unexpired records with their rows, until the visitor returns false. Not every record
// stands for a lost value.
void walk_journal(const KeyRows& key, const std::function<bool(JournalRecord&&, const Row&)>& visit);

// Whether a record stands for a lost value. `live` are the live dots of the record's row.
bool is_loss(const JournalRecord& record, const std::vector<Live>& live);

// Returns a conflict with what all records say: the place, dot, timestamp and expiry time of the value.
Conflict conflict_of(const JournalRecord& record);
// Returns the conflict that a record of a lost value stands for, without what is shown in its place.
Conflict lost_conflict(JournalRecord&& record, const std::vector<Live>& live);

// Appends the parts that remove those of the records that exist.
void remove_records(const KeyRows& key, const std::vector<RowName>& records, Delta& delta);

}  // namespace atolldb::crdt
