// The part of Loop that passes the role of the driver between the client's thread and a blocking caller.

#include <pthread.h>

#include <chrono>
#include <utility>

#include "client/loop.h"
#include "crdt/base/ensure.h"

namespace atolldb::client {
namespace {

// Nobody watches the links between two calls. The parked thread resumes if no call has come for this long.
constexpr std::chrono::milliseconds kParkedFor{5};
constexpr Duration kDrivenForMax = Duration::millis(20);

thread_local bool will_block = false, sends_alone = false, is_calling_back = false;
thread_local Loop* driven_loop = nullptr;

}  // namespace

void Loop::expect_blocking(bool is_alone) {
  ensure(!is_calling_back, "a blocking call from a callback would wait for itself");
  will_block = true;
  sends_alone = is_alone;
}

bool Loop::take_is_alone() { return std::exchange(sends_alone, false); }

void Loop::drive_until(const std::function<bool()>& is_done) {
  sends_alone = false;
  if (driven_loop != nullptr) driven_loop->drive_as_caller(is_done);
  driven_loop = nullptr;
  will_block = false;
}

// Returns true if this thread has become the driver. Otherwise the request is in the inbox.
bool Loop::try_to_drive_or_enqueue(region::Request& request, const Target& target, Callback& callback,
                                   bool is_alone) {
  const std::thread::id self = std::this_thread::get_id();
  std::unique_lock lock(mutex_);
  is_lone_caller_ = std::exchange(last_sender_, self) == self;
  has_callbacks_ = has_callbacks_ || !will_block;
  if (driver_ == Driver::nobody && will_block && driven_loop == nullptr) {
    driver_ = Driver::caller;
    driving_ = self;
    was_driven_ = true;
    driven_loop = this;
    return true;
  }
  inbox_.push_back({std::move(request), target, std::move(callback), is_alone});
  const bool is_parked = driver_ == Driver::nobody;
  lock.unlock();
  if (is_parked)
    resume_thread();
  else if (idle_.exchange(false))
    wake();
  return false;
}

void Loop::resume_thread() {
  {
    const std::lock_guard lock(mutex_);
    if (driver_ == Driver::nobody) driver_ = Driver::thread;
  }
  resumed_.notify_one();
  wake();
}

// Requires: the core has just completed its last requests, whose callbacks have yet to run.
bool Loop::try_to_leave_for_caller() {
  flush_links();
  const std::lock_guard lock(mutex_);
  if (has_news()) return false;
  has_callbacks_ |= std::exchange(has_sent_as_driver_, false);
  if (std::exchange(has_callbacks_, false) || !is_lone_caller_) return false;
  driver_ = Driver::nobody;
  driving_ = std::thread::id();
  return true;
}

void Loop::park() {
  std::unique_lock lock(mutex_);
  while (!resumed_.wait_for(lock, kParkedFor, [this] { return driver_ == Driver::thread; }))
    if (driver_ == Driver::nobody && !std::exchange(was_driven_, false)) driver_ = Driver::thread;
  driving_ = std::this_thread::get_id();
}

// An exception ends the process, as it does on the client's thread, because the loop would lose its driver.
// For the same reason, the caller cannot be cancelled meanwhile.
void Loop::drive_as_caller(const std::function<bool()>& is_done) noexcept {
  int cancel_state = 0;
  pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
  is_calling_back = true;
  // The client's thread takes a long wait over, and need not keep waking up for it.
  for (const Instant until = now_ + kDrivenForMax;; wait_for_events(until)) {
    step();
    const bool has_ended = is_done() || core_.in_flight() == 0;
    const std::lock_guard lock(mutex_);
    if (!has_ended && !has_news() && moves_.empty() && now_ < until) continue;
    driver_ = has_news() || !moves_.empty() || core_.in_flight() > 0 ? Driver::thread : Driver::nobody;
    driving_ = std::thread::id();
    if (driver_ == Driver::thread) resumed_.notify_one();
    break;
  }
  is_calling_back = false;
  pthread_setcancelstate(cancel_state, nullptr);
}

}  // namespace atolldb::client
