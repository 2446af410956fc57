// Strings and counters.

#include <algorithm>
#include <unordered_set>

#include "crdt/base/printable.h"
#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/request/value_condition.h"
#include "region/request/write_effects.h"
#include "region/resp/commands/string_ranges.h"
#include "region/resp/commands/zset_words.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/each_group.h"
#include "region/resp/dispatch/portions.h"
#include "region/resp/dispatch/repeated_reads.h"
#include "region/resp/protocol/expiry.h"

namespace atolldb::resp {
namespace {

using region::Condition;

void get(Call& call) { call.ask(request_of(Op::get, call.words[1]), render_value); }

Request set_of(BytesView key, BytesView value) {
  Request request = request_of(Op::set, key);
  request.value = value;
  return request;
}

// Replies with the old value if it was requested. Otherwise replies OK, or null if the condition failed.
void render_set(Writer& reply, Response&& response, int64_t wants_old) {
  if (wants_old != 0) return render_value(reply, std::move(response), 0);
  if (response.number == 0) return reply.null();
  reply.ok();
}

// Reads the options of SET from the argument `first` on. Returns the error to reply with, if any.
std::optional<std::string> read_set_options(const Words<BytesView>& words, size_t first, Request& request) {
  ExpiryOptions expiry(words[0]);
  for (size_t i = first; i < words.size(); ++i) {
    const BytesView word = words[i];
    const bool absent = equals(word, "nx"), present = equals(word, "xx");
    const Condition condition = absent ? Condition::absent : Condition::present;
    if ((absent || present) && (request.condition == Condition::none || request.condition == condition)) {
      request.condition = condition;
    } else if (equals(word, "get")) {
      request.want_old = true;
    } else if (!expiry.take(words, i, "keepttl")) {
      Bytes name = lower(word);
      if (++i == words.size() || request.op != Op::set || !region::ValueCondition::parse(name, {}))
        return kSyntax;
      request.op = Op::set_if;
      request.args = {std::move(name), Bytes(words[i])};
    }
  }
  if (request.op != Op::set && request.condition != Condition::none) return kSyntax;
  return expiry.read(request.expiry);
}

void set(Call& call) {
  Request request = set_of(call.words[1], call.words[2]);
  if (call.words.size() > 3)
    if (const auto fault = read_set_options(call.words, 3, request)) return call.reply.error(*fault);
  const bool wants_old = request.want_old;
  call.ask(std::move(request), render_set, wants_old ? 1 : 0);
}

void setnx(Call& call) {
  Request request = set_of(call.words[1], call.words[2]);
  request.condition = Condition::absent;
  call.ask(std::move(request), render_number);
}

void getset(Call& call) {
  Request request = set_of(call.words[1], call.words[2]);
  request.want_old = true;
  call.ask(std::move(request), render_value);
}

Request read_to_compare(BytesView key, const region::ValueCondition& condition) {
  Request request = condition.read_of(key);
  region::arg::IsInternalRead::set(request, true);
  return request;
}

Task<> delifeq(Conversation& c, const Node&) {
  const region::ValueCondition condition{.operand = c.words[2]};
  const Response stored = co_await c.ask(read_to_compare(c.words[1], condition));
  if (c.failed(stored)) co_return;
  if (!stored.found || !condition.holds_for(stored.value)) co_return c.reply.integer(0);
  const Response deleted = co_await c.ask(request_of(Op::del, c.words[1]));
  if (!c.failed(deleted)) c.reply.integer(1);
}

Task<> delex(Conversation& c, const Node&) {
  if (c.words.size() != 2) {
    if (c.words.size() != 4) co_return c.reply.error(wrong_arity(c.words[0]));
    const auto condition = region::ValueCondition::parse(lower(c.words[2]), c.words[3]);
    if (!condition) co_return c.reply.error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    if (!condition->has_valid_operand())
      co_return c.reply.error(Failure(ErrorCode::other, region::ValueCondition::kBadDigest));
    const Response stored = co_await c.ask(read_to_compare(c.words[1], *condition));
    if (stored.code == Errc::wrong_type)
      co_return c.reply.error("ERR Key should be of string type if conditions are specified");
    if (c.failed(stored)) co_return;
    if (!stored.found || !condition->holds_for(stored.value)) co_return c.reply.integer(0);
  }
  const Response deleted = co_await c.ask(request_of(Op::del, c.words[1]));
  if (!c.failed(deleted)) c.reply.integer(deleted.number);
}

uint64_t flags_of_delex(std::span<const BytesView> words) { return words.size() == 2 ? kClears : kNoFlags; }

void render_digest(Writer& reply, Response&& response, int64_t) {
  response.found ? reply.bulk(region::digest_of_value(response.value)) : reply.null();
}

void append(Call& call) {
  Request request = request_of(Op::append, call.words[1]);
  request.value = call.words[2];
  call.ask(std::move(request), render_number);
}

void setrange(Call& call) {
  const auto offset = parse_number(call.words[2]);
  if (!offset) return call.reply.error(kNotANumber);
  if (*offset < 0) return call.reply.error("ERR offset is out of range");
  Request request = request_of(Op::setrange, call.words[1]);
  region::arg::Offset::set(request, *offset);
  request.value = call.words[3];
  call.ask(std::move(request), render_number);
}

void string_length(Call& call) {
  StringRange nothing;
  Request request = nothing.request(call.node, call.words[1]);
  call.ask(std::move(request), nothing.is_whole ? render_length : render_number);
}

Task<> getrange(Conversation& c, const Node& node) {
  const auto from = parse_number(c.words[2]), to = parse_number(c.words[3]);
  if (!from || !to) {
    c.reply.error(kNotANumber);
    co_return;
  }
  StringRange range{*from, *to};
  const Response value = co_await c.ask(range.request(node, c.words[1]));
  if (!c.failed(value)) c.reply.bulk(range.bytes_in(value));
}

Task<> mget(Conversation& c, const Node& node) {
  std::vector<Request> requests;
  for (size_t i = 1; i < c.words.size(); ++i) requests.push_back(request_of(Op::get, c.words[i]));
  const size_t copies = merge_repeated_reads(requests);
  std::vector<Response> values = co_await ask_each_group(c, node, std::move(requests));
  for (const Response& value : values)
    if (value.code != Errc::wrong_type && c.failed(value)) co_return;
  if (copies > 1) {
    if (copies * values.front().value.size() > Conversation::kAnswerBytesMax) {
      c.reply.error(Failure(ErrorCode::too_large, "the values that this command reads are larger than " +
                                                      std::to_string(Conversation::kAnswerBytesMax >> 20) +
                                                      " MiB together; read fewer at once (key '" +
                                                      printable_name(c.words[1]) + "')"));
      co_return;
    }
    values.resize(copies, Response(values.front()));
  }
  c.reply.array(values.size());
  // A key of another type is not `found`, and so yields null.
  for (Response& value : values) render_value(c.reply, std::move(value), 0);
}

std::vector<Request> sets_of(const Words<Bytes>& words) {
  std::vector<Request> requests;
  for (size_t i = 1; i + 1 < words.size(); i += 2) requests.push_back(set_of(words[i], words[i + 1]));
  return requests;
}

// If a key is given twice, its last value wins, as in Redis. The result has the reverse order.
std::vector<Request> once_for_each_key(std::vector<Request> sets) {
  std::unordered_set<Bytes> later;
  std::vector<Request> once;
  for (auto at = sets.rbegin(); at != sets.rend(); ++at)
    if (later.insert(at->key.bytes()).second) once.push_back(std::move(*at));
  return once;
}

Task<> mset(Conversation& c, const Node& node) {
  if (c.words.size() % 2 == 0) co_return c.reply.error(wrong_arity(c.words[0]));
  const std::vector<Response> done = co_await ask_each_group(c, node, sets_of(c.words));
  if (!c.any_write_failed(done)) c.reply.ok();
}

// Across groups, this coroutine is atomic only per key. A key that is created meanwhile is kept, and the
// reply reports that.
Task<> msetnx(Conversation& c, const Node&) {
  if (c.words.size() % 2 == 0) co_return c.reply.error(wrong_arity(c.words[0]));
  std::vector<Request> looks;
  for (size_t i = 1; i < c.words.size(); i += 2) looks.push_back(request_of(Op::type, c.words[i]));
  const std::vector<Response> there = co_await c.ask_all(std::move(looks));
  if (c.any_failed(there)) co_return;
  if (std::ranges::any_of(there, &Response::found)) co_return c.reply.integer(0);
  std::vector<Request> once = once_for_each_key(sets_of(c.words));
  for (Request& request : once) request.condition = Condition::absent;
  const size_t keys = once.size();
  const std::vector<Response> done = co_await c.ask_all(std::move(once));
  if (c.any_write_failed(done)) co_return;
  const auto set = static_cast<size_t>(std::ranges::count(done, 1, &Response::number));
  c.has_run = true;  // As with a script, the following error does not mean that nothing was done.
  if (set == keys || set == 0) co_return c.reply.integer(set == 0 ? 0 : 1);
  c.reply.error("ERR others set some of these keys at the same time: " + std::to_string(set) + " of " +
                std::to_string(keys) + " were set here");
}

constexpr KeySpecs kKeysOfMsetex = counted_keys(kReplaces, 1, 2);

// A condition on several keys needs a transaction.
uint64_t flags_of_msetex(std::span<const BytesView> words) {
  const auto options = words.subspan(find_keys(kKeysOfMsetex.front(), words).end);
  return has_option(options, "nx") || has_option(options, "xx") ? kOneGroup : kNoFlags;
}

std::optional<std::string> read_msetex(const Conversation& c, std::vector<Request>& sets) {
  const std::vector<BytesView> words(c.words.begin(), c.words.end());
  const KeyRange pairs = find_keys(kKeysOfMsetex.front(), words);
  const int64_t count = parse_number(words[1]).value_or(0);
  if (count <= 0 || count > INT32_MAX) return "ERR invalid numkeys value";
  if (pairs.is_malformed) return "ERR wrong number of key-value pairs";
  Request options = request_of(Op::set, {});
  const auto fault = read_set_options(Words<BytesView>(words), pairs.end, options);
  if (options.want_old || options.op != Op::set) return kSyntax;
  if (fault) return *fault;
  for (size_t i = pairs.begin; i < pairs.end; i += pairs.step) {
    sets.emplace_back(options).key = Key(words[i]);
    sets.back().value = words[i + 1];
  }
  sets = once_for_each_key(std::move(sets));
  std::ranges::reverse(sets);
  return std::nullopt;
}

// Outside a transaction, this coroutine makes only one round of requests.
Task<> msetex(Conversation& c, const Node&) {
  std::vector<Request> sets;
  if (const auto fault = read_msetex(c, sets)) co_return c.reply.error(*fault);
  const Condition condition = sets.front().condition;
  if (condition != Condition::none && sets.size() > 1) {
    if (!c.has_draft())
      co_return c.reply.error(
          Failure(ErrorCode::too_large,
                  region::with_key_named(
                      "with NX or XX, all keys have to fit into one transaction; set fewer at once",
                      sets.front().key.bytes())));
    std::vector<Request> looks;
    looks.reserve(sets.size());
    for (const Request& request : sets) looks.push_back(request_of(Op::type, request.key.bytes()));
    const std::vector<Response> there = co_await c.ask_all(std::move(looks));
    if (c.any_failed(there)) co_return;
    if (std::ranges::count(there, condition == Condition::absent, &Response::found) > 0)
      co_return c.reply.integer(0);
  }
  const std::vector<Response> done = co_await c.ask_all(std::move(sets));
  if (!c.any_write_failed(done)) c.reply.integer(done.front().number == 0 ? 0 : 1);
}

void add(Call& call, int64_t amount) {
  Request request = request_of(Op::add, call.words[1]);
  request.amount = amount;
  call.ask(std::move(request), render_decimal);
}

void incr(Call& call) { add(call, 1); }
void decr(Call& call) { add(call, -1); }

void incrby(Call& call) {
  const auto amount = parse_number(call.words[2]);
  if (!amount) return call.reply.error(kNotANumber);
  add(call, *amount);
}

void decrby(Call& call) {
  const auto amount = parse_number(call.words[2]);
  if (!amount) return call.reply.error(kNotANumber);
  if (*amount == INT64_MIN) return call.reply.error("ERR decrement would overflow");
  add(call, -*amount);
}

void incrbyfloat(Call& call) {
  std::optional<Bytes> amount = parse_increment_word(call.words[2]);
  if (!amount) return call.reply.error(kNotAFloat);
  if (*amount == "inf") return call.reply.error("ERR increment would produce NaN or Infinity");
  Request request = request_of(Op::add_decimal, call.words[1]);
  request.value = std::move(*amount);
  call.ask(std::move(request), render_sum);
}

uint16_t key_use_of_set(std::span<const BytesView> words) {
  return has_option(words.subspan(3), "get") ? kChanges : kReplaces;
}

constexpr Command kStringCommands[] = {
    {"append", 3, kFastWrite, one_key(kAdds), "string", "Appends to a value, and returns its length.",
     append},
    {"decr", 2, kFastWrite | kIncrements, one_key(kChanges), "string", "Subtracts one from a counter.", decr},
    {"decrby", 3, kFastWrite | kIncrements, one_key(kChanges), "string", "Subtracts a number from a counter.",
     decrby},
    since(Ability::format_15,
          {"delex", -2, kFastWrite | kIsolated | kOneStep | kReadsValues, one_key(kRemoves), "string",
           "Deletes a key: IFEQ, IFNE, IFDEQ, IFDNE.", nullptr, delex, kNoSubcommands, flags_of_delex}),
    since(Ability::format_15,
          {"delifeq", 3, kFastWrite | kIsolated | kOneStep | kReadsValues, one_key(kDeletes), "string",
           "Deletes a key if it has this value.", nullptr, delifeq}),
    since(Ability::format_15, {"digest", 2, kRead | kReadsValues, one_key(kReads), "string",
                               "Returns a hash of a value.", plain<Op::get, render_digest>}),
    {"get", 2, kRead | kReadsAhead | kReadsValues, one_key(kReads), "string", "Returns the value of a key.",
     get},
    {"getdel", 2, kFastWrite | kReadsValues | kPops, one_key(kTakes), "string",
     "Returns the value of a key and deletes it.", plain<Op::getdel, render_value>},
    {"getrange", 4, kReadOnly | kOneStep | kReadsValues, one_key(kReads), "string",
     "Returns a part of a value.", nullptr, getrange},
    {"getset", 3, kFastWrite | kReadsValues | kSwaps, one_key(kChanges), "string",
     "Sets a value and returns the previous value.", getset},
    {"incr", 2, kFastWrite | kIncrements, one_key(kChanges), "string", "Adds one to a counter.", incr},
    {"incrby", 3, kFastWrite | kIncrements, one_key(kChanges), "string", "Adds a number to a counter.",
     incrby},
    {"incrbyfloat", 3, kFastWrite, one_key(kChanges), "string", "Adds a decimal number to a counter.",
     incrbyfloat},
    {"mget", -2, kRead | kReadsAhead | kOneStep | kReadsValues | kEachKey, key_range(kReads, 1, -1), "string",
     "Returns the values of several keys.", nullptr, mget},
    {"mset", -3, kWrite | kOneStep | kEachKey, key_range(kReplaces, 1, -1, 2), "string", "Sets several keys.",
     nullptr, mset},
    since(Ability::format_15, {"msetex", -4, kWrite | kOneStep, kKeysOfMsetex, "string",
                               "Sets several keys: NX, XX, EX, PX, EXAT, PXAT, KEEPTTL.", nullptr, msetex,
                               kNoSubcommands, flags_of_msetex}),
    {"msetnx", -3, kWrite, key_range(kCreates, 1, -1, 2), "string",
     "Sets several keys if none of them exists.", nullptr, msetnx, kNoSubcommands,
     [](std::span<const BytesView> words) -> uint64_t {
       return words.size() <= kElementsAtOnce ? kJoins : kNoFlags;
     }},
    {"set", -3, kWrite | kOfCelery | kSwapsWithGet, varying_key(key_use_of_set), "string",
     "Sets a value: NX, XX, IFEQ, IFNE, IFDEQ, IFDNE, GET, EX, PX, EXAT, PXAT, KEEPTTL.", set},
    {"setnx", 3, kFastWrite, one_key(kCreates), "string", "Sets a value if the key does not exist.", setnx},
    {"setrange", 4, kWrite, one_key(kUpdates), "string", "Writes into a value, and returns its length.",
     setrange},
    {"strlen", 2, kRead, one_key(kInspects), "string", "Returns the length of a value.", string_length},
    {"substr", 4, kReadOnly | kOneStep, one_key(kReads), "string", "Returns a part of a value.", nullptr,
     getrange},
};

}  // namespace

std::span<const Command> string_commands() { return kStringCommands; }

}  // namespace atolldb::resp
