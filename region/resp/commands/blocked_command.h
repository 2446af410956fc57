#pragma once
// The state of a blocked pop or read (docs/internals/replication.md, rule 43). The command keeps its place
// among the waiting clients and its timeout, however often other clients take the items for which it was
// woken.

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

class BlockedCommand {
 public:
  // `awaited` are the arguments of Op::await_items. A timeout of 0 is none.
  BlockedCommand(Conversation& c, const Node& node, region::Wait::For kind, std::vector<Bytes> awaited,
                 int64_t timeout_ms);
  ~BlockedCommand() { statistics_.note_unblocked(); }
  BlockedCommand(const BlockedCommand&) = delete;
  BlockedCommand& operator=(const BlockedCommand&) = delete;

  bool has_timed_out() const { return timeout_ms_ != 0 && ms_left() <= 0; }
  Request begin_wait();
  // Takes the response to begin_wait(). Returns true if the client was woken, and otherwise writes the reply.
  bool end_wait(const Response& ended);
  // Returns the request that wakes the next client, because this client has failed to take the key's item.
  Request decline(BytesView key) const;

 private:
  int64_t ms_left() const { return timeout_ms_ - (statistics_.now() - began_).as_millis(); }

  Conversation& c_;
  Statistics& statistics_;
  Request wait_;
  const int64_t timeout_ms_;
  const Instant began_;
};

// Replies and returns true if the connection is closed or closing. A command that cannot wait is executed
// nevertheless, like any other command that the client has sent.
bool gives_up(Conversation& c);
bool is_null_reply(BytesView reply);
// Returns whether the command has run at the coordinator of its keys, and has replied with null.
bool has_found_nothing(const Response& tried);

}  // namespace atolldb::resp
