#pragma once
// Reads the pages of rows only to bring them into memory (prefetcher.h, scan_prefetcher.h).

#include <lmdb.h>

#include "crdt/base/bytes.h"
#include "storage/interface/store.h"

namespace atolldb::storage {

// Returns true if the kernel has the values in memory that touch_rows() would read. The search itself can
// fault, so it is tried only if nearly all pages hold large values: the tree's few other pages are then hot.
bool are_rows_in_memory(MDB_cursor* at, BytesView key_head, Detail detail);
// Touches the data of one entry, which must lie in LMDB's map.
void touch_value(BytesView value);
// These are the halves of touch_value(). The disk works on many values at once if all are requested first.
void request_value(BytesView value);
void await_value(BytesView value);
// Touches the first rows that begin with `key_head`, and the entries beside them that a search looks at. It
// has a transaction of its own. Errors are left for the real read to find.
void touch_rows(MDB_env* env, MDB_dbi rows, BytesView key_head, Detail detail);

}  // namespace atolldb::storage
