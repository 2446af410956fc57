#include "region/core/state/kept_replies.h"

#include <utility>

#include "crdt/base/big_endian.h"

namespace atolldb::region {

namespace {
size_t first_portion_bytes(const Request& transaction) {
  return has_flag(transaction, TransactionFlag::replies_later) ? KeptReplies::kSmallPortionBytes
                                                               : KeptReplies::kPortionBytes;
}
}  // namespace

bool KeptReplies::has_room_for(const Request& transaction, size_t reply_bytes) const {
  return reply_bytes <= first_portion_bytes(transaction) || bytes_ + reply_bytes <= kTransactionReplyBytesMax;
}

void KeptReplies::fill(Response& response, const Kept& kept, Cursor at, size_t bytes_max) {
  while (true) {
    const BytesView rest = BytesView(kept.replies[at.reply]).substr(at.offset);
    const size_t taken = response.values.emplace_back(rest.substr(0, bytes_max)).size();
    if (taken == rest.size() && at.reply + 1 == kept.replies.size()) return;
    bytes_max -= taken;
    at.offset += taken;
    if (bytes_max == 0 || response.values.size() == kPortionRepliesMax) break;
    at = {at.id, at.reply + 1, 0};
  }
  for (const uint64_t number : {at.id, at.reply, at.offset}) append_big_endian(response.value, number);
}

void KeptReplies::keep_rest(const Request& transaction, Response& response, Prng& random, Instant now) {
  size_t bytes = 0;
  for (const Bytes& reply : response.values) bytes += reply.size();
  const size_t portion_bytes = first_portion_bytes(transaction);
  if (bytes <= portion_bytes && response.values.size() <= kPortionRepliesMax) return;
  uint64_t id = random.next();
  while (kept_.contains(id)) ++id;
  bytes += sizeof(Kept) + transaction.key.size() + response.values.size() * sizeof(Bytes);
  Kept& kept = kept_[id] = {transaction.key, std::exchange(response.values, {}), 0, bytes, now + kKeptFor};
  bytes_ += bytes;
  fill(response, kept, {id, 0, 0}, portion_bytes);
}

std::optional<Response> KeptReplies::take_portion(const Request& request, Instant now) {
  constexpr size_t kNumber = sizeof(uint64_t);
  if (request.args.size() != 1 || request.args[0].size() != 3 * kNumber) return std::nullopt;
  const auto number = [&](size_t index) {
    return read_big_endian(BytesView(request.args[0]).substr(index * kNumber, kNumber));
  };
  const Cursor at{number(0), number(1), number(2)};
  const auto found = kept_.find(at.id);
  if (found == kept_.end()) return std::nullopt;
  Kept& kept = found->second;
  if (kept.key != request.key || at.reply < kept.dropped || at.reply >= kept.replies.size() ||
      at.offset > kept.replies[at.reply].size())
    return std::nullopt;
  for (; kept.dropped < at.reply; ++kept.dropped) {
    const size_t freed = std::exchange(kept.replies[kept.dropped], {}).size();
    kept.bytes -= freed;
    bytes_ -= freed;
  }
  kept.until = now + kKeptFor;
  Response response;
  fill(response, kept, at, kPortionBytes);
  if (response.value.empty()) {
    bytes_ -= kept.bytes;
    kept_.erase(found);
  }
  return response;
}

void KeptReplies::expire(Instant now) {
  if (now < next_expiry_) return;
  next_expiry_ = now + Duration::seconds(1);
  std::erase_if(kept_, [&](const auto& one) {
    if (now < one.second.until) return false;
    bytes_ -= one.second.bytes;
    return true;
  });
}

}  // namespace atolldb::region
