#include "tools/atoll/connect/partition_walk.h"

#include <condition_variable>
#include <deque>
#include <mutex>

#include "crdt/base/big_endian.h"
#include "region/request/refusals.h"
#include "tools/atoll/connect/node_calls.h"

namespace atolldb::tools {
namespace {

constexpr uint32_t kPartitionsAtOnce = 64;
constexpr uint32_t kDeadlineMs = 10'000;

// Queues the responses, which arrive on the client's thread, for processing on the caller's thread.
struct Answers {
  void add(uint32_t partition, region::Response&& response) {
    const std::lock_guard lock(mutex);
    waiting.emplace_back(partition, std::move(response));
    came.notify_one();
  }
  std::pair<uint32_t, region::Response> take() {
    std::unique_lock lock(mutex);
    came.wait(lock, [this] { return !waiting.empty(); });
    auto first = std::move(waiting.front());
    waiting.pop_front();
    return first;
  }

  std::mutex mutex;
  std::condition_variable came;
  std::deque<std::pair<uint32_t, region::Response>> waiting;
};

Bytes first_place(const Placement& placement, uint32_t partition) {
  Bytes out;
  append_big_endian(out, placement.first_hash(partition));
  return out;
}

Error why(const region::Response& response) {
  const bool older = region::is_unknown_operation(response);
  return {response.code,
          older ? "a node runs a version that does not list them: upgrade it first" : response.message};
}

}  // namespace

Status walk_partitions(client::Client& client, const Placement& placement, RegionId region, region::Op op,
                       const PageVisit& visit, uint8_t database) {
  Answers answers;
  const auto ask = [&](uint32_t partition, const Bytes& place) {
    region::Request request{.op = op, .args = {place}, .deadline_ms = kDeadlineMs};
    request.key.move_to(database);
    send_or_reject(
        client, std::move(request), {std::nullopt, region},
        [&answers, partition](region::Response&& page) { answers.add(partition, std::move(page)); });
  };
  uint32_t begun = 0, open = 0;
  for (; begun < std::min(placement.partitions, kPartitionsAtOnce); ++begun, ++open)
    ask(begun, first_place(placement, begun));
  Status state = ok();
  while (open > 0) {
    auto [partition, response] = answers.take();
    --open;
    if (!state) continue;  // After a failure, the outstanding responses are only drained.
    const Bytes next = response.value;
    state = response.outcome == region::Outcome::done ? visit(std::move(response)) : why(response);
    const bool ends = next.empty() ||
                      raw(placement.partition_of(read_big_endian(BytesView(next).substr(0, 8)))) != partition;
    if (!state || (ends && begun == placement.partitions)) continue;
    if (ends)
      ask(begun, first_place(placement, begun)), ++begun;
    else
      ask(partition, next);
    ++open;
  }
  return state;
}

}  // namespace atolldb::tools
