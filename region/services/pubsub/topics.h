#pragma once
// The names of pub/sub (docs/reference/pubsub.md): channels, patterns and shard channels, and a table that
// finds the entries which a message matches.

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "crdt/base/bytes.h"
#include "crdt/base/glob.h"
#include "crdt/base/ids.h"
#include "crdt/base/result.h"
#include "region/request/arguments.h"

namespace atolldb::pubsub {

// On the wire: never renumber. Shard channels are a name space of their own, which no pattern matches.
enum class Kind : uint8_t { channel = 0, pattern = 1, shard = 2 };
using KindArg = region::arg::Choice<Kind::shard, region::Op::publish, region::Op::announce,
                                    region::Op::channels, region::Op::subscribers>;
inline constexpr std::array kKinds{Kind::channel, Kind::pattern, Kind::shard};

inline constexpr size_t kNameBytesMax = 1024;
inline constexpr size_t kPayloadBytesMax = 16U << 20;
// Memory limits count each table entry as the size of its name plus this overhead.
inline constexpr size_t kEntryBytes = 128;

struct Message {
  Kind kind = Kind::channel;  // Only a script's notices of a flush and of reads have Kind::pattern.
  Bytes channel, payload;
  std::optional<NodeNumber> notifier = {};  // For a keyspace notification, this node coordinates the key.
  void fields(auto& io) { io(kind, channel, payload); }
};

inline Status check_name(BytesView name) {
  if (name.size() <= kNameBytesMax) return ok();
  return {Errc::too_large, "found a channel or pattern of " + std::to_string(name.size()) +
                               " bytes, expected at most " + std::to_string(kNameBytesMax)};
}

template <typename Value>
class ByKind {
 public:
  Value& operator[](Kind kind) { return values_[static_cast<size_t>(kind)]; }
  const Value& operator[](Kind kind) const { return values_[static_cast<size_t>(kind)]; }

 private:
  std::array<Value, kKinds.size()> values_{};
};

template <typename Value>
class Topics : public ByKind<std::map<Bytes, Value, std::less<>>> {
 public:
  const Value* find(Kind kind, BytesView name) const {
    const auto found = (*this)[kind].find(name);
    return found == (*this)[kind].end() ? nullptr : &found->second;
  }

  // Calls visit(pattern, value) for the channel itself, with nullptr as the pattern, and then for each
  // pattern that matches the channel.
  template <typename Visit>
  void each_match(Kind kind, BytesView channel, const Visit& visit) const {
    if (const Value* value = find(kind, channel)) visit(static_cast<const Bytes*>(nullptr), *value);
    if (kind != Kind::channel) return;
    for (const auto& [pattern, value] : (*this)[Kind::pattern])
      if (matches(pattern, channel)) visit(&pattern, value);
  }
};

}  // namespace atolldb::pubsub
