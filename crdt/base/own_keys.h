#pragma once
// The keys that hold the cluster's own state among the keys of users. No cache may lose them.

#include "crdt/base/reply_records.h"

namespace atolldb {

inline constexpr BytesView kOwnKeys = "atoll:topology:";

inline bool is_own(KeyView key) {
  return (key.database() == 0 && key.starts_with(kOwnKeys)) || is_reply_record(key);
}

// An import or export that follows its source marks its target with such a key.
inline bool is_transfer_claim(KeyView key) {
  return key.bytes().ends_with("atoll:import:incomplete") || key.bytes().ends_with("atoll:export:incomplete");
}

}  // namespace atolldb
