#pragma once
// The coroutine type of the Redis port. A task begins when another task awaits it, or when its Conversation
// runs it. Awaiting a task yields its result:
//
//   std::vector<Response> responses = co_await ask_each_group(c, node, std::move(requests));
//
// Destroying a task cancels it wherever it is suspended, together with the tasks that it awaits.

#include <coroutine>
#include <exception>
#include <utility>

namespace atolldb::resp {

template <typename T>
struct TaskResult {
  void return_value(T result) { value = std::move(result); }
  T take() { return std::move(value); }
  T value{};
};

template <>
struct TaskResult<void> {
  void return_void() {}
  void take() {}
};

template <typename T = void>
class [[nodiscard]] Task {
 public:
  struct promise_type : TaskResult<T> {
    struct ResumeCaller : std::suspend_always {
      std::coroutine_handle<> await_suspend(std::coroutine_handle<promise_type> ended) noexcept {
        return ended.promise().caller;
      }
    };

    Task get_return_object() { return Task(std::coroutine_handle<promise_type>::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    ResumeCaller final_suspend() noexcept { return {}; }
    void unhandled_exception() { std::terminate(); }

    std::coroutine_handle<> caller = std::noop_coroutine();
  };

  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Task& operator=(Task&& other) noexcept {
    std::swap(handle_, other.handle_);
    return *this;
  }
  ~Task() {
    if (handle_) handle_.destroy();
  }

  // Runs the task up to its first suspension.
  void begin() { handle_.resume(); }
  bool done() const { return handle_.done(); }

  // A task that ends without suspending returns like a function. A loop over such tasks therefore needs no
  // tail calls, which compilers make only when they optimize.
  bool await_ready() {
    begin();
    return done();
  }
  void await_suspend(std::coroutine_handle<> caller) { handle_.promise().caller = caller; }
  T await_resume() { return handle_.promise().take(); }

 private:
  explicit Task(std::coroutine_handle<promise_type> handle) : handle_(handle) {}

  std::coroutine_handle<promise_type> handle_;
};

}  // namespace atolldb::resp
