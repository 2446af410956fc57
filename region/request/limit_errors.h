#pragma once
// An error about a size limit names its key, because a transaction or script may use many keys.

#include <string>

#include "crdt/base/printable.h"

namespace atolldb::region {

[[gnu::cold]] inline void name_key_in(std::string& message, BytesView key) {
  message += " (key '" + printable_name(key) + "')";
}

[[gnu::cold]] inline std::string with_key_named(std::string message, BytesView key) {
  name_key_in(message, key);
  return message;
}

}  // namespace atolldb::region
