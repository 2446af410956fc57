#pragma once
// The subscriptions of one node's clients. The Redis port changes them and delivers messages by them. The
// broker reads them, and tells the other nodes. Both run on the event loop.

#include <cstdint>
#include <set>

#include "region/services/pubsub/change_log.h"
#include "region/services/pubsub/topics.h"

namespace atolldb::pubsub {

// Tests lower these bounds. All nodes of a cluster have the same ones.
struct Limits {
  // Every other node keeps a copy of the names, and matches each message against the patterns.
  size_t channels_max = 100'000, channel_bytes_max = 8U << 20;  // of channels, and again of shard channels
  size_t patterns_max = 10'000, pattern_bytes_max = 256U << 10;
  size_t subscription_bytes_max = 128U << 20;  // Each subscriber of a name counts as an entry.
  size_t tombstone_bytes_max = 2U << 20;
  size_t chunk_bytes = 256U << 10;  // of the entries in one message
  // Messages for one node that it has not acknowledged. The bound leaves most of a link's queue to
  // replication.
  size_t window_bytes = 32U << 20;
};

class Subscriptions {
 public:
  using Subscribers = std::set<uint64_t>;

  explicit Subscriptions(const Limits& limits = {}) : limits_(limits), log_(limits.tombstone_bytes_max) {}

  // Errc::too_large and Errc::busy: a limit is reached. Requires: the subscriber does not have the name yet.
  Status add(Kind kind, BytesView name, uint64_t subscriber);
  // Requires: the subscriber has the name.
  void remove(Kind kind, BytesView name, uint64_t subscriber);

  const Topics<Subscribers>& topics() const { return topics_; }
  const ChangeLog& log() const { return log_; }
  const Limits& limits() const { return limits_; }
  size_t count() const { return count_; }

  // The Redis port counts these since the process began.
  struct Counted {
    uint64_t delivered = 0;     // messages, once for each subscriber
    uint64_t disconnected = 0;  // subscribers that read too slowly
  };
  Counted counted;

 private:
  Status check_room(Kind kind, BytesView name) const;

  const Limits limits_;
  Topics<Subscribers> topics_;
  ChangeLog log_;
  ByKind<size_t> name_bytes_;
  size_t count_ = 0, bytes_ = 0;  // of the subscriptions
};

}  // namespace atolldb::pubsub
