#pragma once
// The JSON lines that `atoll conflicts resolve --merge` exchanges with the operator's program
// (docs/reference/conflicts.md). Each answer repeats its question's id, so that a stray or missing line
// cannot put a value under the wrong key.

#include <span>
#include <string>
#include <string_view>

#include "region/request/request_conflict.h"
#include "topology/revision.h"

namespace atolldb::tools {

// The question's id is that of the first conflict. Requires: these are all open conflicts of one place.
std::string merge_question(const topology::Revision& names, std::span<const region::ConflictEntry> conflicts);

struct MergeAnswer {
  enum class Kind : uint8_t { skip, keep, value, items };

  std::string id;
  Kind kind = Kind::skip;
  size_t kept = 0;  // the index among the question's values, of which the winning value is the first
  Bytes value;      // Items have the form that the conflicts of lists have.
};
Result<MergeAnswer> parse_merge_answer(std::string_view line);

}  // namespace atolldb::tools
