#include "region/resp/waits/write_effects.h"

#include <algorithm>

namespace atolldb::resp {
namespace {

constexpr WriteEffects kAllWriteEffects{.pops = true, .removes = true, .stores = true};

bool is_named(const Command& command, std::initializer_list<BytesView> names) {
  return std::ranges::find(names, BytesView(command.name)) != names.end();
}

WriteEffects effects_by_name(const Command& command) {
  if ((command.flags & Command::kWrite) == 0) return {};
  if (is_named(command, {"blmpop", "blpop", "brpop", "bzmpop", "bzpopmax", "bzpopmin", "getdel", "hgetdel",
                         "lmpop", "lpop", "rpop", "spop", "xreadgroup", "zmpop", "zpopmax", "zpopmin"}))
    return {.pops = true};
  if (is_named(command, {"blmove", "brpoplpush", "getset", "lmove", "rpoplpush"})) return kAllWriteEffects;
  if (is_named(command, {"del", "hdel", "lrem", "ltrim", "srem", "unlink", "xack", "xdel", "xtrim", "zrem",
                         "zremrangebylex", "zremrangebyrank", "zremrangebyscore"}))
    return {.removes = true};
  return {.stores = true};
}

// Removes leading white space, and then `token` if the source continues with that token.
bool skip_lua_token(BytesView& source, BytesView token) {
  source.remove_prefix(std::min(source.size(), source.find_first_not_of(" \t\r\n")));
  if (!source.starts_with(token)) return false;
  source.remove_prefix(token.size());
  return true;
}

// Returns the command that a list of arguments names with a literal, as in ('lpop', KEYS[1]), or nullptr.
const Command* literally_called(BytesView source) {
  if (!skip_lua_token(source, "(") || !(skip_lua_token(source, "'") || skip_lua_token(source, "\"")))
    return nullptr;
  const size_t end = source.find_first_of("'\"");
  if (end == BytesView::npos) return nullptr;
  BytesView rest = source.substr(end + 1);
  return skip_lua_token(rest, ",") || skip_lua_token(rest, ")") ? find_command(source.substr(0, end))
                                                                : nullptr;
}

WriteEffects effects_of_script(BytesView source) {
  constexpr BytesView kLibrary = "redis";
  WriteEffects effects;
  for (size_t at = source.find(kLibrary); at != BytesView::npos; at = source.find(kLibrary)) {
    source.remove_prefix(at + kLibrary.size());
    if (!skip_lua_token(source, ".")) return kAllWriteEffects;
    if (!skip_lua_token(source, "call") && !skip_lua_token(source, "pcall")) continue;
    const Command* command = literally_called(source);
    if (command == nullptr) return kAllWriteEffects;
    effects.add(effects_by_name(*command));
  }
  return effects;
}

}  // namespace

WriteEffects write_effects_of(const Command& command, const std::vector<BytesView>& words, const Node& node) {
  if (is_named(command, {"eval"})) return effects_of_script(words[1]);
  if (is_named(command, {"evalsha"})) {
    const Bytes* source = node.scripts->find(lower(words[1]));
    return source != nullptr ? effects_of_script(*source) : kAllWriteEffects;
  }
  const auto is_get = [](BytesView word) { return equals(word, "get"); };
  if (is_named(command, {"set"}) && std::any_of(words.begin() + 3, words.end(), is_get))
    return kAllWriteEffects;
  return effects_by_name(command);
}

}  // namespace atolldb::resp
