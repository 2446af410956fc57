// The commands that combine sorted sets. They write their destination in one update.

#include <algorithm>
#include <deque>

#include "crdt/base/size_limits.h"
#include "region/request/arguments.h"
#include "region/resp/commands/combination.h"
#include "region/resp/commands/result_store.h"
#include "region/resp/commands/zset_words.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

using Scores = Combination::Scores;
using Aggregate = Combination::Aggregate;

enum class Destination : uint8_t { reply, count, key };

struct ScoredQuery : Combination::Query {
  bool with_scores = false;
};

// -- Parsing. Each function returns an error, or an empty string.

std::string parse_combining_option(const Words<Bytes>& words, size_t& at, bool takes_weights, Destination to,
                                   ScoredQuery& out) {
  const BytesView option = words[at++];
  const size_t left = words.size() - at;
  if (takes_weights && equals(option, "weights") && left >= out.sources.size()) {
    for (Combination::Source& source : out.sources) {
      const std::optional<double> weight = parse_score_word(words[at++]);
      if (!weight) return "ERR weight value is not a float";
      source.weight = *weight;
    }
  } else if (takes_weights && equals(option, "aggregate") && left >= 1) {
    const BytesView name = words[at++];
    if (!equals(name, "sum") && !equals(name, "min") && !equals(name, "max")) return kSyntax;
    out.aggregate = equals(name, "sum")   ? Aggregate::sum
                    : equals(name, "min") ? Aggregate::min
                                          : Aggregate::max;
  } else if (to == Destination::reply && equals(option, "withscores")) {
    out.with_scores = true;
  } else if (to == Destination::count && equals(option, "limit") && left >= 1) {
    out.limit = parse_number(words[at++]).value_or(-1);
    if (out.limit < 0) return "ERR LIMIT can't be negative";
  } else {
    return kSyntax;
  }
  return {};
}

std::string parse_combination(const Words<Bytes>& words, SetOperation how, Destination to, ScoredQuery& out) {
  out.how = how;
  out.only_counts = to == Destination::count;
  size_t at = to == Destination::key ? 2 : 1;
  const std::optional<int64_t> keys = parse_number(words[at++]);
  if (!keys) return kNotANumber;
  if (*keys < 1) return "ERR at least 1 input key is needed for '" + lower(words[0]) + "' command";
  if (static_cast<uint64_t>(*keys) > words.size() - at) return kSyntax;
  for (int64_t i = 0; i < *keys; ++i) out.sources.push_back({words[at++], true});
  const bool takes_weights = how != SetOperation::difference && to != Destination::count;
  std::string error;
  while (error.empty() && at < words.size())
    error = parse_combining_option(words, at, takes_weights, to, out);
  return error;
}

// -- Combining

// Returns member, score, member, score, ... in the order of a sorted set.
std::vector<Bytes> ranked_pairs(const Scores& scores) {
  std::vector<std::pair<double, BytesView>> ranked;
  ranked.reserve(scores.size());
  for (const auto& [member, score] : scores) ranked.emplace_back(score, member);
  std::ranges::sort(ranked);
  std::vector<Bytes> pairs;
  pairs.reserve(2 * ranked.size());
  for (const auto& [score, member] : ranked) {
    pairs.emplace_back(member);
    pairs.push_back(score_text(score));
  }
  return pairs;
}

Task<> combine_sorted_sets(Conversation& c, const Node& node, SetOperation how, Destination to) {
  ScoredQuery query;
  if (const std::string error = parse_combination(c.words, how, to, query); !error.empty()) {
    c.reply.error(error);
    co_return;
  }
  const bool with_scores = query.with_scores;
  c.stores_result = to != Destination::count && to != Destination::reply;
  Combination combination(c, std::move(query));
  if (!co_await combination.compute()) co_return;
  if (to == Destination::count) co_return c.reply.integer(combination.count());
  if (to == Destination::key) co_return co_await combination.store(node, Op::zreplace);
  write_members(c.reply, ranked_pairs(combination.result()), with_scores);
}

template <SetOperation how, Destination to>
Task<> zcombine(Conversation& c, const Node& node) {
  return combine_sorted_sets(c, node, how, to);
}

Request count_of_range(const Request& range) {
  return {.op = Op::zcount, .key = range.key, .args = {range.args.begin(), range.args.begin() + 3}};
}

Task<> zrangestore(Conversation& c, const Node& node) {
  const RangeForm form{.takes_with_scores = false};
  std::optional<RangeQuery> query = parse_range_query(c.words.from(2), form, c.reply);
  if (!query) co_return;
  region::arg::InSmallPages::set(query->request, c.has_draft());
  c.stores_result = true;
  std::deque<StoredMember> range;
  do {
    Response page = co_await c.ask(Request(query->request));
    if (c.failed(page)) co_return;
    c.keep(bytes_of_values(page), page.values.size() / 2);
    if (range.empty() && !page.value.empty()) {
      const Response all = co_await c.ask(count_of_range(query->request));
      if (c.failed(all) || refuse_items(c, c.words[1], items_within(all.number, query->offset, query->count)))
        co_return;
    }
    for (size_t i = 0; i + 1 < page.values.size(); i += 2)
      range.emplace_back(std::move(page.values[i]), std::move(page.values[i + 1]));
    query->request.value = std::move(page.value);
    // An early restart saves reading the rest twice.
    if (range.size() > region::kElementsMax) c.want_isolation();
  } while (!query->request.value.empty());
  co_await store_result(c, node, Op::zreplace, c.words[1], c.words[1] == c.words[2], range.size(), [&range] {
    StoredMember first = std::move(range.front());
    range.pop_front();
    return first;
  });
}

constexpr Command kCombiningCommands[] = {
    {"zdiff", -3, kReadOnly, counted_keys(kReads, 1), "sorted-set",
     "Returns the members of the first sorted set and of no other.", nullptr,
     zcombine<SetOperation::difference, Destination::reply>},
    {"zdiffstore", -4, kWrite, key_at(kReplaces, 1) + counted_keys(kReads, 2), "sorted-set",
     "Stores the difference of sorted sets in a key.", nullptr,
     zcombine<SetOperation::difference, Destination::key>},
    {"zinter", -3, kReadOnly, counted_keys(kReads, 1), "sorted-set",
     "Returns the members of all sorted sets.", nullptr,
     zcombine<SetOperation::intersection, Destination::reply>},
    {"zintercard", -3, kReadOnly, counted_keys(kReads, 1), "sorted-set",
     "Counts the members of all sorted sets.", nullptr,
     zcombine<SetOperation::intersection, Destination::count>},
    {"zinterstore", -4, kWrite, key_at(kReplaces, 1) + counted_keys(kReads, 2), "sorted-set",
     "Stores the intersection of sorted sets in a key.", nullptr,
     zcombine<SetOperation::intersection, Destination::key>},
    {"zrangestore", -5, kWrite, key_at(kReplaces, 1) + key_at(kReads, 2), "sorted-set",
     "Stores a range of a sorted set in a key.", nullptr, zrangestore},
    {"zunion", -3, kReadOnly, counted_keys(kReads, 1), "sorted-set",
     "Returns the members of any of the sorted sets.", nullptr,
     zcombine<SetOperation::all, Destination::reply>},
    {"zunionstore", -4, kWrite, key_at(kReplaces, 1) + counted_keys(kReads, 2), "sorted-set",
     "Stores the union of sorted sets in a key.", nullptr, zcombine<SetOperation::all, Destination::key>},
};

}  // namespace

std::span<const Command> zset_combining_commands() { return kCombiningCommands; }

}  // namespace atolldb::resp
