#pragma once
// The conflict journal of a key: one row per value that an update overwrote without reading it (rule 6).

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

// Returns a conflict with the fields that all records have: the value's row, dot, timestamp and expiry time.
Conflict conflict_of(const JournalRecord& record);
// Returns the conflict for the record of a lost value. Conflict::shown, the winning value, is left empty.
Conflict lost_conflict(JournalRecord&& record, const std::vector<Live>& live);

// Appends to `delta` a part that removes each of `records`. Records that do not exist are skipped.
void remove_records(const KeyRows& key, const std::vector<RowName>& records, Delta& delta);

// This mutator removes the records on every replica that its update reaches.
Result<Mutation> expire_records(const Replica& replica, KeyView key, const std::vector<RowName>& records,
                                const Dot& dot);

// Makes a mutator's delta also remove the oldest records, if the key would exceed kJournalRecordsMax or
// kJournalBytesMax. Returns the number of removed and of truncated records. Only some updates check the
// limits, so a key may have a few dozen records more.
size_t bound_journal(const Replica& replica, Delta& delta);
// Shrinks an update that is too large to be committed, because it journals a large losing collection. Each
// key keeps its latest records, and far more than bound_journal() leaves. Returns the number of the others.
size_t drop_surplus_records(Delta& delta);
// Takes the records that an update would write out of that update, because a cache keeps no lost values.
void drop_new_records(Delta& delta);

}  // namespace atolldb::crdt
