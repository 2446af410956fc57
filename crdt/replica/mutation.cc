#include "crdt/replica/mutation.h"

#include <string>

namespace atolldb::crdt {

Error wrong_type() { return {Errc::wrong_type, "Operation against a key holding the wrong kind of value"}; }

Status check_key(KeyView key) {
  if (key.size() <= kKeyBytesMax) return ok();
  return {Errc::too_large, "a key of " + std::to_string(key.size()) + " bytes, at most " +
                               std::to_string(kKeyBytesMax) + " are allowed"};
}

Status check_items(const char* what, const std::vector<BytesView>& items) {
  for (const BytesView item : items)
    if (item.size() > kElementBytesMax)
      return {Errc::too_large, std::string(what) + " of " + std::to_string(item.size()) + " bytes, at most " +
                                   std::to_string(kElementBytesMax) + " are allowed"};
  return ok();
}

}  // namespace atolldb::crdt
