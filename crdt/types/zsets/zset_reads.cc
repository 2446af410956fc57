#include <algorithm>
#include <set>

#include "crdt/base/big_endian.h"
#include "crdt/base/size_limits.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/zsets/zsets.h"

namespace atolldb::crdt::zsets {

namespace {

// Calls `read` with the key's state, unless the key is invalid or has another type.
template <typename Value, typename Read>
Result<Value> read_sorted_set(Replica& replica, KeyView name, const Read& read) {
  if (Status checked = check_key(name); !checked) return checked.error();
  const KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::zset)) return wrong_type();
  return read(key);
}

std::optional<double> score_of_member(const KeyState& key, BytesView member) {
  const std::optional<Row> row = key.has_item_rows() ? key.get(field_row(member, kTag)) : std::nullopt;
  return row && !row->live.empty() ? std::optional(score_of(*row)) : std::nullopt;
}

// Skips `offset` members at the end of the span at which a read begins, and keeps `count` of the others.
Ranking::Span part_of_span(const Ranking::Span& span, bool descending, uint64_t offset, uint64_t count) {
  const uint64_t skipped = std::min(offset, span.size()), kept = std::min(count, span.size() - skipped);
  if (descending) return {span.end - skipped - kept, span.end - skipped};
  return {span.first + skipped, span.first + skipped + kept};
}

// A position consists of the number of members that are still to come, and the sort key of the last one that
// has come. Ranks may have changed since the first page, so they no longer limit the span.
Ranking::Span span_behind(Ranking& ranking, const Range& range, BytesView position) {
  Ranking::Span span =
      range.by == Range::By::rank ? Ranking::Span{0, ranking.size()} : ranking.span_of(range);
  const Bytes last(position.substr(sizeof(uint64_t)));
  if (range.descending)
    span.end = std::min(span.end, ranking.rank_of(last));
  else
    span.first = std::max(span.first, ranking.rank_of(last + '\0'));
  return part_of_span(span, range.descending, 0, read_big_endian(position.substr(0, sizeof(uint64_t))));
}

// A position with a long member would fit neither a URL nor the frame of its page. It therefore has this bit
// in its first byte, and only the member's head and row id.
constexpr char kAbridgedBit = '\x80';
constexpr size_t kBeforeMember = 2 * sizeof(uint64_t), kAbridgedBytes = kBeforeMember + 1024;

Bytes position_behind(const Member& last, uint64_t left) {
  Bytes out;
  append_big_endian(out, left);
  if (last.name.size() <= kShortElementBytesMax) return out + sort_key_of(last.score, last.name);
  out[0] = kAbridgedBit;
  out += sort_key_of(last.score, BytesView(last.name).substr(0, kAbridgedBytes - kBeforeMember));
  return out.append(hashed_id(last.name).data(), sizeof(RowId));
}

// If the position's member has been removed, its head suffices unless another member shares score and head.
Result<Bytes> whole_position(const KeyState& key, Ranking& ranking, BytesView position) {
  if (position.size() != kAbridgedBytes + sizeof(RowId) || position[0] != kAbridgedBit)
    return Bytes(position);
  Bytes out(position.substr(0, kAbridgedBytes));
  out[0] = '\0';
  RowName name{kTag};
  position.copy(name.id.data(), name.id.size(), kAbridgedBytes);
  if (const std::optional<Row> row = key.get(name); row && !row->live.empty())
    return out.substr(0, kBeforeMember) + row->subject;
  const BytesView head = BytesView(out).substr(sizeof(uint64_t));
  const uint64_t rank = ranking.rank_of(head);
  for (const Member& next : ranking.take({rank, rank + 1}, false))
    if (sort_key_of(next.score, next.name).starts_with(head))
      return {Errc::invalid,
              "the long member at which the previous page ended was removed: read the range again"};
  return out;
}

