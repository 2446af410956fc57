#include "region/core/replica/staged_chunks.h"

#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"

namespace atolldb::region {

// A chunk's record is stored under a meta key that consists of 's', the partition and the chunk's number.
Bytes StagedChunks::key(uint32_t number) const {
  Bytes key = "s";
  append_big_endian(key, raw(partition_), 2);
  append_big_endian(key, number, 4);
  return key;
}

bool StagedChunks::read(Bytes& chunk_record, uint32_t ahead) const {
  return store_.get_meta(key(image_.merged + ahead), chunk_record) == storage::Found::yes;
}

void StagedChunks::begin(const crdt::DotSet& clock, crdt::Difference&& difference) {
  any_ = has_changed = true;
  image_ = {clock, 0, 0, false, std::move(difference)};
}

void StagedChunks::add(BytesView chunk_record, bool last, storage::Batch& batch) {
  ensure(any_, "chunks come after their sync has begun");
  batch.meta.push_back({key(image_.staged++), Bytes(chunk_record)});
  image_.complete = last;
  has_changed = true;
}

void StagedChunks::remove_merged(storage::Batch& batch) {
  ensure(left() > 0, "a chunk lies aside until it is merged");
  batch.meta.push_back({key(image_.merged++), std::nullopt});
  has_changed = true;
  if (left() == 0) end();
}

void StagedChunks::drop(storage::Batch& batch) {
  has_changed = has_changed || any_;
  for (uint32_t number = image_.merged; number < image_.staged; ++number)
    batch.meta.push_back({key(number), std::nullopt});
  end();
}

void StagedChunks::restore(Image&& image) {
  any_ = true;
  image_ = std::move(image);
}

void StagedChunks::end() {
  any_ = false;
  image_ = {};
}

}  // namespace atolldb::region
