#include "region/resp/commands/result_store.h"

#include <algorithm>
#include <utility>

#include "crdt/base/printable.h"
#include "crdt/base/size_limits.h"
#include "region/request/arguments.h"
#include "region/resp/dispatch/portions.h"

namespace atolldb::resp {

namespace {
constexpr size_t kResultPortionBytes = 1U << 20;
constexpr size_t kUpdateBytesOfItem = 16;  // A packed item needs about so many bytes beside its data.
}  // namespace

std::optional<Failure> KeySize::fault(BytesView key) const {
  const bool has_too_many = items > limit_of(SizeLimit::stored_members, kItemsMax);
  if (!has_too_many && bytes + kUpdateBytesOfItem * items <= limit_of(SizeLimit::update_bytes, kBytesMax))
    return std::nullopt;
  const std::string limit =
      has_too_many ? std::to_string(kItemsMax) + " items" : std::to_string(kBytesMax >> 20) + " MiB";
  return Failure(ErrorCode::too_large,
                 "the content of the key '" + printable_name(key) + "' exceeds the " + limit +
                     " that one command can write, and nothing was done; write it in parts");
}

bool refuse_items(Conversation& c, BytesView key, size_t items) {
  const std::optional<Failure> fault = KeySize{.items = items}.fault(key);
  if (fault) c.reply.error(*fault);
  return fault.has_value();
}

size_t items_within(int64_t items, int64_t offset, int64_t count) {
  items -= std::clamp<int64_t>(offset, 0, items);
  return static_cast<size_t>(count < 0 ? items : std::min(items, count));
}

// A single request can spare the expired members of a source (Batch::perform()), and is cheap for a set.
ResultStore::ResultStore(Conversation& c, Op replace, BytesView key, bool is_source, size_t members)
    : c_(c),
      key_(key),
      members_(members),
      add_(replace == Op::zreplace ? Op::zadd : Op::sadd),
      next_(request_of(replace, key)) {
  region::arg::OntoSource::set(next_, is_source);
  if (refuse_items(c, key, members)) {
    has_replied_ = true;
    return;
  }
  const bool prefers_one = is_source || (replace == Op::sreplace && !c.has_draft());
  const bool is_large = members_ > (prefers_one ? region::kElementsMax : kElementsAtOnce);
  c.want_isolation(is_large);
  (c.has_draft() ? is_split_ : asks_for_draft_) = is_large;
}

void ResultStore::refuse(const Failure& failure) {
  c_.reply.error(failure);
  has_replied_ = true;
}

bool ResultStore::wants_member() const {
  if (asks_for_draft_ || added_ == members_) return false;
  return !is_split_ || (added_ - sent_ < portion_size(c_) && unsent_bytes_ < kResultPortionBytes);
}

void ResultStore::add(Bytes&& member) {
  ++added_;
  unsent_bytes_ += next_.args.emplace_back(std::move(member)).size();
}

void ResultStore::add(Bytes&& member, Bytes&& score) {
  add(std::move(member));
  next_.args.push_back(std::move(score));
}

Task<> ResultStore::write() {
  if (std::exchange(asks_for_draft_, false)) {
    co_await c_.isolate();
    if (members_ > region::kElementsMax)
      refuse(Failure(ErrorCode::too_large,
                     "the result for the key '" + printable_name(key_) + "' has " + std::to_string(members_) +
                         " members, but a command that cannot lock its keys stores at most " +
                         std::to_string(region::kElementsMax) + "; nothing was done"));
    co_return;
  }
  sent_ = added_;
  unsent_bytes_ = 0;
  has_replied_ = c_.failed(co_await c_.ask(std::exchange(next_, request_of(add_, key_))));
  if (has_replied_ || sent_ < members_) co_return;
  c_.reply.integer(static_cast<int64_t>(members_));
  has_replied_ = true;
}

}  // namespace atolldb::resp
