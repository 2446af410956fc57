#include "crdt/replica/mutation.h"

#include <string>

namespace atolldb::crdt {

Error wrong_type() { return {Errc::wrong_type, "Operation against a key holding the wrong kind of value"}; }

Error needs_portions() { return {Errc::refused, "the write removes so many items that it needs portions"}; }

bool asks_for_portions(Errc code, BytesView message) {
  return code == Errc::refused && message == needs_portions().message;
}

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
