#include "region/resp/dispatch/statistics.h"

#include <algorithm>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

namespace {

// A script chooses the first word of its errors. Words that do not look like a code, and new codes beyond the
// limit, are counted together. Scripts may fill only half of the table, so that other commands find room.
constexpr size_t kErrorCodeBytesMax = 32, kErrorCodesMax = 256;
constexpr BytesView kOtherErrors = "OTHER";

bool is_error_code(BytesView word) {
  const auto is_allowed = [](char c) {
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '-';
  };
  return !word.empty() && word.size() <= kErrorCodeBytesMax && std::ranges::all_of(word, is_allowed);
}

}  // namespace

Statistics::Statistics() : commands_(all_commands().size()) {}

void Statistics::reset() {
  std::ranges::fill(commands_, OfCommand{});
  *lookups = {};
  errors_.clear();
  errors_total_ = 0;
}

void Statistics::fail(BytesView text) {
  ++errors_total_;
  if (current_ != kNone) ++commands_[current_].failed;
  const BytesView head = text.substr(0, kErrorCodeBytesMax + 1);
  const BytesView word = head.substr(0, head.find(' '));
  // The error of a discarded transaction ends with its cause.
  const BytesView cause =
      word == "EXECABORT" ? text.substr(std::min(text.find(": "), text.size() - 2) + 2) : head;
  if (decode_error(cause).code == ErrorCode::cross_slot) cross_slot.note_error();
  auto counted = errors_.find(word);
  if (counted == errors_.end()) {
    const bool of_script = current_ != kNone && (all_commands()[current_].flags & Command::kScript) != 0;
    const bool has_room = errors_.size() < (of_script ? kErrorCodesMax / 2 : kErrorCodesMax - 1);
    counted = errors_.emplace(has_room && is_error_code(word) ? word : kOtherErrors, 0).first;
  }
  ++counted->second;
}

}  // namespace atolldb::resp
