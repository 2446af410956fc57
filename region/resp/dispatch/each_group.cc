#include "region/resp/dispatch/each_group.h"

#include <algorithm>
#include <numeric>
#include <optional>
#include <utility>

#include "crdt/base/size_limits.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/request_own_keys.h"
#include "region/resp/dispatch/fallback.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/transaction.h"

namespace atolldb::resp {

namespace {

// Holds the indexes of some of a command's keys, in ascending order.
using KeyIndexes = std::span<const uint32_t>;

// Sorts the keys of one command by their groups.
class KeysByGroup {
 public:
  template <typename Word>
  KeysByGroup(const Command& command, std::span<const Word> words, uint8_t database,
              const Placement& placement) {
    const auto step = static_cast<size_t>(command.key_step);
    std::vector<BytesView> groups;
    groups.reserve(words.size() / step);
    for (size_t at = 1; at < words.size(); at += step)
      groups.push_back(placement.group_of({words[at], database}).bytes());
    order_.resize(groups.size());
    std::iota(order_.begin(), order_.end(), 0);
    std::ranges::sort(order_, {}, [&](uint32_t index) { return std::pair(groups[index], index); });
    parts_.reserve(order_.size());
    for (auto first = order_.begin(); first != order_.end(); first += std::ssize(parts_.back())) {
      const auto is_of_other_group = [&](uint32_t index) { return groups[index] != groups[*first]; };
      parts_.emplace_back(first, std::find_if(first + 1, order_.end(), is_of_other_group));
    }
  }
  KeysByGroup(const KeysByGroup&) = delete;
  KeysByGroup& operator=(const KeysByGroup&) = delete;

  const std::vector<KeyIndexes>& parts() const { return parts_; }
  size_t key_count() const { return order_.size(); }

