#include "region/resp/transactions/left_out.h"

#include <algorithm>
#include <string>
#include <utility>

#include "crdt/base/ensure.h"
#include "crdt/base/glob.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/key_walk.h"

namespace atolldb::resp {

namespace {

constexpr BytesView kLineEnd = "\r\n";

// Returns what stands between the first character of a reply and the end of its first line.
BytesView first_line_of(BytesView reply) { return reply.substr(1, reply.find(kLineEnd) - 1); }

// Adds `more` to the number that follows the character at `at`.
void add_to_number(Bytes& reply, size_t at, size_t more) {
  const BytesView digits = first_line_of(BytesView(reply).substr(at));
  const int64_t sum = parse_number(digits).value_or(0) + static_cast<int64_t>(more);
  reply.replace(at + 1, digits.size(), std::to_string(sum));
}

// Only a listing with a cursor takes options.
bool has_cursor(const Command& listing) { return listing.arity < 0; }

// Requires: the command's arguments are valid. As in SCAN, the last occurrence of an option wins.
bool is_selected(const QueuedCommand& queued, BytesView key, BytesView type) {
  const std::vector<Bytes>& words = queued.words;
  if (queued.command->has(Command::kMatches) && !has_cursor(*queued.command)) return matches(words[1], key);
  bool is_matched = true, is_of_type = true;
  for (size_t i = 2; i + 1 < words.size(); i += 2) {
    if (equals(words[i], "match")) is_matched = matches(words[i + 1], key);
    if (equals(words[i], "type")) is_of_type = lower(words[i + 1]) == type;
  }
  return is_matched && is_of_type;
}

// SCAN may return a key more than once, so the keys need not lie in the range of its page.
Bytes listing_with(const Command& listing, Bytes&& walked, const std::vector<BytesView>& keys) {
  if (walked.starts_with(':')) {
    add_to_number(walked, 0, keys.size());
  } else if (!listing.has(Command::kMatches)) {
    const bool is_null = walked.starts_with('_') || walked.starts_with("$-1");
    if (is_null && !keys.empty()) append_bulk(walked.erase(), keys.front());
  } else {
    add_to_number(walked, has_cursor(listing) ? walked.find('*', 1) : 0, keys.size());
    for (const BytesView key : keys) append_bulk(walked, key);
  }
  return std::move(walked);
}

}  // namespace

bool lists_keys(const Command& command) {
  return command.has(Command::kWalksDatabase) && command.has(Command::kReadOnly);
}

bool flushes_keys(const QueuedCommand& queued) {
  return queued.command->has(Command::kAllKeys) && is_flush(queued.words);
}

std::vector<BytesView> words_for_left_out(const Command& command, std::optional<KeyView> key) {
  if (!key) return {"flushdb"};
  return {lists_keys(command) ? "type" : "del", key->bytes()};
}

Bytes reply_with_left_out(const QueuedCommand& queued, const std::vector<KeyView>& keys,
                          std::vector<Bytes>&& replies) {
  ensure(replies.size() == 1 + keys.size(), "the walk and each left-out key have a reply");
  const bool lists = lists_keys(*queued.command);
  const auto has_failed = [](const Bytes& reply) { return reply.starts_with('-'); };
  if (const auto error = std::ranges::find_if(replies, has_failed); error != replies.end()) {
    const auto did_nothing = [&](const Bytes& one) {
      return has_failed(one) && decode_outcome(one).code != ErrorCode::unknown;
    };
    if (lists || !did_nothing(*error) || std::ranges::all_of(replies, did_nothing)) return *error;
    return "-UNKNOWN some keys may be deleted, and others are not: " + error->substr(1);
  }
  if (!lists) return std::move(replies.front());
  std::vector<BytesView> shown;
  for (size_t i = 0; i < keys.size(); ++i) {
    const BytesView key = keys[i].bytes(), type = first_line_of(replies[i + 1]);
    if (type != "none" && is_selected(queued, key, type)) shown.push_back(key);
  }
  return listing_with(*queued.command, std::move(replies.front()), shown);
}

}  // namespace atolldb::resp
