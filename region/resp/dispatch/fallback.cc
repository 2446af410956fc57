#include "region/resp/dispatch/fallback.h"

#include <vector>

namespace atolldb::resp {

namespace {

// Only a removal that has joined a pipeline (Way::joined) calls a group with one key.
bool removes_items(const Command& command) {
  return command.has(Command::kWrite) && !may_name_several_keys(command) &&
         command.has(Command::kLooksFirst | Command::kJoins);
}

}  // namespace

// The delete of a single key has no size limit (rule 90), and neither has a removal in portions. A full disk
// may still have room for either.
bool falls_back(const Command& command, std::span<const BytesView> words, Attempt attempt,
                ErrorCode refusal) {
  const bool is_too_large = refusal == ErrorCode::too_large;
  const bool is_full = refusal == ErrorCode::full;
  const bool deletes_keys = command.has(Command::kEachKey) && command.has(Command::kClears);
  if (attempt == Attempt::each_group) return is_too_large || (is_full && deletes_keys);
  if (attempt == Attempt::group)
    return removes_items(command) ? is_too_large || is_full
                                  : is_too_large && (deletes_keys || stores_from_sources(command));
  return attempt == Attempt::lone && !command.has(Command::kIsolated | Command::kOneGroup, words) &&
         (is_too_large || refusal == ErrorCode::not_offered ||
          (is_full && key_use(command) == KeySpec::kRemoves));
}

bool falls_back(const Conversation& c, const Response& response) {
  if (c.attempt == Attempt::none || response.outcome != region::Outcome::rejected ||
      (response.code != Errc::too_large && response.code != Errc::full))
    return false;
  const std::vector<BytesView> words(c.words.begin(), c.words.end());
  return falls_back(*find_command(words.front()), words, c.attempt,
                    response.code == Errc::full ? ErrorCode::full : ErrorCode::too_large);
}

}  // namespace atolldb::resp
