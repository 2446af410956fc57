#pragma once
// All memory of a Lua state. The state is built once; its bytes are kept, and copied back before each run.
// The memory of a run is dropped as a whole. So no script sees anything of an earlier one, whatever that one
// changed, and Lua's collector never runs.

#include <cstddef>
#include <functional>
#include <memory>
#include <memory_resource>
#include <vector>

#include "region/script/run.h"

namespace atolldb::script {

class Heap {
 public:
  Heap();
  Heap(const Heap&) = delete;
  Heap& operator=(const Heap&) = delete;

  // As Lua's allocator is asked. nullptr: the run's budget is spent.
  void* allocate(void* block, size_t old_size, size_t size);

  // The state is as every run is to find it.
  void keep_state();
  // Brings the state back to that. `run` pays for what is allocated from now on, up to `bytes_max`.
  void begin(Run& run, size_t bytes_max);
  void end();

  Run& run() const { return *run_; }
  size_t state_bytes() const { return kept_.size(); }

  // Is told when the run gets a block that is larger than all before it.
  std::function<void(size_t size)> on_larger_block;

 private:
  void* take(size_t size);

  std::vector<std::byte> state_, kept_;
  size_t state_used_ = 0;
  const std::unique_ptr<std::byte[]> first_bytes_;  // of every run; only large ones ask the system for more
  std::pmr::monotonic_buffer_resource of_run_;
  Run* run_ = nullptr;
  size_t run_bytes_ = 0, run_bytes_max_ = 0, largest_block_ = 0;
};

}  // namespace atolldb::script
