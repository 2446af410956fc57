#include "region/resp/commands/combination.h"

#include <algorithm>
#include <cmath>

#include "crdt/base/size_limits.h"

namespace atolldb::resp {
namespace {

constexpr size_t kCombinedBytesMax = 64U << 20;
constexpr int64_t kLimitedPageMin = 32;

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

bool Combination::has_source(BytesView key) const {
  return std::ranges::count(query_.sources, key, &Source::key) > 0;
}

// A range is the fastest read of a sorted set, but a changing score could put a member into two of its pages.
Op Combination::first_read_of(const Source& source) const {
  if (!source.may_be_sorted) return Op::smembers;
  const size_t whole_max = c_.is_in_group ? kElementsAtOnce : region::kRangePageMembers;
  return filters_end_ == 1 && static_cast<size_t>(source.size) <= whole_max ? Op::zrange : Op::zscan;
}

std::vector<Request> Combination::next() {
  std::vector<Request> requests;
  if (needs_sizes_) {
    for (const Source& source : query_.sources)
      requests.push_back(request_of(source.may_be_sorted ? Op::zcard : Op::scard, source.key));
  } else if (filter_ != 0) {
    const Source& filter = query_.sources[filter_];
    requests.push_back(request_of(filter.may_be_sorted ? Op::zscore : Op::smismember, filter.key));
    for (const auto& [member, score] : candidates_) requests.back().args.push_back(member);
  } else {
    const Source& source = query_.sources[read_];
    requests.push_back((pages_ ? *pages_ : pages_.emplace(c_, first_read_of(source), source.key)).next());
    if (query_.limit != 0)
      region::arg::PageSize::set(requests.back(), std::max({kLimitedPageMin, query_.limit, examined_}));
  }
  return requests;
}

bool Combination::take(std::vector<Response>&& responses) {
  if (needs_sizes_) return take_sizes(responses);
  Response& response = responses.front();
  if (filter_ != 0 && switch_to_set(query_.sources[filter_], response)) return true;
  if (filter_ == 0 && examined_ == 0 && switch_to_set(query_.sources[read_], response)) {
    pages_.reset();
    return true;
  }
  if (c_.failed(response)) return false;
  filter_ != 0 ? take_lookups(response) : take_page(response);
  if (read_ == 0 && !candidates_.empty() && ++filter_ < filters_end_) return true;
  add_candidates();
  advance();
  if (result_bytes_ <= limit_of(SizeLimit::combined_bytes, kCombinedBytesMax)) return true;
  c_.reply.error(Failure(ErrorCode::too_large, "the members of the result have more than " +
                                                   std::to_string(kCombinedBytesMax) + " bytes together"));
  return false;
}

bool Combination::take_sizes(const std::vector<Response>& sizes) {
  bool asks_again = false;
  for (size_t i = 0; i < sizes.size(); ++i) {
    query_.sources[i].size = sizes[i].number;
    if (switch_to_set(query_.sources[i], sizes[i]))
      asks_again = true;
    else if (c_.failed(sizes[i]))
      return false;
  }
  if (!asks_again) plan();
  return true;
}

// Redis takes the smaller sources first, and the last digits of a sum depend on that order.
void Combination::plan() {
  needs_sizes_ = false;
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
  if (!page.value.empty() && pages_.value().next().op == Op::zrange) {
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
  const Source& filter = query_.sources[filter_];
  auto asked = std::exchange(candidates_, {});
  for (size_t i = 0; i < std::min(asked.size(), found.values.size()); ++i) {
    auto& [member, score] = asked[i];
    const Bytes& answer = found.values[i];  // A set answers "1" for a member, which is also its score.
    const bool is_member = filter.may_be_sorted ? !answer.empty() : answer == "1";
    if (is_member) score = aggregated(query_.aggregate, score, score_of_source(answer) * filter.weight);
    if (is_member == (query_.how == SetOperation::intersection))
      candidates_.emplace_back(std::move(member), score);
    else
      c_.release(member.size(), 1);
  }
}

void Combination::note_count(int64_t members) {
  counted_ = query_.limit == 0 ? counted_ + members : std::min(counted_ + members, query_.limit);
}

void Combination::add_candidates() {
  for (auto& [member, score] : candidates_) {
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
  candidates_.clear();
}

void Combination::advance() {
  filter_ = 0;
  if (!pages_.value().has_ended() && (query_.limit == 0 || counted_ < query_.limit)) return;
  pages_.reset();
  examined_ = 0;
  const bool stays_empty = query_.how != SetOperation::all && result_.empty();
  read_ = stays_empty ? query_.sources.size() : std::max(read_ + 1, filters_end_);
}

}  // namespace atolldb::resp
