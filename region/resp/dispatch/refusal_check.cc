#include "region/resp/dispatch/refusal_check.h"

#include "crdt/base/canary.h"
#include "region/request/request_script.h"

namespace atolldb::resp {

namespace {

// Other overflows come from reading the sum of several regions, or from a decimal sum in version 0.5.
bool is_ordinary_code(const Command& command, Errc code) {
  if (code == Errc::overflow) return command.has(Command::kIncrements);
  return code == Errc::invalid || code == Errc::wrong_type || code == Errc::not_found;
}

}  // namespace

void RefusalCheck::note(const Command& command, const Response& response) {
  is_scripts_reply_ = response.outcome == region::Outcome::done && (command.flags & Command::kScript) != 0;
  if (is_scripts_reply_)
    code_ = region::refusal_of_script(response);
  else if (response.outcome == region::Outcome::rejected && !is_ordinary_code(command, response.code))
    code_ = response.code;
}

// render_failure() turns the result into the same reply again.
std::optional<Error> RefusalCheck::refusal_in(const Output& reply) const {
  using enum ErrorCode;
  const ErrorCode code = reply.outcome().code;
  if (code == none || (is_scripts_reply_ && !code_) || canary("refusal_is_ordinary")) return std::nullopt;
  // PFCOUNT concludes from a refused read that a string is too long for a HyperLogLog.
  if (code == wrong_type && code_ == Errc::too_large && !is_scripts_reply_) return std::nullopt;
  const Failure failure(reply);
  // Redis has NOPERM too, but checks the permissions before a transaction begins.
  for (const ErrorCode refusal : {too_large, busy, full, unavailable, behind, timeout, no_permission,
                                  not_offered, ErrorCode::cross_slot})
    if (code == refusal) return failure.error();
  if (!code_ || (code == unknown && !is_scripts_reply_)) return std::nullopt;
  if (code_ == Errc::invalid) return Failure(not_offered, failure.sentence()).error();
  return Error{*code_, Bytes(failure.sentence())};
}

}  // namespace atolldb::resp
