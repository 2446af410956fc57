// The commands that combine sorted sets. Like their relatives on sets, they read their sources one by one,
// and then write their destination in one update.

#include <algorithm>
#include <cmath>
#include <deque>
#include <map>

#include "crdt/base/size_limits.h"
#include "region/request/arguments.h"
#include "region/resp/commands/result_store.h"
#include "region/resp/commands/zset_words.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

using Scores = std::map<Bytes, double>;

enum class SetOperation : uint8_t { all, intersection, difference };
enum class Destination : uint8_t { reply, count, key };
enum class Aggregate : uint8_t { sum, min, max };

struct WeightedSource {
  BytesView key;
  double weight = 1;
  Scores scores = {};
};

struct Combination {
  std::vector<WeightedSource> sources;
  Aggregate aggregate = Aggregate::sum;
  bool with_scores = false;
  int64_t limit = 0;
};

// -- Parsing. Each function returns an error, or an empty string.

std::string parse_combining_option(const Words<Bytes>& words, size_t& at, bool takes_weights, Destination to,
                                   Combination& out) {
  const BytesView option = words[at++];
  const size_t left = words.size() - at;
  if (takes_weights && equals(option, "weights") && left >= out.sources.size()) {
    for (WeightedSource& source : out.sources) {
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

std::string parse_combination(const Words<Bytes>& words, SetOperation how, Destination to, Combination& out) {
  size_t at = to == Destination::key ? 2 : 1;
  const std::optional<int64_t> keys = parse_number(words[at++]);
  if (!keys) return kNotANumber;
  if (*keys < 1) return "ERR at least 1 input key is needed for '" + lower(words[0]) + "' command";
  if (static_cast<uint64_t>(*keys) > words.size() - at) return kSyntax;
  for (int64_t i = 0; i < *keys; ++i) out.sources.push_back({words[at++]});
  const bool takes_weights = how != SetOperation::difference && to != Destination::count;
  std::string error;
  while (error.empty() && at < words.size())
    error = parse_combining_option(words, at, takes_weights, to, out);
  return error;
}

// -- Reading

// A source may also be a set, whose members have the score 1.
void add_page_of_source(Op read, Response& page, Scores& scores) {
  const size_t step = read == Op::zrange ? 2 : 1;
  for (size_t i = 0; i + step <= page.values.size(); i += step)
    scores[std::move(page.values[i])] = step == 2 ? parse_score(page.values[i + 1]).value_or(0) : 1;
}

Request page_of_source(Op read, BytesView key, const Bytes& cursor) {
  Request request = request_of(read, key);
  if (read == Op::zrange) {
    request.args = {region::kByRank, "0", "-1"};
    request.value = cursor;
  } else if (!cursor.empty()) {
    request.args.push_back(cursor);
  }
  return request;
}

// -- Combining

double zero_if_nan(double score) { return std::isnan(score) ? 0 : score; }

double aggregated(Aggregate how, double so_far, double next) {
  if (how == Aggregate::sum) return zero_if_nan(so_far + next);
  return (how == Aggregate::min ? next < so_far : next > so_far) ? next : so_far;
}

// Redis takes the smaller sources first, and the last digits of a sum depend on that order.
Scores combined(SetOperation how, Combination& combination) {
  std::vector<WeightedSource>& sources = combination.sources;
  if (how != SetOperation::difference)
    std::ranges::stable_sort(sources, {}, [](const WeightedSource& source) { return source.scores.size(); });
  Scores out = std::move(sources.front().scores);
  for (auto& [member, score] : out) score = zero_if_nan(score * sources.front().weight);
  for (const WeightedSource& source : std::span(sources).subspan(1)) {
    if (how != SetOperation::all)
      std::erase_if(out, [&](const auto& one) {
        return source.scores.contains(one.first) == (how == SetOperation::difference);
      });
    for (const auto& [member, score] : source.scores) {
      const double weighted =
          how == SetOperation::all ? zero_if_nan(score * source.weight) : score * source.weight;
      if (const auto known = out.find(member); known != out.end())
        known->second = aggregated(combination.aggregate, known->second, weighted);
      else if (how == SetOperation::all)
        out.emplace(member, weighted);
    }
  }
  return out;
}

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

void move_scores(Scores& scores, ResultStore& out) {
  while (out.wants_member()) {
    auto one = scores.extract(scores.begin());
    out.add(std::move(one.key()), score_text(one.mapped()));
  }
}

Routine combine_sorted_sets(Conversation& c, SetOperation how, Destination to) {
  Combination combination;
  if (const std::string error = parse_combination(c.words, how, to, combination); !error.empty()) {
    c.reply.error(error);
    co_return;
  }
  for (WeightedSource& source : combination.sources) {
    Op read = Op::zrange;
    Bytes cursor;
    do {
      Response page = co_await c.ask(page_of_source(read, source.key, cursor));
      if (page.outcome == region::Outcome::rejected && page.code == Errc::wrong_type && cursor.empty()) {
        read = Op::smembers;
        page = co_await c.ask(page_of_source(read, source.key, cursor));
      }
      if (c.failed(page)) co_return;
      c.keep(page);
      add_page_of_source(read, page, source.scores);
      cursor = std::move(page.value);
    } while (!cursor.empty());
  }
  Scores result = combined(how, combination);
  const auto count = static_cast<int64_t>(result.size());
  if (to == Destination::count) {
    c.reply.integer(combination.limit == 0 ? count : std::min(count, combination.limit));
  } else if (to == Destination::reply) {
    write_members(c.reply, ranked_pairs(result), combination.with_scores);
  } else {
    const bool is_source =
        std::ranges::count(combination.sources, BytesView(c.words[1]), &WeightedSource::key) > 0;
    for (ResultStore out(c, Op::zreplace, c.words[1], is_source, result.size()); out.goes_on();) {
      move_scores(result, out);
      out.answer(co_await c.ask(out.take_request()));
    }
  }
}

template <SetOperation how, Destination to>
Routine zcombine(Conversation& c, const Node&) {
  return combine_sorted_sets(c, how, to);
}

Routine zrangestore(Conversation& c, const Node&) {
  const RangeForm form{.takes_with_scores = false};
  std::optional<RangeQuery> query = parse_range_query(c.words.from(2), form, c.reply);
  if (!query) co_return;
  std::deque<std::pair<Bytes, Bytes>> range;
  do {
    Request next = query->request;
    Response page = co_await c.ask(std::move(next));
    if (c.failed(page)) co_return;
    c.keep(bytes_of_values(page), page.values.size() / 2);
    for (size_t i = 0; i + 1 < page.values.size(); i += 2)
      range.emplace_back(std::move(page.values[i]), std::move(page.values[i + 1]));
    query->request.value = std::move(page.value);
    c.writes_portions =
        range.size() > region::kElementsMax;  // An early restart saves reading the rest twice.
  } while (!query->request.value.empty());
  for (ResultStore out(c, Op::zreplace, c.words[1], c.words[1] == c.words[2], range.size()); out.goes_on();) {
    for (; out.wants_member(); range.pop_front())
      out.add(std::move(range.front().first), std::move(range.front().second));
    out.answer(co_await c.ask(out.take_request()));
  }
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
