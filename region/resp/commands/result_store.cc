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

void mark_as_copy(Request& write, const Node& node) {
  using region::arg::OfCopiedSum;
  if (write.op != Op::set && OfCopiedSum::belongs_to(write.op))
    OfCopiedSum::set(write, node.cluster_has(Ability::copied_item_sums));
}

// A single request can spare the expired members of a source (Batch::perform()), and is cheap for a set.
Task<> store_result(Conversation& c, const Node& node, Op replace, BytesView key, bool is_source,
                    size_t members, std::function<StoredMember()> take_next) {
  if (refuse_items(c, key, members)) co_return;
  const bool has_scores = replace == Op::zreplace;
  const bool prefers_one = is_source || (!has_scores && !c.has_draft());
  const bool is_large = members > (prefers_one ? region::kElementsMax : kElementsAtOnce);
  if (is_large) co_await c.isolate();
  if (!c.has_draft() && members > region::kElementsMax)
    co_return c.reply.error(Failure(ErrorCode::too_large,
                                    "the result for the key '" + printable_name(key) + "' has " +
                                        std::to_string(members) +
                                        " members, but a command that cannot lock its keys stores at most " +
                                        std::to_string(region::kElementsMax) + "; nothing was done"));
  const bool is_split = is_large && c.has_draft();
  Request write = request_of(replace, key);
  region::arg::OntoSource::set(write, is_source);
  size_t taken = 0;
  do {
    const size_t end = is_split ? std::min(members, taken + portion_size(c)) : members;
    for (size_t bytes = 0; taken < end && (!is_split || bytes < kResultPortionBytes); ++taken) {
      StoredMember member = take_next();
      bytes += write.args.emplace_back(std::move(member.name)).size();
      if (has_scores) write.args.push_back(std::move(member.score));
    }
    mark_as_copy(write, node);
    if (c.failed(co_await c.ask(std::move(write)))) co_return;
    write = request_of(has_scores ? Op::zadd : Op::sadd, key);
  } while (taken < members);
  c.reply.integer(static_cast<int64_t>(members));
}

}  // namespace atolldb::resp
