#include "region/resp/dispatch/portions.h"

#include <algorithm>
#include <iterator>

#include "crdt/base/size_limits.h"
#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/request_script.h"
#include "region/request/write_effects.h"

namespace atolldb::resp {
namespace {

using region::Outcome;

constexpr auto kRemovedAtOnce = static_cast<int64_t>(kElementsAtOnceOnDraft);

// An SPOP first draws its members, and then removes them like an SREM.
Task<> write_named_items(Conversation& c, Request whole, Render render, int64_t option) {
  Response all;
  if (whole.op == Op::spop) {
    const auto count = std::min<int64_t>(region::arg::Count::of(whole), region::kElementsMax + 1);
    whole.op = Op::sample;
    region::arg::Count::set(whole, count);
    all = co_await c.ask(std::move(whole));
    if (all.values.size() > limit_of(SizeLimit::taken_items, region::kElementsMax))
      all = region::rejected(
          Errc::too_large,
          region::with_key_named(
              "at most " + std::to_string(region::kElementsMax) + " members are taken at once", c.words[1]));
    if (c.failed(all)) co_return;
    whole = request_of(Op::srem, c.words[1]);
    whole.args = all.values;
  }
  const size_t each = whole.op == Op::hset ? 2 : 1, step = portion_size(c) * each;
  const std::span<Bytes> items(whole.args);
  for (size_t at = 0; at < items.size(); at += each)
    if (items[at].size() > kElementBytesMax)
      co_return c.reply.error(too_large_member(items[at].size(), c.words[1]));
  for (size_t at = 0; at < items.size(); at += step) {
    Request portion = request_of(whole.op, c.words[1]);
    std::ranges::move(items.subspan(at, std::min(step, items.size() - at)), std::back_inserter(portion.args));
    Response done = co_await c.ask(std::move(portion));
    if (portion_failed(c, done, at / each)) co_return;
    all.number += done.number;
  }
  render(c.reply, std::move(all), option);
}

// The refusal of a later portion discards the whole script or transaction.
Task<> pop_from_one_end(Conversation& c, Request whole, Render render, int64_t option) {
  Response all;
  size_t bytes = 0;
  for (int64_t left = region::arg::Count::of(whole); left > 0; left -= kRemovedAtOnce) {
    Request portion = whole;
    region::arg::Count::set(portion, std::min(left, kRemovedAtOnce));
    Response popped = co_await c.ask(std::move(portion));
    // The removal of the last item may reveal a concurrent value of another type.
    if (!all.values.empty() && popped.outcome == Outcome::rejected && popped.code == Errc::wrong_type) break;
    bytes += bytes_of_values(popped);
    if (bytes > region::ScriptBudget::kMemoryBytesMax)
      popped = region::rejected(
          Errc::too_large,
          region::with_key_named("so many items have more than 256 MiB together; pop fewer at once",
                                 c.words[1]));
    if (c.failed(popped)) co_return;
    all.found |= popped.found;
    if (popped.values.empty()) break;
    std::ranges::move(popped.values, std::back_inserter(all.values));
  }
  render(c.reply, std::move(all), option);
}

// A trim that removes few items, removes all items or is malformed stays one request.
Task<> trim_both_ends(Conversation& c, Request whole) {
  Request count = request_of(Op::llen, c.words[1]);
  region::arg::IsInternalRead::set(count, true);
  const Response counted = co_await c.ask(std::move(count));
  const int64_t length = counted.number;
  const int64_t first = parse_number(whole.args[0]).value_or(length),
                last = parse_number(whole.args[1]).value_or(-1 - length);
  int64_t before = std::clamp<int64_t>(first < 0 ? length + first : first, 0, length);
  int64_t behind = length - 1 - std::clamp<int64_t>(last < 0 ? length + last : last, -1, length - 1);
  const bool splits = before + behind > kRemovedAtOnce && before + behind < length;
  do {
    const int64_t left = std::min(before, kRemovedAtOnce), right = std::min(behind, kRemovedAtOnce);
    Request portion = whole;
    if (splits) portion.args = {std::to_string(left), std::to_string(-1 - right)};
    const Response trimmed = co_await c.ask(std::move(portion));
    if (c.failed(trimmed)) co_return;
    before -= left;
    behind -= right;
  } while (splits && before + behind > 0);
  c.reply.ok();
}

bool pops_from_one_end(Op op) { return op == Op::lpop || op == Op::rpop || op == Op::zpop; }

}  // namespace

bool may_remove_many(const Request& request) {
  if (request.op == Op::spop) return region::arg::Count::of(request) > static_cast<int64_t>(kElementsAtOnce);
  return pops_from_one_end(request.op) ? region::arg::Count::of(request) > kRemovedAtOnce
                                       : request.op == Op::ltrim;
}

Task<> in_portions(Conversation& c, Request&& whole, Render render, int64_t option) {
  if (whole.op == Op::ltrim) return trim_both_ends(c, std::move(whole));
  const auto split = pops_from_one_end(whole.op) ? pop_from_one_end : write_named_items;
  return split(c, std::move(whole), render, option);
}

bool portion_failed(Conversation& c, Response& portion, size_t done_before) {
  if (portion.outcome != Outcome::done && done_before > 0 && !c.is_at_coordinator()) {
    portion.outcome = Outcome::unknown;  // The command as a whole has partly taken effect.
    portion.message = "the first " + std::to_string(done_before) + " are done, and then: " + portion.message;
  }
  return c.failed(portion);
}

Failure too_large_member(size_t bytes, BytesView key) {
  return Failure(
      ErrorCode::too_large,
      region::with_key_named("a member or field has " + std::to_string(bytes) + " bytes; at most " +
                                 std::to_string(kElementBytesMax) + " are allowed",
                             key));
}

}  // namespace atolldb::resp
