// Sets.

#include <algorithm>
#include <set>

#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/request/request_zset.h"
#include "region/resp/commands/combination.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/scan.h"

namespace atolldb::resp {
namespace {

void render_memberships(Writer& reply, Response&& response, int64_t) {
  reply.array(response.values.size());
  for (const Bytes& there : response.values) reply.integer(there == "1" ? 1 : 0);
}

Task<> smembers(Conversation& c, const Node&) {
  std::set<Bytes> members;
  Request next = request_of(Op::smembers, c.words[1]);
  do {
    Response page = co_await c.ask(Request(next));
    if (c.failed(page)) co_return;
    c.keep(page);
    members.insert(std::make_move_iterator(page.values.begin()), std::make_move_iterator(page.values.end()));
    next.args.assign(page.value.empty() ? 0 : 1, page.value);
  } while (!next.args.empty());
  c.reply.set(members.size());
  for (const Bytes& member : members) c.reply.bulk(BytesView(member));
}

Combination::Query query_of_sets(const Conversation& c, SetOperation how, size_t first_key, size_t end) {
  Combination::Query query{how};
  for (size_t at = first_key; at < end; ++at) query.sources.push_back({c.words[at]});
  return query;
}

// With `store`, the command's first key is the destination.
Task<> combine(Conversation& c, const Node& node, Combination::Query query, bool store) {
  const bool only_counts = query.only_counts;
  c.stores_result = store;
  Combination combination(c, std::move(query));
  if (!co_await combination.compute()) co_return;
  if (only_counts) co_return c.reply.integer(combination.count());
  if (store) co_return co_await combination.store(node, Op::sreplace);
  c.reply.set(combination.result().size());
  for (const auto& [member, score] : combination.result()) c.reply.bulk(BytesView(member));
}

template <SetOperation how>
Task<> show(Conversation& c, const Node& node) {
  return combine(c, node, query_of_sets(c, how, 1, c.words.size()), false);
}
template <SetOperation how>
Task<> store(Conversation& c, const Node& node) {
  return combine(c, node, query_of_sets(c, how, 2, c.words.size()), true);
}

Task<> sintercard(Conversation& c, const Node& node) {
  const auto keys = parse_number(c.words[1]);
  if (!keys || *keys <= 0) co_return c.reply.error("ERR numkeys should be greater than 0");
  const auto count = static_cast<uint64_t>(*keys);
  if (count > c.words.size() - 2)
    co_return c.reply.error("ERR Number of keys can't be greater than number of args");
  Combination::Query query = query_of_sets(c, SetOperation::intersection, 2, 2 + count);
  query.only_counts = true;
  for (size_t i = 2 + count; i < c.words.size(); i += 2) {
    if (!equals(c.words[i], "limit") || i + 1 == c.words.size()) co_return c.reply.error(kSyntax);
    const auto given = parse_number(c.words[i + 1]);
    if (!given || *given < 0) co_return c.reply.error("ERR LIMIT can't be negative");
    query.limit = *given;
  }
  co_await combine(c, node, std::move(query), false);
}

void spop(Call& call) {
  if (call.words.size() > 3) return call.reply.error(kSyntax);
  if (call.words.size() == 2)
    return call.ask(random_members(Op::spop, call.words[1], 1, call.random), render_first);
  const auto count = parse_number(call.words[2]);
  if (!count || *count < 0) return call.reply.error("ERR value is out of range, must be positive");
  call.ask(random_members(Op::spop, call.words[1], *count, call.random),
           [](Writer& reply, Response&& response, int64_t) {
             reply.set(response.values.size());
             for (Bytes& member : response.values) reply.bulk(std::move(member));
           });
}

constexpr int64_t kFewLarge = 200;   // This many members of 64 KiB fit a response.
constexpr int64_t kDrawnAmong = 64;  // This is the minimum sample size if members may repeat.

// Draws from a set of `size` members, with repetitions. Each member that is new comes from the sample.
std::vector<BytesView> draw_repeating(const std::vector<Bytes>& sample, size_t size, size_t wanted,
                                      Prng& random) {
  std::vector<BytesView> members(sample.begin(), sample.end()), drawn(wanted);
  size_t used = 0;
  for (BytesView& member : drawn) {
    size_t at = random.below(used < members.size() ? size : used);
    if (at >= used) {
      std::swap(members[used], members[used + random.below(members.size() - used)]);
      at = used++;
    }
    member = members[at];
  }
  return drawn;
}

Task<> srandmember(Conversation& c, const Node&) {
  if (c.words.size() > 3) {
    c.reply.error(kSyntax);
    co_return;
  }
  if (c.words.size() == 2) {
    Response one = co_await c.ask(random_members(Op::sample, c.words[1], 1, c.random));
    if (!c.failed(one)) render_first(c.reply, std::move(one), 0);
    co_return;
  }
  const auto count = parse_number(c.words[2]);
  if (!count || *count < -kRepeatedMax) {
    c.reply.error(count ? Failure(ErrorCode::too_large, region::with_key_named(kCountOutOfRange, c.words[1]))
                        : kNotANumber);
    co_return;
  }
  const int64_t wanted = std::abs(*count);
  const int64_t among = *count < 0 ? std::max(wanted, kDrawnAmong) : wanted;
  c.delay_pipeline(*count < 0);
  Response found = co_await c.ask(random_members(Op::sample, c.words[1], among, c.random));
  // A smaller sample suffices, since members may repeat.
  for (int64_t few = kFewLarge; few > 0 && *count < 0 && found.code == Errc::too_large; few /= 5)
    found = co_await c.ask(random_members(Op::sample, c.words[1], few, c.random));
  if (c.failed(found)) co_return;
  if (*count >= 0 || found.values.empty()) co_return c.reply.strings(found.values);
  size_t size = found.values.size(), bytes = 0;
  if (std::ssize(found.values) == among) {
    c.want_isolation(false);  // The size decides only how often members repeat, so it needs no transaction.
    const Response all = co_await c.ask(request_of(Op::scard, c.words[1]));
    if (c.failed(all)) co_return;
    size = std::max(size, static_cast<size_t>(all.number));
  }
  std::vector<BytesView> shown = draw_repeating(found.values, size, static_cast<size_t>(wanted), c.random);
  for (const BytesView member : shown) bytes += member.size();
  if (bytes > Conversation::kAnswerBytesMax) {
    c.reply.error(Failure(ErrorCode::too_large, region::with_key_named(kTooManyAgain, c.words[1])));
    co_return;
  }
  c.reply.strings(shown);
}

Task<> sscan(Conversation& c, const Node&) { return scan_items(c, Op::smembers); }

Request request_on_moved_member(const Conversation& c, Op op, BytesView key) {
  Request request = request_of(op, key);
  request.args.push_back(c.words[3]);
  return request;
}

// The command normally runs as a transaction. Beside nodes of version 0.4 it cannot, so it adds the member to
// the destination before it removes the member from the source.
Task<> smove(Conversation& c, const Node&) {
  std::vector<Request> looks;
  looks.push_back(request_of(Op::type, c.words[1]));
  looks.push_back(request_of(Op::type, c.words[2]));
  looks.push_back(request_on_moved_member(c, Op::sismember, c.words[1]));
  std::vector<Response> types = co_await c.ask_all(std::move(looks));
  const Response contained = std::move(types.back());
  types.pop_back();
  if (c.any_failed(types)) co_return;
  if (!types[0].found) co_return c.reply.integer(0);
  if (std::ranges::any_of(types, [](const Response& type) { return type.found && type.value != "set"; }))
    co_return c.reply.error(
        Failure(ErrorCode::wrong_type, "Operation against a key holding the wrong kind of value"));
  if (c.failed(contained)) co_return;
  if (!contained.found || c.words[1] == c.words[2]) co_return c.reply.integer(contained.found ? 1 : 0);
  const Response added = co_await c.ask(request_on_moved_member(c, Op::sadd, c.words[2]));
  if (c.failed(added)) co_return;
  Response removed = co_await c.ask(request_on_moved_member(c, Op::srem, c.words[1]));
  if (removed.outcome == region::Outcome::done) co_return c.reply.integer(1);
  if (!c.has_draft()) {
    removed.outcome = region::Outcome::unknown;
    removed.message = "the member was added to the other set, and then: " + removed.message;
  }
  c.failed(removed);
}

constexpr Command kSetCommands[] = {
    {"sadd", -3, kFastWrite | kEnqueues | kRepeatable | kOfCelery | kSplitsItems, one_key(kAdds), "set",
     "Adds members to a set.", plain<Op::sadd, render_number>},
    {"scard", 2, kRead, one_key(kInspects), "set", "Returns how many members a set has.",
     plain<Op::scard, render_number>},
    {"sdiff", -2, kReadOnly, key_range(kReads, 1, -1), "set", "Members of the first set and of no other.",
     nullptr, show<SetOperation::difference>},
    {"sdiffstore", -3, kWrite, key_at(kReplaces, 1) + key_range(kReads, 2, -1), "set",
     "Stores the difference of sets in a key.", nullptr, store<SetOperation::difference>},
    {"sinter", -2, kReadOnly, key_range(kReads, 1, -1), "set", "Members of all sets.", nullptr,
     show<SetOperation::intersection>},
    {"sintercard", -3, kReadOnly, counted_keys(kReads, 1), "set", "Returns how many members all sets have.",
     nullptr, sintercard},
    {"sinterstore", -3, kWrite, key_at(kReplaces, 1) + key_range(kReads, 2, -1), "set",
     "Stores the intersection of sets in a key.", nullptr, store<SetOperation::intersection>},
    {"sismember", 3, kRead, one_key(kInspects), "set", "Returns whether a set has a member.",
     plain<Op::sismember, render_found>},
    {"smembers", 2, kReadOnly | kOfCelery, one_key(kReads), "set", "Returns all members of a set.", nullptr,
     smembers},
    {"smismember", -3, kRead, one_key(kReads), "set", "Returns whether a set has each of several members.",
     plain<Op::smismember, render_memberships>},
    {"smove", 4, kFastWrite | kLooksFirst | kEnqueues | kMoves, key_at(kTakes, 1) + key_at(kAdds, 2), "set",
     "Moves a member to another set.", nullptr, smove},
    {"spop", -2, kFastWrite | kHasCount | kPops, one_key(kTakes), "set",
     "Removes members at random, and returns them.", spop},
    {"srandmember", -2, kReadOnly | kOneStep | kHasCount, one_key(kReads), "set",
     "Returns members at random.", nullptr, srandmember},
    {"srem", -3, kFastWrite | kRepeatable | kOfCelery | kSplitsItems, one_key(kRemoves), "set",
     "Removes members from a set.", plain<Op::srem, render_number>},
    {"sscan", -3, kReadOnly | kMatches, one_key(kReads), "set", "Iterates over the members of a set.",
     nullptr, sscan},
    {"sunion", -2, kReadOnly, key_range(kReads, 1, -1), "set", "Members of any of the sets.", nullptr,
     show<SetOperation::all>},
    {"sunionstore", -3, kWrite, key_at(kReplaces, 1) + key_range(kReads, 2, -1), "set",
     "Stores the union of sets in a key.", nullptr, store<SetOperation::all>},
};

}  // namespace

std::span<const Command> set_commands() { return kSetCommands; }

}  // namespace atolldb::resp
