#include "region/script/heap.h"

#include <cstring>

#include "crdt/base/ensure.h"

namespace atolldb::script {

namespace {
constexpr size_t kStateBytesMax = 128u << 10, kFirstBytes = 1u << 20;
constexpr size_t kAlignment = alignof(double);
constexpr uint64_t kBlockSteps = 8;
}  // namespace

Heap::Heap()
    : state_(kStateBytesMax),
      first_bytes_(std::make_unique_for_overwrite<std::byte[]>(kFirstBytes)),
      of_run_(first_bytes_.get(), kFirstBytes) {}

void* Heap::allocate(void* block, size_t old_size, size_t size) {
  if (size <= old_size) return size == 0 ? nullptr : block;
  void* larger = take(size);
  if (larger != nullptr && old_size > 0) std::memcpy(larger, block, old_size);
  return larger;
}

void* Heap::take(size_t size) {
  if (run_ == nullptr) {
    ensure(kept_.empty() && state_used_ + size <= state_.size(), "the state is built once, and is small");
    void* block = &state_[state_used_];
    state_used_ += (size + kAlignment - 1) / kAlignment * kAlignment;
    return block;
  }
  if (size > run_bytes_max_ - run_bytes_) run_->budget.spend_all();
  if (!run_->budget.spend(kBlockSteps) || !run_->budget.spend_bytes(size)) return nullptr;
  run_bytes_ += size;
  if (size > largest_block_) on_larger_block(largest_block_ = size);
  return of_run_.allocate(size, kAlignment);
}

void Heap::keep_state() { kept_.assign(state_.data(), state_.data() + state_used_); }

void Heap::begin(Run& run, size_t bytes_max) {
  std::memcpy(state_.data(), kept_.data(), kept_.size());
  run_ = &run;
  run_bytes_ = largest_block_ = 0;
  run_bytes_max_ = bytes_max;
}

void Heap::end() {
  run_ = nullptr;
  of_run_.release();
}

}  // namespace atolldb::script
