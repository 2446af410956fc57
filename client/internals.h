#pragma once
// Gives transactions, subscriptions and feeds what they need of their Client. This header is not installed.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <random>

#include "client/client.h"
#include "client/loop.h"
#include "client/session.h"

namespace atolldb::client {

struct Internals {
  // Only the placement and the digest are certain to be current, because they never change.
  static const topology::Topology& topology_of(const Client& client) { return client.loop_->topology(); }
  static uint8_t database_of(const Client& client) { return client.database_; }
  static bool reads_stale(const Client& client) { return client.local_ || client.quorum_.r == 1; }
  static void check_may_wait(const Client& client) { client.check_may_wait(); }
  static Loop& loop_of(const Client& client) { return *client.loop_; }
  // A shared read always has the topology's quorum.
  static bool has_default_reads(const Client& client) {
    return !client.local_ && client.quorum_.r == 0 && client.quorum_.w == 0;
  }
  static Client& client_of(Session& session) { return session.client_; }
};

inline uint64_t entropy() {
  std::random_device device;
  return (uint64_t{device()} << 32) | device();
}

// The timeout may be milliseconds::max().
inline std::chrono::steady_clock::time_point end_of_wait(std::chrono::milliseconds timeout) {
  return std::chrono::steady_clock::now() +
         std::clamp<std::chrono::milliseconds>(timeout, std::chrono::milliseconds(0),
                                               std::chrono::years(100));
}

template <typename T>
Reply<T> rejection(const Error& error) {
  return {.outcome = region::Outcome::rejected, .code = error.code, .message = error.message};
}

// Returns a reply without a value, which has the outcome of another reply.
template <typename T, typename Other>
Reply<T> outcome_of(const Reply<Other>& other) {
  return {other.outcome, T{}, other.code, other.message, other.node, other.stale, other.behind};
}

// Returns a call whose value has the results of the response.
inline Call<region::Response> raw_call(region::Request&& request) {
  const auto take = [](region::Response& response, region::Response& value) {
    value = {.found = response.found,
             .value = std::move(response.value),
             .values = std::move(response.values),
             .number = response.number};
  };
  return {std::move(request), take};
}

// Nodes before version 0.8 refuse waits and subscriptions as invalid, and name their Redis port.
inline bool is_from_node_without_waits(Errc code, const std::string& message) {
  return code == Errc::invalid && message.contains("the Redis port");
}

}  // namespace atolldb::client
