#include "region/script/heap.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/script/meter.h"

namespace atolldb::script {

namespace {
constexpr size_t kImageBytesMax = 32u << 20, kFirstBytes = 1u << 20;
constexpr size_t kAlignment = alignof(double);
constexpr uint64_t kBlockSteps = 8;
constexpr size_t kPieceBytes = 256U << 10, kRecycledBytesMax = 64U << 10;
static_assert(sizeof(void*) <= kAlignment);

constexpr size_t heap_units_of(size_t bytes) { return (bytes + kAlignment - 1) / kAlignment; }

// Pays for a block beyond its first piece. Each piece is touched when it is paid for, so that the script can
// pause between the page faults of a large block. Returns nullptr if the budget is spent.
void* touch_in_pieces(void* block, size_t size) {
  for (size_t at = kPieceBytes; at < size; at += kPieceBytes) {
    const size_t bytes = std::min(kPieceBytes, size - at);
    if (!charge_bytes(bytes)) return nullptr;
    std::memset(static_cast<char*>(block) + at, 0, bytes);
  }
  return block;
}
}  // namespace

Heap::Heap()
    : state_(std::make_unique_for_overwrite<char[]>(kImageBytesMax)),
      first_bytes_(std::make_unique_for_overwrite<std::byte[]>(kFirstBytes)),
      of_run_(first_bytes_.get(), kFirstBytes),
      bytes_left_(kImageBytesMax) {}

void* Heap::allocate(void* block, size_t old_size, size_t size) {
  if (size < old_size && !in_run_) return shrink_in_image(block, old_size, size);
  if (size <= old_size) return size == 0 ? nullptr : block;
  void* larger = take(size);
  if (larger == nullptr || old_size == 0) return larger;
  std::memcpy(larger, block, old_size);
  if (!in_run_) recycle(block, old_size);
  return larger;
}

// Lua requires that shrinking never fails, so it is not charged.
void* Heap::shrink_in_image(void* block, size_t old_size, size_t size) {
  if (size > 0 && (old_size > kRecycledBytesMax || size > bytes_left_)) return block;
  void* smaller = size == 0 ? nullptr : std::memcpy(place_in_image(size), block, size);
  recycle(block, old_size);
  return smaller;
}

void Heap::recycle(void* block, size_t size) {
  if (size > kRecycledBytesMax) return;
  const size_t units = heap_units_of(size);
  if (units >= free_blocks_.size()) free_blocks_.resize(units + 1);
  std::memcpy(block, &free_blocks_[units], sizeof(void*));
  free_blocks_[units] = block;
}

// Requires: `size` is not above bytes_left_.
void* Heap::place_in_image(size_t size) {
  const size_t units = heap_units_of(size);
  if (void* block = units < free_blocks_.size() ? free_blocks_[units] : nullptr) {
    std::memcpy(&free_blocks_[units], block, sizeof(void*));
    return block;
  }
  bytes_left_ -= units * kAlignment;
  return &state_[std::exchange(state_used_, state_used_ + units * kAlignment)];
}

void* Heap::take(size_t size) {
  if (Meter* meter = current_meter) {
    if (size > bytes_left_) meter->budget.spend_all();
    if (!charge(kBlockSteps) || !charge_bytes(std::min(size, kPieceBytes)) ||
        !meter->budget.take_memory(size))
      return nullptr;
    charge_rehash(*meter, size);
    if (meter->budget.is_spent()) return nullptr;
  }
  ensure(size <= bytes_left_, "the libraries fit an image");
  if (!in_run_) return touch_in_pieces(place_in_image(size), size);
  bytes_left_ -= heap_units_of(size) * kAlignment;
  return touch_in_pieces(of_run_.allocate(size, kAlignment), size);
}

void Heap::restore(BytesView image) {
  std::memcpy(state_.get(), image.data(), image.size());
  state_used_ = image.size();
  free_blocks_.clear();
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
