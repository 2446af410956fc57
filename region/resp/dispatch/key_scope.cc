#include "region/resp/dispatch/key_scope.h"

#include <utility>

#include "region/request/request_own_keys.h"
#include "region/resp/dispatch/channels.h"

namespace atolldb::resp {

namespace {
constexpr const char* kKeyIsNotNamed =
    "this transaction may use only the keys that it names, because a command on all keys, such as KEYS or "
    "FLUSHDB, would miss other keys; declare the key, move that command to the end, or use a whole database";
}  // namespace

Failure cross_slot(BytesView what) {
  return Failure(
      ErrorCode::cross_slot,
      Bytes(what) +
          ": give the keys the same hash tag, as in {user1}:name, or use a whole database, such as /1 in the "
          "URL");
}

// Without a group, the port and the router have checked the only key.
Status KeyScope::check_key(KeyView key, bool writes) const {
  if (!has_group()) return ok();
  if (key.size() > kKeyBytesMax)
    return {Errc::too_large, "a key has " + std::to_string(key.size()) + " bytes; at most " +
                                 std::to_string(kKeyBytesMax) + " are allowed"};
  if (region::is_own(key)) return {Errc::refused, region::kWhyOwn};
  if (rights_.allow(key.bytes(), writes)) return ok();
  const bool is_unnamed = rights_.is_confined() && !rights_.allow(key.bytes(), false);
  return {Errc::forbidden, is_unnamed ? kKeyIsNotNamed : region::kNoRightToKey};
}

std::optional<Failure> KeyScope::why_forbidden(const Command& command, std::span<const BytesView> keys,
                                               uint8_t database) const {
  const bool writes = (command.flags & Command::kWrite) != 0;
  if ((command.flags & Command::kAllKeys) != 0 && !rights_.allow_all(writes))
    return Failure(ErrorCode::no_permission,
                   std::string("this user has no permissions to run the '") + command.name + "' command");
  for (size_t place = 0; place < keys.size(); ++place)
    if (const Status may = check_key({keys[place], database}, writes_key_at(command, place)); !may)
      return Failure(may.error());
  return std::nullopt;
}

Status KeyScope::check(const region::Request& request) const {
  const bool lists = request.op == Op::keys, writes = !region::reads_key(request.op);
  if (!(lists ? contains_database(request.key.database()) : contains(request.key)))
    return cross_slot("the command uses a key of another group").error();
  if (writes && region::reads_key(program_.op)) return {Errc::invalid, "found a write among reads"};
  return lists || region::runs_script(request.op) ? ok() : check_key(request.key, writes);
}

void KeyScope::hide(region::Response& page) const {
  if (rights_.allow_all(false)) return;
  std::vector<Bytes> all = std::exchange(page.values, {});
  for (size_t i = 0; i + 1 < all.size(); i += 2) {
    if (rights_.allow(all[i], false))
      page.values.insert(page.values.end(), {std::move(all[i]), std::move(all[i + 1])});
    else
      ++page.hidden;
  }
}

}  // namespace atolldb::resp
