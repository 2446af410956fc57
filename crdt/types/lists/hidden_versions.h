#pragma once
// The conflicts between the versions of a list (crdt/replica/list_versions.h). Only the files of this folder
// include this header.
//
// A hidden version is one conflict and one journal record, whose value has the items as netstrings, such as
// "1:a,2:bc,". The record's field is no item's id, but a hash of that value, because two regions may record
// different states of one version. A version of more than kValueBytesMax bytes gets a record for each item.

#include <vector>

#include "crdt/types/lists/list_rows.h"

namespace atolldb::crdt::lists {

// Returns whether the field of a conflict or record stands for a whole version.
bool names_version(const std::optional<Bytes>& field);

// These implement the functions of CollectionType. A version that equals the shown one is no conflict.
bool may_have_losing_version(const KeyState& key);
std::vector<Conflict> losing_versions(const KeyState& key);
void journal_losing_versions(const KeyState& key, const Dot& dot, std::vector<Part>& journal);

// Makes an update that changes the shown version remove and journal the hidden versions, as APPEND does with
// the siblings of a string. Otherwise the last pop would uncover another list. The parts are left unsorted.
void remove_hidden_versions(const KeyState& key, Delta& delta);

// Makes an update that begins a version move an expired list with pushed items to the journal. No version
// hides pushed items, so they would join the new list if another region has extended their TTL. The parts are
// left unsorted. Requires: the key shows no items.
Status journal_expired_list(const KeyState& key, Delta& delta);

// Writes the conflict's items as a new version in place of all others. Pushed items stay.
Result<Mutation> write_back_version(const KeyState& key, const WriteBack& request);

}  // namespace atolldb::crdt::lists
