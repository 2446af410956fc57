#pragma once
// One call of a group's coordinator, which runs commands as a transaction (request_transaction.h). The call
// builds the request, and fetches the replies, which arrive in portions if they are many or large.

#include <span>

#include "region/request/request_transaction.h"

namespace atolldb::resp {

inline constexpr const char* kReplyLost = "the command was carried out, but its reply was lost: ";

// Appends the command in the Redis protocol.
void append_command(Bytes& out, std::span<const BytesView> words);

class GroupCall {
 public:
  static constexpr size_t kWordsInMillisecond = 4;
  static constexpr size_t kCommandMs = 10;  // Any command may have to copy a large value.

  // `key` is any key of the group, and outlives the call. The transaction claims and locks keys under `name`.
  GroupCall(KeyView key, bool writes, BytesView name = {});

  // Adds a command that may take `ms` milliseconds, or an internal request.
  void add(std::span<const BytesView> words, size_t ms);
  void add(const region::Request& inner);

  // Returns the transaction at first, and then the request for the next portion while has_more() holds.
  region::Request next_request();
  // Takes the response to that request, and leaves only whole replies in it. Returns false if replies are
  // lost.
  bool take(region::Response& portion);
  bool has_more() const { return !cursor_.empty(); }

  region::Request request;  // Callers add flags and arguments.
  size_t extra_ms = 0;      // The commands may take this much longer than an ordinary request.
  size_t value_reads = 0;   // This many commands may read large values.

 private:
  KeyView key_;
  Bytes cursor_;
  Bytes begun_;  // The latest portion has ended inside the reply that begins with these bytes.
};

}  // namespace atolldb::resp
