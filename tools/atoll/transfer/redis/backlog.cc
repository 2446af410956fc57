#include "tools/atoll/transfer/redis/backlog.h"

#include <algorithm>
#include <utility>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kNameOverheadBytes = 80;

}  // namespace

void Backlog::reset(size_t listeners) {
  const std::lock_guard lock(mutex_);
  names_.clear();
  bytes_ = taken_ = 0;
  copied_until_ = monotonic_now();
  heard_until_.assign(listeners, copied_until_);
  broken_.reset();
}

void Backlog::add(Bytes&& name) {
  const std::lock_guard lock(mutex_);
  const size_t bytes = name.size() + kNameOverheadBytes;
  if (broken_ || !names_.insert(std::move(name)).second) return;
  bytes_ += bytes;
  if (bytes_ > bytes_max_)
    fail_locked({Errc::busy, "keys change faster than they are copied: " + std::to_string(names_.size()) +
                                 " keys were waiting"});
}

void Backlog::note_heard(size_t listener, Instant until) {
  const std::lock_guard lock(mutex_);
  heard_until_[listener] = until;
}

void Backlog::fail(const Error& why) {
  const std::lock_guard lock(mutex_);
  fail_locked(why);
}

void Backlog::fail_locked(const Error& why) {
  if (!broken_) broken_ = why;
  names_.clear();
}

Result<Backlog::Taken> Backlog::take() {
  const std::lock_guard lock(mutex_);
  if (broken_) return *broken_;
  Taken taken{{}, std::ranges::min(heard_until_)};
  taken.names.reserve(names_.size());
  while (!names_.empty()) taken.names.push_back(std::move(names_.extract(names_.begin()).value()));
  bytes_ = 0;
  taken_ += taken.names.size();
  return taken;
}

void Backlog::finish(uint64_t postponed, Instant copied_until) {
  const std::lock_guard lock(mutex_);
  taken_ = postponed;
  copied_until_ = copied_until;
}

Backlog::Lag Backlog::lag() const {
  const std::lock_guard lock(mutex_);
  return {names_.size() + taken_, copied_until_, broken_.has_value()};
}

}  // namespace atolldb::tools::migration
