#pragma once
// How scripts publish. A script runs at its key's coordinator, which knows neither the client's connection
// nor its user. The request therefore says on which channels the script may publish, and the messages travel
// back in front of the script's reply. The client's node publishes them from there. A message thus leaves
// only after the script's update is committed, and in the order of the connection's commands.

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <vector>

#include "region/request/request_access.h"
#include "region/services/pubsub/topics.h"

namespace atolldb::pubsub {

inline constexpr size_t kScriptMessageBytesMax = 20U << 20;  // per run; each message adds kEntryBytes

// Counts the subscribers of a channel. Fails with Errc::unavailable if pub/sub cannot be used.
using Audience = std::function<Result<int64_t>(Kind kind, BytesView channel)>;

// The channels on which a script may publish.
class Grant {
 public:
  Grant() = default;  // no channel
  explicit Grant(const std::vector<region::KeyPattern>& channels);
  static Grant anywhere();
  static Grant of(const region::Request& request);

  // Requires: the request has all of its other arguments.
  void add_to(region::Request& request) const;
  bool allows(BytesView channel) const;
  // The grant also carries User::commands. Requires: this is called at most once.
  void restrict_commands(BytesView rules);
  static BytesView command_rules_of(const region::Request& request);

  bool reports_reads = false;  // The script also sends the notice of UndeclaredReads.

 private:
  bool is_anywhere_ = false;
  Bytes list_;
};

// Collects the keys that a script reads without having declared them. The client's node cannot track these
// keys in advance, so it invalidates them after the script's reply (rule 86).
class UndeclaredReads {
 public:
  explicit UndeclaredReads(const region::Request& script);

  void note(BytesView key);
  void add_notice_to(std::vector<Message>& messages) const;
  static bool is_notice(const Message& message) {
    return message.kind == Kind::pattern && !message.channel.empty();
  }
  // An element without a value says that the script has read too many keys to list them.
  static std::vector<std::optional<Bytes>> keys_in(const Message& notice);

 private:
  static constexpr size_t kListBytesMax = 1U << 20;

  std::set<Bytes, std::less<>> known_;
  Bytes list_;
};

// Returns the arguments of a script or transaction, without its sender and the channel list of its Grant.
std::span<const Bytes> arguments_of(const region::Request& request);

// Messages begin with '>', which a script's own reply never does.
inline bool has_messages(BytesView reply) { return reply.starts_with('>'); }
void put_messages_before(Bytes& reply, std::vector<Message>&& messages);
// Removes the messages from the reply. A malformed reply becomes an error.
std::vector<Message> take_messages(Bytes& reply);

}  // namespace atolldb::pubsub
