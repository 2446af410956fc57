#pragma once
// Causes are precise error codes for the refusals that other code has to tell apart. An Error carries its
// cause in place of its code, because its layout is part of the library's ABI. A Response has both the cause
// and the general code (region/request/refusals.h), so applications see only the enumerators of Errc.

#include "crdt/base/result.h"

namespace atolldb {

// These numbers are sent in responses, so they must never change.
namespace cause {
inline constexpr Errc kNone{0};
inline constexpr Errc kNeedsOperator{128};  // Unlike an outage, this refusal lasts until an operator acts.
inline constexpr Errc kNeedsUpgrade{129};   // This refusal lasts too, and no router repeats the request.
inline constexpr Errc kLargeReplies{130};
inline constexpr Errc kUnknownOperation{131};
inline constexpr Errc kUnknownRight{132};  // The access check does not know the operation.
// The message of each cause up to 139 begins with its Redis code, because older nodes pass it on unchanged.
inline constexpr Errc kNotOffered{133};
inline constexpr Errc kCrossSlot{134};
inline constexpr Errc kInvalidObject{135};
inline constexpr Errc kNoGroup{136};
inline constexpr Errc kNoStream{137};
inline constexpr Errc kBusyGroup{138};
inline constexpr Errc kOutOfMemory{139};  // A cache cannot make room for the write.

inline constexpr Errc kSeveralUpdates{140};  // The commands of a transaction cannot form one update.
// A later request of an open draft would see a torn expiry. The sender starts again with
// arg::LocksWholeScope.
inline constexpr Errc kExpiryInOpenDraft{141};
}  // namespace cause

constexpr bool is_cause(Errc code) { return code >= cause::kNeedsOperator; }
constexpr bool is_lasting(Errc code) { return code == cause::kNeedsOperator || code == cause::kNeedsUpgrade; }

// Returns the enumerator that a cause refines. Any other code is returned unchanged.
constexpr Errc general_code(Errc code) {
  if (!is_cause(code)) return code;
  if (code == cause::kNeedsOperator) return Errc::unavailable;
  if (code == cause::kNeedsUpgrade) return Errc::version;
  if (code == cause::kLargeReplies || code == cause::kExpiryInOpenDraft) return Errc::busy;
  if (code == cause::kUnknownRight) return Errc::forbidden;
  if (code == cause::kSeveralUpdates) return Errc::refused;
  return code == cause::kNoStream ? Errc::not_found : Errc::invalid;
}

}  // namespace atolldb
