#pragma once
// Describes what a write has done, so that an error never replaces a reply that holds the only copy of some
// data (docs/concepts/waiting.md). The draft of a script or transaction collects the effects of its
// operations, and its response reports them if the request has the flag arg::ReportsEffects.

#include "crdt/bits/bitmap.h"
#include "region/request/arguments.h"

namespace atolldb::region {

// These bits are sent in Response::hidden, above the code of a script's refusal. They must never change.
namespace effect {
inline constexpr uint32_t kReported = 1U << 8;       // Nodes before version 0.6 report nothing.
inline constexpr uint32_t kStores = 1U << 9;         // Only the required regions may acknowledge the write.
inline constexpr uint32_t kDestroys = 1U << 10;      // An operation may have removed or overwritten data.
inline constexpr uint32_t kPops = 1U << 11;          // An operation returns the data that it destroys.
inline constexpr uint32_t kDestroysRead = 1U << 12;  // Data was destroyed in a key that had been read before.
}  // namespace effect

namespace arg {
// The command does not return the result of this read. Nodes before version 0.6 ignore this flag.
using IsInternalRead = Flag<2, Op::get, Op::getrange, Op::llen>;
}  // namespace arg

// The old value of a single bit only says whether the write has changed anything, as the reply of SADD does.
inline uint32_t effects_of_bit_fields(BytesView encoded) {
  using Field = crdt::BitField;
  size_t old_bits = 0;
  bool destroys = false;
  for (const Field& field : Field::decode_all(encoded).value_or(std::vector<Field>())) {
    if (field.action != Field::Action::add) old_bits += field.width;
    destroys |=
        field.action == Field::Action::set || (field.action == Field::Action::add && field.operand < 0);
  }
  if (!destroys) return effect::kStores;
  return effect::kStores | effect::kDestroys | (old_bits > 1 ? effect::kPops : 0);
}

// Returns the effects of an operation that is neither a script nor a transaction.
inline uint32_t effects_of(const Request& request) {
  using namespace op_table;
  if (info_of(request.op).effect != OpEffect::write) return 0;
  if (request.op == Op::bitfield) return effects_of_bit_fields(request.value);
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

// Returns whether a Redis reply consists only of arrays, nulls and OK.
inline bool lacks_data(BytesView reply) {
  for (size_t end = reply.find('\n'); end != BytesView::npos; end = reply.find('\n')) {
    const BytesView line = reply.substr(0, end - 1);
    if (!line.starts_with('*') && line != "+OK" && line != "$-1" && line != "_") return false;
    reply.remove_prefix(end + 1);
  }
  return reply.empty();
}

// This answers arg::RefusesPops. Clients see the code as UNAVAILABLE, and the router does not retry it.
inline Error refusal_of_pop() {
  return {Errc::version,
          "nothing was done: the request would remove or overwrite data that it has read, and this node "
          "reaches fewer than the required regions; try again later"};
}

}  // namespace atolldb::region
