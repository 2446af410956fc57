#include "region/resp/dispatch/failure.h"

#include <algorithm>

#include "region/request/refusals.h"

namespace atolldb::resp {
namespace {

// A response has the code itself, or has it as its cause, or only replies have the code.
enum class CodeSource : uint8_t { errc, cause, reply };
struct ErrorRow {
  ErrorCode code;
  BytesView word;
  CodeSource source;
  Errc errc = Errc::invalid;
};
constexpr ErrorRow kErrorRows[] = {
    {ErrorCode::other, "ERR", CodeSource::reply},
    {ErrorCode::wrong_type, "WRONGTYPE", CodeSource::errc, Errc::wrong_type},
    {ErrorCode::too_large, "TOOLARGE", CodeSource::errc, Errc::too_large},
    {ErrorCode::busy, "BUSY", CodeSource::errc, Errc::busy},
    {ErrorCode::full, "FULL", CodeSource::errc, Errc::full},
    {ErrorCode::unavailable, "UNAVAILABLE", CodeSource::errc, Errc::unavailable},
    {ErrorCode::unavailable, "UNAVAILABLE", CodeSource::errc, Errc::version},
    {ErrorCode::behind, "BEHIND", CodeSource::errc, Errc::behind},
    {ErrorCode::timeout, "TIMEOUT", CodeSource::errc, Errc::timeout},
    {ErrorCode::no_permission, "NOPERM", CodeSource::errc, Errc::forbidden},
    {ErrorCode::no_permission, "NOPERM", CodeSource::errc, Errc::refused},
    {ErrorCode::not_offered, "NOTOFFERED", CodeSource::cause, cause::kNotOffered},
    {ErrorCode::cross_slot, "CROSSSLOT", CodeSource::cause, cause::kCrossSlot},
    {ErrorCode::invalid_object, "INVALIDOBJ", CodeSource::cause, cause::kInvalidObject},
    {ErrorCode::no_group, "NOGROUP", CodeSource::cause, cause::kNoGroup},
    {ErrorCode::no_group, "NOGROUP", CodeSource::cause, cause::kNoStream},
    {ErrorCode::busy_group, "BUSYGROUP", CodeSource::cause, cause::kBusyGroup},
    {ErrorCode::out_of_memory, "OOM", CodeSource::cause, cause::kOutOfMemory},
    {ErrorCode::no_auth, "NOAUTH", CodeSource::reply, Errc::forbidden},
    {ErrorCode::no_script, "NOSCRIPT", CodeSource::reply, Errc::not_found},
    {ErrorCode::counted, "COUNTED", CodeSource::reply},
    {ErrorCode::unknown, "UNKNOWN", CodeSource::reply, Errc::timeout},
    {ErrorCode::unreplicated, "UNREPLICATED", CodeSource::reply, Errc::unreplicated}};

// Returns the first row with this value, or the row of ERR.
template <typename T>
const ErrorRow& error_row(T ErrorRow::*column, T value) {
  const ErrorRow* row = std::ranges::find(kErrorRows, value, column);
  return row == std::end(kErrorRows) ? kErrorRows[0] : *row;
}
BytesView error_line(BytesView reply) { return reply.substr(1, reply.find('\r') - 1); }

bool may_retry_after(ErrorCode code) {
  return code == ErrorCode::unavailable || code == ErrorCode::timeout || code == ErrorCode::busy;
}

Failure failure_of_response(const region::Response& response) {
  if (response.outcome == region::Outcome::unknown)
    return {response.code == Errc::unreplicated ? ErrorCode::unreplicated : ErrorCode::unknown,
            response.message};
  if (const ErrorRow& row = error_row(&ErrorRow::errc, response.code); row.source == CodeSource::errc)
    return {row.code, response.message};
  const ErrorRow& row = error_row(&ErrorRow::errc, response.cause);
  if (row.source != CodeSource::cause) return {ErrorCode::other, response.message};
  Failure failure(response.message);
  failure.code = row.code;
  return failure;
}

}  // namespace

Failure::Failure(ErrorCode code_in, BytesView sentence)
    : code(code_in), is_retryable(may_retry_after(code)), text(error_row(&ErrorRow::code, code).word) {
  text.append(" ").append(sentence);
}

// A queue entry that follows a failed write must not be repeated, because its job may still be missing.
Failure::Failure(const region::Response& response) : Failure(failure_of_response(response)) {
  is_retryable = is_retryable && !response.follows_failure && !is_lasting(response.cause);
}

Failure::Failure(const Output& reply)
    : code(reply.outcome().code),
      is_retryable(reply.outcome().is_retryable),
      text(error_line(reply.front())) {}

Failure::Failure(const Error& error) : Failure(region::rejected(error)) {}

Error Failure::error() const {
  const ErrorRow& row = error_row(&ErrorRow::code, code);
  if (row.source == CodeSource::cause) return {row.errc, text};
  return {code == ErrorCode::unavailable && !is_retryable ? cause::kNeedsOperator : row.errc,
          Bytes(sentence())};
}

Output Failure::reply() const {
  Output output(ReplyOutcome{code, is_retryable});
  Bytes& out = output.tail().append("-");
  for (const char c : text) out.push_back(c == '\r' || c == '\n' ? ' ' : c);
  out.append("\r\n");
  return output;
}

Errc errc_of(ErrorCode code) { return general_code(error_row(&ErrorRow::code, code).errc); }

// A coordinator that has run a command has no outage, so its UNAVAILABLE lasts until an operator acts.
Failure decode_error(BytesView line) {
  Failure failure = Bytes(line);
  failure.code = error_row(&ErrorRow::word, line.substr(0, line.find(' '))).code;
  failure.is_retryable = may_retry_after(failure.code) && failure.code != ErrorCode::unavailable;
  return failure;
}

ReplyOutcome decode_outcome(BytesView reply) {
  if (!reply.starts_with('-')) return {};
  const Failure failure = decode_error(error_line(reply));
  return {failure.code, failure.is_retryable};
}

}  // namespace atolldb::resp
