#include "region/core/scheduler/large_removal.h"

#include <algorithm>
#include <string>

#include "crdt/encoding/sizes.h"
#include "crdt/types/lists/lists.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/stream_calls.h"

namespace atolldb::region {

namespace {
constexpr int64_t kRemovedInPortion = 1'024;
// One update removes this multiple of crdt::Origin::packed_from, which is normally 1,100,000 rows.
constexpr size_t kRemovedByPackedRow = 220;
constexpr size_t kRemovalBytesMax = crdt::kDeltaBytesMax - crdt::kValueBytesMax - (4U << 20);
}  // namespace

Result<std::optional<Response>> LargeRemoval::advance(GroupDraft& draft) {
  std::optional<Response> response;
  if (!std::exchange(needs_portions_, true)) {
    response = draft.perform(rest_, removal_limit_of(draft.origin().packed_from));
    if (crdt::asks_for_portions(response->code, response->message)) response.reset();
  } else if (KeyDraft* key = draft.use(rest_.key)) {
    response = is_clear()              ? clear(draft, *key)
               : rest_.op == Op::ltrim ? trim_list(draft, *key)
               : rest_.op == Op::lrem  ? remove_equal(draft)
                                       : trim_stream(draft);
  }
  if (response && response->outcome != Outcome::done) return error_with_cause(*response);
  if (response) response->number += removed_;
  return response;
}

bool LargeRemoval::fills_update(const GroupDraft& draft) const {
  if (clear_ && (clear_->has_journalled || clear_->update_bytes >= kRemovalBytesMax)) return true;
  return draft.rows_changed() / kRemovedByPackedRow >= std::max<size_t>(draft.origin().packed_from, 1);
}

void LargeRemoval::begin_update() {
  if (!clear_) return;
  clear_->update_bytes = 0;
  clear_->has_journalled = false;
}

void LargeRemoval::forget_key() {
  needs_portions_ = false;
  clear_.reset();
  if (rest_.op == Op::lrem) rest_.args.clear();
}

std::optional<Response> LargeRemoval::clear(GroupDraft& draft, KeyDraft& key) {
  if (!clear_) clear_ = crdt::ClearProgress{.spares_values = may_spare_expired(key.data(), rest_)};
  if (!draft.prepare_clear(*clear_, kRemovedInPortion)) return std::nullopt;
  // The conditions have held for the whole key, whose remaining items may have another expiry time.
  if (arg::TtlConditions::belongs_to(rest_.op)) arg::TtlConditions::set(rest_, 0);
  return draft.perform(rest_);
}

// A trim that empties the list is a clear of plain items, and needs no portions.
std::optional<Response> LargeRemoval::trim_list(GroupDraft& draft, KeyDraft& key) {
  const Result<uint64_t> count = crdt::lists::count(key.data(), rest_.key);
  const int64_t length = count ? static_cast<int64_t>(*count) : 0;
  const int64_t first = crdt::parse_integer(rest_.args[0]).value_or(0),
                last = crdt::parse_integer(rest_.args[1]).value_or(-1);
  const int64_t before = std::clamp<int64_t>(first < 0 ? length + first : first, 0, length);
  const int64_t behind = length - 1 - std::clamp<int64_t>(last < 0 ? length + last : last, -1, length - 1);
  if (before + behind <= kRemovedInPortion || before + behind >= length) return draft.perform(rest_);
  const int64_t left = std::min(before, kRemovedInPortion),
                right = std::min(behind, kRemovedInPortion - left);
  Response portion = draft.perform(
      {.op = Op::ltrim, .key = rest_.key, .args = {std::to_string(left), std::to_string(-1 - right)}});
  if (portion.outcome != Outcome::done) return portion;
  const auto moved = [&](int64_t index) { return std::to_string(index < 0 ? index + right : index - left); };
  rest_.args = {moved(first), moved(last)};
  removed_ += portion.number;
  return std::nullopt;
}

// A portion that reaches the count returns no cursor, so the remaining count never becomes 0.
std::optional<Response> LargeRemoval::remove_equal(GroupDraft& draft) {
  rest_.args.resize(1);
  Response portion = draft.perform(rest_);
  if (portion.value.empty()) return portion;
  rest_.args.front() = std::move(portion.value);
  if (const int64_t limit = arg::RemovalLimit::of(rest_); limit != 0)
    arg::RemovalLimit::set(rest_, limit < 0 ? limit + portion.number : limit - portion.number);
  removed_ += portion.number;
  return std::nullopt;
}

std::optional<Response> LargeRemoval::trim_stream(GroupDraft& draft) {
  Response portion = draft.perform(stream_calls::trim_before(rest_));
  if (portion.outcome != Outcome::done) return portion;
  return portion.found ? std::nullopt : std::optional(draft.perform(rest_));
}

}  // namespace atolldb::region
