#pragma once
// Describes what a write has done, so that an error never replaces a reply that holds the only copy of some
// data (docs/concepts/waiting.md). The draft of a script or transaction collects the effects of its
// operations, and its response reports them if the request has the flag arg::ReportsEffects.

#include "region/request/request.h"

namespace atolldb::region {

// These bits are sent in Response::hidden, above the code of a script's refusal. They must never change.
namespace effect {
inline constexpr uint32_t kReported = 1U << 8;       // Nodes before version 0.6 report nothing.
inline constexpr uint32_t kStores = 1U << 9;         // Only the required regions may acknowledge the write.
inline constexpr uint32_t kDestroys = 1U << 10;      // An operation may have removed or overwritten data.
inline constexpr uint32_t kPops = 1U << 11;          // An operation returns the data that it destroys.
inline constexpr uint32_t kDestroysRead = 1U << 12;  // Data was destroyed in a key that had been read before.
}  // namespace effect

// Returns the effects of an operation that is neither a script nor a transaction.
inline uint32_t effects_of(const Request& request) {
  using namespace op_table;
  if (info_of(request.op).effect != OpEffect::write) return 0;
  // Subtracting a value that was read resets a counter.
  const bool keeps = takes_request_id(request.op)
                         ? request.amount >= 0 && !request.value.starts_with('-')
                         : has_trait(request.op, kKeepsData) || request.condition == Condition::absent;
  return (has_trait(request.op, kRemoves | kConsumes) ? 0 : effect::kStores) |
         (keeps ? 0 : effect::kDestroys) |
         (has_trait(request.op, kPops) || request.want_old ? effect::kPops : 0);
}

inline bool may_return_destroyed(uint32_t effects) {
  return (effects & (effect::kPops | effect::kDestroysRead)) != 0;
}

// This answers arg::RefusesPops. Clients see the code as UNAVAILABLE, and the router does not retry it.
inline Error refusal_of_pop() {
  return {Errc::version,
          "nothing was done: the request would remove or overwrite data that it has read, and this node "
          "reaches fewer than the required regions; try again later"};
}

}  // namespace atolldb::region
