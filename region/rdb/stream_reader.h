#pragma once
// Reads a stream with its consumer groups. All entries go to one lane (crdt/types/streams/stream_items.h).

#include "region/rdb/piece_builder.h"
#include "region/rdb/steps.h"

namespace atolldb::rdb {

// `layout` is 1 for the streams of Redis 5, and 2 to 5 for their later extensions.
Steps read_stream(Input& in, int layout, PieceBuilder& builder);

}  // namespace atolldb::rdb
