// The library `redis`: commands, and the helpers that scripts written for Redis expect.

#include <utility>

#include "region/resp/protocol/script_digest.h"
#include "region/script/commands.h"
#include "region/script/libraries.h"
#include "region/script/replies.h"

namespace atolldb::script {

namespace {

constexpr uint64_t kDigestSteps = 400;
constexpr int kReplicatedToAll = 3;

// The arguments of a call as the words of a command.
struct CommandWords {
  explicit CommandWords(lua_State* lua) {
    const int count = lua_gettop(lua);
    spend(lua, kValueSteps * static_cast<uint64_t>(count));
    if (count == 0) fault = "ERR Please specify at least one argument for this redis lib call";
    all.reserve(static_cast<size_t>(count));
    for (int i = 1; i <= count && fault == nullptr; ++i) {
      if (lua_type(lua, i) == LUA_TNUMBER) {
        push(lua, text_of_number(lua, lua_tonumber(lua, i)));
        lua_replace(lua, i);
      }
      if (lua_type(lua, i) == LUA_TSTRING)
        spend_bytes(lua, all.emplace_back(text_at(lua, i)).size());
      else
        fault = "ERR Lua redis lib command arguments must be strings or integers";
    }
  }

  std::vector<BytesView> all;
  const char* fault = nullptr;
};

// Pushes the reply. True: it is an error.
bool give_command(lua_State* lua, bool is_tried) {
  const CommandWords words(lua);
  if (words.fault != nullptr) {
    push_tagged(lua, "err", words.fault);
    return true;
  }
  Run& run = run_of(lua);
  const Bytes reply = run.commands.call(run, words.all, is_tried);
  spend(lua, 0);
  lua_settop(lua, 0);  // The arguments may fill the whole stack.
  BytesView rest = reply;
  push_reply(lua, rest);
  return reply.starts_with('-');
}

int call_or_raise(lua_State* lua) {
  return give_command(lua, std::exchange(run_of(lua).is_command_tried, false)) ? lua_error(lua) : 1;
}

int call_or_tell(lua_State* lua) {
  give_command(lua, false);
  run_of(lua).refusal.reset();  // A refusal that the script may not handle has ended it by now.
  return 1;
}

int may_give_command(lua_State* lua) {
  const CommandWords words(lua);
  spend(lua, kDigestSteps);
  if (words.fault != nullptr || resp::find_command(words.all.front()) == nullptr)
    fail(lua, "Invalid command passed to redis.acl_check_cmd()");
  lua_pushboolean(lua, run_of(lua).commands.why_not(run_of(lua), words.all) ? 0 : 1);
  return 1;
}

bool has_one_text(lua_State* lua) {
  if (lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING) return true;
  push_tagged(lua, "err", "ERR wrong number or type of arguments");
  return false;
}

// The first word is the error's code. A text of one word gets the usual one.
int error_reply(lua_State* lua) {
  if (!has_one_text(lua)) return 1;
  BytesView text = text_at(lua, 1);
  spend_bytes(lua, text.size());
  if (text.starts_with('-')) text.remove_prefix(1);
  const bool has_code = text.find(' ') != BytesView::npos;
  push_tagged(lua, "err", (has_code ? "" : text.empty() ? "ERR" : "ERR ") + Bytes(text));
  return 1;
}

int status_reply(lua_State* lua) {
  if (has_one_text(lua)) push_tagged(lua, "ok", text_at(lua, 1));
  return 1;
}

int digest(lua_State* lua) {
  if (lua_gettop(lua) != 1) fail(lua, "wrong number of arguments");
  const BytesView text = lua_isstring(lua, 1) != 0 ? text_at(lua, 1) : "";
  spend(lua, kDigestSteps);
  spend_bytes(lua, 4 * text.size());
  push(lua, resp::script_digest(text));
  return 1;
}

int set_protocol(lua_State* lua) {
  const double version = lua_gettop(lua) == 1 ? lua_tonumber(lua, 1) : 0;
  if (version != 2 && version != 3) fail(lua, "RESP version must be 2 or 3.");
  run_of(lua).protocol = version == 3 ? resp::Protocol::resp3 : resp::Protocol::resp2;
  return 0;
}

// Every write reaches every replica.
int set_replication(lua_State* lua) {
  if (lua_tonumber(lua, 1) != kReplicatedToAll)
    fail_unlike_redis(lua, "Invalid replication flags: only REPL_ALL is offered");
  return 0;
}

int do_nothing(lua_State*) { return 0; }

int say_yes(lua_State* lua) {
  lua_pushboolean(lua, 1);
  return 1;
}

}  // namespace

bool is_redis_call(lua_State* lua, int index) { return lua_tocfunction(lua, index) == call_or_raise; }

void open_redis(lua_State* lua) {
  // Nothing of a script reaches the node's log: clients could fill it, or forge its lines.
  constexpr luaL_Reg kFunctions[] = {{"acl_check_cmd", may_give_command},
                                     {"breakpoint", do_nothing},
                                     {"call", call_or_raise},
                                     {"debug", do_nothing},
                                     {"error_reply", error_reply},
                                     {"log", do_nothing},
                                     {"pcall", call_or_tell},
                                     {"replicate_commands", say_yes},
                                     {"set_repl", set_replication},
                                     {"setresp", set_protocol},
                                     {"sha1hex", digest},
                                     {"status_reply", status_reply}};
  constexpr std::pair<const char*, int> kNumbers[] = {{"LOG_DEBUG", 0},
                                                      {"LOG_VERBOSE", 1},
                                                      {"LOG_NOTICE", 2},
                                                      {"LOG_WARNING", 3},
                                                      {"REPL_NONE", 0},
                                                      {"REPL_AOF", 1},
                                                      {"REPL_REPLICA", 2},
                                                      {"REPL_SLAVE", 2},
                                                      {"REPL_ALL", kReplicatedToAll},
                                                      {"REDIS_VERSION_NUM", 0x070400}};
  lua_createtable(lua, 0, std::size(kFunctions) + std::size(kNumbers) + 1);
  add_functions(lua, kFunctions);
  for (const auto& [name, number] : kNumbers) {
    lua_pushinteger(lua, number);
    lua_setfield(lua, -2, name);
  }
  lua_pushstring(lua, resp::kRedisVersion);
  lua_setfield(lua, -2, "REDIS_VERSION");
}

}  // namespace atolldb::script
