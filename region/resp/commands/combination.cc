#include "region/resp/commands/combination.h"

#include <algorithm>
#include <cmath>
#include <span>
#include <unordered_map>

#include "crdt/base/printable.h"
#include "crdt/base/size_limits.h"
#include "region/resp/commands/result_store.h"

namespace atolldb::resp {
namespace {

constexpr int64_t kLimitedPageMin = 32, kWindowGrowth = 4;
constexpr size_t kUnmeasuredMembersMax = 2'000;  // A smaller result is not worth a round of requests.
constexpr auto kWholeSourceMax = static_cast<int64_t>(region::kRangePageMembers);

double zero_if_nan(double score) { return std::isnan(score) ? 0 : score; }

// The addition turns -0 into 0, as the index of a sorted set does.
double score_of_source(BytesView text) { return parse_score(text).value_or(0) + 0.0; }

double aggregated(Combination::Aggregate how, double so_far, double next) {
  if (how == Combination::Aggregate::sum) return zero_if_nan(so_far + next);
  return (how == Combination::Aggregate::min ? next < so_far : next > so_far) ? next : so_far;
}

// Returns true if the source is no sorted set, so that the request has to be repeated for a set.
bool switch_to_set(Combination::Source& source, const Response& response) {
  return response.outcome == region::Outcome::rejected && response.code == Errc::wrong_type &&
         std::exchange(source.may_be_sorted, false);
}

}  // namespace

Combination::Combination(Conversation& c, Query&& query) : c_(c), query_(std::move(query)) {
  const bool has_order = query_.how != SetOperation::all || query_.sources.front().may_be_sorted;
  needs_sizes_ = query_.only_counts || (has_order && query_.sources.size() > 1);
}

Task<bool> Combination::compute() {
  while (read_ < query_.sources.size())
    if (!take(co_await c_.ask_all(next()))) co_return false;
  co_return true;
}

Task<> Combination::store(const Node& node, Op replace) {
  const BytesView key = c_.words[1];
  const bool is_source = std::ranges::contains(query_.sources, key, &Source::key);
  return store_result(c_, node, replace, key, is_source, result_.size(), [this, replace] {
    auto one = result_.extract(result_.begin());
    return StoredMember{std::move(one.key()), replace == Op::zreplace ? score_text(one.mapped()) : Bytes()};
  });
}

// A range is the fastest read of a sorted set, but a changing score could put a member into two of its pages.
Op Combination::first_read_of(const Source& source) const {
  if (!source.may_be_sorted) return Op::smembers;
  const size_t whole_max = c_.is_at_coordinator() ? kElementsAtOnce : region::kRangePageMembers;
  const bool is_read_whole = filters_end_ == 1 || read_ > 0 || gathers_;
  return is_read_whole && static_cast<size_t>(source.size) <= whole_max ? Op::zrange : Op::zscan;
}

std::vector<Request> Combination::next() {
  std::vector<Request> requests;
  if (needs_sizes_) {
    for (const Source& source : query_.sources)
      requests.push_back(request_of(source.may_be_sorted ? Op::zcard : Op::scard, source.key));
  } else if (is_adding_) {
    requests.push_back(cheap_read_of(query_.sources[read_].key));
  } else if (filter_ != 0) {
    requests.push_back(next_lookup());
  } else {
    const Source& source = query_.sources[read_];
    ItemPages& pages = pages_ ? *pages_ : pages_.emplace(c_, first_read_of(source), source.key);
    const bool is_range = pages.next().op == Op::zrange;
    if (is_range && window_ != 0) pages.restrict_to(0, window_ - 1);
    requests.push_back(pages.next());
    if (query_.limit != 0 && !is_range)
      region::arg::PageSize::set(requests.back(),
                                 std::max({kLimitedPageMin, query_.limit, examined_, window_}));
  }
  return requests;
}

// One range is much faster than so many searches.
bool Combination::reads_whole_filter() const {
  const Source& filter = query_.sources[filter_];
  return candidates_.size() > kElementsAtOnce && filter.may_be_sorted && filter.size <= kWholeSourceMax &&
         gathers_;
}

Request Combination::next_lookup() const {
  const Source& filter = query_.sources[filter_];
  if (reads_whole_filter()) return ItemPages(c_, Op::zrange, filter.key).next();
  Request request = request_of(filter.may_be_sorted ? Op::zscore : Op::smismember, filter.key);
  for (size_t i = done_; i < std::min(candidates_.size(), done_ + kElementsAtOnce); ++i)
    request.args.push_back(candidates_[i].first);
  return request;
}

bool Combination::gathers_more() const {
  return gathers_ && read_ == 0 && !pages_.value().has_ended() &&
         examined_ < (window_ != 0 ? window_ : kWholeSourceMax);
}

bool Combination::take(std::vector<Response>&& responses) {
  if (needs_sizes_) return take_sizes(responses);
  if (Response& response = responses.front(); !is_adding_) {
    if (filter_ != 0 && switch_to_set(query_.sources[filter_], response)) return true;
    if (filter_ == 0 && examined_ == 0 && switch_to_set(query_.sources[read_], response)) {
      pages_.reset();
      return true;
    }
    if (c_.failed(response)) return false;
    filter_ != 0 ? take_lookups(response) : take_page(response);
    if (filter_ != 0 ? done_ < candidates_.size() : gathers_more()) return true;
    if (filter_ != 0) candidates_.resize(kept_);
    done_ = kept_ = 0;
    if (read_ == 0 && !candidates_.empty() && ++filter_ < filters_end_) return true;
  }
  add_candidates();
  if (!is_adding_) advance();
  needs_sizes_ = c_.stores_result && !has_sizes_ && result_.size() > kUnmeasuredMembersMax;
  if (result_bytes_ <= limit_of(SizeLimit::combined_bytes, c_.read_bytes_max())) return true;
  c_.reply.error(Failure(ErrorCode::too_large,
                         "the members of the result have more than " + std::to_string(c_.read_bytes_max()) +
                             " bytes together (key '" + printable_name(query_.sources.front().key) + "')"));
  return false;
}

bool Combination::take_sizes(const std::vector<Response>& sizes) {
  bool asks_again = false;
  for (size_t i = 0; i < sizes.size(); ++i) {
    query_.sources[i].size = sizes[i].number;
    if (result_.empty() && switch_to_set(query_.sources[i], sizes[i]))
      asks_again = true;
    else if (c_.failed(sizes[i]))
      return false;
  }
  if (asks_again) return true;
  needs_sizes_ = false;
  has_sizes_ = true;
  if (c_.stores_result && !check_result_size()) return false;
  if (!result_.empty()) return true;  // The reads have begun without a plan.
  plan();
  gathers_ = !c_.is_at_coordinator() && filters_end_ > 1 && query_.sources.front().size <= kWholeSourceMax &&
             std::ranges::any_of(std::span(query_.sources).first(filters_end_), &Source::may_be_sorted);
  if (gathers_ && query_.limit != 0) window_ = std::clamp(query_.limit, kLimitedPageMin, kWholeSourceMax + 1);
  return true;
}

// Returns false after refusing a result that has too many members however the sources overlap.
bool Combination::check_result_size() {
  const Source& first = query_.sources.front();
  int64_t least = first.size;
  for (const Source& source : std::span(query_.sources).subspan(1)) {
    if (query_.how == SetOperation::all) least = std::max(least, source.size);
    if (query_.how == SetOperation::difference) least -= std::min(least, source.size);
    if (query_.how == SetOperation::intersection && source.key != first.key) least = 0;
  }
  return !refuse_items(c_, c_.words[1], static_cast<size_t>(least));
}

// Redis takes the smaller sources first, and the last digits of a sum depend on that order.
void Combination::plan() {
  std::vector<Source>& sources = query_.sources;
  if (query_.how == SetOperation::difference) {
    const auto is_larger = [&](const Source& source) { return source.size > sources.front().size; };
    filters_end_ = static_cast<size_t>(std::stable_partition(sources.begin() + 1, sources.end(), is_larger) -
                                       sources.begin());
    return;
  }
  std::ranges::stable_sort(sources, {}, &Source::size);
  if (query_.how == SetOperation::intersection) filters_end_ = sources.size();
  if (!query_.only_counts || sources.size() > 1) return;
  note_count(sources.front().size);
  read_ = sources.size();
}

void Combination::take_page(Response& page) {
  const Source& source = query_.sources[read_];
  const bool is_cut_range = !page.value.empty() && pages_.value().next().op == Op::zrange;
  gathered_bytes_ += bytes_of_values(page);
  if (is_cut_range || (!page.value.empty() && gathered_bytes_ > region::kRangePageBytes)) {
    gathers_ = false;
    window_ = 0;
  }
  if (is_cut_range) {
    pages_.emplace(c_, Op::zscan, source.key);
    return;
  }
  pages_.value().advance(page);
  const size_t step = source.may_be_sorted ? 2 : 1;
  for (size_t i = 0; i + step <= page.values.size(); i += step, ++examined_) {
    const double score = source.may_be_sorted ? score_of_source(page.values[i + 1]) : 1;
    c_.keep(page.values[i].size(), 1);
    candidates_.emplace_back(std::move(page.values[i]), zero_if_nan(score * source.weight));
  }
}

void Combination::take_lookups(const Response& found) {
  if (!reads_whole_filter()) {
    const size_t asked = std::min(candidates_.size() - done_, kElementsAtOnce);
    for (size_t i = 0; i < asked; ++i)
      take_answer(i < found.values.size() ? BytesView(found.values[i]) : BytesView());
  } else if (!found.value.empty()) {
    query_.sources[filter_].size =
        kWholeSourceMax + 1;  // The filter has several pages, and is searched instead.
  } else {
    std::unordered_map<BytesView, BytesView> scores(found.values.size() / 2);
    for (size_t i = 0; i + 1 < found.values.size(); i += 2)
      scores.emplace(found.values[i], found.values[i + 1]);
    while (done_ < candidates_.size()) {
      const auto at = scores.find(candidates_[done_].first);
      take_answer(at != scores.end() ? at->second : BytesView());
    }
  }
}

// Applies the filter to the next candidate. A set answers "1" for a member, which is also its score.
void Combination::take_answer(BytesView answer) {
  const Source& filter = query_.sources[filter_];
  auto [member, score] = std::move(candidates_[done_++]);
  const bool is_member = filter.may_be_sorted ? !answer.empty() : answer == "1";
  if (is_member) score = aggregated(query_.aggregate, score, score_of_source(answer) * filter.weight);
  if (is_member == (query_.how == SetOperation::intersection))
    candidates_[kept_++] = {std::move(member), score};
  else
    c_.release(member.size(), 1);
}

void Combination::note_count(int64_t members) {
  counted_ = query_.limit == 0 ? counted_ + members : std::min(counted_ + members, query_.limit);
}

void Combination::add_candidates() {
  for (const size_t end = std::min(candidates_.size(), done_ + kElementsAtOnce); done_ < end; ++done_) {
    auto& [member, score] = candidates_[done_];
    const size_t bytes = member.size();
    if (query_.only_counts) {
      note_count(1);
    } else if (read_ > 0 && query_.how == SetOperation::difference) {
      result_.erase(member);
    } else if (const auto [at, is_new] = result_.try_emplace(std::move(member), score);
               is_new || read_ == 0) {
      result_bytes_ += bytes;
      continue;
    } else {
      at->second = aggregated(query_.aggregate, at->second, score);
    }
    c_.release(bytes, 1);
  }
  is_adding_ = done_ < candidates_.size();
}

void Combination::advance() {
  candidates_.clear();
  filter_ = done_ = gathered_bytes_ = 0;
  if (window_ != 0 && examined_ >= window_ && counted_ < query_.limit) {
    window_ *= kWindowGrowth;
    counted_ = examined_ = 0;
    pages_.reset();
    return;
  }
  if (!pages_.value().has_ended() && (query_.limit == 0 || counted_ < query_.limit)) return;
  pages_.reset();
  examined_ = 0;
  const bool stays_empty = query_.how != SetOperation::all && result_.empty();
  read_ = stays_empty ? query_.sources.size() : std::max(read_ + 1, filters_end_);
}

}  // namespace atolldb::resp
