// The handlers of sets.

#include <algorithm>
#include <cstring>

#include "crdt/base/big_endian.h"
#include "crdt/base/prng.h"
#include "crdt/base/size_limits.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/key_state.h"
#include "crdt/rows/row_key.h"
#include "crdt/types/sets/sets.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/member_versions.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"

namespace atolldb::region {

namespace {

constexpr size_t kPageElements = 1000, kWholeElementsMax = 512;
constexpr size_t kSampleBytes = 16u << 20;  // fits a frame with room to spare

Response response_with_members(auto&& page) {
  if (!page) return rejected(page.error());
  return {.value = std::move(page->next), .values = std::move(page->elements)};
}

// At least so many members from a place in the set on, and round, or all where there are fewer: what some at
// random are drawn among. Of a few, whose hashes may leave any gaps, each is as likely as any other.
constexpr size_t kDrawnAmong = 64;  // each costs a quarter of a microsecond

Error sample_too_large() {
  return {Errc::too_large, "so many members have more than " + std::to_string(kSampleBytes >> 20) +
                               " MiB together: take fewer at once"};
}

// Returns the members among which `wanted` members are drawn.
Result<std::vector<Bytes>> neighbours(crdt::Replica& data, const Request& request, size_t wanted) {
  const BytesView place = request.args[0];
  const size_t among = std::max(wanted, kDrawnAmong);
  auto behind = crdt::sets::members(data, request.key, place, among, kSampleBytes);
  if (!behind) return behind.error();
  std::vector<Bytes> out = std::move(behind->elements);
  if (!behind->next.empty() && out.size() < wanted) return sample_too_large();
  if (!behind->next.empty() || out.size() >= among) return out;
  auto before = crdt::sets::members(data, request.key, {}, among - out.size(), kSampleBytes);
  if (!before) return before.error();
  // A set that is taken whole has each member on one side of the place.
  bool all = before->next.empty();
  for (Bytes& element : before->elements) {
    if (std::memcmp(crdt::element_row(element).id.data(), place.data(), sizeof(crdt::RowId)) > 0) {
      all = true;
      break;
    }
    out.push_back(std::move(element));
  }
  if (!all && out.size() < wanted) return sample_too_large();
  return out;
}

// Draws members at random: what `sample` shows and `spop` removes. The client brings the chance along, as
// 16 random bytes: what a node answers follows from its events alone.
Result<std::vector<Bytes>> members_at_random(crdt::Replica& data, const Request& request) {
  if (request.args.size() != 1 || request.args[0].size() != sizeof(crdt::RowId))
    return {Errc::invalid,
            "members at random take 16 random bytes, found " + std::to_string(first_arg(request).size())};
  const int64_t count = arg::Count::of(request);
  if (count < 0) return {Errc::invalid, "so many members cannot be taken: " + std::to_string(count)};
  auto among = neighbours(data, request, static_cast<size_t>(count));
  if (!among) return among.error();
  size_t bytes = 0;
  std::vector<Bytes>& out = *among;
  Prng random(read_big_endian(BytesView(request.args[0]).substr(8)));
  const size_t taken = std::min(out.size(), static_cast<size_t>(count));
  for (size_t i = 0; i < taken; ++i) {
    std::swap(out[i], out[i + random.below(out.size() - i)]);
    bytes += out[i].size();
  }
  out.resize(taken);
  if (bytes > limit_of(SizeLimit::taken_bytes, kSampleBytes)) return sample_too_large();
  return among;
}

}  // namespace

Response get_page_of_members(crdt::Replica& data, const Request& request) {
  const auto asked = static_cast<size_t>(arg::PageSize::of(request));
  const size_t wanted = asked == 0 ? kPageElements : std::min(asked, kPageElements);
  if (request.args.empty() && wanted <= kWholeElementsMax)
    if (const auto all = crdt::sets::count(data, request.key);
        all && *all >= wanted && *all <= kWholeElementsMax) {
      Response page = response_with_members(
          crdt::sets::members(data, request.key, {}, kPageElements, kPageElements * kCompactItemBytesMax));
      if (is_whole_and_compact(page)) return page;
    }
  return response_with_members(crdt::sets::members(data, request.key, first_arg(request), wanted));
}

Response contains_member(crdt::Replica& data, const Request& request) {
  auto contained = crdt::sets::contains(data, request.key, first_arg(request));
  if (!contained) return rejected(contained.error());
  Response response;
  response.found = *contained;
  return response;
}

Bytes version_of_member(const crdt::Replica& data, const Request& request) {
  const crdt::KeyState key(data, request.key, crdt::KeyState::to_read);
  const std::optional<crdt::Row> row = key.get(crdt::element_row(request.args.front()));
  Bytes version;
  if (!row || key.is_other_than(crdt::Type::set)) return version;
  for (const crdt::Live& addition : row->live)
    version.append(crdt::pack(addition.dot).data(), crdt::kDotBytes);
  return version;
}

bool has_no_new_addition(BytesView version, BytesView earlier) {
  for (; !version.empty(); version.remove_prefix(crdt::kDotBytes)) {
    size_t at = 0;
    while (at < earlier.size() && earlier.substr(at, crdt::kDotBytes) != version.substr(0, crdt::kDotBytes))
      at += crdt::kDotBytes;
    if (at >= earlier.size()) return false;
  }
  return true;
}

Response contains_members(crdt::Replica& data, const Request& request) {
  if (Status checked = crdt::check_key(request.key); !checked) return rejected(checked.error());
  const crdt::KeyState key(data, request.key, crdt::KeyState::to_read);
  if (key.is_other_than(crdt::Type::set)) return rejected(crdt::wrong_type());
  Response response;
  response.values.reserve(request.args.size());
  for (const Bytes& element : request.args) {
    const std::optional<crdt::Row> row = key.get(crdt::element_row(element));
    response.values.emplace_back(row && !row->live.empty() ? "1" : "0");
  }
  return response;
}

Response count_members(crdt::Replica& data, const Request& request) {
  return response_with_count(crdt::sets::count(data, request.key));
}

Response sample_members(crdt::Replica& data, const Request& request) {
  auto members = members_at_random(data, request);
  if (!members) return rejected(members.error());
  Response response;
  response.values = std::move(*members);
  return response;
}

Result<crdt::Mutation> add_members(crdt::Replica& data, const Request& request, const Dot& dot,
                                   crdt::Hlc stamp) {
  auto added = crdt::sets::add(data, request.key, {request.args.begin(), request.args.end()}, dot, stamp);
  if (added) added->is_change = added->count > 0;
  return added;
}

Result<crdt::Mutation> remove_members(crdt::Replica& data, const Request& request, const Dot& dot,
                                      crdt::Hlc stamp) {
  return crdt::sets::remove(data, request.key, {request.args.begin(), request.args.end()}, dot, stamp);
}

Result<crdt::Mutation> replace_members(crdt::Replica& data, const Request& request, const Dot& dot,
                                       crdt::Hlc stamp) {
  return crdt::sets::replace(data, request.key, {request.args.begin(), request.args.end()}, dot, stamp);
}

Result<crdt::Mutation> pop_members(crdt::Replica& data, const Request& request, const Dot& dot,
                                   crdt::Hlc stamp) {
  auto members = members_at_random(data, request);
  if (!members) return members.error();
  if (members->empty()) return crdt::Mutation{};
  if (members->size() > limit_of(SizeLimit::taken_items, kElementsMax))
    return {Errc::too_large, "at most " + std::to_string(kElementsMax) + " members are taken at once"};
  auto mutation = crdt::sets::remove(data, request.key, {members->begin(), members->end()}, dot, stamp);
  if (mutation) mutation->values = std::move(*members);
  return mutation;
}

}  // namespace atolldb::region