// Floyd's algorithm draws each set of `wanted` ranks with the same probability.
std::set<uint64_t> random_ranks(uint64_t size, uint64_t wanted, Prng& random) {
  std::set<uint64_t> out;
  for (uint64_t last = size - wanted; last < size; ++last)
    if (!out.insert(random.below(last + 1)).second) out.insert(last);
  return out;
}

}  // namespace

Result<std::vector<std::optional<double>>> scores(Replica& replica, KeyView name,
                                                  const std::vector<BytesView>& members) {
  using Scores = std::vector<std::optional<double>>;
  return read_sorted_set<Scores>(replica, name, [&](const KeyState& key) {
    Scores out;
    out.reserve(members.size());
    for (const BytesView member : members) out.push_back(score_of_member(key, member));
    return out;
  });
}

Result<uint64_t> count(Replica& replica, KeyView name, const Range& range) {
  return read_sorted_set<uint64_t>(replica, name,
                                   [&](const KeyState& key) { return Ranking(key).span_of(range).size(); });
}

Result<std::optional<Ranked>> rank(Replica& replica, KeyView name, BytesView member, bool descending) {
  return read_sorted_set<std::optional<Ranked>>(
      replica, name, [&](const KeyState& key) -> std::optional<Ranked> {
        const std::optional<double> score = score_of_member(key, member);
        if (!score) return std::nullopt;
        Ranking ranking(key);
        const uint64_t below = ranking.rank_of(sort_key_of(*score, member));
        return Ranked{descending ? ranking.size() - 1 - below : below, *score};
      });
}

Result<Page> select(Replica& replica, KeyView name, const Selection& selection, BytesView after,
                    const PageLimits& limits) {
  if (!after.empty() && after.size() < 2 * sizeof(uint64_t))
    return {Errc::invalid, "the cursor is not from a range of a sorted set"};
  return read_sorted_set<Page>(replica, name, [&](const KeyState& key) -> Result<Page> {
    const Range& range = selection.range;
    Ranking ranking(key);
    const Result<Bytes> position = whole_position(key, ranking, after);
    if (!position) return position.error();
    const Ranking::Span span = after.empty() ? part_of_span(ranking.span_of(range), range.descending,
                                                            selection.offset, selection.count)
                                             : span_behind(ranking, range, *position);
    Page page;
    page.members =
        ranking.take(part_of_span(span, range.descending, 0, limits.members), range.descending, limits.bytes);
    if (!page.members.empty() && page.members.size() < span.size())
      page.next = position_behind(page.members.back(), span.size() - page.members.size());
    return page;
  });
}

Result<Page> scan(Replica& replica, KeyView name, BytesView after, const PageLimits& limits) {
  Result<maps::Fields> fields = maps::fields(replica, name, after, limits.members, limits.bytes, kTag);
  if (!fields) return fields.error();
  Page page;
  page.next = std::move(fields->next);
  for (auto& [member, shown] : fields->fields) page.members.push_back({std::move(member), score_in(shown)});
  return page;
}

Result<std::vector<Member>> sample(Replica& replica, KeyView name, uint64_t wanted, Prng& random,
                                   const PageLimits& limits) {
  using Members = std::vector<Member>;
  return read_sorted_set<Members>(replica, name, [&](const KeyState& key) -> Result<Members> {
    const auto too_many = [&] {
      return Error{Errc::too_large, "at most " + std::to_string(limits.members) + " random members with " +
                                        std::to_string(limits.bytes) + " bytes can be taken at once"};
    };
    Ranking ranking(key);
    const uint64_t taken = std::min(wanted, ranking.size());
    if (taken > limit_of(SizeLimit::taken_items, limits.members)) return too_many();
    Members out;
    size_t bytes = 0;
    for (const uint64_t drawn : random_ranks(ranking.size(), taken, random)) {
      for (Member& member : ranking.take({drawn, drawn + 1}, false))
        bytes += out.emplace_back(std::move(member)).name.size();
      if (bytes > limits.bytes) return too_many();
    }
    for (size_t i = out.size(); i > 1; --i) std::swap(out[i - 1], out[random.below(i)]);
    return out;
  });
}

}  // namespace atolldb::crdt::zsets
