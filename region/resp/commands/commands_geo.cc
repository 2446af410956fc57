// The GEO commands, which use the operations of sorted sets. A search reads several ranges page by page. It
// runs as a transaction, so it sees a moving member exactly once, and lets other keys be served between its
// pages.

#include <algorithm>
#include <deque>

#include "crdt/base/printable.h"
#include "crdt/base/size_limits.h"
#include "region/request/arguments.h"
#include "region/resp/commands/geo_words.h"
#include "region/resp/commands/result_store.h"
#include "region/resp/commands/zset_words.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/portions.h"

namespace atolldb::resp {
namespace geo {
namespace {

// -- Single members

// Returns nothing after it has replied with an error.
std::optional<Request> parse_geoadd(Conversation& c) {
  using namespace region;
  const auto refuse = [&](const Failure& error) {
    c.reply.error(error);
    return std::optional<Request>();
  };
  int64_t flags = 0;
  size_t at = 2;
  for (; at < c.words.size(); ++at) {
    const Bytes& word = c.words[at];
    if (!equals(word, "nx") && !equals(word, "xx") && !equals(word, "ch")) break;
    flags |= equals(word, "nx") ? kOnlyNew : equals(word, "xx") ? kOnlyExisting : kCountChanged;
  }
  if (at == c.words.size() || (c.words.size() - at) % 3 != 0 || fault_in_zadd(flags, 1) != nullptr)
    return refuse(kSyntax);
  Request request = request_of((flags & ~kCountChanged) != 0 ? Op::zadd_if : Op::zadd, c.words[1]);
  arg::ZaddOptions::set(request, flags);
  for (; at < c.words.size(); at += 3) {
    const Result<Point> point = parse_point(c.words[at], c.words[at + 1]);
    if (!point) return refuse(point.error().message);
    if (c.words[at + 2].size() > kElementBytesMax)
      return refuse(too_large_member(c.words[at + 2].size(), c.words[1]));
    request.args.push_back(c.words[at + 2]);
    request.args.push_back(score_text(static_cast<double>(score_of(*point))));
  }
  return request;
}

Task<> geoadd(Conversation& c, const Node&) { return add_scores(c, parse_geoadd(c)); }

std::optional<Point> point_at(const Response& scores, size_t index) {
  const std::optional<double> score =
      index < scores.values.size() ? parse_score(scores.values[index]) : std::nullopt;
  return score ? std::optional(point_of(*score)) : std::nullopt;
}

void render_points(Writer& reply, Response&& scores, int64_t as_hashes) {
  reply.array(scores.values.size());
  for (size_t i = 0; i < scores.values.size(); ++i) {
    if (const std::optional<Point> point = point_at(scores, i))
      as_hashes != 0 ? reply.bulk(geohash_of(*point)) : write_point(reply, *point);
    else
      as_hashes != 0 ? reply.null() : reply.null_array();
  }
}

void render_distance(Writer& reply, Response&& scores, int64_t unit) {
  const std::optional<Point> from = point_at(scores, 0), to = point_at(scores, 1);
  if (!from || !to) return reply.null();
  write_distance(reply, meters_between(*from, *to) / std::bit_cast<double>(unit));
}

void geodist(Call& call) {
  if (call.words.size() > 5) return call.reply.error(kSyntax);
  const Result<double> unit = parse_unit(call.words.size() == 5 ? call.words[4] : "m");
  if (!unit) return call.reply.error(unit.error().message);
  Request request = request_of(Op::zscore, call.words[1]);
  request.args = {Bytes(call.words[2]), Bytes(call.words[3])};
  call.ask(std::move(request), render_distance, std::bit_cast<int64_t>(*unit));
}

// -- Searches

constexpr size_t kPageMembers = 1'024;
constexpr uint64_t kStepsOfCandidate = 150;

// Collects the members that lie in the area. With COUNT, it keeps only the best of them, in a heap.
class Hits {
 public:
  explicit Hits(const Search& search) : search_(search) {}

