#pragma once
// The typed form of an error reply. Only this module translates between the codes of responses, the outcomes
// of replies, and the words with which errors begin. All other code decides by ErrorCode.

#include "region/request/request.h"
#include "region/resp/protocol/output.h"

namespace atolldb::resp {

enum class ErrorCode : uint8_t {
  none,   // The reply is no error.
  other,  // ERR, or any code on which the node does not act
  wrong_type,
  too_large,
  busy,
  full,
  unavailable,
  behind,
  timeout,
  no_permission,
  not_offered,
  cross_slot,
  invalid_object,
  no_group,
  busy_group,
  out_of_memory,
  no_auth,
  no_script,
  counted,
  unknown,  // The command may have taken effect.
  unreplicated,
};

struct Failure {
  Failure() = default;
  Failure(ErrorCode code_in, BytesView sentence);
  // Requires: the outcome is not `done`.
  explicit Failure(const region::Response& response);
  // Requires: the first reply is an error.
  explicit Failure(const Output& reply);
  explicit Failure(const Error& error);
  // An error on which the node does not act, such as "ERR sentence", may be given as its whole line.
  Failure(Bytes line) : code(ErrorCode::other), text(std::move(line)) {}  // NOLINT: implicit on purpose
  Failure(const char* line) : Failure(Bytes(line)) {}                     // NOLINT: implicit on purpose

  // Line breaks in the text become spaces.
  Output reply() const;
  // Returns the Error from which the constructor would make this failure again.
  Error error() const;
  BytesView sentence() const { return BytesView(text).substr(text.find(' ') + 1); }

  ErrorCode code = ErrorCode::none;
  bool is_retryable = false;  // See ReplyOutcome.
  Bytes text;                 // "CODE sentence"
};

// Returns the code that a response has for this error.
Errc errc_of(ErrorCode code);
// These read the code of an error that is encoded in the Redis protocol, as the replies of coordinators and
// scripts are. They never examine the sentence.
Failure decode_error(BytesView line);
ReplyOutcome decode_outcome(BytesView reply);
inline Output decode_reply(Bytes&& reply) {
  Output output(decode_outcome(reply));
  output.append(std::move(reply));
  return output;
}

}  // namespace atolldb::resp
