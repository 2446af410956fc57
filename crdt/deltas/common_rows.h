#pragma once
// The two kinds of rows that belong to no data type: a key's header, and its journal records.

#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

extern const RowType& kHeaderRows;
extern const RowType& kJournalRows;

}  // namespace atolldb::crdt
