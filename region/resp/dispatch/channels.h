#pragma once
// What the commands of pub/sub share with connections, transactions and scripts.

#include <optional>
#include <string>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/services/pubsub/script_messages.h"

namespace atolldb::resp {

// Requires: the command has the flag kPublishes or kSubscribes.
pubsub::Kind kind_of(const Command& command);
// True for a command that names no channels.
bool may_use_channels(const region::Access& access, region::Who who, const Command& command,
                      const std::vector<BytesView>& words);
// Whether the user still has the rights to all of the connection's subscriptions.
bool may_stay_subscribed(const region::Access& access, const Session& session);
// Ends the subscriptions that the connection's new user may not have, and tells the client of each.
void end_forbidden_subscriptions(Call& call);
// Returns whether a subscriber of the channel gets this keyspace notification.
bool gets_notification(const Node& node, const Session& session, const pubsub::Message& message);
// Where the scripts of this user may publish.
pubsub::Grant grant_of(const Node& node, region::Who who, const Session& session);
// The error for a client while pub/sub cannot be used.
std::optional<Failure> why_no_messages(const Node& node);

// A script's notice of reads goes to the tracking of `session`, and its request has no effect.
region::Request publish_request(pubsub::Message&& message, const Session* session = nullptr);
// The message as a subscriber gets it, except for its first byte (Writer::push_mark). `pattern`: what the
// subscriber has subscribed to, or nullptr for the channel itself.
Bytes render_message(const pubsub::Message& message, const Bytes* pattern);

}  // namespace atolldb::resp