 private:
  std::vector<uint32_t> order_;
  std::vector<KeyIndexes> parts_;  // These spans point into `order_`.
};

struct Part {
  KeyIndexes keys;
  std::optional<GroupCall> call;  // A part without a call has one key, and uses that key's request.
};

// Returns nothing if the group's keys exceed one transaction, or if one of them has to get its own error.
std::optional<GroupCall> call_of_group(const Conversation& c, const Node& node, const Command& command,
                                       KeyIndexes indexes) {
  const auto step = static_cast<size_t>(command.key_step);
  std::vector<BytesView> words{c.words[0]};
  std::vector<KeyView> keys;
  for (const uint32_t index : indexes) {
    const size_t at = 1 + index * step;
    for (size_t word = at; word < at + step; ++word) words.emplace_back(c.words[word]);
    const KeyView key = keys.emplace_back(c.words[at], c.database);
    if (key.size() > kKeyBytesMax || region::is_own(key)) return std::nullopt;
  }
  if (Transaction::bytes_of(words) > Transaction::kBytesMax) return std::nullopt;
  GroupCall call = call_on_keys(c, node, words, keys);
  region::arg::Resp3::set(call.request, false);
  call.extra_ms += words.size() / GroupCall::kWordsInMillisecond;
  return call;
}

// Takes the next line of a reply in the Redis protocol, and returns its number.
int64_t take_number(BytesView& reply) {
  const size_t end = reply.find("\r\n");
  const int64_t number = parse_number(reply.substr(1, end - 1)).value_or(0);
  reply.remove_prefix(end + 2);
  return number;
}

// Gives each key the response that its own request would have had. A count does not say which keys it means,
// so it goes to the first keys.
void spread_reply(const Response& whole, KeyIndexes keys, std::vector<Response>& responses) {
  const bool has_reply = whole.outcome == region::Outcome::done && !whole.values.empty();
  if (!has_reply || whole.values.back().starts_with('-')) {
    Response failure = whole;
    if (has_reply)
      failure = region::rejected(Failure(decode_reply(Bytes(whole.values.back()))).error());
    else if (whole.outcome == region::Outcome::done)
      failure = region::uncertain(Errc::corrupt, "the keys' coordinator has sent no reply");
    for (const uint32_t key : keys) responses[key] = failure;
    return;
  }
  BytesView reply = whole.values.back();
  const char type = reply.front();
  int64_t count = type == '+' ? std::ssize(keys) : take_number(reply);
  for (const uint32_t key : keys) {
    Response& own = responses[key];
    if (type != '*') {
      own.found = count-- > 0;
      own.number = own.found ? 1 : 0;
    } else if (const int64_t bytes = take_number(reply); bytes >= 0) {
      own.found = true;
      own.value = reply.substr(0, static_cast<size_t>(bytes));
      reply.remove_prefix(own.value.size() + 2);
    }
  }
}

// Fetches the rest of a call's reply, if `response` has only its first portion.
Task<Response> complete_reply(Conversation& c, GroupCall& call, Response response) {
  if (!call.take(response)) co_return region::uncertain(Errc::corrupt, kReplyLost + response.message);
  if (!call.has_more()) co_return response;
  co_return co_await c.ask_replies(call);
}

std::vector<Part> plan_parts(const Conversation& c, const Node& node, const Command& command,
                             const KeysByGroup& sorted) {
  std::vector<Part> parts;
  for (const KeyIndexes keys : sorted.parts()) {
    if (auto call = keys.size() > 1 ? call_of_group(c, node, command, keys) : std::nullopt)
      parts.push_back({keys, std::move(call)});
    else
      for (size_t i = 0; i < keys.size(); ++i) parts.push_back({keys.subspan(i, 1), std::nullopt});
  }
  return parts;
}

// A group that exceeds the limits of one update goes on key by key, as it does when it is the only group.
Task<std::vector<Response>> call_groups(Conversation& c, const Node& node, std::vector<Request> requests) {
  const Command& command = *find_command(c.words[0]);
  const KeysByGroup sorted(command, std::span<const Bytes>(c.words), c.database, node.placement);
  std::vector<Part> parts = plan_parts(c, node, command, sorted);
  std::vector<Request> round;
  round.reserve(parts.size());
  for (Part& part : parts)
    round.push_back(part.call ? part.call->next_request() : std::move(requests[part.keys.front()]));
  c.who = region::kNodeItself;  // The rights to all keys have been checked.
  std::vector<Response> answers = co_await c.ask_all(std::move(round));
  for (const Response& answer : answers) c.keep(answer);

  std::vector<Response> responses(requests.size());
  std::vector<uint32_t> split_keys;
  size_t value_bytes = 0;
  for (size_t i = 0; i < parts.size(); ++i) {
    Part& part = parts[i];
    if (!part.call) {
      responses[part.keys.front()] = std::move(answers[i]);
    } else if (falls_back(c, answers[i]) && !c.has_read_too_much()) {
      split_keys.insert(split_keys.end(), part.keys.begin(), part.keys.end());
    } else {
      const Response whole = co_await complete_reply(c, *part.call, std::move(answers[i]));
      spread_reply(whole, part.keys, responses);
    }
    for (const uint32_t key : part.keys) value_bytes += responses[key].value.size();
    if (c.writes || value_bytes <= limit_of(SizeLimit::read_bytes, c.read_bytes_max())) continue;
    const std::string why = region::with_key_named(c.why_too_large(), c.words[1 + part.keys.front()]);
    responses.front() = region::rejected(Errc::too_large, why);
    co_return responses;
  }
  std::vector<Request> single;
  single.reserve(split_keys.size());
  for (const uint32_t key : split_keys) single.push_back(std::move(requests[key]));
  answers = co_await c.ask_all(std::move(single));
  for (size_t i = 0; i < split_keys.size(); ++i) responses[split_keys[i]] = std::move(answers[i]);
  co_return responses;
}

Task<std::vector<Response>> ask_each_key(Conversation& c, std::vector<Request> requests) {
  co_return co_await c.ask_all(std::move(requests));
}

}  // namespace

bool repeats_one_of_its_groups(const Command& command, std::span<const BytesView> words, uint8_t database,
                               const Placement& placement) {
  const auto step = static_cast<size_t>(command.key_step);
  if (!command.has(Command::kEachKey) || !placement.by_slots || words.size() <= 3 * step) return false;
  const KeysByGroup sorted(command, words, database, placement);
  return sorted.parts().size() > 1 && sorted.parts().size() < sorted.key_count();
}

Task<std::vector<Response>> ask_each_group(Conversation& c, const Node& node, std::vector<Request> requests) {
  return c.attempt == Attempt::each_group ? call_groups(c, node, std::move(requests))
                                          : ask_each_key(c, std::move(requests));
}

}  // namespace atolldb::resp
