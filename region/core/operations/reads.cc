#include "region/core/operations/reads.h"

#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/replies.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

namespace {
Response or_rejected(Result<Response>&& found) { return found ? std::move(*found) : rejected(found.error()); }

Response read_string(crdt::Replica& data, const Request& request) {
  auto shown = data.read(request.key);
  if (!shown) return rejected(shown.error());
  if (shown->type != crdt::Type::none && shown->type != crdt::Type::string)
    return rejected(Errc::wrong_type, kWrongType);
  Response response;
  response.found = shown->type == crdt::Type::string;
  response.value = std::move(shown->value);
  response.hidden = shown->hidden;
  if (shown->until_ms != crdt::kNever) response.number = static_cast<int64_t>(shown->until_ms - data.time());
  return response;
}
}  // namespace

Response read_value(crdt::Replica& data, const Request& request) {
  switch (request.op) {
    case Op::get:
      return read_string(data, request);
    case Op::smembers:
    case Op::sismember:
    case Op::smismember:
    case Op::scard:
    case Op::sample:
      return or_rejected(read_set(data, request));
    case Op::type:
      return read_type(data, request);
    case Op::hget:
    case Op::hgetall:
    case Op::hlen:
    case Op::hmget:
    case Op::siblings:
      return or_rejected(read_map(data, request));
    default:
      return rejected(Errc::invalid, "only the key's coordinator answers this");
  }
}

Response execute_read(const NodeState& node, Partition& partition, const Request& request) {
  if (partition.data().dated()) partition.tell_time();
  if (canary(Canary::expired_shown)) partition.data().set_time(0);
  Response response = request.op == Op::keys        ? or_rejected(read_keys(node, partition, request))
                      : request.op == Op::conflicts ? or_rejected(read_conflicts(node, partition, request))
                                                    : read_value(partition.data(), request);
  if (node.held.damaged.contains(partition.id)) return rejected(Errc::unavailable, kBeingRepaired);
  return response;
}

}  // namespace atolldb::region
