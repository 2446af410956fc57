#include "region/resp/dispatch/one_group.h"

#include <algorithm>

#include "region/request/request_own_keys.h"
#include "region/request/request_transaction.h"

namespace atolldb::resp {

std::vector<KeyView> placed_keys_of(const Command& command, std::span<const BytesView> words,
                                    uint8_t database, const Placement& placement) {
  std::vector<KeyView> keys = keys_in(database, command, words);
  if ((command.flags & Command::kScript) != 0 && placement.by_slots) std::erase(keys, KeyView({}, database));
  return keys;
}

// A key that nobody may use must fail only its own command, and not the other commands of its group.
std::optional<KeyView> key_of_sole_group(const Command& command, std::span<const BytesView> words,
                                         uint8_t database, const Placement& placement) {
  if ((command.flags & Command::kAtOnce) != 0) return std::nullopt;
  const auto is_fit = [&](KeyView key) {
    return !placement.by_slots || (key.size() <= kKeyBytesMax && !region::is_own(key));
  };
  // MOVE names one key, but uses it in two databases.
  if (has_one_key(command) && (command.flags & Command::kIsolated) == 0) {
    const KeyView key(words[1], database);
    return is_fit(key) ? std::optional(key) : std::nullopt;
  }
  const std::vector<KeyView> keys = placed_keys_of(command, words, database, placement);
  const auto belongs = [&](KeyView key) {
    return placement.are_in_one_group(key, keys.front()) && is_fit(key);
  };
  if (keys.empty() || !std::ranges::all_of(keys, belongs)) return std::nullopt;
  return keys.front();
}

bool spans_one_group(const Command& command, std::span<const BytesView> words, uint8_t database,
                     const Placement& placement) {
  if (!placement.by_slots || words.size() < 3 || has_one_key(command) ||
      (command.flags & Command::kScript) != 0)
    return false;
  const auto at = static_cast<size_t>(command.first_key);
  const size_t second = at + static_cast<size_t>(command.key_step);
  if (command.last_key == -1 &&
      (second >= words.size() ||
       !placement.are_in_one_group({words[at], database}, {words[second], database})))
    return false;  // This spares most commands on untagged keys the list of their keys.
  const std::optional<KeyView> first = key_of_sole_group(command, words, database, placement);
  return first &&
         std::ranges::any_of(keys_of(command, words), [&](BytesView key) { return key != first->bytes(); });
}

void append_command(Bytes& out, std::span<const BytesView> words) {
  out.append("*").append(std::to_string(words.size())).append("\r\n");
  for (const BytesView word : words) append_bulk(out, word);
}

Request as_transaction(const Conversation& c, const Node& node) {
  constexpr uint32_t kKeyMs = 10;  // Each key may have a large value.
  const std::vector<BytesView> words(c.words.begin(), c.words.end());
  const std::vector<KeyView> keys = keys_in(c.database, *find_command(words.front()), words);
  Request request{.op = c.writes ? Op::transaction : Op::transaction_read, .key = Key(keys.front())};
  append_command(request.value, words);
  request.args.resize(region::kTransactionTextsFrom);
  region::use_group(request, node.access->key_rights(c.who));
  for (const KeyView key : keys) region::declare_key(request, key);
  region::arg::Resp3::set(request, c.reply.three());
  request.deadline_ms = region::default_deadline_ms(request) +
                        std::min(kKeyMs * static_cast<uint32_t>(keys.size()), region::kDeadlineDefaultMs);
  return request;
}

void write_last_reply(Conversation& c, Response&& response) {
  if (c.failed(response)) return;
  if (response.values.empty()) return c.reply.error("UNKNOWN the keys' coordinator has sent no reply");
  Bytes& reply = response.values.back();
  if (reply.starts_with('-')) return c.reply.error(BytesView(reply).substr(1, reply.find('\r') - 1));
  c.output.append(std::move(reply));
}

Routine run_at_coordinator(Conversation& c, const Node& node) {
  Request request = as_transaction(c, node);
  Response response = co_await c.ask_replies(std::move(request));
  write_last_reply(c, std::move(response));
}

}  // namespace atolldb::resp
