// The pops of lists and sorted sets that block, that try several keys in their order, or that move an item
// (docs/internals/replication.md, rule 43). In a script or transaction, none of them waits.

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <string>

#include "region/request/arguments.h"
#include "region/resp/commands/blocked_command.h"
#include "region/resp/commands/zset_words.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/transactions/lone_command.h"

namespace atolldb::resp {
namespace {

// One of these commands, parsed.
struct PopCommand {
  Request pop;  // without its key
  size_t first_key = 1, keys = 0;
  void (*write)(Writer& reply, BytesView key, Response&& popped) = nullptr;
  int64_t timeout_ms = 0;       // 0: none
  const char* fault = nullptr;  // the error reply to a malformed command
};

// -- Replies

void write_key_and_item(Writer& reply, BytesView key, Response&& popped) {
  reply.array(2);
  reply.bulk(key);
  reply.bulk(std::move(popped.values.front()));
}

void write_key_and_items(Writer& reply, BytesView key, Response&& popped) {
  reply.array(2);
  reply.bulk(key);
  reply.strings(popped.values);
}

void write_moved_item(Writer& reply, BytesView, Response&& popped) { reply.bulk(std::move(popped.value)); }

void write_key_and_member(Writer& reply, BytesView key, Response&& popped) {
  reply.array(3);
  reply.bulk(key);
  reply.bulk(std::move(popped.values.front()));
  write_score(reply, popped.values.back());
}

void write_key_and_members(Writer& reply, BytesView key, Response&& popped) {
  reply.array(2);
  reply.bulk(key);
  reply.array(popped.values.size() / 2);
  for (size_t i = 0; i + 1 < popped.values.size(); i += 2) {
    reply.array(2);
    reply.bulk(std::move(popped.values[i]));
    write_score(reply, popped.values[i + 1]);
  }
}

// -- Parsing

// Reads LEFT or RIGHT.
std::optional<bool> is_right(BytesView word) {
  if (!equals(word, "left") && !equals(word, "right")) return std::nullopt;
  return equals(word, "right");
}

// Returns the request of LMOVE, or nothing if `from` or `to` is neither LEFT nor RIGHT.
std::optional<region::Request> move_request(BytesView from, BytesView to) {
  const std::optional<bool> from_right = is_right(from), to_right = is_right(to);
  if (!from_right || !to_right) return std::nullopt;
  region::Request request = request_of(region::Op::lmove, {});
  region::arg::FromRight::set(request, *from_right);
  region::arg::ToRight::set(request, *to_right);
  return request;
}

void read_timeout(const Bytes& word, PopCommand& command) {
  if (command.fault != nullptr) return;
  char* end = nullptr;
  const long double ms = std::ceil(1000 * std::strtold(word.c_str(), &end));
  if (word.empty() || word.front() <= ' ' || end != word.c_str() + word.size() || std::isnan(ms))
    command.fault = "ERR timeout is not a float or out of range";
  else if (ms < 0)
    command.fault = "ERR timeout is negative";
  else if (ms > static_cast<long double>(INT64_MAX / 2))
    command.fault = "ERR timeout is out of range";
  else
    command.timeout_ms = static_cast<int64_t>(ms);
}

// Returns the pop of one item or member. The end is LEFT or RIGHT, or MIN or MAX of a sorted set.
std::optional<Request> pop_at(BytesView end, bool of_sorted_set) {
  const std::optional<bool> right = is_right(end);
  if (of_sorted_set ? !equals(end, "min") && !equals(end, "max") : !right) return std::nullopt;
  Request pop = request_of(of_sorted_set ? Op::zpop : right == true ? Op::rpop : Op::lpop, {});
  if (of_sorted_set) pop.args.push_back(lower(end));
  region::arg::Count::set(pop, 1);
  return pop;
}

// key [key ...] timeout
PopCommand pop_of_one(const Words<Bytes>& words, BytesView end, bool of_sorted_set) {
  PopCommand command{.pop = pop_at(end, of_sorted_set).value_or(Request()),
                     .keys = words.size() - 2,
                     .write = of_sorted_set ? write_key_and_member : write_key_and_item};
  read_timeout(words[words.size() - 1], command);
  return command;
}

// Parses `numkeys key [key ...] end [COUNT count]`, starting at the argument `at`.
PopCommand pop_of_many(const Words<Bytes>& words, size_t at, bool of_sorted_set) {
  const int64_t keys = parse_number(words[at]).value_or(0);
  if (keys <= 0) return {.fault = "ERR numkeys should be greater than 0"};
  const size_t end_at = at + 1 + static_cast<size_t>(keys);
  std::optional<Request> pop = end_at < words.size() ? pop_at(words[end_at], of_sorted_set) : std::nullopt;
  if (!pop) return {.fault = kSyntax};
  if (end_at + 1 < words.size()) {
    if (!equals(words[end_at + 1], "count") || end_at + 2 == words.size()) return {.fault = kSyntax};
    const int64_t count = parse_number(words[end_at + 2]).value_or(0);
    if (count <= 0) return {.fault = "ERR count should be greater than 0"};
    region::arg::Count::set(*pop, count);
    if (end_at + 3 < words.size()) return {.fault = kSyntax};
  }
  return {std::move(*pop), at + 1, static_cast<size_t>(keys),
          of_sorted_set ? write_key_and_members : write_key_and_items};
}

// source destination ... [timeout]
PopCommand pop_and_push(const Words<Bytes>& words, BytesView from, BytesView to, bool blocks) {
  std::optional<Request> move = move_request(from, to);
  if (!move) return {.fault = kSyntax};
  PopCommand command{.pop = std::move(*move), .keys = 1, .write = write_moved_item};
  if (blocks) read_timeout(words[words.size() - 1], command);
  return command;
}

// -- Popping and waiting

Request pop_of_key(const PopCommand& command, BytesView key) {
  Request pop = command.pop;
  pop.key = Key(key);
  return pop;
}

// Replies and returns true if the pop has failed or has found something.
bool answers_pop(Conversation& c, const PopCommand& command, BytesView key, Response&& popped) {
  if (c.failed(popped)) return true;
  if (command.pop.op == Op::lmove ? !popped.found : popped.values.empty()) return false;
  command.write(c.reply, key, std::move(popped));
  return true;
}

bool moves_to_other_list(const Conversation& c, const PopCommand& command) {
  return command.pop.op == Op::lmove && c.words[1] != c.words[2];
}

// This runs on drafts. It pushes before it pops, so an item that cannot be pushed stays in place.
Task<> move_between_lists(Conversation& c, bool from_right, bool to_right) {
  Request look = request_of(Op::lindex, c.words[1]);
  look.args.emplace_back(from_right ? "-1" : "0");
  Response item = co_await c.ask(std::move(look));
  if (c.failed(item)) co_return;
  if (!item.found) co_return c.reply.null();
  Request push = request_of(to_right ? Op::rpush : Op::lpush, c.words[2]);
  push.args.push_back(item.value);
  if (const Response pushed = co_await c.ask(std::move(push)); c.failed(pushed)) co_return;
  Request pop = request_of(from_right ? Op::rpop : Op::lpop, c.words[1]);
  region::arg::Count::set(pop, 1);
  if (const Response popped = co_await c.ask(std::move(pop)); !c.failed(popped))
    c.reply.bulk(std::move(item.value));
}

// The first reply shows whether the source is still a list. If it is not, the client goes on waiting.
GroupCall woken_move(const Conversation& c, const Node& node) {
  GroupCall move = call_of_command(c, node);
  Bytes count;
  append_command(count, std::array<BytesView, 2>{"llen", c.words[1]});
  move.request.value.insert(0, count);
  region::arg::IsWoken::set(move.request, true);
  return move;
}

BlockedCommand block_for_items(Conversation& c, const Node& node, const PopCommand& command) {
  using For = region::Wait::For;
  if (moves_to_other_list(c, command))
    return {c, node, For::move, {c.words[1], region::kMovesTo + c.words[2]}, command.timeout_ms};
  const auto first = c.words.from(command.first_key).begin();
  return {c, node, command.pop.op == Op::zpop ? For::sorted_set : For::list,
          std::vector<Bytes>(first, first + static_cast<ptrdiff_t>(command.keys)), command.timeout_ms};
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): a coroutine outlives the arguments of its caller.
Task<> pop_or_wait(Conversation& c, const Node& node, const PopCommand command) {
  if (command.fault != nullptr) co_return c.reply.error(command.fault);
  const std::vector<BytesView> words(c.words.begin(), c.words.end());
  const bool tries_all_at_once = c.blocking.connection != 0 &&
                                 spans_one_group(*find_command(words[0]), words, c.database, node.placement);
  if (tries_all_at_once) {
    if (gives_up(c)) co_return;
    GroupCall all = call_of_command(c, node);
    region::arg::MayBlock::set(all.request, true);
    Response tried = co_await c.ask_replies(all);
    if (!has_found_nothing(tried)) co_return write_last_reply(c, std::move(tried));
  }
  for (size_t i = command.first_key; i < command.first_key + command.keys && !tries_all_at_once; ++i) {
    if (gives_up(c)) co_return;
    Request pop = pop_of_key(command, c.words[i]);
    if (c.blocking.connection != 0) pop.value = region::kPopMayBlock;
    Response popped = co_await c.ask(std::move(pop));
    if (answers_pop(c, command, c.words[i], std::move(popped))) co_return;
  }
  if (c.blocking.connection == 0)
    co_return command.pop.op == Op::lmove ? c.reply.null() : c.reply.null_array();
  BlockedCommand blocked = block_for_items(c, node, command);
  while (!blocked.has_timed_out()) {
    const Response ended = co_await c.ask(blocked.begin_wait());
    if (!blocked.end_wait(ended)) co_return;
    if (moves_to_other_list(c, command)) {
      GroupCall move = woken_move(c, node);
      Response tried = co_await c.ask_replies(move);
      if (has_found_nothing(tried) || (!tried.values.empty() && tried.values.front().starts_with('-')))
        continue;
      if (tried.values.empty() || tried.values.back().starts_with('-'))
        co_await c.ask(blocked.decline(c.words[1]));
      co_return write_last_reply(c, std::move(tried));
    }
    // Only this key is tried, since the items of the other keys are meant for other clients.
    Request pop = pop_of_key(command, ended.value);
    pop.passes_holds = true;  // The requests that could take the item wait for this pop.
    Response popped = co_await c.ask(std::move(pop));
    const bool has_other_type =
        popped.outcome == region::Outcome::rejected && popped.code == Errc::wrong_type;
    if (!has_other_type && answers_pop(c, command, ended.value, std::move(popped))) co_return;
  }
  c.reply.null_array();
}

Task<> blpop(Conversation& c, const Node& node) {
  return pop_or_wait(c, node, pop_of_one(c.words, "left", false));
}
Task<> brpop(Conversation& c, const Node& node) {
  return pop_or_wait(c, node, pop_of_one(c.words, "right", false));
}
Task<> bzpopmin(Conversation& c, const Node& node) {
  return pop_or_wait(c, node, pop_of_one(c.words, "min", true));
}
Task<> bzpopmax(Conversation& c, const Node& node) {
  return pop_or_wait(c, node, pop_of_one(c.words, "max", true));
}

// Each try is a transaction on both lists. An empty source needs none, so idle workers lock nothing.
Task<> blocking_move_across_groups(Conversation& c, const Node& node, int64_t timeout_ms) {
  if (gives_up(c)) co_return;
  const Response length = co_await c.ask(request_of(Op::llen, c.words[1]));
  if (c.failed(length)) co_return;
  std::optional<BlockedCommand> blocked;
  for (bool has_items = length.number > 0;; has_items = true) {
    if (has_items) {
      co_await c.pause(Conversation::Pause::turn);
      if (gives_up(c)) co_return;
      Output reply;
      const auto woken_for = blocked ? std::optional(KeyView(c.words[1], c.database)) : std::nullopt;
      co_await try_blocked_move(c, node, woken_for, reply);
      if (blocked && reply.front().starts_with('-')) co_await c.ask(blocked->decline(c.words[1]));
      if (!is_null_reply(reply.front())) co_return c.output.append(std::move(reply));
    }
    if (!blocked) blocked.emplace(c, node, region::Wait::For::list, std::vector{c.words[1]}, timeout_ms);
    if (blocked->has_timed_out()) co_return c.reply.null_array();
    const Response ended = co_await c.ask(blocked->begin_wait());
    if (!blocked->end_wait(ended)) co_return;
  }
}

// LMOVE between two lists normally arrives here inside the transaction that way_of() has chosen, and goes on
// in move_between_lists(). Only a move that may wait starts its transactions by itself.
Task<> move_or_wait(Conversation& c, const Node& node, PopCommand&& command) {
  const bool may_wait = c.blocking.connection != 0;
  if (command.fault == nullptr && may_wait &&
      !node.placement.are_in_one_group({c.words[1], c.database}, {c.words[2], c.database}))
    return blocking_move_across_groups(c, node, command.timeout_ms);
  if (command.fault != nullptr || may_wait || !moves_to_other_list(c, command))
    return pop_or_wait(c, node, std::move(command));
  if (!c.has_draft()) return run_at_coordinator(c, node);
  return move_between_lists(c, region::arg::FromRight::of(command.pop),
                            region::arg::ToRight::of(command.pop));
}

template <bool kBlocks>
Task<> lmove(Conversation& c, const Node& node) {
  return move_or_wait(c, node, pop_and_push(c.words, c.words[3], c.words[4], kBlocks));
}
template <bool kBlocks>
Task<> rpoplpush(Conversation& c, const Node& node) {
  return move_or_wait(c, node, pop_and_push(c.words, "right", "left", kBlocks));
}

template <bool kIsSorted>
Task<> multi_pop(Conversation& c, const Node& node) {
  return pop_or_wait(c, node, pop_of_many(c.words, 1, kIsSorted));
}

template <bool kIsSorted>
Task<> blocking_multi_pop(Conversation& c, const Node& node) {
  PopCommand command = pop_of_many(c.words, 2, kIsSorted);
  read_timeout(c.words[1], command);
  return pop_or_wait(c, node, std::move(command));
}

constexpr uint64_t kBlockingWrite = kWrite | kBlocks;
constexpr uint64_t kMovesItem = kWrite | kOneStep | kOneGroup;

constexpr Command kBlockingCommands[] = {
    {"blmove", 6, kBlockingWrite | kOneGroup | kSwaps, key_at(kTakes, 1) + key_at(kAdds, 2), "list",
     "Waits for an item, and does what LMOVE does.", nullptr, lmove<true>},
    {"blmpop", -5, kBlockingWrite | kPops, counted_keys(kTakes, 2), "list",
     "Waits for an item, and does what LMPOP does.", nullptr, blocking_multi_pop<false>},
    {"blpop", -3, kBlockingWrite | kPops, key_range(kTakes, 1, -2), "list",
     "Waits for an item in any of the lists, and pops the first one.", nullptr, blpop},
    {"brpop", -3, kBlockingWrite | kPops, key_range(kTakes, 1, -2), "list",
     "Waits for an item in any of the lists, and pops the last one.", nullptr, brpop},
    {"brpoplpush", 4, kBlockingWrite | kOneGroup | kSwaps, key_at(kTakes, 1) + key_at(kAdds, 2), "list",
     "Waits for an item, and does what RPOPLPUSH does.", nullptr, rpoplpush<true>},
    {"bzmpop", -5, kBlockingWrite | kPops, counted_keys(kTakes, 2), "sorted-set",
     "Waits for a member, and does what ZMPOP does.", nullptr, blocking_multi_pop<true>},
    {"bzpopmax", -3, kBlockingWrite | kFast | kPops, key_range(kTakes, 1, -2), "sorted-set",
     "Waits for a member in any of the sorted sets, and pops the highest one.", nullptr, bzpopmax},
    {"bzpopmin", -3, kBlockingWrite | kFast | kPops, key_range(kTakes, 1, -2), "sorted-set",
     "Waits for a member in any of the sorted sets, and pops the lowest one.", nullptr, bzpopmin},
    {"lmove", 5, kMovesItem | kSwaps, key_at(kTakes, 1) + key_at(kAdds, 2), "list",
     "Moves an item from one end of a list to an end of a list.", nullptr, lmove<false>},
    {"lmpop", -4, kWrite | kPops, counted_keys(kTakes, 1), "list",
     "Pops items from the first list that has any.", nullptr, multi_pop<false>},
    {"rpoplpush", 3, kMovesItem | kSwaps, key_at(kTakes, 1) + key_at(kAdds, 2), "list",
     "Moves the last item of a list to the front of a list.", nullptr, rpoplpush<false>},
    {"zmpop", -4, kWrite | kPops, counted_keys(kTakes, 1), "sorted-set",
     "Pops members from the first sorted set that has any.", nullptr, multi_pop<true>},
};

}  // namespace

std::span<const Command> blocking_commands() { return kBlockingCommands; }

}  // namespace atolldb::resp