  bool is_complete() const { return search_.takes_any && hits_.size() == search_.count; }
  size_t members_max() const { return search_.destination ? KeySize::kItemsMax : region::kElementsMax; }
  size_t bytes_max() const {
    return search_.destination ? Conversation::kStoredBytesMax : Conversation::kAnswerBytesMax;
  }
  size_t size() const { return hits_.size(); }
  size_t bytes() const { return bytes_; }
  bool is_too_large() const {
    return hits_.size() > limit_of(SizeLimit::search_results, members_max()) || bytes_ > bytes_max();
  }

  void add_page(std::vector<Bytes>& pairs) {
    for (size_t i = 0; i + 1 < pairs.size() && !is_complete(); i += 2) {
      const double score = parse_score(pairs[i + 1]).value_or(0);
      if (const std::optional<double> meters = search_.area.meters_to(point_of(score)))
        add({{sort_key(*meters), found_++}, std::move(pairs[i]), score, *meters / search_.unit});
    }
  }

  void write(Writer& reply) {
    const int extras = int{search_.with_distance} + int{search_.with_hash} + int{search_.with_point};
    std::ranges::sort(hits_, {}, &Hit::rank);
    reply.array(hits_.size());
    for (Hit& hit : hits_) {
      if (extras > 0) reply.array(1 + static_cast<size_t>(extras));
      reply.bulk(std::move(hit.member));
      if (search_.with_distance) write_distance(reply, hit.distance);
      if (search_.with_hash) reply.integer(static_cast<int64_t>(hit.score));
      if (search_.with_point) write_point(reply, point_of(hit.score));
    }
  }

  StoredMember take_next() {
    Hit hit = std::move(hits_.front());
    hits_.pop_front();
    return {std::move(hit.member), score_text(search_.stores_distance ? hit.distance : hit.score)};
  }

 private:
  struct Hit {
    std::pair<double, size_t> rank;
    Bytes member;
    double score, distance;
  };

  double sort_key(double meters) const {
    if (search_.order == Search::Order::none) return 0;
    return search_.order == Search::Order::nearest_first ? meters : -meters;
  }

  void add(Hit&& hit) {
    bytes_ += hit.member.size();
    hits_.push_back(std::move(hit));
    if (search_.count <= members_max()) std::ranges::push_heap(hits_, {}, &Hit::rank);
    if (search_.count > members_max() || hits_.size() <= search_.count) return;
    std::ranges::pop_heap(hits_, {}, &Hit::rank);
    bytes_ -= hits_.back().member.size();
    hits_.pop_back();
  }

