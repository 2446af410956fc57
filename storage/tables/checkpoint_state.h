#pragma once
// What a checkpoint says of itself, in the transaction that makes it true (docs/internals/formats/lmdb.md).

#include <cstdint>
#include <optional>
#include <vector>

#include "storage/interface/store.h"

namespace atolldb::storage {

struct CheckpointState {
  LogPosition position;  // every record below is contained
  // Checkpoints add their runs to this generation; that before it is being merged into the rows. So many runs
  // each has.
  uint32_t generation = 0;
  uint32_t runs = 0, merging = 0;
  std::vector<Batch::Range> damaged;  // Store::rows_damaged()
};

Bytes encode(const CheckpointState& state);
// Nothing: it makes no sense. The position alone, as it was written before there were runs, does.
std::optional<CheckpointState> decode_checkpoint(BytesView bytes);

}  // namespace atolldb::storage
