// The commands on one sorted set.

#include <algorithm>
#include <iterator>

#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/resp/commands/zset_words.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/portions.h"
#include "region/resp/dispatch/scan.h"

namespace atolldb::resp {
namespace {

// -- Writing scores

void render_new_score(Writer& reply, Response&& response, int64_t) {
  if (response.value.empty()) return reply.error(Failure(ErrorCode::counted, kCounted));
  write_score(reply, response.value);
}

Request increment_of_score(BytesView key, BytesView member, double amount) {
  Request request = request_of(Op::zincrby, key);
  request.args.emplace_back(member);
  request.value = score_text(amount);
  return request;
}

void zincrby(Call& call) {
  const std::optional<double> amount = parse_score_word(call.words[2]);
  if (!amount) return call.reply.error(kNotAFloat);
  call.ask(increment_of_score(call.words[1], call.words[3], *amount), render_new_score);
}

int64_t zadd_flag(BytesView word) {
  constexpr std::pair<const char*, int64_t> kZaddOptions[] = {
      {"nx", region::kOnlyNew},  {"xx", region::kOnlyExisting}, {"gt", region::kOnlyGreater},
      {"lt", region::kOnlyLess}, {"ch", region::kCountChanged}, {"incr", region::kIncrement}};
  for (const auto& [name, flag] : kZaddOptions)
    if (equals(word, name)) return flag;
  return 0;
}

// Returns the request for all members, or nothing after it has replied with an error.
std::optional<Request> parse_zadd(Conversation& c) {
  int64_t flags = 0;
  size_t first = 2;
  for (; first < c.words.size() && zadd_flag(c.words[first]) != 0; ++first)
    flags |= zadd_flag(c.words[first]);
  const auto refuse = [&](const Failure& error) {
    c.reply.error(error);
    return std::optional<Request>();
  };
  const size_t left = c.words.size() - first;
  if (left == 0 || left % 2 != 0) return refuse(kSyntax);
  if (const char* fault = region::fault_in_zadd(flags, left / 2)) return refuse(std::string("ERR ") + fault);
  const int64_t conditions = flags & ~(region::kCountChanged | region::kIncrement);
  Request request = request_of(conditions != 0 ? Op::zadd_if : Op::zadd, c.words[1]);
  region::arg::ZaddOptions::set(request, flags);
  request.args.reserve(left);
  for (size_t i = first; i < c.words.size(); i += 2) {
    const std::optional<double> score = parse_score_word(c.words[i]);
    if (!score) return refuse(kNotAFloat);
    if (conditions == 0 && (flags & region::kIncrement) != 0)
      return increment_of_score(c.words[1], c.words[i + 1], *score);
    if (c.words[i + 1].size() > kElementBytesMax)
      return refuse(too_large_member(c.words[i + 1].size(), c.words[1]));
    request.args.push_back(c.words[i + 1]);
    request.args.push_back(score_text(*score));
  }
  return request;
}

Task<> zadd(Conversation& c, const Node&) { return add_scores(c, parse_zadd(c)); }

}  // namespace

Task<> add_scores(Conversation& c, std::optional<Request> request) {
  if (!request) co_return;
  if (request->op == Op::zincrby || (region::arg::ZaddOptions::of(*request) & region::kIncrement) != 0) {
    const bool has_conditions = request->op == Op::zadd_if;
    Response done = co_await c.ask(std::move(*request));
    if (c.failed(done)) co_return;
    if (has_conditions && !done.found)
      c.reply.null();
    else
      render_new_score(c.reply, std::move(done), 0);
    co_return;
  }
  std::vector<Bytes> pairs = std::exchange(request->args, std::vector<Bytes>());
  const bool is_large = pairs.size() > 2 * kElementsAtOnce;
  c.delay_pipeline(is_large);
  const size_t step = is_large ? 2 * portion_size(c) : pairs.size();
  int64_t count = 0;
  for (size_t at = 0; at < pairs.size(); at += step) {
    Request portion = *request;
    const auto first = std::make_move_iterator(pairs.begin() + static_cast<ptrdiff_t>(at));
    portion.args.assign(first, first + static_cast<ptrdiff_t>(std::min(step, pairs.size() - at)));
    Response done = co_await c.ask(std::move(portion));
    if (portion_failed(c, done, at / 2)) co_return;
    count += done.number;
  }
  c.reply.integer(count);
}

namespace {

// -- Removing

// A transaction could not remove more members than this within its timeout.
constexpr int64_t kRemovedAtomicallyMax = 300'000;

// Each response names the remaining range, until all is removed. If the command can still become a
// transaction, its first request removes either the whole range or nothing.
Task<> remove_range(Conversation& c, const char* kind) {
  Request next = request_of(Op::zremrange, c.words[1]);
  if (const char* error = add_range(next, kind, c.words[2], c.words[3])) {
    c.reply.error(error);
    co_return;
  }
  int64_t count = 0;
  for (bool is_first = true; !next.args.empty(); is_first = false) {
    const int64_t limit =
        is_first ? limit_of_first_request(c, portion_size(c)) : static_cast<int64_t>(portion_size(c));
    Request portion = next;
    region::arg::RemovalLimit::set(portion, limit);
    Response done = co_await c.ask(std::move(portion));
    if (limit < 0 && done.outcome == region::Outcome::rejected && done.code == Errc::too_large) {
      Request size = next;
      size.op = Op::zcount;
      c.disregard_answers();
      const Response counted = co_await c.ask(std::move(size));
      if (c.failed(counted)) co_return;
      if (counted.number > kRemovedAtomicallyMax) c.want_isolation(false);
      continue;
    }
    if (portion_failed(c, done, static_cast<size_t>(count))) co_return;
    count += done.number;
    next.args = std::move(done.values);
  }
  c.reply.integer(count);
}
Task<> zremrangebyrank(Conversation& c, const Node&) { return remove_range(c, region::kByRank); }
Task<> zremrangebyscore(Conversation& c, const Node&) { return remove_range(c, region::kByScore); }
Task<> zremrangebylex(Conversation& c, const Node&) { return remove_range(c, region::kByLex); }

// Without a count, the reply is flat in version 3 of the protocol, too.
void render_popped_members(Writer& reply, Response&& response, int64_t has_count) {
  if (has_count != 0 || response.values.size() != 2)
    return write_members(reply, std::move(response.values), true);
  reply.array(2);
  reply.bulk(std::move(response.values[0]));
  write_score(reply, response.values[1]);
}

void pop_from_end(Call& call, const char* end) {
  if (call.words.size() > 3) return call.reply.error(kSyntax);
  const bool has_count = call.words.size() == 3;
  const std::optional<int64_t> count = has_count ? parse_number(call.words[2]) : 1;
  if (!count || *count < 0) return call.reply.error("ERR value is out of range, must be positive");
  Request request = request_of(Op::zpop, call.words[1]);
  request.args.emplace_back(end);
  region::arg::Count::set(request, *count);
  call.ask(std::move(request), render_popped_members, has_count ? 1 : 0);
}
void zpopmin(Call& call) { pop_from_end(call, "min"); }
void zpopmax(Call& call) { pop_from_end(call, "max"); }

// -- Reading single members and counts

void render_scores(Writer& reply, Response&& response, int64_t as_array) {
  if (as_array != 0)
    reply.array(response.values.size());
  else
    response.values.resize(1);  // The command has one reply, whatever a node has sent.
  for (const Bytes& score : response.values) score.empty() ? reply.null() : write_score(reply, score);
}

void count_range(Call& call, const char* kind) {
  Request request = request_of(Op::zcount, call.words[1]);
  if (const char* error = add_range(request, kind, call.words[2], call.words[3]))
    return call.reply.error(error);
  call.ask(std::move(request), render_number);
}
void zcount(Call& call) { count_range(call, region::kByScore); }
void zlexcount(Call& call) { count_range(call, region::kByLex); }

void render_rank(Writer& reply, Response&& response, int64_t with_score) {
  if (with_score == 0) return response.found ? reply.integer(response.number) : reply.null();
  if (!response.found) return reply.null_array();
  reply.array(2);
  reply.integer(response.number);
  write_score(reply, response.value);
}

void ask_for_rank(Call& call, bool descending) {
  if (call.words.size() > 4) return call.reply.error(wrong_arity(call.words[0]));
  const bool with_score = call.words.size() == 4;
  if (with_score && !equals(call.words[3], "withscore")) return call.reply.error(kSyntax);
  Request request = request_of(Op::zrank, call.words[1]);
  request.args.emplace_back(call.words[2]);
  region::arg::Descending::set(request, descending);
  call.ask(std::move(request), render_rank, with_score ? 1 : 0);
}
void zrank(Call& call) { ask_for_rank(call, false); }
void zrevrank(Call& call) { ask_for_rank(call, true); }

// -- Reading many members

Task<> show_range(Conversation& c, RangeForm form) {
  std::optional<RangeQuery> query = parse_range_query(c.words.from(1), form, c.reply);
  if (!query) co_return;
  c.delay_pipeline(!query->is_short);
  Response all = co_await c.ask_pages(std::move(query->request));
  if (!c.failed(all)) write_members(c.reply, std::move(all.values), query->with_scores);
}
Task<> zrange(Conversation& c, const Node&) { return show_range(c, {}); }
Task<> zrevrange(Conversation& c, const Node&) { return show_range(c, {region::kByRank, true}); }
Task<> zrangebyscore(Conversation& c, const Node&) { return show_range(c, {region::kByScore, false}); }
Task<> zrevrangebyscore(Conversation& c, const Node&) { return show_range(c, {region::kByScore, true}); }
Task<> zrangebylex(Conversation& c, const Node&) { return show_range(c, {region::kByLex, false}); }
Task<> zrevrangebylex(Conversation& c, const Node&) { return show_range(c, {region::kByLex, true}); }

Task<> zscan(Conversation& c, const Node&) { return scan_items(c, Op::zscan, redis_score); }

// Draws `count` times from the sorted set of which `sample` has some members in random order. A draw repeats
// a member as often as it would among all members. Returns false if the result is too large.
bool draw_with_repetition(Response& sample, int64_t count, Prng& random) {
  std::vector<Bytes>& pairs = sample.values;
  const size_t sampled = pairs.size() / 2, all = std::max(sampled, static_cast<size_t>(sample.number));
  std::vector<Bytes> drawn;
  size_t bytes = 0, distinct = 0;
  for (int64_t i = 0; i < count && sampled > 0; ++i) {
    const size_t member = random.below(distinct < sampled ? all : sampled);
    const size_t at = 2 * (member < distinct ? member : distinct++);
    bytes += drawn.emplace_back(pairs[at]).size();
    drawn.push_back(pairs[at + 1]);
    if (bytes > Conversation::kAnswerBytesMax) return false;
  }
  pairs = std::move(drawn);
  return true;
}

// A negative count allows members to repeat. The members are then drawn from a sample.
Task<> zrandmember(Conversation& c, const Node& node) {
  constexpr int64_t kAmongMin = 1000, kAmongMax = 20'000, kAmongLarge = 200;
  const bool with_scores = c.words.size() == 4;
  const std::optional<int64_t> count = c.words.size() > 2 ? parse_number(c.words[2]) : 1;
  if (!count) co_return c.reply.error(kNotANumber);
  if (c.words.size() > 4 || (with_scores && !equals(c.words[3], "withscores")))
    co_return c.reply.error(kSyntax);
  if (*count < -kRepeatedMax)
    co_return c.reply.error(
        Failure(ErrorCode::too_large, region::with_key_named(kCountOutOfRange, c.words[1])));
  if (with_scores && *count > INT64_MAX / 2) co_return c.reply.error("ERR value is out of range");
  const bool repeats = *count < -1;
  c.delay_pipeline(repeats);
  // Older nodes do not tell the number of members, so their sample has to stand for the whole key.
  const int64_t among_min = c.is_at_coordinator() || node.cluster_has(Ability::format_15) ? 1 : kAmongMin;
  const int64_t among = repeats ? std::clamp(-*count, among_min, kAmongMax) : std::abs(*count);
  Response found = co_await c.ask(random_members(Op::zsample, c.words[1], among, c.random));
  for (int64_t few = kAmongLarge;
       few > 0 && repeats && found.outcome != region::Outcome::done && found.code == Errc::too_large;
       few /= 5)
    found = co_await c.ask(random_members(Op::zsample, c.words[1], few, c.random));
  if (c.failed(found)) co_return;
  if (c.words.size() == 2)
    render_first(c.reply, std::move(found), 0);
  else if (repeats && !draw_with_repetition(found, -*count, c.random))
    c.reply.error(Failure(ErrorCode::too_large, region::with_key_named(kTooManyAgain, c.words[1])));
  else
    write_members(c.reply, std::move(found.values), with_scores);
}

constexpr const char* kSortedSetGroup = "sorted-set";
constexpr uint64_t kReadsRange = kReadOnly | kOneStep | kJoins;
constexpr uint64_t kRemovesRange = kWrite | kLooksFirst;

// The options of ZADD make its result depend on the earlier score, and all of them precede the first score.
uint64_t flags_of_zadd(std::span<const BytesView> words) {
  const auto is_first = [&](const char* option) { return equals(words[2], option); };
  return std::ranges::any_of(std::array{"nx", "xx", "gt", "lt", "ch", "incr"}, is_first) ? kNoFlags
                                                                                         : kRepeatable;
}

constexpr Command kSortedSetCommands[] = {
    {"zadd", -4, kFastWrite | kOneStep | kPortions | kEnqueues, one_key(kUpdates), kSortedSetGroup,
     "Adds members to a sorted set, or changes their scores.", nullptr, zadd, kNoSubcommands, flags_of_zadd},
    {"zcard", 2, kRead, one_key(kInspects), kSortedSetGroup, "Returns how many members a sorted set has.",
     plain<Op::zcard, render_number>},
    {"zcount", 4, kRead, one_key(kReads), kSortedSetGroup, "Counts the members in a range of scores.",
     zcount},
    {"zincrby", 4, kFastWrite | kEnqueues, one_key(kChanges), kSortedSetGroup,
     "Adds a number to a member's score.", zincrby},
    {"zlexcount", 4, kRead, one_key(kReads), kSortedSetGroup, "Counts the members in a lexical range.",
     zlexcount},
    {"zmscore", -3, kRead, one_key(kReads), kSortedSetGroup, "Returns the scores of several members.",
     plain<Op::zscore, render_scores, 1>},
    {"zpopmax", -2, kFastWrite | kHasCount | kPops, one_key(kTakes), kSortedSetGroup,
     "Removes and returns the highest members.", zpopmax},
    {"zpopmin", -2, kFastWrite | kHasCount | kPops, one_key(kTakes), kSortedSetGroup,
     "Removes and returns the lowest members.", zpopmin},
    {"zrandmember", -2, kReadsRange | kHasCount, one_key(kReads), kSortedSetGroup,
     "Returns members at random.", nullptr, zrandmember},
    {"zrange", -4, kReadsRange | kWalksItems, one_key(kReads), kSortedSetGroup,
     "Returns the members in a range of ranks, scores or names.", nullptr, zrange},
    {"zrangebylex", -4, kReadsRange | kWalksItems, one_key(kReads), kSortedSetGroup,
     "Returns the members in a lexical range.", nullptr, zrangebylex},
    {"zrangebyscore", -4, kReadsRange | kWalksItems, one_key(kReads), kSortedSetGroup,
     "Returns the members in a range of scores.", nullptr, zrangebyscore},
    {"zrank", -3, kRead, one_key(kReads), kSortedSetGroup,
     "Returns a member's rank, counted from the lowest.", zrank},
    {"zrem", -3, kFastWrite | kRepeatable | kSplitsItems, one_key(kRemoves), kSortedSetGroup,
     "Removes members from a sorted set.", plain<Op::zrem, render_number>},
    {"zremrangebylex", 4, kRemovesRange, one_key(kRemoves), kSortedSetGroup,
     "Removes the members in a lexical range.", nullptr, zremrangebylex},
    {"zremrangebyrank", 4, kRemovesRange, one_key(kRemoves), kSortedSetGroup,
     "Removes the members in a range of ranks.", nullptr, zremrangebyrank},
    {"zremrangebyscore", 4, kRemovesRange, one_key(kRemoves), kSortedSetGroup,
     "Removes the members in a range of scores.", nullptr, zremrangebyscore},
    {"zrevrange", -4, kReadsRange | kWalksItems, one_key(kReads), kSortedSetGroup,
     "Returns a range of ranks, from the highest member down.", nullptr, zrevrange},
    {"zrevrangebylex", -4, kReadsRange | kWalksItems, one_key(kReads), kSortedSetGroup,
     "Returns a lexical range in descending order.", nullptr, zrevrangebylex},
    {"zrevrangebyscore", -4, kReadsRange | kWalksItems | kOfCelery, one_key(kReads), kSortedSetGroup,
     "Returns a range of scores in descending order.", nullptr, zrevrangebyscore},
    {"zrevrank", -3, kRead, one_key(kReads), kSortedSetGroup,
     "Returns a member's rank, counted from the highest.", zrevrank},
    {"zscan", -3, kReadOnly | kMatches, one_key(kReads), kSortedSetGroup,
     "Iterates over the members of a sorted set.", nullptr, zscan},
    {"zscore", 3, kRead, one_key(kReads), kSortedSetGroup, "Returns the score of a member.",
     plain<Op::zscore, render_scores>},
};

}  // namespace

std::span<const Command> zset_commands() { return kSortedSetCommands; }

}  // namespace atolldb::resp
