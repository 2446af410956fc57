#pragma once
// The limits of a user (docs/operations/users.md), and how much of them the user has used on this node. All
// client ports share one Allowance per user, which outlives reloads of the users file. The ports run on
// different threads, so the state is atomic.
//
// Each rate is a token bucket in the form of the generic cell rate algorithm (ITU-T I.371): the bucket is the
// time until which the user has paid. A request may begin when that time has come, whatever its size. A large
// request or reply therefore always passes, and the user waits afterwards.

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "crdt/base/time.h"

namespace atolldb::region {

enum class Limit : uint8_t { requests, bytes, connections };

struct LimitInfo {
  Limit limit;
  const char* name;  // in metrics
  const char* key;   // in the users file
  int64_t max;
};
inline constexpr std::array<LimitInfo, 3> kUserLimits{{
    {Limit::requests, "requests", "requests_per_second_max", 10'000'000},
    {Limit::bytes, "bytes", "bytes_per_second_max", 10'000'000'000},
    {Limit::connections, "connections", "connections_max", 1'000'000},
}};

template <typename Value>
struct ByLimit {
  std::array<Value, kUserLimits.size()> values{};
  Value& operator[](Limit limit) { return values[static_cast<size_t>(limit)]; }
  const Value& operator[](Limit limit) const { return values[static_cast<size_t>(limit)]; }
};

// The value 0 means no limit.
struct UserLimits : ByLimit<uint64_t> {
  bool any() const { return values != UserLimits().values; }
};

// The counters only grow while the user has limits.
struct UserFigures {
  std::string user;
  uint64_t requests = 0, bytes = 0, connections = 0;
  ByLimit<uint64_t> limited;  // How often each limit has delayed or refused something.
};

class Allowance {
 public:
  static constexpr Duration kBurst = Duration::millis(100);  // An idle user saves up this much of each rate.

  // A request that was refused. It has cost nothing.
  struct Refusal {
    Limit limit;
    Duration retry_after;
  };

  explicit Allowance(std::string user) : user_(std::move(user)) {}

  // A rate that changes starts with a full bucket, so that raising a limit ends a long wait.
  void set_limits(const UserLimits& limits);
  bool has_limits() const { return has_limits_.load(std::memory_order_relaxed); }

  // Pays for a request in advance, and returns when it may begin. Waiting requests thus begin in order.
  Instant reserve(Instant now, uint64_t bytes);
  // Takes back the payment for a reserved request that will never begin. The figures still count it.
  void refund(Instant now, uint64_t bytes);
  // Whether a request would have to wait now.
  bool is_in_debt(Instant now) const;
  // Returns whether the byte rate limit alone would make a request wait now.
  bool owes_bytes(Instant now) const { return paid_until_ns_[Limit::bytes] > now.ns; }
  // Pays for a request only if it may begin now.
  std::optional<Refusal> try_begin(Instant now, uint64_t bytes);
  // Pays for what a request causes after it has begun, such as its reply.
  void charge(Instant now, uint64_t requests, uint64_t bytes);

  // Tells a client which limit the user has reached.
  std::string why_limited(Limit limit) const;
  UserFigures figures() const;

 private:
  friend class Seat;

  Instant pay(Limit limit, Instant now, uint64_t amount);
  void pay_back(Limit limit, Instant now, uint64_t amount);

  const std::string user_;
  std::atomic<bool> has_limits_{false};
  ByLimit<std::atomic<uint64_t>> limits_, limited_;
  ByLimit<std::atomic<uint64_t>> used_;  // Requests and bytes are totals; connections are those open now.
  ByLimit<std::atomic<int64_t>> paid_until_ns_{{{INT64_MIN, INT64_MIN, INT64_MIN}}};
};

// Counts one connection among those of a user for as long as the seat lives. Connections of users without
// limits are counted too, because a limit may be added later.
class Seat {
 public:
  Seat() = default;
  Seat(Seat&&) noexcept = default;
  Seat& operator=(Seat&&) = delete;
  ~Seat() { leave(); }

  // Moves the connection to a user, or with nullptr to nobody. Returns false, and changes nothing, if the
  // user has no connection left.
  bool take(const std::shared_ptr<Allowance>& allowance) {
    return allowance == allowance_ || move_to(allowance);
  }
  // The allowance of the connection's user, or nullptr if that user has no limits.
  Allowance* limits() const { return allowance_ && allowance_->has_limits() ? allowance_.get() : nullptr; }

 private:
  bool move_to(const std::shared_ptr<Allowance>& allowance);
  void leave();

  std::shared_ptr<Allowance> allowance_;
};

}  // namespace atolldb::region
