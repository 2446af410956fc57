#include "region/core/replica/staged_chunks.h"

#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
constexpr uint8_t kResumePointVersion = 1;
}  // namespace

// The resume point is stored under this meta key, and each chunk's record under the key and its number.
Bytes StagedChunks::prefix() const {
  Bytes key = "s";
  append_big_endian(key, raw(partition_), 2);
  return key;
}

Bytes StagedChunks::key(uint32_t number) const {
  Bytes key = prefix();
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
  if (last) forget_resume_point(batch);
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
  forget_resume_point(batch);
  end();
}

void StagedChunks::keep(ResumePoint&& point, storage::Batch& batch) {
  ensure(any_ && !complete(), "only an incomplete sync can be resumed");
  batch.meta.push_back({prefix(), encode_versioned(kResumePointVersion, point)});
  resume_ = std::move(point);
}

void StagedChunks::rewind(storage::Batch& batch) {
  while (resume_ && image_.staged > resume_->kept) batch.meta.push_back({key(--image_.staged), std::nullopt});
  has_changed = true;
}

void StagedChunks::forget_resume_point(storage::Batch& batch) {
  if (std::exchange(resume_, std::nullopt)) batch.meta.push_back({prefix(), std::nullopt});
}

void StagedChunks::restore(Image&& image) {
  any_ = true;
  image_ = std::move(image);
  // Without a readable resume point, the sync begins again.
  if (Bytes stored; !complete() && store_.get_meta(prefix(), stored) == storage::Found::yes)
    if (auto point = decode_versioned<ResumePoint>(kResumePointVersion, stored, "a resume point"))
      resume_ = std::move(*point);
}

void StagedChunks::end() {
  any_ = false;
  image_ = {};
}

}  // namespace atolldb::region
