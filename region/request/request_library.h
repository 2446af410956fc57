#pragma once
// Declares the arguments that only the C++ library sends (docs/internals/formats/client.md).

#include <cstdint>
#include <optional>

#include "crdt/base/big_endian.h"
#include "region/request/arguments.h"

namespace atolldb::region {

// The refusal of an encoded request discards its transaction, as that of a Redis command does. Nodes before
// version 0.8 ignore this flag.
using DiscardsOnRefusal = arg::Flag<int64_t{1} << 31, Op::transaction, Op::transaction_read>;

// A node ends a library's Op::await_items after this time at the latest, because the client may be gone.
inline constexpr int64_t kLibraryWaitMsMax = 2'000;

// Request::value of an Op::command that opens, polls or closes a subscription. The arguments are SUBSCRIBE,
// which nodes before version 0.8 refuse, and in the first request also the channels and then the patterns.
//
// Response::value is the output of a Redis connection since the previous response. Response::found says
// that the node may have missed messages. Errc::not_found says that the subscription has ended.
struct SubscriptionPoll {
  static constexpr char kMark = 's';
  static constexpr size_t kBytes = 1 + 3 * sizeof(uint64_t);
  static constexpr uint64_t kCloses = UINT64_MAX;
  static constexpr uint32_t kHeldMsMax = 2'000;  // A node without messages answers within this time.

  uint64_t id = 0;
  uint64_t sequence = 0;  // This counts the subscription's requests from 0, or is kCloses.
  uint64_t channels = 0;  // So many of the names are channels.

  Bytes encode() const {
    Bytes out(1, kMark);
    for (const uint64_t number : {id, sequence, channels}) append_big_endian(out, number);
    return out;
  }
  static std::optional<SubscriptionPoll> of(const Request& request) {
    const BytesView bytes = request.value;
    if (request.op != Op::command || request.by_user || bytes.size() != kBytes || bytes.front() != kMark)
      return std::nullopt;
    const auto number = [bytes](size_t index) { return read_big_endian(bytes.substr(1 + 8 * index, 8)); };
    return SubscriptionPoll{number(0), number(1), number(2)};
  }
};

// Returns whether the request only waits for news, so that its duration says nothing about the node.
inline bool awaits_news(const Request& request) {
  return request.op == Op::await_items || SubscriptionPoll::of(request);
}

}  // namespace atolldb::region
