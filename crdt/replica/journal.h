#pragma once
// The conflict journal of a key: one row for each value that an update has overwritten unseen (rule 6).

#include <functional>
#include <vector>

#include "crdt/deltas/conflict.h"
#include "crdt/replica/key_rows.h"
#include "crdt/replica/mutation.h"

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

// This mutator removes the records on every replica that its update reaches.
Result<Mutation> expire_records(const Replica& replica, KeyView key, const std::vector<RowName>& records,
                                const Dot& dot);

// Extends a mutator's delta by the removal of the oldest records, if it leaves its key with more than
// kJournalRecordsMax records or kJournalBytesMax. Returns how many it removes. Records are counted only now
// and then, so a key may have some dozens more.
size_t bound_journal(const Replica& replica, Delta& delta);

}  // namespace atolldb::crdt
