#pragma once
// The names of keyspace notifications (docs/reference/notifications.md): events, their channels, and the
// letters of the setting `notify-keyspace-events`.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "crdt/base/key.h"
#include "region/services/pubsub/topics.h"

namespace atolldb::pubsub {

// The events of one change of a key are published in this order. The numbers are on the wire.
enum class KeyEvent : uint8_t {
  created,
  set,
  incrby,
  sadd,
  srem,
  hset,
  hincrby,
  hexpire,
  hpersist,
  hdel,
  hexpired,
  zadd,
  zincr,
  zrem,
  lpush,
  rpush,
  linsert,
  lset,
  lpop,
  rpop,
  lrem,
  group_create,
  group_setid,
  create_consumer,
  delete_consumer,
  group_destroy,
  xadd,
  xdel,
  expire,
  persist,
  del,
  expired,
};

struct KeyEvents {
  KeyEvents() = default;
  explicit KeyEvents(KeyEvent event) : bits(1U << static_cast<int>(event)) {}
  void add(KeyEvents more) { bits |= more.bits; }
  void add(KeyEvent event) { add(KeyEvents(event)); }
  void remove(KeyEvent event) { bits &= ~KeyEvents(event).bits; }
  bool has(KeyEvent event) const { return (bits & KeyEvents(event).bits) != 0; }
  bool empty() const { return bits == 0; }

  uint32_t bits = 0;
};

struct EventFlags {
  // Errc::invalid: a letter is unknown, or names a class that is never published.
  static Result<EventFlags> parse(BytesView letters);
  std::string letters() const;
  bool has(char letter) const;
  bool selects(KeyEvent event) const;
  bool selects_any(KeyEvents events) const;
  // Events need both a class and a kind of channel.
  bool publish_any() const;

  uint32_t bits = 0;
};

// Calls `send` with the message of each selected event on each selected channel.
void each_notification(EventFlags flags, KeyView key, KeyEvents events,
                       const std::function<void(Message&&)>& send);
// Returns the key that a message of each_notification() is about.
KeyView notified_key(const Message& message);

// The channels of all notifications begin like this.
inline constexpr BytesView kEventChannelPrefix = "__key";
// Returns false only if the pattern matches no such channel.
bool may_match_events(BytesView pattern);
// If the channel or pattern names an event of Redis that Atoll never publishes, this says what to do instead.
std::optional<std::string> why_never_notified(BytesView name);

}  // namespace atolldb::pubsub
