#include "region/resp/dispatch/group_call.h"

#include <algorithm>
#include <array>

#include "region/request/request_codec.h"
#include "region/resp/dispatch/render.h"

namespace atolldb::resp {

namespace {
// A busy node needs this long to put the largest value into a reply. Only kLargeValuesMax such replies fit.
constexpr size_t kLargeValueMs = 500;
constexpr size_t kLargeValuesMax = region::kTransactionReplyBytesMax / (16U << 20);
// The timeout is long, because a portion has up to 24 MiB, and a timeout loses replies of executed commands.
constexpr uint32_t kPortionTimeoutMs = 30'000;
}  // namespace

void append_command(Bytes& out, std::span<const BytesView> words) {
  out.append("*").append(std::to_string(words.size())).append("\r\n");
  for (const BytesView word : words) append_bulk(out, word);
}

GroupCall::GroupCall(KeyView key, bool writes, BytesView name)
    : request{.op = writes ? Op::transaction : Op::transaction_read, .key = Key(key)}, key_(key) {
  request.args.resize(region::kTransactionTextsFrom);
  if (!name.empty()) request.args.back() = name;
}

void GroupCall::add(std::span<const BytesView> words, size_t ms) {
  append_command(request.value, words);
  extra_ms += ms;
}

void GroupCall::add(const Request& inner) {
  const Request* const one[] = {&inner};
  add(std::array<BytesView, 2>{BytesView(), region::encode_requests(one)},
      inner.args.size() / kWordsInMillisecond + kCommandMs);
}

Request GroupCall::next_request() {
  if (has_more())
    return {
        .op = Op::transaction_replies, .key = Key(key_), .args = {cursor_}, .deadline_ms = kPortionTimeoutMs};
  const size_t needed_ms = region::default_deadline_ms(request) + extra_ms +
                           kLargeValueMs * std::min(value_reads, kLargeValuesMax);
  request.deadline_ms = static_cast<uint32_t>(std::min<size_t>(needed_ms, region::kDeadlineMaxMs));
  return std::move(request);
}

bool GroupCall::take(Response& portion) {
  std::vector<Bytes>& values = portion.values;
  if (portion.outcome != region::Outcome::done) return !has_more();
  if (values.empty()) return !has_more() && portion.value.empty();
  if (!begun_.empty()) values.front() = std::exchange(begun_, {}) + values.front();
  cursor_ = portion.value;
  if (has_more()) {
    begun_ = std::move(values.back());
    values.pop_back();
  }
  return true;
}

}  // namespace atolldb::resp
