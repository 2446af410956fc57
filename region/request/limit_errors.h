#pragma once
// An error about a size limit names its key, because a transaction or script may use many keys.

#include <string>

#include "crdt/base/printable.h"

namespace atolldb::region {

[[gnu::cold]] inline void name_key_in(std::string& message, BytesView key) {
  message += " (key '" + printable_name(key) + "')";
}

}  // namespace atolldb::region
