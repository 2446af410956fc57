#include "region/resp/dispatch/refusal_check.h"

#include <array>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/request_script.h"

namespace atolldb::resp {

namespace {

// Redis has NOPERM too, but checks the permissions before a transaction begins.
constexpr std::array<std::pair<BytesView, Errc>, 7> kRefusalCodes{{{"TOOLARGE", Errc::too_large},
                                                                   {"BUSY", Errc::busy},
                                                                   {"FULL", Errc::full},
                                                                   {"UNAVAILABLE", Errc::unavailable},
                                                                   {"BEHIND", Errc::behind},
                                                                   {"TIMEOUT", Errc::timeout},
                                                                   {"NOPERM", Errc::forbidden}}};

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

// failure_text() turns the result into the same reply again.
std::optional<Error> RefusalCheck::refusal_in(BytesView reply) const {
  if (!reply.starts_with('-') || (is_scripts_reply_ && !code_) || canary("refusal_is_ordinary"))
    return std::nullopt;
  const BytesView line = reply.substr(1, reply.find('\r') - 1), word = line.substr(0, line.find(' '));
  const BytesView message = line.substr(line.find(' ') + 1);
  for (const auto& [name, code] : kRefusalCodes)
    if (word == name) return Error{code, Bytes(message)};
  if (word == "NOTOFFERED" || word == "CROSSSLOT") return Error{Errc::invalid, Bytes(line)};
  if (!code_ || (word == "UNKNOWN" && !is_scripts_reply_)) return std::nullopt;
  return Error{*code_, (code_ == Errc::invalid ? "NOTOFFERED " : "") + Bytes(message)};
}

}  // namespace atolldb::resp
