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
  // Decodes "CODE sentence", which is the form in which handlers, scripts and other nodes state an error.
  explicit Failure(BytesView line);

  // Line breaks in the text become spaces.
  Output reply() const;

  ErrorCode code = ErrorCode::none;
  bool is_retryable = false;  // See ReplyOutcome.
  Bytes text;                 // "CODE sentence"
};

// Returns the code that a response has for this error.
Errc errc_of(ErrorCode code);
// Both restore the outcome of a reply that has traveled as bytes.
ReplyOutcome decode_outcome(BytesView reply);
inline Output decode_reply(Bytes&& reply) {
  Output output(decode_outcome(reply));
  output.append(std::move(reply));
  return output;
}

}  // namespace atolldb::resp