  const Search& search_;
  std::deque<Hit> hits_;
  size_t found_ = 0, bytes_ = 0;
};

Request page_of(BytesView key, const ScoreRange& range, size_t skipped) {
  Request request = request_of(Op::zrange, key);
  request.args = {region::kByScore, std::to_string(range.first), '(' + std::to_string(range.end),
                  std::to_string(skipped), std::to_string(kPageMembers)};
  return request;
}

std::vector<Request> look_up_centre(const Search& search) {
  if (!search.member) return {};
  Request score = request_of(Op::zscore, search.key);
  score.args.emplace_back(*search.member);
  return {std::move(score), request_of(Op::type, search.key)};
}

Task<> run_search(Conversation& c, const Node& node, Result<Search> parsed) {
  if (!parsed) co_return c.reply.error(parsed.error().message);
  Search& search = *parsed;
  const std::vector<Response> centre = co_await c.ask_all(look_up_centre(search));
  if (c.any_failed(centre)) co_return;
  if (search.member && centre.back().found) {
    const std::optional<Point> point = point_at(centre.front(), 0);
    if (!point)
      co_return c.reply.error("ERR member " + Bytes(search.member->substr(0, 128)) + " does not exist");
    search.area.centre = *point;
  }
  Hits hits(search);
  c.stores_result = search.destination.has_value();
  const std::vector<ScoreRange> ranges = search.area.cover();
  for (size_t range = 0, skipped = 0; range < ranges.size() && !hits.is_complete();) {
    Response page = co_await c.ask(page_of(search.key, ranges[range], skipped));
    if (c.failed(page)) co_return;
    const size_t members = page.values.size() / 2;
    c.steps += members * kStepsOfCandidate;
    if (c.stores_result) c.release(hits.bytes(), hits.size());
    hits.add_page(page.values);
    if (c.stores_result) c.keep(hits.bytes(), hits.size());
    if (hits.is_too_large())
      co_return c.reply.error(
          Failure(ErrorCode::too_large, "the search finds more than " + std::to_string(hits.members_max()) +
                                            " members, or more than " +
                                            std::to_string(hits.bytes_max() >> 20) + " MiB, in the key '" +
                                            printable_name(search.key) + "'; use COUNT or a smaller area"));
    skipped = members == kPageMembers || !page.value.empty() ? skipped + members : 0;
    if (skipped == 0) ++range;
  }
  if (!search.destination) co_return hits.write(c.reply);
  co_await store_result(c, node, Op::zreplace, *search.destination, *search.destination == search.key,
                        hits.size(), [&hits] { return hits.take_next(); });
}

template <SearchForm kForm, bool kMayStore>
Task<> search_as(Conversation& c, const Node& node) {
  return run_search(c, node, parse_search(c.words, kForm, kMayStore));
}

constexpr uint64_t kSearches = kReadOnly | kIsolated;
constexpr uint64_t kSearchesAndStores = kWrite | kIsolated;

constexpr Command kGeoCommands[] = {
    {"geoadd", -5, kWrite | kOneStep | kPortions | kEnqueues, one_key(kUpdates), "geo",
     "Sets the positions of members: NX, XX, CH.", nullptr, geoadd},
    {"geodist", -4, kReadOnly, one_key(kReads), "geo", "Returns the distance between two members.", geodist},
    {"geohash", -2, kReadOnly, one_key(kReads), "geo", "Returns the positions of members as geohashes.",
     plain<Op::zscore, render_points, 1>},
    {"geopos", -2, kReadOnly, one_key(kReads), "geo", "Returns the positions of members.",
     plain<Op::zscore, render_points>},
    {"georadius", -6, kSearchesAndStores,
     key_at(kReads, 1) + key_after("STORE", kReplaces, 6) + key_after("STOREDIST", kReplaces, 6), "geo",
     "Returns or stores the members around a position.", nullptr, search_as<SearchForm::radius, true>},
    {"georadius_ro", -6, kSearches, one_key(kReads), "geo", "GEORADIUS without STORE.", nullptr,
     search_as<SearchForm::radius, false>},
    {"georadiusbymember", -5, kSearchesAndStores,
     key_at(kReads, 1) + key_after("STORE", kReplaces, 5) + key_after("STOREDIST", kReplaces, 5), "geo",
     "Returns or stores the members around a member.", nullptr,
     search_as<SearchForm::radius_by_member, true>},
    {"georadiusbymember_ro", -5, kSearches, one_key(kReads), "geo", "GEORADIUSBYMEMBER without STORE.",
     nullptr, search_as<SearchForm::radius_by_member, false>},
    {"geosearch", -7, kSearches, one_key(kReads), "geo", "Returns the members in a circle or box.", nullptr,
     search_as<SearchForm::search, false>},
    {"geosearchstore", -8, kSearchesAndStores, key_at(kReplaces, 1) + key_at(kReads, 2), "geo",
     "Stores the members in a circle or box in a key.", nullptr, search_as<SearchForm::search, true>},
};

}  // namespace
}  // namespace geo

std::span<const Command> geo_commands() { return geo::kGeoCommands; }

}  // namespace atolldb::resp
