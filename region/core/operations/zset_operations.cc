// The handlers of sorted sets. region/request/request_zset.h defines their arguments.

#include "crdt/base/big_endian.h"
#include "crdt/base/printable.h"
#include "crdt/base/size_limits.h"
#include "crdt/replica/expiry.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/zsets/zsets.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"
#include "region/request/request_zset.h"

namespace atolldb::region {

namespace {

namespace zsets = crdt::zsets;

constexpr zsets::PageLimits kRangePage{kRangePageMembers, kRangePageBytes};
constexpr zsets::PageLimits kSmallRangePage{4'096, kRangePageBytes};
constexpr zsets::PageLimits kWholeRange{kRangePageMembers, kWholeRangeBytes};
constexpr zsets::PageLimits kTakenAtOnce{kElementsMax, 16U << 20};  // fits a frame with room to spare
constexpr uint64_t kScanPageMembers = 1000, kWholeScanMax = 128;
constexpr zsets::PageLimits kCompactPage{kScanPageMembers, (kScanPageMembers * kCompactItemBytesMax)};

// -- Arguments

Error unexpected_text(BytesView found, const char* expected) {
  constexpr size_t kShown = 40;
  return {Errc::invalid, "found \"" + printable(found.substr(0, kShown)) + "\", expected " + expected};
}

Result<double> score_argument(BytesView text) {
  if (const std::optional<double> score = parse_score(text)) return *score;
  return unexpected_text(text, "a score such as 1.5, 2e30 or -inf");
}

Result<int64_t> integer_argument(BytesView text) {
  if (const std::optional<int64_t> number = crdt::parse_integer(text)) return *number;
  return unexpected_text(text, "an integer");
}

Result<std::vector<zsets::Scored>> pairs_in(const Request& request) {
  std::vector<zsets::Scored> pairs;
  pairs.reserve(request.args.size() / 2);
  for (size_t i = 0; i < request.args.size(); i += 2) {
    const Result<double> score = score_argument(request.args[i + 1]);
    if (!score) return score.error();
    pairs.push_back({request.args[i], *score});
  }
  return pairs;
}

Result<zsets::Range::Bound> lex_bound_in(BytesView text) {
  if (text == "-" || text == "+")
    return zsets::Range::Bound{.beyond = static_cast<int8_t>(text == "-" ? -1 : 1)};
  if (!text.starts_with('[') && !text.starts_with('('))
    return unexpected_text(text, "-, +, or a member behind [ or (");
  return zsets::Range::Bound{.member = Bytes(text.substr(1)), .excluded = text.starts_with('(')};
}

Result<zsets::Range::Bound> bound_in(zsets::Range::By by, BytesView text) {
  if (by == zsets::Range::By::lex) return lex_bound_in(text);
  zsets::Range::Bound bound;
  if (by == zsets::Range::By::rank) {
    const Result<int64_t> rank = integer_argument(text);
    if (!rank) return rank.error();
    bound.rank = *rank;
    return bound;
  }
  bound.excluded = text.starts_with('(');
  text.remove_prefix(bound.excluded ? 1 : 0);
  if (by == zsets::Range::By::position) {
    const size_t blank = text.find(' ');
    if (blank == BytesView::npos) return unexpected_text(text, "a score, a blank and a member");
    bound.member = text.substr(blank + 1);
    text = text.substr(0, blank);
  }
  const Result<double> score = score_argument(text);
  if (!score) return score.error();
  bound.score = *score;
  return bound;
}

Result<zsets::Range> range_in(const Request& request) {
  using By = zsets::Range::By;
  const Bytes& kind = request.args[0];
  const By by = kind == kByScore      ? By::score
                : kind == kByLex      ? By::lex
                : kind == kByPosition ? By::position
                                      : By::rank;
  if (by == By::rank && kind != kByRank) return unexpected_text(kind, "rank, score, lex or position");
  Result<zsets::Range::Bound> low = bound_in(by, request.args[1]), high = bound_in(by, request.args[2]);
  if (!low || !high) return low ? high.error() : low.error();
  return zsets::Range{by, std::move(*low), std::move(*high)};
}

Result<zsets::Selection> selection_in(const Request& request) {
  Result<zsets::Range> range = range_in(request);
  if (!range) return range.error();
  zsets::Selection selection{std::move(*range)};
  selection.range.descending = arg::Descending::of(request);
  for (size_t i = 3; i < request.args.size(); ++i) {
    const Result<int64_t> number = integer_argument(request.args[i]);
    if (!number) return number.error();
    (i == 3 ? selection.offset : selection.count) = *number < 0 ? UINT64_MAX : static_cast<uint64_t>(*number);
  }
  return selection;
}

// -- Replies

std::vector<Bytes> with_scores(std::vector<zsets::Member>&& members) {
  std::vector<Bytes> out;
  out.reserve(2 * members.size());
  for (zsets::Member& member : members) {
    out.push_back(std::move(member.name));
    out.push_back(score_text(member.score));
  }
  return out;
}

Response response_with_page(Result<zsets::Page>&& page) {
  if (!page) return rejected(page.error());
  Response response;
  response.values = with_scores(std::move(page->members));
  response.value = std::move(page->next);
  return response;
}

// -- Removing

Result<crdt::Mutation> remove_listed(crdt::Replica& data, const Request& request,
                                     const std::vector<zsets::Member>& members, const Dot& dot,
                                     crdt::Hlc stamp) {
  if (members.empty()) return crdt::Mutation{};
  std::vector<BytesView> names;
  names.reserve(members.size());
  for (const zsets::Member& member : members) names.emplace_back(member.name);
  return zsets::remove(data, request.key, names, dot, stamp);
}

Error too_many_to_remove(const zsets::PageLimits& limits) {
  return {Errc::too_large, "at most " + std::to_string(limits.members) + " members with " +
                               std::to_string(limits.bytes >> 20) +
                               " MiB can be removed in one request; remove fewer at once"};
}

// Whether the range contains a member whatever other members there are. A range of positions continues a
// removal whose expired members are gone.
bool is_absolute(const zsets::Range& range) {
  using By = zsets::Range::By;
  return range.by == By::rank ? range.low.rank == 0 && range.high.rank == -1 : range.by != By::position;
}

// Returns the rows of up to `wanted` expired members that would lie in the range if their TTL were extended.
std::vector<crdt::RowName> expired_members(crdt::Replica& data, KeyView name, const zsets::Range& range,
                                           uint64_t wanted) {
  std::vector<crdt::RowName> rows;
  if (!crdt::may_hide_extended(data) || !is_absolute(range)) return rows;
  const crdt::KeyRows key(data, name);
  const auto page_behind = [&](BytesView position) {
    const crdt::ReadTime::Rewound any_time(data.read_time());
    return zsets::select(data, name, {range}, position, kRangePage);
  };
  for (Result<zsets::Page> page = page_behind({}); page; page = page_behind(page->next)) {
    for (const zsets::Member& member : page->members) {
      const crdt::RowName row = crdt::field_row(member.name, zsets::kTag);
      if (key.get(row).value_or(crdt::Row()).live.empty() && key.has_item_at_any_time(row))
        rows.push_back(row);
      if (rows.size() == wanted) return rows;
    }
    if (page->next.empty()) break;
  }
  return rows;
}

Bytes position_of(const zsets::Member& member) { return score_text(member.score) + ' ' + member.name; }

}  // namespace

// -- Reads

Response get_scores(crdt::Replica& data, const Request& request) {
  const auto scores = zsets::scores(data, request.key, {request.args.begin(), request.args.end()});
  if (!scores) return rejected(scores.error());
  Response response;
  for (const std::optional<double>& score : *scores)
    response.values.push_back(score ? score_text(*score) : Bytes());
  return response;
}

Response count_scored_members(crdt::Replica& data, const Request& request) {
  return response_with_count(crdt::maps::count(data, request.key, zsets::kTag));
}

Response count_range_of_members(crdt::Replica& data, const Request& request) {
  const Result<zsets::Range> range = range_in(request);
  return range ? response_with_count(zsets::count(data, request.key, *range)) : rejected(range.error());
}

Response get_rank(crdt::Replica& data, const Request& request) {
  const auto ranked = zsets::rank(data, request.key, request.args[0], arg::Descending::of(request));
  if (!ranked) return rejected(ranked.error());
  Response response;
  if (const std::optional<zsets::Ranked>& member = *ranked) {
    response.found = true;
    response.number = static_cast<int64_t>(member->rank);
    response.value = score_text(member->score);
  }
  return response;
}

Response get_range_of_members(crdt::Replica& data, const Request& request) {
  const Result<zsets::Selection> selection = selection_in(request);
  if (!selection) return rejected(selection.error());
  const bool is_whole = arg::InOnePage::of(request);
  const zsets::PageLimits usual = arg::InSmallPages::of(request) ? kSmallRangePage : kRangePage;
  auto page = zsets::select(data, request.key, *selection, request.value, is_whole ? kWholeRange : usual);
  if (is_whole && page && !page->next.empty())
    return rejected(Errc::too_large, "the members have more than " + std::to_string(kWholeRangeBytes >> 20) +
                                         " MiB together; read fewer at once");
  return response_with_page(std::move(page));
}

// As in Redis, a small sorted set comes in one page and in order, whatever page size the request asks for.
Response get_page_of_scores(crdt::Replica& data, const Request& request) {
  if (request.args.empty())
    if (const auto all = crdt::maps::count(data, request.key, zsets::kTag); all && *all <= kWholeScanMax)
      if (Response page = response_with_page(zsets::select(data, request.key, {}, {}, kCompactPage));
          is_whole_and_compact(page))
        return page;
  const int64_t wanted = arg::PageSize::of(request);
  const uint64_t members =
      wanted > 0 ? std::min(static_cast<uint64_t>(wanted), kScanPageMembers) : kScanPageMembers;
  return response_with_page(zsets::scan(data, request.key, first_arg(request), {members, kRangePageBytes}));
}

Response sample_scored_members(crdt::Replica& data, const Request& request) {
  const int64_t count = arg::Count::of(request);
  if (request.args[0].size() != sizeof(crdt::RowId) || count < 0)
    return rejected(Errc::invalid, "random members take 16 random bytes and a count that is not negative");
  Prng random(read_big_endian(BytesView(request.args[0]).substr(sizeof(uint64_t))));
  auto members = zsets::sample(data, request.key, static_cast<uint64_t>(count), random, kTakenAtOnce);
  if (!members) return rejected(members.error());
  Response response = count > 1 ? count_scored_members(data, request) : Response();
  response.values = with_scores(std::move(*members));
  return response;
}

// -- Writes

Result<crdt::Mutation> set_scores(crdt::Replica& data, const Request& request, const Dot& dot,
                                  crdt::Hlc stamp) {
  if ((arg::ZaddOptions::of(request) & ~kCountChanged) != 0)
    return {Errc::invalid, "zadd takes no conditions; send them with zadd_if"};
  return set_scores_if(data, request, dot, stamp);
}

Result<crdt::Mutation> set_scores_if(crdt::Replica& data, const Request& request, const Dot& dot,
                                     crdt::Hlc stamp) {
  const int64_t options = arg::ZaddOptions::of(request);
  if (const char* fault = fault_in_zadd(options, request.args.size() / 2)) return {Errc::invalid, fault};
  const auto pairs = pairs_in(request);
  if (!pairs) return pairs.error();
  const auto has = [&](int64_t flag) { return (options & flag) != 0; };
  const zsets::Conditions conditions{has(kOnlyNew), has(kOnlyExisting), has(kOnlyGreater), has(kOnlyLess)};
  if (has(kIncrement)) return zsets::add(data, request.key, pairs->front(), conditions, dot, stamp);
  return zsets::set(data, request.key, *pairs, conditions, has(kCountChanged), dot, stamp);
}

Result<crdt::Mutation> add_to_score(crdt::Replica& data, const Request& request, const Dot& dot,
                                    crdt::Hlc stamp) {
  const Result<double> amount = score_argument(request.value);
  if (!amount) return amount.error();
  return zsets::add(data, request.key, {request.args[0], *amount}, {}, dot, stamp);
}

Result<crdt::Mutation> remove_scored_members(crdt::Replica& data, const Request& request, const Dot& dot,
                                             crdt::Hlc stamp) {
  return zsets::remove(data, request.key, {request.args.begin(), request.args.end()}, dot, stamp);
}

Result<crdt::Mutation> remove_range_of_members(crdt::Replica& data, const Request& request, const Dot& dot,
                                               crdt::Hlc stamp) {
  Result<zsets::Range> range = range_in(request);
  if (!range) return range.error();
  zsets::Selection selection{std::move(*range)};
  zsets::PageLimits limits = kTakenAtOnce;
  const int64_t limit = arg::RemovalLimit::of(request);
  const auto bits = static_cast<uint64_t>(limit);
  if (limit != 0) limits.members = std::min(limits.members, limit > 0 ? bits : -bits);
  const Result<zsets::Page> page = zsets::select(data, request.key, selection, {}, limits);
  if (!page) return page.error();
  const std::vector<crdt::RowName> expired =
      expired_members(data, request.key, selection.range, limits.members + 1);
  const bool has_more_expired = expired.size() > limits.members;
  if (limit <= 0 && (has_more_expired || !page->next.empty())) return too_many_to_remove(limits);
  std::vector<Bytes> rest;
  if (has_more_expired) {
    rest.assign(request.args.begin(), request.args.end());
  } else if (!page->next.empty()) {
    const Result<uint64_t> all = zsets::count(data, request.key, selection.range);
    if (!all) return all.error();
    selection.offset = *all - 1;
    const Result<zsets::Page> last = zsets::select(data, request.key, selection, {}, {1});
    if (!last) return last.error();
    if (!last->members.empty())
      rest = {kByPosition, '(' + position_of(page->members.back()), position_of(last->members.front())};
  }
  Result<crdt::Mutation> mutation = remove_listed(data, request, page->members, dot, stamp);
  if (mutation) mutation->values = std::move(rest);
  if (mutation && !expired.empty()) crdt::discard_expired({data, request.key}, expired, dot, *mutation);
  return mutation;
}

Result<crdt::Mutation> pop_scored_members(crdt::Replica& data, const Request& request, const Dot& dot,
                                          crdt::Hlc stamp) {
  const Bytes& end = request.args[0];
  if (end != "min" && end != "max") return unexpected_text(end, "min or max");
  const int64_t count = arg::Count::of(request);
  if (count < 0) return unexpected_text(std::to_string(count), "a count that is not negative");
  const zsets::Selection selection{{.descending = end == "max"}, 0, static_cast<uint64_t>(count)};
  zsets::PageLimits limits = kTakenAtOnce;
  limits.members = limit_of(SizeLimit::taken_items, limits.members);
  Result<zsets::Page> page = zsets::select(data, request.key, selection, {}, limits);
  if (!page) return page.error();
  size_t bytes = 0;
  for (const zsets::Member& member : page->members) bytes += member.name.size();
  // A page's last member may exceed the page's limit, but the reply must fit a frame, or the members are
  // lost.
  if (!page->next.empty() || bytes > kTakenAtOnce.bytes + kShortElementBytesMax)
    return too_many_to_remove(kTakenAtOnce);
  Result<crdt::Mutation> mutation = remove_listed(data, request, page->members, dot, stamp);
  if (mutation) mutation->values = with_scores(std::move(page->members));
  return mutation;
}

Result<crdt::Mutation> replace_scored_members(crdt::Replica& data, const Request& request, const Dot& dot,
                                              crdt::Hlc stamp) {
  const auto pairs = pairs_in(request);
  if (!pairs) return pairs.error();
  return zsets::replace(data, request.key, *pairs, dot, stamp);
}

}  // namespace atolldb::region
