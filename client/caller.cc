#include "client/caller.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "client/loop.h"

namespace atolldb::client {

Caller::Awaited::Awaited() { Loop::expect_blocking(true); }

// The waiting thread may have destroyed the object before the system call, which uses only its address.
void Caller::Awaited::end() {
  if (state_.exchange(kAnswered) == kSleeping) syscall(SYS_futex, &state_, FUTEX_WAKE_PRIVATE, 1);
}

// The waits of the standard library spin and yield first, which is in vain during a round trip.
void Caller::Awaited::wait() {
  Loop::drive_until([this] { return state_ == kAnswered; });
  if (uint32_t expected = kUnanswered; !state_.compare_exchange_strong(expected, kSleeping)) return;
  while (state_ != kAnswered) syscall(SYS_futex, &state_, FUTEX_WAIT_PRIVATE, kSleeping, nullptr);
}

void Caller::Open::add() {
  Loop::expect_blocking();
  const std::lock_guard lock(mutex_);
  ++added_;
}

// Waking the batch's thread for each reply would cost more than the reply itself.
void Caller::Open::end() {
  const std::lock_guard lock(mutex_);
  if (added_ - ++ended_ <= 1) changed_.notify_one();
}

size_t Caller::Open::ended() {
  const std::lock_guard lock(mutex_);
  return ended_;
}

// Only a batch beyond the client's limit waits here, and looks for itself whether a call has ended.
bool Caller::Open::wait_past(size_t ended) {
  Loop::drive_until([&] { return this->ended() > ended; });
  Loop::expect_blocking();
  std::unique_lock lock(mutex_);
  if (ended_ == ended && added_ == ended_ + 1) return false;
  while (ended_ == ended) changed_.wait_for(lock, std::chrono::milliseconds(1));
  return true;
}

void Caller::Open::wait_for_all() {
  Loop::drive_until([this] { return ended() == added_; });
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return added_ == ended_; });
}

Reply<std::vector<Conflict>> Caller::conflict(BytesView id) {
  auto call = calls::conflict(id);
  if (call) return run(std::move(*call));
  Reply<std::vector<Conflict>> wrong;
  wrong.outcome = region::Outcome::rejected;
  wrong.code = call.error().code;
  wrong.message = call.error().message;
  return wrong;
}

std::vector<Reply<Unit>> Caller::mset(const calls::Fields& values) {
  std::vector<Call<Unit>> calls;
  calls.reserve(values.size());
  for (const auto& [key, value] : values) calls.push_back(calls::set(key, value));
  return run_all(std::move(calls));
}

}  // namespace atolldb::client
