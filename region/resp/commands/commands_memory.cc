// MEMORY USAGE estimates the bytes that one replica stores for a key.

#include <algorithm>

#include "region/request/arguments.h"
#include "region/resp/commands/string_ranges.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

// This approximates what a row has besides its names and its value: a hash, a dot, a timestamp and a
// checksum.
constexpr int64_t kRowOverheadBytes = 40;
constexpr int64_t kUsualSamples = 5, kSamplesMax = 1000;

struct MeasuredType {
  BytesView name;
  Op count, page;
  int64_t values_per_item;
};
constexpr MeasuredType kMeasuredTypes[] = {{"set", Op::scard, Op::smembers, 1},
                                           {"map", Op::hlen, Op::hgetall, 2},
                                           {"zset", Op::zcard, Op::zscan, 2},
                                           {"list", Op::llen, Op::lrange, 1},
                                           {"stream", Op::xlen, Op::xrange, 1}};

Request first_items(const MeasuredType& type, BytesView key, int64_t count) {
  Request request = request_of(type.page, key);
  if (type.page == Op::lrange) request.args = {"0", "-1"};
  if (type.page == Op::xrange)
    request.args = {"", "-", "+", "COUNT", std::to_string(count)};
  else
    region::arg::PageSize::set(request, count);
  return request;
}

Task<> memory_usage(Conversation& c, const Node& node) {
  if (c.words.size() == 2) co_return write_help(c.reply, *find_command(c.words[0]));
  int64_t samples = kUsualSamples;
  for (size_t i = 3; i < c.words.size(); i += 2) {
    if (i + 1 == c.words.size() || !equals(c.words[i], "samples")) co_return c.reply.error(kSyntax);
    const auto named = parse_number(c.words[i + 1]);
    if (!named || *named < 0) co_return c.reply.error(named ? kSyntax : kNotANumber);
    samples = *named == 0 ? kSamplesMax : std::min(*named, kSamplesMax);
  }
  const BytesView key = c.words[2];
  const int64_t row_bytes = kRowOverheadBytes + std::ssize(key);
  const Response held = co_await c.ask(request_of(Op::type, key));
  if (c.failed(held)) co_return;
  if (!held.found) co_return c.reply.null();
  const auto* const type = std::ranges::find(kMeasuredTypes, BytesView(held.value), &MeasuredType::name);
  if (type == std::end(kMeasuredTypes)) {
    StringRange nothing;
    const Response string = co_await c.ask(nothing.request(node, key));
    if (!c.failed(string)) c.reply.integer(row_bytes + nothing.length_in(string));
    co_return;
  }
  const Response count = co_await c.ask(request_of(type->count, key));
  if (c.failed(count)) co_return;
  const Response page = co_await c.ask(first_items(*type, key, samples));
  if (c.failed(page)) co_return;
  const auto bytes = static_cast<int64_t>(region::bytes_of_values(page) - page.value.size());
  const int64_t sampled = std::max<int64_t>(1, std::ssize(page.values) / type->values_per_item);
  c.reply.integer(row_bytes + count.number * (row_bytes + bytes / sampled));
}

constexpr Subcommand kOfMemory[] = {{"usage", -3, "<key> [SAMPLES <count>]", nullptr}};
constexpr Command kMemoryCommands[] = {{"memory", -2, kReadOnly, key_at(kInspects, 2), "server",
                                        "Estimates the size of a key: USAGE.", nullptr, memory_usage,
                                        kOfMemory}};

}  // namespace

std::span<const Command> memory_commands() { return kMemoryCommands; }

}  // namespace atolldb::resp
