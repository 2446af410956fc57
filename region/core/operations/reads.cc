#include "region/core/operations/reads.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/replies.h"
#include "region/core/replica/origin.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/request/dispatch.h"
#include "region/request/limit_errors.h"

namespace atolldb::region {

namespace {
Error needs_coordinator() { return {Errc::invalid, "only the key's coordinator answers this"}; }

Response read_partition(const NodeState& node, Partition& partition, const Request& request) {
  if (!has_right_arguments(request)) return rejected(wrong_arguments(request));
  const auto otherwise = []() -> Result<Response> { return needs_coordinator(); };
  auto found =
      call_handler<OpSite::partition, OpEffect::read>(request.op, otherwise, node, partition, request);
  return found ? std::move(*found) : rejected(found.error());
}
}  // namespace

Error wrong_arguments(const Request& request) {
  std::string message = info_of(request.op).args.refusal;
  if (const size_t at = message.find("{}"); at != std::string::npos)
    message.replace(at, 2, std::to_string(request.args.size()));
  return {Errc::invalid, std::move(message)};
}

Response response_with_count(const Result<uint64_t>& count) {
  return count ? Response{.number = static_cast<int64_t>(*count)} : rejected(count.error());
}

Response response_with_value(Result<std::optional<Bytes>>&& value) {
  if (!value) return rejected(value.error());
  return {.found = value->has_value(), .value = std::move(*value).value_or(Bytes())};
}

bool is_whole_and_compact(const Response& page) {
  return page.value.empty() && std::ranges::all_of(page.values, [](const Bytes& one) {
           return one.size() <= kCompactItemBytesMax;
         });
}

Response read_value(crdt::Replica& data, const Request& request) {
  const auto otherwise = [] { return rejected(needs_coordinator()); };
  Response response = has_right_arguments(request)
                          ? call_handler<OpSite::value, OpEffect::read>(request.op, otherwise, data, request)
                          : rejected(wrong_arguments(request));
  if (response.code == Errc::too_large) name_key_in(response.message, request.key.bytes());
  return response;
}

Response execute_read(const NodeState& node, Partition& partition, const Request& request, Bytes* memory) {
  if (partition.awaits_merge(request)) partition.finish_merge();
  set_origin_for_read(node, partition.data());
  if (partition.data().dated() || has_trait(request.op, op_table::kReadsTime)) partition.tell_time();
  if (!canary("cache_ignores_reads")) partition.note_use(request.key);
  partition.note_listing(request);
  if (canary("expired_shown")) partition.data().set_time(0);
  if (has_trait(request.op, op_table::kShowsSiblings)) partition.conflicts.note_read();
  Response response = memory != nullptr         ? read_string(partition.data(), request.key, memory)
                      : reads_snapshot(request) ? read_pieces_of_snapshot(node, partition, request)
                      : info_of(request.op).site == OpSite::partition
                          ? read_partition(node, partition, request)
                          : read_value(partition.data(), request);
  if (node.held.damaged.contains(partition.id)) response = rejected(Errc::unavailable, kBeingRepaired);
  return response;
}

}  // namespace atolldb::region
