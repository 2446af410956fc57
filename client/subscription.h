#pragma once
// Receives the messages of channels and patterns (docs/reference/client.md#subscriptions).
//
//   auto news = Subscription::open(**client, {.channels = {"prices"}});
//   const auto next = news->next(std::chrono::seconds(1));
//   if (next.value.kind == Delivery::Kind::message) show(next.value.payload);
//   if (next.value.kind == Delivery::Kind::gap) reload_prices();
//
// The messages wait at one node, within its limits for subscribers, until next() fetches them. If that node
// fails, next() subscribes at another node. One thread at a time may use a subscription.

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "client/client.h"

namespace atolldb::client {

struct Topics {
  std::vector<Bytes> channels = {};
  std::vector<Bytes> patterns = {};  // These are the glob patterns of PSUBSCRIBE.
};

struct Delivery {
  enum class Kind : uint8_t {
    none,  // Nothing has arrived in time.
    message,
    // Messages may have been missed. The subscription is in effect again, so data that is read from now on
    // makes up for them.
    gap,
  };

  Kind kind = Kind::none;
  Bytes channel = {}, payload = {};
  Bytes pattern = {};       // This is empty unless a pattern has matched the channel.
  std::string reason = {};  // This explains a gap to a person.
};

class Subscription {
 public:
  // Returns when the nodes of the region know the subscription. The client outlives the subscription. Fails
  // with Errc::version if the node is older than version 0.8, and with Errc::forbidden without the
  // permission.
  static Result<Subscription> open(Client& client, Topics topics);
  Subscription(Subscription&& other) noexcept;
  Subscription& operator=(Subscription&& other) noexcept;
  ~Subscription();

  // Waits for the next delivery. The reply is rejected if the subscription was lost and could not be renewed.
  // The next call then tries again.
  Reply<Delivery> next(std::chrono::milliseconds timeout);

 private:
  class State;
  explicit Subscription(std::unique_ptr<State> state);

  std::unique_ptr<State> state_;
};

}  // namespace atolldb::client
