#pragma once
// The subscriptions of one connection, which end with the object, and the connection's account of the
// messages that its client has not read.

#include <cstdint>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "region/services/pubsub/subscriptions.h"

namespace atolldb::resp {

class Subscriber {
 public:
  using Names = std::set<Bytes, std::less<>>;

  // `handle` names the connection in `all`.
  Subscriber(std::shared_ptr<pubsub::Subscriptions> all, uint64_t handle)
      : all_(std::move(all)), handle_(handle) {}
  Subscriber(const Subscriber&) = delete;
  Subscriber& operator=(const Subscriber&) = delete;
  ~Subscriber();

  // Returns false if the connection has the name already. The errors are those of Subscriptions::add().
  Result<bool> add(pubsub::Kind kind, BytesView name);
  void remove(pubsub::Kind kind, BytesView name);
  const Names& names(pubsub::Kind kind) const { return names_[kind]; }
  // The number in a confirmation. As in Redis, channels and patterns count together, and shard channels
  // apart.
  int64_t count(pubsub::Kind kind) const;
  bool empty() const { return count(pubsub::Kind::channel) + count(pubsub::Kind::shard) == 0; }

  // Counts a message as unread, and returns the size of the unread messages without the largest of them.
  // `output_bytes`: all that the connection has to write, replies included.
  size_t note_message(size_t bytes, size_t output_bytes);
  size_t unread_bytes(size_t output_bytes) const;

  // Keeps a message that cannot be written now.
  void hold(BytesView message);
  std::vector<Bytes> take_held();

  bool is_confirming = false;  // A confirmation has yet to be written, and messages must follow it.

 private:
  const std::shared_ptr<pubsub::Subscriptions> all_;
  const uint64_t handle_;
  pubsub::ByKind<Names> names_;
  std::vector<Bytes> held_;
  size_t held_bytes_ = 0;
  size_t unread_bytes_ = 0, largest_bytes_ = 0;  // when the last message came
};

}  // namespace atolldb::resp
