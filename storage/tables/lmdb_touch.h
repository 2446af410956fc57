#pragma once
// Reads the pages of rows only to bring them into memory (prefetcher.h, read_ahead.h).

#include <lmdb.h>

#include "crdt/base/bytes.h"
#include "storage/interface/store.h"

namespace atolldb::storage {

// Touches the data of one entry, which must lie in LMDB's map.
void touch_value(BytesView value);
// Touches the first rows that begin with `key_head`, and the entries beside them that a search looks at. It
// has a transaction of its own. Errors are left for the real read to find.
void touch_rows(MDB_env* env, MDB_dbi rows, BytesView key_head);
void touch_rows(MDB_env* env, MDB_dbi rows, const ScanStep& step);

}  // namespace atolldb::storage
