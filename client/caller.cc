#include "client/caller.h"

#include "client/loop.h"

namespace atolldb::client {

Caller::Awaited::Awaited() { Loop::expect_blocking(); }

void Caller::Awaited::wait() {
  bool is_answered = false;
  Loop::drive_until([&] { return is_answered = answered_.try_acquire(); });
  if (!is_answered) answered_.acquire();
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

std::vector<Reply<Got>> Caller::mget(const std::vector<Bytes>& keys) {
  std::vector<Call<Got>> calls;
  calls.reserve(keys.size());
  for (const Bytes& key : keys) calls.push_back(calls::get(key));
  return run_all(std::move(calls));
}

std::vector<Reply<Unit>> Caller::mset(const calls::Fields& values) {
  std::vector<Call<Unit>> calls;
  calls.reserve(values.size());
  for (const auto& [key, value] : values) calls.push_back(calls::set(key, value));
  return run_all(std::move(calls));
}

}  // namespace atolldb::client
