#pragma once
// All memory of a Lua state. What outlasts a run (the libraries and a compiled script) lies in one block at a
// fixed address. A copy of that block is an image, and restoring an image brings the state back to that
// moment. The memory of a run is dropped as a whole. So no script sees anything of an earlier script,
// whatever that script changed, and Lua's collector never runs.

#include <cstddef>
#include <memory>
#include <memory_resource>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::script {

class Heap {
 public:
  Heap();
  Heap(const Heap&) = delete;
  Heap& operator=(const Heap&) = delete;

  // Serves Lua's allocator, and charges the current meter. Returns nullptr if the budget is spent.
  void* allocate(void* block, size_t old_size, size_t size);

  // Requires: no run has begun since the last restore().
  Bytes image() const { return {state_.get(), state_used_}; }
  // New blocks become part of the next image, until begin_run() is called.
  void restore(BytesView image);
  // New blocks belong to the run, which may have up to `bytes_max`.
  void begin_run(size_t bytes_max);
  void end_run();

 private:
  void* take(size_t size);
  void* place_in_image(size_t size);
  void* shrink_in_image(void* block, size_t old_size, size_t size);
  void recycle(void* block, size_t size);

  const std::unique_ptr<char[]> state_;
  size_t state_used_ = 0;
  // Every run copies its image, so the compiler reuses the blocks that it frees. This vector holds the first
  // free block of each size, and each free block begins with the address of the next.
  std::vector<void*> free_blocks_;
  const std::unique_ptr<std::byte[]> first_bytes_;  // of every run; only large ones ask the system for more
  std::pmr::monotonic_buffer_resource of_run_;
  bool in_run_ = false;
  size_t bytes_left_;  // for the image or for the run
};

}  // namespace atolldb::script
