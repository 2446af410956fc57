#pragma once
// A long computation that its caller drives in small steps, so that a node can serve other clients in
// between. In such a coroutine, `co_yield bytes` ends a step that has handled so many bytes, and `co_yield
// other()` runs all steps of another computation. Nothing runs before the first call of advance().

#include <coroutine>
#include <cstddef>
#include <exception>
#include <utility>

namespace atolldb::rdb {

class [[nodiscard]] Steps {
 public:
  // Every step counts as the work of this many further bytes.
  static constexpr size_t kBytesOfStep = 64;

  struct promise_type {
    Steps get_return_object() { return Steps(std::coroutine_handle<promise_type>::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    std::suspend_always final_suspend() noexcept { return {}; }
    std::suspend_always yield_value(size_t handled) {
      bytes = handled;
      return {};
    }
    // The temporary lives until this coroutine resumes.
    std::suspend_always yield_value(Steps&& other) {
      inner = &other;
      return {};
    }
    void return_void() {}
    void unhandled_exception() { std::terminate(); }

    size_t bytes = 0;
    Steps* inner = nullptr;
  };

  Steps(Steps&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  ~Steps() {
    if (handle_) handle_.destroy();
  }

  // Takes the next step, and returns its work in bytes. Returns 0 if no step is left.
  size_t advance() {
    if (handle_.done()) return 0;
    promise_type& promise = handle_.promise();
    if (const size_t work = promise.inner != nullptr ? promise.inner->advance() : 0; work > 0) return work;
    promise.inner = nullptr;
    handle_.resume();
    return kBytesOfStep + std::exchange(promise.bytes, 0);
  }
  void finish() {
    while (advance() > 0) continue;
  }

 private:
  explicit Steps(std::coroutine_handle<promise_type> handle) : handle_(handle) {}

  std::coroutine_handle<promise_type> handle_;
};

}  // namespace atolldb::rdb
