#include "region/resp/dispatch/rights.h"

#include <algorithm>

#include "region/resp/dispatch/channels.h"

namespace atolldb::resp {
namespace {

using region::Need;

constexpr const char* kNotSignedIn = "Authentication required.";
constexpr const char* kNoKey = "this user has no permissions to access one of the keys used as arguments";

bool may_touch_keys(const region::Access& access, region::Who who, const Command& command,
                    const std::vector<BytesView>& words) {
  size_t place = 0;
  const auto may_touch = [&](BytesView key) {
    return access.may(who, writes_key_at(command, place++) ? Need::write : Need::read, key);
  };
  // Most commands have one key, and need no list.
  if (has_one_key(command)) return may_touch(words[1]);
  return std::ranges::all_of(keys_of(command, words), may_touch);
}

}  // namespace

bool is_for_anybody(const Command& command, const std::vector<BytesView>& words) {
  return command.keys.empty() && command.has(Command::kAnybody, words);
}

std::optional<Failure> why_forbidden(const region::Access& access, region::Who who, const Command& command,
                                     const std::vector<BytesView>& words) {
  if (access.is_open() || is_for_anybody(command, words)) return std::nullopt;
  if (!access.knows(who)) return Failure(ErrorCode::no_auth, kNotSignedIn);
  const Need all = (command.flags & Command::kWrite) != 0 ? Need::all_write : Need::all_read;
  if ((command.flags & Command::kAllKeys) != 0 && !access.may(who, all))
    return Failure(ErrorCode::no_permission,
                   std::string("this user has no permissions to run the '") + command.name + "' command");
  if (!may_touch_keys(access, who, command, words)) return Failure(ErrorCode::no_permission, kNoKey);
  if (!may_use_channels(access, who, command, words))
    return Failure(ErrorCode::no_permission, region::kNoChannel);
  return std::nullopt;
}

std::optional<std::string> take_seat(const region::Access& access, region::Who who, Session& session) {
  const auto& allowance = access.allowance_of(who);
  if (session.seat.take(allowance)) return std::nullopt;
  session.closing = true;
  return "ERR max number of clients reached: " + allowance->why_limited(region::Limit::connections);
}

}  // namespace atolldb::resp
