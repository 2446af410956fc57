#pragma once
// Runs a command at the port within the task of another command: a step of EXEC, or the fallback of a lone
// command.

#include "region/resp/dispatch/refusal_check.h"

namespace atolldb::resp {

struct NestedSetting {
  Protocol protocol;
  uint8_t database;
  region::Who who;
  std::span<const KeyView> left_out = {};  // See Conversation::left_out.
  const pubsub::Grant* grant = nullptr;    // A script may publish here. Its messages stay in its reply.
};

struct NestedReply {
  Output reply;
  RefusalCheck check;
  bool is_of_script = false;
};

// Requires: `c` has a session.
Task<NestedReply> run_nested(Conversation& c, const Node& node, const QueuedCommand& queued,
                             NestedSetting setting);

}  // namespace atolldb::resp
