#include "region/script/heap.h"

#include <cstring>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/script/meter.h"

namespace atolldb::script {

namespace {
constexpr size_t kImageBytesMax = 4u << 20, kFirstBytes = 1u << 20;
constexpr size_t kAlignment = alignof(double);
constexpr uint64_t kBlockSteps = 8;
}  // namespace

Heap::Heap()
    : state_(std::make_unique_for_overwrite<char[]>(kImageBytesMax)),
      first_bytes_(std::make_unique_for_overwrite<std::byte[]>(kFirstBytes)),
      of_run_(first_bytes_.get(), kFirstBytes),
      bytes_left_(kImageBytesMax) {}

void* Heap::allocate(void* block, size_t old_size, size_t size) {
  if (size <= old_size) return size == 0 ? nullptr : block;
  void* larger = take(size);
  if (larger != nullptr && old_size > 0) std::memcpy(larger, block, old_size);
  return larger;
}

void* Heap::take(size_t size) {
  if (Meter* meter = current_meter) {
    if (size > bytes_left_) meter->budget.spend_all();
    if (!charge(kBlockSteps) || !charge_bytes(size) || !meter->budget.take_memory(size)) return nullptr;
    charge_rehash(*meter, size);
    if (meter->budget.is_spent()) return nullptr;
  }
  ensure(size <= bytes_left_, "the libraries fit an image");
  const size_t aligned = (size + kAlignment - 1) / kAlignment * kAlignment;
  bytes_left_ -= aligned;
  if (in_run_) return of_run_.allocate(size, kAlignment);
  return &state_[std::exchange(state_used_, state_used_ + aligned)];
}

void Heap::restore(BytesView image) {
  std::memcpy(state_.get(), image.data(), image.size());
  state_used_ = image.size();
  bytes_left_ = kImageBytesMax - state_used_;
}

void Heap::begin_run(size_t bytes_max) {
  in_run_ = true;
  bytes_left_ = bytes_max / kAlignment * kAlignment;
}

void Heap::end_run() {
  in_run_ = false;
  of_run_.release();
}

}  // namespace atolldb::script
