#include "region/request/allowance.h"

#include <algorithm>

#include "crdt/base/int128.h"

namespace atolldb::region {

namespace {
// This bound keeps the arithmetic from overflowing under an absurdly low limit.
constexpr Duration kDebtMax = Duration::seconds(86'400);

int64_t nanoseconds_for(uint64_t amount, uint64_t rate) {
  return static_cast<int64_t>(
      std::min(static_cast<Uint128>(amount) * 1'000'000'000 / rate, static_cast<Uint128>(kDebtMax.ns)));
}
}  // namespace

void Allowance::set_limits(const UserLimits& limits) {
  for (const LimitInfo& info : kUserLimits)
    if (limits_[info.limit].exchange(limits[info.limit]) != limits[info.limit])
      paid_until_ns_[info.limit] = INT64_MIN;
  has_limits_ = limits.any();
}

// Returns the time until which the user had paid before.
Instant Allowance::pay(Limit limit, Instant now, uint64_t amount) {
  used_[limit] += amount;
  const uint64_t rate = limits_[limit];
  if (rate == 0) return now;
  const int64_t cost = nanoseconds_for(amount, rate);
  std::atomic<int64_t>& paid_until = paid_until_ns_[limit];
  for (int64_t before = paid_until;;) {
    const int64_t from = std::max(before, (now - kBurst).ns);
    if (paid_until.compare_exchange_weak(before, std::min(from + cost, (now + kDebtMax).ns))) return {from};
  }
}

Instant Allowance::reserve(Instant now, uint64_t bytes) {
  const Instant by_requests = pay(Limit::requests, now, 1), by_bytes = pay(Limit::bytes, now, bytes);
  const Instant begins = std::max({now, by_requests, by_bytes});
  if (begins > now) ++limited_[by_bytes > by_requests ? Limit::bytes : Limit::requests];
  return begins;
}

void Allowance::pay_back(Limit limit, Instant now, uint64_t amount) {
  const uint64_t rate = limits_[limit];
  if (rate == 0) return;
  std::atomic<int64_t>& paid_until = paid_until_ns_[limit];
  for (int64_t before = paid_until; before > (now - kBurst).ns;)
    if (paid_until.compare_exchange_weak(before, before - nanoseconds_for(amount, rate))) return;
}

void Allowance::refund(Instant now, uint64_t bytes) {
  pay_back(Limit::requests, now, 1);
  pay_back(Limit::bytes, now, bytes);
}

bool Allowance::is_in_debt(Instant now) const {
  return paid_until_ns_[Limit::requests] > now.ns || paid_until_ns_[Limit::bytes] > now.ns;
}

// Two threads may both find the last token. Both pay, so the average rate holds.
std::optional<Allowance::Refusal> Allowance::try_begin(Instant now, uint64_t bytes) {
  const Limit tighter =
      paid_until_ns_[Limit::bytes] > paid_until_ns_[Limit::requests] ? Limit::bytes : Limit::requests;
  if (const Instant paid_until{paid_until_ns_[tighter]}; paid_until > now) {
    ++limited_[tighter];
    return Refusal{tighter, paid_until - now};
  }
  charge(now, 1, bytes);
  return std::nullopt;
}

void Allowance::charge(Instant now, uint64_t requests, uint64_t bytes) {
  if (requests > 0) pay(Limit::requests, now, requests);
  if (bytes > 0) pay(Limit::bytes, now, bytes);
}

std::string Allowance::why_limited(Limit limit) const {
  return "user " + user_ + " has reached its limit on this node (" +
         kUserLimits[static_cast<size_t>(limit)].key + " = " + std::to_string(limits_[limit]) + "); " +
         (limit == Limit::connections ? "close other connections" : "send less") +
         ", or raise the limit with `atoll access limit`";
}

UserFigures Allowance::figures() const {
  UserFigures out{user_, used_[Limit::requests], used_[Limit::bytes], used_[Limit::connections], {}};
  for (const LimitInfo& info : kUserLimits) out.limited[info.limit] = limited_[info.limit];
  return out;
}

bool Seat::move_to(const std::shared_ptr<Allowance>& allowance) {
  if (allowance) {
    const uint64_t most = allowance->limits_[Limit::connections];
    std::atomic<uint64_t>& open = allowance->used_[Limit::connections];
    uint64_t before = open;
    do {
      if (most != 0 && before >= most) {
        ++allowance->limited_[Limit::connections];
        return false;
      }
    } while (!open.compare_exchange_weak(before, before + 1));
  }
  leave();
  allowance_ = allowance;
  return true;
}

void Seat::leave() {
  if (allowance_) --allowance_->used_[Limit::connections];
}

}  // namespace atolldb::region
