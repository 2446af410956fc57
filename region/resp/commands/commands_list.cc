// Lists. Moves, and the pops that block or name several keys, are in commands_blocking.cc.

#include <string>

#include "region/request/arguments.h"
#include "region/request/list_clearing.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/portions.h"

namespace atolldb::resp {
namespace {

template <Op kOp, bool kOnlyIfExists>
void push_to_list(Call& call) {
  Request request = request_of(kOp, call.words[1]);
  add_args(request, call.words.from(2));
  region::arg::OnlyIfListExists::set(request, kOnlyIfExists);
  call.ask(std::move(request), render_number);
}

// `has_count`: the command has named a count, and expects an array.
void render_popped_items(Writer& reply, Response&& response, int64_t has_count) {
  if (has_count == 0) return render_first(reply, std::move(response), 0);
  response.found ? reply.strings(response.values) : reply.null_array();
}

template <Op kOp>
void pop_from_list(Call& call) {
  if (call.words.size() > 3) return call.reply.error(wrong_arity(call.words[0]));
  const bool has_count = call.words.size() == 3;
  Request request = request_of(kOp, call.words[1]);
  const int64_t count = has_count ? parse_number(call.words[2]).value_or(-1) : 1;
  if (count < 0) return call.reply.error("ERR value is out of range, must be positive");
  region::arg::Count::set(request, count);
  call.ask(std::move(request), render_popped_items, has_count ? 1 : 0);
}

// A range of several pages restarts as a transaction, and then again on a snapshot. Each restart discards the
// items that have been read, so the first pages are small.
Task<> lrange(Conversation& c, const Node&) {
  Request request = request_of(Op::lrange, c.words[1]);
  request.args = {c.words[2], c.words[3]};
  region::arg::PageSize::set(
      request, limit_of_first_request(c, c.is_at_coordinator() ? kElementsAtOnce : region::kElementsMax));
  Response all = co_await c.ask_pages(std::move(request));
  if (!c.failed(all)) c.reply.strings(all.values);
}

void lset(Call& call) {
  Request request = request_of(Op::lset, call.words[1]);
  request.args.emplace_back(call.words[2]);
  request.value = call.words[3];
  call.ask(std::move(request), render_ok);
}

void linsert(Call& call) {
  const bool behind = equals(call.words[2], "after");
  if (!behind && !equals(call.words[2], "before")) return call.reply.error(kSyntax);
  Request request = request_of(Op::linsert, call.words[1]);
  region::arg::BehindPivot::set(request, behind);
  request.args.emplace_back(call.words[3]);
  request.value = call.words[4];
  call.ask(std::move(request), render_number);
}

void lrem(Call& call) {
  const auto count = parse_number(call.words[2]);
  if (!count) return call.reply.error(kNotANumber);
  Request request = request_of(Op::lrem, call.words[1]);
  region::arg::RemovalLimit::set(request, *count);
  request.value = call.words[3];
  call.ask(std::move(request), render_number);
}

void render_indexes(Writer& reply, Response&& response, int64_t has_count) {
  if (has_count != 0)
    reply.array(response.values.size());
  else if (response.values.empty())
    reply.null();
  else
    response.values.resize(1);
  for (const Bytes& index : response.values) reply.integer(parse_number(index).value_or(0));
}

// Returns the error for the value of an option of LPOS, or nullptr.
const char* fault_of_search(size_t option, BytesView value) {
  const std::optional<int64_t> number = parse_number(value);
  if (option == 1) return number.value_or(-1) < 0 ? "ERR COUNT can't be negative" : nullptr;
  if (option == 2) return number.value_or(-1) < 0 ? "ERR MAXLEN can't be negative" : nullptr;
  if (!number) return kNotANumber;
  if (*number == INT64_MIN)
    return "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";
  if (*number != 0) return nullptr;
  return "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative "
         "to start from the end of the list";
}

void lpos(Call& call) {
  constexpr std::array kOptions{"rank", "count", "maxlen"};  // in the order of the request's arguments
  Request request = request_of(Op::lpos, call.words[1]);
  request.value = call.words[2];
  request.args = {"1", "1", "0"};
  bool has_count = false;
  for (size_t at = 3; at < call.words.size(); at += 2) {
    size_t option = 0;
    while (option < kOptions.size() && !equals(call.words[at], kOptions.at(option))) ++option;
    if (option == kOptions.size() || at + 1 == call.words.size()) return call.reply.error(kSyntax);
    if (const char* fault = fault_of_search(option, call.words[at + 1])) return call.reply.error(fault);
    request.args[option] = call.words[at + 1];
    has_count = has_count || option == 1;
  }
  call.ask(std::move(request), render_indexes, has_count ? 1 : 0);
}

uint64_t flags_of_ltrim(std::span<const BytesView> words) {
  return region::is_always_empty(parse_number(words[2]), parse_number(words[3])) ? kClears : kNoFlags;
}

constexpr Command kListCommands[] = {
    {"lindex", 3, kReadOnly | kWalksItems, one_key(kReads), "list", "Returns the item at an index of a list.",
     plain<Op::lindex, render_value>},
    {"linsert", 5, kWrite | kEnqueues | kWalksItems, one_key(kAdds), "list",
     "Inserts an item beside another item of a list.", linsert},
    {"llen", 2, kRead, one_key(kInspects), "list", "Returns the length of a list.",
     plain<Op::llen, render_number>},
    {"lpop", -2, kFastWrite | kHasCount | kPops, one_key(kTakes), "list",
     "Removes the first items of a list, and returns them.", pop_from_list<Op::lpop>},
    {"lpos", -3, kReadOnly | kWalksItems, one_key(kReads), "list",
     "Returns the indexes of the items that equal a value.", lpos},
    {"lpush", -3, kFastWrite | kEnqueues, one_key(kAdds), "list", "Prepends items to a list.",
     push_to_list<Op::lpush, false>},
    {"lpushx", -3, kFastWrite | kEnqueues, one_key(kAdds), "list", "Prepends items to a list that exists.",
     push_to_list<Op::lpush, true>},
    {"lrange", 4, kReadOnly, one_key(kReads), "list", "Returns a range of the items of a list.", nullptr,
     lrange},
    {"lrem", 4, kWrite | kWalksItems, one_key(kRemoves), "list", "Removes the items that equal a value.",
     lrem},
    {"lset", 4, kWrite | kWalksItems, one_key(kUpdates), "list", "Replaces the item at an index of a list.",
     lset},
    {"ltrim", 4, kWrite | kWalksItems, one_key(kRemoves), "list", "Removes the items outside a range.",
     plain<Op::ltrim, render_ok>, nullptr, kNoSubcommands, flags_of_ltrim},
    {"rpop", -2, kFastWrite | kHasCount | kPops, one_key(kTakes), "list",
     "Removes the last items of a list, and returns them.", pop_from_list<Op::rpop>},
    {"rpush", -3, kFastWrite | kEnqueues, one_key(kAdds), "list", "Appends items to a list.",
     push_to_list<Op::rpush, false>},
    {"rpushx", -3, kFastWrite | kEnqueues, one_key(kAdds), "list", "Appends items to a list that exists.",
     push_to_list<Op::rpush, true>},
};

}  // namespace

std::span<const Command> list_commands() { return kListCommands; }

}  // namespace atolldb::resp
